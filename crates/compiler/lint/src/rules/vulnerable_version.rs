//! Detects a pinned patch release with known serious vulnerabilities, or an image of a version that gets no fixes.
//!
//! [`check`] judges the version that an input declares. [`check_running_release`] judges the one that running servers
//! report.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::runtime::Runtime;
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Deployment, Model};
use cachewright_servers::catalog::vulnerability::{KnownVulnerabilities, known_vulnerabilities};
use cachewright_servers::catalog::{Engine, Version};

use crate::{lint_level, rule};

rule!("vulnerable-version", group: Security, level: Warning, enabled: ByDefault, needs: Release | Measurements, tag: Production);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in &model.deployments {
        diagnostics
            .extend(check_deployment(model, deployment).map(|found| found.owned_by(deployment.owner())));
    }
}

fn check_deployment(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    // `substituted_release` is the real release, if the catalog lacks it and the model uses a later one.
    let pinned = model.knowledge.substituted_release.unwrap_or(deployment.target.release());
    // An image has the upstream release, without a distribution's fixes.
    let is_image =
        deployment.platform().has_containers() || model.runtime.as_ref().is_some_and(Runtime::is_container);
    // A version such as "7.2" is a range of patch releases. A package may be any of them, with fixes backported. An
    // image is judged by the last one.
    if !is_image && pinned.versions.first != pinned.versions.last {
        return None;
    }
    let known =
        known_vulnerabilities(pinned.engine, pinned.versions.last, deployment.is_sentinel(), |name| {
            uses_feature(deployment, name)
        })?;
    let title = format!("{pinned} has serious known vulnerabilities");
    let diagnostic = describe(&known, deployment.version_span, title);
    Some(if is_image { diagnostic } else { diagnostic.note(known.backport_note()) })
}

fn describe(known: &KnownVulnerabilities, span: Span, title: String) -> Diagnostic {
    let mut diagnostic = Diagnostic::new(RULE, span, title).help(known.upgrade_advice()).note(format!(
        "{}: {}",
        known.worst.label(),
        known.worst.impact
    ));
    diagnostic.notes.extend(known.other_names().map(|names| format!("also {names}")));
    diagnostic
}

/// Whether a deployment has the module or the setting `name`.
fn uses_feature(deployment: &Deployment, name: &str) -> bool {
    deployment.target.build.modules.contains(name)
        || deployment.nodes.iter().any(|node| deployment.setting(node, name).is_some())
}

/// Reports the known vulnerabilities of `nodes`, which all run the same release. Skips the nodes for which `[lints]`
/// turns the rule off.
///
/// `uses(index, name)` returns whether `nodes[index]` has the module or optional setting `name`, which some
/// vulnerabilities depend on.
pub fn check_running_release(
    model: &Model,
    today: Date,
    (engine, version): (Engine, Version),
    nodes: &[AnyNode<'_>],
    uses: impl Fn(usize, &str) -> bool,
) -> Option<Diagnostic> {
    let reported: Vec<usize> = (0..nodes.len())
        .filter(|index| lint_level(model, today, RULE, nodes[*index].owner()).is_some())
        .collect();
    let first = nodes[*reported.first()?];
    let are_sentinels = reported.iter().all(|index| nodes[*index].deployment.is_sentinel());
    let any_uses = |name: &str| reported.iter().any(|index| uses(*index, name));
    let known = known_vulnerabilities(engine, version, are_sentinels, any_uses)?;
    let title = format!(
        "{} {version} has known vulnerabilities, unless your distribution has fixed them",
        engine.title()
    );
    Some(describe(&known, first.group_name().span, title))
}
