//! Detects `appendfsync always`, which makes every write wait for the disk.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_model::spec::Disk;
use cachewright_servers::names::APPENDFSYNC;

use super::slow_fsync::fsync_always_span;
use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("fsync-every-write", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        // `slow-fsync` already reports `appendfsync always` on disks that are declared slow.
        if deployment.spec.disk.is_some_and(|disk| disk.value == Disk::Slow) {
            continue;
        }
        for (span, nodes) in group_by_span(deployment, fsync_always_span) {
            let title = format!("every write to {} waits for the disk", describe_nodes(&nodes));
            diagnostics.push(
                Diagnostic::new(RULE, span, title)
                    .suggest_at(
                        nodes[0].value_span(APPENDFSYNC),
                        "sync once a second, which loses about a second of writes if the machine crashes",
                        APPENDFSYNC,
                        "everysec",
                    )
                    .owned_by(&deployment.name),
            );
        }
    }
}
