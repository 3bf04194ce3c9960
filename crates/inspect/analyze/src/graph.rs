//! Draws the topology. This file computes the layout; the templates in `templates/graph/` produce the output.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::escape;
use cachewright_diagnostic::output::table::{truncate, truncate_middle};
use cachewright_model::{AnyNode, HostId, Model, NodeKind};
use cachewright_render::environment;
use minijinja::value::Serde;
use serde::Serialize;

use crate::report::priority_label;
use crate::{Analysis, NodeAnalysis};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum GraphFormat {
    /// For a `mermaid` code block on GitHub or GitLab
    Mermaid,
    /// One file for light and dark pages
    Svg,
}

/// A grid with a column for each host. Each deployment or shard takes one or more rows.
#[derive(Serialize)]
struct Graph<'m> {
    name: &'m str,
    zones: Vec<GraphZone<'m>>,
    nodes: Vec<GraphNode>,
    /// For each column, the indexes of its nodes.
    columns: Vec<Vec<usize>>,
    rows: usize,
}

#[derive(Serialize)]
struct GraphZone<'m> {
    name: Option<&'m str>,
    hosts: Vec<GraphHost<'m>>,
}

#[derive(Serialize)]
struct GraphHost<'m> {
    name: &'m str,
    address: &'m str,
    column: usize,
}

#[derive(Default, Serialize)]
struct GraphNode {
    deployment: String,
    shard: Option<u16>,
    port: u16,
    role: &'static str,
    #[serde(skip)]
    is_primary: bool,
    /// The hash slots of a cluster primary, or the deployments that a sentinel monitors.
    detail: String,
    /// `healthy`, `warning`, `critical`, or empty if it was not queried.
    health: &'static str,
    /// The name of its worst problem.
    problem: &'static str,
    /// For a replica, the index of its primary.
    follows: Option<usize>,
    /// For a sentinel, the indexes of the primaries that it monitors.
    watches: Vec<usize>,
    column: usize,
    row: usize,
}

