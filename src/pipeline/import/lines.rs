//! What became of each line of the imported files.

use std::collections::BTreeSet;

use crate::diagnostic::{Rule, SourceId, Span, builtin};
use crate::import::{Files, Kind, PLACES};
use crate::servers::text::Span as TextSpan;
use crate::servers::text::conf::Directive;

/// What became of a line of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineReport {
    /// The file and the line.
    pub place: String,
    /// The setting, without its value.
    pub name: String,
    /// What became of it.
    pub outcome: Outcome,
}

/// What can become of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "`text` describes them")]
pub enum Outcome {
    Used,
    Secret,
    Derived,
    Same,
    Replaced,
    Generated,
    Unknown,
    Refused,
    Differs,
    OfWrapper,
}

impl Outcome {
    /// For people.
    pub const fn text(self) -> &'static str {
        match self {
            Outcome::Used => "in the spec",
            Outcome::Secret => "a secret: the spec refers to it",
            Outcome::Derived => "follows from hosts and topology",
            Outcome::Same => "left out: the spec gives the same value",
            Outcome::Replaced => "left out: a later line replaces it",
            Outcome::Generated => "left out: Sentinel writes it itself",
            Outcome::Unknown => "left out: this version does not know it",
            Outcome::Refused => "left out: servers or rules refuse it",
            Outcome::Differs => "left out: another sentinel has another value, and the spec has that one",
            Outcome::OfWrapper => "left out: only Debian's start script reads it",
        }
    }

    /// Whether the spec lacks something that the line asked for.
    pub const fn is_lost(self) -> bool {
        matches!(self, Outcome::Unknown | Outcome::Refused | Outcome::Differs | Outcome::OfWrapper)
    }
}

/// The places that decide about outcomes.
pub(super) struct Places<'a> {
    pub(super) all: &'a [Files],
    pub(super) used: BTreeSet<Span>,
    pub(super) secrets: &'a [Span],
    /// The errors in the files.
    pub(super) errors: Vec<(&'static Rule, Span)>,
    /// What was removed from the spec because of an error.
    pub(super) removed: Vec<Span>,
}

impl Places<'_> {
    pub(super) fn report(&self, files: &Files) -> Vec<LineReport> {
        let one = |source, span: TextSpan, name: String, outcome| {
            let place = files.sources.locate(Span { source, start: span.start, end: span.end });
            LineReport { place: format!("{}:{}", place.file, place.at.line), name, outcome }
        };
        let lines: Vec<_> = files.lines().collect();
        let mut all = Vec::new();
        for (at, (source, line)) in lines.iter().enumerate() {
            let is_replaced = || lines[at + 1..].iter().any(|(_, later)| name(later) == name(line));
            let outcome = match self.outcome(files.kind, *source, line) {
                Outcome::Same if !line.is("sentinel") && is_replaced() => Outcome::Replaced,
                outcome => outcome,
            };
            // A single unknown word may be a password that slipped onto its own line.
            let is_hidden = outcome == Outcome::Unknown && line.args.is_empty();
            all.push(one(
                *source,
                line.name.span,
                if is_hidden { "…".to_owned() } else { name(line) },
                outcome,
            ));
        }
        for (source, doc) in &files.docs {
            all.extend(doc.errors().map(|error| one(*source, error.span, "…".to_owned(), Outcome::Refused)));
        }
        if let Some((source, file)) = files.users.as_ref().filter(|_| files.kind != Kind::Users) {
            all.extend(
                file.users().map(|(_, user)| one(*source, user.name.span, "user".to_owned(), Outcome::Used)),
            );
            all.extend(file.errors().map(|error| one(*source, error.span, "…".to_owned(), Outcome::Refused)));
        }
        all
    }

    fn outcome(&self, kind: Kind, source: SourceId, line: &Directive) -> Outcome {
        let within = |span: &Span| is_within(*span, source, line);
        let (name, is_used) = (name(line), self.used.iter().any(within));
        let error = self.errors.iter().find(|(_, span)| within(span)).map(|(code, _)| *code);
        let is_removed = self.removed.iter().any(within);
        match (error.filter(|_| is_removed || !is_used), name.strip_prefix("sentinel ")) {
            (Some(rule), _)
                if [builtin::UNKNOWN_DIRECTIVE, builtin::UNAVAILABLE_DIRECTIVE].contains(&rule) =>
            {
                Outcome::Unknown
            }
            (error, _) if error.is_some() || is_removed => Outcome::Refused,
            _ if self.secrets.iter().any(within) => Outcome::Secret,
            _ if is_used => Outcome::Used,
            (_, Some(own)) if own.starts_with("known-") || own.ends_with("epoch") || own == "myid" => {
                Outcome::Generated
            }
            (_, Some("monitor")) => Outcome::Derived,
            (_, Some(_)) if !self.has_used_twin(line) => Outcome::Differs,
            _ if PLACES.contains(&name.as_str()) => Outcome::Derived,
            _ if kind == Kind::Memcached && name == "logfile" => Outcome::OfWrapper,
            _ => Outcome::Same,
        }
    }

    /// Whether the spec has the same line from another file.
    fn has_used_twin(&self, line: &Directive) -> bool {
        let words = |line: &Directive| line.args.iter().map(|arg| arg.value.clone()).collect::<Vec<_>>();
        let mut twins =
            self.all.iter().flat_map(Files::lines).filter(|(_, other)| words(other) == words(line));
        twins.any(|(source, other)| self.used.iter().any(|span| is_within(*span, source, other)))
    }
}

fn is_within(span: Span, source: SourceId, line: &Directive) -> bool {
    span.source == source
        && line.span().start <= span.start
        && span.end <= line.span().end
        && span.start < span.end
}

/// The name of a line, without a value that is joined to it. The case of memcached's options matters.
fn name(line: &Directive) -> String {
    let name = match line.args.first().filter(|_| line.is("sentinel")) {
        Some(own) => format!("sentinel {}", own.lossy().to_lowercase()),
        None if line.name.value.starts_with(b"-") => line.name.lossy().into_owned(),
        None => line.key().into_owned(),
    };
    name.chars().take_while(|c| c.is_ascii_alphanumeric() || " -_.".contains(*c)).collect()
}
