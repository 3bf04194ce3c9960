//! Parses the value of one `config` entry: checks its shape, secrets and placeholders, and how the target would read
//! it.

use super::config::{ConfigContext, ConfigKind};
use super::resolve::{ResolvedName, unverified_name};
use super::{memcached_option, sentinel_setting, user_line};
use crate::diagnostic::{At, Diagnostic, Diagnostics, Level, Span, Syntax, builtin};
use crate::model::settings::Assigned;
use crate::servers::catalog::{Directive, Facts, Kind, Repeat, Special, Unit, Version};
use crate::servers::value::{
    BadShape, IntegerFault, Judgement, Misread, Reason, Renames, Written, fold_lines, in_unit,
    used_by_file_rules, written_lines,
};
use crate::spec::raw::{Node, Raw};
use crate::spec::{ConfigEntry, Decode, Decoder, SecretRef, literal_secret};

/// The value of an entry, and whether it is forced in place of a derived one: `{ override = … }`.
fn unwrap_override(entry: &ConfigEntry) -> (&Node, bool) {
    const OVERRIDE: &str = "override";
    match &entry.value.value {
        Raw::Table(table) if table.entries.len() == 1 => {
            table.get(OVERRIDE).map_or((&entry.value, false), |value| (value, true))
        }
        _ => (&entry.value, false),
    }
}

#[derive(Debug)]
pub(super) struct ParsedEntry {
    pub(super) assigned: Assigned,
    /// Whether it was written as `{ override = … }`.
    pub(super) forced: bool,
    /// The value was reported as probably unintended, so diagnostics that depend on it are suppressed.
    pub(super) is_suspect: bool,
    /// The span of a value that memcached misinterprets. Follow-up diagnostics refer to it as their cause.
    pub(super) misread: Option<Span>,
}

/// Parses the value of an entry. Returns `None` after reporting an invalid value.
pub(super) fn value(
    entry: &ConfigEntry,
    resolved: &ResolvedName,
    context: ConfigContext<'_>,
    findings: &mut Diagnostics,
) -> Option<ParsedEntry> {
    let (node, forced) = unwrap_override(entry);
    let raw = RawSetting { name: &entry.name, node, context };
    let parsed = |assigned| ParsedEntry { assigned, forced, is_suspect: false, misread: None };
    if SecretRef::is_reference(node, resolved.is_secret()) {
        return raw.secret(resolved, findings).map(|secret| parsed(Assigned::Secret(secret)));
    }
    let written = raw.as_written(node, findings)?;
    if resolved.is_secret() && !matches!(&node.value, Raw::Text(text) if text.is_empty()) {
        let description = format!("the value of `{}`", entry.name.value);
        findings.push(literal_secret(At::new(description.as_str(), node.span)).of(context.owner));
        return None;
    }
    let (assigned, is_suspect, misread) = match resolved {
        ResolvedName::Unchecked(_) => return Some(parsed(Assigned::Lines(verbatim_args(&written, context)))),
        ResolvedName::Directive(directive, facts) => {
            let (assigned, is_suspect) =
                DirectiveParser { raw, directive, facts }.parse(&written, findings)?;
            (assigned, is_suspect, None)
        }
        ResolvedName::Sentinel(directive, facts) => {
            let lines = sentinel_setting::lines(&raw, directive, facts, &written, findings)?;
            (Assigned::Lines(lines), false, None)
        }
        ResolvedName::Option(option) => {
            let (lines, misread) = memcached_option::lines(&raw, option, &written, findings)?;
            (Assigned::Lines(lines), false, misread)
        }
    };
    // Leave out the consequences of a value that was not intended.
    let is_suspect = raw.report_placeholder(findings) || is_suspect;
    Some(ParsedEntry { is_suspect, misread, ..parsed(assigned) })
}

