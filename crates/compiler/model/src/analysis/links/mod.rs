//! The connections that servers open to each other. The rules about peers read them, and need not know whether a spec
//! declares the servers or their own files do.

mod announced;
mod declared;
mod existing;

use std::fmt;
use std::ops::Deref;

use cachewright_diagnostic::{Fact, Owner, Span, Spanned};
use cachewright_servers::names::{
    AUTH_PASS, AUTH_USER, MASTERAUTH, MASTERUSER, REPLICA_PRIORITY, REQUIREPASS, SENTINEL_PASS,
    SENTINEL_USER, TLS_AUTH_CLIENTS, TLS_CLUSTER, TLS_REPLICATION,
};

pub use self::announced::{Destination, Misdirection, misdirections};
use crate::peers::{Endpoint, Peer};
use crate::spec::SecretRef;
use crate::{Fleet, Host, Monitor, Origin, Part, Server, ServerConfig, Setting};

/// In a larger group, each member is only linked to this many others. Members are mostly the same, so all pairs would take
/// quadratic time and show nothing new.
const MAX_PARTNERS: usize = 8;

/// A connection that one server or sentinel, the client, opens to another.
#[derive(Clone, Copy)]
pub struct Link<'m> {
    pub client: LinkEnd<'m>,
    pub server: LinkEnd<'m>,
    pub kind: LinkKind<'m>,
    /// The line that makes the client connect, or else its declaration.
    pub span: Span,
    /// Set if the client's input names the server's address. Otherwise, it is derived, or learned at run time.
    pub written_port: Option<u16>,
    pub route: Route,
}

#[derive(Clone, Copy)]
pub enum LinkKind<'m> {
    Replication,
    /// Replication once roles change.
    FutureReplication,
    /// Replication in a cluster that is large enough for replicas, but whose input does not show any roles. The primary
    /// is unknown, so the node itself is at both ends.
    LikelyReplication,
    /// Between two nodes of a cluster: the bus, and the client port when keys move.
    Cluster,
    Monitoring(&'m Monitor),
    /// Between two sentinels of one primary.
    Voting {
        own: &'m Monitor,
        other: &'m Monitor,
    },
    /// To the other sentinels of one that names a user for them, if they are not in the input. They most likely have the same
    /// users, so the sentinel itself is at both ends.
    LikelyVoting,
}

impl LinkKind<'_> {
    pub fn is_replication(self) -> bool {
        matches!(self, LinkKind::Replication | LinkKind::FutureReplication | LinkKind::LikelyReplication)
    }
}

/// How far a connection is known to go, from near to far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Route {
    /// It uses loopback, or the input does not show that it does not.
    MayBeLoopback,
    /// To an address that is not loopback, but is or may be on the same machine.
    SameMachine,
    /// Over the private network of one machine's containers.
    BetweenContainers,
    BetweenMachines,
}

/// A server or sentinel at one end of a link.
#[derive(Clone, Copy)]
pub struct LinkEnd<'m> {
    server: Server<'m>,
    place: Place<'m>,
}

impl<'m> Deref for LinkEnd<'m> {
    type Target = Server<'m>;

    fn deref(&self) -> &Server<'m> {
        &self.server
    }
}

#[derive(Clone, Copy)]
enum Place<'m> {
    Declared(&'m Host),
    Existing(&'m Peer),
}

/// Its name in messages, with backticks.
impl fmt::Display for LinkEnd<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place {
            Place::Declared(_) => {
                write!(f, "`{}/{}`", self.set.dir_name(), self.node.id)
            }
            Place::Existing(peer) => write!(f, "`{}`", peer.name.value),
        }
    }
}

