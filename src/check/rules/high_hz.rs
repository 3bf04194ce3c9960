//! The rule `high-hz`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("high-hz", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

const NAME: &str = "hz";
/// The server's own documentation advises against higher values.
const MOST: i128 = 100;

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), high) {
            let hz = nodes.first().and_then(|running| running.number(NAME)).unwrap_or_default();
            let title = format!("{} runs its background tasks {hz} times a second", whose(&nodes));
            findings.push(
                Diagnostic::new(RULE, place, title)
                    .help(format!("write `{NAME} = 10`, the default, or at most {MOST}"))
                    .of(&deployment.name),
            );
        }
    }
}

fn high(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.number(NAME).is_some_and(|hz| hz > MOST))
}
