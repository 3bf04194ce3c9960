//! The measured nodes of one deployment, and their roles.

use cachewright_live::{Link, ObservedSet, Role, SetMember};
use cachewright_model::peers::Endpoint;
use cachewright_model::{NodeKind, Topology, sentinels_dir};

use crate::MeasuredNode;

pub(crate) struct MeasuredSet<'a> {
    pub(crate) nodes: &'a [MeasuredNode<'a>],
    pub(crate) observed: ObservedSet<'a>,
}

impl<'a> MeasuredSet<'a> {
    /// `all` includes the sentinels that monitor `nodes`, if they were measured.
    pub(crate) fn new(nodes: &'a [MeasuredNode<'a>], all: &[MeasuredNode<'_>]) -> Self {
        let topology =
            nodes.first().and_then(MeasuredNode::deployment).map(|deployment| &deployment.topology);
        let members = nodes.iter().map(|node| SetMember {
            name: node.name.clone(),
            endpoint: node.endpoint.clone(),
            observed: node.observed(),
            is_initial_primary: node
                .spec_node
                .is_some_and(|node| node.deployment.is_initial_primary(node.node)),
        });
        let mut observed = ObservedSet::new(members.collect());
        if let Some(Topology::Sentinel { monitor, .. }) = topology {
            let group = sentinels_dir(&monitor.sentinel_set);
            for sentinel in all.iter().filter(|node| node.group_name == group) {
                if let Some(monitored) =
                    sentinel.observed().and_then(|state| state.monitor(&monitor.master_name))
                {
                    observed.add_vote(&sentinel.endpoint, &monitored.primary);
                }
            }
        }
        MeasuredSet { nodes, observed }
    }

    /// Whether all nodes of a deployment in the spec were selected.
    pub(crate) fn is_complete(&self) -> bool {
        let deployment = self.nodes.first().and_then(MeasuredNode::deployment);
        deployment.is_some_and(|deployment| deployment.nodes.len() == self.nodes.len())
    }

    /// How many sentinels name the same primary for `master_name` as this one, including itself.
    pub(crate) fn sentinels_that_agree_with(&self, sentinel: &MeasuredNode<'_>, master_name: &str) -> usize {
        let named = |node: &MeasuredNode<'_>| Some(node.observed()?.monitor(master_name)?.primary.address());
        let Some(address) = named(sentinel) else { return 0 };
        let address = sentinel.endpoint.seen_from_outside(address);
        let primary = Endpoint::at(NodeKind::Server, &address.host, vec![address.port]);
        let agrees = |other: &&MeasuredNode<'_>| {
            named(other).is_some_and(|address| primary.is_at(&other.endpoint, &address))
        };
        self.nodes.iter().filter(agrees).count()
    }

    /// `None` unless it is a replica that answered.
    pub(crate) fn link(&self, node: &MeasuredNode<'_>) -> Option<Link> {
        self.observed.role(&node.name)?.link()
    }

    /// The node from which a replica gets its writes right now.
    pub(crate) fn primary_of(&self, replica: &MeasuredNode<'_>) -> Option<&'a MeasuredNode<'a>> {
        match self.observed.role(&replica.name)? {
            Role::Replica { primary: Some(name), link: Link::Up | Link::Lagging } => {
                self.nodes.iter().find(|node| node.name == name)
            }
            _ => None,
        }
    }
}

/// For each node, the index of a replica that is in sync with it. The nodes of a deployment must be consecutive.
pub(crate) fn synced_replicas(nodes: &[MeasuredNode<'_>]) -> Vec<Option<usize>> {
    let mut replicas = vec![None; nodes.len()];
    let mut start = 0;
    for group in nodes.chunk_by(|a, b| a.group_name == b.group_name) {
        let set = MeasuredSet::new(group, nodes);
        for (index, replica) in group.iter().enumerate() {
            if let Some(Role::Replica { primary: Some(name), link: Link::Up }) =
                set.observed.role(&replica.name)
                && let Some(primary) = group.iter().position(|node| node.name == name)
            {
                replicas[start + primary].get_or_insert(start + index);
            }
        }
        start += group.len();
    }
    replicas
}
