//! Refuses a run before its first step, for what the edit and the command line ask of the servers.

use crate::group::{Group, GroupKind, Status};
use crate::step::Blocker;
use crate::{Planner, Unpredictable};

impl Planner<'_> {
    /// Logins and TLS between servers and sentinels must change on all of them in one run. A node that is left out would
    /// be locked out, or lock out the others.
    pub(crate) fn refuse_partial_changes(&mut self) {
        self.refuse_partial_login_changes();
        self.each_even_unselected(Self::refuse_partial_switch);
    }

    pub(crate) fn refuse_partial_login_changes(&mut self) {
        if self.groups().iter().any(may_change_internal_login) {
            self.each_even_unselected(|planner| {
                let left_out =
                    planner.names(|member| !member.is_selected && member.work.changes_internal_login());
                planner.block_all(left_out, Blocker::PartialLoginChange);
            });
        }
        let mut members = self.groups().iter().flat_map(|group| group.members.iter());
        if members.any(|member| member.is_selected && member.work.changes_internal_login()) {
            self.each_even_unselected(|planner| {
                planner.block_all(planner.names(|member| member.is_absent), Blocker::AbsentDuringLoginChange);
            });
        }
    }

    /// Reports all blockers of the members, not only the first.
    pub(crate) fn refuse_impossible_work(&mut self) -> Result<(), Unpredictable> {
        let mut outcome = Ok(());
        for member in self.members(|member| !member.is_declared) {
            if let Some(blocker) = &member.work.copy_blocker
                && self.group().needs_keys_of(&member)
            {
                outcome = Err(self.block(&member.name, blocker.clone()));
            }
        }
        for member in self.members(|member| member.is_selected && !member.work.blockers.is_empty()) {
            for blocker in member.work.blockers {
                // Only `diff` reports `HostRemoved`. `apply` does not see such a server, and takes all other steps.
                let ends_plan = blocker != Blocker::HostRemoved;
                let end = self.block(&member.name, blocker);
                if ends_plan {
                    outcome = Err(end);
                }
            }
        }
        self.refuse_new_data_dirs()?;
        outcome?;
        self.refuse_unknown_data()?;
        self.refuse_unread_predecessor()
    }

    /// A server would start empty in another directory, and one crash could then make that the only copy.
    fn refuse_new_data_dirs(&mut self) -> Result<(), Unpredictable> {
        let selected = self.group().members.iter().filter(|member| member.is_selected);
        let (names, dirs): (Vec<_>, Vec<_>) = selected
            .filter_map(|member| Some((member.name.clone(), member.work.dir_to_keep.clone()?)))
            .unzip();
        names.is_empty().ok_or_else(|| self.block_all(names, Blocker::NewDataDir(dirs)))
    }

    /// New servers can only copy the keys of one that leaves if we can read it. Otherwise they would start an empty
    /// deployment beside it.
    pub(crate) fn refuse_unread_predecessor(&mut self) -> Result<(), Unpredictable> {
        if !self.group().has_roles() || self.group().serves_all_keys() {
            return Ok(());
        }
        // The planner waits for a server that others report as their primary, or as the owner of slots. No wait helps if the
        // server refuses our login, or we refuse its certificate.
        let may_wait = self.group().running().any(|member| member.data.has_keys);
        for member in self.members(|member| !member.is_declared) {
            let is_final = if member.refuses_us {
                member.data.has_keys || member.has_slots()
            } else {
                member.data.has_keys && !may_wait
            };
            if let Status::Unresponsive(error) = member.status
                && is_final
            {
                return Err(self.block(&member.name, Blocker::UnreadPredecessor(error)));
            }
        }
        Ok(())
    }
}

/// Whether a selected member gets a new login for its peers. Any restart of a sentinel may give it one.
fn may_change_internal_login(group: &Group) -> bool {
    group.members.iter().filter(|member| member.is_selected).any(|member| {
        let restarts_sentinel =
            group.kind == GroupKind::Sentinels && !group.has_plain_files && !member.work.restart.is_empty();
        member.work.changes_internal_login() || restarts_sentinel
    })
}
