//! A primary that someone else runs: replicating from it while the spec has `replica-of`, and the *cut-over* once that
//! key is gone.
//!
//! All servers of the deployment replicate from that primary, so until the cut-over they are ordinary replicas. `apply`
//! has no state file: it sees that a cut-over is due because they still do.

use cachewright_change::Risk;
use cachewright_live::Link;

use crate::group::{Group, GroupKind, Member, Status};
use crate::step::{Blocker, Operation, Warning};
use crate::{Condition, Goal, Planner, Unpredictable};

const STAYS_PRIMARY: &str = "the old primary keeps its role, so stop it before any client comes back";

impl Group {
    /// Whether a member is someone else's server, in a deployment that neither Sentinel nor a cluster manages.
    pub fn is_outside(&self, name: &str) -> bool {
        let is_foreign = self.member(name).is_some_and(|member| !member.is_declared && !member.has_unit);
        is_foreign && self.watchers.is_empty() && !self.is_cluster()
    }

    /// The primary of a replicated deployment, or the only server of a standalone one.
    pub fn sole_primary(&self) -> Option<&Member> {
        match &self.members[..] {
            [only] if self.kind == GroupKind::Standalone => only.is_primary().then_some(only),
            _ => self.primary(),
        }
    }

    /// The replica that takes over in a cut-over, and the outside primary that it is connected to.
    pub(crate) fn cut_over_pair(&self) -> Option<(&Member, &Member)> {
        if self.replica_of.is_some() || self.primary().is_some_and(|primary| primary.is_declared) {
            return None;
        }
        let mut replicas =
            self.declared().filter(|member| member.is_running() && !member.has_link(Link::Down));
        // The initial primary comes first, and clients and the rendered files expect it to be the primary.
        replicas.find_map(|replica| {
            let primary = self.primary_of(replica).filter(|primary| self.is_outside(&primary.name))?;
            Some((replica, primary))
        })
    }
}

impl Planner<'_> {
    /// Whether this run may cut over. `failover` does not, and neither does a run for only some nodes.
    pub(crate) fn may_cut_over(&self) -> bool {
        matches!(self.goal, Goal::Everything | Goal::WithoutHosts) && self.group().is_fully_selected()
    }

    /// Points the running servers at the primary that `replica-of` names. Stopped ones follow once they run.
    pub(crate) fn follow_outside_primary(&mut self, primary: &str) {
        if !matches!(self.goal, Goal::Everything | Goal::WithoutHosts) {
            return;
        }
        let is_stray = |member: &Member| {
            member.is_declared
                && member.is_selected
                && member.is_running()
                && member.primary() != Some(primary)
        };
        for Member { name, data, .. } in self.members(is_stray) {
            let step = self.add([&name], Operation::Replicate { primary: primary.to_owned() });
            if data.has_keys {
                let reason = format!(
                    "{name} replaces its keys with a copy of those of {primary}, and refuses writes. If you have cut \
                     over already, remove `replica-of` from the spec instead"
                );
                step.risks([Warning::new(Risk::DataLoss, reason)]);
            }
        }
        self.add(self.names(|member| member.has_unsaved_role && !member.is_absent), Operation::SaveRole);
    }

    /// Takes the last step of a cut-over that was interrupted right after the promotion.
    pub(crate) fn settle_stray_primary(&mut self) {
        if let Some(primary) = self.group().sole_primary().map(|primary| primary.name.clone()) {
            self.add(self.group().stray_primary.clone(), Operation::SettleOldPrimary { primary });
        }
    }

    /// Prepares the cut-over, and adds it unless it is a switchover. Those are planned as for any primary that leaves
    /// the spec.
    pub(crate) fn cut_over(&mut self) -> Result<(), Unpredictable> {
        let Some((replica, primary)) = self.group().cut_over_pair() else { return Ok(()) };
        let replica = replica.clone();
        let primary = primary.clone();
        if !self.may_cut_over() {
            return Ok(());
        }
        if self.group().members.iter().any(|member| member.has_former_sentinels) {
            return Err(self.block(&replica.name, Blocker::FormerSentinels));
        }
        match primary.status {
            Status::Unresponsive(error) => {
                return Err(self.block(&primary.name, Blocker::UnreadOutsidePrimary(error)));
            }
            Status::Running if primary.is_primary() || primary.primary() == Some(&replica.name) => {
                return Ok(());
            }
            _ => {}
        }
        // A stopped server would come back as a replica of the old primary, so it starts first.
        let has_stopped_server = self.group().declared().any(|member| !member.is_running() && !member.is_new);
        if has_stopped_server && matches!(self.group().kind, GroupKind::Replicated { .. }) {
            return Ok(());
        }
        if replica.has_link(Link::Syncing) {
            return self.wait(vec![replica.name], &[Condition::Synchronized]);
        }

        let mut reason = format!("stop the writers of {} first: its later writes are lost", primary.name);
        if let Status::Untrusted(address) = &primary.status {
            reason = format!(
                "{reason}. To switch over without a loss, put its admin's password in REDISCLI_AUTH, and add `--trust {}`",
                address.shell_word()
            );
        }
        let step = self.add([&replica.name], Operation::CutOver { from: primary.name });
        let risks = [Warning::new(Risk::DataLoss, reason), Warning::new(Risk::SplitBrain, STAYS_PRIMARY)];
        step.until(&[Condition::Primary]).risks(risks);
        Ok(())
    }
}
