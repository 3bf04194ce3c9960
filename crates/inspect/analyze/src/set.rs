//! [`MeasuredSet`] holds the measured nodes of one deployment. It knows their roles, and matches the addresses and
//! IDs that nodes report about each other to measured nodes.
//!
//! Nodes report each other in two ways: a *line* of `CLUSTER NODES`, and an *instance* in a reply of a sentinel. An
//! address such as 127.0.0.1 depends on who reports it, so most lookups also take the reporting node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use cachewright_diagnostic::Help;
use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_live::{
    ClusterNode, ClusterNodes, Instance, Link, Monitored, ObservedSet, PlacedServer, Placement, Role,
    SetMember, SetProblem,
};
use cachewright_model::failover::{Obstacle, ObstacleKind};
use cachewright_model::peers::{Address, Endpoint};
use cachewright_model::{NodeKind, Topology, sentinels_dir};

use crate::MeasuredNode;

/// The measured nodes of one deployment, with the sentinels that monitor them.
pub(crate) struct MeasuredSet<'a> {
    pub(crate) nodes: &'a [MeasuredNode<'a>],
    /// The roles and replication links of `nodes`.
    pub(crate) observed: ObservedSet<'a>,
    /// What each of its sentinels reports about it.
    pub(crate) sentinel_views: Vec<SentinelView<'a>>,
    /// The measured nodes of all deployments.
    pub(crate) all: &'a [MeasuredNode<'a>],
}

/// What one sentinel reports about one primary that it monitors.
pub(crate) struct SentinelView<'a> {
    pub(crate) sentinel: &'a MeasuredNode<'a>,
    pub(crate) master_name: &'a str,
    pub(crate) monitored: &'a Monitored,
}

