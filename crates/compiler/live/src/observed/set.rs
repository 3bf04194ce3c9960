//! Combines the reports of a deployment's servers and sentinels, to decide which server is the primary and which replicas
//! are in sync. Every command uses this, so that all give the same answer.
//!
//! Reports name other servers by address, and behind NAT or a tunnel that address differs from ours. So most lookups
//! try the address and an ID: the *run ID* of a process, the *cluster ID* of a node, or the *replication ID* that a
//! primary shares with its connected replicas. A *vote* is one sentinel naming a member as the primary.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::peers::{Address, Endpoint, Resolver};
use cachewright_model::{AnyNode, Deployment, Model, Topology};

use super::primary::{Contender, choose_primary, choose_seed};
use super::{
    ClusterNode, ClusterNodes, Instance, ListedReplica, MAX_SILENCE_SECONDS, Monitored, Observed,
    Replication, Upstream,
};

/// The servers of a deployment, with what they and their sentinels report.
#[derive(Debug, Clone)]
pub struct ObservedSet<'a> {
    members: Vec<SetMember<'a>>,
    /// The index in `members` of each name, and of each ID that a member has reported as its own.
    by_name: BTreeMap<String, usize>,
    by_cluster_id: BTreeMap<&'a str, usize>,
    /// Resolves a reported address to an index in `members`.
    resolver: Resolver,
    votes: Vec<Vote>,
}

/// The member that one sentinel names as the primary.
#[derive(Debug, Clone)]
struct Vote {
    member: String,
    /// See [`Monitored::epoch`].
    epoch: Option<u64>,
}

#[derive(Debug, Clone)]
pub struct SetMember<'a> {
    /// Unique in its set.
    pub name: String,
    pub endpoint: Endpoint,
    /// `None` if it did not answer, or was not asked.
    pub observed: Option<&'a Observed>,
    pub is_initial_primary: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Primary,
    /// `primary` is the name of a member, or `None` if the replica replicates from a server outside the set.
    Replica { primary: Option<String>, link: Link },
}

/// The state of replication, as both sides see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// One side reports no connection.
    Down,
    /// The replica waits for a full copy of the data, or receives or loads it.
    Syncing,
    /// It is connected, but has not acknowledged any writes lately.
    Lagging,
    /// It is in sync.
    Up,
}

/// The servers that one or more sentinels monitor under one master name.
struct MonitoredSet<'a> {
    master_name: &'a str,
    /// The names of the primaries and replicas.
    members: BTreeSet<String>,
    votes: Vec<Vote>,
}

impl MonitoredSet<'_> {
    fn overlaps(&self, other: &Self) -> bool {
        self.master_name == other.master_name && !self.members.is_disjoint(&other.members)
    }
}

impl<'a> ObservedSet<'a> {
    pub fn new(members: Vec<SetMember<'a>>) -> Self {
        let resolver = Resolver::new(members.iter().map(|member| member.endpoint.clone()).collect());
        let mut by_name = BTreeMap::new();
        let mut by_cluster_id = BTreeMap::new();
        for (index, member) in members.iter().enumerate() {
            by_name.entry(member.name.clone()).or_insert(index);
            if let Some(nodes) = member.observed.and_then(Observed::cluster_nodes) {
                by_cluster_id.entry(nodes.myself().id.as_str()).or_insert(index);
            }
        }
        ObservedSet { members, by_name, by_cluster_id, resolver, votes: Vec::new() }
    }

