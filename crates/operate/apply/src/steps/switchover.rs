//! Moves the primary role to a replica without losing a write.
//!
//! The servers do the critical part themselves: `FAILOVER` and `CLUSTER FAILOVER` pause writes, wait for the replica, and
//! either finish or abort. The old primary also tells the sentinels, in the same transaction. So this code may stop
//! anywhere. It is only needed if the handover fails, to give the sentinels their old primary back, or if they do not take
//! the message.
//!
//! Sentinels learn of the new primary from a *hello* message (`hello.rs`), and a group's `watchers` are the sentinels
//! that monitor it. There are four kinds of handover: `hand_over` with `FAILOVER`, `demote_and_promote` for Redis
//! 6.0, `take_over` from someone else's server, and `hand_over_shard` in a cluster.

use std::time::{Duration, Instant};

use cachewright_change::compatibility::DataFormat;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::SecretSource as _;
use cachewright_model::links::PeerCredentials;
use cachewright_model::peers::Address;
use cachewright_model::users::DEFAULT_USER;
use cachewright_plan::Group;
use cachewright_servers::catalog::{Release, VersionRange};
use cachewright_servers::names::{
    MASTERAUTH, MASTERUSER, NOTIFY_KEYSPACE_EVENTS, REPLICA_SERVE_STALE_DATA, REQUIREPASS,
};

use super::election::time_after_lost_election;
use super::hello::{Hello, Notice, convince_sentinels, hello, monitor_on_all, retract, with_hello_channel};
use super::mutual_wait::{MUTUAL_WAIT, RaisedDownAfter};
use super::replicate::{replicate, set_priority};
use crate::fleet::Fleet;
use crate::fleet::addresses::{node_id, replication_address};
use crate::fleet::command::{Words, words};
use crate::fleet::disconnect::{
    KILL_SUBSCRIBERS, disconnect_clients, handover_limit, kill_clients, pause_writes, prepare_to_close,
};
use crate::fleet::error::StepError;
use crate::fleet::poll::{offset, poll};
use crate::fleet::send::send_and_save_on;
use crate::interrupt::uninterrupted;

/// How long writes may be paused for a replica that lags.
const CATCH_UP_MILLISECONDS: &str = "2000";
/// A replica that lags more before the handover may not make it in that time.
const MAX_LAG: Duration = Duration::from_millis(500);
/// After a [`MUTUAL_WAIT`], a handover needs a few more round trips.
const RESUME_TIME: Duration = Duration::from_millis(500);
/// After `CLUSTER_MF_TIMEOUT` (cluster.h), a replica gives up a manual failover.
pub(super) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(6);
/// Without `FAILOVER`: how long the last writes get to leave the primary, and to be applied by the replica.
const DRAIN_TIME: Duration = Duration::from_millis(300);

fn transaction(commands: Vec<Words>) -> Vec<Words> {
    [vec![words(&["MULTI"])], commands, vec![words(&["EXEC"])]].concat()
}

/// Makes the replica `to` the primary in place of `from`, and points the other replicas at it. `is_temporary`
/// means that `from` gets its role back after a restart.
pub(super) fn switch_over(
    fleet: &Fleet<'_>,
    group: &Group,
    from: &str,
    to: &str,
    is_temporary: bool,
) -> Result<Notice, StepError> {
    // Mark the stand-in first, so that a later run hands the role back if this one is interrupted.
    if is_temporary {
        set_priority(fleet, group, to, group.temporary_primary_priority(from))?;
    }
    // After a lost connection, only a new observation can tell how far the servers got.
    let notice = switch_roles(fleet, group, from, to)
        .map_err(|error| error.or_outdated(&format!("{from} or {to}")))?;
    for sibling in group.replicas_of(from).filter(|member| member.name != to) {
        // The switch has happened. The next plan deals with a replica that does not follow.
        let _ = if group.is_cluster() {
            fleet
                .connect(&group.name, &sibling.name)
                .and_then(|mut client| follow(&mut client, node_id(group, to)?))
        } else {
            replicate(fleet, group, &sibling.name, to)
        };
    }
    Ok(notice)
}

