//! Detects a pinned patch release with known serious vulnerabilities, or an image of a version that gets no fixes.

use cachewright_diagnostic::{Diagnostic, Diagnostics, pluralize};
use cachewright_model::runtime::Runtime;
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Deployment, Model};
use cachewright_servers::catalog::vulnerability::{Vulnerability, known_vulnerabilities};
use cachewright_servers::catalog::{Engine, Version};

use crate::{lint_level, rule};

rule!("exposed-version", group: Security, level: Warning, enabled: ByDefault, needs: Release | Measurements, tag: Production);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    // A sentinel lacks the vulnerable commands.
    for deployment in model.deployments.iter().filter(|deployment| !deployment.is_sentinel()) {
        diagnostics
            .extend(check_deployment(model, deployment).map(|found| found.owned_by(deployment.owner())));
    }
}

fn check_deployment(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let pinned = model.knowledge.substituted_release.unwrap_or(deployment.target.release());
    // An image has the upstream release, without a distribution's fixes.
    let is_image =
        deployment.platform().has_containers() || model.runtime.as_ref().is_some_and(Runtime::is_container);
    if !is_image && pinned.versions.first != pinned.versions.last {
        return None;
    }
    let version_span = deployment.version_span;
    let is_set = |name: &str| deployment.nodes.iter().any(|node| deployment.setting(node, name).is_some());
    let (engine, release) = (pinned.engine, pinned.versions.last);
    let exposure = known_vulnerabilities(engine, release, is_set)?;
    let title = format!("{pinned} has serious known vulnerabilities");
    let mut diagnostic =
        Diagnostic::new(RULE, version_span, title).help(exposure.upgrade_advice(engine, release));
    if is_image {
        return Some(summarize(diagnostic, exposure.vulnerabilities));
    }
    diagnostic.notes.extend(exposure.vulnerabilities.iter().map(|cve| format!("{}: {}", cve.id, cve.impact)));
    Some(diagnostic.note(exposure.backport_note()))
}

/// The finding for running nodes of one release, without those for which `[lints]` turns the rule off. `uses` is whether
/// a setting that is off by default is on for a node, by its index.
pub fn check_running_release(
    model: &Model,
    today: Date,
    (engine, version): (Engine, Version),
    nodes: &[AnyNode<'_>],
    uses: impl Fn(usize, &str) -> bool,
) -> Option<Diagnostic> {
    let is_reported = |index: &usize| lint_level(model, today, RULE, nodes[*index].owner()).is_some();
    let reported: Vec<usize> = (0..nodes.len()).filter(is_reported).collect();
    let first = nodes[*reported.first()?];
    let exposure =
        known_vulnerabilities(engine, version, |name| reported.iter().any(|index| uses(*index, name)))?;
    let ids: Vec<&str> = exposure.vulnerabilities.iter().map(|cve| cve.id.as_str()).collect();
    let title = format!(
        "{} {version} on {} has serious known vulnerabilities ({}): {}; {}",
        engine.title(),
        pluralize(reported.len(), "node"),
        ids.join(", "),
        exposure.upgrade_advice(engine, version),
        exposure.backport_note()
    );
    Some(Diagnostic::new(RULE, first.group_name().span, title))
}

/// Describes the worst vulnerability, and lists the others.
fn summarize(diagnostic: Diagnostic, mut vulnerabilities: Vec<&Vulnerability>) -> Diagnostic {
    // Proven code execution first, then possible code execution.
    vulnerabilities.sort_by_key(|cve| ["and run code", "run code"].map(|words| !cve.impact.contains(words)));
    let Some((worst, others)) = vulnerabilities.split_first() else { return diagnostic };
    let diagnostic = diagnostic.note(format!("{}: {}", worst.id, worst.impact));
    let ids: Vec<&str> = others.iter().map(|cve| cve.id.as_str()).collect();
    if ids.is_empty() { diagnostic } else { diagnostic.note(format!("also {}", ids.join(", "))) }
}
