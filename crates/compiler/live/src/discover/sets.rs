//! Groups the servers that were found, by what they report about each other.
//!
//! Each server starts in a group of its own. Groups are merged for each kind of evidence that two servers belong
//! together, and each final group becomes a [`FoundSet`]. Servers are identified by their index in
//! [`Discovery::servers`]. A *master name* is the name under which sentinels monitor a primary and its replicas.

use std::collections::BTreeMap;

use cachewright_model::{NodeKind, Slots};

use super::peers::{ReportedPeer, reported_peers};
use super::{Discovery, FoundServer};
use crate::Observed;

/// A primary with its replicas, a cluster, the sentinels that work together, or servers without any peer.
#[derive(Debug, Clone)]
pub struct FoundSet {
    /// Indexes in [`Discovery::servers`], in ascending order. All have the same kind.
    pub members: Vec<usize>,
    /// False for servers without any peer, such as a pool of memcached.
    pub is_linked: bool,
}

/// That a sentinel monitors a server. Both are indexes in [`Discovery::servers`].
struct Monitoring {
    sentinel: usize,
    master_name: String,
    server: usize,
}

/// Divides the servers into disjoint groups, as a union-find structure does.
struct Groups {
    /// For each server, the lowest index in its group.
    roots: Vec<usize>,
}

impl Groups {
    /// Puts each server into a group of its own.
    fn new(server_count: usize) -> Self {
        Groups { roots: (0..server_count).collect() }
    }

    /// Merges the groups of two servers.
    fn join(&mut self, first: usize, second: usize) {
        let kept = self.roots[first].min(self.roots[second]);
        let replaced = self.roots[first].max(self.roots[second]);
        if kept == replaced {
            return;
        }
        for root in &mut self.roots {
            if *root == replaced {
                *root = kept;
            }
        }
    }

    /// The members of each group, ordered by their lowest index.
    fn into_members(self) -> impl Iterator<Item = Vec<usize>> {
        let mut by_root: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (index, root) in self.roots.into_iter().enumerate() {
            by_root.entry(root).or_default().push(index);
        }
        by_root.into_values()
    }
}

impl Discovery {
    /// Groups the servers into sets. Every server is in exactly one, and the set of the first server comes first.
    pub fn sets(&self) -> Vec<FoundSet> {
        let mut groups = Groups::new(self.servers.len());
        let monitorings = self.join_by_reports(&mut groups);
        self.join_by_replication_id(&mut groups);
        self.join_by_slots(&mut groups);
        join_sentinels(&mut groups, monitorings);

        let mut sets: Vec<FoundSet> = Vec::new();
        for members in groups.into_members() {
            if members.len() > 1 {
                sets.push(FoundSet { members, is_linked: true });
                continue;
            }
            // All servers of one kind that have no peer share a set.
            let kind = self.kind_of(&members);
            match sets.iter_mut().find(|set| !set.is_linked && self.kind_of(&set.members) == kind) {
                Some(pool) => pool.members.extend(members),
                None => sets.push(FoundSet { members, is_linked: false }),
            }
        }
        sets
    }

    fn kind_of(&self, members: &[usize]) -> NodeKind {
        self.servers[members[0]].endpoint.kind
    }

    /// Joins each server with the peers that it reports. Returns one monitored server for each sentinel and master name.
    fn join_by_reports(&self, groups: &mut Groups) -> Vec<Monitoring> {
        let mut monitorings = Vec::new();
        for (index, reporter) in self.servers.iter().enumerate() {
            let mut first_by_master_name = BTreeMap::new();
            for peer in reported_peers(reporter) {
                let Some(found) = self.position(&peer) else { continue };
                if !matches_report(&self.servers[found], &peer, reporter)
                    || self.is_stale_claim(reporter, &peer, found)
                {
                    continue;
                }
                match peer.master_name {
                    // The servers that a sentinel monitors belong with each other, not with the sentinel.
                    Some(name) => groups.join(*first_by_master_name.entry(name).or_insert(found), found),
                    None => groups.join(index, found),
                }
            }
            for (master_name, server) in first_by_master_name {
                monitorings.push(Monitoring { sentinel: index, master_name, server });
            }
        }
        monitorings
    }

    /// Joins servers with the same replication ID. Behind NAT, a replica has another address for its primary than we have.
    fn join_by_replication_id(&self, groups: &mut Groups) {
        let mut first_by_id = BTreeMap::new();
        for (index, server) in self.servers.iter().enumerate() {
            if let Some(id) = replication_ids(server).first() {
                groups.join(*first_by_id.entry(id).or_insert(index), index);
            }
        }
    }

