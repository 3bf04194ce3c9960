//! What the servers of a spec would report if they were healthy, had keys, and still had their initial roles. `diff`
//! plans on this in place of real replies. The name of a node stands in for its IDs.

use std::collections::BTreeMap;
use std::sync::Arc;

use cachewright_model::peers::Address;
use cachewright_model::{AnyNode, Deployment, Model, NoSecrets, NodeKind, ServerConfig, Slots};
use cachewright_servers::catalog::Version;

use super::counters::Database;
use super::{
    ClusterHealth, ClusterNode, ClusterNodes, ClusterView, Instance, ListedReplica, Monitored,
    MonitoredPeers, Observed, Replication, Upstream,
};
use crate::{Identity, MemcachedState, NodeState, SentinelState, ServerState};

/// The first version with the `FAILOVER` command.
const FAILOVER_SINCE: Version = Version::new(6, 2, 0);

/// The state of each node of a deployment, in their order. They run the last version that the spec allows.
pub fn healthy_states(model: &Model, deployment: &Deployment) -> Vec<NodeState> {
    let healthy = Healthy::new(model, deployment);
    let cluster = deployment.in_cluster().then(|| healthy.cluster_nodes());
    (0..deployment.nodes.len()).map(|index| healthy.state(index, cluster.clone())).collect()
}

struct Healthy<'m> {
    model: &'m Model,
    deployment: &'m Deployment,
    /// For each node, the index of its primary. That is its own if it is one.
    primaries: Vec<usize>,
    /// For each node, the indexes of its replicas.
    replicas: Vec<Vec<usize>>,
}

impl<'m> Healthy<'m> {
    fn new(model: &'m Model, deployment: &'m Deployment) -> Self {
        let count = deployment.nodes.len();
        let primaries: Vec<usize> =
            (0..count).map(|index| deployment.topology.primary_and_shard(index).0).collect();
        let mut replicas = vec![Vec::new(); count];
        for (index, &primary) in primaries.iter().enumerate() {
            if index != primary && deployment.replica_of.is_none() {
                replicas[primary].push(index);
            }
        }
        Healthy { model, deployment, primaries, replicas }
    }

    fn node(&self, index: usize) -> AnyNode<'m> {
        AnyNode::new(self.deployment, &self.deployment.nodes[index])
    }

    /// A node as its peers know it.
    fn instance(&self, index: usize) -> Instance {
        let node = self.node(index);
        Instance {
            host: self.model.host(node.host()).address.value.clone(),
            port: self.deployment.replication_port(node.node),
            run_id: Some(node.name()),
            ..Instance::default()
        }
    }

    fn replicas(&self, primary: usize) -> impl Iterator<Item = Instance> {
        self.replicas[primary].iter().map(|index| self.instance(*index))
    }

    fn state(&self, index: usize, cluster: Option<Arc<[ClusterNode]>>) -> NodeState {
        let node = self.node(index);
        let target = *node.target();
        let is_sentinel = self.deployment.is_sentinel();
        let identity =
            Identity { engine: target.engine, version: target.versions.last, fork: None, is_sentinel };
        let config = ServerConfig::from_node(self.model, &node, target, &NoSecrets).into_reported();
        let mut observed = Observed { run_id: Some(node.name()), ..Observed::default() };
        if !is_sentinel {
            let database = Database { keys: None, expiring_keys: None, hashes_with_field_ttls: None };
            observed.counters.databases.insert(0, database);
        }
        let certificate = None;
        match node.kind() {
            NodeKind::Server => {
                observed.replication = Some(self.replication(index));
                observed.is_cluster_enabled = cluster.is_some();
                observed.cluster = cluster.map(|all| ClusterView {
                    nodes: Ok(ClusterNodes { all, own_index: index }),
                    health: Ok(ClusterHealth { is_ok: true, ..ClusterHealth::default() }),
                });
                let state = ServerState {
                    identity,
                    observed,
                    config,
                    settings_error: None,
                    certificate,
                    unrenamed_commands: None,
                };
                NodeState::Server(Box::new(state))
            }
            NodeKind::Sentinel => {
                observed.monitored = Some(Ok(self.monitored(index)));
                let state = SentinelState { identity, observed, config, requires_login: None, certificate };
                NodeState::Sentinel(Box::new(state))
            }
            NodeKind::Memcached => {
                let state = MemcachedState { identity, observed, config, certificate, requires_login: false };
                NodeState::Memcached(Box::new(state))
            }
        }
    }

    fn replication(&self, index: usize) -> Replication {
        let primary = self.primaries[index];
        let mut upstream = self.deployment.replica_of.clone();
        if upstream.is_none() && primary != index {
            upstream = Some(self.instance(primary).address());
        }
        let replicas = self.replicas(index).map(|Instance { host, port, .. }| ListedReplica {
            host,
            port,
            is_online: true,
            offset: None,
            lag_seconds: Some(0),
        });
        Replication {
            upstream: upstream.map(|Address { host, port }| Upstream {
                host,
                port,
                is_up: true,
                is_syncing: false,
                down_seconds: None,
            }),
            replicas: replicas.collect(),
            history: vec![self.node(primary).name()],
            offset: None,
            takeover_offset: None,
            is_running_failover: (self.deployment.target.versions.last >= FAILOVER_SINCE).then_some(false),
        }
    }

    fn cluster_nodes(&self) -> Arc<[ClusterNode]> {
        let mut lines = Vec::new();
        for (index, epoch) in (0..self.primaries.len()).zip(1..) {
            let (primary, shard) = self.deployment.topology.primary_and_shard(index);
            let Instance { host, port, .. } = self.instance(index);
            lines.push(ClusterNode {
                hostname: None,
                id: self.node(index).name(),
                host,
                port,
                bus_port: None,
                flags: Vec::new(),
                primary_id: (primary != index).then(|| self.node(primary).name()),
                epoch,
                is_connected: true,
                slots: match shard {
                    Some(shard) if primary == index => shard.slots.clone(),
                    _ => Slots::default(),
                },
                open_slots: Vec::new(),
            });
        }
        lines.into()
    }

    /// What a sentinel knows about each of its deployments, by master name.
    fn monitored(&self, sentinel: usize) -> BTreeMap<String, Monitored> {
        let others = (0..self.deployment.nodes.len()).filter(|index| *index != sentinel);
        let others: Vec<Instance> = others.map(|index| self.instance(index)).collect();
        let mut all = BTreeMap::new();
        for (deployment, primary, monitor) in self.model.monitored_deployments(self.deployment) {
            let servers = Healthy::new(self.model, deployment);
            let monitored = Monitored {
                primary: servers.instance(primary),
                quorum: None,
                other_sentinels: Some(others.len()),
                replica_count: Some(servers.replicas(primary).count()),
                epoch: Some(0),
                down_after_milliseconds: None,
                peers: Some(MonitoredPeers {
                    replicas: Ok(servers.replicas(primary).collect()),
                    sentinels: Ok(others.clone()),
                    quorum_check: Ok(String::new()),
                }),
            };
            all.insert(monitor.master_name.clone(), monitored);
        }
        all
    }
}
