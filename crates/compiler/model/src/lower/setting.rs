//! Parses the value of one setting, from a spec or from a server's own lines: checks its shape, secrets and
//! placeholders, and how the target would read it.
//!
//! [`parse_entry`] starts from an entry of a spec, [`parse_value`] from a typed value, and [`parse_lines`] from the
//! arguments of config lines. Each calls the next. A value can go wrong in three ways:
//!
//! - It is *rejected*: the server would not start. The parsers report it and return `None`.
//! - It is *misread*: the server accepts it but uses another value, as it reads `5s` as 5 milliseconds.
//! - It has a *placeholder*, such as `${PORT}`, that nothing has filled in.
//!
//! The last two are reported, but still give a value.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Span, Spanned, Syntax, builtin, closest_match};
use cachewright_servers::catalog::{
    Directive, DirectiveFacts, RepeatBehavior, SpecialSyntax, ValueKind, ValueUnit, Version,
};
use cachewright_servers::names::PROC_TITLE_TEMPLATE;
use cachewright_servers::value::{
    CommandRenames, IntegerError, Misread, ShapeError, SpecValue, Validation, ValueError, combine_lines,
    convert_to_unit, normalize_size, to_conf_lines, to_sentinel_lines, used_by_file_rules,
};

use super::config::{ConfigContext, ConfigScope};
use super::resolve::{ResolvedName, unverified_name};
use super::{memcached_option, sentinel_setting, user_line};
use crate::spec::raw::{RawNode, RawValue};
use crate::spec::{ConfigEntry, Decode, Decoder, SecretRef, literal_secret_error, variables};
use crate::{ConfigValue, words_as_values};

/// The value of an entry, and whether it overrides a derived value: `{ override = … }`.
fn unwrap_override(entry: &ConfigEntry) -> (&RawNode, bool) {
    const OVERRIDE: &str = "override";
    match &entry.value.value {
        RawValue::Table(table) if table.entries.len() == 1 => {
            table.get(OVERRIDE).map_or((&entry.value, false), |value| (value, true))
        }
        _ => (&entry.value, false),
    }
}

/// The parsed value of a setting, and what was noticed about it.
#[derive(Debug)]
pub struct ParsedEntry {
    pub value: ConfigValue,
    /// See [`Setting::words`](crate::Setting::words). If set, [`Self::value`] is typed once the setting is added.
    pub(super) words: Option<Vec<Vec<String>>>,
    /// Whether it was written as `{ override = … }`.
    pub(super) is_override: bool,
    /// The value was reported as probably unintended, so diagnostics that depend on it are suppressed.
    pub(super) is_suspect: bool,
    /// The span of a value that memcached or Sentinel misinterprets. Follow-up diagnostics refer to it as their cause.
    pub(super) misread_span: Option<Span>,
}

impl ParsedEntry {
    pub fn new(value: ConfigValue) -> Self {
        ParsedEntry { value, words: None, is_override: false, is_suspect: false, misread_span: None }
    }

    fn from_words(words: Vec<Vec<String>>) -> Self {
        let value = ConfigValue::from_lines(words_as_values(&words));
        ParsedEntry { words: Some(words), ..ParsedEntry::new(value) }
    }
}

/// The `line_spans` and `texts` of a [`RawSetting`] for an entry of a spec: the span of each item if the value is a
/// list, and all strings in the value.
pub(super) fn items_and_texts(entry: &ConfigEntry) -> (Vec<Span>, Vec<String>) {
    let (node, _) = unwrap_override(entry);
    let (spans, items) = match &node.value {
        RawValue::List(items) => (items.iter().map(|item| item.span).collect(), items.as_slice()),
        _ => (Vec::new(), std::slice::from_ref(node)),
    };
    let texts = items.iter().filter_map(|item| match &item.value {
        RawValue::Text(text) => Some(text.clone()),
        _ => None,
    });
    (spans, texts.collect())
}

