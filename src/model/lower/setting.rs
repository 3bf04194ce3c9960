//! Types the value of one entry of a `config` table: checks its shape, secrets and placeholders, and how the target
//! parses it.

use super::config::{Kind as Whose, Subject};
use super::named::{Named, perhaps_new};
use super::{memcached_option, sentinel_setting, user_line};
use crate::diagnostic::{At, Diagnostic, Diagnostics, Level, Span, builtin};
use crate::model::settings::Assigned;
use crate::servers::catalog::{Directive, Facts, Kind, Repeat, Special, Unit, Version};
use crate::servers::value::{
    BadShape, IntegerFault, Judgement, Misread, Reason, Renames, Written, fold_lines, in_unit,
    used_by_file_rules, written_lines,
};
use crate::spec::raw::{Node, Raw};
use crate::spec::{ConfigEntry, Decode, Decoder, SecretRef, literal_secret};

/// The value of an entry, and whether it is forced in place of a derived one: `{ override = … }`.
fn override_of(entry: &ConfigEntry) -> (&Node, bool) {
    const OVERRIDE: &str = "override";
    match &entry.value.value {
        Raw::Table(table) if table.entries.len() == 1 => {
            table.get(OVERRIDE).map_or((&entry.value, false), |value| (value, true))
        }
        _ => (&entry.value, false),
    }
}

/// A typed value.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) assigned: Assigned,
    /// Whether it was written as `{ override = … }`.
    pub(super) insisted: bool,
    /// Whether it was reported, so that findings about its consequences are left out.
    pub(super) doubtful: bool,
    /// The place of a value that memcached does not read as written. Findings about its consequences name it.
    pub(super) misread: Option<Span>,
}

/// Types the value of an entry. `None` if it was reported.
pub(super) fn value(
    entry: &ConfigEntry,
    named: &Named,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) -> Option<Assignment> {
    let (node, insisted) = override_of(entry);
    let reading = Reading { name: &entry.name, node, subject };
    let sure = |assigned| Assignment { assigned, insisted, doubtful: false, misread: None };
    if SecretRef::is_reference(node, named.is_secret()) {
        return reading.secret(named, findings).map(|secret| sure(Assigned::Secret(secret)));
    }
    let written = reading.as_written(node, findings)?;
    if named.is_secret() && !matches!(&node.value, Raw::Text(text) if text.is_empty()) {
        let what = format!("the value of `{}`", entry.name.value);
        findings.push(literal_secret(At::new(what.as_str(), node.span)).of(subject.deployment));
        return None;
    }
    let (assigned, doubtful, misread) = match named {
        Named::Foreign(_) => return Some(sure(Assigned::Lines(as_given(&written, subject)))),
        Named::Directive(directive, facts) => {
            let (assigned, doubtful) = Typing { reading, directive, facts }.assigned(&written, findings)?;
            (assigned, doubtful, None)
        }
        Named::Sentinel(directive, facts) => {
            let lines = sentinel_setting::lines(&reading, directive, facts, &written, findings)?;
            (Assigned::Lines(lines), false, None)
        }
        Named::Option(option) => {
            let (lines, misread) = memcached_option::lines(&reading, option, &written, findings)?;
            (Assigned::Lines(lines), false, misread)
        }
    };
    // Leave out the consequences of a value that was not intended.
    let doubtful = reading.report_placeholder(findings) || doubtful;
    Some(Assignment { doubtful, misread, ..sure(assigned) })
}

