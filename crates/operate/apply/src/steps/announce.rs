//! Points the sentinels and their clients at the current primary, without changing any role.

use cachewright_plan::{Group, Step};

use super::hello::{Notice, convince_sentinels, hello};
use super::sentinels::monitor;
use crate::fleet::Fleet;
use crate::fleet::disconnect::disconnect_clients;
use crate::fleet::error::StepError;

/// Tells the sentinels about a primary that already has its role.
pub(super) fn announce(fleet: &Fleet<'_>, group: &Group, primary: &str) -> Result<Notice, StepError> {
    let hello = hello(fleet, group, primary).ok_or_else(|| StepError::NotConnected(primary.to_owned()))?;
    // The sentinels may have been read after a failover, and the servers before it.
    fleet.confirm_roles(group, group.running().map(|member| member.name.as_str()))?;
    let notice = convince_sentinels(fleet, group, &hello, primary)?;
    disconnect_misled_clients(fleet, group, primary)?;
    Ok(notice)
}

/// Disconnects the clients of each server that a sentinel has named in place of `primary`.
fn disconnect_misled_clients(fleet: &Fleet<'_>, group: &Group, primary: &str) -> Result<(), StepError> {
    for member in
        group.running().filter(|member| member.name != primary && is_reported_as_primary(group, &member.name))
    {
        disconnect_clients(fleet, group, &mut fleet.connect(&group.name, &member.name)?)?;
    }
    Ok(())
}

/// Whether any sentinel reports the member `name` as the primary.
pub(super) fn is_reported_as_primary(group: &Group, name: &str) -> bool {
    group.watchers.iter().any(|watcher| watcher.names(name))
}

/// Makes the sentinels of a step monitor `primary`, and disconnects the clients that they have sent elsewhere.
pub(super) fn monitor_primary(
    fleet: &Fleet<'_>,
    group: &Group,
    step: &Step,
    primary: &str,
) -> Result<(), StepError> {
    fleet.confirm_roles(group, [primary])?;
    monitor(fleet, group, &step.nodes, primary)?;
    disconnect_misled_clients(fleet, group, primary)
}
