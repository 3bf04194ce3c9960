//! Whether an input shows all members of a set. A rule such as one that asks for three sentinels must not count an
//! incomplete set.
//!
//! A *peer* is one declaration of a server or sentinel: a file, unit, service or workload. It may run as several
//! *copies*. A *set* is a primary with its replicas and sentinels, and its *members* are indexes into `Peers::all`. An
//! *orphan* is a peer whose primary is unknown, so that it might belong to any set.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Fact, Span};
use cachewright_servers::names::{CLUSTER_ENABLED, PORT, REPLICAOF, TLS_PORT};

use super::{Peer, Peers, ReplicaSet};
use crate::{Node, Unknown, UnknownScope};

/// No rule distinguishes larger numbers of identical nodes.
pub(super) const MAX_COPIES: usize = 100;

/// What to assume about a server or sentinel whose primary is unknown: either its address could not be read, or no
/// input has a server at that address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Orphan {
    /// It may belong to any set.
    MayBelong,
    /// It may belong to any set if the address of its primary was read.
    MayBelongIfAddressed,
    /// It belongs to no set.
    Ignore,
}

/// The sentinels of a set, each once, even if it knows the primary by two names.
pub(super) fn sentinel_indexes(set: &ReplicaSet) -> Vec<usize> {
    let mut indexes: Vec<usize> = set.sentinels.iter().map(|(index, _)| *index).collect();
    indexes.dedup();
    indexes
}

impl Peers {
    /// Whether this is a server of a set that replicates over loopback, each server on a port of its own.
    pub(super) fn replicates_over_loopback(&self, set: &ReplicaSet, peer: &Peer) -> bool {
        let servers = set.servers().map(|index| &self.all[index]);
        // Servers that only speak TLS all have `port 0`.
        let ports: BTreeSet<_> =
            servers.clone().map(|server| [PORT, TLS_PORT].map(|name| server.config().number(name))).collect();
        !peer.is_sentinel()
            && !set.replicas.is_empty()
            && ports.len() > set.replicas.len()
            && servers.filter_map(Peer::replicaof).all(|address| address.is_loopback())
    }

    /// The members of the sets that could not be counted, each with the fact that is missing.
    ///
    /// A set is listed if it would be complete but for a server or sentinel whose primary is unknown. So are sentinels
    /// whose quorum needs more of them than their containers declare.
    pub fn uncounted(&self) -> impl Iterator<Item = (&Peer, Fact)> {
        let mut found = Vec::new();
        for set in &self.sets {
            // Complete if orphans are ignored, but not if they may belong to it: only an orphan is in the way.
            if self.has_all_servers(set, Orphan::Ignore) && !self.has_all_servers(set, Orphan::MayBelong) {
                found.extend(set.servers().map(|index| (&self.all[index], Fact::Replicas)));
            }
            let may_be_more = self.has_all_sentinels(set, Orphan::Ignore) || self.needs_more_sentinels(set);
            if may_be_more && !self.has_all_sentinels(set, Orphan::MayBelong) {
                found.extend(set.sentinels.iter().map(|(index, _)| (&self.all[*index], Fact::Roles)));
            }
        }
        found.into_iter()
    }