impl<'m> LinkEnd<'m> {
    /// The name of its deployment, service, workload, unit or file.
    pub fn declaration(&self) -> &'m Spanned<String> {
        match self.place {
            Place::Declared(_) => &self.set.name,
            Place::Existing(peer) => &peer.name,
        }
    }

    /// The deployment or sentinel set whose `[lints]` apply to it. `None` without a spec.
    pub fn owner(&self) -> Option<Owner<String>> {
        self.host().map(|_| self.set.owner().map(str::to_owned))
    }

    /// `None` unless its input declares its host.
    pub fn host(&self) -> Option<&'m Host> {
        match self.place {
            Place::Declared(host) => Some(host),
            Place::Existing(_) => None,
        }
    }

    /// `None` for a node of a spec.
    pub fn peer(&self) -> Option<&'m Peer> {
        match self.place {
            Place::Declared(_) => None,
            Place::Existing(peer) => Some(peer),
        }
    }

    pub fn is_sentinel(&self) -> bool {
        self.set.is_sentinel()
    }

    /// Whether a setting is invalid or could not be read.
    pub fn is_unknown(&self, name: &str) -> bool {
        self.config.is_unknown(&[name])
    }

    /// The SHA-256 of the password at a span, if its value is known.
    pub fn password_hash(&self, span: Span) -> Option<&'m String> {
        self.peer()?.password_hashes.get(&span)
    }

    fn endpoint(&self) -> Endpoint {
        match self.place {
            Place::Declared(host) => Endpoint::from_node(host, &self.server),
            Place::Existing(peer) => peer.endpoint.clone(),
        }
    }

    /// Sentinels can promote any server whose priority is not 0.
    fn can_be_promoted(&self) -> bool {
        self.config.number(REPLICA_PRIORITY) != Some(0)
    }
}

/// What the client of a link logs in with.
pub struct PeerCredentials<'m> {
    /// `None` for the default user.
    pub user: Option<Spanned<&'m str>>,
    pub password: Option<PeerPassword<'m>>,
}

impl<'m> PeerCredentials<'m> {
    /// What a server with this configuration sends to any primary.
    pub fn for_replication(config: &'m ServerConfig) -> Self {
        let user = config.text(MASTERUSER).zip(config.span(MASTERUSER));
        PeerCredentials {
            user: user.map(|(name, span)| Spanned::new(name, span)),
            password: config.setting(MASTERAUTH).and_then(PeerPassword::from_setting),
        }
    }
}

/// Where a password is set.
#[derive(Clone, Copy)]
pub struct PeerPassword<'m> {
    pub secret: &'m SecretRef,
    /// The setting, or the part of the spec that it is derived from.
    pub origin: Span,
    /// The span of the value itself. `None` if it is derived.
    pub value: Option<Span>,
    /// Whether it follows from `replication` or `auth`, which also create its user.
    pub is_derived: bool,
}

impl<'m> PeerPassword<'m> {
    fn from_setting(setting: &'m Setting) -> Option<Self> {
        let secret = setting.secret()?;
        let is_derived = matches!(setting.origin, Origin::Derived(..));
        Some(PeerPassword { secret, origin: setting.origin.span()?, value: setting.value_span, is_derived })
    }
}