/// Swaps the roles of `from` and `to`, and returns how the sentinels learned of it.
///
/// 1. Waits until the replica keeps up.
/// 2. Hands the role over. In a cluster, that is all.
/// 3. Makes sure that the sentinels name the new primary. If they do not, hands the role back.
/// 4. Disconnects the clients of the demoted server, and saves both roles in the configuration files.
fn switch_roles(fleet: &Fleet<'_>, group: &Group, from: &str, to: &str) -> Result<Notice, StepError> {
    let mut old = fleet.client(&group.name, from)?;
    let mut new = fleet.client(&group.name, to)?;
    for client in [&mut old, &mut new] {
        client.set_reply_timeout(fleet.access.timeouts.reply);
    }
    // Clients wait for as long as the replica lags, and if the handover times out, the sentinels name the wrong server.
    // After a full sync, a replica also counts as online up to a second before it gets writes.
    if !poll(HANDOVER_TIMEOUT, || keeps_up(&mut old, &mut new))? {
        return Err(StepError::SwitchoverAborted(to.to_owned()));
    }
    if group.is_cluster() {
        hand_over_shard(fleet, group, &mut old, (to, &mut new))?;
        return Ok(Notice::Usual);
    }

    old.set_reply_timeout(fleet.access.timeouts.reply + MUTUAL_WAIT);
    let raised_down_after = RaisedDownAfter::new(fleet, group, from);
    let is_watched = !group.watchers.is_empty();
    let hello = hello(fleet, group, to);
    // Sentinel may replace a frozen primary, which must then not run our commands when it thaws.
    let mut leased = if is_watched { Some(fleet.lease(group, [from], 1)?) } else { None };
    let old = leased.as_mut().map_or(&mut old, |[leased]| leased.client());
    fleet.check_unchanged(&group.name, to, &mut new)?;

    // On Redis 6.0, and if the handover fails, clients depend on what comes next.
    uninterrupted(|| {
        // Dropped in here, before a pending Ctrl-C ends the process.
        let _raised_down_after = raised_down_after;
        match group.member(to).and_then(|to| to.listed_address.as_ref()) {
            _ if group.is_outside(from) && has_failover_command(group, from) => {
                take_over(fleet, group, old, (to, &mut new))?;
            }
            Some(address) if has_failover_command(group, from) => {
                while_serving_stale_data(fleet, group, to, || {
                    hand_over(fleet, group, (from, old), (to, address), hello.as_ref())
                })?;
            }
            _ => demote_and_promote(fleet, group, old, (to, &mut new), hello.as_ref())?,
        }

        if group.is_outside(from) {
            // The switch has happened, and this server is about to be stopped.
            let _ = settle_old_primary(fleet, group, old, to);
        }

        let mut outcome = match &hello {
            Some(hello) => convince_sentinels(fleet, group, hello, to),
            None if is_watched => monitor_on_all(fleet, group, to).map(|()| Notice::Usual),
            None => Ok(Notice::Usual),
        };
        let mut demoted = &mut *old;
        // If the sentinels still name the old primary, hand the role back. Otherwise clients would wait until the
        // sentinels replace it, perhaps with a third server.
        if let Err(cause @ StepError::SentinelsUnchanged(_)) = &outcome
            && has_failover_command(group, to)
            && while_serving_stale_data(fleet, group, from, || hand_back(fleet, group, &mut new, from))?
        {
            outcome = Err(StepError::HandedBack { name: from.to_owned(), cause: cause.to_string() });
            demoted = &mut new;
        }

        // With Sentinel, this disconnects clients a second time: some reconnect before their sentinel knows the
        // new primary. Errors are ignored, because without Sentinel, `CLIENT` may be disabled.
        let _ = disconnect_clients(fleet, group, demoted);
        // Without commands, this only sends `CONFIG REWRITE`.
        send_and_save_on(fleet, old, &group.name, from, Vec::new())?;
        send_and_save_on(fleet, &mut new, &group.name, to, Vec::new())?;
        outcome
    })
}

/// Runs `handover` with `replica-serve-stale-data yes` on `target`, and then sets it back.
///
/// `FAILOVER` drops the link to its target, and then sends it `PSYNC`. With `replica-serve-stale-data no`, the
/// target refuses that with `MASTERDOWN`. Its data is not stale, because writes are paused.
fn while_serving_stale_data<T>(
    fleet: &Fleet<'_>,
    group: &Group,
    target: &str,
    handover: impl FnOnce() -> Result<T, StepError>,
) -> Result<T, StepError> {
    let mut client = fleet.connect(&group.name, target)?;
    let setting = client.query_strings(&["CONFIG", "GET", REPLICA_SERVE_STALE_DATA]);
    if !setting.is_ok_and(|reply| reply == [REPLICA_SERVE_STALE_DATA, "no"]) {
        return handover();
    }
    client.command(&["CONFIG", "SET", REPLICA_SERVE_STALE_DATA, "yes"])?;
    let result = handover();
    // The handover may have closed the connection. If this fails or is never reached, the next run finds the drift.
    if let Ok(mut client) = fleet.connect(&group.name, target) {
        let _ = client.command(&["CONFIG", "SET", REPLICA_SERVE_STALE_DATA, "no"]);
    }
    result
}

