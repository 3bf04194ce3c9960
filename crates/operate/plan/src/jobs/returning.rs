//! Servers that return to the spec.
//!
//! A removal leaves the data files behind, and with them the role or the cluster that the server had then. Started
//! with those, it would follow a primary that is long gone, or bring back nodes and slots that the cluster has forgotten.

use cachewright_change::Risk;

use crate::Planner;
use crate::group::{Group, GroupKind, Member};
use crate::step::{Operation, Warning};

impl Group {
    /// Whether others have taken over from a member since its removal. If not, its files may be the only copy of the keys,
    /// and it starts with them.
    fn has_outdated_files(&self, member: &Member) -> bool {
        match self.kind {
            GroupKind::Standalone => !member.is_primary(),
            GroupKind::Replicated { .. } => {
                self.serves_all_keys() || (!member.is_primary() && self.running().any(Member::is_primary))
            }
            GroupKind::Cluster(_) => member.cluster.is_none() && self.serves_all_keys(),
            // A new sentinel starts with the current primary.
            GroupKind::Sentinels => true,
            GroupKind::Memcached => false,
        }
    }
}

impl Planner<'_> {
    /// Moves outdated files aside, so that their servers start as new ones. This must come before the units are
    /// installed, because [`Member::has_abandoned_files`] is false afterwards.
    pub(crate) fn set_outdated_files_aside(&mut self) {
        let names = self.names(|member| {
            member.is_selected && member.has_abandoned_files && self.group().has_outdated_files(member)
        });
        let mut risks = Vec::new();
        if self.group().kind != GroupKind::Sentinels && !self.group().serves_all_keys() {
            let reason = "no running server has keys, so these files may be the last copy, and the server starts \
                          without them";
            risks.push(Warning::new(Risk::DataLoss, reason));
        }
        self.add(names, Operation::SetAside).risks(risks);
    }
}
