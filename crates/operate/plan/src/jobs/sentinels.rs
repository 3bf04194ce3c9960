//! The steps for the sentinels themselves, and for what they know. `replication.rs` corrects them after a switchover.
//!
//! A *watcher* is a sentinel that should monitor a deployment, and its *view* is what it knows about it.

use crate::group::{GroupKind, PrimaryLink, SentinelView, Status};
use crate::step::Operation;
use crate::{Condition, Planner, Unpredictable};

/// Whether the sentinels of the spec could fail over without any other.
const SELF_SUFFICIENT: [Condition; 2] = [Condition::Synchronized, Condition::Discovered];

impl Planner<'_> {
    pub(crate) fn start_sentinels(&mut self) -> Result<(), Unpredictable> {
        if self.group().kind == GroupKind::Sentinels { self.start_nodes() } else { Ok(()) }
    }

    pub(crate) fn restart_sentinels(&mut self) {
        if self.group().kind == GroupKind::Sentinels {
            self.restart_nodes();
        }
    }

    pub(crate) fn remove_sentinels(&mut self) {
        if self.group().kind == GroupKind::Sentinels || self.group().is_former_sentinel_set() {
            self.remove_units();
        }
    }

    /// Tells the sentinels that do not monitor the deployment yet about its current primary. From their rendered files,
    /// they would learn the initial primary instead.
    pub(crate) fn monitor(&mut self) {
        let Some(primary) = self.group().primary().map(|primary| primary.name.clone()) else { return };
        let unaware = self.watchers(|watcher| {
            let is_lost = watcher.view.as_ref().is_none_or(|view| view.link == PrimaryLink::OnOldPort);
            watcher.is_selected && watcher.status == Status::Running && is_lost
        });
        self.add(unaware, Operation::Monitor { primary });
    }

    /// Keeps the sentinels that leave until the deployment can fail over without them.
    ///
    /// Their removal is a step of their own group, and so cannot require anything of this one. Like a requirement, this
    /// wait is only checked once that step is the next.
    pub(crate) fn await_remaining_sentinels(&mut self) {
        let group = self.group();
        let loses_sentinel = !group.watchers.is_empty()
            && self.sentinels().any(|sentinel| sentinel.is_selected && sentinel.is_leaving());
        // A new replica sends the password of the spec, and cannot connect until its primary has a first one.
        let needs_later_stage = group.declared().any(|member| member.work.changes_internal_login());
        if loses_sentinel
            && !needs_later_stage
            && group.check(&SELF_SUFFICIENT, &[]).is_err()
            && self.last_step().is_none()
        {
            self.add(self.names(|member| member.is_declared), Operation::Wait).until(&SELF_SUFFICIENT);
        }
    }

    /// Removed sentinels count towards the majority until a reset. If they deny it to the others, the reset cannot wait
    /// for the servers that leave: restarts and switchovers need that majority.
    pub(crate) fn reset_outvoted_sentinels(&mut self) {
        self.reset_watchers(|view| view.has_stale && !view.has_quorum);
    }

    /// Resets the sentinels that remember a removed server or sentinel. They never forget one by themselves.
    pub(crate) fn reset_sentinels(&mut self) {
        self.reset_watchers(|view| view.has_stale);
    }

    fn reset_watchers(&mut self, is_due: impl Fn(&SentinelView) -> bool) {
        // A run on only some servers removes no member. One on only the sentinels does.
        if !self.group().is_fully_selected() && self.group().members.iter().any(|member| member.is_selected) {
            return;
        }
        // One at a time, so that the others can still fail over.
        for name in self.watchers(|watcher| watcher.is_selected && watcher.view.as_ref().is_some_and(&is_due))
        {
            self.add([name], Operation::ResetSentinel)
                .requires(&SELF_SUFFICIENT)
                .until(&[Condition::Discovered]);
        }
    }
}