/// The arguments of an unknown setting: they are passed on as written, a list as several.
fn as_given(written: &Written<'_>, subject: Subject<'_>) -> Vec<Vec<String>> {
    let text = |value: &Written<'_>| match value {
        Written::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Written::Integer(number) => number.to_string(),
        Written::Float(number) => number.to_string(),
        Written::Text(text) => (*text).to_owned(),
        // Lists in lists are refused before.
        Written::List(_) => String::new(),
    };
    let args: Vec<String> = match written {
        Written::List(items) => items.iter().map(text).collect(),
        one => vec![text(one)],
    };
    match (subject.kind, written) {
        (Whose::Memcached, Written::Bool(true)) => vec![Vec::new()],
        (Whose::Memcached, Written::Bool(false)) => Vec::new(),
        (Whose::Memcached, _) => vec![vec![args.join(",")]],
        _ => vec![args],
    }
}

/// A value in the spec, and the setting that it is for.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) name: &'a At<String>,
    pub(super) node: &'a Node,
    pub(super) subject: Subject<'a>,
}

impl<'a> Reading<'a> {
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
                        .of(self.subject.deployment),
                );
                return None;
            }
        })
    }

    fn secret(&self, named: &Named, findings: &mut Diagnostics) -> Option<SecretRef> {
        if named.is_secret() {
            let mut decoder = Decoder { findings, lossy: false };
            return SecretRef::decode(self.node, &mut decoder);
        }
        let title = format!("`{}` is not a secret", self.name.value);
        findings.push(
            Diagnostic::new(builtin::WRONG_TYPE, self.node.span, title)
                .help("write the value itself")
                .of(self.subject.deployment),
        );
        None
    }

    /// A value that has the right shape; another one is reported.
    pub(super) fn shaped<T>(&self, shape: Result<T, BadShape>, findings: &mut Diagnostics) -> Option<T> {
        shape.map_err(|shape| findings.push(self.misshapen(&shape.to_string()))).ok()
    }

    pub(super) fn misshapen(&self, problem: &str) -> Diagnostic {
        let title = format!("wrong value for `{}`: {problem}", self.name.value);
        Diagnostic::new(builtin::INVALID_VALUE, self.node.span, title).of(self.subject.deployment)
    }

    /// The item of a list that a line came from.
    pub(super) fn line_span(&self, line: usize, lines: usize) -> Span {
        match &self.node.value {
            Raw::List(items) if items.len() == lines => items[line].span,
            _ => self.node.span,
        }
    }

    /// The value for messages.
    fn shown(&self) -> String {
        self.shown_at(self.node.span)
    }

    /// The value, or an item of it, for messages: as written, on one line and without quotes.
    fn shown_at(&self, span: Span) -> String {
        let text = self.subject.sources.slice(span);
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        lines.join(" ").trim_matches('"').trim_matches('\'').to_owned()
    }

    /// Reports a placeholder, and returns whether there is one.
    pub(super) fn report_placeholder(&self, findings: &mut Diagnostics) -> bool {
        let Some(text) = placeholder(&self.node.value) else { return false };
        let title = format!("the placeholder `{text}` of `{}` is not filled in", self.name.value);
        findings.push(
            Diagnostic::new(builtin::UNEXPANDED_PLACEHOLDER, self.node.span, title)
                .help(
                    "write the value; use layers (`extends`) for environments, and `{ env = \"NAME\" }` for secrets",
                )
                .note("the server would use the placeholder itself as the value")
                .of(self.subject.deployment),
        );
        true
    }

    /// Reports a value that some version refuses, and returns whether one does. `since` is the first later version that
    /// accepts the word.
    pub(super) fn refused(
        &self,
        judgement: &Judgement,
        span: Span,
        since: Option<Version>,
        findings: &mut Diagnostics,
    ) -> bool {
        let Some((versions, reason)) = judgement.refusal() else { return false };
        let target = self.subject.target;
        let engine = target.engine.title();
        let mut title = format!("`{}` cannot be `{}`", self.name.value, self.shown_at(span));
        // A long list of words is easier to read as help.
        if !matches!(reason, Reason::NotInEnum { .. }) {
            title = format!("{title}: {reason}");
        }
        let mut finding = match reason {
            Reason::NeedsBuild(feature) => {
                let title = format!("`{}` needs a build with {}", self.name.value, feature.title());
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
        let meant = |finding: Diagnostic, near: &str| {
            finding.help(format!("did you mean `{near}`?")).guess(span, format!("\"{near}\""))
        };
        match reason {
            Reason::NotInEnum { words } => {
                finding = match (since, crate::diagnostic::nearest(&self.shown(), words.iter().copied())) {
                    (Some(since), _) => finding
                        .help(format!("it needs {engine} {}.{} or later", since.major, since.minor))
                        .help(reason.to_string()),
                    (None, Some(near)) => meant(finding, near),
                    (None, None) => finding.help(reason.to_string()),
                };
            }
            Reason::NotAnInteger(IntegerFault::Unit { means }) => {
                finding = finding.help(format!("write `{means}`")).fix(span, means.to_string());
            }
            Reason::NotAMemory | Reason::NotAMemoryOrPercent => {
                if let Some(near) = crate::servers::value::size_meant(&self.shown()) {
                    finding = meant(finding, &near);
                }
            }
            Reason::UnknownEvent { known, .. } => {
                finding = finding.help(format!("use some of the letters `{known}`"));
            }
            _ => {}
        }
        if versions != target.versions {
            finding = finding
                .related(self.subject.version_span, self.subject.version_here())
                .note(format!("refused by {engine} {} to {}", versions.first, versions.last));
        }
        findings.push(finding.of(self.subject.deployment));
        true
    }

    /// Reports a value that is not read as written, and returns its place. `unit` is that of a plain number, and `note`
    /// says how the value is read.
    pub(super) fn misread(
        &self,
        judgement: &Judgement,
        span: Span,
        unit: Option<Unit>,
        note: Option<String>,
        findings: &mut Diagnostics,
    ) -> Option<Span> {
        // A placeholder is reported as such.
        let misread = judgement.misread().filter(|_| placeholder(&self.node.value).is_none())?;
        let who = self.subject.reader();
        let title =
            format!("{who} does not read `{} = {}` as written: {misread}", self.name.value, self.shown());
        let mut finding = Diagnostic::new(builtin::REINTERPRETED_VALUE, span, title);
        let harmless = match self.subject.kind {
            Whose::Server => {
                matches!(misread, Misread::Clamped { .. } | Misread::EmptyIsZero | Misread::NoEffect(_))
            }
            Whose::Sentinel(..) => misread == Misread::LineIgnored,
            Whose::Memcached => false,
        };
        finding.level = if harmless { Level::Warning } else { Level::Error };
        let number = unit.and_then(|unit| in_unit(unit, &self.shown()));
        finding = match number {
            Some(number) => {
                let unit = if unit == Some(Unit::Megabytes) { " (megabytes)" } else { "" };
                finding.help(format!("write `{number}`{unit}")).fix(span, number.to_string())
            }
            None => finding.help("write the value that you mean"),
        };
        finding.notes.extend(note);
        findings.push(finding.of(self.subject.deployment));
        Some(span)
    }
}

/// Turns the value of a directive into its canonical form.
struct Typing<'a> {
    reading: Reading<'a>,
    directive: &'static Directive,
    facts: &'static Facts,
}

