//! The table with which a report starts: each primary, with its replicas below it.

use cachewright_diagnostic::output::table::{TextTable, truncate_middle};
use cachewright_live::{Identity, Link};
use cachewright_model::{NodeKind, Slots};
use cachewright_servers::value::format_bytes;

use super::AnalyzeReport;
use crate::{Analysis, NodeAnalysis};

/// With the widest other cells, a row without slots then has 80 columns.
pub(super) const MAX_NAME_WIDTH: usize = 29;

/// The sets, with sentinels after their servers.
pub(super) fn in_order<'a>(report: &AnalyzeReport<'a>) -> Vec<&'a Analysis<'a>> {
    let mut sets: Vec<_> = report.deployments.iter().collect();
    sets.sort_by_key(|set| set.nodes[0].node.endpoint.kind == NodeKind::Sentinel);
    sets
}

pub(super) fn render(report: &AnalyzeReport<'_>) -> String {
    let has_slots = report.nodes().any(|analysis| analysis.node.slots().is_some());
    let columns = if has_slots { 6 } else { 5 };
    let mut table = TextTable::with_header(&["NODE", "ROLE", "VERSION", "MEMORY", "LAG", "SLOTS"][..columns]);
    for deployment in in_order(report) {
        // With a spec, the name of each node starts with that of its set.
        if deployment.nodes.len() > 1 && deployment.nodes[0].node.spec_node.is_none() {
            table.heading(format!("{}:", deployment.label));
        }
        for top in deployment.nodes.iter().filter(|analysis| parent_row(analysis).is_none()) {
            table.row(&row("", top)[..columns]);
            for replica in
                deployment.nodes.iter().filter(|other| parent_row(other) == Some(top.node.name.as_str()))
            {
                table.row(&row("  ", replica)[..columns]);
            }
        }
    }
    table.render(None)
}

/// The name of the primary below which a node is indented. Replicas of replicas have none, because they can form a
/// cycle.
fn parent_row<'a>(analysis: &NodeAnalysis<'a>) -> Option<&'a str> {
    let upstream = analysis.upstream?;
    if upstream.is_replica() { None } else { Some(&upstream.name) }
}

fn row(indent: &str, NodeAnalysis { node, metrics, link, .. }: &NodeAnalysis<'_>) -> [String; 6] {
    let limit = metrics.memory_limit.map_or_default(|limit| format!("/{}", format_bytes(limit)));
    let lag = match link {
        Some(Link::Down) => Some("no link".to_owned()),
        Some(Link::Syncing) => Some("syncing".to_owned()),
        _ => metrics.replication_lag_seconds.map(|lag| format!("{lag}s")),
    };
    // The ROLE column already shows whether the node is a sentinel.
    let version = |identity: &Identity| Identity { is_sentinel: false, ..identity.clone() }.to_string();
    let cells = [
        Some(indent.to_owned() + &truncate_middle(&node.full_name(), MAX_NAME_WIDTH - indent.len())),
        Some(if node.is_down() { "no answer" } else { node.role_name() }.to_owned()),
        node.last_reading.state.identity().map(version),
        metrics.used_memory.map(|used| format_bytes(used) + &limit),
        lag,
        node.slots().map(describe_slots),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
}

/// After a resharding, a node can have hundreds of ranges. The JSON report has them all.
fn describe_slots(slots: &Slots) -> String {
    match slots.0.len() {
        0 => "none".to_owned(),
        1 => slots.to_string(),
        ranges => format!("{} in {ranges} ranges", slots.count()),
    }
}
