//! Clusters: shards and their nodes, placed by [`crate::placement`].
//!
//! A *pin* is an entry in the spec that fixes where a node runs, so that placement does not move it.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};

use super::context::Lowering;
use super::nodes::{BareNode, DEFAULT_PORT, NodeLayout, repeated_entry, report_no_hosts, require_key};
use crate::placement::{Placement, PlacementHost, PlacementProblem, PlacementRequest};
use crate::spec::{DeploymentSpec, HostEntry, Replicas, Survives, TopologyKind};
use crate::{HostId, NodeId, Shard, ShardId, Topology, placement};

/// Places the nodes of a cluster on its hosts. Returns `None` if a mistake in the spec prevents that.
pub(super) fn place(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    spec: &DeploymentSpec,
    topology: Spanned<TopologyKind>,
) -> Option<NodeLayout> {
    // Each key is checked before any `?`, so that one run reports all mistakes.
    let hosts = require_key(lowering, spec.hosts.as_ref(), "hosts", name, topology);
    let shards = require_key(lowering, spec.shards.as_ref(), "shards", name, topology);
    let replicas = replicas(lowering, spec, name);
    let hosts = hosts?;
    // Every host is looked up, even after an undefined one, so that all of them count as used.
    let host_ids: Vec<_> = hosts.iter().map(|host| lowering.resolve_host(host)).collect();
    report_no_hosts(lowering, name, hosts);
    // An undefined host would shift every node, so nothing is placed.
    let host_ids: Vec<HostId> = host_ids.into_iter().collect::<Option<_>>()?;
    if host_ids.is_empty() {
        return None;
    }
    let shards =
        u16::try_from(shards?.value).ok().filter(|shards| (1..=placement::MAX_SHARDS).contains(shards))?;

    let placement_hosts: Vec<PlacementHost<'_>> = hosts
        .iter()
        .zip(&host_ids)
        .map(|(entry, id)| {
            let host = &lowering.hosts[id.0];
            PlacementHost {
                id: *id,
                name: &host.name.value,
                address: &host.address.value,
                zone: host.zone(),
                port: HostEntry::parse(entry).port,
            }
        })
        .collect();
    let request = PlacementRequest {
        hosts: &placement_hosts,
        shards,
        replicas: replicas?,
        base_port: spec.port.map_or(DEFAULT_PORT, |port| port.value.0),
        pins: &spec.pins,
    };
    let placement = placement::place(&request);

    let names: Vec<&str> = placement_hosts.iter().map(|host| host.name).collect();
    // Nodes of a shard may share a machine with `survives = "nothing"`. An unreadable `survives` may have meant that.
    let colocation_allowed = lowering.survives_unreadable(name, spec)
        || spec.survives.is_some_and(|survives| survives.value == Survives::Nothing);
    for problem in &placement.problems {
        // Zones matter only with `survives`, which has its own rule.
        let reported_by_rule = matches!(problem, PlacementProblem::SharedZone { .. });
        let is_allowed = colocation_allowed && matches!(problem, PlacementProblem::SharedMachine { .. });
        if !reported_by_rule && !is_allowed {
            lowering.diagnostics.extend(problem.diagnostic(name, hosts.span, &names));
        }
    }
    if placement.nodes.is_empty() {
        return None;
    }
    if let Some(error) = check_listed_ports(hosts, &placement_hosts, &placement) {
        lowering.diagnostics.push(error.owned_by(name));
        return None;
    }
    let base_port = Spanned::new(request.base_port, spec.port.map_or(hosts.span, |port| port.span));
    Some(node_layout(&placement, &hosts.value, &placement_hosts, base_port))
}