/// Switches roles with `FAILOVER` (6.2 and later). If that fails, points the sentinels back at `from`.
fn hand_over(
    fleet: &Fleet<'_>,
    group: &Group,
    (from, old): (&str, &mut RedisClient),
    (to, Address { host, port }): (&str, &Address),
    hello: Option<&Hello<'_>>,
) -> Result<(), StepError> {
    let failover = words(&["FAILOVER", "TO", host, &port.to_string(), "TIMEOUT", CATCH_UP_MILLISECONDS]);
    let mut target = fleet.connect(&group.name, to)?;
    let mut started = match hello {
        // One transaction on the old primary does three things, in this order:
        // 1. `PUBLISH` announces the new primary to the sentinels. It must come first, because `FAILOVER` pauses writes,
        //    and `PUBLISH` with them. So for a moment, the sentinels name a server that still refuses writes.
        // 2. `FAILOVER` starts the handover.
        // 3. `CLIENT KILL` disconnects all clients, even if this process dies now. That ends our lease too. It may also
        //    cut off the announcement, but the sentinels get another copy: the target replicates it before it takes over.
        Some(hello) => {
            let commands = [hello.through_server(), vec![failover.clone()], kill_clients()].concat();
            match with_hello_channel(old, transaction(commands)) {
                Ok(commands) => {
                    let commands = prepare_to_close(fleet, group, old, commands)?;
                    old.pipeline(commands)
                }
                Err(error) => Err(error),
            }
        }
        None => old.pipeline([&failover]),
    };
    // A server that refuses the message discards the whole transaction. The sentinels then get it afterwards.
    if hello.is_some() && matches!(started, Err(ClientError::Rejected(_))) {
        // If the handover has begun all the same, this one is refused.
        started = old.pipeline([&failover]);
    }
    let refusal = match started {
        Err(error @ ClientError::Rejected(_)) => Some(error),
        result => result.map(|_| None)?,
    };
    let limit = handover_limit(fleet, group);
    if finish_handover(old, &mut target, limit)? {
        return Ok(());
    }

    // The handover has failed, but the sentinels may already name the target.
    if let Some(hello) = hello {
        target.set_reply_timeout(limit / 4);
        match target.replication() {
            // The sentinels have promoted it, or it has thawed. Either way, it is the one that they name.
            Ok(state) if state.is_primary() => {
                return Err(StepError::Outdated(format!("{to} is already a primary")));
            }
            _ => retract(fleet, group, hello, from)?,
        }
        // Its clients now have to go back. If it is down or frozen, they notice.
        let _ = target.pipeline(kill_clients());
    }
    if let Some(error) = refusal {
        return Err(error.into());
    }
    // Once the target has caught up, the primary becomes its replica. An abort after that gives it a new replication ID.
    let history = group.member(from).map(|member| &member.data.history);
    let has_new_id = old
        .replication()
        .is_ok_and(|now| history.is_some_and(|before| before.first() != now.history.first()));
    // A target that has stopped answering is no matter of the firewall.
    Err(if has_new_id && target.replication().is_ok_and(|state| !state.is_primary()) {
        StepError::TargetUnreachable { from: from.to_owned(), to: to.to_owned() }
    } else {
        StepError::SwitchoverAborted(to.to_owned())
    })
}

