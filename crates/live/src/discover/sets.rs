//! Groups the servers that were found, by what they report about each other.

use std::collections::BTreeMap;

use cachewright_model::{NodeKind, Slots};

use super::peers::{ReportedPeer, reported_peers};
use super::{Discovery, FoundServer};
use crate::{ClusterNodes, Observed};

/// A primary with its replicas, a cluster, the sentinels that work together, or servers without any peer.
#[derive(Debug, Clone)]
pub struct FoundSet {
    /// Indexes in [`Discovery::servers`], in ascending order. All have the same kind.
    pub members: Vec<usize>,
    /// False for servers without any peer, such as a pool of memcached.
    pub is_linked: bool,
}

impl Discovery {
    /// Every server is in one set. That of the first server comes first.
    pub fn sets(&self) -> Vec<FoundSet> {
        // For each server, the lowest index in its set.
        let mut roots: Vec<usize> = (0..self.servers.len()).collect();
        let mut monitored: Vec<(usize, String, usize)> = Vec::new();
        for (index, server) in self.servers.iter().enumerate() {
            let mut first_by_name = BTreeMap::new();
            for peer in reported_peers(server) {
                let Some(other) = self.position(&peer) else { continue };
                if !may_be(&self.servers[other], &peer, server) || self.is_stale_claim(server, &peer, other) {
                    continue;
                }
                let own = peer.master_name.map_or(index, |name| *first_by_name.entry(name).or_insert(other));
                join(&mut roots, own, other);
            }
            monitored.extend(first_by_name.into_iter().map(|(name, server)| (index, name, server)));
        }
        // Behind NAT, a replica has another address for its primary than we have.
        let mut first_by_history = BTreeMap::new();
        for (index, server) in self.servers.iter().enumerate() {
            if let Some(id) = history(server).first() {
                join(&mut roots, *first_by_history.entry(id).or_insert(index), index);
            }
        }
        self.join_by_slots(&mut roots);
        // Sentinels of one set belong together, also if they do not know each other.
        let mut first_sentinels = BTreeMap::new();
        for (sentinel, name, server) in monitored {
            let first = *first_sentinels.entry((name, roots[server])).or_insert(sentinel);
            join(&mut roots, first, sentinel);
        }

        let mut by_root: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (index, root) in roots.into_iter().enumerate() {
            by_root.entry(root).or_default().push(index);
        }
        let kind = |members: &[usize]| -> NodeKind { self.servers[members[0]].endpoint.kind };
        let mut sets: Vec<FoundSet> = Vec::new();
        for members in by_root.into_values() {
            let is_linked = members.len() > 1;
            match sets
                .iter_mut()
                .find(|set| !is_linked && !set.is_linked && kind(&set.members) == kind(&members))
            {
                Some(pool) => pool.members.extend(members),
                None => sets.push(FoundSet { members, is_linked }),
            }
        }
        sets
    }

    /// Whether `sentinel` lists the server at `index` as a replica, although that is now part of another set. A sentinel
    /// never forgets an address, so this happens when one is reused.
    fn is_stale_claim(&self, sentinel: &FoundServer, peer: &ReportedPeer, index: usize) -> bool {
        let Some(name) = &peer.master_name else { return false };
        let known = |sentinel: &FoundServer, is_named: &dyn Fn(&String) -> bool| -> Vec<usize> {
            let peers = reported_peers(sentinel).into_iter();
            peers
                .filter(|peer| peer.master_name.as_ref().is_some_and(is_named))
                .filter_map(|peer| self.position(&peer))
                .collect()
        };
        // The primary comes first.
        let members = known(sentinel, &|other| other == name);
        let Some(&primary) = members.first().filter(|primary| **primary != index) else { return false };
        let server = &self.servers[index];
        let Some(observed) = server.state.observed() else { return false };
        let source = match observed.upstream() {
            Some(upstream) => {
                let address = server.endpoint.seen_from_outside(upstream.address()).into();
                self.servers
                    .iter()
                    .position(|other| other.is_at(&address))
                    .filter(|source| !members.contains(source))
            }
            // A primary without sentinels of its own is a second primary of this set, which they will demote.
            None => Some(index).filter(|index| {
                self.servers.iter().any(|other| known(other, &|other| other != name).first() == Some(index))
            }),
        };
        // A replica that was promoted, or follows another replica, has an ID in common with the primary.
        source.is_some_and(|source| {
            let own = history(&self.servers[primary]);
            let other = history(&self.servers[source]);
            !own.is_empty() && !other.is_empty() && !other.iter().any(|id| is_real_id(id) && own.contains(id))
        })
    }

    /// Cluster nodes that do not know each other, and own different slots, are parts of one cluster: two whole clusters
    /// would have every slot in common.
    fn join_by_slots(&self, roots: &mut [usize]) {
        let mut parts: BTreeMap<usize, Vec<&Slots>> = BTreeMap::new();
        for (server, root) in self.servers.iter().zip(roots.iter()) {
            let view = server.state.observed().and_then(Observed::cluster_nodes);
            let owned = view.into_iter().flat_map(ClusterNodes::all).map(|node| &node.slots);
            for slots in owned.filter(|slots| !slots.0.is_empty()) {
                parts.entry(*root).or_default().push(slots);
            }
        }
        let mut joined: Option<(usize, Vec<&Slots>)> = None;
        for (root, slots) in parts {
            match &mut joined {
                None => joined = Some((root, slots)),
                Some((first, owned)) => {
                    if !slots
                        .iter()
                        .any(|own| owned.iter().any(|other| !own.intersection(other).0.is_empty()))
                    {
                        join(roots, *first, root);
                        owned.extend(slots);
                    }
                }
            }
        }
    }
}

/// A server without a previous replication ID reports zeros.
fn is_real_id(id: &str) -> bool {
    id.bytes().any(|digit| digit != b'0')
}

/// Whether the server that we reach at a reported address can be the one that `reporter` means. Through a tunnel, or once
/// an address is reused, it is another.
fn may_be(found: &FoundServer, peer: &ReportedPeer, reporter: &FoundServer) -> bool {
    let (Some(observed), Some(_)) = (reporter.state.observed(), found.state.observed()) else {
        return found.endpoint.kind == peer.kind;
    };
    let is_connected = observed.upstream().is_none_or(|upstream| upstream.is_up)
        && observed.replicas().iter().all(|replica| replica.is_online);
    match &peer.id {
        _ if found.endpoint.kind != peer.kind => false,
        Some(id) if observed.is_cluster_enabled => found.has_id(id),
        None if is_connected && observed.replication.is_some() => {
            history(found).first().is_none_or(|id| history(reporter).first() == Some(id))
        }
        _ => true,
    }
}

/// Its replication IDs, the current one first. Connected servers have the same.
fn history(server: &FoundServer) -> &[String] {
    let replication = server.state.observed().and_then(|observed| observed.replication.as_ref());
    replication.map_or(&[], |replication| &replication.history)
}

fn join(roots: &mut [usize], one: usize, other: usize) {
    let (kept, replaced) = (roots[one].min(roots[other]), roots[one].max(roots[other]));
    if kept != replaced {
        roots.iter_mut().filter(|root| **root == replaced).for_each(|root| *root = kept);
    }
}
