//! The rule `emptied-replica`.

use crate::check::rule;
use crate::check::running::{faults, kept_data, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("emptied-replica", group: Durability, level: Warning, enabled: ByDefault, needs: Spec);

const NAME: &str = "repl-diskless-load";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| deployment.has_replicas()) {
        let Some(purpose) = kept_data(deployment) else { continue };
        let drops = |running: &Running<'_>| -> Option<Span> {
            running.place(NAME).filter(|_| running.says(NAME, "flush-before-load"))
        };
        for (place, nodes) in faults(Servers::of_deployment(deployment), drops) {
            let title = format!("as a replica, {} drops its data before it has new data", whose(&nodes));
            let finding = Diagnostic::new(RULE, place, title)
                .related(purpose.span, "the purpose is set here")
                .suggest_at(
                    nodes[0].value_place(NAME),
                    "load from the network only if there is nothing to lose",
                    NAME,
                    "on-empty-db",
                )
                .note("if the primary dies during a full sync, no server has all the data");
            findings.push(finding.of(&deployment.name));
        }
    }
}
