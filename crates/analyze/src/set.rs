//! The measured nodes of one deployment, and their roles.

use cachewright_live::{Link, ObservedSet, Role, SetMember};

use crate::MeasuredNode;

pub(crate) struct MeasuredSet<'a> {
    pub(crate) nodes: &'a [MeasuredNode<'a>],
    pub(crate) observed: ObservedSet<'a>,
}

impl<'a> MeasuredSet<'a> {
    pub(crate) fn new(nodes: &'a [MeasuredNode<'a>]) -> Self {
        let member = |node: &'a MeasuredNode<'a>| {
            let mut addresses = node.addresses.clone();
            // Without a spec, its URL may lead through a tunnel, and only the server knows its own ports.
            if node.spec_node.is_none() {
                let listens = node.observed().and_then(|observed| observed.counters.integer("tcp_port"));
                addresses.ports.extend(listens.and_then(|port| u16::try_from(port).ok()));
                let ports =
                    ["tls-port", "replica-announce-port"].map(|name| node.config()?.number::<u16>(name));
                addresses.ports.extend(ports.into_iter().flatten().filter(|port| *port != 0));
            }
            SetMember {
                name: node.name.clone(),
                addresses,
                observed: node.observed(),
                is_initial_primary: false,
            }
        };
        MeasuredSet {
            nodes,
            observed: ObservedSet { members: nodes.iter().map(member).collect(), votes: Vec::new() },
        }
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
        let set = MeasuredSet::new(group);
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
