//! Detects `appendfsync always` on a disk that is declared slow.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::spec::Disk;
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{APPENDFSYNC, APPENDONLY};

use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("slow-fsync", group: Durability, level: Warning, enabled: ByDefault, needs: Intent & Hosts);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        let Some(disk) = deployment.spec.disk.filter(|disk| disk.value == Disk::Slow) else { continue };
        for (span, nodes) in group_by_span(deployment, fsync_always_span) {
            let title = format!("every write to {} waits for its slow disk", describe_nodes(&nodes));
            let diagnostic = Diagnostic::new(RULE, span, title)
                .related(disk.span, "its disk is slow")
                .suggest_at(
                    nodes[0].value_span(APPENDFSYNC),
                    "sync once a second, which loses about a second of writes if the machine crashes",
                    APPENDFSYNC,
                    "everysec",
                )
                .note("the server calls fsync before it responds, and all other clients wait");
            diagnostics.push(diagnostic.owned_by(&deployment.name));
        }
    }
}

/// The span of `appendfsync always`, if the server has an append-only file.
fn fsync_always_span(server: &EffectiveConfig<'_>) -> Option<Span> {
    let always = server.bool_equals(APPENDONLY, true) && server.has_flag(APPENDFSYNC, "always");
    if always { server.span(APPENDFSYNC) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn only_aof_on_a_slow_disk_is_reported() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("disk = \"slow\"", "disk = \"fast\"")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("disk = \"slow\"\n", "")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("appendonly = true", "save = [\"60 1\"]")), [""; 0]);
    }
}
