//! Who is primary, and who is in sync. Every command asks here, so that all give the same answer.

use cachewright_model::peers::KnownAddresses;
use cachewright_model::{AnyNode, Deployment, Model, Topology};

use super::{Instance, ListedReplica, Observed, Upstream};

/// Replicas acknowledge their offset every second (`replicationCron` in replication.c).
const MAX_LAG_SECONDS: u64 = 2;

/// The servers of a deployment, with what they and their sentinels report.
#[derive(Debug, Clone, Default)]
pub struct ObservedSet<'a> {
    pub members: Vec<SetMember<'a>>,
    /// The primary that each sentinel names.
    pub votes: Vec<&'a Instance>,
}

#[derive(Debug, Clone, Default)]
pub struct SetMember<'a> {
    /// Unique in its set.
    pub name: String,
    pub addresses: KnownAddresses,
    /// `None` if it did not answer, or was not asked.
    pub observed: Option<&'a Observed>,
    pub is_initial_primary: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Primary,
    /// `primary` is the name of a member, or `None` if the replica follows another server.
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

/// How well a server that acts as a primary can claim that role. Of several, the greatest is the primary: the fields
/// are in the order of their weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PrimaryClaim {
    /// The sentinels that name it. Clients ask them, so they count most.
    pub votes: usize,
    /// A server without keys may have just restarted, and must not win against one that has the data.
    pub has_keys: bool,
    pub replicas: usize,
    pub is_initial_primary: bool,
}

impl<'a> ObservedSet<'a> {
    /// The nodes of a deployment. `observed` gives the state of one of them, or of one of its sentinels.
    pub fn from_spec<'m>(
        model: &'m Model,
        deployment: &'m Deployment,
        observed: impl Fn(&AnyNode<'m>) -> Option<&'a Observed>,
    ) -> Self {
        let initial_primary = match &deployment.topology {
            Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => Some(*primary),
            Topology::Standalone | Topology::Cluster { .. } => None,
        };
        let mut set = ObservedSet::default();
        for (index, node) in deployment.nodes.iter().enumerate() {
            let node = AnyNode::new(deployment, node);
            set.members.push(SetMember {
                name: node.id().to_string(),
                addresses: KnownAddresses::from_spec(model, &node),
                observed: observed(&node),
                is_initial_primary: initial_primary == Some(index),
            });
        }
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(sentinels) = model.sentinel_set(&monitor.sentinel_set)
        {
            let states = sentinels.nodes.iter().filter_map(|node| observed(&AnyNode::new(sentinels, node)));
            let monitored = states.filter_map(|state| state.monitor(&monitor.master_name));
            set.votes = monitored.map(|monitored| &monitored.primary).collect();
        }
        set
    }

    pub fn member(&self, name: &str) -> Option<&SetMember<'a>> {
        self.members.iter().find(|member| member.name == name)
    }

    pub fn at(&self, host: &str, port: u16) -> Option<&SetMember<'a>> {
        self.members.iter().find(|member| member.addresses.contains(host, port))
    }

    /// The member that a sentinel's record stands for. Its run ID also matches behind NAT or a host name.
    pub fn known_as(&self, instance: &Instance) -> Option<&SetMember<'a>> {
        let by_run_id = || self.members.iter().find(|member| member.has_run_id_of(instance));
        self.at(&instance.host, instance.port).or_else(by_run_id)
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
        let entries = self.primary_of(replica)?.observed?.replicas();
        let mut candidates = entries.iter().filter(|entry| replica.addresses.ports.contains(&entry.port));
        let owner = |entry: &ListedReplica| self.at(&entry.host, entry.port).map(|owner| owner.name.as_str());
        let exact = candidates.clone().find(|entry| owner(entry) == Some(name));
        // A replica that announces nothing is listed with the address that its connection comes from.
        exact.or_else(|| candidates.find(|entry| owner(entry).is_none()))
    }

    /// The primary of a set that should have one. It may be a member that did not answer.
    pub fn primary(&self) -> Option<&SetMember<'a>> {
        let acting = self.members.iter().filter(|member| member.observed.is_some_and(Observed::is_primary));
        let best = acting.map(|member| (self.claim(member), member)).max_by_key(|(claim, _)| *claim);
        if let Some((claim, member)) = best
            && claim.votes + claim.replicas > 0
        {
            return Some(member);
        }
        // A primary without replicas may have restarted empty, while the replicas still wait for the real one.
        let silent = self.members.iter().filter(|member| self.role(&member.name).is_none());
        let awaited =
            silent.map(|member| (self.claim(member), member)).filter(|(claim, _)| claim.replicas > 0);
        awaited.max_by_key(|(claim, _)| *claim).or(best).map(|(_, member)| member)
    }

    fn claim(&self, member: &SetMember<'a>) -> PrimaryClaim {
        let is_member = |other: &&SetMember<'a>| other.name == member.name;
        PrimaryClaim {
            votes: self.votes.iter().filter_map(|vote| self.known_as(vote)).filter(is_member).count(),
            has_keys: member.observed.is_some_and(Observed::has_keys),
            replicas: self
                .members
                .iter()
                .filter_map(|other| self.primary_of(other))
                .filter(is_member)
                .count(),
            is_initial_primary: member.is_initial_primary,
        }
    }

    fn primary_of(&self, replica: &SetMember<'a>) -> Option<&SetMember<'a>> {
        let upstream = replica.observed?.upstream()?;
        if let Some(primary) = self.at(&upstream.host, upstream.port) {
            return Some(primary);
        }
        // It may know its primary by an address that we do not. Once connected, both have the same replication ID.
        if !upstream.is_up {
            return None;
        }
        let id = replica.replication_id()?;
        self.members.iter().find(|other| {
            other.observed.is_some_and(Observed::is_primary) && other.replication_id() == Some(id)
        })
    }

    fn link(&self, replica: &SetMember<'a>, upstream: &Upstream) -> Link {
        let can_confirm = self.primary_of(replica).is_some_and(|primary| primary.observed.is_some());
        let is_current = |entry: &ListedReplica| {
            entry.is_online && entry.lag_seconds.is_some_and(|lag| lag <= MAX_LAG_SECONDS)
        };
        // After a network failure, a replica reports `up` until `repl-timeout`. So its primary must agree, if we
        // can ask it.
        match self.listing(&replica.name) {
            Some(entry) if upstream.is_up && is_current(entry) => Link::Up,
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
    pub fn has_run_id_of(&self, instance: &Instance) -> bool {
        instance.run_id.is_some() && self.observed.is_some_and(|observed| observed.run_id == instance.run_id)
    }

    fn replication_id(&self) -> Option<&String> {
        self.observed?.replication.as_ref()?.history.first()
    }
}

impl Role {
    /// The member that a replica follows.
    pub fn primary(&self) -> Option<&str> {
        match self {
            Role::Primary => None,
            Role::Replica { primary, .. } => primary.as_deref(),
        }
    }

    /// `None` for a primary.
    pub fn link(&self) -> Option<Link> {
        match self {
            Role::Primary => None,
            Role::Replica { link, .. } => Some(*link),
        }
    }
}
