//! What is wrong, where, and what to do: diagnostics, the source files that they point into, and their output formats.
//!
//! Every command reports its findings with these types. This crate does not decide what is wrong, and it does no I/O:
//! the formats return strings, which the command line prints.
//!
//! A [`Diagnostic`] has a [`Rule`], a [`Level`], a [`Location`], a title and [`Help`]. Most locations are a [`Span`] in
//! one of the [`Sources`]. A suggested setting is a typed [`Suggestion`] until it is printed in the [`Syntax`] of the
//! input. Code that finds a problem adds it to [`Diagnostics`] and continues, so that one run reports all of them.
//!
//! ```
//! use cachewright_diagnostic::output::{HumanOptions, human};
//! use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, builtin};
//!
//! let mut sources = Sources::default();
//! let file = sources.add("redis.conf", "port 6379\nmaxmemroy 1gb\n");
//! let span = Sources::span(file, 10..19);
//!
//! let mut diagnostics = Diagnostics::default();
//! let diagnostic = Diagnostic::new(builtin::UNKNOWN_DIRECTIVE, span, "there is no such directive");
//! diagnostics.push(diagnostic.help("did you mean `maxmemory`?"));
//!
//! let text = human::render(&diagnostics, &sources, &HumanOptions::default());
//! assert!(text.starts_with("error[unknown-directive]: there is no such directive"));
//! assert!(text.contains("redis.conf:2:1"));
//! ```
//!
//! # Modules
//!
//! - [`builtin`]: the rules that parsing, lowering and rendering report.
//! - [`characters`]: finds invisible characters, and bytes that could not be decoded.
//! - [`edits`]: resolves the [`Edit`]s of a fix to byte ranges.
//! - [`escape`]: one escaper for each output language. A pull request is hostile input, so every name in generated text
//!   goes through one.
//! - [`output`]: the human and JSON formats, and tables. [`output::ci`] has one writer each for GitHub, JUnit and SARIF.
//!
//! # Rules
//!
//! [`declare_rule!`] registers a rule through the `inventory` crate, so there is no list to update. It does not compile
//! without the rule's page in `docs/rules/`. A rule lists the [`Fact`]s that it needs, and runs on every input
//! that shows them.
//!
//! # Source maps and secrets
//!
//! Text from existing servers is passed around as [`MappedText`], a string with a source map. Each part has a span in a
//! real file and a [`Provenance`]: verbatim (a fix may edit it), derived, confidential (never printed) or unknown (a
//! placeholder). Converting it to a `String` loses both.
//!
//! The code that reads a file marks its secrets with [`Sources::mark_secrets`]. Excerpts and [`Sources::quote`] show [`MASK`]
//! in their place, and text that is taken from the file keeps the mark. Nothing searches a finished message for secrets,
//! so they must not get into one.

pub mod builtin;
pub mod characters;
mod duplicates;
pub mod edits;
pub mod escape;
mod fact;
mod fix;
mod help;
mod mapped;
pub mod output;
mod owner;
mod rule;
mod secrets;
mod source;
mod unknown_rule;
mod wording;

pub use self::duplicates::{merge_duplicates, merge_duplicates_unless};
pub use self::fact::{Fact, Facts};
pub use self::fix::{Applicability, Edit, Fix};
pub use self::help::{ArgLayout, Audience, Help, Literal, Notation, SettingsPlace, Suggestion, Syntax};
pub use self::mapped::{MappedText, Provenance};
pub use self::owner::Owner;
pub use self::rule::{Enabled, Rule, RuleGroup, Tag};
pub use self::secrets::MASK;
pub(crate) use self::source::clamp_span;
pub use self::source::{Source, SourceId, Sources, Span, Spanned};
pub use self::unknown_rule::UnknownRule;
pub use self::wording::{closest_match, first_of, io_error_message, pluralize, quoted_list};

/// The severity of a diagnostic, most severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Level {
    /// Something is broken.
    Error,
    /// It works, but is probably a mistake or will break.
    Warning,
    /// A recommendation for speed or cost.
    Info,
    /// A recommendation that can wait.
    Hint,
}

impl Level {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Where a diagnostic points.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Location {
    Span(Span),
    /// A line of an artifact.
    Output {
        /// The path of the artifact below the output directory.
        path: String,
        /// The line, counted from 1.
        line: usize,
    },
    /// A whole file, or something without lines, by its name.
    Named(String),
    /// A running server that no file describes, with the syntax for suggestions about it.
    Server {
        address: String,
        syntax: Syntax,
    },
}

/// A secondary span, such as the other half of a contradiction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Related {
    pub span: Span,
    pub label: String,
}

