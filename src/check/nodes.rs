//! Helpers for rules that select, group and describe nodes.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::diagnostic::{At, Span, listed};
use crate::model::{Deployment, HostId, Model, Node, Running, SentinelSet, Servers, Topology};
use crate::servers::text::sysctl::dotted;
use crate::servers::value::{FileProblem, file_rules, tls_problem};
use crate::spec::Purpose;

/// Groups the nodes that violate a rule by the span that causes it, so that one line gives one diagnostic. No group is
/// empty.
pub(super) fn group_by_span<'m>(
    servers: Servers<'m>,
    violation_span: impl Fn(&Running<'m>) -> Option<Span>,
) -> BTreeMap<Span, Vec<Running<'m>>> {
    let mut groups: BTreeMap<Span, Vec<Running<'m>>> = BTreeMap::new();
    for running in Running::each(servers) {
        if let Some(span) = violation_span(&running) {
            groups.entry(span).or_default().push(running);
        }
    }
    groups
}

pub(super) fn matching_nodes<'m>(
    servers: Servers<'m>,
    predicate: impl Fn(&Running<'m>) -> bool,
) -> Vec<Running<'m>> {
    Running::each(servers).filter(predicate).collect()
}

/// Combinations of settings that prevent a start, each with the first affected node.
pub(super) fn file_problems(servers: Servers<'_>) -> BTreeMap<FileProblem, &Node> {
    first_node_per_problem(servers, |running| file_rules(running, servers.target))
}

/// Missing TLS settings, each with the first affected node.
pub(super) fn tls_problems(servers: Servers<'_>) -> BTreeMap<FileProblem, &Node> {
    first_node_per_problem(servers, |running| tls_problem(running, servers.target))
}

fn first_node_per_problem<'m, P: IntoIterator<Item = FileProblem>>(
    servers: Servers<'m>,
    problems: impl Fn(&Running<'m>) -> P,
) -> BTreeMap<FileProblem, &'m Node> {
    let mut first = BTreeMap::new();
    for running in Running::each(servers) {
        for problem in problems(&running) {
            first.entry(problem).or_insert(running.node);
        }
    }
    first
}

/// Names nodes for a message: the deployment if all its nodes are meant, else up to three names, else a count.
pub(super) fn describe_nodes(running: &[Running<'_>]) -> String {
    let Some(first) = running.first() else { return String::new() };
    let servers = first.servers;
    if running.len() == servers.nodes.len() {
        return servers.to_string();
    }
    if running.len() > 3 {
        return format!("{} nodes of {servers}", running.len());
    }
    let names: Vec<&str> = running.iter().map(|running| running.node.id.0.as_str()).collect();
    format!("{} of {servers}", listed(&names))
}

/// The declared purpose, if it is one whose data cannot be recomputed: a store or a queue.
pub(super) fn durable_purpose(deployment: &Deployment) -> Option<At<Purpose>> {
    deployment.spec.purpose.filter(|purpose| purpose.value != Purpose::Cache)
}

/// Nodes that hold copies of each other's data, starting with the initial primary.
pub(super) fn replica_sets(deployment: &Deployment) -> Vec<Vec<Running<'_>>> {
    let servers = Servers::of_deployment(deployment);
    let running = |index: &usize| servers.nodes.get(*index).map(|node| servers.on(node));
    match &deployment.topology {
        Topology::Standalone => Running::each(servers).map(|running| vec![running]).collect(),
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            let others = (0..servers.nodes.len()).filter(|index| index != primary);
            vec![std::iter::once(*primary).chain(others).filter_map(|index| running(&index)).collect()]
        }
        Topology::Cluster { shards } => {
            let nodes = |shard: &crate::model::Shard| {
                std::iter::once(&shard.primary).chain(&shard.replicas).filter_map(running).collect()
            };
            shards.iter().map(nodes).collect()
        }
    }
}

/// The servers and sentinels of each machine, indexed on first use.
pub(super) struct ServersByMachine<'m> {
    model: &'m Model,
    running: OnceCell<BTreeMap<&'m str, Vec<Running<'m>>>>,
}

impl<'m> ServersByMachine<'m> {
    pub(super) fn new(model: &'m Model) -> Self {
        ServersByMachine { model, running: OnceCell::new() }
    }

    /// Includes the nodes of other hosts with the same address.
    pub(super) fn on(&self, host: HostId) -> &[Running<'m>] {
        let running = self.running.get_or_init(|| {
            let mut machines: BTreeMap<&str, Vec<Running<'_>>> = BTreeMap::new();
            for running in Servers::all(self.model).flat_map(Running::each) {
                machines.entry(self.model.machine(running.node.host)).or_default().push(running);
            }
            machines
        });
        running.get(self.model.machine(host)).map_or(&[], Vec::as_slice)
    }
}

/// The value of a sysctl that a host declares.
pub(super) fn kernel_setting<'m>(model: &'m Model, host: HostId, name: &str) -> Option<&'m At<String>> {
    let sysctl = model.host(host).spec.sysctl.as_ref()?;
    sysctl.value.0.iter().rev().find(|(key, _)| dotted(&key.value) == name).map(|(_, value)| value)
}

/// Sorted, without duplicates.
pub(super) fn deployment_names<'r, 'm: 'r>(running: impl Iterator<Item = &'r Running<'m>>) -> Vec<&'m str> {
    let mut names: Vec<&str> = running.map(|running| running.servers.name.value.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// The machine whose file system a host uses: the same one for all loopback addresses.
pub(super) fn filesystem_id(model: &Model, host: HostId) -> &str {
    if model.host(host).is_loopback() { "localhost" } else { model.machine(host) }
}

/// The set of sentinels that watches a deployment, if all of its sentinels could be resolved.
pub(super) fn sentinel_set<'m>(model: &'m Model, name: &str) -> Option<&'m SentinelSet> {
    let index = model.sentinels.binary_search_by(|set| set.name.value.as_str().cmp(name)).ok()?;
    let set = model.sentinels.get(index)?;
    let hosts = set.spec.hosts.as_ref()?;
    (set.nodes.len() == hosts.value.len()).then_some(set)
}
