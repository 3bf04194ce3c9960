//! Compares a sentinel with the model: its version, its own settings, its users, and undeclared primaries.

use cachewright_diagnostic::Span;
use cachewright_live::{Identity, LiveSettings, Monitored, SentinelState};
use cachewright_model::{AnyNode, Deployment, Model, Node, Setting, SettingValue};
use cachewright_servers::catalog::sentinel::{
    SentinelDirective, SentinelFacts, SentinelScope, behaviour, directives,
};
use cachewright_servers::catalog::{Version, directive};

use super::secrets::{SecretCache, missing_secret_reason};
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, ServerCommand, Subject};
use super::{server, users};

/// The only server directive that `SENTINEL CONFIG GET` reports.
pub(super) const LOGLEVEL: &str = "loglevel";

/// All differences of a sentinel, except for those of the deployments that it should monitor.
pub(super) fn compare(
    model: &Model,
    set: &Deployment,
    sentinel: &Node,
    reported: &SentinelState,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let identity = &reported.identity;
    let mut differences = Vec::new();
    differences.extend(server::compare_version(identity, &set.target, set.version_span));
    // The declared settings do not apply to a different engine.
    if identity.engine == set.target.engine {
        let comparison = SentinelComparison { sentinel_set: set, sentinel, identity, secrets };
        comparison.compare_settings(reported, &mut differences);
        comparison.compare_users(reported, &mut differences);
    }
    report_unknown_primaries(model, set, reported, &mut differences);
    differences
}

/// Reports monitored primaries that are not in the spec.
fn report_unknown_primaries(
    model: &Model,
    set: &Deployment,
    reported: &SentinelState,
    differences: &mut Vec<Change>,
) {
    let monitored = match &reported.observed.monitored {
        None => return,
        Some(Ok(monitored)) => monitored,
        Some(Err(error)) => {
            let subject = Subject::Watch("*".to_owned());
            differences.push(Change::unreadable(subject, format!("SENTINEL MASTERS: {error}")));
            return;
        }
    };
    for (name, Monitored { primary, .. }) in monitored {
        if model.monitored_deployments(set).any(|(_, _, monitor)| monitor.master_name == *name) {
            continue;
        }
        let live = ComparedValue::Text(format!("{} {}", primary.host, primary.port));
        differences.push(
            Change::new(Subject::Watch(name.clone()), ChangeClass::NotInSpec, ComparedValue::Absent, live)
                .action(Action::Risky {
                    kind: Some(Risk::Lockout),
                    risk: "clients that ask the sentinels for this name no longer find a primary".to_owned(),
                    user: None,
                    commands: vec![ServerCommand::new(["SENTINEL", "REMOVE", name])],
                })
                .with_span(Some(set.name.span)),
        );
    }
}

struct SentinelComparison<'s> {
    sentinel_set: &'s Deployment,
    sentinel: &'s Node,
    identity: &'s Identity,
    secrets: &'s SecretCache<'s>,
}