/// A problem in a file or on a server, or a recommendation. Reports call it a finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    pub rule: &'static Rule,
    pub level: Level,
    /// What is wrong, in one line, naming the thing as the user wrote it.
    pub title: String,
    pub location: Location,
    /// The affected nodes, as `deployment/node` or by address. Empty if it is only about a file.
    pub nodes: Vec<String>,
    /// A few words that are printed under the span.
    pub label: Option<String>,
    pub related: Vec<Related>,
    /// What to do. Several entries are alternatives.
    pub help: Vec<Help>,
    /// More information, such as what the server would do.
    pub notes: Vec<String>,
    pub fix: Option<Fix>,
    /// The deployment or sentinel set that it belongs to, or `None` if it concerns the whole spec.
    pub owner: Option<Owner<String>>,
    /// The other deployments that have the same finding, because they share a profile.
    pub other_owners: Vec<Owner<String>>,
    /// The rule and span of an error that causes it. As long as that error exists, this finding is not reported.
    pub cause: Option<(&'static Rule, Span)>,
    /// The index of the existing server that it is about, in its stack (a group of servers that are checked together).
    pub server: Option<usize>,
    /// How to write its suggestions, if the file that it points into does not decide that.
    pub notation: Option<Notation>,
}

impl Diagnostic {
    /// Creates a diagnostic at `span`, with the rule's default level.
    pub fn new(rule: &'static Rule, span: Span, title: impl Into<String>) -> Self {
        Diagnostic::at(rule, Location::Span(span), title)
    }

    /// All deployments and sentinel sets that have this finding.
    pub fn owners(&self) -> impl Iterator<Item = &Owner<String>> {
        self.owner.iter().chain(&self.other_owners)
    }

    pub fn at(rule: &'static Rule, location: Location, title: impl Into<String>) -> Self {
        Diagnostic {
            rule,
            level: rule.level,
            title: title.into(),
            location,
            nodes: Vec::new(),
            label: None,
            related: Vec::new(),
            help: Vec::new(),
            notes: Vec::new(),
            fix: None,
            owner: None,
            other_owners: Vec::new(),
            cause: None,
            server: None,
            notation: None,
        }
    }

    #[must_use]
    pub fn on_nodes(mut self, nodes: impl IntoIterator<Item = String>) -> Self {
        self.nodes.extend(nodes);
        self
    }

    /// The syntax in which to print its suggestions.
    pub fn syntax(&self, sources: &Sources) -> Syntax {
        match self.location {
            Location::Server { syntax, .. } => syntax,
            _ => self.notation.map_or_else(|| sources.syntax(self.span()), |notation| notation.syntax),
        }
    }

    #[must_use]
    pub fn label(mut self, text: impl Into<String>) -> Self {
        self.label = Some(text.into());
        self
    }

    #[must_use]
    pub fn related(mut self, span: Span, label: impl Into<String>) -> Self {
        self.related.push(Related { span, label: label.into() });
        self
    }

    #[must_use]
    pub fn help(mut self, text: impl Into<Help>) -> Self {
        self.help.push(text.into());
        self
    }

    /// Adds help that names keys of a spec. `cachewright_lint::check` drops it for other inputs.
    #[must_use]
    pub fn help_for_spec(self, text: impl Into<Help>) -> Self {
        self.help(Help { audience: Some(Audience::Spec), ..text.into() })
    }

    /// Adds help for a server's own files. `cachewright_lint::check` drops it for a spec.
    #[must_use]
    pub fn help_for_files(self, text: impl Into<Help>) -> Self {
        self.help(Help { audience: Some(Audience::Files), ..text.into() })
    }

    /// Adds help that ends with a setting, which is printed in the syntax of the input.
    #[must_use]
    pub fn suggest(self, text: impl Into<String>, name: &str, value: impl Into<Literal>) -> Self {
        self.help(Help::new(text, Suggestion::set(name, value)))
    }

    /// Like [`Diagnostic::suggest`]. If the spec has the setting's value at `span`, also offers to replace it.
    #[must_use]
    pub fn suggest_at(
        self,
        span: Option<Span>,
        text: impl Into<String>,
        name: &str,
        value: impl Into<Literal>,
    ) -> Self {
        let value = value.into();
        match span {
            Some(span) => self.unsafe_fix(span, value.to_toml()).suggest(text, name, value),
            None => self.suggest(text, name, value),
        }
    }

    #[must_use]
    pub fn note(mut self, text: impl Into<String>) -> Self {
        self.notes.push(text.into());
        self
    }