/// Parses the value of an entry of a spec. Returns `None` after reporting an invalid value.
pub(super) fn parse_entry(
    entry: &ConfigEntry,
    raw: &RawSetting<'_>,
    resolved: &ResolvedName,
    diagnostics: &mut Diagnostics,
) -> Option<ParsedEntry> {
    let (node, is_override) = unwrap_override(entry);
    let raw = RawSetting { span: node.span, ..*raw };
    if SecretRef::is_reference(node, resolved.is_secret()) {
        let secret = raw.parse_secret(node, resolved, diagnostics)?;
        return Some(ParsedEntry { is_override, ..ParsedEntry::new(ConfigValue::from_reference(secret)) });
    }
    let written = raw.typed_value(node, diagnostics)?;
    // A spec must not contain a password. The empty string is allowed, because it means no password.
    if resolved.is_secret() && written != SpecValue::Text("") {
        let description = format!("the value of `{}`", entry.name.value);
        diagnostics.push(
            literal_secret_error(Spanned::new(description.as_str(), node.span)).owned_by(raw.context.owner),
        );
        return None;
    }
    Some(ParsedEntry { is_override, ..parse_value(&raw, resolved, &written, diagnostics)? })
}

/// Parses a scalar or a list. Returns `None` after reporting an invalid value.
pub fn parse_value(
    raw: &RawSetting<'_>,
    resolved: &ResolvedName,
    written: &SpecValue<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<ParsedEntry> {
    let lines = match resolved {
        ResolvedName::Unchecked(_) => {
            return Some(ParsedEntry::from_words(verbatim_args(written, raw.context)));
        }
        ResolvedName::MemcachedOption(option) => {
            let (lines, misread_span) = memcached_option::lines(raw, option, written, diagnostics)?;
            let is_suspect = raw.report_placeholder(diagnostics);
            return Some(ParsedEntry { is_suspect, misread_span, ..ParsedEntry::from_words(lines) });
        }
        ResolvedName::Directive(directive, facts) => {
            if matches!(facts.kind, ValueKind::Text { .. }) {
                diagnostics.extend(raw.literal_quotes(written));
            }
            to_conf_lines(directive, written, raw.context.target.versions.last)
        }
        ResolvedName::Sentinel(_, facts) => to_sentinel_lines(facts, written),
    };
    parse_lines(raw, resolved, &raw.check_shape(lines, diagnostics)?, diagnostics)
}

/// Parses the arguments of each line of a directive. Returns `None` after reporting an invalid value.
pub fn parse_lines(
    raw: &RawSetting<'_>,
    resolved: &ResolvedName,
    lines: &[Vec<Vec<u8>>],
    diagnostics: &mut Diagnostics,
) -> Option<ParsedEntry> {
    let mut parsed = match resolved {
        ResolvedName::Directive(directive, facts) => {
            DirectiveParser { raw: *raw, directive, facts }.parse(lines, diagnostics)?
        }
        ResolvedName::Sentinel(directive, facts) => {
            let (lines, misread_span) =
                sentinel_setting::parse_lines(raw, directive, facts, lines, diagnostics)?;
            ParsedEntry { misread_span, ..ParsedEntry::from_words(lines) }
        }
        ResolvedName::Unchecked(_) | ResolvedName::MemcachedOption(_) => {
            return Some(untyped(lines));
        }
    };
    // Suppress follow-up diagnostics for a value that was probably not intended.
    parsed.is_suspect |= raw.report_placeholder(diagnostics);
    Some(parsed)
}

/// Keeps the arguments of each line as text, without parsing them.
fn untyped(lines: &[Vec<Vec<u8>>]) -> ParsedEntry {
    let lines =
        lines.iter().map(|args| args.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect());
    ParsedEntry::from_words(lines.collect())
}

/// The arguments of an unknown setting, passed through unchanged. A list becomes several arguments.
fn verbatim_args(written: &SpecValue<'_>, context: ConfigContext<'_>) -> Vec<Vec<String>> {
    let args: Vec<String> = match written {
        SpecValue::List(items) => items.iter().map(verbatim_arg).collect(),
        scalar => vec![verbatim_arg(scalar)],
    };
    // The result has one list of arguments per line. For memcached, `true` is a bare flag and `false` omits it.
    match (context.scope, written) {
        (ConfigScope::Memcached, SpecValue::Bool(true)) => vec![Vec::new()],
        (ConfigScope::Memcached, SpecValue::Bool(false)) => Vec::new(),
        (ConfigScope::Memcached, _) => vec![vec![args.join(",")]],
        _ => vec![args],
    }
}

fn verbatim_arg(value: &SpecValue<'_>) -> String {
    match value {
        SpecValue::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        SpecValue::Integer(number) => number.to_string(),
        SpecValue::Float(number) => number.to_string(),
        SpecValue::Text(text) => (*text).to_owned(),
        // Nested lists have no representation in a config file.
        SpecValue::List(_) => String::new(),
    }
}

/// Where and how a setting is written, for messages about its value.
#[derive(Clone, Copy)]
pub struct RawSetting<'a> {
    pub name: &'a Spanned<String>,
    /// The span of the value.
    pub span: Span,
    /// The span of each list item or line, if it has any.
    pub line_spans: &'a [Span],
    /// The text of the value, or of each item or line, in which placeholders are looked for.
    pub texts: &'a [String],
    pub context: ConfigContext<'a>,
}

