//! Reports how `import` handled each input line.

use std::collections::BTreeSet;

use crate::diagnostic::{Rule, SourceId, Span, builtin};
use crate::import::{ConfigKind, ExistingServer, LAYOUT_DIRECTIVES};
use crate::servers::text::ByteRange;
use crate::servers::text::conf::ConfDirective;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineReport {
    /// `FILE:LINE`.
    pub location: String,
    /// The setting, without its value.
    pub name: String,
    pub outcome: LineOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum LineOutcome {
    #[strum(to_string = "in the spec")]
    Used,
    #[strum(to_string = "a secret: the spec refers to it")]
    Secret,
    #[strum(to_string = "follows from hosts and topology")]
    Derived,
    #[strum(to_string = "left out: the spec gives the same value")]
    Redundant,
    #[strum(to_string = "left out: a later line replaces it")]
    Replaced,
    #[strum(to_string = "left out: Sentinel writes it itself")]
    Generated,
    #[strum(to_string = "left out: this version does not know it")]
    Unknown,
    #[strum(to_string = "left out: servers or rules refuse it")]
    Rejected,
    #[strum(to_string = "left out: another sentinel has another value, and the spec has that one")]
    Conflicting,
    #[strum(to_string = "left out: only Debian's start script reads it")]
    WrapperOnly,
}

impl LineOutcome {
    /// Whether the spec lacks something that the line asked for.
    pub(crate) const fn is_lost(self) -> bool {
        matches!(
            self,
            LineOutcome::Unknown
                | LineOutcome::Rejected
                | LineOutcome::Conflicting
                | LineOutcome::WrapperOnly
        )
    }
}

/// Classifies lines by the spans that ended up in the spec, in secrets or in errors.
pub(super) struct LineClassifier<'a> {
    pub(super) sources: &'a crate::diagnostic::Sources,
    pub(super) servers: &'a [ExistingServer],
    pub(super) used_spans: BTreeSet<Span>,
    pub(super) secret_spans: &'a [Span],
    /// The errors in the files.
    pub(super) errors: Vec<(&'static Rule, Span)>,
    /// What was removed from the spec because of an error.
    pub(super) removed_spans: Vec<Span>,
}

impl LineClassifier<'_> {
    pub(super) fn report(&self, files: &ExistingServer) -> Vec<LineReport> {
        let line_report = |source, span: ByteRange, name: String, outcome| {
            let location = self.sources.locate(Span { source, start: span.start, end: span.end });
            LineReport { location: format!("{}:{}", location.file, location.start.line), name, outcome }
        };
        let lines: Vec<_> = files.lines().collect();
        let mut reports = Vec::new();
        for (index, (source, line)) in lines.iter().enumerate() {
            let is_replaced =
                || lines[index + 1..].iter().any(|(_, later)| directive_name(later) == directive_name(line));
            let outcome = match self.outcome(files.kind, *source, line) {
                LineOutcome::Redundant if !line.has_name("sentinel") && is_replaced() => {
                    LineOutcome::Replaced
                }
                outcome => outcome,
            };
            // A single unknown word may be a password that slipped onto its own line.
            let redact_name = outcome == LineOutcome::Unknown && line.args.is_empty();
            reports.push(line_report(
                *source,
                line.name.span,
                if redact_name { "…".to_owned() } else { directive_name(line) },
                outcome,
            ));
        }
        for (source, doc) in &files.docs {
            reports.extend(
                doc.errors()
                    .map(|error| line_report(*source, error.span, "…".to_owned(), LineOutcome::Rejected)),
            );
        }
        if let Some((source, file)) = files.acl_file.as_ref().filter(|_| files.kind != ConfigKind::Acl) {
            reports.extend(
                file.users().map(|(_, user)| {
                    line_report(*source, user.name.span, "user".to_owned(), LineOutcome::Used)
                }),
            );
            reports.extend(
                file.errors()
                    .map(|error| line_report(*source, error.span, "…".to_owned(), LineOutcome::Rejected)),
            );
        }
        reports
    }

    fn outcome(&self, kind: ConfigKind, source: SourceId, line: &ConfDirective) -> LineOutcome {
        let within = |span: &Span| is_within(*span, source, line);
        let (name, is_used) = (directive_name(line), self.used_spans.iter().any(within));
        let error = self.errors.iter().find(|(_, span)| within(span)).map(|(rule, _)| *rule);
        let is_removed = self.removed_spans.iter().any(within);
        match (error.filter(|_| is_removed || !is_used), name.strip_prefix("sentinel ")) {
            (Some(rule), _)
                if [builtin::UNKNOWN_DIRECTIVE, builtin::UNAVAILABLE_DIRECTIVE].contains(&rule) =>
            {
                LineOutcome::Unknown
            }
            (error, _) if error.is_some() || is_removed => LineOutcome::Rejected,
            _ if self.secret_spans.iter().any(within) => LineOutcome::Secret,
            _ if is_used => LineOutcome::Used,
            (_, Some(subcommand))
                if subcommand.starts_with("known-")
                    || subcommand.ends_with("epoch")
                    || subcommand == "myid" =>
            {
                LineOutcome::Generated
            }
            (_, Some("monitor")) => LineOutcome::Derived,
            (_, Some(_)) if !self.has_imported_duplicate(line) => LineOutcome::Conflicting,
            _ if LAYOUT_DIRECTIVES.contains(&name.as_str()) => LineOutcome::Derived,
            _ if kind == ConfigKind::Memcached && name == "logfile" => LineOutcome::WrapperOnly,
            _ => LineOutcome::Redundant,
        }
    }

    /// Whether the spec has the same line from another file.
    fn has_imported_duplicate(&self, line: &ConfDirective) -> bool {
        let words = |line: &ConfDirective| line.args.iter().map(|arg| arg.value.clone()).collect::<Vec<_>>();
        let mut duplicates = self
            .servers
            .iter()
            .flat_map(ExistingServer::lines)
            .filter(|(_, other)| words(other) == words(line));
        duplicates.any(|(source, other)| self.used_spans.iter().any(|span| is_within(*span, source, other)))
    }
}

fn is_within(span: Span, source: SourceId, line: &ConfDirective) -> bool {
    span.source == source
        && line.span().start <= span.start
        && span.end <= line.span().end
        && span.start < span.end
}

/// The directive name, without an attached `=value`. memcached options keep their case.
fn directive_name(line: &ConfDirective) -> String {
    let name = match line.args.first().filter(|_| line.has_name("sentinel")) {
        Some(subcommand) => format!("sentinel {}", subcommand.to_string_lossy().to_lowercase()),
        None if line.name.value.starts_with(b"-") => line.name.to_string_lossy().into_owned(),
        None => line.lowercase_name().into_owned(),
    };
    name.chars().take_while(|c| c.is_ascii_alphanumeric() || " -_.".contains(*c)).collect()
}
