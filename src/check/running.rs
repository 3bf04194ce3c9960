//! Helpers for rules about several servers: faults that they share, their machines, and who watches them.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::diagnostic::{At, Span, listed};
use crate::model::{Deployment, HostId, Model, Node, Running, SentinelSet, Servers, Topology};
use crate::servers::text::sysctl::dotted;
use crate::servers::value::{FileProblem, file_rules, tls_problem};
use crate::spec::Purpose;

/// Servers that share a fault, by the place where they have it from.
pub(super) fn faults<'m>(
    servers: Servers<'m>,
    place: impl Fn(&Running<'m>) -> Option<Span>,
) -> BTreeMap<Span, Vec<Running<'m>>> {
    let mut faults: BTreeMap<Span, Vec<Running<'m>>> = BTreeMap::new();
    for running in Running::each(servers) {
        if let Some(place) = place(&running) {
            faults.entry(place).or_default().push(running);
        }
    }
    faults
}

/// Servers of which something is true.
pub(super) fn those<'m>(servers: Servers<'m>, question: impl Fn(&Running<'m>) -> bool) -> Vec<Running<'m>> {
    Running::each(servers).filter(question).collect()
}

/// What stops the servers, each with the first node that it stops.
pub(super) fn file_problems(servers: Servers<'_>) -> BTreeMap<FileProblem, &Node> {
    first_of_each(servers, |running| file_rules(running, servers.target))
}

/// What TLS lacks, each with the first node that it stops.
pub(super) fn tls_problems(servers: Servers<'_>) -> BTreeMap<FileProblem, &Node> {
    first_of_each(servers, |running| tls_problem(running, servers.target))
}

fn first_of_each<'m, P: IntoIterator<Item = FileProblem>>(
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

/// Servers in words: the deployment where it is all of them, else their names, or how many they are.
pub(super) fn whose(running: &[Running<'_>]) -> String {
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

/// What a deployment is declared to be for, where losing data is losing them for good.
pub(super) fn kept_data(deployment: &Deployment) -> Option<At<Purpose>> {
    deployment.spec.purpose.filter(|purpose| purpose.value != Purpose::Cache)
}

/// Nodes that hold copies of each other's data, the first day's primary first.
pub(super) fn copies(deployment: &Deployment) -> Vec<Vec<Running<'_>>> {
    let servers = Servers::of_deployment(deployment);
    let running = |at: &usize| servers.nodes.get(*at).map(|node| servers.on(node));
    match &deployment.topology {
        Topology::Standalone => Running::each(servers).map(|running| vec![running]).collect(),
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            let others = (0..servers.nodes.len()).filter(|at| at != primary);
            vec![std::iter::once(*primary).chain(others).filter_map(|at| running(&at)).collect()]
        }
        Topology::Cluster { shards } => {
            let nodes = |shard: &crate::model::Shard| {
                std::iter::once(&shard.primary).chain(&shard.replicas).filter_map(running).collect()
            };
            shards.iter().map(nodes).collect()
        }
    }
}

/// The servers and sentinels of each machine, sorted out when they are first asked for.
pub(super) struct Machines<'m> {
    model: &'m Model,
    running: OnceCell<BTreeMap<&'m str, Vec<Running<'m>>>>,
}

impl<'m> Machines<'m> {
    pub(super) fn of(model: &'m Model) -> Self {
        Machines { model, running: OnceCell::new() }
    }

    /// What runs on the machine that a host is.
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

/// A kernel setting that a host declares: where, and its value.
pub(super) fn kernel_setting<'m>(model: &'m Model, host: HostId, name: &str) -> Option<&'m At<String>> {
    let sysctl = model.host(host).spec.sysctl.as_ref()?;
    sysctl.value.0.iter().rev().find(|(key, _)| dotted(&key.value) == name).map(|(_, value)| value)
}

/// The deployments of some servers, each once, in words.
pub(super) fn deployments_of<'r, 'm: 'r>(running: impl Iterator<Item = &'r Running<'m>>) -> Vec<&'m str> {
    let mut names: Vec<&str> = running.map(|running| running.servers.name.value.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// The machine whose file system a host uses: the same one for all loopback addresses.
pub(super) fn file_machine(model: &Model, host: HostId) -> &str {
    if model.host(host).is_loopback() { "localhost" } else { model.machine(host) }
}

/// The set of sentinels that watches a deployment, if all of its sentinels could be resolved.
pub(super) fn watching<'m>(model: &'m Model, name: &str) -> Option<&'m SentinelSet> {
    let at = model.sentinels.binary_search_by(|set| set.name.value.as_str().cmp(name)).ok()?;
    let set = model.sentinels.get(at)?;
    let hosts = set.spec.hosts.as_ref()?;
    (set.nodes.len() == hosts.value.len()).then_some(set)
}
