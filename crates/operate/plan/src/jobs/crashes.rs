//! Decides whether starting a stopped primary can lose data. templates/scripts/crashes.sh has the same rules, and
//! refuses each start that is not safe here. tests/crashes.rs runs both on the same states.
//!
//! The danger is that replicas copy whatever their primary has loaded. After a crash, that may be less than they
//! have.

use cachewright_change::Risk;

use crate::group::{Group, Member, Saved, Status};
use crate::step::Warning;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StartVerdict {
    Safe,
    /// These stopped replicas may have the only copy of the data. They must start first, so that `start.sh` can ask
    /// them.
    AfterStartOf(Vec<String>),
    /// A replica has newer data, and the servers or sentinels are expected to promote it.
    AfterFailover,
    /// A replica has newer data, and only `failover` promotes it.
    LosesWithoutFailover(Warning),
    /// The start may lose data, and there is no better way.
    Loses(Warning),
}

impl StartVerdict {
    fn loses(reason: String) -> Self {
        StartVerdict::Loses(Warning::new(Risk::DataLoss, reason))
    }
}

/// Whether a running replica has data that its stopped primary lacks.
fn has_newer_data(replica: &Member, primary: &Member) -> bool {
    if !replica.data.has_keys {
        return false;
    }
    // A replica that has kept running has the primary's recent writes in memory.
    if !replica.data.is_restored {
        return true;
    }

    // The replica has restarted as well, so it only has what its own files had.
    match primary.data.saved {
        // Any files are better than none, unless they are left over from the first sync of a replica that saves nothing.
        Saved::Nothing => replica.data.survives_restart,
        _ => primary.data.offset.is_some_and(|offset| replica.data.offset > Some(offset)),
    }
}

impl Group {
    /// Whether `stopped` can start now without a loss of data, or what must happen first.
    pub(crate) fn judge_start(&self, stopped: &Member) -> StartVerdict {
        let name = &stopped.name;
        let saved = stopped.data.saved;
        let is_watched = !self.watchers.is_empty();
        // No other server copies from a replica.
        if !stopped.is_primary() {
            return StartVerdict::Safe;
        }
        // Another server has become the primary, so this one will start as its replica and drop its own data.
        if let Some(successor) = self.primary().filter(|primary| primary.data.has_keys) {
            // That is safe if sentinels have chosen the other server, or if there is no data to drop. Otherwise
            // nothing says that the running one is the right primary.
            if is_watched || saved == Saved::Nothing {
                return StartVerdict::Safe;
            }
            return StartVerdict::loses(format!(
                "{name} drops its data, because it becomes a replica of {}. If you need that data, copy the data \
                 files of {name} first",
                successor.name
            ));
        }
        if saved == Saved::Everything {
            return StartVerdict::Safe;
        }
        self.judge_start_after_crash(stopped)
    }

    /// For a stopped primary whose files may lack some of its writes.
    fn judge_start_after_crash(&self, stopped: &Member) -> StartVerdict {
        let name = &stopped.name;
        let is_cluster = self.is_cluster();
        let stopped_replicas: Vec<&Member> = self
            .declared()
            .filter(|other| other.status == Status::Stopped && other.primary() == Some(name))
            .collect();
        let unresponsive_peer = self.members.iter().find(|other| {
            // In a cluster, only its own replicas have the same data. Elsewhere, all servers do.
            let is_peer = if is_cluster { other.primary() == Some(name) } else { other.is_declared };
            is_peer && matches!(other.status, Status::Unresponsive(_))
        });

        if self.replicas_of(name).any(|replica| has_newer_data(replica, stopped)) {
            // If all replicas answer, `start.sh` itself makes one take over.
            if is_cluster && unresponsive_peer.is_none() && stopped_replicas.is_empty() {
                return StartVerdict::Safe;
            }
            if is_cluster || !self.watchers.is_empty() {
                return StartVerdict::AfterFailover;
            }
            let reason = format!(
                "the replicas of {name} drop all writes that {name} had not saved. To keep these writes, run `failover` \
                 instead"
            );
            return StartVerdict::LosesWithoutFailover(Warning::new(Risk::DataLoss, reason));
        }
        if let Some(peer) = unresponsive_peer {
            let reason =
                format!("{} does not respond, and may have writes that {name} has not saved", peer.name);
            return StartVerdict::loses(reason);
        }

        // If only the replicas save, their files are all that is left.
        let saving = stopped_replicas.iter().filter(|replica| replica.data.survives_restart);
        let names: Vec<String> = saving.map(|replica| replica.name.clone()).collect();
        let primary_saves = stopped.data.survives_restart || stopped.data.saved != Saved::Nothing;
        if primary_saves || names.is_empty() { StartVerdict::Safe } else { StartVerdict::AfterStartOf(names) }
    }
}