/// Switches roles with a primary outside the spec. `FAILOVER` would need it to reach the replica and log in there,
/// which it rarely can. If this is interrupted, the pause ends by itself, or the next run finishes the swap.
fn take_over(
    fleet: &Fleet<'_>,
    group: &Group,
    old: &mut RedisClient,
    (to, new): (&str, &mut RedisClient),
) -> Result<(), StepError> {
    let (host, port) = replication_address(fleet, group, to)?;
    let mut resume = Vec::new();
    if pause_writes(fleet, group, old)? {
        resume.push(words(&["CLIENT", "UNPAUSE"]));
    }
    if !keeps_up(old, new)? {
        old.pipeline(resume)?;
        return Err(StepError::SwitchoverAborted(to.to_owned()));
    }
    // As a replica, it refuses all writes, even if it never connects.
    old.pipeline([vec![words(&["REPLICAOF", &host, &port])], resume].concat())?;
    // The pause may have ended early. Only now is the offset of the old primary final.
    if !keeps_up(old, new)? {
        old.command(&["REPLICAOF", "NO", "ONE"])?;
        return Err(StepError::SwitchoverAborted(to.to_owned()));
    }
    send_and_save_on(fleet, new, &group.name, to, vec![words(&["REPLICAOF", "NO", "ONE"])])
}

/// Lets a demoted primary outside the spec follow its successor `to`, or else makes it stop trying. Without a login,
/// it would reconnect thousands of times a second (Redis 7.0 to 7.4, Valkey 8.1). And in a full sync, it would drop its
/// keys for a snapshot that its version may be unable to load.
pub(super) fn settle_old_primary(
    fleet: &Fleet<'_>,
    group: &Group,
    old: &mut RedisClient,
    to: &str,
) -> Result<(), StepError> {
    let node = fleet.declared(&group.name, to).ok_or_else(|| StepError::NotConnected(to.to_owned()))?;
    let config = node.node.directives();
    let identity = old.identity()?;
    let release = Release { engine: identity.engine, versions: VersionRange::exactly(identity.version) };
    let mut can_follow =
        DataFormat::between(node.node.target().release(), release) == Some(DataFormat::Native);
    match config.map(PeerCredentials::for_replication) {
        Some(PeerCredentials { user, password: Some(password) }) if can_follow => {
            let password = node.secrets.get(password.secret).map_or_default(|secret| secret.0);
            let set_user =
                words(&["CONFIG", "SET", MASTERUSER, user.map_or(DEFAULT_USER, |user| user.value)]);
            let set_password = [words(&["CONFIG", "SET", MASTERAUTH]), vec![password]].concat();
            can_follow = old.pipeline([set_user, set_password]).is_ok();
        }
        _ => can_follow &= node.node.setting(REQUIREPASS).is_none() && node.node.deployment.users.is_empty(),
    }
    if !can_follow {
        old.command(&["REPLICAOF", "127.0.0.1", "0"])?;
    }
    Ok(())
}

