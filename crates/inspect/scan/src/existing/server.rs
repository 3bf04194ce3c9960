//! Checks one existing server against one release.

use std::collections::BTreeSet;

use cachewright_compile::CheckedServer;
use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Fact, Level, Location, Owner, Sources, Span, Spanned, Tag,
};
use cachewright_lint::{Gap, check_servers, drop_consequences, gaps};
use cachewright_model::audit::Audit;
use cachewright_model::{
    Fleet, Host, Knowledge, Module, Monitor, ServerConfig, ServerSet, Unknown, UnknownScope,
};
use cachewright_servers::catalog::module::canonical_name;

use super::lower::Lowered;
use super::release::{Certainty, ReleaseChoice, unsupported_error};
use crate::{ConfigKind, ExistingServer};

/// Lines of the redis.conf that older versions came with. They are not worth a warning.
pub const STOCK_LINES: [&str; 3] =
    ["dynamic-hz yes", "list-max-ziplist-entries 512", "list-max-ziplist-value 64"];

/// The check of one server. `release`, `lower`, `lines`, `knowledge` and `partial` each add the methods for one step.
pub(super) struct ServerCheck<'s> {
    pub sources: &'s Sources,
    pub server: &'s ExistingServer,
    /// What may differ from what was read, whether or not it is worth reporting.
    pub unknown_scopes: BTreeSet<UnknownScope>,
}

/// The outcome of checking one server against one release.
pub(super) struct ServerResult {
    pub choice: ReleaseChoice,
    pub knowledge: Knowledge,
    /// Its settings and users as they were read, even if they may be overridden.
    pub config: ServerConfig,
    /// The server with the doubts about its settings, and how it monitors each primary. `None` if the release is not
    /// supported.
    pub checked: Option<(ServerSet, Vec<Monitor>)>,
    pub diagnostics: Diagnostics,
    /// What could not be read, and why.
    pub unknowns: Vec<Unknown>,
    /// The facts and settings that rules needed, but did not get.
    pub gaps: BTreeSet<Gap>,
}

impl ServerResult {
    /// How many findings keep the server from starting.
    pub(super) fn error_count(&self) -> usize {
        self.diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint()).count()
    }

    /// The entry for the server in the summary of what was checked.
    pub(super) fn row(&self, server: &ExistingServer) -> CheckedServer {
        let is_release_assumed = matches!(self.choice.certainty, Certainty::Assumed | Certainty::Unknown);
        // Only the checked server has the doubts about its settings.
        let checked = self.checked.as_ref().and_then(|(set, _)| set.nodes.first());
        let audit = checked.map_or_default(|node| {
            let mut config = self.config.clone();
            config.doubts.clone_from(&node.config.doubts);
            Audit::new(&config, (!is_release_assumed).then_some(self.choice.release))
        });
        CheckedServer {
            audit,
            name: server.declaration.as_ref().map(|name| name.to_string_lossy().into_owned()),
            copies: 1,
            release: self.choice.release,
            is_fork: server.is_fork(),
            is_release_assumed,
            unknowns: self.unknowns.clone(),
            gaps: self.gaps.clone(),
        }
    }
}

impl<'s> ServerCheck<'s> {
    pub(super) fn new(sources: &'s Sources, server: &'s ExistingServer) -> Self {
        let unknowns = server.unknowns.iter().cloned().chain(server.unknown_values(sources));
        ServerCheck { sources, server, unknown_scopes: unknowns.map(|unknown| unknown.scope).collect() }
    }

    /// Reads the server, reports the lines that the server would reject, and then runs the rules on the settings that
    /// are certain.
    pub(super) fn run(&self, choice: ReleaseChoice) -> ServerResult {
        let target = self.target(choice.release);
        let lowered = self.lower(self.server.kind, &target);
        let config = lowered.config();
        let Lowered { set, monitors, diagnostics, .. } = lowered;
        let knowledge = self.knowledge(choice);
        let mut result = ServerResult {
            choice,
            knowledge,
            config,
            checked: None,
            diagnostics,
            unknowns: self.server.all_unknowns(self.sources),
            // `run_rules` replaces this. If it does not run, no setting was checked.
            gaps: BTreeSet::from([Gap::Fact(Fact::Settings)]),
        };
        if let Some(error) = unsupported_error(choice.release, self.server) {
            return ServerResult { diagnostics: std::iter::once(error).collect(), ..result };
        }

        self.report_rejected_lines(&target, &mut result.diagnostics);
        // Before the rules run: this only filters the findings about single lines.
        self.drop_uncertain_errors(&target, &mut result);
        result.diagnostics.retain_mut(|diagnostic| {
            diagnostic.rule.applies(knowledge.known) && !self.is_about_stock_line(diagnostic)
        });
        self.run_rules(set, monitors, &mut result);
        result.diagnostics.retain_mut(|diagnostic| self.anchor(diagnostic));
        result.diagnostics.sort();
        result
    }