impl<'a> RawSetting<'a> {
    /// The value with its TOML type. Values that no server accepts are reported.
    fn typed_value(&self, node: &'a RawNode, diagnostics: &mut Diagnostics) -> Option<SpecValue<'a>> {
        Some(match &node.value {
            RawValue::Bool(flag) => SpecValue::Bool(*flag),
            RawValue::Integer(number) => SpecValue::Integer(*number),
            RawValue::Float(number) => SpecValue::Float(*number),
            RawValue::Text(text) => SpecValue::Text(text),
            RawValue::List(items) => {
                let items: Option<Vec<_>> =
                    items.iter().map(|item| self.typed_value(item, diagnostics)).collect();
                SpecValue::List(items?)
            }
            other @ (RawValue::Null | RawValue::Datetime(_) | RawValue::Table(_)) => {
                let title = format!("{} is not a value for `{}`", other.type_name(), self.name.value);
                diagnostics.push(
                    Diagnostic::new(builtin::WRONG_TYPE, node.span, title)
                        .help("write a string, a number, `true` or `false`, or a list with a string for each line of the server's file")
                        .owned_by(self.context.owner),
                );
                return None;
            }
        })
    }

    fn parse_secret(
        &self,
        node: &RawNode,
        resolved: &ResolvedName,
        diagnostics: &mut Diagnostics,
    ) -> Option<SecretRef> {
        if resolved.is_secret() {
            let mut decoder = Decoder { diagnostics, has_missing_layer: false };
            return SecretRef::decode(node, &mut decoder);
        }
        let title =
            format!("`{}` is not a secret, so its value cannot be a reference to one", self.name.value);
        diagnostics.push(
            Diagnostic::new(builtin::WRONG_TYPE, self.span, title)
                .help("write the value itself")
                .owned_by(self.context.owner),
        );
        None
    }

    /// Unwraps `shape`, and reports its error.
    pub(super) fn check_shape<T>(
        &self,
        shape: Result<T, ShapeError>,
        diagnostics: &mut Diagnostics,
    ) -> Option<T> {
        shape.map_err(|shape| diagnostics.push(self.shape_error(&shape.to_string()))).ok()
    }

    pub(super) fn shape_error(&self, problem: &str) -> Diagnostic {
        let title = format!("wrong value for `{}`: {problem}", self.name.value);
        Diagnostic::new(builtin::INVALID_VALUE, self.span, title).owned_by(self.context.owner)
    }

    /// The span of the list item that produced config line `line`, or of the whole value if items and lines do not
    /// correspond.
    pub(super) fn line_span(&self, line: usize, lines: usize) -> Span {
        if self.line_spans.len() == lines { self.line_spans[line] } else { self.span }
    }

    fn source_text(&self) -> String {
        self.source_text_at(self.span)
    }

    /// The value, or an item of it, for messages: as written, on one line and without quotes.
    fn source_text_at(&self, span: Span) -> String {
        let text = self.context.sources.quote(span);
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        lines.join(" ").trim_matches('"').trim_matches('\'').to_owned()
    }

    /// The first `{host}` or the like, which people expect a spec to fill in. Other braces may be hash tags.
    fn node_placeholder(&self) -> Option<String> {
        // The server fills in this template itself.
        if self.name.value == PROC_TITLE_TEMPLATE {
            return None;
        }
        let mut placeholders =
            ["{address}", "{deployment}", "{host}", "{hostname}", "{name}", "{node}", "{port}"].into_iter();
        placeholders
            .find(|placeholder| self.texts.iter().any(|text| text.contains(placeholder)))
            .map(str::to_owned)
    }

    /// Reports a placeholder, and returns whether there is one.
    pub(super) fn report_placeholder(&self, diagnostics: &mut Diagnostics) -> bool {
        let is_spec = self.context.sources.syntax(Some(self.span)) == Syntax::Spec;
        let Some(text) =
            find_placeholder(self.texts).or_else(|| if is_spec { self.node_placeholder() } else { None })
        else {
            return false;
        };
        let title = format!("the placeholder `{text}` of `{}` is not filled in", self.name.value);
        let help = if is_spec {
            format!(
                "a spec fills in {}; use layers (`extends`) for environments, and `{{ env = \"NAME\" }}` for secrets",
                variables::ALL
            )
        } else {
            "fill it in before the server reads the file".to_owned()
        };
        diagnostics.push(
            Diagnostic::new(builtin::UNEXPANDED_PLACEHOLDER, self.span, title)
                .help(help)
                .note("the server would use the placeholder itself as the value")
                .owned_by(self.context.owner),
        );
        true
    }

    /// The warning for a string of a spec that still has the quotes of the server's file, as in `logfile = '""'`.
    /// Removing them for the user could rename the data file of a running server.
    fn literal_quotes(&self, written: &SpecValue<'_>) -> Option<Diagnostic> {
        let SpecValue::Text(text) = written else { return None };
        let inner = ['"', '\''].into_iter().find_map(|quote| text.strip_circumfix(quote, quote))?;
        if self.context.sources.syntax(Some(self.span)) != Syntax::Spec {
            return None;
        }
        let title =
            format!("the quotes inside this string become a part of the value of `{}`", self.name.value);
        let diagnostic = Diagnostic::new(builtin::REINTERPRETED_VALUE, self.span, title)
            .suggest_at(Some(self.span), "leave out the quotes of the server's file", self.name, inner)
            .owned_by(self.context.owner);
        Some(diagnostic)
    }

    /// Reports a value that a target version rejects, and returns whether it did. `since` is the first later version
    /// that accepts the enum value.
    pub(super) fn report_rejection(
        &self,
        validation: &Validation,
        span: Span,
        since: Option<Version>,
        diagnostics: &mut Diagnostics,
    ) -> bool {
        let Some((versions, reason)) = validation.rejection() else { return false };
        let target = self.context.target;
        let engine = target.engine.title();
        let mut title = format!("`{}` cannot be `{}`", self.name.value, self.source_text_at(span));
        // The list of allowed enum values can be long, so it goes into the help instead of the title.
        if !matches!(reason, ValueError::NotInEnum { .. }) {
            title = format!("{title}: {reason}");
        }
        let mut diagnostic = match reason {
            ValueError::NeedsMemcachedFeature(feature) => {
                let title = format!("`{}` needs a build with {feature}", self.name.value);
                Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, self.name.span, title)
                    .help(self.context.feature_help(&format!("build = {{ {} = true }}", feature.build_key())))
            }
            ValueError::NeedsFeature { feature, .. } => {
                Diagnostic::new(builtin::UNAVAILABLE_DIRECTIVE, span, title)
                    .help(self.context.feature_help(feature.declaration()))
            }
            _ => Diagnostic::new(builtin::INVALID_VALUE, span, title),
        };
        if let Some(text) = find_placeholder(self.texts).or_else(|| shell_variable(self.texts)) {
            diagnostic = diagnostic.help(format!("fill in the placeholder `{text}`"));
        }
        diagnostic = self.with_value_help(diagnostic, reason, span, since);
        if versions != target.versions {
            diagnostic = diagnostic
                .related(self.context.version_span, self.context.version_label())
                .note(format!("refused by {engine} {} to {}", versions.first, versions.last));
        }
        diagnostics.push(diagnostic.owned_by(self.context.owner));
        true
    }