impl<'m> Link<'m> {
    /// The setting with which the client turns on TLS for it.
    pub fn tls_setting(&self) -> &'static str {
        if matches!(self.kind, LinkKind::Cluster) { TLS_CLUSTER } else { TLS_REPLICATION }
    }

    pub fn uses_tls(&self) -> bool {
        self.client.config.bool_equals(self.tls_setting(), true)
    }

    /// Whether the server verifies the certificate that the client shows. The cluster bus always does
    /// (`clusterAcceptHandler` in cluster.c).
    pub fn checks_client_certificate(&self) -> bool {
        matches!(self.kind, LinkKind::Cluster) || !self.server.config.has_flag(TLS_AUTH_CLIENTS, "no")
    }

    /// The user that a spec expects in the common name of the client's certificate. `None` if the client sends a password.
    pub fn certificate_user(&self) -> Option<&'m str> {
        let client = self.client.set;
        match self.kind {
            LinkKind::Replication | LinkKind::FutureReplication => Some(client.certificate_user.as_ref()?),
            LinkKind::Monitoring(monitor) if monitor.uses_certificate => {
                Some(client.auth.as_ref()?.user.as_ref()?)
            }
            _ => None,
        }
    }

    /// What the client logs in with. `None` if that is unknown, or if the link has no login.
    pub fn credentials(&self) -> Option<PeerCredentials<'m>> {
        let credentials = match self.kind {
            LinkKind::Cluster => return None,
            LinkKind::Replication | LinkKind::FutureReplication | LinkKind::LikelyReplication => {
                self.replication_credentials()?
            }
            LinkKind::Monitoring(monitor) => self.monitoring_credentials(monitor)?,
            LinkKind::Voting { .. } | LinkKind::LikelyVoting => return self.voting_credentials(),
        };
        // The user is in a certificate, which we have not read.
        let uses_certificate =
            credentials.password.is_none() && self.uses_tls() && self.server.config.has_certificate_logins();
        if uses_certificate { None } else { Some(credentials) }
    }

    fn replication_credentials(&self) -> Option<PeerCredentials<'m>> {
        if self.client.config.is_unknown(&[MASTERUSER, MASTERAUTH])
            || self.client.set.lacks(&[Part::Replication])
        {
            return None;
        }
        Some(PeerCredentials::for_replication(self.client.config))
    }

    /// The primary's own `auth-user` and `auth-pass`, or else the `auth` of the sentinel set.
    fn monitoring_credentials(&self, monitor: &'m Monitor) -> Option<PeerCredentials<'m>> {
        // A spec declares these two settings in the monitored deployment.
        let is_invalid_in_spec =
            self.server.host().is_some() && self.server.set.is_unknown(&[AUTH_USER, AUTH_PASS]);
        if is_invalid_in_spec
            || self.client.config.is_unknown(&[AUTH_USER, AUTH_PASS])
            || self.client.set.lacks(&[Part::Auth])
        {
            return None;
        }

        let auth = self.client.set.login_for(monitor);
        let derived_user = auth.and_then(|auth| auth.user.as_ref());
        let derived_user = derived_user.map(|user| Spanned::new(user.value.as_str(), user.span));
        let derived_password = auth.map(|auth| PeerPassword {
            secret: &auth.password.value,
            origin: auth.password.span,
            value: None,
            is_derived: true,
        });
        Some(PeerCredentials {
            user: monitor.settings.get(AUTH_USER).and_then(user_name).or(derived_user),
            password: monitor
                .settings
                .get(AUTH_PASS)
                .and_then(PeerPassword::from_setting)
                .or(derived_password),
        })
    }

    fn voting_credentials(&self) -> Option<PeerCredentials<'m>> {
        let client = self.client;
        if client.config.is_unknown(&[SENTINEL_USER, SENTINEL_PASS, REQUIREPASS]) {
            return None;
        }
        Some(match client.config.sentinel_directive(SENTINEL_PASS) {
            Some(password) => PeerCredentials {
                user: client.config.sentinel_directive(SENTINEL_USER).and_then(user_name),
                password: PeerPassword::from_setting(password),
            },
            // Without `sentinel-pass`, a sentinel sends its own password (`sentinelSendAuthIfNeeded`).
            None => PeerCredentials {
                user: None,
                password: client.config.setting(REQUIREPASS).and_then(PeerPassword::from_setting),
            },
        })
    }
}

/// The argument of `auth-user` or `sentinel-user`, with the span of the setting.
fn user_name(setting: &Setting) -> Option<Spanned<&str>> {
    Some(Spanned::new(setting.text()?, setting.origin.span()?))
}

impl<'m> Fleet<'m> {
    /// Every connection that the servers need now or after a failover. Those whose address is written in the input come
    /// first, and then those that are open from the start.
    pub fn links(&self) -> Vec<Link<'m>> {
        self.links_where(|_| true)
    }

    /// Like [`Self::links`], but only those of some kinds. Most links of a large fleet are on its cluster buses.
    pub fn links_where(&self, is_wanted: fn(LinkKind<'_>) -> bool) -> Vec<Link<'m>> {
        // Where each node has a host, the topology defines the links. Otherwise, the servers' addresses do.
        let mut links = if self.knowledge.known.has(Fact::Hosts) {
            declared::links(self, is_wanted)
        } else {
            self.peers.links()
        };
        links.retain(|link| is_wanted(link.kind));
        links.sort_by_key(|link| {
            let is_later = matches!(link.kind, LinkKind::FutureReplication | LinkKind::LikelyReplication);
            (link.written_port.is_none(), is_later)
        });
        links
    }
}

/// The others that the member at `index` of a group connects to: the next [`MAX_PARTNERS`], wrapping around at the end.
fn partners<T: Copy>(members: &[T], index: usize) -> impl Iterator<Item = T> {
    members[index + 1..].iter().chain(&members[..index]).take(MAX_PARTNERS).copied()
}
