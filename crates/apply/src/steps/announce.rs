//! Points the sentinels and their clients at the current primary, without changing any role.

use cachewright_plan::{Group, Step};

use super::hello::Notice;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;

impl Fleet<'_> {
    /// Tells the sentinels about a primary that already has its role.
    pub(super) fn announce(&self, group: &Group, primary: &str) -> Result<Notice, StepError> {
        let hello = self.hello(group, primary).ok_or_else(|| StepError::NotConnected(primary.to_owned()))?;
        // The sentinels may have been read after a failover, and the servers before it.
        self.confirm_roles(group, group.running().map(|member| member.name.as_str()))?;
        let notice = self.convince_sentinels(group, &hello, primary)?;
        self.disconnect_misled_clients(group, primary)?;
        Ok(notice)
    }

    /// Disconnects the clients of each server that a sentinel has named in place of `primary`.
    fn disconnect_misled_clients(&self, group: &Group, primary: &str) -> Result<(), StepError> {
        for member in group
            .running()
            .filter(|member| member.name != primary && is_reported_as_primary(group, &member.name))
        {
            self.disconnect_clients(group, &mut self.connect(&group.name, &member.name)?)?;
        }
        Ok(())
    }

    /// Makes the sentinels of a step monitor `primary`, and disconnects the clients that they have sent elsewhere.
    pub(super) fn monitor_primary(&self, group: &Group, step: &Step, primary: &str) -> Result<(), StepError> {
        self.confirm_roles(group, [primary])?;
        self.monitor(group, &step.nodes, primary)?;
        self.disconnect_misled_clients(group, primary)
    }
}

/// Whether any sentinel reports the member `name` as the primary.
pub(super) fn is_reported_as_primary(group: &Group, name: &str) -> bool {
    group.watchers.iter().any(|watcher| watcher.names(name))
}
