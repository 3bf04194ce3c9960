//! Which nodes run on the same machine.

use std::collections::BTreeSet;

use cachewright_model::is_loopback;
use cachewright_model::spec::Survives;

use crate::{MeasuredNode, MeasuredSet};

/// The names and addresses of each node's machine, by its index in [`MeasuredSet::all`]. Empty where none is known.
pub(super) struct Hosts(Vec<BTreeSet<String>>);

impl Hosts {
    pub(super) fn new(set: &MeasuredSet<'_>) -> Self {
        Hosts(set.all.iter().map(|node| names_of_host(set, node)).collect())
    }

    pub(super) fn name(&self, node: usize) -> Option<&str> {
        self.0[node].first().map(String::as_str)
    }

    /// The nodes on the host of `node`, including itself. Empty if that host is unknown.
    pub(super) fn beside(&self, node: usize) -> BTreeSet<usize> {
        (0..self.0.len()).filter(|other| !self.0[*other].is_disjoint(&self.0[node])).collect()
    }
}

/// Without a spec, the address in `--url` may be a name or loopback. So those at which peers know the node count too.
fn names_of_host(set: &MeasuredSet<'_>, node: &MeasuredNode<'_>) -> BTreeSet<String> {
    if let Some(host) = node.place.failure_domain(Survives::Host) {
        return BTreeSet::from([host.to_owned()]);
    }
    let mut names: BTreeSet<String> = node.endpoint.addresses.iter().cloned().collect();
    names.extend(node.own_cluster_line().map(|line| line.host.clone()));
    for view in &set.sentinel_views {
        let monitored = view.monitored;
        let instances = monitored.replicas().chain(monitored.sentinels()).chain([&monitored.primary]);
        names.extend(
            instances
                .filter(|instance| set.refers_to(view.sentinel, instance, node))
                .map(|instance| instance.host.clone()),
        );
    }
    names.retain(|name| !name.is_empty() && !is_loopback(name));
    names
}
