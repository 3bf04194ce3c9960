//! Detects cluster nodes that can move when the spec changes: those without a pin beside pinned ones, or on a group of hosts.

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::{Deployment, Model};

use crate::{Context, checks, rule};

rule!("unpinned-node", group: Topology, level: Warning, enabled: ByDefault, needs: Spec);
checks!(Spec(check));

const HELP: &str = "run `cachewright place SPEC -o pins.toml` and commit what it writes";

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        let pins = &deployment.spec.pins;
        let in_cluster = deployment.in_cluster();
        if !in_cluster || !deployment.all_nodes_resolved {
            continue;
        }
        let Some(first) = pins.entries().next() else {
            cx.report_all(on_group(cx, model, deployment));
            continue;
        };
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
                .help(HELP)
                .owned_by(&deployment.name),
        );
    }
}

/// A host can join a group far from the cluster's own lines, even in an inventory.
fn on_group(cx: &Context<'_>, model: &Model, cluster: &Deployment) -> Option<Diagnostic> {
    let mut hosts = cluster.spec.hosts.as_ref()?.iter();
    let (span, group) = hosts.find_map(|host| Some((host.span, model.shorthands.group_at(host.span)?)))?;
    let title = format!(
        "a host that joins `{group}` moves nodes of `{}`, because they are not pinned",
        cluster.name.value
    );
    Some(cx.finding(span, title).help(HELP).owned_by(&cluster.name))
}
