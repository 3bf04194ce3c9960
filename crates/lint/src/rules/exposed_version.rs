//! Detects a pinned patch release with known serious vulnerabilities, or an image of a version that gets no fixes.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::Model;
use cachewright_model::runtime::Runtime;
use cachewright_servers::catalog::vulnerability::{Vulnerability, known_vulnerabilities};
use cachewright_servers::catalog::{Release, Target};

use crate::rule;

rule!("exposed-version", group: Security, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for servers in model.servers_and_sentinels() {
        let is_set =
            |name: &str| servers.nodes.iter().any(|node| servers.config_for(node).setting(name).is_some());
        diagnostics.extend(
            check_version(model, &servers.target, servers.version_span, is_set)
                .map(|diagnostic| diagnostic.owned_by(servers.owner())),
        );
    }
    for deployment in model.memcached() {
        let is_set = |name: &str| deployment.nodes.iter().any(|node| node.overrides.get(name).is_some());
        let diagnostic = check_version(model, &deployment.target, deployment.version_span, is_set);
        diagnostics.extend(diagnostic.map(|diagnostic| diagnostic.owned_by(&deployment.name)));
    }
}

fn check_version(
    model: &Model,
    target: &Target,
    version_span: Span,
    is_set: impl Fn(&str) -> bool,
) -> Option<Diagnostic> {
    // An image has the upstream release, without a distribution's fixes.
    let is_image = model.runtime.as_ref().is_some_and(Runtime::is_container);
    if !is_image && target.versions.first != target.versions.last {
        return None;
    }
    check_release(
        Release { engine: target.engine, versions: target.versions },
        version_span,
        is_image,
        is_set,
    )
}

pub fn check_release(
    pinned: Release,
    version_span: Span,
    is_image: bool,
    is_set: impl Fn(&str) -> bool,
) -> Option<Diagnostic> {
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

/// Describes the worst vulnerability, and lists the others.
fn summarize(diagnostic: Diagnostic, mut vulnerabilities: Vec<&Vulnerability>) -> Diagnostic {
    // Proven code execution first, then possible code execution.
    vulnerabilities.sort_by_key(|cve| ["and run code", "run code"].map(|words| !cve.impact.contains(words)));
    let Some((worst, others)) = vulnerabilities.split_first() else { return diagnostic };
    let diagnostic = diagnostic.note(format!("{}: {}", worst.id, worst.impact));
    let ids: Vec<&str> = others.iter().map(|cve| cve.id.as_str()).collect();
    if ids.is_empty() { diagnostic } else { diagnostic.note(format!("also {}", ids.join(", "))) }
}
