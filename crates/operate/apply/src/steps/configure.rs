//! Changes the settings and users of running servers, one server after the other.
//!
//! Each change is saved with `CONFIG REWRITE` in the *working file*, the copy of the configuration that a server runs
//! on. Plain files are left to their owner. Changes that could lock clients out go first, and are verified as `lockout.rs` describes.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use cachewright_change::Subject;
use cachewright_live::ClientError;
use cachewright_live::memcached::MemcachedClient;
use cachewright_live::redis::RedisClient;
use cachewright_model::Listeners;
use cachewright_plan::{Group, ObservedNode, Update};
use cachewright_servers::names::{DBFILENAME, PORT, TLS_PORT};

use super::lockout::{guard, options_after_change, prove_or_undo};
use super::sentinels::send_logins;
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::command::{Words, with_password, words};
use crate::fleet::disconnect::log_out;
use crate::fleet::error::StepError;
use crate::fleet::send::send_settings_on;
use crate::host::Host;
use crate::node::DeclaredNode;

/// An update that a server has refused, and its reply.
type Refused<'u> = (&'u Update, String);

fn changes_setting(update: &Update, setting: &str) -> bool {
    matches!(&update.subject, Subject::Setting(name) if name == setting)
}

fn reloads_certificates(updates: &[Update]) -> bool {
    updates.iter().any(|update| update.subject == Subject::Certificate)
}

/// Sends `updates` to each of the servers `names`. A refused update is only a warning if a planned restart
/// applies it anyway.
pub(super) fn configure(
    fleet: &Fleet<'_>,
    group: &Group,
    names: &[String],
    updates: &[Update],
    console: &mut dyn Console,
) -> Result<(), StepError> {
    if group.renews_sentinel_login(updates) {
        send_logins(fleet, group)?;
    }
    for (index, name) in names.iter().enumerate() {
        let changed = &names[..index];
        let node = fleet.declared(&group.name, name).ok_or_else(|| StepError::NotConnected(name.clone()))?;
        let host = if group.has_plain_files { None } else { Some(fleet.on_host(&group.name, name)?.1) };
        if node.node.deployment.is_memcached() {
            configure_memcached(fleet, node, host, updates)?;
            continue;
        }

        // `CONFIG REWRITE` changes the working file. The next start must build it from the rendered files again.
        host.map(|host| node.renew_at_next_start(host)).transpose()?;
        let refused = configure_server(fleet, node, name, updates, changed)?;
        if let Some(host) = host {
            update_files(fleet, node, host, updates, &refused)?;
        }

        let restarts = group.member(name).is_some_and(|member| !member.work.restart.is_empty());
        for (update, reply) in refused {
            // A planned restart can apply it, as the setting may only work with the new binary, user or unit.
            // But the logins between nodes must change before a rolling restart.
            if !restarts || update.is_internal_login {
                return Err(ClientError::Rejected(reply).into());
            }
            node.refused.lock().unwrap_or_else(PoisonError::into_inner).push(update.subject.clone());
            let subject = &update.subject;
            console.warn(&format!(
                "{}/{name} refuses to change {subject} while it is running, so the planned restart will \
                 apply the change: {reply}",
                group.name
            ));
        }
    }
    Ok(())
}