    /// The nodes of a deployment. `observed` gives the state of one of them, or of one of its sentinels.
    pub fn from_spec<'m>(
        model: &'m Model,
        deployment: &'m Deployment,
        observed: impl Fn(&AnyNode<'m>) -> Option<&'a Observed>,
    ) -> Self {
        let members = deployment.nodes.iter().map(|node| {
            let node = AnyNode::new(deployment, node);
            SetMember {
                name: node.id().to_string(),
                endpoint: Endpoint::from_node(model.host(node.host()), &node),
                observed: observed(&node),
                is_initial_primary: deployment.is_initial_primary(node.node),
            }
        });
        let mut set = ObservedSet::new(members.collect());
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(sentinels) = model.sentinels_of(deployment)
        {
            for sentinel in sentinels.nodes.iter().map(|node| AnyNode::new(sentinels, node)) {
                if let Some(monitored) =
                    observed(&sentinel).and_then(|state| state.monitor(&monitor.master_name))
                {
                    set.add_vote(&Endpoint::from_node(model.host(sentinel.host()), &sentinel), monitored);
                }
            }
        }
        set
    }

    /// Without a spec: the sets that the sentinels among the members monitor. Sentinels monitor the same set if they
    /// have the same name for it and know a server in common, even if they name different primaries.
    pub fn monitored_sets(&self) -> Vec<ObservedSet<'a>> {
        let mut sets: Vec<MonitoredSet<'a>> = Vec::new();
        for sentinel in &self.members {
            for (master_name, monitored) in sentinel.observed.into_iter().flat_map(Observed::monitors) {
                let mut set = self.monitored_set(sentinel, master_name, monitored);
                // The new set absorbs all earlier ones that it overlaps with.
                let overlapping: Vec<_> = sets.extract_if(.., |other| other.overlaps(&set)).collect();
                for other in overlapping {
                    set.members.extend(other.members);
                    set.votes.extend(other.votes);
                }
                sets.push(set);
            }
        }

