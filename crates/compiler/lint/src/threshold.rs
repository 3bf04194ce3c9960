//! The common form of rules that compare one setting with a fixed value.

use cachewright_diagnostic::Literal;
use cachewright_model::Server;

use super::nodes::{describe_nodes, group_by_span};
use crate::Context;

/// Describes such a rule: when a setting fails, and what to report. Call [`Threshold::check`] to run it.
pub(super) struct Threshold {
    pub(super) setting: &'static str,
    pub(super) fails_if: Condition,
    /// Builds the diagnostic's title from a description of the affected servers and the setting's value.
    pub(super) title: fn(&str, &str) -> String,
    /// The help text that is printed before the suggested value.
    pub(super) help: &'static str,
    pub(super) suggested_value: Literal,
    pub(super) note: Option<&'static str>,
}

#[derive(Clone, Copy)]
pub(super) enum Condition {
    Above(i128),
    Equals(i128),
    /// A boolean setting is `no`.
    Off,
}

impl Threshold {
    /// Checks every Redis and Valkey server, but no sentinels.
    pub(super) fn check(&self, cx: &Context<'_>) {
        self.check_where(cx, |server| server.set.is_server());
    }

    /// Checks the servers and sentinels for which `applies` returns true. If the failing value is the server's default,
    /// there is no line to point at, so it is reported at the name of the deployment or sentinel set.
    pub(super) fn check_where(&self, cx: &Context<'_>, applies: impl Fn(&Server<'_>) -> bool) {
        for servers in cx.fleet.servers_and_sentinels() {
            let violation = |server: &Server<'_>| {
                if !self.fails(server) || !applies(server) {
                    return None;
                }
                Some(server.config.span(self.setting).unwrap_or(servers.name.span))
            };
            for (span, nodes) in group_by_span(servers, violation) {
                let first = nodes[0];
                let value = first.config.value(self.setting).map_or_default(ToString::to_string);
                // Some settings have a different name in older versions.
                let name = servers.lookup_directive(self.setting).map_or(self.setting, |(_, name)| name);
                let mut diagnostic = cx
                    .finding(span, (self.title)(&describe_nodes(&nodes), &value))
                    .suggest_at(first.config.value_span(name), self.help, name, self.suggested_value.clone());
                diagnostic.notes.extend(self.note.map(str::to_owned));
                cx.report(diagnostic.owned_by(servers.owner()));
            }
        }
    }

    fn fails(&self, server: &Server<'_>) -> bool {
        match self.fails_if {
            Condition::Above(max) => server.config.number(self.setting).is_some_and(|value| value > max),
            Condition::Equals(value) => server.config.number(self.setting) == Some(value),
            Condition::Off => server.config.bool_equals(self.setting, false),
        }
    }
}
