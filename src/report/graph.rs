//! The topology as a picture. This file decides what is where; the templates in `templates/graph/` draw it.

use std::collections::BTreeMap;

use minijinja::value::Serde;
use serde::Serialize;

use super::analyze::priority;
use super::table::truncate;
use crate::analyze::{Analysis, NodeAnalysis, Role};
use crate::live::cluster_nodes;
use crate::model::{AnyNode, HostId, Model, Slots};
use crate::render::environment;

/// The formats of a picture.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For a `mermaid` code block on GitHub or GitLab
    Mermaid,
    /// One file for light and dark pages
    Svg,
}

/// A grid with a column for each host. Each deployment or shard takes one or more rows.
#[derive(Serialize)]
struct Graph<'m> {
    name: &'m str,
    zones: Vec<Zone<'m>>,
    nodes: Vec<Node>,
    columns: usize,
    rows: usize,
}

#[derive(Serialize)]
struct Zone<'m> {
    name: Option<&'m str>,
    hosts: Vec<Host<'m>>,
}

#[derive(Serialize)]
struct Host<'m> {
    name: &'m str,
    address: &'m str,
    column: usize,
}

#[derive(Default, Serialize)]
struct Node {
    deployment: String,
    shard: Option<u16>,
    port: u16,
    role: Role,
    /// Its slots, or what it watches.
    detail: String,
    /// `healthy`, `warning`, `critical`, or empty if it was not asked.
    health: &'static str,
    /// The name of its worst problem.
    problem: &'static str,
    /// The indexes of its primary, and of the primaries that it watches.
    follows: Option<usize>,
    watches: Vec<usize>,
    column: usize,
    row: usize,
}

/// Draws a model. `live` has the results for all its nodes, or is empty.
pub fn draw(model: &Model, live: &[Analysis<'_>], format: Format) -> String {
    let template = match format {
        Format::Mermaid => include_str!("../../templates/graph/mermaid.j2"),
        Format::Svg => include_str!("../../templates/graph/svg.j2"),
    };
    let drawn = environment().and_then(|mut environment| {
        environment.add_filter("fit", truncate);
        environment.add_filter("xml", crate::escape::xml);
        environment.add_filter("mermaid", crate::escape::mermaid);
        environment.render_str(template, Serde(graph(model, live)))
    });
    // The templates are ours, and tested.
    drawn.unwrap_or_else(|error| error.to_string())
}

fn graph<'m>(model: &'m Model, live: &[Analysis<'_>]) -> Graph<'m> {
    let all: Vec<AnyNode<'_>> = AnyNode::all(model).collect();
    let mut hosts: Vec<HostId> = all.iter().map(AnyNode::host).collect();
    hosts.sort_by_key(|id| (model.host(*id).zone(), *id));
    hosts.dedup();
    let column = |id: HostId| hosts.iter().position(|other| *other == id).unwrap_or(0);
    let mut nodes: Vec<Node> = all
        .iter()
        .enumerate()
        .map(|(at, node)| Node { column: column(node.host()), ..declared(at, node) })
        .collect();
    let live: Vec<&NodeAnalysis<'_>> = live.iter().flat_map(|deployment| &deployment.nodes).collect();
    for (node, one) in nodes.iter_mut().zip(&live) {
        update(node, one, &live);
    }
    for (at, node) in all.iter().enumerate() {
        let AnyNode::Sentinel(set, _) = node else { continue };
        let names: Vec<&str> = model.watches(set).map(|(deployment, ..)| deployment.name.as_str()).collect();
        let is_watched =
            |node: &Node| node.role == Role::Primary && names.contains(&node.deployment.as_str());
        nodes[at].watches = (0..nodes.len()).filter(|other| is_watched(&nodes[*other])).collect();
        nodes[at].detail = format!("watches {}", names.join(", "));
    }
    let mut rows = 0;
    for group in nodes.chunk_by_mut(|a, b| (&a.deployment, a.shard) == (&b.deployment, b.shard)) {
        let (first, mut next) = (rows, BTreeMap::new());
        for node in group {
            node.row = *next.entry(node.column).and_modify(|row| *row += 1).or_insert(first);
            rows = rows.max(node.row + 1);
        }
    }
    let host = |id: &HostId| Host {
        name: &model.host(*id).name,
        address: &model.host(*id).address,
        column: column(*id),
    };
    let zone =
        |ids: &[HostId]| Zone { name: model.host(ids[0]).zone(), hosts: ids.iter().map(host).collect() };
    let zones = hosts.chunk_by(|a, b| model.host(*a).zone() == model.host(*b).zone()).map(zone).collect();
    Graph { name: &model.name, zones, nodes, columns: hosts.len(), rows }
}

/// The node with this index, as the spec has it.
fn declared(at: usize, node: &AnyNode<'_>) -> Node {
    let plain = Node { deployment: node.group(), port: node.node().port, ..Node::default() };
    let deployment = match node {
        AnyNode::Server(deployment, _) => deployment,
        AnyNode::Sentinel(..) => return Node { role: Role::Sentinel, ..plain },
        AnyNode::Memcached(..) => return Node { role: Role::Memcached, ..plain },
    };
    let own = deployment.nodes.iter().position(|other| other.id == *node.id()).unwrap_or(0);
    let (primary, shard) = deployment.topology.place(own);
    Node {
        role: if primary == own { Role::Primary } else { Role::Replica },
        follows: (primary != own).then(|| at - own + primary),
        shard: shard.map(|shard| shard.id.0),
        detail: shard
            .filter(|_| primary == own)
            .map(|shard| format!("slots {}", shard.slots))
            .unwrap_or_default(),
        ..plain
    }
}

/// Replaces what the spec says by what the server reports.
fn update(node: &mut Node, one: &NodeAnalysis<'_>, all: &[&NodeAnalysis<'_>]) {
    node.role = one.node.role();
    node.follows = all.iter().position(|other| one.node.follows(other.node));
    (node.health, node.problem) = match (one.worst_problem(), one.node.error()) {
        (Some(problem), _) => (priority(problem.rule, problem.level), problem.rule.name),
        (None, Some(error)) => (if one.node.is_down() { "critical" } else { "warning" }, error.kind().name()),
        (None, None) if one.node.is_checked() => ("healthy", ""),
        (None, None) => ("warning", "not fully checked"),
    };
    let cluster =
        one.node.server().and_then(|state| cluster_nodes(state.cluster_nodes.as_ref()?.as_ref().ok()?));
    let own = cluster.into_iter().flatten().find(|other| other.is("myself") && !other.slots.is_empty());
    node.detail = own.map(|own| format!("slots {}", Slots(own.slots))).unwrap_or_default();
}
