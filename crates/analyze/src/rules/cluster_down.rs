//! Detects a cluster that is down or has slots without a working primary.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::cluster_nodes;

use super::rule;
use crate::MeasuredNode;

rule!("cluster-down", group: Health, level: Error, category: "availability");

const SLOT_COUNT: u32 = 16_384;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let cluster = node.server()?.cluster_info.as_ref()?.as_ref().ok()?;
    let unserved_slots = SLOT_COUNT.saturating_sub(cluster.get("cluster_slots_ok")?.parse().ok()?);
    let title = match (cluster.get("cluster_state")?.as_str(), unserved_slots) {
        ("ok", 0) => return None,
        ("ok", _) => format!("{unserved_slots} slots have no working primary, so their keys are unavailable"),
        (_, 0) => "the cluster is down and refuses commands".to_owned(),
        _ => format!(
            "the cluster is down and refuses commands: {unserved_slots} slots have no working primary"
        ),
    };
    let nodes =
        node.server()?.cluster_nodes.iter().flatten().filter_map(|text| cluster_nodes(text)).flatten();
    let failed = nodes.filter(|other| other.has_flag("fail") || other.has_flag("fail?"));
    let mut failed: Vec<String> = failed.map(|other| format!("{}:{}", other.host, other.port)).collect();
    failed.sort();
    let help_prefix =
        if failed.is_empty() { String::new() } else { format!("bring back {}; ", failed.join(", ")) };
    Some(node.diagnostic(RULE, title).help(help_prefix + "see `cachewright explain CLUSTERDOWN`"))
}