    /// Adds help on what to write instead of the rejected value at `span`, and a fix if there is one.
    fn with_value_help(
        &self,
        diagnostic: Diagnostic,
        reason: &ValueError,
        span: Span,
        since: Option<Version>,
    ) -> Diagnostic {
        match reason {
            ValueError::NotInEnum { words } => {
                if let Some(since) = since {
                    let engine = self.context.target.engine.title();
                    return diagnostic
                        .help(format!("it needs {engine} {}.{} or later", since.major, since.minor))
                        .help(reason.to_string());
                }
                match closest_match(&self.source_text(), words.iter().copied()) {
                    Some(similar) => suggest_value(diagnostic, span, similar),
                    None => diagnostic.help(reason.to_string()),
                }
            }
            ValueError::NotAnInteger(IntegerError::Unit { means }) => {
                diagnostic.help(format!("write `{means}`")).fix(span, means.to_string())
            }
            ValueError::NotASize | ValueError::NotASizeOrPercent => match normalize_size(&self.source_text())
            {
                Some(similar) => suggest_value(diagnostic, span, &similar),
                None => diagnostic,
            },
            ValueError::UnknownEvent { known } => {
                diagnostic.help(format!("use some of the letters `{known}`"))
            }
            _ => diagnostic,
        }
    }

