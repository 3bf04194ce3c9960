//! Moves the primaries off one host, so that it can be rebooted.

use super::switchover::Tenure;
use crate::group::{GroupKind, Member};
use crate::step::{Blocker, Operation};
use crate::{Condition, Planner, Unpredictable};

impl Planner<'_> {
    /// Plans a switchover for each primary on the host with this address.
    pub(crate) fn vacate(&mut self, host: &str) -> Result<(), Unpredictable> {
        let primaries = self.primaries_on(host);
        // A primary that is down cannot do a switchover, but the cluster may be about to replace it.
        let down = primaries.iter().filter(|primary| !primary.is_running());
        self.wait(down.map(|primary| primary.name.clone()).collect(), &[Condition::Responds])?;
        for primary in primaries {
            let successor = self.group().successor_among(&primary.name, |replica| replica.host != host);
            if let Some(to) = successor.map(|replica| replica.name.clone()) {
                self.switch_over(&primary, &to, Tenure::Permanent);
            }
        }
        Ok(())
    }

    /// These manual steps come last, so that the other primaries still leave the host.
    pub(crate) fn name_remaining_primaries(&mut self, host: &str) {
        for primary in self.primaries_on(host) {
            self.add([primary.name], Operation::Manual(Blocker::NoReplicaElsewhere));
        }
    }

    fn primaries_on(&self, host: &str) -> Vec<Member> {
        let is_serving_primary = match self.group().kind {
            GroupKind::Replicated { .. } => |member: &Member| member.is_primary() && member.is_running(),
            GroupKind::Cluster(_) => Member::has_slots,
            GroupKind::Standalone | GroupKind::Sentinels | GroupKind::Memcached => return Vec::new(),
        };
        self.members(|member| member.host == host && is_serving_primary(member))
    }
}