    /// Explains to the user why members of [`Self::uncounted`] are only partly checked. There are two reasons: a
    /// replica's primary address matches no server, or a quorum needs more sentinels than there are.
    ///
    /// Unreadable or invalid settings are left out, because they have their own findings. So are the addresses for
    /// which `is_wrong`, given their span, says that they are known mistakes.
    pub fn why_uncounted(&self, is_wrong: impl Fn(Span) -> bool) -> Vec<(&Peer, Unknown)> {
        let orphan = self.all.iter().find(|peer| {
            !peer.is_sentinel()
                && peer
                    .replicaof()
                    .is_some_and(|address| self.resolve(peer, &address).is_none() && !is_wrong(address.span))
        });
        let mut found = Vec::new();
        for set in &self.sets {
            if let Some(orphan) = orphan
                && self.has_all_servers(set, Orphan::Ignore)
                && !self.has_all_servers(set, Orphan::MayBelongIfAddressed)
            {
                let reason = format!(
                    "`{}` may be one of its replicas, but replicates from an address that matches no server in the checked files",
                    orphan.name.value
                );
                let help = "correct the replica's `replicaof` address, or also check the file that declares the server at that address";
                found.extend(set.servers().map(|index| self.partly_checked(index, &reason, help)));
            }
            if self.needs_more_sentinels(set) && !self.has_all_sentinels(set, Orphan::Ignore) {
                let reason = "its quorum is higher than the number of sentinels in the checked files";
                let help = "declare how many copies of the sentinel run";
                for index in sentinel_indexes(set) {
                    found.push(self.partly_checked(index, reason, help));
                }
            }
        }
        found
    }

    /// The peer at `index`, with a note on why it is only partly checked.
    fn partly_checked(&self, index: usize, reason: &str, help: &str) -> (&Peer, Unknown) {
        let peer = &self.all[index];
        (peer, Unknown::new(UnknownScope::Runtime, peer.name.span, reason).help(help))
    }

    /// Whether a sentinel in a container has a quorum above the number of sentinels. Plain files do not count, because
    /// one file can be used on any number of machines.
    fn needs_more_sentinels(&self, set: &ReplicaSet) -> bool {
        let count: usize = sentinel_indexes(set).iter().map(|index| self.all[*index].endpoint.copies).sum();
        set.sentinels.iter().any(|(index, name)| {
            let peer = &self.all[*index];
            let quorum = peer.monitor(name).and_then(|monitor| usize::try_from(monitor.quorum.value).ok());
            peer.has_own_network() && quorum.is_some_and(|quorum| quorum > count)
        })
    }

    /// Whether the input shows all servers of a set.
    pub(super) fn has_all_servers(&self, set: &ReplicaSet, orphans: Orphan) -> bool {
        let members: Vec<usize> = set.servers().collect();
        let may_be_replica = |peer: &Peer| self.may_replicate(peer, &members, orphans);
        match members[..] {
            [only] => self.is_alone(set, only, may_be_replica),
            _ => set.known_primary().is_some() && self.is_complete(set, &members, may_be_replica),
        }
    }

    /// Whether this primary has replicas, and no other peer may be one of them. The number of replicas may still be
    /// unknown, but any further ones are copies of the known ones, so what holds for those holds for all.
    pub fn has_each_kind_of_replica(&self, primary: &Node) -> bool {
        let is_its_set = |set: &&ReplicaSet| {
            set.known_primary().is_some_and(|index| self.all[index].name.span == primary.span)
        };
        let Some(set) = self.sets.iter().find(is_its_set) else { return false };
        let members: Vec<usize> = set.servers().collect();
        let mut others = self.others(&members);
        !set.replicas.is_empty() && !others.any(|peer| self.may_replicate(peer, &members, Orphan::MayBelong))
    }

    /// Whether `peer` may be a replica of one of `members`.
    fn may_replicate(&self, peer: &Peer, members: &[usize], orphans: Orphan) -> bool {
        if peer.is_sentinel() {
            return false;
        }
        if orphans == Orphan::MayBelong && peer.is_unknown(REPLICAOF) {
            return true;
        }
        let Some(address) = peer.replicaof() else { return false };
        match self.resolve(peer, &address) {
            Some((index, _)) => members.contains(&index),
            None => orphans != Orphan::Ignore,
        }
    }

    /// The peers that are not among `members`.
    fn others(&self, members: &[usize]) -> impl Iterator<Item = &Peer> {
        self.all.iter().enumerate().filter(|(index, _)| !members.contains(index)).map(|(_, peer)| peer)
    }

