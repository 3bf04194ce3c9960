//! Gives the updates of a *TLS move* their stages: open the new ports, *switch* all servers at once, close the old ports.

use cachewright_change::tls_move::{MoveStage, TlsMove};
use cachewright_change::{ServerCommand, Subject};
use cachewright_model::{AnyNode, Topology};
use cachewright_servers::names::{CLUSTER_ANNOUNCE_BUS_PORT, PORT, TLS_PORT, TLS_REPLICATION};

use super::update::Update;
use super::{RestartReason, Work, setting_name};
use crate::stages::Stage;
use crate::step::Blocker;

impl Work {
    /// Fits the updates into the stages of a TLS move, or adds a blocker if the move cannot be made. `reasons` are the
    /// reasons for a restart that no setting shows.
    pub(super) fn order_tls_move(
        &mut self,
        node: &AnyNode<'_>,
        tls_move: &TlsMove,
        reasons: &[RestartReason],
    ) {
        let has_switch = self
            .updates
            .iter()
            .any(|update| move_stage(tls_move, &update.subject) == Some(MoveStage::Switch));
        // A port that the move needs only opens with a restart.
        let port_needs_restart = self.restart.iter().any(|reason| match reason {
            RestartReason::Changed(subject) => {
                is_port(subject) && move_stage(tls_move, subject) != Some(MoveStage::Close)
            }
            _ => false,
        });
        if tls_move.has_peers() && tls_move.moves_links() && port_needs_restart {
            self.blockers.push(Blocker::TlsPortFirst);
        }

        let restarts = !self.restart.is_empty() || !reasons.is_empty();
        // Peers must switch together, so they do that live. Otherwise, a restart that is due anyway makes the whole
        // move.
        let is_live = (tls_move.has_peers() && has_switch) || !restarts;
        for update in &mut self.updates {
            match move_stage(tls_move, &update.subject) {
                Some(MoveStage::Open) => update.precedes_restart |= is_live,
                Some(MoveStage::Switch) => {
                    update.stage = Stage::SwitchTls;
                    update.precedes_restart = is_live;
                }
                Some(MoveStage::Close) => {
                    update.stage = Stage::Finish;
                    update.precedes_restart = false;
                }
                Some(MoveStage::Restart) | None => {}
            }
        }
        // Closing a port sorts first: a port must be closed before it can open as the other kind (plain or TLS), and
        // before its certificate goes.
        self.updates.sort_by_key(|Update { subject, .. }| {
            let closes_port = is_port(subject) && tls_move.frees_port(setting_name(subject));
            !closes_port
        });
        if has_switch && is_live {
            self.tls_switch = Some(tls_move.direction());
            if let Some(port) = tls_move.bus_port() {
                self.keep_bus_port(node, port);
            }
        }
    }

    /// Makes a cluster node announce its current bus port until it restarts. After the TLS switch, it would otherwise
    /// announce a new bus port, but go on listening on the old one.
    fn keep_bus_port(&mut self, node: &AnyNode<'_>, port: u16) {
        if node.setting(CLUSTER_ANNOUNCE_BUS_PORT).is_some() {
            return self.blockers.push(Blocker::AnnouncedBusPort);
        }
        let port = port.to_string();
        let update = Update {
            subject: Subject::Setting(CLUSTER_ANNOUNCE_BUS_PORT.to_owned()),
            commands: vec![ServerCommand::new(["CONFIG", "SET", CLUSTER_ANNOUNCE_BUS_PORT, &port])],
            value: Some(port),
            stage: Stage::SwitchTls,
            risks: Vec::new(),
            note: None,
            is_internal_login: false,
            affects_access: true,
            disconnects_replicas: false,
            logged_out_user: None,
            precedes_restart: true,
        };
        self.updates.insert(0, update);
        if !self.restart.contains(&RestartReason::Links) {
            self.restart.insert(0, RestartReason::Links);
        }
    }

    /// The updates that [`Operation::SwitchTls`](crate::Operation::SwitchTls) makes, in their order.
    pub fn switch_updates(&self) -> impl Iterator<Item = &Update> {
        self.updates.iter().filter(|update| update.stage == Stage::SwitchTls)
    }
}

/// `None` if the subject is not part of the move.
fn move_stage(tls_move: &TlsMove, subject: &Subject) -> Option<MoveStage> {
    match subject {
        Subject::Setting(name) => tls_move.stage(name),
        _ => None,
    }
}

fn is_port(subject: &Subject) -> bool {
    matches!(subject, Subject::Setting(name) if name == PORT || name == TLS_PORT)
}

/// Whether `setting`, which is `tls-cluster` or `tls-replication`, affects the connections between the nodes.
pub(super) fn is_used_between_nodes(topology: &Topology, setting: &str) -> bool {
    match topology {
        Topology::Standalone => false,
        Topology::Cluster { .. } => true,
        Topology::Replicated { .. } | Topology::Sentinel { .. } => setting == TLS_REPLICATION,
    }
}