/// The arguments of an unknown setting, passed through unchanged. A list becomes several arguments.
fn verbatim_args(written: &Written<'_>, context: ConfigContext<'_>) -> Vec<Vec<String>> {
    let text = |value: &Written<'_>| match value {
        Written::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Written::Integer(number) => number.to_string(),
        Written::Float(number) => number.to_string(),
        Written::Text(text) => (*text).to_owned(),
        // Nested lists have no representation in a config file.
        Written::List(_) => String::new(),
    };
    let args: Vec<String> = match written {
        Written::List(items) => items.iter().map(text).collect(),
        scalar => vec![text(scalar)],
    };
    match (context.kind, written) {
        (ConfigKind::Memcached, Written::Bool(true)) => vec![Vec::new()],
        (ConfigKind::Memcached, Written::Bool(false)) => Vec::new(),
        (ConfigKind::Memcached, _) => vec![vec![args.join(",")]],
        _ => vec![args],
    }
}

/// A `config` entry before its value is parsed.
#[derive(Clone, Copy)]
pub(super) struct RawSetting<'a> {
    pub(super) name: &'a At<String>,
    pub(super) node: &'a Node,
    pub(super) context: ConfigContext<'a>,
}

impl<'a> RawSetting<'a> {
    /// The value with its TOML type. Values that no server accepts are reported.
    fn as_written(&self, node: &'a Node, findings: &mut Diagnostics) -> Option<Written<'a>> {
        Some(match &node.value {
            Raw::Bool(flag) => Written::Bool(*flag),
            Raw::Integer(number) => Written::Integer(*number),
            Raw::Float(number) => Written::Float(*number),
            Raw::Text(text) => Written::Text(text),
            Raw::List(items) => {
                let items: Option<Vec<_>> =
                    items.iter().map(|item| self.as_written(item, findings)).collect();
                Written::List(items?)
            }
            other @ (Raw::Null | Raw::Datetime(_) | Raw::Table(_)) => {
                let title = format!("{} is not a value for `{}`", other.what(), self.name.value);
                findings.push(
                    Diagnostic::new(builtin::WRONG_TYPE, node.span, title)
                        .help("write a string, a number, `true` or `false`, or a list of these")
                        .of(self.context.owner),
                );
                return None;
            }
        })
    }

    fn secret(&self, resolved: &ResolvedName, findings: &mut Diagnostics) -> Option<SecretRef> {
        if resolved.is_secret() {
            let mut decoder = Decoder { findings, lossy: false };
            return SecretRef::decode(self.node, &mut decoder);
        }
        let title = format!("`{}` is not a secret", self.name.value);
        findings.push(
            Diagnostic::new(builtin::WRONG_TYPE, self.node.span, title)
                .help("write the value itself")
                .of(self.context.owner),
        );
        None
    }

    /// Unwraps `shape`, and reports its error.
    pub(super) fn check_shape<T>(&self, shape: Result<T, BadShape>, findings: &mut Diagnostics) -> Option<T> {
        shape.map_err(|shape| findings.push(self.shape_error(&shape.to_string()))).ok()
    }

    pub(super) fn shape_error(&self, problem: &str) -> Diagnostic {
        let title = format!("wrong value for `{}`: {problem}", self.name.value);
        Diagnostic::new(builtin::INVALID_VALUE, self.node.span, title).of(self.context.owner)
    }

    /// The item of a list that a line came from.
    pub(super) fn line_span(&self, line: usize, lines: usize) -> Span {
        match &self.node.value {
            Raw::List(items) if items.len() == lines => items[line].span,
            _ => self.node.span,
        }
    }

    fn source_text(&self) -> String {
        self.source_text_at(self.node.span)
    }

    /// The value, or an item of it, for messages: as written, on one line and without quotes.
    fn source_text_at(&self, span: Span) -> String {
        let text = self.context.sources.slice(span);
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        lines.join(" ").trim_matches('"').trim_matches('\'').to_owned()
    }

    /// Reports a placeholder, and returns whether there is one.
    pub(super) fn report_placeholder(&self, findings: &mut Diagnostics) -> bool {
        let Some(text) = placeholder(&self.node.value) else { return false };
        let title = format!("the placeholder `{text}` of `{}` is not filled in", self.name.value);
        let help = if self.context.sources.syntax(Some(self.node.span)) == Syntax::Spec {
            "write the value; use layers (`extends`) for environments, and `{ env = \"NAME\" }` for secrets"
        } else {
            "fill it in before the server reads the file"
        };
        findings.push(
            Diagnostic::new(builtin::UNEXPANDED_PLACEHOLDER, self.node.span, title)
                .help(help)
                .note("the server would use the placeholder itself as the value")
                .of(self.context.owner),
        );
        true
    }

    /// Reports a value that a target version rejects, and returns whether it did. `since` is the first later version
    /// that accepts the enum value.
    pub(super) fn report_rejection(
        &self,
        validation: &Judgement,
        span: Span,
        since: Option<Version>,
        findings: &mut Diagnostics,
    ) -> bool {
        let Some((versions, reason)) = validation.refusal() else { return false };
        let target = self.context.target;
        let engine = target.engine.title();
        let mut title = format!("`{}` cannot be `{}`", self.name.value, self.source_text_at(span));
        // A long list of words is easier to read as help.
        if !matches!(reason, Reason::NotInEnum { .. }) {
            title = format!("{title}: {reason}");
        }
        let mut finding = match reason {
            Reason::NeedsBuild(feature) => {
                let title = format!("`{}` needs a build with {feature}", self.name.value);
                Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, self.name.span, title)
                    .help(format!("set `build = {{ {} = true }}` if the build has it", feature.key()))
            }
            Reason::NeedsFeature { feature, .. } => {
                Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, span, title)
                    .help(format!("set `build = {{ {} }}` if the build has it", feature.declaration()))
            }
            _ => Diagnostic::new(builtin::INVALID_VALUE, span, title),
        };
        if let Some(text) = placeholder(&self.node.value).or_else(|| shell_variable(&self.node.value)) {
            finding = finding.help(format!("fill in the placeholder `{text}`"));
        }
        let suggest = |finding: Diagnostic, similar: &str| {
            finding.help(format!("did you mean `{similar}`?")).guess(span, format!("\"{similar}\""))
        };
        match reason {
            Reason::NotInEnum { words } => {
                finding =
                    match (since, crate::diagnostic::nearest(&self.source_text(), words.iter().copied())) {
                        (Some(since), _) => finding
                            .help(format!("it needs {engine} {}.{} or later", since.major, since.minor))
                            .help(reason.to_string()),
                        (None, Some(similar)) => suggest(finding, similar),
                        (None, None) => finding.help(reason.to_string()),
                    };
            }
            Reason::NotAnInteger(IntegerFault::Unit { means }) => {
                finding = finding.help(format!("write `{means}`")).fix(span, means.to_string());
            }
            Reason::NotAMemory | Reason::NotAMemoryOrPercent => {
                if let Some(similar) = crate::servers::value::size_meant(&self.source_text()) {
                    finding = suggest(finding, &similar);
                }
            }
            Reason::UnknownEvent { known, .. } => {
                finding = finding.help(format!("use some of the letters `{known}`"));
            }
            _ => {}
        }
        if versions != target.versions {
            finding = finding
                .related(self.context.version_span, self.context.version_label())
                .note(format!("refused by {engine} {} to {}", versions.first, versions.last));
        }
        findings.push(finding.of(self.context.owner));
        true
    }

    /// Reports a value that the server would misinterpret, and returns its span. `unit` is the unit of a bare number,
    /// and `note` explains how the server reads the value.
    pub(super) fn report_misread(
        &self,
        validation: &Judgement,
        span: Span,
        unit: Option<Unit>,
        note: Option<String>,
        findings: &mut Diagnostics,
    ) -> Option<Span> {
        // Placeholders have their own diagnostic.
        let misread = validation.misread().filter(|_| placeholder(&self.node.value).is_none())?;
        let product = self.context.product();
        let title = format!(
            "{product} does not read `{} = {}` as written: {misread}",
            self.name.value,
            self.source_text()
        );
        let mut finding = Diagnostic::new(builtin::REINTERPRETED_VALUE, span, title);
        let harmless = match self.context.kind {
            ConfigKind::Server => {
                matches!(misread, Misread::Clamped { .. } | Misread::EmptyIsZero | Misread::NoEffect(_))
            }
            ConfigKind::Sentinel(..) => misread == Misread::LineIgnored,
            ConfigKind::Memcached => false,
        };
        finding.level = if harmless { Level::Warning } else { Level::Error };
        let number = unit.and_then(|unit| in_unit(unit, &self.source_text()));
        finding = match number {
            Some(number) => {
                let unit = if unit == Some(Unit::Megabytes) { " (megabytes)" } else { "" };
                finding.help(format!("write `{number}`{unit}")).fix(span, number.to_string())
            }
            None => finding.help("write the value that you mean"),
        };
        finding.notes.extend(note);
        findings.push(finding.of(self.context.owner));
        Some(span)
    }
}