    /// Reports a value that the server would misinterpret, and returns its span. `unit` is the unit of a bare number,
    /// and `note` explains how the server reads the value.
    pub(super) fn report_misread(
        &self,
        validation: &Validation,
        span: Span,
        unit: Option<ValueUnit>,
        note: Option<String>,
        diagnostics: &mut Diagnostics,
    ) -> Option<Span> {
        let misread = validation.misread()?;
        // Placeholders have their own diagnostic.
        if find_placeholder(self.texts).is_some() {
            return None;
        }
        let number = unit.and_then(|unit| convert_to_unit(unit, &self.source_text()));
        // `-m 256M` works as meant: the ignored unit is the one that the server assumes.
        let suffix =
            self.source_text().rsplit(|c: char| c.is_ascii_digit()).next().map(str::to_ascii_lowercase);
        let is_megabytes =
            unit == Some(ValueUnit::Megabytes) && matches!(suffix.as_deref(), Some("m" | "mb" | "mi"));
        if is_megabytes {
            return None;
        }

        let product = self.context.product();
        let separator = if self.context.uses_spec_syntax() { " = " } else { " " };
        let title = format!(
            "{product} does not read `{}{separator}{}` as written: {misread}",
            self.name.value,
            self.source_text()
        );
        let mut diagnostic = Diagnostic::new(builtin::REINTERPRETED_VALUE, span, title);
        // The server's reading is close enough to the intent in these cases, so they are only warnings.
        let harmless = match self.context.scope {
            ConfigScope::Server => {
                matches!(misread, Misread::Clamped { .. } | Misread::EmptyIsZero | Misread::NoEffect(_))
            }
            ConfigScope::Sentinel(..) => misread == Misread::LineIgnored,
            ConfigScope::Memcached => false,
        };
        diagnostic.level = if harmless { Level::Warning } else { Level::Error };
        diagnostic = match number {
            Some(number) => {
                let unit = if unit == Some(ValueUnit::Megabytes) { " (megabytes)" } else { "" };
                diagnostic.help(format!("write `{number}`{unit}")).fix(span, number.to_string())
            }
            None => diagnostic.help("write the value that you mean"),
        };
        diagnostic.notes.extend(note);
        diagnostics.push(diagnostic.owned_by(self.context.owner));
        Some(span)
    }
}

