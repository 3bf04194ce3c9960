//! Warnings about the versions of running servers, which are not drift.

use std::collections::BTreeMap;

use cachewright_diagnostic::builtin::NOT_CHECKED;
use cachewright_diagnostic::{Diagnostic, Level, Rule, pluralize};
use cachewright_lint::check_running_release;
use cachewright_live::{NodeState, ServerState};
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Model};
use cachewright_servers::catalog::{Engine, Target, Version, supported_minors};

/// A warning for each version with serious known vulnerabilities, and for each with settings that the catalog lacks.
pub(crate) fn version_warnings(
    model: &Model,
    today: Date,
    states: &[(AnyNode<'_>, NodeState)],
) -> Vec<Diagnostic> {
    let mut by_version: BTreeMap<(Engine, Version), Vec<&(AnyNode<'_>, NodeState)>> = BTreeMap::new();
    for entry @ (_, state) in states {
        let identity = match state {
            NodeState::Server(state) => &state.identity,
            NodeState::Sentinel(state) => &state.identity,
            NodeState::Memcached(state) => &state.identity,
            NodeState::Unknown(_) => continue,
        };
        // Forks have their own version numbers.
        if identity.fork.is_none() {
            by_version.entry((identity.engine, identity.version)).or_default().push(entry);
        }
    }

    let mut warnings = Vec::new();
    for ((engine, version), states) in by_version {
        let nodes: Vec<AnyNode<'_>> = states.iter().map(|(node, _)| *node).collect();
        // Some vulnerabilities only affect servers that use a certain module or setting.
        let uses = |index: usize, name: &str| {
            server(states[index]).is_some_and(|(_, state)| {
                state.observed.modules.iter().any(|module| module == name) || state.config.uses(name)
            })
        };
        warnings.extend(check_running_release(model, today, (engine, version), &nodes, uses));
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

/// The warning for servers that are newer than the catalog, and have settings that it does not know.
fn unknown_settings_warning(
    engine: Engine,
    version: Version,
    states: &[&(AnyNode<'_>, NodeState)],
) -> Option<String> {
    let servers = states.iter().copied().filter_map(server);
    let count = servers
        .map(|(target, state)| count_unknown_settings(target, version, state))
        .max()
        .filter(|count| *count > 0)?;
    let settings = pluralize(count, "setting");
    let engine = engine.title();
    Some(format!(
        "{settings} of {engine} {version} not compared, because that version is newer than any that cachewright knows: run `cachewright learn` to add its settings"
    ))
}

/// The declared target and the state of a Redis or Valkey server. `None` for other nodes.
fn server<'h>((node, state): &'h (AnyNode<'_>, NodeState)) -> Option<(&'h Target, &'h ServerState)> {
    match state {
        NodeState::Server(reported) if node.deployment.is_server() => Some((node.target(), reported)),
        _ => None,
    }
}

/// The number of settings that the catalog lacks, if the version is newer than all in the catalog.
fn count_unknown_settings(target: &Target, version: Version, server: &ServerState) -> usize {
    let is_known = supported_minors(target).last().is_none_or(|newest| version <= newest.range.last);
    if is_known { 0 } else { server.config.entries().filter(|(key, _)| !key.is_known(target)).count() }
}