    /// Joins cluster nodes that do not know each other, but own different slots. They are parts of one cluster, because two
    /// whole clusters would have every slot in common.
    fn join_by_slots(&self, groups: &mut Groups) {
        let mut slots_by_group: BTreeMap<usize, Vec<&Slots>> = BTreeMap::new();
        for (server, root) in self.servers.iter().zip(&groups.roots) {
            let Some(nodes) = server.state.observed().and_then(Observed::cluster_nodes) else { continue };
            for node in nodes.all().iter().filter(|node| !node.slots.0.is_empty()) {
                slots_by_group.entry(*root).or_default().push(&node.slots);
            }
        }

        // Merges into the first group every other whose slots do not overlap with those merged so far.
        let mut parts = slots_by_group.into_iter();
        let Some((first_root, mut joined_slots)) = parts.next() else { return };
        for (root, slots) in parts {
            if !have_common_slot(&slots, &joined_slots) {
                groups.join(first_root, root);
                joined_slots.extend(slots);
            }
        }
    }

    /// Whether `sentinel` lists the server at `index` as a replica, although that server is now part of another set. A
    /// sentinel never forgets an address, so this happens when one is reused.
    fn is_stale_claim(&self, sentinel: &FoundServer, peer: &ReportedPeer, index: usize) -> bool {
        let Some(master_name) = &peer.master_name else { return false };
        let members = self.monitored_servers(sentinel, |name| name == master_name);
        let Some(&primary) = members.first() else { return false };
        if primary == index {
            return false;
        }
        let Some(source) = self.source_outside_set(index, &members, master_name) else { return false };

        // A replica that was promoted, or replicates from another replica, has an ID in common with the primary.
        let primary_ids = replication_ids(&self.servers[primary]);
        let source_ids = replication_ids(&self.servers[source]);
        let has_common_id = source_ids.iter().any(|id| is_real_id(id) && primary_ids.contains(id));
        !primary_ids.is_empty() && !source_ids.is_empty() && !has_common_id
    }

    /// The server outside the set `members` from which the server at `index` has its data: its upstream, or the server itself
    /// if it is the primary of a set with another master name.
    fn source_outside_set(&self, index: usize, members: &[usize], master_name: &str) -> Option<usize> {
        let server = &self.servers[index];
        if let Some(upstream) = server.state.observed()?.upstream() {
            let address = server.endpoint.seen_from_outside(upstream.address()).into();
            let source = self.servers.iter().position(|other| other.is_at(&address))?;
            return if members.contains(&source) { None } else { Some(source) };
        }
        // A primary without sentinels of its own is a second primary of this set, which the sentinels will demote.
        let has_own_sentinels = self.servers.iter().any(|sentinel| {
            self.monitored_servers(sentinel, |name| name != master_name).first() == Some(&index)
        });
        has_own_sentinels.then_some(index)
    }

    /// The indexes of the servers that `sentinel` monitors under the selected master names. A primary comes before its
    /// replicas.
    fn monitored_servers(&self, sentinel: &FoundServer, is_selected: impl Fn(&str) -> bool) -> Vec<usize> {
        reported_peers(sentinel)
            .iter()
            .filter(|peer| peer.master_name.as_deref().is_some_and(&is_selected))
            .filter_map(|peer| self.position(peer))
            .collect()
    }
}

/// Joins the sentinels that monitor the same set under the same name, even if they do not know each other.
fn join_sentinels(groups: &mut Groups, monitorings: Vec<Monitoring>) {
    let mut first_sentinels = BTreeMap::new();
    for Monitoring { sentinel, master_name, server } in monitorings {
        let first = *first_sentinels.entry((master_name, groups.roots[server])).or_insert(sentinel);
        groups.join(first, sentinel);
    }
}

fn have_common_slot(left: &[&Slots], right: &[&Slots]) -> bool {
    left.iter().any(|slots| right.iter().any(|other| !slots.intersection(other).0.is_empty()))
}

/// A server without a previous replication ID reports zeros.
fn is_real_id(id: &str) -> bool {
    id.bytes().any(|digit| digit != b'0')
}

/// Whether `found`, which we reach at a reported address, can be the server that `reporter` means. Through a tunnel, or once
/// an address is reused, the address can lead to another server.
fn matches_report(found: &FoundServer, peer: &ReportedPeer, reporter: &FoundServer) -> bool {
    if found.endpoint.kind != peer.kind {
        return false;
    }
    // If either could not be read, nothing contradicts the report.
    let (Some(observed), Some(_)) = (reporter.state.observed(), found.state.observed()) else { return true };
    let is_connected = observed.upstream().is_none_or(|upstream| upstream.is_up)
        && observed.replicas().iter().all(|replica| replica.is_online);
    match &peer.id {
        // A cluster node is reported with its ID.
        Some(id) if observed.is_cluster_enabled => found.has_id(id),
        // A primary and a replica with a working link have the same replication ID.
        None if is_connected && observed.replication.is_some() => {
            replication_ids(found).first().is_none_or(|id| replication_ids(reporter).first() == Some(id))
        }
        // There is nothing reliable to compare. The run ID in a sentinel's report changes with each restart.
        _ => true,
    }
}

/// The replication IDs of a server, the current one first. Servers that replicate from each other have the same IDs.
fn replication_ids(server: &FoundServer) -> &[String] {
    let replication = server.state.observed().and_then(|observed| observed.replication.as_ref());
    replication.map_or(&[], |replication| &replication.history)
}
