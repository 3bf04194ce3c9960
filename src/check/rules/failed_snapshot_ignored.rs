//! The rule `failed-snapshot-ignored`.

use crate::check::rule;
use crate::check::running::{faults, kept_data, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("failed-snapshot-ignored", group: Durability, level: Warning, enabled: ByDefault, needs: Spec);

const NAME: &str = "stop-writes-on-bgsave-error";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let Some(purpose) = kept_data(deployment) else { continue };
        for (place, nodes) in faults(Servers::of_deployment(deployment), ignores) {
            let title = format!("{} accepts writes even if it cannot save them", whose(&nodes));
            let finding = Diagnostic::new(RULE, place, title)
                .related(purpose.span, "the purpose is set here")
                .suggest_at(
                    nodes[0].value_place(NAME),
                    "use an append-only file, or stop writes when a snapshot fails",
                    NAME,
                    true,
                )
                .note("a crash then loses everything since the last successful snapshot");
            findings.push(finding.of(&deployment.name));
        }
    }
}

/// Where a server that only saves snapshots ignores failed ones.
fn ignores(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.only_snapshots() && running.is(NAME, false))
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn an_append_only_file_is_enough() {
        let with =
            |config: &str| rule_names(&super::RULE.failing().spec.replace("save = [\"60 1\"]", config));
        assert_eq!(with("appendonly = true"), [""; 0]);
        assert_eq!(with("save = []\nappendonly = true"), [""; 0]);
    }
}
