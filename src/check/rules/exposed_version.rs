//! The rule `exposed-version`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Servers};
use crate::servers::catalog::Target;
use crate::servers::catalog::vulnerability::exposure;

rule!("exposed-version", group: Security, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, findings: &mut Diagnostics) {
    for servers in Servers::all(model) {
        let sets = |name: &str| servers.nodes.iter().any(|node| servers.on(node).setting(name).is_some());
        findings.extend(
            exposed(servers.target, servers.version_span, sets).map(|finding| finding.of(servers.owner())),
        );
    }
    for deployment in &model.memcached {
        let sets = |name: &str| deployment.nodes.iter().any(|node| node.own.get(name).is_some());
        let finding = exposed(&deployment.target, deployment.version_span, sets);
        findings.extend(finding.map(|finding| finding.of(&deployment.name)));
    }
}

fn exposed(target: &Target, version: Span, sets: impl Fn(&str) -> bool) -> Option<Diagnostic> {
    // Any patch release of a minor may have the fixes.
    if target.versions.first != target.versions.last {
        return None;
    }
    let (engine, running) = (target.engine, target.versions.first);
    let exposure = exposure(engine, running, sets)?;
    let title = format!("{} {running} has serious known security holes", engine.title());
    let mut finding = Diagnostic::new(RULE, version, title).help(exposure.advice(engine, running));
    finding.notes.extend(exposure.holes.iter().map(|hole| format!("{}: {}", hole.id, hole.impact)));
    Some(finding.note(exposure.caveat()))
}
