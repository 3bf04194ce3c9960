//! What a spec or configuration files show about a failover: the nodes and their settings. All nodes run, except for
//! those that a failure takes down.

use cachewright_servers::names::CLUSTER_NODE_TIMEOUT;

use super::{
    Condition, Doubt, Electorate, Evidence, Failover, FailureDomain, Obstacle, ObstacleKind, Watch,
    would_fail_over,
};
use crate::failover::replication_groups;
use crate::{Fleet, Node, Server, ServerSet, Topology};

/// A deployment with its sentinels, whose failover can be simulated. Nodes are numbered: a server has its index in
/// the nodes of its set, and the sentinels have the numbers after the last server.
pub struct ConfiguredSet<'m> {
    deployment: &'m ServerSet,
    /// The sentinel set. `None` if there is none, or if some of its sentinels are unknown.
    sentinels: Option<&'m ServerSet>,
    /// Each initial primary, with its replicas.
    groups: Vec<(usize, Vec<usize>)>,
    /// The `cluster-node-timeout` of each node of a cluster. Each simulation needs those of all primaries.
    node_timeouts: Vec<Result<u64, Doubt>>,
}

/// The [`Evidence`] of a [`ConfiguredSet`] while the hosts of `domain`, if any, are down. A configuration shows no
/// broken connections, so a node notices, is in sync and is reachable whenever it runs.
struct Failure<'s> {
    set: &'s ConfiguredSet<'s>,
    domain: Option<&'s FailureDomain<'s>>,
}

impl<'m> ConfiguredSet<'m> {
    pub fn new(fleet: &Fleet<'m>, deployment: &'m ServerSet) -> Self {
        let sentinels = match &deployment.topology {
            Topology::Sentinel { monitor, .. } => fleet.whole_sentinel_set(&monitor.sentinel_set),
            _ => None,
        };
        let mut node_timeouts = Vec::new();
        if deployment.in_cluster() {
            node_timeouts.extend(deployment.servers().map(|config| number(config, CLUSTER_NODE_TIMEOUT)));
        }
        ConfiguredSet { deployment, sentinels, groups: replication_groups(deployment), node_timeouts }
    }

    /// The initial primaries, in the order of their shards.
    pub fn primaries(&self) -> impl Iterator<Item = usize> {
        self.groups.iter().map(|(primary, _)| *primary)
    }

    /// What happens if `primary` dies. That can be any server, because roles change.
    pub fn failover(&self, primary: usize) -> Failover {
        would_fail_over(&Failure { set: self, domain: None }, primary)
    }

    /// What happens if `primary` dies together with all nodes in `domain`.
    pub fn failover_without(&self, domain: &FailureDomain<'_>, primary: usize) -> Failover {
        would_fail_over(&Failure { set: self, domain: Some(domain) }, primary)
    }

    /// `None` if an error in the spec has left it out.
    fn node(&self, index: usize) -> Option<&'m Node> {
        match index.checked_sub(self.deployment.nodes.len()) {
            None => self.deployment.nodes.get(index),
            Some(index) => self.sentinels?.nodes.get(index),
        }
    }

    /// The initial primary and the replicas of the shard that `server` belongs to.
    fn group_of(&self, server: usize) -> Option<&(usize, Vec<usize>)> {
        self.groups.iter().find(|(primary, replicas)| *primary == server || replicas.contains(&server))
    }
}

impl Failure<'_> {
    fn is_down(&self, index: usize) -> bool {
        self.domain.zip(self.set.node(index)).is_some_and(|(domain, node)| domain.contains(node))
    }

    /// Holds unless the node is in the failed domain.
    fn runs(&self, index: usize) -> Condition {
        self.set.node(index).ok_or_else(|| unseen("a node"))?;
        if self.is_down(index) {
            let reason = format!("{} is down", self.name(index));
            return Err(Obstacle::new(index, ObstacleKind::NoReplica, reason, "move it").certain());
        }
        Ok(())
    }
}

impl Evidence for Failure<'_> {
    fn name(&self, node: usize) -> String {
        self.set.node(node).map_or_default(|node| format!("`{}`", node.id))
    }

    fn setting(&self, server: usize, name: &str) -> Result<u64, Doubt> {
        if name == CLUSTER_NODE_TIMEOUT
            && let Some(timeout) = self.set.node_timeouts.get(server)
        {
            return timeout.clone();
        }
        let node = self.set.node(server).ok_or_else(|| unseen("a node"))?;
        number(self.set.deployment.server(node), name)
    }

    fn replicas(&self, primary: usize) -> Result<Vec<usize>, Doubt> {
        // `primary` need not be the initial primary, which is then one of its replicas.
        let Some((first, others)) = self.set.group_of(primary) else { return Ok(Vec::new()) };
        Ok(std::iter::once(first).chain(others).copied().filter(|server| *server != primary).collect())
    }

    fn electorate(&self, primary: usize) -> Result<Electorate, Doubt> {
        let set = self.set;
        match set.deployment.topology {
            Topology::Standalone | Topology::Replicated { .. } => Ok(Electorate::Manual),
            Topology::Sentinel { .. } => {
                let count = set.sentinels.map_or(0, |sentinels| sentinels.nodes.len());
                Ok(Electorate::Sentinels((set.deployment.nodes.len()..).take(count).collect()))
            }
            Topology::Cluster { .. } => {
                let own_shard_primary = set.group_of(primary).map(|(first, _)| *first);
                let others = set.primaries().filter(|other| Some(*other) != own_shard_primary);
                // The count ends at a majority. With the running voters first, it rarely has to word why the others are down.
                let (down, mut others): (Vec<usize>, Vec<usize>) =
                    others.partition(|other| self.is_down(*other));
                others.extend(down);
                Ok(Electorate::Primaries { others, total: set.groups.len(), unread: 0 })
            }
        }
    }

    fn watch(&self, sentinel: usize, _primary: usize) -> Result<Watch, Doubt> {
        let Topology::Sentinel { monitor, .. } = &self.set.deployment.topology else {
            return Err(unseen("the sentinels"));
        };
        let sentinels = self.set.sentinels.ok_or_else(|| unseen("the sentinels"))?;
        self.runs(sentinel)?;
        let quorum = usize::try_from(monitor.quorum.value).unwrap_or(usize::MAX);
        Ok(Watch { quorum, down_after: None, known: sentinels.nodes.len(), unread: 0 })
    }

    fn notices(&self, voter: usize, _primary: usize) -> Condition {
        self.runs(voter)
    }

    fn is_in_sync(&self, replica: usize) -> Condition {
        self.runs(replica)
    }

    fn reaches(&self, _node: usize, peer: usize) -> Condition {
        self.runs(peer)
    }
}

/// A numeric setting, or 0 or 1 for a boolean one.
fn number(server: Server<'_>, name: &str) -> Result<u64, Doubt> {
    server
        .config
        .number_as(name)
        .or_else(|| server.config.boolean(name).map(u64::from))
        .ok_or_else(|| unseen(name))
}

fn unseen(what: &str) -> Doubt {
    Doubt::Unseen(format!("{what} could not be read"))
}
