//! How a running server gets from its ports to other ones, and its connections to TLS or back.
//!
//! A connection uses TLS on both ends or on none, so a rolling restart would split the servers into two halves. But all of
//! these settings can change while a server runs, and open connections stay as they are. So new ports open first, then all
//! servers switch at once, and old ports close last. Tried on Redis 6.0 to 8.8 and Valkey 8.0 to 9.1.
//!
//! Here, a *move* is that whole procedure for one server, and the *switch* is its middle step. *Peers* are the
//! servers and sentinels that it exchanges data with, and *links* are the connections between them.

use cachewright_model::{AnyNode, Listeners, ServerConfig};
use cachewright_servers::catalog::{Target, Version, directive};
use cachewright_servers::names::{
    CLUSTER_ANNOUNCE_BUS_PORT, CLUSTER_PORT, PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION,
};
use cachewright_servers::value::BUS_PORT_OFFSET;

use crate::risks::Harm;
use crate::{Action, Change, Hazard, Subject};

/// Since this version, a cluster node tells the others about both of its ports (`clusterMsg` in cluster.h).
const TWO_CLUSTER_PORTS_SINCE: Version = Version::new(7, 2, 0);
/// Since this version, a cluster with TLS redirects a client without TLS to a plain port.
const PLAIN_REDIRECTS_SINCE: Version = Version::new(6, 2, 0);

/// When a setting changes during a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStage {
    /// Before the switch. No connection depends on it yet.
    Open,
    /// On all servers of the deployment at once.
    Switch,
    /// After the switch, once no peer needs it.
    Close,
    /// Only with the server's next restart.
    Restart,
}

/// What the switch of a move does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    ToTls,
    ToPlain,
    ToOtherTlsPort,
}

/// A change of one server's ports, `tls-replication` and `tls-cluster`, from what it has now to what the spec says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TlsMove {
    from: Listeners,
    to: Listeners,
    peers: Peers,
    /// The version of the running server.
    version: Version,
    /// Whether that version accepts `CONFIG SET port`.
    can_change_ports: bool,
}

/// Who else connects to the server, besides its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peers {
    None,
    Replicas,
    Sentinels,
    /// With the port on which the bus listens until the server restarts.
    Cluster {
        bus_port: u16,
    },
}

impl TlsMove {
    /// The move from a server's current configuration to its node in the spec. `None` if nothing moves, or if it is
    /// not a Redis or Valkey server on a host. Also `None` if the plain port gets another number: its peers then see
    /// a different server.
    pub fn new(old: &ServerConfig, old_target: &Target, node: &AnyNode<'_>) -> Option<Self> {
        let deployment = node.deployment;
        if !deployment.is_server() || !node.platform().has_units() {
            return None;
        }
        let from = Listeners::from_config(old)?;
        let to = Listeners::from_config(node.directives()?)?;
        if from == to || from.plain_port.zip(to.plain_port).is_some_and(|(old, new)| old != new) {
            return None;
        }
        let peers = if deployment.in_cluster() {
            Peers::Cluster { bus_port: bus_port(old, from)? }
        } else if deployment.is_monitored() {
            Peers::Sentinels
        } else if deployment.has_replicas() {
            Peers::Replicas
        } else {
            Peers::None
        };
        let version = old_target.versions.first;
        let can_change_ports = directive(old_target, PORT)?.at(version)?.runtime;
        Some(TlsMove { from, to, peers, version, can_change_ports })
    }

    /// In which step of the move a setting changes. `None` for a setting that is not part of the move.
    pub fn stage(&self, setting: &str) -> Option<MoveStage> {
        Some(match setting {
            PORT | TLS_PORT => self.port_stage(setting),
            // Without peers, no link depends on these.
            TLS_CLUSTER | TLS_REPLICATION if self.peers == Peers::None => MoveStage::Open,
            TLS_REPLICATION if self.replicates_on_old_port_until_restart() => MoveStage::Restart,
            // It has no effect outside a cluster.
            TLS_CLUSTER if self.bus_port().is_none() => MoveStage::Open,
            TLS_CLUSTER | TLS_REPLICATION => MoveStage::Switch,
            // A server refuses to drop its certificate while it still uses TLS.
            _ if setting.starts_with("tls-") && self.to.tls_port.is_none() => MoveStage::Close,
            // Certificates and the like must be in place before the TLS port opens.
            _ if setting.starts_with("tls-") => MoveStage::Open,
            _ => return None,
        })
    }

