//! Creates the nodes of non-cluster deployments: one for each entry in the host list.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin, closest_match, quoted_list};

use super::context::Lowering;
use super::per_node;
use crate::spec::variables::{PORT, node_variable};
use crate::spec::{DataDir, HostEntry, NameMap, NodeSpec, Platform, Port, TopologyKind};
use crate::{Host, HostId, NodeId, NodeKind, Topology};

/// A node before its settings are known.
#[derive(Debug, Clone)]
pub(super) struct BareNode {
    pub(super) id: NodeId,
    pub(super) host: HostId,
    pub(super) span: Span,
    pub(super) port: u16,
    /// The spec entry that determines the port.
    pub(super) port_span: Span,
    /// The offset of this node's ports from the deployment's, so that nodes on the same host have different ports.
    pub(super) port_offset: u16,
}

impl BareNode {
    /// The node's data directory: the deployment's, or a subdirectory of it if the node's name includes a port. In a
    /// container it is always a subdirectory, because the volume itself may belong to root. A plain file has only
    /// the paths that the spec names, and so has a path with `${port}`.
    fn data_dir(&self, data_dir: &Spanned<DataDir>, host: &Host, platform: Platform) -> Spanned<String> {
        let is_only_node = self.id.0 == host.name.value && !platform.has_containers();
        if platform.has_plain_files() || is_only_node || data_dir.0.contains(PORT) {
            return data_dir.clone().map(|dir| dir.0);
        }
        data_dir.as_ref().map(|dir| format!("{}/{}", dir.0.trim_end_matches('/'), self.id))
    }
}

/// Creates a node for each entry of `hosts`. The entries of a host that have no port get consecutive ones.
pub(super) fn bare_nodes(
    lowering: &mut Lowering<'_>,
    hosts: &[Spanned<String>],
    port: Option<Spanned<Port>>,
    default_port: u16,
    specs: &NameMap<NodeSpec>,
) -> Vec<BareNode> {
    let base = port.map_or(default_port, |port| port.value.0);
    let mut nodes_per_host = BTreeMap::new();
    for host in hosts {
        *nodes_per_host.entry(HostEntry::parse(host).name()).or_insert(0_usize) += 1;
    }

    let mut ports_by_host = BTreeMap::new();
    let mut bare_nodes = Vec::new();
    for host in hosts {
        let id = lowering.resolve_host(host);
        let entry = HostEntry::parse(host);
        let host_name = entry.name();
        let (taken, candidates) =
            ports_by_host.entry(host_name.clone()).or_insert((BTreeSet::new(), base..=u16::MAX));
        let port_offset = u16::try_from(taken.len()).unwrap_or(u16::MAX);
        let Some(assigned_port) = entry.port.or_else(|| candidates.find(|port| !taken.contains(port))) else {
            let title = format!("there is no port left for node {} on `{host_name}`", taken.len() + 1);
            lowering
                .diagnostics
                .push(Diagnostic::new(builtin::INVALID_FIELD, host.span, title).help("lower `port`"));
            continue;
        };
        if !taken.insert(assigned_port) {
            lowering.diagnostics.push(repeated_entry(host));
            continue;
        }

        // A node is named after its host, plus the assigned port if the host has several. `nodes.NAME.port` cannot be
        // part of the name, because it is looked up by that name.
        let is_only_node = nodes_per_host.get(&host_name) == Some(&1);
        let name = if is_only_node { host_name.into_owned() } else { format!("{host_name}-{assigned_port}") };
        let listed_port = entry.port.map(|port| Spanned::new(Port(port), host.span));
        let node_spec = specs.get(&name);
        let explicit_port = node_spec.and_then(|spec| spec.port);
        let port_span = explicit_port.or(listed_port).or(port).map_or(host.span, |port| port.span);
        let port = explicit_port.map_or(assigned_port, |port| port.value.0);
        if let Some(host_id) = id {
            bare_nodes.push(BareNode {
                id: NodeId(name),
                host: host_id,
                span: host.span,
                port,
                port_span,
                port_offset,
            });
        }
    }
    bare_nodes
}

/// The error for a `HOST:PORT` that an earlier node of its deployment already has.
pub(super) fn repeated_entry(entry: &Spanned<String>) -> Diagnostic {
    Diagnostic::new(
        builtin::INVALID_FIELD,
        entry.span,
        format!("two nodes would listen on `{}`", entry.value),
    )
    .help("give each node of a host its own port")
}

