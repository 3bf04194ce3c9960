//! The rule `watchdog-left-on`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("watchdog-left-on", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);

/// The setting in question.
const NAME: &str = "watchdog-period";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), on) {
            let title = format!("the software watchdog of {} is always on", whose(&nodes));
            findings.push(
                Diagnostic::new(RULE, place, title)
                    .help(format!("remove the line, and use `CONFIG SET {NAME}` while you debug"))
                    .note("it interrupts the server with signals, and is only meant for debugging")
                    .of(&deployment.name),
            );
        }
    }
}

fn on(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.number(NAME).is_some_and(|period| period > 0))
}
