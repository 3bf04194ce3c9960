//! Sets the primary and the priority of a replica outside a cluster.

use cachewright_plan::Group;
use cachewright_servers::names::REPLICA_PRIORITY;

use crate::fleet::Fleet;
use crate::fleet::addresses::replication_address;
use crate::fleet::command::words;
use crate::fleet::error::StepError;
use crate::fleet::send::{send_and_save_on, send_settings_on};

pub(super) fn set_priority(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    priority: u32,
) -> Result<(), StepError> {
    send_settings_on(
        fleet,
        &mut fleet.client(&group.name, name)?,
        &group.name,
        name,
        vec![words(&["CONFIG", "SET", REPLICA_PRIORITY, &priority.to_string()])],
    )
}

pub(super) fn replicate(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    primary: &str,
) -> Result<(), StepError> {
    let (host, port) = replication_address(fleet, group, primary)?;
    // In this order: a failover after the check makes Sentinel close the connection.
    let mut client = fleet.client(&group.name, name)?;
    if group.replica_of.is_none() && !fleet.connect(&group.name, primary)?.replication()?.is_primary() {
        return Err(StepError::Outdated(format!("{primary} is no longer the primary")));
    }
    send_and_save_on(fleet, &mut client, &group.name, name, vec![words(&["REPLICAOF", &host, &port])])
}