fn suggest_value(diagnostic: Diagnostic, span: Span, similar: &str) -> Diagnostic {
    diagnostic.help(format!("did you mean `{similar}`?")).unsafe_fix(span, format!("\"{similar}\""))
}

/// Turns the value of a directive into its canonical form.
struct DirectiveParser<'a> {
    raw: RawSetting<'a>,
    directive: &'static Directive,
    facts: &'static DirectiveFacts,
}

impl DirectiveParser<'_> {
    /// Validates each line, and combines the lines into the value that takes effect. Returns `None`
    /// after reporting an invalid line.
    fn parse(&self, lines: &[Vec<Vec<u8>>], diagnostics: &mut Diagnostics) -> Option<ParsedEntry> {
        let RawSetting { name, span, context, .. } = self.raw;
        let version = context.target.versions.last;

        let combined = combine_lines(self.directive, lines, context.target);
        // A version that is newer than the catalog may have added the enum value.
        let has_unknown_enum_value = combined
            .validations
            .iter()
            .any(|validation| matches!(validation.rejection(), Some((_, ValueError::NotInEnum { .. }))));
        if context.target.is_newer_than_catalog() && has_unknown_enum_value {
            let value = Spanned::new(format!("{} {}", name.value, self.raw.source_text()), span);
            diagnostics.push(unverified_name("value", &value, context.target).owned_by(context.owner));
            return Some(ParsedEntry { is_suspect: true, ..untyped(lines) });
        }

        let mut rejected = false;
        for (index, validation) in combined.validations.iter().enumerate() {
            let span = self.raw.line_span(index, lines.len());
            if validation.is_rejected() {
                rejected = self.raw.report_rejection(validation, span, self.accepted_since(), diagnostics);
            } else if validation.misread().is_some_and(|misread| misread != Misread::Ignored) {
                // A directive that the server ignores was already reported when its name was resolved.
                let printed = validation.value().map(|value| value.to_config_get(self.directive, version));
                let note = printed
                    .map(|text| format!("CONFIG GET would print `{}`", String::from_utf8_lossy(&text)));
                self.raw.report_misread(validation, span, None, note, diagnostics);
            }
        }

        let problems = match self.facts.kind {
            _ if rejected => Vec::new(),
            ValueKind::Special(SpecialSyntax::User) => self.check_users(lines),
            ValueKind::Special(SpecialSyntax::RenameCommand) => self.check_renames(lines),
            _ => Vec::new(),
        };
        if !problems.is_empty() {
            diagnostics.extend(problems);
            return None;
        }

        let mut misreads = combined.validations.iter().filter_map(Validation::misread);
        let is_misread = misreads.any(|misread| !matches!(misread, Misread::NoEffect(_) | Misread::Ignored));
        // Rules skip suspect values. But the checks of whether the whole file lets the server start need theirs, even
        // if they are misread.
        let is_suspect = is_misread && !used_by_file_rules(self.directive.name);
        let value = match (combined.values.len(), self.facts.repeat) {
            (0, _) if lines.is_empty() => ConfigValue::Unset,
            // A line was rejected, which is reported above.
            (0, _) => return None,
            (_, RepeatBehavior::Accumulate) => ConfigValue::from_lines(combined.values),
            _ => ConfigValue::Known(combined.values.into_iter().next_back()?),
        };
        Some(ParsedEntry { is_suspect, ..ParsedEntry::new(value) })
    }

    /// Checks the ACL rules of `user` lines.
    fn check_users(&self, lines: &[Vec<Vec<u8>>]) -> Vec<Diagnostic> {
        let mut diagnostics = Vec::new();
        for (index, args) in lines.iter().enumerate() {
            let span = self.raw.line_span(index, lines.len());
            diagnostics.extend(user_line::validate(args, span, self.raw.context));
        }
        diagnostics
    }

    /// Checks `rename-command` lines in order, as a server reads them.
    fn check_renames(&self, lines: &[Vec<Vec<u8>>]) -> Vec<Diagnostic> {
        let mut renames = CommandRenames::default();
        let mut diagnostics = Vec::new();
        for (index, args) in lines.iter().enumerate() {
            let [from, to] = args.as_slice() else { continue };
            let from = String::from_utf8_lossy(from);
            let to = String::from_utf8_lossy(to);
            if let Err(problem) = renames.rename(&from, &to, self.raw.context.target) {
                let title = format!("`{}` cannot be `{from} {to}`: {problem}", self.raw.name.value);
                let diagnostic =
                    Diagnostic::new(builtin::INVALID_VALUE, self.raw.line_span(index, lines.len()), title);
                diagnostics.push(diagnostic.owned_by(self.raw.context.owner));
            }
        }
        diagnostics
    }

    /// The first later version that accepts this enum value.
    fn accepted_since(&self) -> Option<Version> {
        let value = self.raw.source_text();
        let oldest = self.raw.context.target.versions.first;
        for facts in self.directive.revisions.iter().filter(|facts| facts.since > oldest) {
            if let ValueKind::Enum(words) | ValueKind::Flags(words) = facts.kind
                && words.iter().any(|word| word.word.eq_ignore_ascii_case(&value))
            {
                return Some(facts.since);
            }
        }
        None
    }
}

