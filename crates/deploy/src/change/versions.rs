//! Warnings about the versions of running servers, which are not drift.

use std::collections::BTreeMap;

use cachewright_diagnostic::builtin::NOT_CHECKED;
use cachewright_diagnostic::{Diagnostic, Level, Rule, pluralize};
use cachewright_lint::lint_level;
use cachewright_lint::rules::exposed_version;
use cachewright_live::{NodeState, ServerState};
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Model};
use cachewright_servers::catalog::vulnerability::known_vulnerabilities;
use cachewright_servers::catalog::{Engine, Target, Version, directive, supported_minors};

/// A warning for each version with serious known vulnerabilities, and for each with settings that the catalog lacks.
pub(crate) fn version_warnings(
    model: &Model,
    today: Date,
    states: &[(AnyNode<'_>, NodeState)],
) -> Vec<Diagnostic> {
    let mut by_version: BTreeMap<(Engine, Version), Vec<&(AnyNode<'_>, NodeState)>> = BTreeMap::new();
    for entry @ (_, state) in states {
        let identity = match state {
            NodeState::Server(unsilenced) => &unsilenced.identity,
            NodeState::Sentinel(unsilenced) => &unsilenced.identity,
            NodeState::Memcached(unsilenced) => &unsilenced.identity,
            NodeState::Unknown(_) => continue,
        };
        // Forks have their own version numbers.
        if identity.fork.is_none() {
            by_version.entry((identity.engine, identity.version)).or_default().push(entry);
        }
    }
    let is_silenced =
        |node: &AnyNode<'_>| lint_level(model, today, exposed_version::RULE, node.owner()).is_none();
    let mut warnings = Vec::new();
    for ((engine, version), states) in by_version {
        let unsilenced: Vec<_> = states.iter().copied().filter(|(node, _)| !is_silenced(node)).collect();
        warnings.extend(
            vulnerability_warning(engine, version, &unsilenced)
                .map(|title| warning(exposed_version::RULE, &unsilenced[0].0, title)),
        );
        warnings.extend(
            unknown_settings_warning(engine, version, &states)
                .map(|title| warning(NOT_CHECKED, &states[0].0, title)),
        );
    }
    warnings
}

fn warning(rule: &'static Rule, node: &AnyNode<'_>, title: String) -> Diagnostic {
    Diagnostic { level: Level::Warning, ..Diagnostic::new(rule, node.group_name().span, title) }
}

fn vulnerability_warning(
    engine: Engine,
    version: Version,
    states: &[&(AnyNode<'_>, NodeState)],
) -> Option<String> {
    if states.is_empty() {
        return None;
    }
    let uses = |name: &str| {
        states.iter().copied().filter_map(server).any(|(_, unsilenced)| is_setting_enabled(unsilenced, name))
    };
    let exposure = known_vulnerabilities(engine, version, uses)?;
    let ids: Vec<&str> =
        exposure.vulnerabilities.iter().map(|vulnerability| vulnerability.id.as_str()).collect();
    Some(format!(
        "{} {version} on {} has serious known vulnerabilities ({}): {}; {}",
        engine.title(),
        pluralize(states.len(), "node"),
        ids.join(", "),
        exposure.upgrade_advice(engine, version),
        exposure.backport_note()
    ))
}

fn unknown_settings_warning(
    engine: Engine,
    version: Version,
    states: &[&(AnyNode<'_>, NodeState)],
) -> Option<String> {
    let servers = states.iter().copied().filter_map(server);
    let count = servers
        .map(|(target, unsilenced)| count_unknown_settings(target, version, unsilenced))
        .max()
        .filter(|count| *count > 0)?;
    let (settings, engine) = (pluralize(count, "setting"), engine.title());
    Some(format!("{settings} of {engine} {version} not compared: `cachewright learn` adds them"))
}

fn server<'h>((node, state): &'h (AnyNode<'_>, NodeState)) -> Option<(&'h Target, &'h ServerState)> {
    match state {
        NodeState::Server(reported) if node.deployment.is_server() => Some((node.target(), reported)),
        _ => None,
    }
}

/// Whether a setting that is off by default is on.
fn is_setting_enabled(server: &ServerState, name: &str) -> bool {
    let value = server.settings.as_ref().ok().and_then(|settings| settings.get(name));
    value.is_some_and(|value| !matches!(value, b"" | b"0" | b"no"))
}

/// The number of settings that the catalog lacks, if the version is newer than all in the catalog.
fn count_unknown_settings(target: &Target, version: Version, server: &ServerState) -> usize {
    let is_known = supported_minors(target).last().is_none_or(|newest| version <= newest.range.last);
    let Ok(settings) = &server.settings else { return 0 };
    if is_known { 0 } else { settings.names().filter(|name| directive(target, name).is_none()).count() }
}
