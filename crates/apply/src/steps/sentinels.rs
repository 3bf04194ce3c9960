//! Reconfigures sentinels with `SENTINEL` commands. `hello.rs` gives them a new primary without those.

use cachewright_change::running::monitor_commands;
use cachewright_live::redis::RedisClient;
use cachewright_model::{AnyNode, Topology};
use cachewright_plan::Group;

use crate::fleet::Fleet;
use crate::fleet::command::{Words, with_password};
use crate::fleet::error::StepError;

impl<'a> Fleet<'a> {
    /// A connection to one of a deployment's sentinels, and the master name under which it monitors the deployment.
    fn sentinel(&self, group: &Group, name: &str) -> Result<(RedisClient, &'a str), StepError> {
        let (set, master_name) = Group::monitor(self.model, &group.name)
            .ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
        Ok((self.client(&set, name)?, master_name))
    }

    /// Points these sentinels at `primary`. All of them forget the old address first, because otherwise one with a
    /// higher epoch would spread that address again.
    pub(super) fn monitor(&self, group: &Group, watchers: &[String], primary: &str) -> Result<(), StepError> {
        let (host, port) = self.replication_address(group, primary)?;
        let set = group.sentinel_group.clone().unwrap_or_default();
        // Build all commands first, because a missing secret must not leave the sentinels without any primary.
        let mut jobs = Vec::new();
        for node in watchers.iter().filter_map(|name| self.declared(&set, name)) {
            let AnyNode { deployment: sentinels, node: sentinel } = node.node;
            if let Some(Topology::Sentinel { monitor, .. }) =
                self.deployment(&group.name).map(|deployment| &deployment.topology)
            {
                let commands = monitor_commands(sentinels, sentinel, monitor, &host, &port);
                let commands: Vec<Words> =
                    commands.iter().map(|command| with_password(node, command)).collect::<Result<_, _>>()?;
                jobs.push((&sentinel.id.0, commands));
            }
        }

        for watcher in
            group.watchers.iter().filter(|watcher| watchers.contains(&watcher.name) && watcher.view.is_some())
        {
            let (mut sentinel, master_name) = self.sentinel(group, &watcher.name)?;
            sentinel.command(&["SENTINEL", "REMOVE", master_name])?;
        }

        let mut outcome = Ok(());
        for (name, commands) in jobs {
            // One that fails must not keep the others from monitoring the primary.
            let result = self.client(&set, name).and_then(|mut client| Ok(client.pipeline(commands)?));
            outcome = outcome.and(result.map(drop));
        }
        outcome
    }

    pub(super) fn reset_sentinel(&self, group: &Group, name: &str) -> Result<(), StepError> {
        let (mut sentinel, master_name) = self.sentinel(group, name)?;
        Ok(sentinel.command(&["SENTINEL", "RESET", master_name]).map(drop)?)
    }
}
