//! Moves the primary role to a replica without losing a write.
//!
//! The servers do the critical part themselves: `FAILOVER` and `CLUSTER FAILOVER` pause writes, wait for the replica, and
//! either finish or abort. So nothing is lost wherever this code is interrupted.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::peers::Address;
use signal_hook::consts::{SIGINT, SIGTERM};

use super::execute::{StepError, node_id, words};
use super::fleet::Fleet;
use crate::plan::Group;

/// How long writes may be paused for a replica that lags.
const CATCH_UP_MILLISECONDS: &str = "2000";
/// After `CLUSTER_MF_TIMEOUT` (cluster.h), a replica gives up a manual failover.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(6);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(10);
/// Without `FAILOVER`: how long the last writes get to reach the replica.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns whether the condition came true in time.
fn poll(
    timeout: Duration,
    mut condition: impl FnMut() -> Result<bool, StepError>,
) -> Result<bool, StepError> {
    let start = Instant::now();
    while !condition()? {
        if start.elapsed() > timeout {
            return Ok(false);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(true)
}

/// Fails if the offset is unknown: as 0, it would make any replica seem to have caught up.
fn offset(client: &mut RedisClient) -> Result<u64, StepError> {
    Ok(client.replication()?.offset.ok_or(ClientError::Malformed("INFO replication"))?)
}

/// Delays Ctrl-C until `work` is done. Half a switchover loses nothing, but stalls clients until Sentinel notices.
fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    static FLAGS: LazyLock<[Arc<AtomicBool>; 2]> = LazyLock::new(|| {
        let [may_exit, is_pending] = [true, false].map(|value| Arc::new(AtomicBool::new(value)));
        for signal in [SIGINT, SIGTERM] {
            // Without the handlers, a signal ends the process as usual.
            let _ = signal_hook::flag::register_conditional_default(signal, Arc::clone(&may_exit))
                .and_then(|_| signal_hook::flag::register(signal, Arc::clone(&is_pending)));
        }
        [may_exit, is_pending]
    });
    let [may_exit, is_pending] = &*FLAGS;
    may_exit.store(false, Ordering::SeqCst);
    let result = work();
    may_exit.store(true, Ordering::SeqCst);
    if is_pending.load(Ordering::SeqCst) {
        let _ = signal_hook::low_level::raise(SIGINT);
    }
    result
}

impl Fleet<'_> {
    pub(super) fn switch_over(
        &self,
        group: &Group,
        from: &str,
        to: &str,
        is_temporary: bool,
    ) -> Result<(), StepError> {
        // Mark the stand-in first, so that a later run hands the role back if this one is interrupted.
        if is_temporary {
            self.set_priority(group, to, group.stand_in_priority(from))?;
        }
        let (mut old, mut new) = (self.client(&group.name, from)?, self.client(&group.name, to)?);
        // After a full sync, a replica counts as online up to a second before it gets writes. Clients need not wait for that.
        let written = offset(&mut old)?;
        poll(HANDOVER_TIMEOUT, || Ok(offset(&mut new)? >= written))?;
        if group.is_cluster() {
            hand_over_shard(&mut old, &mut new, to)?;
            for sibling in group.replicas_of(from).filter(|member| member.name != to) {
                // The switch has happened. The next step waits for a replica that does not follow, and names it.
                let _ = self
                    .client(&group.name, &sibling.name)
                    .and_then(|mut client| follow(&mut client, node_id(group, to)?));
            }
            return Ok(());
        }
        // Connect before the roles change: an unreachable sentinel then stops the step while that is
        // harmless.
        let mut sentinels = self.sentinels(group)?;
        uninterrupted(|| {
            match group.member(to).and_then(|to| to.listed_address.as_ref()) {
                Some(address) if group.member(from).is_some_and(|from| from.can_hand_over) => {
                    hand_over(&mut old, address, to)?;
                }
                _ => demote_and_promote(&mut old, &mut new, &self.replication_address(group, to)?)?,
            }
            self.finish_switchover(group, &mut sentinels, from, to)
        })
    }

    pub(super) fn announce(&self, group: &Group, primary: &str) -> Result<(), StepError> {
        let old = group
            .watchers
            .iter()
            .find_map(|watcher| watcher.view.as_ref()?.primary.as_deref())
            .unwrap_or(primary);
        self.finish_switchover(group, &mut self.sentinels(group)?, old, primary)
    }

    fn sentinels(&self, group: &Group) -> Result<Vec<(RedisClient, &str)>, StepError> {
        group
            .watchers
            .iter()
            .filter(|watcher| watcher.view.is_some())
            .map(|watcher| self.sentinel(group, &watcher.name))
            .collect()
    }

    fn finish_switchover(
        &self,
        group: &Group,
        sentinels: &mut [(RedisClient, &str)],
        from: &str,
        to: &str,
    ) -> Result<(), StepError> {
        let address = |(sentinel, name): &mut (RedisClient, &str)| {
            sentinel.query_strings(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])
        };
        // The servers have already switched. On `SENTINEL FAILOVER`, one sentinel chooses the same server,
        // because of its priority, and tells the others without waiting for a timeout.
        let before: Vec<Vec<String>> = sentinels.iter_mut().map(address).collect::<Result<_, _>>()?;
        let mut results =
            sentinels.iter_mut().map(|(sentinel, name)| sentinel.command(&["SENTINEL", "FAILOVER", name]));
        // One is enough. Another is only asked if the first has just lost its connection to the replica.
        if let Some(Err(error)) = results.next()
            && !results.any(|result| result.is_ok())
        {
            return Err(error.into());
        }
        for (sentinel, before) in sentinels.iter_mut().zip(before) {
            if !poll(ANNOUNCE_TIMEOUT, || Ok(address(sentinel)? != before))? {
                return Err(StepError::NotAnnounced(to.to_owned()));
            }
        }
        if from != to && !sentinels.is_empty() {
            // Clients only ask the sentinels again when they reconnect.
            self.client(&group.name, from)?.pipeline([words(&["CLIENT", "KILL", "TYPE", "normal"])])?;
        }
        for name in [from, to] {
            self.send_and_save(&group.name, name, Vec::new())?;
        }
        // The next plan makes the other replicas follow.
        Ok(())
    }
}