    /// Whether the input shows all sentinels of a set.
    pub(super) fn has_all_sentinels(&self, set: &ReplicaSet, orphans: Orphan) -> bool {
        let Some((_, master_name)) = set.sentinels.first() else { return false };
        // Another sentinel may belong if it uses the same name for its primary, or if its `monitor` lines are unknown.
        let may_belong = |peer: &Peer| {
            let monitored = &peer.endpoint.monitored;
            peer.is_sentinel()
                && ((orphans == Orphan::MayBelong && monitored.is_empty())
                    || monitored.contains_key(master_name))
        };
        let members = sentinel_indexes(set);
        self.is_complete(set, &members, may_belong)
            || (self.has_sentinel_beside_each_server(set) && !self.others(&members).any(may_belong))
    }

    /// Whether the files describe whole machines: each binds its own address, and has a server and a sentinel. Such
    /// files are no templates, so even two are all that there are, unless their quorum needs more.
    fn has_sentinel_beside_each_server(&self, set: &ReplicaSet) -> bool {
        let of_servers: BTreeSet<_> = set.servers().map(|index| self.all[index].bound_ip()).collect();
        let of_sentinels: BTreeSet<_> =
            set.sentinels.iter().map(|(index, _)| self.all[*index].bound_ip()).collect();
        let mut monitors = set.sentinels.iter().filter_map(|(index, name)| self.all[*index].monitor(name));
        of_servers == of_sentinels
            && of_servers.len() > 1
            && !of_servers.contains(&None)
            && monitors.all(|monitor| {
                usize::try_from(monitor.quorum.value).is_ok_and(|quorum| quorum <= of_sentinels.len())
            })
    }

    /// Whether a server without replicas is meant to have none. A container's project or manifests list what runs
    /// beside it, but a file or a unit can be used on any number of machines.
    fn is_alone(&self, set: &ReplicaSet, index: usize, may_be_replica: impl Fn(&Peer) -> bool) -> bool {
        let peer = &self.all[index];
        // Sentinels make replicas of a workload's other pods at run time, and a cluster assigns them.
        let may_get_replicas = (peer.endpoint.copies > 1
            && self.all.iter().any(super::peer::Peer::is_sentinel))
            || !peer.config().bool_equals(CLUSTER_ENABLED, false);
        let is_declared_container =
            peer.runtime().is_some_and(|runtime| runtime.is_container() && runtime.has_known_mounts());
        set.known_primary() == Some(index)
            && is_declared_container
            && peer.replicaof().is_none()
            && !may_get_replicas
            && !self.all.iter().any(may_be_replica)
    }

    /// Whether `members` are likely to be all servers, or all sentinels, of a set. There must be enough of them, and no
    /// other peer for which `may_belong` holds.
    ///
    /// One is never enough, because a single service may be scaled when it is started. Two are enough if they reach
    /// their primary by a private address, which works nowhere else. Otherwise it takes three: one or two files may be
    /// templates for more, and containers that use an outside address probably have siblings on other hosts.
    fn is_complete(&self, set: &ReplicaSet, members: &[usize], may_belong: impl Fn(&Peer) -> bool) -> bool {
        let count: usize = members.iter().map(|index| self.all[*index].endpoint.copies).sum();
        let is_private = members.iter().all(|index| self.uses_private_address(set, &self.all[*index]));
        let minimum = if is_private { 2 } else { 3 };
        (minimum..=MAX_COPIES).contains(&count) && !self.others(members).any(may_belong)
    }

    /// Whether `peer` reaches its primary over loopback, or by a name that the platform gives the primary.
    fn uses_private_address(&self, set: &ReplicaSet, peer: &Peer) -> bool {
        if self.replicates_over_loopback(set, peer) {
            return true;
        }
        let primary = set.known_primary().map(|index| &self.all[index].endpoint);
        peer.endpoint
            .primaries()
            .all(|address| primary.is_some_and(|primary| primary.has_address(&address.host)))
    }
}