/// Brings the files on the host in line with what the server has accepted.
fn update_files(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    updates: &[Update],
    refused: &[Refused<'_>],
) -> Result<(), StepError> {
    let opens_tls_port = updates.iter().any(|update| changes_setting(update, TLS_PORT));
    if refused.is_empty() && (reloads_certificates(updates) || opens_tls_port) {
        node.record_certificates(host)?;
    }
    if updates.iter().any(|update| changes_setting(update, DBFILENAME))
        && !refused.iter().any(|(update, _)| changes_setting(update, DBFILENAME))
        && let Some(before) =
            fleet.observed(&node.node.group_dir(), &node.node.id().0).and_then(ObservedNode::config)
    {
        node.rename_snapshot(host, before)?;
    }
    Ok(())
}

fn configure_memcached(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: Option<&dyn Host>,
    updates: &[Update],
) -> Result<(), StepError> {
    let options = fleet.options(&node.node.group_dir(), &node.node.id().0)?;
    let mut client = MemcachedClient::open(options)?;
    for command in updates.iter().flat_map(|update| &update.commands) {
        client.command(&command.args.join(" "))?;
    }
    if reloads_certificates(updates) {
        // As on other servers, the next one only gets its turn if this one accepts a new connection.
        MemcachedClient::open(&options_after_change(fleet, node, options.clone(), Listeners::default())?)?;
        host.map(|host| node.record_certificates(host)).transpose()?;
    }
    Ok(())
}

/// `changed` are the servers that already have these updates.
fn configure_server<'u>(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    updates: &'u [Update],
    changed: &[String],
) -> Result<Vec<Refused<'u>>, StepError> {
    let mut client = fleet.client(&node.node.group_dir(), name)?;
    let (risky, others): (Vec<_>, Vec<_>) = updates.iter().partition(|update| update.affects_access);
    let mut refused = Vec::new();
    if !risky.is_empty() {
        let guard = guard(fleet, node, name, &mut client, &risky)?;
        refused = send_updates(fleet, node, name, &mut client, &risky)?;
        prove_or_undo(fleet, node, name, &mut client, &guard, changed)?;
    }
    refused.extend(send_updates(fleet, node, name, &mut client, &others)?);
    let accepted = updates.iter().filter(|update| !refused.iter().any(|(other, _)| other == update));
    let users: Vec<&str> = accepted.filter_map(|update| update.logged_out_user.as_deref()).collect();
    let commands = log_out(&mut client, &users)?;
    if !commands.is_empty() {
        send_settings_on(fleet, &mut client, &node.node.group_dir(), name, commands)?;
    }
    Ok(refused)
}

/// Sends updates, and returns those that the server refuses. It continues after a refusal, because a later update
/// may be what the refused one needs at the next attempt.
fn send_updates<'u>(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    client: &mut RedisClient,
    updates: &[&'u Update],
) -> Result<Vec<Refused<'u>>, StepError> {
    // A missing secret must show before the first command.
    let mut batches: Vec<Vec<Words>> = Vec::new();
    for update in updates {
        batches.push(commands_of(fleet, node, name, client, update)?);
    }
    let mut refused = Vec::new();
    for (update, commands) in updates.iter().zip(batches) {
        match send_settings_on(fleet, client, &node.node.group_dir(), name, commands) {
            Err(StepError::Server(ClientError::Rejected(reply))) => refused.push((*update, reply)),
            result => result?,
        }
    }
    Ok(refused)
}

/// The commands of an update. If it changes a port, they also close the connections to the old port, which would
/// otherwise keep their old TLS mode.
pub(super) fn commands_of(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    client: &mut RedisClient,
    update: &Update,
) -> Result<Vec<Words>, StepError> {
    let mut commands: Vec<Words> =
        update.commands.iter().map(|command| with_password(node, command)).collect::<Result<_, _>>()?;
    let listeners = fleet.observed(&node.node.group_dir(), name).and_then(ObservedNode::listeners);
    let old_port = match (&update.subject, listeners) {
        (Subject::Setting(setting), Some(old)) if setting == PORT => old.plain_port,
        (Subject::Setting(setting), Some(old)) if setting == TLS_PORT => old.tls_port,
        _ => None,
    };
    if let Some(port) = old_port {
        let clients = client.query_strings(&["CLIENT", "LIST"])?.concat();
        let addresses: BTreeSet<&str> =
            clients.split(' ').filter_map(|field| field.strip_prefix("laddr=")).collect();
        for address in addresses.into_iter().filter(|address| address.ends_with(&format!(":{port}"))) {
            commands.push(words(&["CLIENT", "KILL", "LADDR", address]));
        }
    }
    Ok(commands)
}