/// Turns the value of a directive into its canonical form.
struct DirectiveParser<'a> {
    raw: RawSetting<'a>,
    directive: &'static Directive,
    facts: &'static Facts,
}

impl DirectiveParser<'_> {
    /// The value, and whether a server reads it differently than written.
    fn parse(&self, written: &Written<'_>, findings: &mut Diagnostics) -> Option<(Assigned, bool)> {
        let RawSetting { name, node, context } = self.raw;
        let version = context.target.versions.last;
        let lines = self.raw.check_shape(written_lines(self.directive, written, version), findings)?;
        let folded = fold_lines(self.directive, &lines, context.target);
        let is_new =
            |validation: &Judgement| matches!(validation.refusal(), Some((_, Reason::NotInEnum { .. })));
        if context.target.is_unknown() && folded.judgements.iter().any(is_new) {
            let value = At::new(format!("{} {}", name.value, self.raw.source_text()), node.span);
            findings.push(unverified_name("value", &value, context.target).of(context.owner));
            let text = |arg: &Vec<u8>| String::from_utf8_lossy(arg).into_owned();
            return Some((
                Assigned::Lines(lines.iter().map(|args| args.iter().map(text).collect()).collect()),
                true,
            ));
        }
        let mut rejected = false;
        for (index, validation) in folded.judgements.iter().enumerate() {
            let span = self.raw.line_span(index, lines.len());
            if validation.is_refused() {
                rejected = self.raw.report_rejection(validation, span, self.accepted_since(), findings);
            } else if validation.misread().is_some_and(|misread| misread != Misread::Ignored) {
                // An ignored directive is already reported by its name.
                let printed = validation.value().map(|value| value.printed(self.directive, version));
                let note = printed
                    .map(|text| format!("CONFIG GET would print `{}`", String::from_utf8_lossy(&text)));
                self.raw.report_misread(validation, span, None, note, findings);
            }
        }
        let problems = match self.facts.kind {
            _ if rejected => Vec::new(),
            Kind::Special(Special::User) => {
                let spans = (0..lines.len()).map(|index| self.raw.line_span(index, lines.len()));
                let problem = |(args, span): (&Vec<Vec<u8>>, Span)| user_line::validate(args, span, context);
                lines.iter().zip(spans).filter_map(problem).collect()
            }
            Kind::Special(Special::RenameCommand) => self.check_renames(&lines),
            _ => Vec::new(),
        };
        if !problems.is_empty() {
            findings.extend(problems);
            return None;
        }
        let changed = |misread| !matches!(misread, Misread::NoEffect(_) | Misread::Ignored);
        // Checks across directives still need these values, even if they are misinterpreted.
        let misread = !used_by_file_rules(self.directive.name)
            && folded.judgements.iter().filter_map(Judgement::misread).any(changed);
        let assigned = match (folded.values.len(), self.facts.repeat) {
            (0, _) if lines.is_empty() => Assigned::Values(Vec::new()),
            (0, _) => return None,
            (_, Repeat::Accumulate) => Assigned::Values(folded.values),
            _ => Assigned::Value(folded.values.into_iter().next_back()?),
        };
        Some((assigned, misread))
    }

    /// Checks `rename-command` lines in order, as a server reads them.
    fn check_renames(&self, lines: &[Vec<Vec<u8>>]) -> Vec<Diagnostic> {
        let mut renames = Renames::default();
        let mut findings = Vec::new();
        for (index, args) in lines.iter().enumerate() {
            let [from, to] = args.as_slice() else { continue };
            let (from, to) = (String::from_utf8_lossy(from), String::from_utf8_lossy(to));
            if let Err(problem) = renames.rename(&from, &to, self.raw.context.target) {
                let title = format!("`{}` cannot be `{from} {to}`: {problem}", self.raw.name.value);
                let finding =
                    Diagnostic::new(builtin::INVALID_VALUE, self.raw.line_span(index, lines.len()), title);
                findings.push(finding.of(self.raw.context.owner));
            }
        }
        findings
    }

    /// The first later version that accepts this enum value.
    fn accepted_since(&self) -> Option<Version> {
        let value = self.raw.source_text();
        let accepts = |facts: &&Facts| match facts.kind {
            Kind::Enum(words) | Kind::Flags(words) => {
                words.iter().any(|word| word.word.eq_ignore_ascii_case(&value))
            }
            _ => false,
        };
        let later = self
            .directive
            .revisions
            .iter()
            .filter(|facts| facts.since > self.raw.context.target.versions.first);
        later.into_iter().find(accepts).map(|facts| facts.since)
    }
}