        sets.into_iter()
            .map(|set| {
                let members = self.members.iter().filter(|member| set.members.contains(&member.name));
                ObservedSet { votes: set.votes, ..ObservedSet::new(members.cloned().collect()) }
            })
            .collect()
    }

    /// The members that one sentinel monitors under one master name.
    fn monitored_set(
        &self,
        sentinel: &SetMember<'a>,
        master_name: &'a str,
        monitored: &Monitored,
    ) -> MonitoredSet<'a> {
        let name_of = |instance| Some(self.known_as(&sentinel.endpoint, instance)?.name.clone());
        let primary = name_of(&monitored.primary);
        let members = monitored.replicas().filter_map(name_of).chain(primary.clone()).collect();
        let vote = primary.map(|member| Vote { member, epoch: monitored.epoch });
        MonitoredSet { master_name, members, votes: Vec::from_iter(vote) }
    }

    /// Records which server `sentinel` names as the primary.
    pub fn add_vote(&mut self, sentinel: &Endpoint, monitored: &Monitored) {
        let named = self.known_as(sentinel, &monitored.primary).map(|member| member.name.clone());
        self.votes.extend(named.map(|member| Vote { member, epoch: monitored.epoch }));
    }

    pub fn members(&self) -> &[SetMember<'a>] {
        &self.members
    }

    pub fn member(&self, name: &str) -> Option<&SetMember<'a>> {
        Some(&self.members[*self.by_name.get(name)?])
    }

    /// The member that `client` reaches at an address.
    pub fn at(&self, client: &Endpoint, address: &Address) -> Option<&SetMember<'a>> {
        self.resolver.resolve_any(client, address).map(|index| &self.members[index])
    }

    /// The member that a sentinel's record describes. Its run ID also matches behind NAT or a host name.
    pub fn known_as(&self, sentinel: &Endpoint, instance: &Instance) -> Option<&SetMember<'a>> {
        self.at(sentinel, &instance.address())
            .or_else(|| self.members.iter().find(|member| member.has_run_id_of(instance)))
    }

    /// The member that a line in the `CLUSTER NODES` of `reporter` describes. A member that has reported its ID is only
    /// matched by that ID: after a reset, the others still list its old ID at its address.
    pub fn cluster_member(&self, reporter: &Endpoint, node: &ClusterNode) -> Option<&SetMember<'a>> {
        self.with_cluster_id(&node.id)
            .or_else(|| self.at(reporter, &node.address()).filter(|member| member.cluster_node().is_none()))
    }

    /// The IDs of the members that have answered and are in the cluster. See [`choose_seed`].
    pub fn cluster_ids(&self) -> BTreeSet<&'a str> {
        let views: Vec<&'a ClusterNodes> =
            self.members.iter().filter_map(|member| member.observed?.cluster_nodes()).collect();
        let has_slots = |view: &ClusterNodes| !view.myself().slots.0.is_empty();
        let Some(seed) = choose_seed(&views, ClusterNodes::knows, |view| view.all().len(), has_slots) else {
            return BTreeSet::new();
        };
        let joined = views.into_iter().filter(|view| view.knows(seed) && seed.knows(view));
        joined.map(|view| view.myself().id.as_str()).collect()
    }

    fn with_cluster_id(&self, id: &str) -> Option<&SetMember<'a>> {
        Some(&self.members[*self.by_cluster_id.get(id)?])
    }

    /// `None` if the member did not answer, or its role is unknown.
    pub fn role(&self, name: &str) -> Option<Role> {
        let member = self.member(name)?;
        let Some(upstream) = &member.observed?.replication.as_ref()?.upstream else {
            return Some(Role::Primary);
        };
        let primary = self.primary_of(member).map(|primary| primary.name.clone());
        Some(Role::Replica { primary, link: self.link(member, upstream) })
    }

    /// The entry of a replica in the list of its primary.
    pub fn listing(&self, name: &str) -> Option<&'a ListedReplica> {
        let replica = self.member(name)?;
        let primary = self.primary_of(replica)?;
        let entries = primary.observed?.replicas();
        let mut candidates = entries.iter().filter(|entry| replica.endpoint.has_port(entry.port));
        let exact = candidates
            .clone()
            // This is much cheaper than finding the best of all members for each entry.
            .filter(|entry| replica.endpoint.is_at(&primary.endpoint, &entry.address()))
            .find(|entry| self.listed_member(primary, entry).is_some_and(|member| member.name == name));
        // A replica that announces nothing is listed with the address that its connection comes from.
        exact.or_else(|| candidates.find(|entry| self.listed_member(primary, entry).is_none()))
    }

    /// The member at the address of an entry in the replica list of `primary`.
    fn listed_member(&self, primary: &SetMember<'a>, entry: &ListedReplica) -> Option<&SetMember<'a>> {
        // Through a tunnel, a replica seems to have the address of its primary.
        self.at(&primary.endpoint, &entry.address()).filter(|member| member.name != primary.name)
    }

    /// The primary of a set that should have one. It may be a member that did not answer. If the set
    /// [is disputed](Self::is_disputed), this is only a guess, and no advice may rest on it.
    pub fn primary(&self) -> Option<&SetMember<'a>> {
        if let Some(winner) = self.winner_of_split() {
            return Some(winner);
        }
        let contenders = self.members.iter().map(|member| Contender {
            name: &member.name,
            role: self.role(&member.name),
            has_keys: member.observed.is_some_and(Observed::has_keys),
            votes: self.votes.iter().filter(|vote| vote.member == member.name).count(),
            is_initial_primary: member.is_initial_primary,
        });
        self.member(choose_primary(&contenders.collect::<Vec<_>>())?)
    }

    /// Whether several primaries have keys, and nothing shows which of them the others can follow.
    pub fn is_disputed(&self) -> bool {
        self.rivals().len() > 1 && self.winner_of_split().is_none()
    }

    /// Each cluster primary that has been replaced, and is cut off from that news, with the node that has its slots in a
    /// higher epoch.
    pub fn deposed_in_cluster(&self) -> Vec<(&SetMember<'a>, &SetMember<'a>)> {
        let mut pairs = Vec::new();
        let mut reaches_all: Option<&ClusterNodes> = None;
        for successor in &self.members {
            let Some(view) = successor.observed.and_then(Observed::cluster_nodes) else { continue };
            if reaches_all.is_some_and(|other| other.shares_lines(view))
                || view.all().iter().all(ClusterNode::is_reachable)
            {
                reaches_all = Some(view);
                continue;
            }
            let new = view.myself();
            for line in view.others().filter(|line| !line.is_reachable()) {
                let is_deposed = |old: &ClusterNode| {
                    old.id == line.id
                        && old.epoch < new.epoch
                        && !old.slots.intersection(&new.slots).0.is_empty()
                };
                let deposed =
                    self.members.iter().find(|member| member.cluster_node().is_some_and(is_deposed));
                pairs.extend(deposed.map(|deposed| (deposed, successor)));
            }
        }
        pairs
    }

    /// The primaries that have keys.
    fn rivals(&self) -> Vec<&SetMember<'a>> {
        self.acting_primaries().filter(|member| member.observed.is_some_and(Observed::has_keys)).collect()
    }

    /// Of several primaries with keys, the one that the sentinels with the highest epoch name: their configuration
    /// replaces all others. Without such sentinels, the one that has all writes of its rivals.
    fn winner_of_split(&self) -> Option<&SetMember<'a>> {
        let rivals = self.rivals();
        if rivals.len() < 2 {
            return None;
        }
        let newest = self.votes.iter().map(|vote| vote.epoch).max();
        let named: BTreeSet<&str> = self
            .votes
            .iter()
            .filter(|vote| Some(vote.epoch) == newest)
            .map(|vote| vote.member.as_str())
            .collect();
        if named.len() == 1 {
            return rivals.into_iter().find(|rival| named.contains(rival.name.as_str()));
        }
        let has_all_writes = |member: &&SetMember<'a>| {
            rivals.iter().filter(|other| other.name != member.name).all(|other| {
                member.replication().zip(other.replication()).is_some_and(|(own, other)| own.includes(other))
            })
        };
        // If neither has written since a promotion, the promoted server is the one that an operator has chosen.
        let is_deposed = |member: &SetMember<'a>| {
            let mut previous_ids = rivals.iter().filter_map(|other| other.replication()?.history.get(1));
            previous_ids.any(|id| member.replication_id() == Some(id))
        };
        rivals.iter().copied().filter(has_all_writes).min_by_key(|member| is_deposed(member))
    }

    /// For how many seconds an open replication link has been silent in either direction, if that is too long.
    /// After a network failure, both sides keep the link until `repl-timeout`. A primary sends a ping every `ping_period`.
    pub fn silence(&self, name: &str, ping_period: u64) -> Option<u64> {
        let replica = self.member(name)?.observed?;
        replica.upstream().filter(|upstream| upstream.is_up)?;
        let unheard = self.listing(name).filter(|entry| entry.is_online).and_then(|entry| entry.lag_seconds);
        let idle = replica.counters.integer("master_last_io_seconds_ago");
        unheard
            .filter(|seconds| *seconds > MAX_SILENCE_SECONDS)
            .or(idle.filter(|seconds| *seconds > ping_period + MAX_SILENCE_SECONDS))
    }

    /// The members that act as a primary.
    pub fn acting_primaries(&self) -> impl Iterator<Item = &SetMember<'a>> {
        self.members.iter().filter(|member| member.observed.is_some_and(Observed::is_primary))
    }

    /// The primary, if no other member can have the data: all have answered, only one acts as a primary, and a replica
    /// is connected to it.
    pub fn undisputed_primary(&self) -> Option<&SetMember<'a>> {
        let [primary] = self.acting_primaries().collect::<Vec<_>>()[..] else { return None };
        let all_answered = self.members.iter().all(|member| self.role(&member.name).is_some());
        let has_replicas = !primary.observed?.replicas().is_empty();
        (all_answered && (has_replicas || self.members.len() == 1)).then_some(primary)
    }

    /// The member that `replica` replicates from: found by its cluster ID, its address, or its replication ID.
    fn primary_of(&self, replica: &SetMember<'a>) -> Option<&SetMember<'a>> {
        let upstream = replica.observed?.upstream()?;
        if let Some(id) = replica.cluster_node().and_then(|node| node.primary_id.as_deref())
            && let Some(primary) = self.with_cluster_id(id)
        {
            return Some(primary);
        }
        // If a replica has a working link to what looks like its own address, that address leads through a tunnel.
        if let Some(primary) = self.at(&replica.endpoint, &upstream.address())
            && (primary.name != replica.name || !upstream.is_up)
        {
            return Some(primary);
        }
        self.source_of_stream(replica, upstream)
    }

    /// Finds the upstream of a replica that knows it by an address that we do not. Once connected, both have the same replication ID.
    fn source_of_stream(&self, replica: &SetMember<'a>, upstream: &Upstream) -> Option<&SetMember<'a>> {
        if !upstream.is_up {
            return None;
        }
        let id = replica.replication_id()?;
        let primary = self.acting_primaries().find(|other| other.replication_id() == Some(id))?;
        // The other replicas have that ID too, and this replica may replicate from one of them. It follows the primary
        // directly if its upstream has a port of the primary, and is not an address in the list of replicas.
        let is_listed_as_replica =
            primary.observed?.replicas().iter().any(|entry| entry.address() == upstream.address());
        if primary.endpoint.has_port(upstream.port) && !is_listed_as_replica {
            return Some(primary);
        }
        // Otherwise, look for a replica in between: one with that port, which lists a replica like this one.
        let relay = self.members.iter().find(|other| {
            other.name != primary.name
                && other.name != replica.name
                && other.replication_id() == Some(id)
                && other.endpoint.has_port(upstream.port)
                && other.lists_port_of(replica)
        });
        relay.or(Some(primary))
    }

    /// Judges the link of a replica from its own report, `upstream`, and from its entry in its primary's list.
    fn link(&self, replica: &SetMember<'a>, upstream: &Upstream) -> Link {
        let can_confirm = self.primary_of(replica).is_some_and(|primary| primary.observed.is_some());
        // After a network failure, a replica reports `up` until `repl-timeout`. So its primary must agree, if we
        // can ask it.
        match self.listing(&replica.name) {
            Some(entry) if upstream.is_up && entry.is_current() => Link::Up,
            Some(_) if upstream.is_up => Link::Lagging,
            None if upstream.is_up && !can_confirm => Link::Up,
            _ if upstream.is_syncing => Link::Syncing,
            // A replica only reports a sync once data arrives. Until then, its primary lists it as waiting.
            Some(entry) if !entry.is_online => Link::Syncing,
            _ => Link::Down,
        }
    }
}

impl SetMember<'_> {
    /// Whether a sentinel's record is of this very process.
    fn has_run_id_of(&self, instance: &Instance) -> bool {
        instance.run_id.is_some() && self.observed.is_some_and(|observed| observed.run_id == instance.run_id)
    }

    /// Whether this member lists a connected replica with a port of `replica`.
    fn lists_port_of(&self, replica: &SetMember<'_>) -> bool {
        self.observed.is_some_and(|observed| {
            observed.replicas().iter().any(|entry| replica.endpoint.has_port(entry.port))
        })
    }

    /// Its own line in `CLUSTER NODES`.
    fn cluster_node(&self) -> Option<&ClusterNode> {
        Some(self.observed?.cluster_nodes()?.myself())
    }

    fn replication(&self) -> Option<&Replication> {
        self.observed?.replication.as_ref()
    }

    fn replication_id(&self) -> Option<&String> {
        self.replication()?.history.first()
    }
}

impl Role {
    /// The name of the member that a replica replicates from.
    pub fn primary(&self) -> Option<&str> {
        match self {
            Role::Primary => None,
            Role::Replica { primary, .. } => primary.as_deref(),
        }
    }

    /// Whether it is a replica that gets no writes. A replica that only lags, as under load, still counts as connected.
    pub fn is_disconnected(&self) -> bool {
        matches!(self.link(), Some(Link::Down | Link::Syncing))
    }

    /// `None` for a primary.
    pub fn link(&self) -> Option<Link> {
        match self {
            Role::Primary => None,
            Role::Replica { link, .. } => Some(*link),
        }
    }
}
