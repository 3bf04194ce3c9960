//! Helpers for rules that select, group and describe nodes.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::iter::once;

use cachewright_diagnostic::{Span, Spanned, quoted_list};
use cachewright_model::access::Reachability;
use cachewright_model::peers::Peer;
use cachewright_model::spec::Purpose;
use cachewright_model::{Fleet, HostId, Node, Server, ServerSet, Topology};
use cachewright_servers::names::CLUSTER_ENABLED;
use cachewright_servers::text::sysctl::to_dotted_name;
use cachewright_servers::value::{StartupError, file_rules, tls_startup_error};

/// Groups the nodes that violate a rule by the span that causes it, so that one line gives one diagnostic. No group is
/// empty.
pub(super) fn group_by_span<'m>(
    servers: &'m ServerSet,
    violation_span: impl Fn(&Server<'m>) -> Option<Span>,
) -> BTreeMap<Span, Vec<Server<'m>>> {
    let mut groups: BTreeMap<Span, Vec<Server<'m>>> = BTreeMap::new();
    for server in servers.servers() {
        if let Some(span) = violation_span(&server) {
            groups.entry(span).or_default().push(server);
        }
    }
    groups
}

pub(super) fn matching_nodes<'m>(
    servers: &'m ServerSet,
    predicate: impl Fn(&Server<'m>) -> bool,
) -> Vec<Server<'m>> {
    servers.servers().filter(predicate).collect()
}

/// Whether other machines can connect to a node that listens this widely. A container of a Compose project listens on all
/// of its addresses, but only a published port leaves the machine.
pub(super) fn is_reached_by_other_machines(deployment: &ServerSet, listens: Option<Reachability>) -> bool {
    if deployment.platform.is_one_machine() && deployment.published_port.is_none_or(|port| port.is_loopback) {
        return false;
    }
    listens > Some(Reachability::Host)
}

/// Whether any server or sentinel has this setting. Each has about ten links, so this takes far fewer lookups than
/// asking for each link.
pub(super) fn is_set_anywhere(fleet: &Fleet<'_>, name: &str) -> bool {
    let declared = fleet.servers_and_sentinels().flat_map(ServerSet::servers);
    declared.chain(fleet.peers.iter().map(Peer::server)).any(|server| server.setting(name).is_some())
}

/// Combinations of settings that prevent a start, each with the first affected node.
pub(super) fn startup_errors(servers: &ServerSet) -> BTreeMap<StartupError, &Node> {
    first_node_per_error(servers, |server| file_rules(server.config, &servers.target))
}

/// Missing TLS settings, each with the first affected node.
pub(super) fn tls_errors(servers: &ServerSet) -> BTreeMap<StartupError, &Node> {
    first_node_per_error(servers, |server| tls_startup_error(server.config, &servers.target))
}

fn first_node_per_error<'m, P: IntoIterator<Item = StartupError>>(
    servers: &'m ServerSet,
    problems: impl Fn(&Server<'m>) -> P,
) -> BTreeMap<StartupError, &'m Node> {
    let mut first = BTreeMap::new();
    for server in servers.servers() {
        for problem in problems(&server) {
            first.entry(problem).or_insert(server.node);
        }
    }
    first
}

