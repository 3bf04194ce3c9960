//! The rule `fsync-left-to-kernel`.

use crate::check::rule;
use crate::check::running::{faults, kept_data, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Literal, Span};
use crate::model::{Model, Running, Servers};

rule!("fsync-left-to-kernel", group: Durability, level: Warning, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let Some(purpose) = kept_data(deployment) else { continue };
        for (place, nodes) in faults(Servers::of_deployment(deployment), left_to_kernel) {
            let always = nodes.iter().all(|running| running.says("appendfsync", "no"));
            let (name, when, default) = if always {
                ("appendfsync", "", Literal::from("everysec"))
            } else {
                ("no-appendfsync-on-rewrite", " during a snapshot or rewrite", Literal::from(false))
            };
            let title =
                format!("a crash of the machine{when} loses about 30 seconds of writes to {}", whose(&nodes));
            let finding = Diagnostic::new(RULE, place, title)
                .related(purpose.span, "the purpose is set here")
                .suggest_at(nodes[0].value_place(name), "use the default", name, default)
                .note("the kernel decides when to write: it looks for pages older than 30 seconds (`vm.dirty_expire_centisecs`)");
            findings.push(finding.of(&deployment.name));
        }
    }
}

/// Where a server with an append-only file turns off its syncs.
fn left_to_kernel(running: &Running<'_>) -> Option<Span> {
    if !running.is("appendonly", true) {
        None
    } else if running.says("appendfsync", "no") {
        running.place("appendfsync")
    } else if running.is("no-appendfsync-on-rewrite", true) {
        running.place("no-appendfsync-on-rewrite")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn settings_for_rewrites_count_too() {
        let with =
            |config: &str| rule_names(&super::RULE.failing().spec.replace("appendfsync = \"no\"", config));
        assert_eq!(with("no-appendfsync-on-rewrite = true"), ["fsync-left-to-kernel"]);
        assert_eq!(with("appendfsync = \"no\"\nno-appendfsync-on-rewrite = true"), ["fsync-left-to-kernel"]);
        assert_eq!(with(""), [""; 0]);
    }

    #[test]
    fn only_stores_and_queues_are_reported() {
        assert_eq!(rule_names(&super::RULE.failing().spec.replace("purpose = \"store\"\n", "")), [""; 0]);
    }
}