    fn port_stage(&self, setting: &str) -> MoveStage {
        let is_tls = setting == TLS_PORT;
        // `other` is `port` if the setting is `tls-port`, and the other way round.
        let old_other = self.from.port(!is_tls);
        let new_other = self.to.port(!is_tls);
        match (self.from.port(is_tls), self.to.port(is_tls)) {
            // It opens, on a number that is free.
            (None, new) if new != old_other => MoveStage::Open,
            // It closes, and nothing takes over its number.
            (old, None) if old != new_other => MoveStage::Close,
            // It changes its number, or the number passes between plain and TLS.
            _ => MoveStage::Switch,
        }
    }

    /// Whether a cluster replica keeps using the old port of its primary until it restarts. It remembers that port, so
    /// with the other value of `tls-replication`, its next connection would fail.
    fn replicates_on_old_port_until_restart(&self) -> bool {
        let old_port = self.from.replication_port();
        self.bus_port().is_some()
            && self.version >= TWO_CLUSTER_PORTS_SINCE
            && old_port == self.to.port(self.from.tls_replication)
    }

    /// The port on which the cluster bus listens now. Only a restart moves it. `None` outside a cluster.
    pub fn bus_port(&self) -> Option<u16> {
        if let Peers::Cluster { bus_port } = self.peers { Some(bus_port) } else { None }
    }

    pub fn has_peers(&self) -> bool {
        self.peers != Peers::None
    }

    /// Whether its peers connect to another port afterwards, or in another way.
    pub fn moves_links(&self) -> bool {
        self.from.replication_port() != self.to.replication_port()
            || self.from.tls_replication != self.to.tls_replication
            || self.from.tls_cluster != self.to.tls_cluster
    }

    /// Whether `port` or `tls-port` gives up a port that is closed afterwards, or that the other one takes.
    pub fn frees_port(&self, setting: &str) -> bool {
        let is_tls = setting == TLS_PORT;
        let old = self.from.port(is_tls);
        old.is_some() && (self.to.port(is_tls).is_none() || old == self.to.port(!is_tls))
    }

    pub fn direction(&self) -> Direction {
        let gained = tls_uses(self.to).cmp(&tls_uses(self.from));
        if gained.is_lt() {
            Direction::ToPlain
        } else if gained.is_eq() && self.from.tls_port != self.to.tls_port {
            Direction::ToOtherTlsPort
        } else {
            Direction::ToTls
        }
    }

    /// The value of a setting after the move, as `CONFIG SET` takes it. `None` unless it is `tls-replication`,
    /// `tls-cluster`, or a port that can change at run time.
    fn new_value(&self, setting: &str) -> Option<String> {
        match setting {
            PORT if self.can_change_ports => Some(self.to.plain_port.unwrap_or(0).to_string()),
            TLS_PORT if self.can_change_ports => Some(self.to.tls_port.unwrap_or(0).to_string()),
            TLS_REPLICATION => Some(yes_or_no(self.to.tls_replication)),
            TLS_CLUSTER => Some(yes_or_no(self.to.tls_cluster)),
            _ => None,
        }
    }

