//! Changes the members of a cluster, and gives them their first slots.

use cachewright_live::ClientError;
use cachewright_model::Slots;
use cachewright_plan::{Group, GroupKind, Member};

use super::gossip::meet_command;
use crate::fleet::Fleet;
use crate::fleet::addresses::node_id;
use crate::fleet::error::StepError;
use crate::fleet::send::send;

/// How many nodes introduce themselves to a new one. The others learn of it by gossip, which takes seconds.
const MAX_INTRODUCTIONS: usize = 16;

/// Sends a command that takes a cluster replica out of its shard. The replica drops its keys, so this first checks
/// that its primary is still up, and that the replica is not about to take over.
pub(super) fn leave_shard(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    command: &[&str],
) -> Result<(), StepError> {
    fleet.confirm_roles(group, group.member(name).and_then(Member::primary))?;
    send(fleet, group, name, command)
}

/// Introduces the new node `name` to the other nodes of its cluster.
pub(super) fn meet(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    // A node that is already in the cluster.
    let Some(contact) = group.seed() else { return Ok(()) };
    if !matches!(group.kind, GroupKind::Cluster(_)) {
        return Ok(());
    }

    let position = group.members.iter().position(|member| member.name == name).unwrap_or_default();
    let views = group
        .members
        .iter()
        .filter_map(|member| member.cluster.as_ref())
        .flat_map(|cluster| cluster.view.values());
    // Adding the position gives each of the nodes that join in one step a different epoch.
    let epoch = views.map(|peer| peer.epoch).max().unwrap_or_default() + position as u64 + 1;
    // Equal epochs take seconds to resolve. A node that already has an epoch refuses this command, and keeps its
    // own.
    let _ = fleet.client(&group.name, name)?.command(&["CLUSTER", "SET-CONFIG-EPOCH", &epoch.to_string()]);
    let command = meet_command(fleet, group, name)?;
    let introducers = group.members.iter().enumerate().filter(|(index, member)| {
        // A node that has just got its epoch must not meet others that still need theirs.
        let has_epoch = *index < position || contact.knows(member);
        let is_available = (member.is_running() && member.is_declared) || member.name == contact.name;
        member.name != name && has_epoch && is_available
    });
    for (_, member) in introducers.take(MAX_INTRODUCTIONS) {
        fleet.connect(&group.name, &member.name)?.command(&command)?;
    }
    Ok(())
}

/// Removes a node from its cluster. The node is reset first, because once the others have forgotten it, a later
/// run could no longer find it.
pub(super) fn forget(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    let id = node_id(group, name)?;
    let Some(member) = group.member(name) else { return Ok(()) };
    // A node lists itself whenever its `CLUSTER NODES` could be read.
    if member.is_running() && member.knows(member) {
        fleet.confirm_roles(group, member.primary())?;
        fleet.client(&group.name, name)?.command(&["CLUSTER", "RESET", "HARD"])?;
    }
    for other in group.running().filter(|other| other.name != name && other.knows(member)) {
        match fleet.client(&group.name, &other.name)?.command(&["CLUSTER", "FORGET", id]) {
            // Since 7.2, nodes tell each other what to forget.
            Err(ClientError::Rejected(reply)) if reply.starts_with("Unknown node") => {}
            result => _ = result?,
        }
    }
    Ok(())
}

pub(super) fn assign_slots(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    slots: &Slots,
) -> Result<(), StepError> {
    let slots: Vec<String> = slots.iter().map(|slot| slot.to_string()).collect();
    let mut command = vec!["CLUSTER", "ADDSLOTS"];
    command.extend(slots.iter().map(String::as_str));
    send(fleet, group, name, &command)
}
