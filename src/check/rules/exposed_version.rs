//! Detects a pinned patch release with known serious vulnerabilities.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Servers};
use crate::servers::catalog::Target;
use crate::servers::catalog::vulnerability::exposure;

rule!("exposed-version", group: Security, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, findings: &mut Diagnostics) {
    for servers in Servers::all(model) {
        let is_set = |name: &str| servers.nodes.iter().any(|node| servers.on(node).setting(name).is_some());
        findings.extend(
            check_version(servers.target, servers.version_span, is_set)
                .map(|finding| finding.of(servers.owner())),
        );
    }
    for deployment in &model.memcached {
        let is_set = |name: &str| deployment.nodes.iter().any(|node| node.own.get(name).is_some());
        let finding = check_version(&deployment.target, deployment.version_span, is_set);
        findings.extend(finding.map(|finding| finding.of(&deployment.name)));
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
    let mut finding = Diagnostic::new(RULE, version, title).help(exposure.advice(engine, running));
    finding.notes.extend(exposure.holes.iter().map(|cve| format!("{}: {}", cve.id, cve.impact)));
    Some(finding.note(exposure.caveat()))
}