/// The first `${X}`, `%x%` or `{{x}}` in a value.
fn placeholder(raw: &Raw) -> Option<String> {
    match raw {
        Raw::Text(text) => placeholder_in(text).map(str::to_owned),
        Raw::List(items) => items.iter().find_map(|item| placeholder(&item.value)),
        _ => None,
    }
}

/// A value that is just `$NAME`. It may be intended if a server accepts it.
fn shell_variable(raw: &Raw) -> Option<String> {
    let Raw::Text(text) = raw else { return None };
    let name = text.strip_prefix('$')?;
    let is_name_byte = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
    (!name.is_empty() && name.bytes().all(is_name_byte)).then(|| text.clone())
}

fn placeholder_in(text: &str) -> Option<&str> {
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let is_placeholder = |open: &str, inner: &str| match open {
        "%" => {
            inner.bytes().all(is_name_byte)
                && inner.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        }
        _ => {
            let inner = inner.trim();
            !inner.is_empty() && inner.bytes().all(|byte| is_name_byte(byte) || b" .:-".contains(&byte))
        }
    };
    for (open, close) in [("${", "}"), ("{{", "}}"), ("%", "%")] {
        let mut from = 0;
        while let Some(start) = text[from..].find(open).map(|index| from + index) {
            let inner = start + open.len();
            let Some(len) = text[inner..].find(close) else { break };
            let end = inner + len + close.len();
            if is_placeholder(open, &text[inner..inner + len]) {
                return Some(&text[start..end]);
            }
            from = inner;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_placeholders_are_found() {
        for text in ["${REDIS_PASSWORD}", "x-%my_ip%", "a {{ maxmemory }} b"] {
            assert!(placeholder_in(text).is_some(), "{text}");
        }
        for text in ["{title} {port}", "5%", "100% of 50%!", "$HOME", "%R~x", "", "{{}}"] {
            assert_eq!(placeholder_in(text), None, "{text}");
        }
    }

    #[test]
    fn shell_variables_are_found() {
        let text = |text: &str| shell_variable(&Raw::Text(text.to_owned()));
        assert_eq!(text("$REDIS_PORT2").as_deref(), Some("$REDIS_PORT2"));
        for other in ["$", "$Port", "a$PORT", "$PORT/x", ""] {
            assert_eq!(text(other), None, "{other}");
        }
    }
}
