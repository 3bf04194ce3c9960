//! The connections that existing servers open to each other.

use cachewright_diagnostic::{Span, Spanned};

use super::{Address, Network, Peer, Peers, ReplicaSet};
use crate::{Monitor, Setting};

/// A cluster of this size normally has replicas: three shards with one each.
const CLUSTER_WITH_REPLICAS: usize = 6;

#[derive(Clone)]
pub struct Link<'m> {
    pub client: &'m Peer,
    pub server: &'m Peer,
    pub kind: LinkKind<'m>,
    /// The line that makes the client connect, or else its declaration.
    pub span: Span,
    /// Set if the client's configuration names this server.
    pub address: Option<Address>,
}

#[derive(Clone, Copy)]
pub enum LinkKind<'m> {
    Replication,
    /// Replication once roles change.
    FutureReplication,
    Monitoring(&'m Monitor),
    /// Between two sentinels of one primary.
    Voting {
        own: &'m Monitor,
        other: &'m Monitor,
    },
}

/// What the client of a link logs in with.
pub struct PeerCredentials<'m> {
    /// `None` for the default user.
    pub user: Option<Spanned<&'m str>>,
    pub password: Option<&'m Setting>,
}

impl<'m> Link<'m> {
    /// `None` if they are unknown.
    pub fn credentials(&self) -> Option<PeerCredentials<'m>> {
        let config = self.client.config();
        let first_arg =
            |setting: &'m Setting| Some(Spanned::new(setting.first_arg()?, setting.origin.span()?));
        let (names, user, password): (&[&str], _, _) = match self.kind {
            LinkKind::Replication | LinkKind::FutureReplication => {
                let user = config.text("masteruser").zip(config.span("masteruser"));
                (
                    &["masteruser", "masterauth"],
                    user.map(|(name, span)| Spanned::new(name, span)),
                    config.setting("masterauth"),
                )
            }
            LinkKind::Monitoring(Monitor { settings, .. }) => (
                &["auth-user", "auth-pass"],
                settings.get("auth-user").and_then(first_arg),
                settings.get("auth-pass"),
            ),
            LinkKind::Voting { .. } => {
                let settings = &self.client.sentinel.as_ref()?.sentinel_sets().next()?.global_directives;
                // Without `sentinel-pass`, a sentinel sends its own password (`sentinelSendAuthIfNeeded`).
                let password = settings.get("sentinel-pass");
                let user = password.and(settings.get("sentinel-user")).and_then(first_arg);
                (
                    &["sentinel-user", "sentinel-pass", "requirepass"],
                    user,
                    password.or_else(|| config.setting("requirepass")),
                )
            }
        };
        let password = password.filter(|setting| setting.secret().is_some());
        (!names.iter().any(|name| self.client.is_unknown(name))).then_some(PeerCredentials { user, password })
    }

    /// Whether the connection is known not to use loopback.
    pub fn is_remote(&self) -> bool {
        match (self.client.network(), self.server.network()) {
            (Network::Unknown, _) | (_, Network::Unknown) => {
                self.address.as_ref().is_some_and(|address| !address.is_loopback() && address.ip().is_some())
            }
            _ => self.client.endpoint.is_remote_from(&self.server.endpoint),
        }
    }
}

impl Peers {
    /// Every connection that the servers need now or after a failover.
    pub fn links(&self) -> impl Iterator<Item = Link<'_>> {
        let in_sets =
            self.sets.iter().flat_map(|set| [self.replication_links(set), self.sentinel_links(set)]);
        in_sets
            .flatten()
            .chain(self.cluster_links())
            .filter(|link| !link.client.is_managed() && !link.server.is_managed())
    }

    fn replication_links(&self, set: &ReplicaSet) -> Vec<Link<'_>> {
        let mut links = Vec::new();
        for index in set.servers() {
            let client = &self.all[index];
            let upstream = client.replicaof();
            let primary =
                upstream.as_ref().and_then(|address| self.resolve(client, address)).map(|(index, _)| index);
            let span = upstream.as_ref().map_or(client.name.span, |address| address.span);
            for other in set.servers().filter(|other| *other != index) {
                let server = &self.all[other];
                if Some(other) == primary {
                    let address = upstream.clone().map(|address| address.value);
                    links.push(Link { client, server, kind: LinkKind::Replication, span, address });
                } else if !set.sentinels.is_empty() && server.config().number("replica-priority") != Some(0) {
                    // Sentinels can promote any server whose priority is not 0.
                    links.push(Link {
                        client,
                        server,
                        kind: LinkKind::FutureReplication,
                        span,
                        address: None,
                    });
                }
            }
        }
        links
    }

    fn sentinel_links(&self, set: &ReplicaSet) -> Vec<Link<'_>> {
        let sentinels = set.sentinels.iter().filter_map(|(index, name)| {
            let peer = &self.all[*index];
            Some((peer, peer.monitor(name)?, peer.endpoint.monitored.get(name)?))
        });
        let mut sentinels: Vec<_> = sentinels.collect();
        sentinels.dedup_by(|a, b| std::ptr::eq(a.0, b.0));
        let mut links = Vec::new();
        for &(client, own, address) in &sentinels {
            let link =
                |server, kind, named| Link { client, server, kind, span: address.span, address: named };
            let primary = self.resolve(client, address).map(|(index, _)| index);
            for index in set.servers() {
                let named = (Some(index) == primary).then(|| address.value.clone());
                links.push(link(&self.all[index], LinkKind::Monitoring(own), named));
            }
            // A peer with several copies stands for several sentinels, which also connect to each other.
            let others = sentinels
                .iter()
                .filter(|(server, ..)| client.endpoint.copies > 1 || !std::ptr::eq(client, *server));
            links.extend(
                others.map(|&(server, other, _)| link(server, LinkKind::Voting { own, other }, None)),
            );
        }
        links
    }

    /// Shards are assigned at run time, so each node stands in for its future primary.
    fn cluster_links(&self) -> Vec<Link<'_>> {
        let mut links = Vec::new();
        for nodes in self.clusters() {
            // Nodes with and without a password are variants, of which only one kind is in use.
            let has_password = |peer: &Peer| peer.config().setting("requirepass").is_some();
            for &peer in &nodes {
                let peers = nodes.iter().filter(|other| has_password(other) == has_password(peer));
                if peers.map(|other| other.endpoint.copies).sum::<usize>() >= CLUSTER_WITH_REPLICAS {
                    links.push(Link {
                        client: peer,
                        server: peer,
                        kind: LinkKind::FutureReplication,
                        span: peer.config().setting_or_node_span("cluster-enabled"),
                        address: None,
                    });
                }
            }
        }
        links
    }
}