/// Names nodes for a message: the deployment if all its nodes are meant, else up to three names, else a count.
pub(super) fn describe_nodes(nodes: &[Server<'_>]) -> String {
    const MAX_LISTED_NODES: usize = 3;
    let Some(first) = nodes.first() else { return String::new() };
    let servers = first.set;
    if nodes.len() == servers.nodes.len() {
        return servers.to_string();
    }
    if nodes.len() > MAX_LISTED_NODES {
        return format!("{} nodes of {servers}", nodes.len());
    }
    let names: Vec<&str> = nodes.iter().map(|server| server.node.id.0.as_str()).collect();
    format!("{} of {servers}", quoted_list(&names))
}

/// Whether the servers run in cluster mode. A single server's file shows that too, although it shows no shards.
pub(super) fn is_cluster_enabled(deployment: &ServerSet) -> bool {
    // Rules ask this for each node, so it must not go through all of them.
    deployment.in_cluster()
        || deployment.servers().next().is_some_and(|server| server.config.bool_equals(CLUSTER_ENABLED, true))
}

/// The declared purpose, if it is one whose data cannot be recomputed: a store or a queue.
pub(super) fn durable_purpose(deployment: &ServerSet) -> Option<Spanned<Purpose>> {
    deployment.intent.purpose.filter(|purpose| purpose.value != Purpose::Cache)
}

/// Nodes that hold copies of each other's data, starting with the initial primary.
pub(super) fn replica_sets(deployment: &ServerSet) -> Vec<Vec<Server<'_>>> {
    match &deployment.topology {
        Topology::Standalone => deployment.servers().map(|server| vec![server]).collect(),
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            let others = (0..deployment.nodes.len()).filter(|index| index != primary);
            vec![configs_at(deployment, once(*primary).chain(others))]
        }
        Topology::Cluster { shards } => shards
            .iter()
            .map(|shard| configs_at(deployment, once(shard.primary).chain(shard.replicas.iter().copied())))
            .collect(),
    }
}

/// The nodes at these indexes. Skips those that are missing because of an error in the spec.
fn configs_at(deployment: &ServerSet, indexes: impl Iterator<Item = usize>) -> Vec<Server<'_>> {
    indexes.filter_map(|index| deployment.nodes.get(index)).map(|node| deployment.server(node)).collect()
}

/// The servers and sentinels of each machine, indexed on first use.
pub(super) struct ServersByMachine<'m> {
    fleet: &'m Fleet<'m>,
    nodes: OnceCell<BTreeMap<&'m str, Vec<Server<'m>>>>,
}

impl<'m> ServersByMachine<'m> {
    pub(super) fn new(fleet: &'m Fleet<'m>) -> Self {
        ServersByMachine { fleet, nodes: OnceCell::new() }
    }

    /// Includes the nodes of other hosts with the same address.
    pub(super) fn on_host(&self, host: HostId) -> &[Server<'m>] {
        let nodes = self.nodes.get_or_init(|| {
            let mut machines: BTreeMap<&str, Vec<Server<'_>>> = BTreeMap::new();
            for server in self.fleet.servers_and_sentinels().flat_map(ServerSet::servers) {
                machines.entry(self.fleet.machine_address(server.node.host)).or_default().push(server);
            }
            machines
        });
        nodes.get(self.fleet.machine_address(host)).map_or(&[], Vec::as_slice)
    }
}

/// The value of a sysctl that a host declares.
pub(super) fn kernel_setting<'m>(fleet: &Fleet<'m>, host: HostId, name: &str) -> Option<&'m Spanned<String>> {
    let sysctl = fleet.host(host).spec.sysctl.as_ref()?;
    sysctl.value.0.iter().rev().find(|(key, _)| to_dotted_name(&key.value) == name).map(|(_, value)| value)
}

/// The names of the deployments or sentinel sets that the nodes belong to, sorted and without duplicates.
pub(super) fn deployment_names<'r, 'm: 'r>(nodes: impl Iterator<Item = &'r Server<'m>>) -> Vec<&'m str> {
    let mut names: Vec<&str> = nodes.map(|server| server.set.name.value.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// The machine whose file system a host uses: the same one for all loopback addresses.
pub(super) fn filesystem_id<'m>(fleet: &Fleet<'m>, host: HostId) -> &'m str {
    if fleet.host(host).is_loopback() { "localhost" } else { fleet.machine_address(host) }
}

/// The memcached servers on a machine.
pub(super) fn memcached_on_machine<'m>(fleet: &Fleet<'m>, host: HostId) -> impl Iterator<Item = Server<'m>> {
    let address = fleet.machine_address(host);
    let all = fleet.memcached().flat_map(ServerSet::servers);
    all.filter(move |server| fleet.machine_address(server.host()) == address)
}
