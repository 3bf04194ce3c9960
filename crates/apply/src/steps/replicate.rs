//! Sets the primary and the priority of a replica outside a cluster.

use cachewright_plan::Group;
use cachewright_servers::names::REPLICA_PRIORITY;

use crate::fleet::Fleet;
use crate::fleet::command::words;
use crate::fleet::error::StepError;

impl Fleet<'_> {
    pub(super) fn set_priority(&self, group: &Group, name: &str, priority: u32) -> Result<(), StepError> {
        self.send_and_save(
            &group.name,
            name,
            vec![words(&["CONFIG", "SET", REPLICA_PRIORITY, &priority.to_string()])],
        )
    }

    pub(super) fn replicate(&self, group: &Group, name: &str, primary: &str) -> Result<(), StepError> {
        let (host, port) = self.replication_address(group, primary)?;
        // In this order: a failover after the check makes Sentinel close the connection.
        let mut client = self.client(&group.name, name)?;
        if !self.connect(&group.name, primary)?.replication()?.is_primary() {
            return Err(StepError::Outdated(format!("{primary} is no longer the primary")));
        }
        self.send_and_save_on(&mut client, &group.name, name, vec![words(&["REPLICAOF", &host, &port])])
    }
}