    /// The risks of turning `tls-replication` or `tls-cluster` on or off. The order of the steps keeps the links up.
    fn link_hazard(&self, setting: &str) -> Option<Hazard> {
        if !self.has_peers() {
            return None;
        }
        let is_on = if setting == TLS_CLUSTER { self.to.tls_cluster } else { self.to.tls_replication };
        // Sentinels, and clusters of older versions, give all clients the same kind of port. Clients that use the
        // other kind are locked out.
        let lockout = match (self.peers, setting) {
            (Peers::Sentinels, TLS_REPLICATION) if is_on => Some(Harm::SentinelsNameTlsPort),
            (Peers::Sentinels, TLS_REPLICATION) => Some(Harm::SentinelsNamePlainPort),
            (Peers::Cluster { .. }, TLS_CLUSTER) if is_on && self.version < PLAIN_REDIRECTS_SINCE => {
                Some(Harm::ClusterNamesTlsPort)
            }
            (Peers::Cluster { .. }, TLS_CLUSTER) if !is_on && self.version < TWO_CLUSTER_PORTS_SINCE => {
                Some(Harm::ClusterNamesPlainPort)
            }
            _ => None,
        };
        let exposure = if is_on { None } else { Some(Harm::PlaintextLinks) };
        exposure.into_iter().chain(lockout).map(Harm::hazard).reduce(Hazard::and)
    }

    /// Gives the change of one setting the action and the risk that it has as a part of this move.
    fn adjust(&self, change: &mut Change) {
        let Subject::Setting(setting) = change.subject.clone() else { return };
        if self.stage(&setting) != Some(MoveStage::Restart)
            && let Some(value) = self.new_value(&setting)
        {
            change.action = Some(Action::command(["CONFIG", "SET", &setting, &value]));
        }
        match setting.as_str() {
            TLS_CLUSTER | TLS_REPLICATION => change.hazard = self.link_hazard(&setting),
            PORT if self.to.plain_port.is_none() && self.to.tls_port.is_some() => {
                change.hazard = Some(Harm::ClosedPlainPort.hazard());
            }
            // With TLS off, its other settings have no effect. The changes of the ports carry the risks.
            name if name != TLS_PORT && name.starts_with("tls-") && !self.to.uses_tls() => {
                change.hazard = None;
            }
            _ => {}
        }
    }
}

fn yes_or_no(is_on: bool) -> String {
    if is_on { "yes" } else { "no" }.to_owned()
}

/// For how many of clients, replication and the cluster bus TLS is on.
fn tls_uses(listeners: Listeners) -> u8 {
    u8::from(listeners.tls_port.is_some())
        + u8::from(listeners.tls_replication)
        + u8::from(listeners.tls_cluster)
}

/// The port of the cluster bus. An announced port comes first, because an unfinished move has set it. The rest follows
/// `clusterInit` in cluster.c.
fn bus_port(config: &ServerConfig, listeners: Listeners) -> Option<u16> {
    for name in [CLUSTER_ANNOUNCE_BUS_PORT, CLUSTER_PORT] {
        if let Some(port @ 1..) = config.number_as::<u16>(name) {
            return Some(port);
        }
    }
    listeners.port(listeners.tls_cluster)?.checked_add(BUS_PORT_OFFSET)
}

/// Whether a change is only safe in the order of `apply`, and on all servers together.
pub fn needs_order(change: &Change) -> bool {
    let settings = [PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION];
    matches!(change.action, Some(Action::Commands(_))) && settings.iter().any(|name| change.is_setting(name))
}

/// Gives the changes of a server on a host the costs and risks that they have in the steps of `apply`.
pub fn adjust(changes: &mut [Change], old: &ServerConfig, node: &AnyNode<'_>) {
    if !node.deployment.is_server() || !node.platform().has_units() {
        return;
    }
    if let Some(tls_move) = TlsMove::new(old, &old.target, node) {
        for change in &mut *changes {
            tls_move.adjust(change);
        }
    }
    // Only a restart moves the cluster bus, so the switch sets `cluster-announce-bus-port` to the old port until
    // then. If the server has that setting and the spec does not, the restart is still due.
    if node.setting(CLUSTER_ANNOUNCE_BUS_PORT).is_none() {
        for change in changes.iter_mut().filter(|change| change.is_setting(CLUSTER_ANNOUNCE_BUS_PORT)) {
            change.action = Some(Action::Restart);
            change.hazard = None;
        }
    }
}