impl<'a> MeasuredSet<'a> {
    /// `all` includes the sentinels that monitor `nodes`, if they were measured.
    pub(crate) fn new(nodes: &'a [MeasuredNode<'a>], all: &'a [MeasuredNode<'a>]) -> Self {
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

        let mut sentinel_views = Vec::new();
        for sentinel in all {
            for (name, monitored) in sentinel.monitors() {
                // A spec names the sentinels and the master name. Without one, go by the address of the primary.
                let is_about_this_set = match topology {
                    Some(Topology::Sentinel { monitor, .. }) => {
                        sentinel.group_name == sentinels_dir(&monitor.sentinel_set)
                            && *name == monitor.master_name
                    }
                    _ => {
                        sentinel.spec_node.is_none()
                            && observed.known_as(&sentinel.endpoint, &monitored.primary).is_some()
                    }
                };
                if is_about_this_set {
                    observed.add_vote(&sentinel.endpoint, monitored);
                    sentinel_views.push(SentinelView { sentinel, master_name: name, monitored });
                }
            }
        }
        MeasuredSet { nodes, observed, sentinel_views, all }
    }

    /// Whether all nodes of the deployment were selected. Without a spec, the discovery selects all linked nodes.
    pub(crate) fn is_complete(&self) -> bool {
        self.nodes.first().is_some_and(|first| match first.spec_node {
            Some(_) => {
                first.deployment().is_some_and(|deployment| deployment.nodes.len() == self.nodes.len())
            }
            None => first.is_linked,
        })
    }

    /// Whether it is a primary with replicas, and neither a cluster nor independent servers.
    pub(crate) fn should_have_one_primary(&self) -> bool {
        let Some(first) = self.nodes.first() else { return false };
        if first.spec_node.is_some() {
            return first.deployment().is_some_and(|deployment| {
                deployment.primary_count() == 1 && deployment.replica_of.is_none()
            });
        }
        first.is_linked && !self.is_cluster()
    }

    /// The primary that its spec names in `replica-of`, if all nodes replicate from there.
    pub(crate) fn outside_primary(&self) -> Option<&Address> {
        let primary = self.nodes.first()?.deployment()?.replica_of.as_ref()?;
        self.nodes.iter().all(MeasuredNode::is_replica).then_some(primary)
    }

    /// Whether any node that answered runs in cluster mode.
    pub(crate) fn is_cluster(&self) -> bool {
        self.nodes.iter().any(MeasuredNode::is_cluster_enabled)
    }

    /// What reports call it. Without a spec, it does not depend on the node at which the search has started.
    pub(crate) fn label(&self) -> String {
        let first = &self.nodes[0];
        let monitored: BTreeSet<&str> =
            self.nodes.iter().flat_map(MeasuredNode::monitors).map(|(name, _)| name.as_str()).collect();
        if first.spec_node.is_some() {
            first.group_name.clone()
        } else if !monitored.is_empty() {
            format!(
                "sentinels of {}",
                list_nodes(&monitored.into_iter().map(str::to_owned).collect::<Vec<_>>())
            )
        } else if let Some(view) = self.sentinel_views.first() {
            view.master_name.to_owned()
        } else if self.nodes.len() == 1 {
            first.name.clone()
        } else if !first.is_linked {
            "independent servers".to_owned()
        } else if self.is_cluster() {
            format!("cluster of {}", first.name)
        } else {
            format!("set of {}", self.primaries().first().unwrap_or(&first).name)
        }
    }

    /// The nodes that clients write to. They may not have answered.
    pub(crate) fn primaries(&self) -> Vec<&'a MeasuredNode<'a>> {
        if self.should_have_one_primary() && !self.nodes[0].is_managed() {
            let primary = self.observed.primary().and_then(|primary| self.named(&primary.name));
            return primary.into_iter().collect();
        }
        self.nodes.iter().filter(|node| self.receives_writes(node)).collect()
    }

    /// Whether clients write to `node`, in a cluster or among independent servers.
    fn receives_writes(&self, node: &MeasuredNode<'_>) -> bool {
        let Some(observed) = node.observed() else {
            // The node did not answer, so only its peers can show its role.
            return !node.is_linked || self.nodes.iter().any(|peer| self.lists_as_slot_owner(peer, node));
        };
        match observed.cluster_nodes() {
            Some(view) => !view.myself().slots.0.is_empty(),
            None => observed.upstream().is_none(),
        }
    }

    /// Whether the `CLUSTER NODES` of `reporter` gives `node` any slots.
    fn lists_as_slot_owner(&self, reporter: &MeasuredNode<'_>, node: &MeasuredNode<'_>) -> bool {
        let Some(view) = reporter.cluster_view() else { return false };
        let mut owners = view.all().iter().filter(|line| !line.slots.0.is_empty());
        owners.any(|line| self.cluster_member(reporter, line).is_some_and(|member| member.name == node.name))
    }

    /// The position of `node` in [`Self::all`]. `cachewright_model::failover` identifies nodes by this index.
    pub(crate) fn index_of(&self, node: &MeasuredNode<'_>) -> usize {
        self.all.iter().position(|other| other.is(node)).expect("`all` has the nodes of every set")
    }

    /// An obstacle at `node` that no rule of `check` describes.
    pub(crate) fn obstacle(
        &self,
        node: &MeasuredNode<'_>,
        reason: impl Into<String>,
        help: impl Into<Help>,
    ) -> Obstacle {
        Obstacle::new(self.index_of(node), ObstacleKind::Broken, reason, help)
    }

    /// Where the nodes of a cluster are. `None` if the role or the `domain` of one is unknown.
    pub(crate) fn placement<'s>(
        &'s self,
        domain: impl Fn(&'a MeasuredNode<'a>) -> Option<&'s str>,
    ) -> Option<Placement<'s>> {
        Placement::from_set(&self.observed, |name| domain(self.named(name)?), |_| true)
    }

    /// How to arrange the nodes of a cluster so that `primary` is replaced if its host or zone fails. `None` if no other
    /// roles would help.
    pub(crate) fn help_to_spread(
        &self,
        placement: &Placement<'_>,
        primary: &PlacedServer<'_>,
    ) -> Option<Help> {
        if placement.problem(primary)? == SetProblem::NoSuccessor {
            let node = self.named(primary.name)?;
            return Some(match node.spec_node {
                Some(declared) if declared.platform().has_hosts() => {
                    node.help_to_apply("move each replica back to its shard")
                }
                _ => "send `CLUSTER REPLICATE` with this primary's ID to a replica on another host".into(),
            });
        }
        let replica = self.named(placement.better_primary(primary.domain)?.name)?;
        let command = match replica.spec_node {
            Some(_) => Some(
                replica
                    .connection
                    .shell
                    .cachewright("failover", &[&replica.group_name, "--to", &replica.name]),
            ),
            None => replica.command(&["CLUSTER", "FAILOVER"]),
        };
        Some(Help::with_commands(
            "spread the primaries: promote a replica elsewhere, and then check again",
            command,
        ))
    }

    fn named(&self, name: &str) -> Option<&'a MeasuredNode<'a>> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// The node of this set that `client` reaches at an address.
    pub(crate) fn at(&self, client: &MeasuredNode<'_>, address: &Address) -> Option<&'a MeasuredNode<'a>> {
        self.named(&self.observed.at(&client.endpoint, address)?.name)
    }

    /// The node that a line in the `CLUSTER NODES` of `reporter` describes, even if that node did not answer.
    pub(crate) fn cluster_member(
        &self,
        reporter: &MeasuredNode<'_>,
        line: &ClusterNode,
    ) -> Option<&'a MeasuredNode<'a>> {
        self.named(&self.observed.cluster_member(&reporter.endpoint, line)?.name)
    }

    /// Whether a sentinel, a cluster node or a primary has a working connection to `node`.
    pub(crate) fn is_reached_by_peers(&self, node: &MeasuredNode<'_>) -> bool {
        let is_reached_by_sentinel = self.sentinel_views.iter().any(|view| {
            let mut instances = view.monitored.replicas().chain(view.monitored.sentinels());
            instances.any(|instance| instance.is_reachable() && self.refers_to(view.sentinel, instance, node))
        });
        is_reached_by_sentinel || self.nodes.iter().any(|server| self.server_reaches(server, node))
    }

    /// Whether `server` reaches `node` over the cluster bus, or streams its writes to `node`.
    fn server_reaches(&self, server: &MeasuredNode<'_>, node: &MeasuredNode<'_>) -> bool {
        if let Some(view) = server.cluster_view() {
            let reachable = view.others().filter(|line| line.is_reachable());
            return reachable.filter_map(|line| self.cluster_member(server, line)).any(|peer| peer.is(node));
        }
        let current = server.online_replicas().filter(|replica| replica.is_current());
        current.filter_map(|replica| self.at(server, &replica.address())).any(|replica| replica.is(node))
    }

    /// Whether `instance`, an entry in a reply of `sentinel`, describes `node`.
    pub(crate) fn refers_to(
        &self,
        sentinel: &MeasuredNode<'_>,
        instance: &Instance,
        node: &MeasuredNode<'_>,
    ) -> bool {
        self.known_as(sentinel, instance).is_some_and(|known| known.is(node))
    }

    /// The node that an entry in a reply of `sentinel` describes, in any deployment. Matches by address, then by run
    /// ID.
    pub(crate) fn known_as(
        &self,
        sentinel: &MeasuredNode<'_>,
        instance: &Instance,
    ) -> Option<&'a MeasuredNode<'a>> {
        let address = sentinel.endpoint.seen_from_outside(instance.address());
        if let Some(node) = self.all.iter().find(|node| node.endpoint.is_at(&sentinel.endpoint, &address)) {
            return Some(node);
        }
        // Without this, a missing ID would match every node that has none.
        instance.run_id.as_ref()?;
        self.all
            .iter()
            .find(|node| node.observed().is_some_and(|observed| observed.run_id == instance.run_id))
    }

    /// A server that a sentinel lists as a replica, although it is not in the set of that primary.
    pub(crate) fn foreign_replica(
        &self,
        sentinel: &MeasuredNode<'_>,
        monitored: &Monitored,
    ) -> Option<&'a MeasuredNode<'a>> {
        let primary = self.known_as(sentinel, &monitored.primary)?;
        let mut replicas = monitored.replicas().filter_map(|replica| self.known_as(sentinel, replica));
        replicas.find(|replica| replica.group_name != primary.group_name && replica.server().is_some())
    }

    /// The node that has answered with the ID in a line of `CLUSTER NODES`.
    pub(crate) fn with_cluster_id(&self, listed: &ClusterNode) -> Option<&'a MeasuredNode<'a>> {
        self.nodes.iter().find(|node| node.own_cluster_line().is_some_and(|line| line.id == listed.id))
    }

    /// The node that a line of `CLUSTER NODES` describes, if it is unreachable because it now has another IP or port.
    pub(crate) fn moved_node(&self, listed: &ClusterNode) -> Option<&'a MeasuredNode<'a>> {
        // If any node reaches it at the listed address, the address is right.
        let mut lines =
            self.nodes.iter().filter_map(MeasuredNode::cluster_view).flat_map(ClusterNodes::others);
        let is_reached_there = listed.is_reachable()
            || lines.any(|line| {
                line.id == listed.id && line.address() == listed.address() && line.is_reachable()
            });
        if is_reached_there {
            return None;
        }

        let node = self.with_cluster_id(listed)?;
        let actual = &node.connection.address;
        let listed = listed.address();
        // Through a host name or a tunnel, we do not know the node's real address.
        let ip = actual.host.parse::<IpAddr>().ok()?;
        if (ip.is_loopback() && !listed.is_loopback()) || !node.is_reached_directly() {
            return None;
        }
        let has_moved = Some(ip) != listed.ip() || actual.port != listed.port;
        has_moved.then_some(node)
    }

    /// How many sentinels name the same primary for `master_name` as this one, including itself.
    pub(crate) fn sentinels_that_agree_with(&self, sentinel: &MeasuredNode<'_>, master_name: &str) -> usize {
        let Some(address) = monitored_address(sentinel, master_name) else { return 0 };
        let address = sentinel.endpoint.seen_from_outside(address);
        let primary = Endpoint::at(NodeKind::Server, &address.host, vec![address.port]);
        let agreeing = self.nodes.iter().filter(|other| {
            monitored_address(other, master_name)
                .is_some_and(|address| primary.is_at(&other.endpoint, &address))
        });
        agreeing.count()
    }

    /// `None` unless it is a replica that answered.
    pub(crate) fn link(&self, node: &MeasuredNode<'_>) -> Option<Link> {
        self.observed.role(&node.name)?.link()
    }

    /// The node that a replica is set to replicate from.
    pub(crate) fn upstream_of(&self, replica: &MeasuredNode<'_>) -> Option<&'a MeasuredNode<'a>> {
        let role = self.observed.role(&replica.name)?;
        self.named(role.primary()?)
    }

    /// The nodes that are set to replicate from `primary`, connected or not.
    pub(crate) fn replicas_of(&self, primary: &MeasuredNode<'_>) -> Vec<&'a MeasuredNode<'a>> {
        let nodes = self.nodes.iter();
        nodes.filter(|node| self.upstream_of(node).is_some_and(|upstream| upstream.is(primary))).collect()
    }

    /// The node from which a replica gets its writes right now.
    pub(crate) fn primary_of(&self, replica: &MeasuredNode<'_>) -> Option<&'a MeasuredNode<'a>> {
        match self.observed.role(&replica.name)? {
            Role::Replica { primary: Some(name), link: Link::Up | Link::Lagging } => self.named(&name),
            _ => None,
        }
    }
}

/// The address of the primary that `sentinel` monitors as `master_name`.
fn monitored_address(sentinel: &MeasuredNode<'_>, master_name: &str) -> Option<Address> {
    Some(sentinel.observed()?.monitor(master_name)?.primary.address())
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