/// The declared data directory of a node: its own `data-dir`, or else the one that follows from the deployment's.
pub(super) fn declared_data_dir(
    bare: &BareNode,
    host: &Host,
    platform: Platform,
    node_specs: &NameMap<NodeSpec>,
    deployment_dir: Option<&Spanned<DataDir>>,
    diagnostics: &mut Diagnostics,
) -> Option<Spanned<String>> {
    let written = match node_specs.get(&bare.id.0).and_then(|node| node.data_dir.clone()) {
        Some(node_dir) => node_dir.map(|dir| dir.0),
        None => bare.data_dir(deployment_dir?, host, platform),
    };
    if node_variable(&written).is_none() {
        return Some(written);
    }
    let dir = written.map(|dir| per_node::variables(bare, host).fill(&dir));
    diagnostics.extend(DataDir::check(dir.as_ref().map(String::as_str)));
    Some(dir)
}

/// Reports an empty list of hosts.
pub(super) fn report_no_hosts(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    hosts: &Spanned<Vec<Spanned<String>>>,
) {
    if hosts.value.is_empty() {
        let title = format!("`{}` has no hosts", name.value);
        lowering.diagnostics.push(
            Diagnostic::new(builtin::INVALID_FIELD, hosts.span, title).help("add hosts").owned_by(name),
        );
    }
}

/// Reports `nodes` entries for nodes that the deployment does not have.
pub(super) fn report_undefined_nodes(
    lowering: &mut Lowering<'_>,
    deployment: &str,
    specs: &NameMap<NodeSpec>,
    names: &[&str],
) {
    if specs.is_empty() {
        return;
    }
    let known: BTreeSet<&str> = names.iter().copied().collect();
    // The names of a range share a span, and one error is enough for them.
    let mut reported = BTreeSet::new();
    for entry in specs.entries() {
        let name = &entry.name;
        if !known.contains(name.as_str()) && reported.insert(name.span) {
            let title = format!("`{deployment}` has no node `{}`", name.value);
            let help = match closest_match(name, names.iter().copied()) {
                Some(similar) => format!("did you mean `{similar}`?"),
                None => format!("its nodes are {}", quoted_list(names)),
            };
            let diagnostic =
                Diagnostic::new(builtin::UNDEFINED_NODE, name.span, title).help(help).owned_by(deployment);
            lowering.diagnostics.push(diagnostic);
        }
    }
}

pub(super) const DEFAULT_PORT: u16 = NodeKind::Server.default_port();

/// The nodes of a deployment and how they relate.
pub(super) struct NodeLayout {
    pub(super) bare_nodes: Vec<BareNode>,
    pub(super) topology: Topology,
    /// Whether every listed host is defined.
    pub(super) all_nodes_resolved: bool,
}

/// Returns `field`, and reports it if it is missing.
pub(super) fn require_key<'s, T>(
    lowering: &mut Lowering<'_>,
    field: Option<&'s Spanned<T>>,
    key: &str,
    name: &Spanned<String>,
    topology: Spanned<TopologyKind>,
) -> Option<&'s Spanned<T>> {
    // A default topology has the span of the name.
    let is_default_topology = topology.span == name.span;
    // With neither a topology nor a version, the name is more likely misspelled. One error is enough for that.
    let is_stray = is_default_topology && !lowering.may_be_written(name, "version");
    if field.is_none() && !lowering.may_be_written(name, key) && !is_stray {
        let title = format!("`{}` needs `{key}` with `topology = \"{}\"`", name.value, topology.value.name());
        let mut diagnostic = Diagnostic::new(builtin::MISSING_KEY, name.span, title);
        if !is_default_topology {
            diagnostic = diagnostic.related(topology.span, "the topology is set here");
        }
        lowering.diagnostics.push(
            diagnostic
                .help(match key {
                    "hosts" => super::hosts::HOSTS_HELP.to_owned(),
                    "initial-primary" => {
                        "add `initial-primary = \"a\"` and `replicas = [\"b\", \"c\"]`, with addresses or names from `[hosts]`".to_owned()
                    }
                    "shards" => "add `shards = 3`, and `replicas = 1` for a replica of each".to_owned(),
                    _ => format!("add `{key}`"),
                })
                .owned_by(name),
        );
    }
    field
}
