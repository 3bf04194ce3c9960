//! The rule `slow-aof-load`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("slow-aof-load", group: Opinion, level: Warning, enabled: OptIn, needs: Spec);

/// The setting in question.
const NAME: &str = "aof-use-rdb-preamble";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), commands_only) {
            let title =
                format!("the append-only file of {} only has commands and loads slowly", whose(&nodes));
            let mut finding =
                Diagnostic::new(RULE, place, title).help(format!("write `{NAME} = true`, the default")).note(
                    "measured with small strings: 2.5 times the size, and 1.5 to 1.9 times the loading time",
                );
            if let Some(span) = nodes.first().and_then(|running| running.value_place(NAME)) {
                finding = finding.guess(span, "true");
            }
            findings.push(finding.of(&deployment.name));
        }
    }
}

fn commands_only(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.is("appendonly", true) && running.is(NAME, false))
}
