//! Detects full syncs that write the snapshot to a disk that is declared as slow.

use crate::check::nodes::{describe_nodes, group_by_span};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};
use crate::spec::Disk;

rule!("disk-backed-sync", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);

const SETTING: &str = "repl-diskless-sync";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| deployment.has_replicas()) {
        let Some(disk) = deployment.spec.disk.filter(|disk| disk.value == Disk::Slow) else { continue };
        let through_disk = |running: &Running<'_>| -> Option<Span> {
            running.is(SETTING, false).then(|| running.place(SETTING).unwrap_or(disk.span))
        };
        for (setting_span, nodes) in group_by_span(Servers::of_deployment(deployment), through_disk) {
            let title = format!("full syncs of {} go through a slow disk", describe_nodes(&nodes));
            let mut finding = Diagnostic::new(RULE, setting_span, title).suggest(
                "send the data straight to the replicas",
                SETTING,
                true,
            );
            if let Some(span) = nodes.first().and_then(|running| running.value_place(SETTING)) {
                finding = finding.related(disk.span, "the disk is slow").guess(span, "true");
            } else {
                finding = finding.note(format!("`{SETTING}` is off by default before 7.0"));
            }
            findings.push(finding.of(&deployment.name));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn later_versions_do_not_use_the_disk() {
        let later = super::RULE.failing().spec.replace("version = \"6.2\"", "version = \"7.0\"");
        assert_eq!(rule_names(&later), [""; 0]);
        let off = later.replace("appendonly = true", "appendonly = true\nrepl-diskless-sync = false");
        assert_eq!(rule_names(&off), ["disk-backed-sync"]);
        assert_eq!(rule_names(&off.replace("\"slow\"", "\"fast\"")), [""; 0]);
    }
}
