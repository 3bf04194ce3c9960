//! Checks one existing server against one release.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Location, Needs, Owner, Rule, Sources, Span, builtin};
use cachewright_lint::rules::{
    clients_locked_out, exposed_version, ignored_requirepass, mute_subscriber, open_user, undone_rule,
    unreachable_bind,
};
use cachewright_lint::{CheckedServer, apply_lints, check_where};
use cachewright_model::spec::Date;
use cachewright_model::{Deployment, Model, Unknown, UnknownScope};
use cachewright_servers::catalog::Target;

use super::lower::Lowered;
use super::release::{Certainty, ReleaseChoice, unsupported_error};
use crate::{ConfigKind, ExistingServer};

/// Lines of the redis.conf that older versions came with. They are not worth a warning.
const STOCK_LINES: [&str; 3] =
    ["dynamic-hz yes", "list-max-ziplist-entries 512", "list-max-ziplist-value 64"];

pub(super) struct ServerCheck<'s> {
    pub sources: &'s Sources,
    pub server: &'s ExistingServer,
    /// What may differ from what was read, whether or not it is worth reporting.
    pub unknown_scopes: BTreeSet<UnknownScope>,
    today: Date,
}

pub(super) struct ServerResult {
    pub choice: ReleaseChoice,
    /// With every value as it was read, even if it may be overridden.
    pub model: Option<Model>,
    /// The settings and users that are certain. `None` for memcached.
    pub known_config: Option<Deployment>,
    /// For a sentinel: its model, with only the settings that are certain.
    pub known_sentinel: Option<Model>,
    pub diagnostics: Diagnostics,
    pub password_spans: Vec<Span>,
    pub unknowns: Vec<Unknown>,
}

impl ServerResult {
    /// How many findings keep the server from starting.
    pub(super) fn error_count(&self) -> usize {
        self.diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint()).count()
    }

    pub(super) fn row(&self, server: &ExistingServer) -> CheckedServer {
        CheckedServer {
            name: server.declaration.as_ref().map(|name| name.to_string_lossy().into_owned()),
            copies: 1,
            release: self.choice.release,
            is_fork: server.is_fork(),
            is_release_assumed: matches!(self.choice.certainty, Certainty::Assumed | Certainty::Unknown),
            unknowns: self.unknowns.clone(),
        }
    }
}

impl<'s> ServerCheck<'s> {
    pub(super) fn new(sources: &'s Sources, server: &'s ExistingServer, today: Date) -> Self {
        let unknowns = server.unknowns.iter().cloned().chain(server.unknown_values(sources));
        ServerCheck {
            sources,
            server,
            unknown_scopes: unknowns.map(|unknown| unknown.scope).collect(),
            today,
        }
    }

    pub(super) fn run(&self, choice: ReleaseChoice) -> ServerResult {
        let target = self.target(choice.release);
        let Lowered { model, diagnostics, password_spans } = self.lower(self.server.kind, &target);
        let mut result = ServerResult {
            choice,
            model,
            known_config: None,
            known_sentinel: None,
            diagnostics,
            password_spans,
            unknowns: self.server.all_unknowns(self.sources),
        };
        if let Some(error) = unsupported_error(choice.release, self.server) {
            return ServerResult { diagnostics: std::iter::once(error).collect(), model: None, ..result };
        }
        self.report_rejected_lines(&target, &mut result.diagnostics);
        // Before the rules run: this only filters the findings about single lines.
        self.drop_uncertain_errors(&target, &mut result);
        self.run_rules(&target, &mut result);
        result.diagnostics.retain_mut(|diagnostic| {
            self.is_relevant(diagnostic, choice.certainty) && self.anchor(diagnostic)
        });
        result.diagnostics.sort();
        result
    }

    fn run_rules(&self, target: &Target, result: &mut ServerResult) {
        let Some(model) = result.model.clone() else { return };
        let mut model = self.without_unknowns(model, target);
        result.diagnostics.append(check_where(&model, |rule| self.can_run(rule)));
        apply_lints(&model, self.today, &mut result.diagnostics);
        if self.server.kind == ConfigKind::Sentinel {
            let Some(as_server) = self.lower(ConfigKind::Server, target).model else { return };
            result.known_sentinel =
                Some(std::mem::replace(&mut model, self.without_unknowns(as_server, target)));
            // The other rules for users are about keys, which a sentinel does not have.
            result
                .diagnostics
                .append(check_where(&model, |rule| [open_user::RULE, undone_rule::RULE].contains(&rule)));
        }
        result.known_config = model.deployments.pop().filter(Deployment::is_server);
    }

    fn can_run(&self, rule: &Rule) -> bool {
        match rule.needs {
            Needs::Settings => !self.is_everything_unknown(),
            // `--version` may mean a distribution's package, which has backported fixes. A sentinel lacks the
            // vulnerable commands.
            Needs::Runtime if rule == exposed_version::RULE => {
                self.server.release.is_some() && self.server.kind != ConfigKind::Sentinel
            }
            Needs::Runtime => self.server.runtime.is_some(),
            Needs::Topology => self.server.runtime.is_some() && rule == unreachable_bind::RULE,
            Needs::Spec | Needs::Measurements => false,
        }
    }

    fn is_relevant(&self, diagnostic: &Diagnostic, certainty: Certainty) -> bool {
        if diagnostic.rule == ignored_requirepass::RULE {
            // The model cannot tell `user` lines, which leave the default user alone, from an ACL file.
            self.server.declares_default_user() && !self.is_unknown("user")
        } else if diagnostic.rule == exposed_version::RULE {
            certainty != Certainty::Substitute
        } else if diagnostic.rule == clients_locked_out::RULE {
            // The file may be meant for an old release or a container, where the default does not lock anyone out.
            !self.server.may_be_outdated || self.server.last_line(&["protected-mode"]).is_some()
        } else if diagnostic.rule == builtin::IGNORED_DIRECTIVE {
            (certainty == Certainty::Stated
                || certainty == Certainty::Assumed
                    && !self.is_everything_unknown()
                    && !self.server.may_be_outdated)
                && diagnostic.span().is_none_or(|span| !STOCK_LINES.contains(&self.sources.line(span)))
        } else if diagnostic.rule == mute_subscriber::RULE {
            // It depends on `acl-pubsub-default`, whose default changed in 7.0.
            certainty == Certainty::Stated
                && self.server.kind != ConfigKind::Acl
                && !self.is_unknown("acl-pubsub-default")
        } else {
            true
        }
    }

    /// Moves a finding from a generated key, which has an empty span, to the server's declaration. Returns false if it
    /// is about the stand-in for a sentinel's primary.
    fn anchor(&self, diagnostic: &mut Diagnostic) -> bool {
        let is_written = |span: Span| span.start < span.end;
        diagnostic.related.retain(|related| is_written(related.span));
        if diagnostic.span().is_some_and(is_written) {
            return true;
        }
        diagnostic.location = Location::Span(self.server.declaration.span);
        (diagnostic.label, diagnostic.fix) = (None, None);
        !(self.server.kind == ConfigKind::Sentinel && matches!(diagnostic.owner, Some(Owner::Deployment(_))))
    }

    /// The line that a finding starts on.
    pub(super) fn line_of(&self, diagnostic: &Diagnostic) -> Option<Span> {
        diagnostic.span().map(|span| self.sources.line_span(span))
    }
}
