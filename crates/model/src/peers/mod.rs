//! Existing servers that replicate from or monitor each other. Unlike the nodes of a spec, each has its own users and
//! its own idea of where the primary is, and some members of a set may not be among the inputs.

mod assemble;
mod link;
mod peer;

use std::collections::BTreeMap;

pub use self::link::{Link, LinkKind, PeerCredentials};
pub use self::peer::{Address, Network, Peer};

/// Empty for a spec.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    all: Vec<Peer>,
    sets: Vec<ReplicaSet>,
}

/// A primary with its replicas and sentinels, as indexes in [`Peers::all`].
#[derive(Debug, Clone, Default)]
struct ReplicaSet {
    /// `None` if it is not among the inputs.
    primary: Option<usize>,
    replicas: Vec<usize>,
    /// Each with its name for the primary.
    sentinels: Vec<(usize, String)>,
}

impl ReplicaSet {
    fn servers(&self) -> impl Iterator<Item = usize> + Clone {
        self.primary.into_iter().chain(self.replicas.iter().copied())
    }
}

/// Where a chain of replicas ends.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Root {
    Peer(usize),
    Unseen(Address),
}

impl Peers {
    pub fn new(all: Vec<Peer>) -> Self {
        let peers = Peers { all, sets: Vec::new() };
        let mut sets: BTreeMap<Root, ReplicaSet> = BTreeMap::new();
        for (index, peer) in peers.all.iter().enumerate() {
            if peer.sentinel.is_none() {
                match peer.replicaof().and_then(|address| peers.root(peer, &address)) {
                    Some(root) if root != Root::Peer(index) => {
                        sets.entry(root).or_default().replicas.push(index);
                    }
                    _ => sets.entry(Root::Peer(index)).or_default().primary = Some(index),
                }
            }
            if peer.is_managed() {
                continue;
            }
            for (name, address) in &peer.monitored {
                if let Some(root) = peers.root(peer, address) {
                    sets.entry(root).or_default().sentinels.push((index, name.clone()));
                }
            }
        }
        Peers { sets: sets.into_values().map(|set| peers.without_alternatives(set)).collect(), ..peers }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Peer> {
        self.all.iter()
    }

    /// The data servers that `client` means by a host name or IP address.
    pub fn on_host(&self, client: &Peer, address: &Address) -> impl Iterator<Item = (usize, &Peer)> {
        self.all.iter().enumerate().filter(move |(_, peer)| {
            peer.sentinel.is_none()
                && if address.is_loopback() {
                    peer.network() == client.network()
                } else {
                    peer.has_host(&address.host)
                }
        })
    }

    /// The server that `client` reaches at an address. `None` if there is none, or if it could be one of several.
    pub fn resolve(&self, client: &Peer, address: &Address) -> Option<(usize, &Peer)> {
        let mut matches: Vec<_> =
            self.on_host(client, address).filter(|(_, peer)| peer.may_listen_on(address.port)).collect();
        if matches.len() > 1 {
            matches.retain(|(_, peer)| peer.replicaof().is_none());
        }
        match matches[..] {
            [only] => Some(only),
            _ => None,
        }
    }

    /// `None` for a cycle, and for a loopback address without a server.
    fn root(&self, client: &Peer, address: &Address) -> Option<Root> {
        /// Longer chains of replicas are not used in practice.
        const MAX_CHAIN: usize = 4;
        let (mut client, mut address) = (client, address.clone());
        for _ in 0..MAX_CHAIN {
            let Some((index, server)) = self.resolve(client, &address) else {
                return (!address.is_loopback()).then_some(Root::Unseen(address));
            };
            let Some(next) = server.replicaof() else { return Some(Root::Peer(index)) };
            (client, address) = (server, next.value);
        }
        None
    }

    /// Leaves out files such as `sentinel-dev.conf` and `sentinel-prod.conf`, of which only one may be in use.
    fn without_alternatives(&self, mut set: ReplicaSet) -> ReplicaSet {
        let is_unique = |index: usize, others: &[usize]| {
            others.iter().all(|other| *other == index || self.all[index].runs_beside(&self.all[*other]))
        };
        let replicas = set.replicas.clone();
        let sentinels: Vec<usize> = set.sentinels.iter().map(|(index, _)| *index).collect();
        set.replicas.retain(|index| is_unique(*index, &replicas));
        set.sentinels.retain(|(index, _)| is_unique(*index, &sentinels));
        set
    }
}
