//! Withholds a suggested setting if writing it into the spec would make `check` report a new error or warning.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Level, Literal, Suggestion};
use cachewright_lint::{apply_lints, check};
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, ConfigValue, Model, Origin, Setting, SettingKey};
use cachewright_servers::value::validate_directive;

use super::NodeAnalysis;

/// Replaces each conflicting suggestion with the reason against it. `nodes` are those of one deployment.
pub(super) fn withhold_conflicting(nodes: &mut [NodeAnalysis<'_>], model: &Model, today: Date) {
    // Each setting is tried once. Checking the spec for each node would be too slow, and all get similar values.
    let mut conflicts = BTreeMap::new();
    for analysis in nodes {
        let Some(node) = analysis.node.spec_node else { continue };
        for help in analysis.diagnostics.iter_mut().flat_map(|diagnostic| &mut diagnostic.help) {
            let Some(Suggestion::Set { name, value }) = &help.suggestion else { continue };
            let conflict =
                conflicts.entry(name.clone()).or_insert_with(|| conflict(model, node, name, value, today));
            if let Some(conflict) = conflict {
                *help = format!("changing `{name}` would help, but would cause another problem: {conflict}")
                    .into();
            }
        }
    }
}

/// The first new error or warning if the deployment of `node` had this setting.
fn conflict(model: &Model, node: AnyNode<'_>, name: &str, value: &Literal, today: Date) -> Option<String> {
    // Build the setting as if the spec had it.
    let argument = match value {
        Literal::Bool(true) => "yes".to_owned(),
        Literal::Bool(false) => "no".to_owned(),
        Literal::Integer(number) => number.to_string(),
        Literal::Text(text) => text.clone(),
        Literal::Lines(_) => return None,
    };
    let deployment = node.deployment;
    let target = &deployment.target;
    let key = SettingKey::setting(target, name);
    let origin = Origin::Deployment(node.group_name().span);
    let setting = if deployment.is_server() {
        let (directive, _) = deployment.lookup_directive(name)?;
        let validation = validate_directive(directive, &[argument], &deployment.target);
        let Some(value) = validation.value() else {
            return Some("this server version does not start with the new value".to_owned());
        };
        Setting::new(&key, target, ConfigValue::Known(value.clone()), origin)
    } else {
        // Only the settings of servers have a directive to validate against.
        Setting::from_words(&key, target, vec![vec![argument]], origin)
    };

    // Give it to all nodes of the deployment, in a copy of the model.
    let mut changed = model.clone();
    let affected = changed.deployments.iter_mut().filter(|other| other.owner() == deployment.owner());
    for node in affected.flat_map(|deployment| &mut deployment.nodes) {
        node.config.settings.own.set(setting.clone());
    }

    // Findings that the spec already has are no reason against the setting.
    let known: BTreeSet<_> =
        findings(model, today).into_iter().map(|finding| (finding.rule, finding.owner)).collect();
    let new = findings(&changed, today)
        .into_iter()
        .find(|finding| !known.contains(&(finding.rule, finding.owner.clone())))?;
    Some(format!("{} [{}]", new.title, new.rule.name))
}

/// The errors and warnings of `check`.
fn findings(model: &Model, today: Date) -> Vec<Diagnostic> {
    let mut diagnostics = check(model);
    apply_lints(model, today, &mut diagnostics);
    diagnostics.iter().filter(|finding| finding.level <= Level::Warning).cloned().collect()
}
