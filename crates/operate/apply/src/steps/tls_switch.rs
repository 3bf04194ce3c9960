//! Turns TLS on or off between running servers, on all of them at once.
//!
//! Two servers cannot open a link while only one of them has switched. So everything is prepared first, and then the commands
//! go out back to back. The connections that send them stay open, as the way back.
//!
//! An earlier step stops the sentinels of the deployment ([`stop_sentinels`]), and undoing the switch starts
//! them again. Each server has a [`Guard`], which holds the commands that undo its switch.

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_plan::{Group, Member, ObservedNode, Update};

use super::configure::commands_of;
use super::lockout::{Guard, find_refusal, guard, lockout, undo};
use super::previous_files::restore_sentinels;
use crate::fleet::Fleet;
use crate::fleet::command::{Words, words};
use crate::fleet::error::{Refusal, StepError};
use crate::fleet::send::send_and_save_on;
use crate::interrupt::uninterrupted;
use crate::node::DeclaredNode;

/// A server that is ready to switch.
struct Prepared<'f, 'm> {
    name: &'f str,
    node: &'f DeclaredNode<'m>,
    client: RedisClient,
    commands: Vec<Words>,
    guard: Guard,
}

/// The server with this index has refused the switch, or connections after it.
struct Failure {
    index: usize,
    refusal: Refusal,
    /// How many servers have got their commands.
    sent: usize,
}

/// Stops these sentinels of a deployment, before its servers switch.
pub(super) fn stop_sentinels(fleet: &Fleet<'_>, group: &Group, watchers: &[String]) -> Result<(), StepError> {
    let set = group.sentinel_group.clone().unwrap_or_default();
    for name in watchers {
        let (node, host) = fleet.on_host(&set, name)?;
        let deadline = host.deadline(fleet.failure_timeout(group))?;
        // With its primary in place, no failover needs the sentinel before that time.
        fleet.confirm_roles(group, group.primary().map(|primary| primary.name.as_str()))?;
        host.stop(&node.layout.unit, deadline)?;
    }
    Ok(())
}

/// Switches these servers, in this order. Fails with [`StepError::LockedOut`] if a server refuses the switch. All
/// servers and sentinels then run as before.
pub(super) fn switch_tls(fleet: &Fleet<'_>, group: &Group, names: &[String]) -> Result<(), StepError> {
    let mut servers = Vec::new();
    for member in names.iter().filter_map(|name| group.member(name)) {
        servers.push(prepare_switch(fleet, group, member)?);
    }
    uninterrupted(|| match switch_all(fleet, group, &mut servers)? {
        None => Ok(()),
        Some(failure) => Err(switch_back(fleet, group, &mut servers, failure)),
    })?;
    // A server that had no TLS port has only now loaded its certificate files.
    for server in &servers {
        let had_tls =
            fleet.observed(&group.name, server.name).and_then(|own| own.listeners()?.tls_port).is_some();
        if !had_tls && let Some(host) = &server.node.host {
            server.node.record_certificates(&**host)?;
        }
    }
    Ok(())
}

fn prepare_switch<'m, 'f>(
    fleet: &'f Fleet<'m>,
    group: &Group,
    member: &'f Member,
) -> Result<Prepared<'f, 'm>, StepError> {
    let name = member.name.as_str();
    let (node, host) = fleet.on_host(&group.name, name)?;
    // `CONFIG REWRITE` changes the working file. The next start must build it from the rendered files again.
    node.renew_at_next_start(host)?;
    let mut client = fleet.client(&group.name, name)?;
    let updates: Vec<&Update> = member.work.switch_updates().collect();
    let mut guard = guard(fleet, node, name, &mut client, &updates)?;
    let mut commands = Vec::new();
    for update in updates {
        commands.extend(commands_of(fleet, node, name, &mut client, update)?);
    }
    // Point a replica at the new port of its primary. It keeps its offset, so it needs no full sync. In a cluster,
    // the rolling restart does this.
    if !group.is_cluster()
        && let Some(primary) = member.primary().and_then(|primary| fleet.declared(&group.name, primary))
        && let Some(old) = fleet.observed(&group.name, name).and_then(ObservedNode::upstream)
    {
        let port = primary.node.deployment.replication_port(primary.node.node);
        commands.push(words(&["REPLICAOF", &old.host, &port.to_string()]));
        guard.undo.push(words(&["REPLICAOF", &old.host, &old.port.to_string()]));
    }
    Ok(Prepared { name, node, client, commands, guard })
}

/// Switches all servers, and returns the first failure. The first server is verified before the others switch.
/// The others are verified at the end, because each check takes several round trips.
fn switch_all(
    fleet: &Fleet<'_>,
    group: &Group,
    servers: &mut [Prepared<'_, '_>],
) -> Result<Option<Failure>, StepError> {
    let mut connection_error = None;
    for (index, server) in servers.iter_mut().enumerate() {
        let refusal = match send_and_save_on(
            fleet,
            &mut server.client,
            &group.name,
            server.name,
            server.commands.clone(),
        ) {
            Ok(()) if index == 0 => {
                find_refusal(fleet, server.node, server.name, &mut server.client, &server.guard)?
            }
            Ok(()) => None,
            Err(StepError::Server(ClientError::Rejected(reply))) => Some(Refusal::Command(reply)),
            // If it has crashed, it comes back with its new files. So the others must go on.
            Err(error) => {
                connection_error = Some(error.or_outdated(server.name));
                None
            }
        };
        if let Some(refusal) = refusal {
            return Ok(Some(Failure { index, refusal, sent: index + 1 }));
        }
    }
    if let Some(error) = connection_error {
        return Err(error);
    }
    let sent = servers.len();
    for (index, server) in servers.iter_mut().enumerate().skip(1) {
        if let Some(refusal) =
            find_refusal(fleet, server.node, server.name, &mut server.client, &server.guard)?
        {
            return Ok(Some(Failure { index, refusal, sent }));
        }
    }
    Ok(None)
}

/// Undoes the switch on every server that got it, restarts the sentinels, and returns the error to report.
fn switch_back(
    fleet: &Fleet<'_>,
    group: &Group,
    servers: &mut [Prepared<'_, '_>],
    failure: Failure,
) -> StepError {
    let mut undo_error = None;
    // The primary first, so that its replicas find it on the old port.
    for server in servers[..failure.sent].iter_mut().rev() {
        let error = undo(fleet, server.node, server.name, &mut server.client, &server.guard);
        undo_error = undo_error.or(error.map(|error| format!("{}: {error}", server.name)));
    }
    // No server keeps the change.
    let changed = &[];
    let mut error =
        lockout(fleet, &group.name, servers[failure.index].name, failure.refusal, undo_error, changed);
    if let StepError::LockedOut(lockout) = &mut error {
        lockout.problems.extend(restore_sentinels(fleet, group));
    }
    error
}