    /// Adds the findings of the rules to `result`, and fills in its `gaps` and `checked`.
    fn run_rules(&self, mut set: ServerSet, mut monitors: Vec<Monitor>, result: &mut ServerResult) {
        let knowledge = result.knowledge;
        if let Some(live) = &self.server.live {
            // Only `MODULE LIST` has all of them.
            let names = live.observed.modules.iter().map(|name| canonical_name(name).to_owned());
            set.nodes[0].config.bundled_modules = Some(names.map(|name| (name, Module::default())).collect());
        }
        self.mark_rejected_settings(&mut set, &result.diagnostics);
        result.gaps = self.gaps(&set, knowledge);
        result.diagnostics.extend(self.contradictions(&set, &monitors, knowledge));
        self.mark_unread(&mut set, &mut monitors);
        result.diagnostics.append(self.check_alone(&set, &monitors, knowledge));
        drop_consequences(&mut result.diagnostics);
        result.checked = Some((set, monitors));
    }

    /// Runs the rules on a set with only this server.
    fn check_alone(&self, set: &ServerSet, monitors: &[Monitor], knowledge: Knowledge) -> Diagnostics {
        let hosts = [Host::unknown(Spanned::new(set.name.value.clone(), self.server.start_span()))];
        let watched: Vec<ServerSet> =
            monitors.iter().map(|monitor| ServerSet::watched(monitor, set.target)).collect();
        check_servers(&Fleet::new(knowledge, &hosts, watched.iter().chain([set])))
    }

    /// Warnings about written values that contradict each other, for a server whose other settings are unknown.
    fn contradictions(&self, set: &ServerSet, monitors: &[Monitor], knowledge: Knowledge) -> Vec<Diagnostic> {
        let may_be_edited =
            self.has_unknown(&UnknownScope::AnyLine) || self.has_unknown(&UnknownScope::Runtime);
        if !self.has_unknown(&UnknownScope::AnySetting) || may_be_edited {
            return Vec::new();
        }
        let found = self.check_alone(set, monitors, knowledge).into_iter();
        let found = found.filter(|diagnostic| diagnostic.rule.has_tag(Tag::Contradiction));
        let note = "a part of the server's configuration could not be read, and may override this setting";
        found.map(|diagnostic| Diagnostic { level: Level::Warning, ..diagnostic }.note(note)).collect()
    }

    fn gaps(&self, set: &ServerSet, knowledge: Knowledge) -> BTreeSet<Gap> {
        // A placeholder is an invalid value too. Those that matter are listed as unknowns, with their reason.
        let unknown = self.unknown_names(&set.target);
        let all = gaps(knowledge, set, false).into_iter();
        all.filter(|gap| !matches!(gap, Gap::Setting(name) if self.is_everything_unknown() || unknown.contains(name))).collect()
    }

    fn is_about_stock_line(&self, diagnostic: &Diagnostic) -> bool {
        diagnostic.rule.is_lint()
            && diagnostic.span().is_some_and(|span| STOCK_LINES.contains(&self.sources.line(span)))
    }

    /// Moves a finding about something that is not written, which has an empty span, to the server's declaration.
    /// Returns false to drop a finding about a sentinel's primary, of which nothing is known.
    fn anchor(&self, diagnostic: &mut Diagnostic) -> bool {
        let is_written = |span: Span| span.start < span.end;
        diagnostic.related.retain(|related| is_written(related.span));
        if diagnostic.span().is_some_and(is_written) {
            return true;
        }
        diagnostic.location = Location::Span(self.server.declaration.span);
        diagnostic.label = None;
        diagnostic.fix = None;
        let is_about_primary = self.server.kind == ConfigKind::Sentinel
            && matches!(diagnostic.owner, Some(Owner::Deployment(_)));
        !is_about_primary
    }

    /// The line that a finding starts on.
    pub(super) fn line_of(&self, diagnostic: &Diagnostic) -> Option<Span> {
        diagnostic.span().map(|span| self.sources.line_span(span))
    }
}
