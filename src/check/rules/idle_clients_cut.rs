//! The rule `idle-clients-cut`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("idle-clients-cut", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

const NAME: &str = "timeout";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), cuts) {
            let seconds = nodes.first().and_then(|running| running.number(NAME)).unwrap_or_default();
            let title = format!("{} disconnects clients after {seconds} idle seconds", whose(&nodes));
            findings.push(
                Diagnostic::new(RULE, place, title)
                    .help(format!("write `{NAME} = 0`, the default; `tcp-keepalive` finds dead connections"))
                    .note("the next command on a pooled connection then fails")
                    .of(&deployment.name),
            );
        }
    }
}

fn cuts(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.number(NAME).is_some_and(|seconds| seconds > 0))
}
