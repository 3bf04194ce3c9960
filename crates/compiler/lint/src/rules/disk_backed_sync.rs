//! Detects full syncs that write the snapshot to a disk that is declared as slow.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::spec::Disk;
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::REPL_DISKLESS_SYNC;

use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("disk-backed-sync", group: Durability, level: Warning, enabled: ByDefault, needs: Intent & Hosts);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| deployment.has_replicas()) {
        let Some(disk) = deployment.spec.disk.filter(|disk| disk.value == Disk::Slow) else { continue };
        for (setting_span, nodes) in group_by_span(deployment, |server| violation_span(server, disk.span)) {
            let title = format!("full syncs of {} go through a slow disk", describe_nodes(&nodes));
            let mut diagnostic = Diagnostic::new(RULE, setting_span, title).suggest(
                "send the data straight to the replicas",
                REPL_DISKLESS_SYNC,
                true,
            );
            if let Some(span) = nodes.first().and_then(|server| server.value_span(REPL_DISKLESS_SYNC)) {
                diagnostic = diagnostic.related(disk.span, "the disk is slow").unsafe_fix(span, "true");
            } else {
                diagnostic = diagnostic.note(format!("`{REPL_DISKLESS_SYNC}` is off by default before 7.0"));
            }
            diagnostics.push(diagnostic.owned_by(&deployment.name));
        }
    }
}

/// If the server syncs through its disk, the span of `repl-diskless-sync`, or else of the spec's `disk`.
fn violation_span(server: &EffectiveConfig<'_>, disk: Span) -> Option<Span> {
    if !server.bool_equals(REPL_DISKLESS_SYNC, false) {
        return None;
    }
    Some(server.span(REPL_DISKLESS_SYNC).unwrap_or(disk))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn later_versions_do_not_use_the_disk() {
        let later = Example::failing(super::RULE).spec.replace("version = \"6.2\"", "version = \"7.0\"");
        assert_eq!(rule_names(&later), [""; 0]);
        let off = later.replace("appendonly = true", "appendonly = true\nrepl-diskless-sync = false");
        assert_eq!(rule_names(&off), ["disk-backed-sync"]);
        assert_eq!(rule_names(&off.replace("\"slow\"", "\"fast\"")), [""; 0]);
    }
}
