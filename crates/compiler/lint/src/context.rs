//! What a rule is given while it runs, and what it runs on.

use std::cell::RefCell;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Owner, Rule, Span};
use cachewright_model::{Fleet, Model, Server, ServerSet};

use crate::runtime::HostedServer;

/// The servers of an input, and the rule and the owner of the findings about them.
pub(crate) struct Context<'m> {
    pub(crate) fleet: &'m Fleet<'m>,
    rule: &'static Rule,
    /// The set whose `[lints]` apply to a finding. `None` if the rule does not run on one set.
    owner: Option<Owner<&'m str>>,
    found: &'m RefCell<Diagnostics>,
}

impl Context<'_> {
    /// A finding of this rule, at the rule's level. It only counts once it is [reported](Self::report).
    pub(crate) fn finding(&self, span: Span, title: impl Into<String>) -> Diagnostic {
        let finding = Diagnostic::new(self.rule, span, title);
        match self.owner {
            Some(owner) => finding.owned_by(owner),
            None => finding,
        }
    }

    pub(crate) fn report(&self, finding: Diagnostic) {
        self.found.borrow_mut().push(finding);
    }

    pub(crate) fn report_all(&self, findings: impl IntoIterator<Item = Diagnostic>) {
        for finding in findings {
            self.report(finding);
        }
    }
}

/// What a function of a rule is called for. Only `Spec` sees more than the servers, so all others run on every input
/// that has the rule's facts.
pub(crate) enum Subject {
    /// Each set of Redis or Valkey servers, which owns the findings.
    Servers(fn(&Context<'_>, &ServerSet)),
    /// Like `Servers`, and also each set of sentinels.
    ServersAndSentinels(fn(&Context<'_>, &ServerSet)),
    /// Each memcached server, whose set owns the findings.
    Memcached(fn(&Context<'_>, Server<'_>)),
    /// A server in a container or unit.
    Hosted(fn(&Context<'_>, &HostedServer<'_>)),
    /// Once for all servers, as for a rule about hosts or about the links between servers.
    Fleet(fn(&Context<'_>)),
    /// Once for a spec.
    Spec(fn(&Context<'_>, &Model)),
}

impl Subject {
    /// Calls the function for each of its subjects. `spec` is the model that `fleet` is from, if any.
    pub(crate) fn run(&self, rule: &'static Rule, fleet: &Fleet<'_>, spec: Option<&Model>) -> Diagnostics {
        let found = RefCell::default();
        let context = |owner| Context { fleet, rule, owner, found: &found };
        match *self {
            Subject::Servers(check) => {
                fleet.servers().for_each(|set| check(&context(Some(set.owner())), set));
            }
            Subject::ServersAndSentinels(check) => {
                fleet.servers_and_sentinels().for_each(|set| check(&context(Some(set.owner())), set));
            }
            Subject::Memcached(check) => {
                for server in fleet.memcached().flat_map(ServerSet::servers) {
                    check(&context(Some(server.owner())), server);
                }
            }
            Subject::Hosted(check) => {
                if let Some(server) = HostedServer::new(fleet) {
                    check(&context(None), &server);
                }
            }
            Subject::Fleet(check) => check(&context(None)),
            Subject::Spec(check) => {
                if let Some(model) = spec {
                    check(&context(None), model);
                }
            }
        }
        found.into_inner()
    }
}