impl Typing<'_> {
    /// The value, and whether a server reads it differently than written.
    fn assigned(&self, written: &Written<'_>, findings: &mut Diagnostics) -> Option<(Assigned, bool)> {
        let Reading { name, node, subject } = self.reading;
        let version = subject.target.versions.last;
        let lines = self.reading.shaped(written_lines(self.directive, written, version), findings)?;
        let folded = fold_lines(self.directive, &lines, subject.target);
        let is_new =
            |judgement: &Judgement| matches!(judgement.refusal(), Some((_, Reason::NotInEnum { .. })));
        if subject.target.is_unknown() && folded.judgements.iter().any(is_new) {
            let value = At::new(format!("{} {}", name.value, self.reading.shown()), node.span);
            findings.push(perhaps_new("value", &value, subject.target).of(subject.deployment));
            let text = |arg: &Vec<u8>| String::from_utf8_lossy(arg).into_owned();
            return Some((
                Assigned::Lines(lines.iter().map(|args| args.iter().map(text).collect()).collect()),
                true,
            ));
        }
        let mut refused = false;
        for (at, judgement) in folded.judgements.iter().enumerate() {
            let span = self.reading.line_span(at, lines.len());
            if judgement.is_refused() {
                refused = self.reading.refused(judgement, span, self.word_since(), findings);
            } else if judgement.misread().is_some_and(|misread| misread != Misread::Ignored) {
                // An ignored directive is already reported by its name.
                let printed = judgement.value().map(|value| value.printed(self.directive, version));
                let note = printed
                    .map(|text| format!("CONFIG GET would print `{}`", String::from_utf8_lossy(&text)));
                self.reading.misread(judgement, span, None, note, findings);
            }
        }
        let problems = match self.facts.kind {
            _ if refused => Vec::new(),
            Kind::Special(Special::User) => {
                let spans = (0..lines.len()).map(|at| self.reading.line_span(at, lines.len()));
                let problem = |(args, span): (&Vec<Vec<u8>>, Span)| user_line::problem(args, span, subject);
                lines.iter().zip(spans).filter_map(problem).collect()
            }
            Kind::Special(Special::RenameCommand) => self.renames(&lines),
            _ => Vec::new(),
        };
        if !problems.is_empty() {
            findings.extend(problems);
            return None;
        }
        let changed = |misread| !matches!(misread, Misread::NoEffect(_) | Misread::Ignored);
        // These checks are needed even if the values are not read as written.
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
    fn renames(&self, lines: &[Vec<Vec<u8>>]) -> Vec<Diagnostic> {
        let mut renames = Renames::default();
        let mut findings = Vec::new();
        for (at, args) in lines.iter().enumerate() {
            let [from, to] = args.as_slice() else { continue };
            let (from, to) = (String::from_utf8_lossy(from), String::from_utf8_lossy(to));
            if let Err(problem) = renames.rename(&from, &to, self.reading.subject.target) {
                let title = format!("`{}` cannot be `{from} {to}`: {problem}", self.reading.name.value);
                let finding =
                    Diagnostic::new(builtin::INVALID_VALUE, self.reading.line_span(at, lines.len()), title);
                findings.push(finding.of(self.reading.subject.deployment));
            }
        }
        findings
    }

    /// The first later version that accepts this word.
    fn word_since(&self) -> Option<Version> {
        let value = self.reading.shown();
        let takes = |facts: &&Facts| match facts.kind {
            Kind::Enum(words) | Kind::Flags(words) => {
                words.iter().any(|word| word.word.eq_ignore_ascii_case(&value))
            }
            _ => false,
        };
        let later = self
            .directive
            .revisions
            .iter()
            .filter(|facts| facts.since > self.reading.subject.target.versions.first);
        later.into_iter().find(takes).map(|facts| facts.since)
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
    let capital = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
    (!name.is_empty() && name.bytes().all(capital)).then(|| text.clone())
}

fn placeholder_in(text: &str) -> Option<&str> {
    let letter = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let word = |open: &str, inner: &str| match open {
        "%" => inner.bytes().all(letter) && inner.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_'),
        _ => {
            let inner = inner.trim();
            !inner.is_empty() && inner.bytes().all(|byte| letter(byte) || b" .:-".contains(&byte))
        }
    };
    for (open, close) in [("${", "}"), ("{{", "}}"), ("%", "%")] {
        let mut from = 0;
        while let Some(start) = text[from..].find(open).map(|at| from + at) {
            let inner = start + open.len();
            let Some(len) = text[inner..].find(close) else { break };
            let end = inner + len + close.len();
            if word(open, &text[inner..inner + len]) {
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