/// Undoes a handover, again without losing a write. Returns whether `from` is the primary again.
fn hand_back(fleet: &Fleet<'_>, group: &Group, new: &mut RedisClient, from: &str) -> Result<bool, StepError> {
    let mut target = fleet.connect(&group.name, from)?;
    // It is the only replica so far: the others still follow the old primary.
    match new.command(&["FAILOVER", "TIMEOUT", CATCH_UP_MILLISECONDS]) {
        Ok(_) => finish_handover(new, &mut target, handover_limit(fleet, group)),
        Err(ClientError::Rejected(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Switches roles with `REPLICAOF`, for Redis 6.0, which lacks `FAILOVER`. Writes that have not reached the
/// replica after [`DRAIN_TIME`] are lost. If this is interrupted, both servers stay replicas until the next run,
/// or until Sentinel promotes one.
fn demote_and_promote(
    fleet: &Fleet<'_>,
    group: &Group,
    old: &mut RedisClient,
    (to, new): (&str, &mut RedisClient),
    hello: Option<&Hello<'_>>,
) -> Result<(), StepError> {
    let (host, port) = replication_address(fleet, group, to)?;
    let promote = vec![words(&["REPLICAOF", "NO", "ONE"])];
    // The promotion and the hello message in one transaction, if there are sentinels.
    let mut with_message = None;
    if let Some(hello) = hello {
        let commands = transaction([promote.clone(), hello.through_server()].concat());
        // In an upgrade, the replica already has a newer version, whose ACL may restrict channels.
        with_message = if has_failover_command(group, to) {
            with_hello_channel(new, commands).ok()
        } else {
            Some(commands)
        };
    }
    // The pause holds up our own commands too. Other clients may come first after it, but `CLIENT KILL` drops the
    // replies to their writes, and `REPLICAOF` keeps those writes from reaching the replica.
    let pause = words(&["CLIENT", "PAUSE", &DRAIN_TIME.as_millis().to_string()]);
    let demote = transaction([vec![words(&["REPLICAOF", &host, &port])], kill_clients()].concat());
    old.pipeline([vec![pause], demote].concat())?;
    poll(DRAIN_TIME, || Ok(!new.replication()?.upstream.is_some_and(|upstream| upstream.is_up)))?;
    match with_message.map(|commands| new.pipeline(commands)) {
        // A server that refuses the message discards the whole transaction.
        None | Some(Err(ClientError::Rejected(_))) => Ok(new.pipeline(promote).map(drop)?),
        Some(result) => Ok(result.map(drop)?),
    }
}

pub(super) fn not_elected(fleet: &Fleet<'_>, group: &Group, name: &str) -> StepError {
    StepError::NotElected { name: name.to_owned(), delay: time_after_lost_election(fleet, group) }
}

/// Switches roles in a cluster, with `CLUSTER FAILOVER`.
fn hand_over_shard(
    fleet: &Fleet<'_>,
    group: &Group,
    old: &mut RedisClient,
    (to, new): (&str, &mut RedisClient),
) -> Result<(), StepError> {
    new.command(&["CLUSTER", "FAILOVER"])?;
    if !poll(HANDOVER_TIMEOUT, || Ok(new.replication()?.is_primary()))? {
        let is_lagging = !keeps_up(old, new)?;
        return Err(if is_lagging {
            StepError::SwitchoverAborted(to.to_owned())
        } else {
            not_elected(fleet, group, to)
        });
    }
    // Redis 6.2 keeps its clients paused for ten seconds. Redis 6.0 does not, and lacks the command.
    if poll(HANDOVER_TIMEOUT, || Ok(!old.replication()?.is_primary()))? {
        let _ = old.command(&["CLIENT", "UNPAUSE"]);
        // A cluster passes messages to every node, and ends sharded subscriptions and blocking reads by itself. Only
        // keyspace events are local. Without them, a reconnect would cost subscribers messages for nothing.
        let events = old.config_get(NOTIFY_KEYSPACE_EVENTS);
        if !events.is_ok_and(|rows| rows.values().all(String::is_empty)) {
            let _ = old.command(&KILL_SUBSCRIBERS);
        }
    }
    Ok(())
}

/// Waits for the end of a `FAILOVER`, and aborts it after `limit`. Returns whether `primary` has become a replica.
fn finish_handover(
    primary: &mut RedisClient,
    target: &mut RedisClient,
    limit: Duration,
) -> Result<bool, StepError> {
    let start = Instant::now();
    let mut has_ended = poll(limit, || has_handover_ended(primary, target))?;
    // The primary itself was blocked, and is about to finish. An abort could cross its request to the target.
    if !has_ended && start.elapsed() >= MUTUAL_WAIT {
        has_ended = poll(RESUME_TIME, || has_handover_ended(primary, target))?;
    }
    if !has_ended {
        // It is refused if the handover has just ended.
        let _ = primary.command(&["FAILOVER", "ABORT"]);
    }
    Ok(!primary.replication()?.is_primary())
}

fn has_handover_ended(primary: &mut RedisClient, target: &mut RedisClient) -> Result<bool, StepError> {
    // Ask the replica to report its offset now: by itself, it only does so once a second. This command has no reply.
    let _ = target.send([["REPLCONF", "GETACK", "*"]], 0);
    Ok(primary.replication()?.is_running_failover == Some(false))
}

/// Whether a member has the command `FAILOVER`.
fn has_failover_command(group: &Group, name: &str) -> bool {
    group.member(name).is_some_and(|member| member.has_failover_command)
}

/// Whether the replica reaches the primary's current offset within [`MAX_LAG`].
fn keeps_up(primary: &mut RedisClient, replica: &mut RedisClient) -> Result<bool, StepError> {
    let written = offset(primary)?;
    poll(MAX_LAG, || Ok(offset(replica)? >= written))
}

/// Makes sure that a cluster replica follows its shard's new primary. Replicas do that by themselves, but rarely one
/// stays with the old primary (seen on Redis 8.8).
fn follow(replica: &mut RedisClient, primary_id: &str) -> Result<(), StepError> {
    let is_following = || Ok(replica.cluster_nodes()?.myself().primary_id.as_deref() == Some(primary_id));
    if !poll(HANDOVER_TIMEOUT, is_following)? {
        replica.command(&["CLUSTER", "REPLICATE", primary_id])?;
    }
    Ok(())
}
