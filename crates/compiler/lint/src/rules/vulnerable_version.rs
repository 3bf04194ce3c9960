//! Detects a pinned patch release with known serious vulnerabilities, or an image of a version that gets no fixes.
//!
//! [`check`] judges the version that an input declares. [`check_running_release`] judges the one that running servers
//! report.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::runtime::Runtime;
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Model, ServerSet};
use cachewright_servers::catalog::vulnerability::{KnownVulnerabilities, known_vulnerabilities};
use cachewright_servers::catalog::{Engine, Version};

use crate::runtime::hosted_runtime;
use crate::{Context, checks, lint_level, rule};

rule!("vulnerable-version", group: Security, level: Warning, enabled: ByDefault, needs: Release | Measurements, tag: Production);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for set in &cx.fleet.sets {
        cx.report_all(check_deployment(cx, set).map(|found| found.owned_by(set.owner())));
    }
}

fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    // `substituted_release` is the real release, if the catalog lacks it and the model uses a later one.
    let pinned = cx.fleet.knowledge.substituted_release.unwrap_or(set.target.release());
    // An image has the upstream release, without a distribution's fixes.
    let is_image =
        set.platform.has_containers() || hosted_runtime(cx.fleet).is_some_and(Runtime::is_container);
    // A version such as "7.2" is a range of patch releases. A package may be any of them, with fixes backported. An
    // image is judged by the last one.
    if !is_image && pinned.versions.first != pinned.versions.last {
        return None;
    }
    let known = known_vulnerabilities(pinned.engine, pinned.versions.last, set.is_sentinel(), |name| {
        uses_feature(set, name)
    })?;
    let title = format!("{pinned} has serious known vulnerabilities");
    let diagnostic = describe(cx.finding(set.version_span, title), &known);
    Some(if is_image { diagnostic } else { diagnostic.note(known.backport_note()) })
}

fn describe(finding: Diagnostic, known: &KnownVulnerabilities) -> Diagnostic {
    let mut diagnostic =
        finding.help(known.upgrade_advice()).note(format!("{}: {}", known.worst.label(), known.worst.impact));
    diagnostic.notes.extend(known.other_names().map(|names| format!("also {names}")));
    diagnostic
}

/// Whether a deployment has the module or the setting `name`.
fn uses_feature(set: &ServerSet, name: &str) -> bool {
    set.target.build.modules.contains(name)
        || set.nodes.iter().any(|node| node.config.setting(name).is_some())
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
    Some(describe(Diagnostic::new(RULE, first.group_name().span, title), &known))
}