/// Draws a model. `live` has the results for all its nodes, or is empty.
pub fn draw(model: &Model, live: &[Analysis<'_>], format: GraphFormat) -> String {
    render(&graph(model, live), format)
}

/// Draws running servers, with a column for each host that they were read at.
pub fn draw_without_spec(live: &[Analysis<'_>], format: GraphFormat) -> String {
    let all: Vec<&NodeAnalysis<'_>> = live.iter().flat_map(|deployment| &deployment.nodes).collect();
    let mut hosts: Vec<&str> =
        all.iter().map(|analysis| analysis.node.connection.address.host.as_str()).collect();
    hosts.sort_unstable();
    hosts.dedup();

    let mut nodes = Vec::new();
    for analysis in &all {
        let measured = analysis.node;
        let address = &measured.connection.address;
        let identity = measured.last_reading.state.identity();
        let mut node = GraphNode {
            // Without a spec, there is no deployment name to show.
            deployment: identity.map_or_default(|identity| identity.engine.to_string()),
            port: address.port,
            column: hosts.iter().position(|host| *host == address.host).unwrap_or(0),
            ..GraphNode::default()
        };
        apply_live_state(&mut node, analysis, &all);
        node.watches = (0..all.len())
            .filter(|other| analysis.monitored.iter().any(|primary| primary.is(all[*other].node)))
            .collect();
        if measured.is_sentinel() {
            let names: Vec<&str> = measured.monitors().map(|(name, _)| name.as_str()).collect();
            node.detail = format!("watches {}", names.join(", "));
        }
        nodes.push(node);
    }

    let mut rows = 0;
    let mut start = 0;
    for deployment in live {
        rows = assign_rows(&mut nodes[start..start + deployment.nodes.len()], rows);
        start += deployment.nodes.len();
    }

    let columns = by_column(&nodes, hosts.len());
    let hosts = hosts.into_iter().enumerate().map(|(column, name)| GraphHost { name, address: "", column });
    let zones = vec![GraphZone { name: None, hosts: hosts.collect() }];
    let name = live.first().map_or("", |deployment| deployment.name);
    render(&Graph { name, zones, nodes, columns, rows }, format)
}

fn by_column(nodes: &[GraphNode], count: usize) -> Vec<Vec<usize>> {
    let mut columns = vec![Vec::new(); count];
    for (index, node) in nodes.iter().enumerate() {
        columns[node.column].push(index);
    }
    columns
}

/// Stacks the nodes of each column, from the row `first` on. Returns the first row that stays free.
fn assign_rows(group: &mut [GraphNode], first: usize) -> usize {
    let mut rows = first;
    let mut last_row_by_column = BTreeMap::new();
    for node in group {
        node.row = *last_row_by_column.entry(node.column).and_modify(|row| *row += 1).or_insert(first);
        rows = rows.max(node.row + 1);
    }
    rows
}

fn render(graph: &Graph<'_>, format: GraphFormat) -> String {
    let template = match format {
        GraphFormat::Mermaid => include_str!("../../../../templates/graph/mermaid.j2"),
        GraphFormat::Svg => include_str!("../../../../templates/graph/svg.j2"),
    };
    let drawn = environment().and_then(|mut environment| {
        environment.add_filter("fit", truncate);
        environment.add_filter("fit_name", truncate_middle);
        environment.add_filter("xml", escape::xml);
        environment.add_filter("mermaid", escape::mermaid);
        environment.render_str(template, Serde(graph))
    });
    // Only built-in templates are used, and tests render them.
    drawn.unwrap_or_else(|error| error.to_string())
}

/// Lays out the nodes of a spec, with the hosts grouped by zone.
fn graph<'m>(model: &'m Model, live: &[Analysis<'_>]) -> Graph<'m> {
    let all: Vec<AnyNode<'_>> = AnyNode::all(model).collect();
    let mut hosts: Vec<HostId> = all.iter().map(|node| node.host()).collect();
    hosts.sort_by_key(|id| (model.host(*id).zone(), *id));
    hosts.dedup();
    let columns: BTreeMap<HostId, usize> = hosts.iter().copied().zip(0..).collect();
    let column = |id: HostId| columns[&id];

    let mut nodes: Vec<GraphNode> = all
        .iter()
        .enumerate()
        .map(|(index, node)| GraphNode { column: column(node.host()), ..node_from_spec(index, node) })
        .collect();
    let live: Vec<&NodeAnalysis<'_>> = live.iter().flat_map(|deployment| &deployment.nodes).collect();
    for (node, analysis) in nodes.iter_mut().zip(&live) {
        apply_live_state(node, analysis, &live);
    }
    link_sentinels(model, &all, &mut nodes);

    let mut rows = 0;
    for group in nodes.chunk_by_mut(|a, b| (&a.deployment, a.shard) == (&b.deployment, b.shard)) {
        rows = assign_rows(group, rows);
    }

    let mut zones = Vec::new();
    for ids in hosts.chunk_by(|a, b| model.host(*a).zone() == model.host(*b).zone()) {
        let zone_hosts = ids.iter().map(|&id| {
            let host = model.host(id);
            GraphHost { name: &host.name, address: &host.address, column: column(id) }
        });
        zones.push(GraphZone { name: model.host(ids[0]).zone(), hosts: zone_hosts.collect() });
    }
    Graph { name: &model.name, zones, columns: by_column(&nodes, hosts.len()), nodes, rows }
}

/// Points each sentinel at the primaries that it monitors. `spec_nodes` and `nodes` have the same indexes.
fn link_sentinels(model: &Model, spec_nodes: &[AnyNode<'_>], nodes: &mut [GraphNode]) {
    for (index, node) in spec_nodes.iter().enumerate() {
        if !node.deployment.is_sentinel() {
            continue;
        }
        let names: Vec<&str> = model
            .monitored_deployments(node.deployment)
            .map(|(deployment, ..)| deployment.name.as_str())
            .collect();
        let watched: BTreeSet<&str> = names.iter().copied().collect();
        nodes[index].watches = (0..nodes.len())
            .filter(|&other| nodes[other].is_primary && watched.contains(nodes[other].deployment.as_str()))
            .collect();
        nodes[index].detail = format!("watches {}", names.join(", "));
    }
}

/// A node with the role and the slots that the spec declares. `index` is its position among all nodes.
fn node_from_spec(index: usize, node: &AnyNode<'_>) -> GraphNode {
    let base = GraphNode { deployment: node.group_dir(), port: node.first_port(), ..GraphNode::default() };
    let deployment = node.deployment;
    match deployment.kind {
        NodeKind::Server => {}
        NodeKind::Sentinel => return GraphNode { role: "sentinel", ..base },
        NodeKind::Memcached => return GraphNode { role: "memcached", ..base },
    }
    let position = deployment.nodes.element_offset(node.node).unwrap_or(0);
    let (primary, shard) = deployment.topology.primary_and_shard(position);
    GraphNode {
        role: if primary == position { "primary" } else { "replica" },
        is_primary: primary == position,
        follows: (primary != position).then(|| index - position + primary),
        shard: shard.map(|shard| shard.id.0),
        detail: match shard {
            Some(shard) if primary == position => format!("slots {}", shard.slots),
            _ => String::new(),
        },
        ..base
    }
}

/// Overrides the declared role and slots with the live ones, and sets the health.
fn apply_live_state(node: &mut GraphNode, analysis: &NodeAnalysis<'_>, all: &[&NodeAnalysis<'_>]) {
    node.role = analysis.node.role_name();
    node.is_primary = analysis.node.is_primary();
    node.follows = analysis.primary.and_then(|primary| all.iter().position(|other| other.node.is(primary)));
    (node.health, node.problem) = match (analysis.worst_problem(), analysis.node.error()) {
        (Some(problem), _) => (priority_label(problem.rule, problem.level), problem.rule.name),
        (None, Some(error)) => {
            (if analysis.node.is_down() { "critical" } else { "warning" }, error.kind().name())
        }
        (None, None) if analysis.is_fully_checked() => ("healthy", ""),
        (None, None) => ("warning", "not fully checked"),
    };
    let myself = analysis.node.own_cluster_line();
    node.detail = match myself {
        Some(myself) if !myself.slots.0.is_empty() => format!("slots {}", myself.slots),
        _ => String::new(),
    };
}
