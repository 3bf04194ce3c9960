//! Reconfigures sentinels with `SENTINEL` commands. `hello.rs` gives them a new primary without those.

use cachewright_change::ServerCommand;
use cachewright_change::running::monitor_commands;
use cachewright_live::redis::RedisClient;
use cachewright_model::{AnyNode, Server, Topology};
use cachewright_plan::Group;
use cachewright_servers::names::{AUTH_PASS, AUTH_USER};

use crate::fleet::Fleet;
use crate::fleet::addresses::replication_address;
use crate::fleet::command::{Words, with_password};
use crate::fleet::error::StepError;

/// For how many milliseconds a sentinel may have seen its primary as a replica, if a promotion is still to reach it in
/// time. It waits at least 20 seconds, and needs up to ten to notice the new role. The rest is for the promotion itself.
const MAX_MILLISECONDS_AS_REPLICA: u64 = 5000;

/// A connection to one of a deployment's sentinels, and the master name under which it monitors the deployment.
fn sentinel<'a>(fleet: &Fleet<'a>, group: &Group, name: &str) -> Result<(RedisClient, &'a str), StepError> {
    let (set, master_name) =
        Group::monitor(fleet.model, &group.name).ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
    Ok((fleet.client(&set, name)?, master_name))
}

/// Points these sentinels at `primary`. All of them forget the old address first, because otherwise one with a
/// higher epoch would spread that address again.
pub(super) fn monitor(
    fleet: &Fleet<'_>,
    group: &Group,
    watchers: &[String],
    primary: &str,
) -> Result<(), StepError> {
    let (host, port) = replication_address(fleet, group, primary)?;
    let set = group.sentinel_group.clone().unwrap_or_default();
    // Build all commands first, because a missing secret must not leave the sentinels without any primary.
    let jobs = commands_by_sentinel(fleet, group, watchers, [&host, &port], |_| true)?;

    for watcher in
        group.watchers.iter().filter(|watcher| watchers.contains(&watcher.name) && watcher.view.is_some())
    {
        let (mut sentinel, master_name) = sentinel(fleet, group, &watcher.name)?;
        sentinel.command(&["SENTINEL", "REMOVE", master_name])?;
    }

    let mut outcome = Ok(());
    for (name, commands) in jobs {
        // One that fails must not keep the others from monitoring the primary.
        let result = fleet.client(&set, name).and_then(|mut client| Ok(client.pipeline(commands)?));
        outcome = outcome.and(result.map(drop));
    }
    outcome
}

/// Gives the sentinels that monitor a deployment the login that the spec has for its servers.
pub(super) fn send_logins(fleet: &Fleet<'_>, group: &Group) -> Result<(), StepError> {
    let set = group.sentinel_group.clone().unwrap_or_default();
    let monitoring = group.watchers.iter().filter(|watcher| watcher.view.is_some());
    let watchers: Vec<String> = monitoring.map(|watcher| watcher.name.clone()).collect();
    let is_login = |command: &ServerCommand| {
        command.is(&["SENTINEL", "SET"])
            && command.args.get(3).is_some_and(|option| option == AUTH_USER || option == AUTH_PASS)
    };
    // The address is only in `SENTINEL MONITOR`, which is not sent.
    for (name, commands) in commands_by_sentinel(fleet, group, &watchers, ["", ""], is_login)? {
        fleet.client(&set, name)?.pipeline(commands)?;
    }
    Ok(())
}

/// For each of `watchers`, the wanted ones of the commands that make it monitor the primary at this host and port.
fn commands_by_sentinel<'w>(
    fleet: &Fleet<'_>,
    group: &Group,
    watchers: &'w [String],
    [host, port]: [&str; 2],
    is_wanted: impl Fn(&ServerCommand) -> bool,
) -> Result<Vec<(&'w str, Vec<Words>)>, StepError> {
    let mut jobs = Vec::new();
    let topology = fleet.deployment(&group.name).map(|deployment| &deployment.topology);
    let (Some(set), Some(Topology::Sentinel { monitor, .. })) = (&group.sentinel_group, topology) else {
        return Ok(jobs);
    };
    for name in watchers {
        let Some(node) = fleet.declared(set, name) else { continue };
        let AnyNode { deployment: sentinels, server: Server { node: sentinel, .. } } = node.node;
        let commands = monitor_commands(sentinels, sentinel, monitor, host, port);
        let wanted = commands.iter().filter(|command| is_wanted(command));
        jobs.push((
            name.as_str(),
            wanted.map(|command| with_password(node, command)).collect::<Result<_, _>>()?,
        ));
    }
    Ok(jobs)
}

pub(super) fn reset_sentinel(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    let (mut sentinel, master_name) = sentinel(fleet, group, name)?;
    Ok(sentinel.command(&["SENTINEL", "RESET", master_name]).map(drop)?)
}

/// Resets a sentinel that could replace its primary, which is a replica so far, before it learns of the promotion.
pub(super) fn reset_if_about_to_fail_over(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
) -> Result<(), StepError> {
    let (mut sentinel, master_name) = sentinel(fleet, group, name)?;
    let primary = sentinel.query_map(&["SENTINEL", "MASTER", master_name])?;
    let counts_as_primary = primary.get("role-reported").is_some_and(|role| role == "master");
    let time_in_role = primary.get("role-reported-time").and_then(|time| time.parse::<u64>().ok());
    if counts_as_primary || time_in_role.is_some_and(|time| time <= MAX_MILLISECONDS_AS_REPLICA) {
        return Ok(());
    }
    reset_sentinel(fleet, group, name)
}
