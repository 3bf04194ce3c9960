//! Keeps the sentinels from failing over while the two servers of a handover block each other.
//!
//! In a `FAILOVER`, each server connects to the other as a replica for a moment. With TLS, both may then wait for the
//! other's reply to `PING`, and answer no client meanwhile (seen on Redis 6.2.6). Sentinels that take this for a failure
//! promote a second primary just as the first gets its clients, whose writes are then lost.

use std::time::{Duration, Instant};

use cachewright_live::redis::RedisClient;
use cachewright_live::{ConnectOptions, Timeouts};
use cachewright_plan::{Group, ObservedNode};
use cachewright_render::handover::SAFE_DOWN_AFTER;
use cachewright_servers::names::DOWN_AFTER_MILLISECONDS;

use super::hello::SENTINEL_TIMEOUT;
use crate::fleet::Fleet;
use crate::fleet::parallel::in_parallel;

/// How long the servers block each other (`CONFIG_REPL_SYNCIO_TIMEOUT` in server.h).
pub(super) const MUTUAL_WAIT: Duration = Duration::from_secs(5);
/// `SENTINEL_PING_PERIOD` in sentinel.c.
const PING_PERIOD: Duration = Duration::from_secs(1);

/// Sentinels whose `down-after-milliseconds` is raised until this is dropped. If that fails or never happens, the next run
/// finds the drift.
pub(super) struct RaisedDownAfter<'f> {
    master_name: &'f str,
    /// Each with its own value.
    sentinels: Vec<(&'f ConnectOptions, u64)>,
    timeouts: Timeouts,
    since: Instant,
}

impl<'f> RaisedDownAfter<'f> {
    /// `None` without sentinels, or if `primary` does not replicate with TLS.
    pub(super) fn new(fleet: &'f Fleet<'_>, group: &Group, primary: &str) -> Option<Self> {
        if !fleet.observed(&group.name, primary).and_then(ObservedNode::listeners)?.tls_replication {
            return None;
        }
        let (set, master_name) = Group::monitor(fleet.model, &group.name)?;
        let sentinels = fleet.views(group).into_iter().filter_map(|(name, view)| {
            let own = view.down_after_milliseconds.filter(|own| *own < SAFE_DOWN_AFTER)?;
            Some((fleet.options(&set, name).ok()?, own))
        });
        let raised = RaisedDownAfter {
            master_name,
            sentinels: sentinels.collect(),
            timeouts: Timeouts { reply: SENTINEL_TIMEOUT, ..fleet.access.timeouts },
            since: Instant::now(),
        };
        raised.set(|_| SAFE_DOWN_AFTER);
        Some(raised)
    }

    /// `value` gets a sentinel's own value. A sentinel that is down or refuses must not stop the switchover.
    fn set(&self, value: fn(u64) -> u64) {
        in_parallel(&self.sentinels, usize::MAX, |&(options, own)| {
            let mut sentinel = RedisClient::open(options.clone(), self.timeouts)?;
            sentinel.command(&[
                "SENTINEL",
                "SET",
                self.master_name,
                DOWN_AFTER_MILLISECONDS,
                &value(own).to_string(),
            ])
        });
    }
}

impl Drop for RaisedDownAfter<'_> {
    fn drop(&mut self) {
        // Until their next `PING` is answered, the sentinels still count the wait against the server.
        if self.since.elapsed() >= MUTUAL_WAIT {
            std::thread::sleep(PING_PERIOD);
        }
        self.set(|own| own);
    }
}
