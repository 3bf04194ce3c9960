//! Detects a cluster in which only some nodes are pinned, so that the others can move when the spec changes.

use cachewright_diagnostic::quoted_list;
use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!("unpinned-node", group: Topology, level: Warning, enabled: ByDefault, needs: Spec);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        let pins = &deployment.spec.pins;
        let in_cluster = deployment.in_cluster();
        if !in_cluster || !deployment.all_nodes_resolved {
            continue;
        }
        let Some(first) = pins.entries().next() else { continue };
        let unpinned: Vec<&str> =
            deployment.nodes.iter().map(|node| node.id.0.as_str()).filter(|id| !pins.declares(id)).collect();
        if unpinned.is_empty() {
            continue;
        }
        let verb = if unpinned.len() == 1 { "is" } else { "are" };
        let title = format!("{} of `{}` {verb} not pinned", quoted_list(&unpinned), deployment.name.value);
        cx.report(
            cx.finding(deployment.name.span, title)
                .related(first.name.span, "other nodes are pinned")
                .help("run `cachewright place SPEC -o pins.toml` and commit what it writes")
                .owned_by(&deployment.name),
        );
    }
}
