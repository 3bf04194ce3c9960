//! The rule `no-crash-report`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("no-crash-report", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

/// The setting in question.
const NAME: &str = "crash-log-enabled";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), silent) {
            let title = format!("{} writes no report when it crashes", whose(&nodes));
            findings.push(
                Diagnostic::new(RULE, place, title)
                    .help(format!("write `{NAME} = true`, the default"))
                    .of(&deployment.name),
            );
        }
    }
}

fn silent(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.is(NAME, false))
}
