//! Promotes a replica whose primary is down.

use cachewright_plan::{Group, Member};
use cachewright_servers::names::MIN_REPLICAS_TO_WRITE;

use super::announce::is_reported_as_primary;
use super::hello::{outrank_silent_sentinels, restart_failover_timers};
use super::switchover::{HANDOVER_TIMEOUT, not_elected};
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::addresses::node_id;
use crate::fleet::command::words;
use crate::fleet::error::StepError;
use crate::fleet::poll::poll;
use crate::fleet::send::{send_and_save, send_and_save_on};

/// What `failover` does before it promotes a replica whose primary is down, so that the new primary takes writes and
/// keeps them.
pub(super) fn prepare_forced_promotion(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    if group.member(name).is_some_and(|replica| group.would_refuse_writes(replica)) {
        send_and_save(fleet, &group.name, name, vec![words(&["CONFIG", "SET", MIN_REPLICAS_TO_WRITE, "0"])])?;
    }
    // The watchers lack the sentinels on the hosts that `--without` names.
    let set = fleet.deployment(&group.name).and_then(|deployment| fleet.model.sentinels_of(deployment));
    if set.is_some_and(|set| fleet.views(group).len() < set.nodes.len()) {
        // The new epoch would overrule a failover that has finished since the observation.
        fleet.confirm_roles(group, group.running().map(|member| member.name.as_str()))?;
        if !outrank_silent_sentinels(fleet, group, name)? {
            console.warn(&format!(
                "no sentinel of {} has accepted a new epoch. Keep the sentinels that do not respond from coming back \
                 with their old files: they would make {name} a replica again, and it would drop its writes",
                group.name
            ));
        }
    }
    Ok(())
}

/// Makes a replica outside a cluster a primary, without a handover.
pub(super) fn promote(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    // Clients write to a server that the sentinels name as soon as it is promoted. If the sentinels then finished a
    // failover to another replica, those writes would be lost.
    if is_reported_as_primary(group, name) {
        let running = || group.running().map(|member| member.name.as_str());
        // The new epochs would overrule a failover that has finished since the observation.
        fleet.confirm_roles(group, running())?;
        restart_failover_timers(fleet, group, name)?;
        // A failover that this has ended may already have promoted its replica.
        fleet.confirm_roles(group, running())?;
    }
    let mut replica = fleet.client_for_promotion(group, name)?;
    send_and_save_on(fleet, &mut replica, &group.name, name, vec![words(&["REPLICAOF", "NO", "ONE"])])
}

/// Starts an election for a cluster replica whose primary is down, and waits for the result.
pub(super) fn elect(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    let mut replica = fleet.client_for_promotion(group, name)?;
    replica.command(&["CLUSTER", "FAILOVER", "FORCE"])?;
    let has_won = poll(HANDOVER_TIMEOUT, || Ok(replica.replication()?.is_primary()))?;
    if !has_won {
        return Err(not_elected(fleet, group, name));
    }
    // Shortly after a switchover and back, Redis wins with the votes and the epoch of its previous election. The other
    // nodes then keep the old primary.
    let nodes = replica.cluster_nodes()?;
    let primary = group.member(name).and_then(Member::primary).map(|old| node_id(group, old)).transpose()?;
    if nodes.others().any(|node| Some(node.id.as_str()) == primary && node.epoch > nodes.myself().epoch) {
        replica.command(&["CLUSTER", "BUMPEPOCH"])?;
    }
    Ok(())
}

pub(super) fn promote_without_vote(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    Ok(fleet.client_for_promotion(group, name)?.command(&["CLUSTER", "FAILOVER", "TAKEOVER"]).map(drop)?)
}