/// A list of hosts with ports is the list of the nodes. Otherwise, some nodes would get ports that nobody has asked for.
fn check_listed_ports(
    entries: &Spanned<Vec<Spanned<String>>>,
    hosts: &[PlacementHost<'_>],
    placement: &Placement,
) -> Option<Diagnostic> {
    let node_count = placement.nodes.len();
    if hosts.len() != node_count && hosts.iter().any(|host| host.port.is_some()) {
        let title =
            format!("`shards` and `replicas` make {node_count} nodes, but `hosts` lists {}", hosts.len());
        let help = "list each node as `HOST:PORT`; or list hosts without ports, whose nodes then count up from `port`";
        return Some(Diagnostic::new(builtin::INVALID_FIELD, entries.span, title).help(help));
    }
    let placed: BTreeSet<_> = placement.nodes.iter().map(|node| (node.host, node.port)).collect();
    let mut seen = BTreeSet::new();
    for (entry, host) in entries.iter().zip(hosts) {
        let Some(port) = host.port else { continue };
        if !seen.insert((host.id, port)) {
            return Some(repeated_entry(entry));
        }
        if !placed.contains(&(host.id, port)) {
            let title = format!("the pins leave no node for `{}`", entry.value);
            let help = "run `cachewright place SPEC -o PINS`, which drops the pins of nodes that are no longer listed";
            return Some(Diagnostic::new(builtin::INVALID_FIELD, entry.span, title).help(help));
        }
    }
    None
}

/// The number of replicas of each shard. `None` if `replicas` is invalid.
fn replicas(lowering: &mut Lowering<'_>, spec: &DeploymentSpec, name: &Spanned<String>) -> Option<u16> {
    match &spec.replicas {
        // The key is written but could not be decoded, which has its own error.
        None if lowering.has_raw_key(name, "replicas") => None,
        None => Some(0),
        Some(Spanned { value: Replicas::PerShard(number), .. }) => Some(*number),
        Some(Spanned { value: Replicas::Hosts(_), span }) => {
            let title = format!("`replicas` of the cluster `{}` must be a number", name.value);
            let diagnostic = Diagnostic::new(builtin::WRONG_TYPE, *span, title);
            lowering.diagnostics.push(
                diagnostic
                    .help(
                        "write how many replicas each shard has, and list the hosts of all nodes in `hosts`",
                    )
                    .owned_by(name),
            );
            None
        }
    }
}

/// Turns a placement into nodes and shards. A node gets the span of its pin, or else of its host in `hosts`.
fn node_layout(
    placement: &Placement,
    entries: &[Spanned<String>],
    hosts: &[PlacementHost<'_>],
    base_port: Spanned<u16>,
) -> NodeLayout {
    let mut listed_ports: BTreeMap<HostId, Vec<Spanned<Option<u16>>>> = BTreeMap::new();
    for (entry, host) in entries.iter().zip(hosts) {
        listed_ports.entry(host.id).or_default().push(Spanned::new(host.port, entry.span));
    }
    let bare_nodes = placement
        .nodes
        .iter()
        .map(|node| {
            let listed = &listed_ports[&node.host];
            let own_entry = (0..=u16::MAX).zip(listed).find(|(_, port)| port.value == Some(node.port));
            let (host_span, port_span, port_offset) = match own_entry {
                Some((position, port)) => (port.span, port.span, position),
                // A pin may predate the deployment's current base port, and be below it.
                None => (listed[0].span, base_port.span, node.port.saturating_sub(base_port.value)),
            };
            let span = node.pin.as_ref().map_or(host_span, |pin| pin.span);
            let port_span = node.pin.as_ref().map_or(port_span, |pin| pin.span);
            BareNode {
                id: NodeId(node.name.clone()),
                host: node.host,
                span,
                port: node.port,
                port_span,
                port_offset,
            }
        })
        .collect();
    let shards = placement
        .shards
        .iter()
        .filter_map(|shard| {
            let (primary, replicas) = shard.nodes.split_first()?;
            let id = ShardId(shard.number);
            Some(Shard {
                id,
                primary: *primary,
                replicas: replicas.to_vec(),
                slots: shard.slots.clone(),
                has_pinned_slots: shard.has_pinned_slots,
            })
        })
        .collect();
    NodeLayout { bare_nodes, topology: Topology::Cluster { shards }, all_nodes_resolved: true }
}
