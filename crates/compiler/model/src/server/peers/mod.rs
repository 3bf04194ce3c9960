//! Existing servers that replicate from or monitor each other. Unlike the nodes of a spec, each has its own users and
//! its own idea of where the primary is, and some members of a set may not be among the inputs.
//!
//! The [`Resolver`] alone decides which server an address means, and which servers form a set. It knows each server as
//! an [`Endpoint`], also the nodes of a spec and running servers. [`Peers`] adds their settings, for the rules.

mod address;
mod assemble;
mod complete;
mod endpoint;
mod peer;
mod resolver;
#[cfg(test)]
mod tests;

pub use self::address::{Address, is_generated_from, is_host, is_loopback, same_host};
pub use self::assemble::Assembled;
pub use self::endpoint::{ClusterKey, Endpoint, Network};
pub use self::peer::Peer;
pub use self::resolver::{Cluster, Primary, ReplicaSet, Resolver};

/// The existing servers of an input, grouped into replica sets. Empty for a spec.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    pub(crate) all: Vec<Peer>,
    resolver: Resolver,
    /// The indexes in these sets refer to `all`.
    pub(crate) sets: Vec<ReplicaSet>,
}

impl Peers {
    pub fn new(all: Vec<Peer>) -> Self {
        let resolver = Resolver::new(all.iter().map(|peer| peer.endpoint.clone()).collect());
        Peers::linked_by(resolver, all)
    }

    /// The same servers, but also with the links that are only likely, as `import` assumes them. `None` if that changes
    /// no set.
    pub fn with_assumptions(&self) -> Option<Self> {
        let peers = self.clone().assuming();
        (peers.sets != self.sets).then_some(peers)
    }

    /// Like [`Self::with_assumptions`], even if that changes no set.
    #[must_use]
    pub fn assuming(self) -> Self {
        Peers::linked_by(self.resolver.with_assumptions(), self.all)
    }

    /// Groups the peers into the sets that `resolver` finds, but keeps apart the files that do not run together.
    fn linked_by(resolver: Resolver, all: Vec<Peer>) -> Self {
        let mut sets = Vec::new();
        for set in resolver.sets() {
            // Files that replicate from a loopback address at which there is no server are templates, and have nothing
            // else in common. Each becomes a set of its own.
            if matches!(&set.primary, Primary::Unseen(address) if address.is_loopback()) {
                sets.extend(set.replicas.into_iter().map(|index| ReplicaSet {
                    primary: Primary::Known(index),
                    replicas: Vec::new(),
                    sentinels: Vec::new(),
                }));
            } else {
                sets.push(without_alternatives(&all, set));
            }
        }
        Peers { all, resolver, sets }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Peer> {
        self.all.iter()
    }

    /// See [`Resolver::on_host`].
    pub fn on_host(&self, client: &Peer, address: &Address) -> impl Iterator<Item = (usize, &Peer)> {
        self.resolver.on_host(&client.endpoint, address).into_iter().map(|index| (index, &self.all[index]))
    }

    /// See [`Resolver::resolve`].
    pub fn resolve(&self, client: &Peer, address: &Address) -> Option<(usize, &Peer)> {
        self.resolver.resolve(&client.endpoint, address).map(|index| (index, &self.all[index]))
    }

    /// The nodes of each cluster.
    pub fn clusters(&self) -> impl Iterator<Item = Vec<&Peer>> {
        let clusters = self.resolver.clusters().into_iter();
        clusters.map(|cluster| cluster.nodes.into_iter().map(|index| &self.all[index]).collect())
    }
}

/// Leaves out files such as `sentinel-dev.conf` and `sentinel-prod.conf`, of which only one may be in use.
fn without_alternatives(all: &[Peer], mut set: ReplicaSet) -> ReplicaSet {
    let replicas = set.replicas.clone();
    let sentinels: Vec<usize> = set.sentinels.iter().map(|(index, _)| *index).collect();
    set.replicas.retain(|index| runs_beside_all(all, *index, &replicas));
    // Files of one name in several directories may be for one host each, or alternatives. Either way, one of them runs.
    let file_name = |index: &usize| all[*index].endpoint.declaration.file_name();
    let stand_in =
        sentinels.first().filter(|first| sentinels.iter().all(|other| file_name(other) == file_name(first)));
    set.sentinels.retain(|(index, _)| stand_in == Some(index) || runs_beside_all(all, *index, &sentinels));
    set
}

/// Whether the peer at `index` is meant to run at the same time as each other member of `group`.
fn runs_beside_all(all: &[Peer], index: usize, group: &[usize]) -> bool {
    group.iter().all(|other| *other == index || all[index].runs_beside(&all[*other]))
}
