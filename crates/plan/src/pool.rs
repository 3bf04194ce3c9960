//! Adds or removes the servers of a memcached pool. That takes the usual steps, but has a risk of its own.

use cachewright_change::Risk;
use cachewright_change::memcached::PoolChange;

use super::Planner;
use super::group::{Group, GroupKind};
use super::step::{Operation, Warning};

impl Group {
    /// Before any step is simulated. It has no servers for another kind of group.
    pub(super) fn pool_change(&self) -> PoolChange {
        if self.kind != GroupKind::Memcached {
            return PoolChange::default();
        }
        let added = self.declared().filter(|member| member.is_new).count();
        let removed = self.members.iter().filter(|member| !member.is_declared).count();
        PoolChange { kept: self.declared().count() - added, added, removed }
    }
}

impl Planner<'_> {
    /// Gives the risk to the first step that changes the pool.
    pub(super) fn name_moved_keys(&mut self, pool: PoolChange) {
        let first =
            self.steps.iter_mut().find(|step| step.is_first_start || step.operation == Operation::Remove);
        if let (Some(step), Some(hazard)) = (first, pool.hazard()) {
            step.risks([Warning::new(Risk::Eviction, hazard.warning)]);
        }
    }
}
