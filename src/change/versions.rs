//! Warnings about the versions of running servers, which are not drift.

use std::collections::BTreeMap;

use super::rules::NOT_CHECKED;
use crate::check::lint_level;
use crate::check::rules::exposed_version;
use crate::diagnostic::{Diagnostic, Level, Rule, counted};
use crate::live::{ServerState, State};
use crate::model::{AnyNode, Model};
use crate::servers::catalog::vulnerability::exposure;
use crate::servers::catalog::{Engine, Target, Version, directive, supported};
use crate::spec::Date;

/// A warning for each version with serious known security holes, and for each with settings that the catalogue lacks.
pub fn warnings(model: &Model, today: Date, states: &[(AnyNode<'_>, State)]) -> Vec<Diagnostic> {
    let mut running: BTreeMap<(Engine, Version), Vec<&(AnyNode<'_>, State)>> = BTreeMap::new();
    for one @ (_, states) in states {
        let identity = match states {
            State::Server(answers) => &answers.identity,
            State::Sentinel(answers) => &answers.identity,
            State::Memcached(answers) => &answers.identity,
            State::Unknown(_) => continue,
        };
        // Forks have their own version numbers.
        if identity.fork.is_none() {
            running.entry((identity.engine, identity.version)).or_default().push(one);
        }
    }
    let is_allowed =
        |node: &AnyNode<'_>| lint_level(model, today, exposed_version::RULE, node.owner()).is_none();
    let mut warnings = Vec::new();
    for ((engine, version), states) in running {
        let judged: Vec<_> = states.iter().copied().filter(|(node, _)| !is_allowed(node)).collect();
        warnings.extend(
            holes(engine, version, &judged).map(|title| warning(exposed_version::RULE, &judged[0].0, title)),
        );
        warnings.extend(
            not_compared(engine, version, &states).map(|title| warning(NOT_CHECKED, &states[0].0, title)),
        );
    }
    warnings
}

fn warning(rule: &'static Rule, node: &AnyNode<'_>, title: String) -> Diagnostic {
    Diagnostic { level: Level::Warning, ..Diagnostic::new(rule, node.declared().span, title) }
}

fn holes(engine: Engine, version: Version, states: &[&(AnyNode<'_>, State)]) -> Option<String> {
    let uses = |name: &str| states.iter().copied().filter_map(server).any(|(_, answers)| uses(answers, name));
    let exposure = exposure(engine, version, uses).filter(|_| !states.is_empty())?;
    let holes: Vec<&str> = exposure.holes.iter().map(|hole| hole.id.as_str()).collect();
    Some(format!(
        "{} {version} on {} has serious known security holes ({}): {}; {}",
        engine.title(),
        counted(states.len(), "node"),
        holes.join(", "),
        exposure.advice(engine, version),
        exposure.caveat()
    ))
}

fn not_compared(engine: Engine, version: Version, states: &[&(AnyNode<'_>, State)]) -> Option<String> {
    let servers = states.iter().copied().filter_map(server);
    let count = servers
        .map(|(target, answers)| unknown(target, version, answers))
        .max()
        .filter(|count| *count > 0)?;
    let (settings, engine) = (counted(count, "setting"), engine.title());
    Some(format!("{settings} of {engine} {version} not compared: `cachewright learn` adds them"))
}

fn server<'h>((node, states): &'h (AnyNode<'_>, State)) -> Option<(&'h Target, &'h ServerState)> {
    match (node, states) {
        (AnyNode::Server(deployment, _), State::Server(answers)) => Some((&deployment.target, answers)),
        _ => None,
    }
}

/// Whether a setting that is off by default is on.
fn uses(server: &ServerState, name: &str) -> bool {
    let value = server.settings.as_ref().ok().and_then(|settings| settings.get(name));
    value.is_some_and(|value| !matches!(value, b"" | b"0" | b"no"))
}

/// The number of settings that the catalogue lacks, if the version is newer than all in the catalogue.
fn unknown(target: &Target, version: Version, server: &ServerState) -> usize {
    let is_known = supported(target).last().is_none_or(|newest| version <= newest.range.last);
    let Ok(settings) = &server.settings else { return 0 };
    if is_known { 0 } else { settings.names().filter(|name| directive(target, name).is_none()).count() }
}