    /// Adds a replacement that `--fix` applies.
    #[must_use]
    pub fn fix(self, span: Span, replacement: impl Into<String>) -> Self {
        self.fix_by_edits(vec![Edit::Replace { span, text: replacement.into() }])
    }

    /// Adds a safe fix that removes the table entry whose key is at `span`, or the list item at `span`.
    #[must_use]
    pub fn fix_by_removing(self, span: Span) -> Self {
        self.fix_by_edits(vec![Edit::Remove { span }])
    }

    /// Adds a safe fix with several edits.
    #[must_use]
    pub fn fix_by_edits(mut self, edits: Vec<Edit>) -> Self {
        self.fix = Some(Fix { edits, applicability: Applicability::Safe });
        self
    }

    /// Adds a replacement that is shown, but not applied by `--fix`.
    #[must_use]
    pub fn unsafe_fix(mut self, span: Span, replacement: impl Into<String>) -> Self {
        let edits = vec![Edit::Replace { span, text: replacement.into() }];
        self.fix = Some(Fix { edits, applicability: Applicability::Unsafe });
        self
    }

    /// Suggests the right name of a key or a setting. The fix is safe if only `-` and `_` differ.
    #[must_use]
    pub fn did_you_mean(self, written: Spanned<&str>, name: &str) -> Self {
        let diagnostic = self.help(format!("did you mean `{name}`?"));
        if written.value.replace('_', "-") == name.replace('_', "-") {
            diagnostic.fix(written.span, name)
        } else {
            diagnostic.unsafe_fix(written.span, name)
        }
    }

    /// Sets the deployment or sentinel set that it belongs to. A string converts to `Owner::Deployment`.
    #[must_use]
    pub fn owned_by<'n>(mut self, owner: impl Into<Owner<&'n str>>) -> Self {
        self.owner = Some(owner.into().map(str::to_owned));
        self
    }

    /// Sets the error that causes it.
    #[must_use]
    pub fn caused_by(mut self, rule: &'static Rule, span: Span) -> Self {
        self.cause = Some((rule, span));
        self
    }

    /// Moves its spans from mapped sources to the files that they were written in.
    pub fn resolve_spans(&mut self, sources: &Sources) {
        if let Location::Span(span) = &mut self.location {
            *span = sources.resolve(*span);
        }
        for related in &mut self.related {
            related.span = sources.resolve(related.span);
        }
    }

    /// Its own span, and the related ones.
    pub fn spans(&self) -> impl Iterator<Item = Span> {
        self.span().into_iter().chain(self.related.iter().map(|related| related.span))
    }

    /// `None` if it does not point into a source file.
    pub fn span(&self) -> Option<Span> {
        match self.location {
            Location::Span(span) => Some(span),
            Location::Output { .. } | Location::Named(_) | Location::Server { .. } => None,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Diagnostics {
    list: Vec<Diagnostic>,
}

impl Diagnostics {
    pub fn push(&mut self, diagnostic: Diagnostic) {
        self.list.push(diagnostic);
    }

    pub fn append(&mut self, mut other: Diagnostics) {
        self.list.append(&mut other.list);
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub fn len(&self) -> usize {
        self.list.len()
    }

    pub fn has_errors(&self) -> bool {
        self.list.iter().any(|diagnostic| diagnostic.level == Level::Error)
    }

    /// All findings, in the order in which they were added or sorted.
    pub fn iter(&self) -> impl Iterator<Item = &Diagnostic> + Clone {
        self.list.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Diagnostic> {
        self.list.iter_mut()
    }

    /// Keeps the findings for which `keep` returns true. It can also change them.
    pub fn retain_mut(&mut self, keep: impl FnMut(&mut Diagnostic) -> bool) {
        self.list.retain_mut(keep);
    }

    /// Sorts by location, and removes duplicates.
    pub fn sort(&mut self) {
        self.list.sort_by(|a, b| {
            (&a.location, a.level, a.rule, &a.title).cmp(&(&b.location, b.level, b.rule, &b.title))
        });
        self.list.dedup();
    }
}

impl Extend<Diagnostic> for Diagnostics {
    fn extend<I: IntoIterator<Item = Diagnostic>>(&mut self, iter: I) {
        self.list.extend(iter);
    }
}

impl IntoIterator for Diagnostics {
    type Item = Diagnostic;
    type IntoIter = std::vec::IntoIter<Diagnostic>;

    fn into_iter(self) -> Self::IntoIter {
        self.list.into_iter()
    }
}

impl FromIterator<Diagnostic> for Diagnostics {
    fn from_iter<I: IntoIterator<Item = Diagnostic>>(iter: I) -> Self {
        Diagnostics { list: iter.into_iter().collect() }
    }
}
