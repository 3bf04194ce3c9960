//! The rule `unchecked-snapshots`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("unchecked-snapshots", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

/// The setting in question.
const NAME: &str = "rdbchecksum";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let off = |running: &Running<'_>| unchecked(running, deployment.has_replicas());
        for (place, nodes) in faults(Servers::of_deployment(deployment), off) {
            let title = format!("{} cannot detect damaged snapshots: they have no checksum", whose(&nodes));
            let mut finding =
                Diagnostic::new(RULE, place, title).help(format!("write `{NAME} = true`, the default"));
            if let Some(span) = nodes.first().and_then(|running| running.value_place(NAME)) {
                finding = finding.guess(span, "true");
            }
            findings.push(finding.of(&deployment.name));
        }
    }
}

/// The place of the setting, if the server writes snapshots for itself or for replicas.
fn unchecked(running: &Running<'_>, replicas: bool) -> Option<Span> {
    let writes = replicas || running.persists() == Some(true);
    running.place(NAME).filter(|_| writes && running.is(NAME, false))
}