fn hand_over(old: &mut RedisClient, Address { host, port }: &Address, to: &str) -> Result<(), StepError> {
    old.command(&["FAILOVER", "TO", host, &port.to_string(), "TIMEOUT", CATCH_UP_MILLISECONDS])?;
    // The timeout does not cover a replica that stops answering after it has caught up.
    if !poll(HANDOVER_TIMEOUT, || Ok(old.replication()?.is_handing_over == Some(false)))? {
        old.command(&["FAILOVER", "ABORT"])?;
    }
    if old.replication()?.is_primary() { Err(StepError::SwitchoverAborted(to.to_owned())) } else { Ok(()) }
}

fn hand_over_shard(old: &mut RedisClient, new: &mut RedisClient, to: &str) -> Result<(), StepError> {
    new.command(&["CLUSTER", "FAILOVER"])?;
    if !poll(HANDOVER_TIMEOUT, || Ok(new.replication()?.is_primary()))? {
        return Err(StepError::SwitchoverAborted(to.to_owned()));
    }
    // Redis 6.2 keeps its clients paused for ten seconds. Redis 6.0 does not, and lacks the command.
    if poll(HANDOVER_TIMEOUT, || Ok(!old.replication()?.is_primary()))? {
        let _ = old.command(&["CLIENT", "UNPAUSE"]);
    }
    Ok(())
}

/// The other replicas of a shard follow its new primary by themselves, but rarely one stays with the old one (seen on Redis 8.8).
fn follow(replica: &mut RedisClient, primary_id: &str) -> Result<(), StepError> {
    let is_following = || Ok(replica.cluster_nodes()?.myself().primary_id.as_deref() == Some(primary_id));
    if !poll(HANDOVER_TIMEOUT, is_following)? {
        replica.command(&["CLUSTER", "REPLICATE", primary_id])?;
    }
    Ok(())
}

/// For Redis 6.0. Writes that the old primary has not sent when it becomes a replica are lost.
fn demote_and_promote(
    old: &mut RedisClient,
    new: &mut RedisClient,
    (host, port): &(String, String),
) -> Result<(), StepError> {
    old.command(&["REPLICAOF", host, port])?;
    poll(DRAIN_TIMEOUT, || Ok(!new.replication()?.upstream.is_some_and(|upstream| upstream.is_up)))?;
    Ok(new.command(&["REPLICAOF", "NO", "ONE"]).map(drop)?)
}
