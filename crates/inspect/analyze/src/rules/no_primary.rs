//! Detects a deployment in which every node is either down or a replica that gets no writes.

use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_live::{Link, Role};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("no-primary", group: Health, level: Error, category: "availability", writes: StopsSet, check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let upstream = node.observed()?.upstream()?;
    let expects_one_primary = set.is_complete() && set.should_have_one_primary();
    if !expects_one_primary || !set.nodes.iter().all(|peer| is_cut_off(peer, set)) {
        return None;
    }

    // No node is a primary, so an upstream that has reported a role is a replica.
    let upstream_is_replica =
        set.observed.role(&node.name)?.primary().is_some_and(|name| set.observed.role(name).is_some());
    if upstream_is_replica {
        let title = "this node replicates from another replica, and no node is the primary: all writes fail";
        let help = match node.spec_node {
            Some(declared) if declared.platform().has_units() => {
                node.help_to_run("to see the steps that restore a primary, run", "plan")
            }
            _ => Help::from(
                "promote the replica with the highest `master_repl_offset`; see `cachewright explain no-primary`",
            ),
        };
        return Some(node.diagnostic(RULE, title).help(help));
    }

    let primary = format!("{}:{}", upstream.host, upstream.port);
    if set.nodes.iter().any(MeasuredNode::is_out_of_reach) {
        let title = format!(
            "the primary {primary} cannot be reached from here or from its replicas, and none has taken over"
        );
        let help = "the primary may only be cut off, and still take the writes of other clients. Find that out before you \
                    promote a replica, or both take writes; see `cachewright explain no-primary`";
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let title = format!("the primary {primary} is gone, and no replica has taken over: all writes fail");
    let help = match node.spec_node {
        _ if set.sentinel_views.iter().any(|view| view.sentinel.is_tilted()) => {
            "sentinels are in TILT mode, and start no failover. That ends after 30 seconds, unless its cause remains, such as slow DNS lookups of the lost primary; see `cachewright explain tilt`"
        }
        _ if set.sentinel_views.iter().any(|view| !view.monitored.primary.is_down) => {
            "the sentinels have not noticed yet: wait for `down-after-milliseconds`, then run `analyze` again"
        }
        Some(declared) if declared.platform().has_plain_files() => {
            "promote a replica with `cachewright failover`. Do not start the primary before that: the replicas would copy what data it has left"
        }
        Some(_) => "start the primary through its `start.sh`, which protects the data of the replicas",
        None => {
            "start the primary only if it saves its data to disk: if it comes back empty, the replicas are emptied too; see `cachewright explain no-primary`"
        }
    };
    Some(node.diagnostic(RULE, title).help(help))
}

/// Whether a node is down, or is a replica that gets no writes from a primary.
fn is_cut_off(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> bool {
    match set.observed.role(&node.name) {
        None => node.is_down(),
        Some(Role::Primary) => false,
        // Its primary sends it data, although we cannot reach that primary.
        Some(Role::Replica { link: Link::Syncing, .. }) if node.spec_node.is_none() => false,
        // A link to a server that we cannot ask may lead to a primary. A link to another replica does not.
        Some(role) => role.is_disconnected() || set.primary_of(node).is_some_and(MeasuredNode::is_replica),
    }
}