/// The first `${X}`, `%x%` or `{{x}}` in a value.
fn find_placeholder(texts: &[String]) -> Option<String> {
    texts.iter().find_map(|text| placeholder_in(text)).map(str::to_owned)
}

/// A value that is just `$NAME`. That may be literal text, so it only counts as a placeholder if the server rejects it.
fn shell_variable(texts: &[String]) -> Option<String> {
    let [text] = texts else { return None };
    let name = text.strip_prefix('$')?;
    let is_name_byte = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
    (!name.is_empty() && name.bytes().all(is_name_byte)).then(|| text.clone())
}

/// Whether `inner`, the text after the delimiter `open`, looks like the name of a variable.
fn is_placeholder(open: &str, inner: &str) -> bool {
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    // `%` is also a percent sign, so it needs a plain identifier.
    if open == "%" {
        return inner.bytes().all(is_name_byte)
            && inner.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    }
    let inner = inner.trim();
    !inner.is_empty() && inner.bytes().all(|byte| is_name_byte(byte) || b" .:-".contains(&byte))
}

/// The first placeholder in `text`, with its delimiters.
fn placeholder_in(text: &str) -> Option<&str> {
    for (open, close) in [("${", "}"), ("{{", "}}"), ("%", "%")] {
        let mut from = 0;
        while let Some(start) = text[from..].find(open).map(|index| from + index) {
            let inner = start + open.len();
            let Some(len) = text[inner..].find(close) else { break };
            let end = inner + len + close.len();
            if is_placeholder(open, &text[inner..inner + len]) {
                return Some(&text[start..end]);
            }
            // Not at `end`: the `%` that closed this candidate may open the next one.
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
        let text = |text: &str| shell_variable(&[text.to_owned()]);
        assert_eq!(text("$REDIS_PORT2").as_deref(), Some("$REDIS_PORT2"));
        for other in ["$", "$Port", "a$PORT", "$PORT/x", ""] {
            assert_eq!(text(other), None, "{other}");
        }
    }
}
