//! Computes how long a switchover in a cluster must wait after the previous election in its shard.
//!
//! A replica runs for primary at most once in four times `cluster-node-timeout`, and the primaries vote on replacing the
//! same node at most once in twice that timeout (`clusterHandleSlaveFailover` and `clusterSendFailoverAuthIfNeeded` in
//! Redis). An earlier `CLUSTER FAILOVER` pauses writes for five seconds, and fails. Valkey 8.1 has dropped both limits.
//!
//! No command shows when the last election was. But every replica has connected to the winner since then, so the
//! election is at least as old as the replica's link.

use std::time::Duration;

use cachewright_plan::{Group, Member, Operation, Step};
use cachewright_servers::catalog::{Engine, Version};

use crate::fleet::Fleet;

/// The two cooldowns, in multiples of `cluster-node-timeout`. The candidate and each voter use their own timeout.
const BETWEEN_CANDIDACIES: u32 = 4;
const BETWEEN_VOTES: u32 = 2;
const FIRST_VALKEY_WITHOUT_LIMITS: Version = Version::new(8, 1, 0);

/// How long a step must wait until its shard is ready for an election. A lost election leaves no trace, and is
/// not considered. `earlier` are the steps of this run so far.
pub(crate) fn time_until_election(fleet: &Fleet<'_>, step: &Step, earlier: &[Step]) -> Duration {
    let Some(group) = fleet.group(&step.group).filter(|group| limits_elections(fleet, group)) else {
        return Duration::ZERO;
    };
    // The primary of the shard. A temporary switchover is part of a rolling restart.
    let (primary, is_rolling_restart) = match &step.operation {
        Operation::SwitchOver { from, is_temporary } => (Some(from.as_str()), *is_temporary),
        Operation::Restart(_) => (group.member(&step.nodes[0]).and_then(Member::primary), true),
        _ => (None, false),
    };
    let Some(primary) = primary.and_then(|name| group.member(name)) else { return Duration::ZERO };

    // A restart erases what a node knows about its elections, so a rolling restart waits before its first step.
    let has_begun = earlier.iter().any(|other| {
        other.group == step.group
            && other.is_disruptive()
            && other.nodes.iter().any(|name| is_in_shard(group, primary, name))
    });
    // A primary that has been a candidate may have won its role in a recent election.
    let may_have_voted = is_rolling_restart && !has_begun && has_been_candidate(fleet, group, primary);

    let is_switchover = matches!(step.operation, Operation::SwitchOver { .. });
    let mut longest = Duration::ZERO;
    for replica in group.replicas_of(&primary.name) {
        let was_candidate = is_switchover && has_been_candidate(fleet, group, replica);
        // The longer cooldown applies if this step promotes the former candidate. Otherwise only the voters have one.
        let timeouts = if was_candidate && step.nodes.contains(&replica.name) {
            BETWEEN_CANDIDACIES
        } else if was_candidate || may_have_voted {
            BETWEEN_VOTES
        } else {
            continue;
        };
        let cooldown = timeouts * fleet.longest_failure_timeout(group);
        if let Some(age) = link_age(fleet, group, replica) {
            longest = longest.max(cooldown.saturating_sub(age));
        }
    }
    longest
}

/// How long a replica that has just lost an election cannot start another.
pub(super) fn time_after_lost_election(fleet: &Fleet<'_>, group: &Group) -> Duration {
    if limits_elections(fleet, group) {
        BETWEEN_CANDIDACIES * fleet.longest_failure_timeout(group)
    } else {
        Duration::ZERO
    }
}

/// Whether the group is a cluster in which some server has the cooldowns.
fn limits_elections(fleet: &Fleet<'_>, group: &Group) -> bool {
    let mut servers = group.running().filter_map(|node| fleet.observed(&group.name, &node.name)?.server());
    group.is_cluster()
        && servers.any(|server| {
            server.identity.engine != Engine::Valkey || server.identity.version < FIRST_VALKEY_WITHOUT_LIMITS
        })
}

/// Whether a member has asked for votes since its start.
fn has_been_candidate(fleet: &Fleet<'_>, group: &Group, member: &Member) -> bool {
    let observed = fleet.observed(&group.name, &member.name).and_then(|server| server.state.observed());
    let health = observed.and_then(|observed| observed.cluster.as_ref()?.health.as_ref().ok());
    health.is_some_and(|health| health.has_asked_for_votes)
}

/// For how long a replica has been connected to its primary. `None` if it does not say.
fn link_age(fleet: &Fleet<'_>, group: &Group, replica: &Member) -> Option<Duration> {
    let mut client = fleet.connect(&group.name, &replica.name).ok()?;
    let link = client.query_strings(&["CLIENT", "LIST", "TYPE", "master"]).ok()?.concat();
    let seconds = link.split(' ').find_map(|field| field.strip_prefix("age="))?.parse::<u64>().ok()?;
    // The server subtracts whole seconds, so this can be one too many.
    Some(Duration::from_secs(seconds.saturating_sub(1)))
}

/// Whether `name` is this primary or one of its replicas.
fn is_in_shard(group: &Group, primary: &Member, name: &str) -> bool {
    name == primary.name || group.replicas_of(&primary.name).any(|replica| replica.name == name)
}
