//! Detects a pinned patch release with known serious vulnerabilities.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, NodeGroup};
use crate::servers::catalog::Target;
use crate::servers::catalog::vulnerability::exposure;

rule!("exposed-version", group: Security, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for servers in NodeGroup::all(model) {
        let is_set =
            |name: &str| servers.nodes.iter().any(|node| servers.config_for(node).setting(name).is_some());
        diagnostics.extend(
            check_version(servers.target, servers.version_span, is_set)
                .map(|diagnostic| diagnostic.owned_by(servers.owner())),
        );
    }
    for deployment in &model.memcached {
        let is_set = |name: &str| deployment.nodes.iter().any(|node| node.overrides.get(name).is_some());
        let diagnostic = check_version(&deployment.target, deployment.version_span, is_set);
        diagnostics.extend(diagnostic.map(|diagnostic| diagnostic.owned_by(&deployment.name)));
    }
}

fn check_version(target: &Target, version: Span, is_set: impl Fn(&str) -> bool) -> Option<Diagnostic> {
    // Any patch release of a minor may have the fixes.
    if target.versions.first != target.versions.last {
        return None;
    }
    let (engine, running) = (target.engine, target.versions.first);
    let exposure = exposure(engine, running, is_set)?;
    let title = format!("{} {running} has serious known security holes", engine.title());
    let mut diagnostic = Diagnostic::new(RULE, version, title).help(exposure.advice(engine, running));
    diagnostic.notes.extend(exposure.vulnerabilities.iter().map(|cve| format!("{}: {}", cve.id, cve.impact)));
    Some(diagnostic.note(exposure.caveat()))
}
