//! The rule `no-latency-monitor`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Model, Running, Servers};

rule!("no-latency-monitor", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

/// The setting in question.
const NAME: &str = "latency-monitor-threshold";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let off = |running: &Running<'_>| {
            (running.number(NAME) == Some(0)).then(|| running.place(NAME).unwrap_or(deployment.name.span))
        };
        for (place, nodes) in faults(Servers::of_deployment(deployment), off) {
            let title = format!("{} does not record what slowed it down", whose(&nodes));
            findings.push(
                Diagnostic::new(RULE, place, title)
                    .help(format!("write `{NAME} = 100` to record events of 100 milliseconds or more"))
                    .note("without these events, `LATENCY DOCTOR` has no data")
                    .of(&deployment.name),
            );
        }
    }
}
