//! Sends commands that change a server, and saves their effect in its working file.

use cachewright_live::redis::RedisClient;
use cachewright_plan::{Group, GroupKind};

use super::Fleet;
use super::command::{Words, words};
use super::disconnect::{closes_connections, prepare_to_close, wait_for_replies};
use super::error::StepError;

pub(crate) fn send(fleet: &Fleet<'_>, group: &Group, name: &str, command: &[&str]) -> Result<(), StepError> {
    fleet.client(&group.name, name)?.command(command)?;
    Ok(())
}

/// Sends commands and `CONFIG REWRITE` at once, so that the server runs all of them even if we are killed.
pub(crate) fn send_and_save(
    fleet: &Fleet<'_>,
    group: &str,
    name: &str,
    commands: Vec<Words>,
) -> Result<(), StepError> {
    send_and_save_on(fleet, &mut fleet.client(group, name)?, group, name, commands)
}

/// Like [`send_and_save`], on an existing connection.
pub(crate) fn send_and_save_on(
    fleet: &Fleet<'_>,
    client: &mut RedisClient,
    group: &str,
    name: &str,
    commands: Vec<Words>,
) -> Result<(), StepError> {
    let mut commands = spare_replies(fleet, client, group, name, commands)?;
    commands.push(words(&["CONFIG", "REWRITE"]));
    let mut replies = client.pipeline_each(commands)?;
    // The configuration file of a server that we have not taken over may be read-only, or not exist.
    if !fleet.is_own_process(group, name) {
        replies.pop();
    }
    Ok(replies.into_iter().try_for_each(|reply| reply.map(drop))?)
}

/// Like [`send_and_save_on`], for settings and users. A plain file is not rewritten: its owner may have installed the new
/// one already, and the settings in it that wait for a restart would get their running values back.
pub(crate) fn send_settings_on(
    fleet: &Fleet<'_>,
    client: &mut RedisClient,
    group: &str,
    name: &str,
    commands: Vec<Words>,
) -> Result<(), StepError> {
    if !fleet.group(group).is_some_and(|group| group.has_plain_files) {
        return send_and_save_on(fleet, client, group, name, commands);
    }
    let commands = spare_replies(fleet, client, group, name, commands)?;
    Ok(client.pipeline_each(commands)?.into_iter().try_for_each(|reply| reply.map(drop))?)
}

/// If `commands` close connections, waits until the clients have their replies. Returns the pipeline to send.
fn spare_replies(
    fleet: &Fleet<'_>,
    client: &mut RedisClient,
    group: &str,
    name: &str,
    commands: Vec<Words>,
) -> Result<Vec<Words>, StepError> {
    let Some(group) = fleet.group(group) else { return Ok(commands) };
    if group.kind == GroupKind::Sentinels || !commands.iter().any(closes_connections) {
        return Ok(commands);
    }
    if group.member(name).is_some_and(|member| !member.is_primary()) {
        wait_for_replies(fleet, group, client).map(|()| commands)
    } else {
        prepare_to_close(fleet, group, client, commands)
    }
}