impl SentinelComparison<'_> {
    /// Compares what `SENTINEL CONFIG GET` shows: some of its own directives, and `loglevel` in newer versions.
    fn compare_settings(&self, reported: &SentinelState, differences: &mut Vec<Change>) {
        let features = behaviour(self.identity.engine, self.identity.version);
        if !features.is_some_and(|features| features.config_command) {
            return;
        }
        let live_settings = match &reported.settings {
            Ok(live_settings) => live_settings,
            Err(error) => {
                let subject = Subject::Setting("*".to_owned());
                differences.push(Change::unreadable(subject, format!("SENTINEL CONFIG GET: {error}")));
                return;
            }
        };
        let declared = self.sentinel_set.global_directives_for(self.sentinel);
        for directive in directives(self.identity.engine) {
            let Some(facts) = directive.at(self.identity.version) else { continue };
            if directive.scope != SentinelScope::Global || !facts.config_set {
                continue;
            }
            let setting = declared.iter().find(|setting| has_name(directive, &setting.name)).copied();
            differences.extend(self.compare_global_directive(directive, facts, setting, live_settings));
        }
        differences.extend(self.compare_loglevel(live_settings));
    }

    /// Compares one of Sentinel's own directives.
    fn compare_global_directive(
        &self,
        directive: &SentinelDirective,
        facts: &SentinelFacts,
        setting: Option<&Setting>,
        live_settings: &LiveSettings,
    ) -> Option<Change> {
        let live = live_settings.get(facts.name)?;
        let span = setting.and_then(|setting| setting.origin.span());
        if let Some(reference) = setting.and_then(Setting::secret) {
            let Some(wanted) = self.secrets.get(reference) else {
                let subject = Subject::Setting(facts.name.to_owned());
                return Some(Change::unreadable(subject, missing_secret_reason(reference)).with_span(span));
            };
            let actual = if live.is_empty() { ComparedValue::Absent } else { ComparedValue::Secret };
            return (wanted.0 != live).then(|| {
                let set = ServerCommand::new(["SENTINEL", "CONFIG", "SET", facts.name]);
                let action = Action::Commands(vec![set.password("", reference)]);
                changed(facts.name, span, ComparedValue::Secret, actual, "").action(action)
            });
        }
        let wanted = value_or_default(setting, facts);
        if wanted.as_bytes() == live {
            return None;
        }
        let live = match (directive.secret, live.is_empty()) {
            (true, false) => ComparedValue::Secret,
            _ => ComparedValue::Text(String::from_utf8_lossy(live).into_owned()),
        };
        let difference = changed(facts.name, span, ComparedValue::Text(wanted.to_owned()), live, wanted);
        Some(if directive.secret {
            let risk =
                "sentinels that require a password then refuse this one; check their ACL LIST".to_owned();
            let commands = vec![ServerCommand::new(["SENTINEL", "CONFIG", "SET", facts.name, wanted])];
            difference.action(Action::Risky { kind: None, risk, user: None, commands })
        } else {
            difference
        })
    }

    fn compare_loglevel(&self, live_settings: &LiveSettings) -> Option<Change> {
        let live = live_settings.get(LOGLEVEL)?;
        let setting = self.sentinel_set.setting(self.sentinel, LOGLEVEL);
        let wanted = loglevel(self.sentinel_set, self.sentinel, self.identity.version)?;
        let span = setting.and_then(|setting| setting.value_span.or_else(|| setting.origin.span()));
        let actual = ComparedValue::Text(String::from_utf8_lossy(live).into_owned());
        let differs = wanted.as_bytes() != live;
        differs.then(|| changed(LOGLEVEL, span, ComparedValue::Text(wanted.clone()), actual, &wanted))
    }

    fn compare_users(&self, reported: &SentinelState, differences: &mut Vec<Change>) {
        let node = AnyNode::new(self.sentinel_set, self.sentinel);
        let [listed, declared] =
            users::listed_and_declared(&node, self.identity, &reported.users, self.secrets);
        differences.extend(users::changes(&listed, &declared, false));
    }
}

/// Whether a name in the spec is that of a directive, in any version.
pub(super) fn has_name(directive: &SentinelDirective, name: &str) -> bool {
    directive.names().any(|known| known == name)
}

/// The declared log level, or the default.
pub(super) fn loglevel(set: &Deployment, sentinel: &Node, version: Version) -> Option<String> {
    match set.setting(sentinel, LOGLEVEL).map(|setting| &setting.value) {
        Some(SettingValue::Value(value)) => Some(value.to_string()),
        _ => Some(directive(set.target, LOGLEVEL)?.at(version)?.default?.to_owned()),
    }
}

/// The declared value of a setting with one argument, or the default.
pub(super) fn value_or_default<'v>(declared: Option<&'v Setting>, facts: &SentinelFacts) -> &'v str {
    declared.and_then(Setting::first_arg).or(facts.default).unwrap_or_default()
}

/// A setting that differs. `span` is where it is declared, or `None` for a default.
fn changed(
    name: &str,
    span: Option<Span>,
    wanted: ComparedValue,
    live: ComparedValue,
    argument: &str,
) -> Change {
    let class = if span.is_some() { ChangeClass::Changed } else { ChangeClass::NotInSpec };
    Change::new(Subject::Setting(name.to_owned()), class, wanted, live)
        .action(Action::command(["SENTINEL", "CONFIG", "SET", name, argument]))
        .with_span(span)
}
