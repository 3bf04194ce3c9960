//! Lets the servers move slots: `CLUSTER MIGRATION` from Redis 8.4, and `CLUSTER MIGRATESLOTS` on Valkey 9.
//!
//! The source serves the slots until the target has a copy, and then hands them over at once. The servers go on with that if
//! this run is killed. They need to be watched for two things:
//!
//! - Redis imports beyond its `maxmemory`, or evicts other keys (seen on 8.6 and 8.8).
//! - A server that thaws during its own failover finishes the migration, and then loses the slots' newest writes with its
//!   role. So the migration is cancelled before either side can be replaced: by this run, or by the lease of the frozen side.
//!   If the target has frozen just after it took the slots, that comes too late: see `epochs.rs`.
//!
//! A *lease* ([`Leased`]) works like a watchdog timer: unless this run renews it, the server cancels the migration
//! itself. A server is *frozen* while its process does not run, and *thaws* when it continues.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use ::redis::Value;
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, Identity, Observed};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{SLOT_COUNT, Slots};
use cachewright_plan::{Group, Memory};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::{CLUSTER_DATABASES, MASTERUSER};

use super::epochs::{outrank_target, skip_epoch};
use super::keys::decode;
use super::slot_move::{Batch, SlotMove, connect_to_copies};
use super::stalls::try_connect;
use crate::fleet::Fleet;
use crate::fleet::addresses::node_id;
use crate::fleet::error::StepError;
use crate::fleet::fence::Leased;
use crate::fleet::poll::poll;
use crate::node::acl::listed_rules;
use crate::observe::progress::UNMEASURED_FACTOR;

/// Each batch costs the source a fork. A failure wastes the batch, and until it is replicated it has only one copy.
const MAX_BATCH_BYTES: u64 = 256 << 20;
/// Redis tries again every second, for ever. The first attempts may only find the source busy with the previous batch.
const MAX_SERVER_RETRIES: u64 = 3;
/// Less growth of the target's memory is noise.
const MIN_GROWTH: u64 = 1 << 20;
/// How often both servers are checked. In between, only the target is asked whether it has the slots.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Valkey logs in to the target as a replica would, but then sends the keys as ordinary writes, which need permissions.
/// `@write` is not enough: the source also passes on `PFCOUNT`, and the commands of modules.
const IMPORT_SELECTOR: &str = "(~* &* +@all -@admin +cluster|syncslots)";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    /// The target of a migration starts and tracks it.
    Redis,
    /// The source of a migration starts and tracks it.
    Valkey,
}

impl Protocol {
    fn for_server(identity: &Identity) -> Option<Self> {
        match identity.engine {
            Engine::Redis if identity.fork.is_none() && identity.version >= Version::new(8, 4, 0) => {
                Some(Protocol::Redis)
            }
            // In 9.0.0, the source needs permissions for its default user (valkey-io/valkey#2783).
            Engine::Valkey if identity.version >= Version::new(9, 0, 1) => Some(Protocol::Valkey),
            _ => None,
        }
    }

    fn start_command(self, slots: &Slots, target_id: &str) -> Vec<String> {
        let verb = match self {
            Protocol::Redis => ["CLUSTER", "MIGRATION", "IMPORT"],
            Protocol::Valkey => ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"],
        };
        let mut command: Vec<String> = verb.map(str::to_owned).into();
        command.extend(slots.0.iter().flat_map(|range| [range.first.to_string(), range.last.to_string()]));
        if self == Protocol::Valkey {
            command.extend(["NODE".to_owned(), target_id.to_owned()]);
        }
        command
    }

    fn cancel_command(self) -> &'static [&'static str] {
        match self {
            Protocol::Redis => &["CLUSTER", "MIGRATION", "CANCEL", "ALL"],
            Protocol::Valkey => &["CLUSTER", "CANCELSLOTMIGRATIONS"],
        }
    }

    /// Why the newest migration of a server has failed. `None` while it may still succeed.
    fn failure(self, client: &mut RedisClient) -> Result<Option<String>, ClientError> {
        let (command, reason_field): (&[&str], _) = match self {
            Protocol::Redis => (&["CLUSTER", "MIGRATION", "STATUS", "ALL"], "last_error"),
            Protocol::Valkey => (&["CLUSTER", "GETSLOTMIGRATIONS"], "message"),
        };
        let jobs: Vec<HashMap<String, Value>> = decode(client.command(command)?)?;
        let Some(mut job) = jobs.into_iter().next() else {
            return Ok(Some("the server has no record of the migration".to_owned()));
        };
        let mut field = |name: &str| job.remove(name).and_then(|value| decode::<String>(value).ok());
        let retries = field("retries").and_then(|retries| retries.parse::<u64>().ok());
        let has_failed = match field("state").as_deref() {
            Some("canceled" | "cancelled") => true,
            Some("failed") => retries.is_none_or(|retries| retries >= MAX_SERVER_RETRIES),
            _ => false,
        };
        if !has_failed {
            return Ok(None);
        }
        Ok(Some(field(reason_field).unwrap_or_default().trim().to_owned()))
    }
}

struct Migration {
    protocol: Protocol,
    source: Leased,
    target: Leased,
}

impl Migration {
    /// The server that starts, tracks and cancels it.
    fn driver(&mut self) -> &mut Leased {
        match self.protocol {
            Protocol::Redis => &mut self.target,
            Protocol::Valkey => &mut self.source,
        }
    }

    /// Like [`Protocol::failure`]. Also fails if one of the servers does not answer.
    fn failure(&mut self) -> Result<Option<String>, ClientError> {
        for server in [&mut self.target, &mut self.source] {
            server.renew()?;
        }
        self.source.client().command(&["PING"])?;
        self.protocol.failure(self.driver().client())
    }

    fn has_arrived(&mut self, slots: &Slots) -> Result<bool, ClientError> {
        Ok(self.target.client().cluster_nodes()?.myself().slots.intersection(slots) == *slots)
    }

    /// Waits until the target has the slots. `before` is the target's state from before the start. Fails if the
    /// servers report a failure, if the target runs out of memory, or if its memory stops growing, which is the only
    /// measure of progress.
    fn watch(
        &mut self,
        fleet: &Fleet<'_>,
        slot_move: &mut SlotMove<'_>,
        batch: &Batch,
        before: &Observed,
    ) -> Result<(), StepError> {
        let evictions = |observed: &Observed| observed.counters.integer("evicted_keys");
        let mut arrived_bytes = 0;
        let mut last_growth = Instant::now();
        loop {
            // Ask for a failure first, but only believe it if the slots have not arrived: a source that gives away its
            // last slot turns into a replica, and forgets the migration.
            let failure = self.failure();
            // A second timeout would end after the cluster has replaced a frozen target.
            if let Err(error) = &failure
                && try_connect(fleet, slot_move.group, slot_move.to).is_none()
            {
                return Err(error.clone().into());
            }
            if self.has_arrived(&batch.slots)? {
                return Ok(());
            }
            if let Some(reason) = failure? {
                // The source of Valkey only knows that the target has closed the connection.
                let on_target = match self.protocol {
                    Protocol::Redis => None,
                    Protocol::Valkey => self.protocol.failure(self.target.client())?,
                };
                let details = on_target.map_or_default(|reason| format!(" The target reports: {reason}"));
                return Err(StepError::MigrationFailed(reason + &details));
            }

            let now = self.target.client().info()?;
            let memory = Memory::from_observed(&now);
            // The slots were larger than they seemed, or clients have filled the target meanwhile.
            let is_full = memory.room() == 0 || evictions(&now) > evictions(before);
            let may_evict = slot_move.may_evict(&now) || batch.evictable_bytes > 0;
            if is_full && batch.bytes > 0 && !may_evict {
                return Err(slot_move.no_room());
            }
            let growth = memory.used.saturating_sub(Memory::from_observed(before).used);
            if growth >= arrived_bytes + MIN_GROWTH {
                arrived_bytes = growth;
                last_growth = Instant::now();
            } else if last_growth.elapsed() > slot_move.wait * UNMEASURED_FACTOR {
                // The source may first have to finish a snapshot, and the target does not show a large key until it has all of it.
                let seconds = last_growth.elapsed().as_secs();
                return Err(StepError::MigrationFailed(format!(
                    "no keys have arrived for {seconds} seconds"
                )));
            }
            slot_move.report(batch, arrived_bytes);
            if poll(CHECK_INTERVAL, || Ok(self.has_arrived(&batch.slots)?))? {
                return Ok(());
            }
        }
    }
}

fn protocol_of(fleet: &Fleet<'_>, group: &Group, name: &str) -> Option<Protocol> {
    Protocol::for_server(&fleet.observed(&group.name, name)?.server()?.identity)
}

/// Moves the pending slots with an atomic migration, if both servers support one. Slots that it cannot move stay
/// pending, for a move by keys.
pub(super) fn move_atomically(fleet: &Fleet<'_>, slot_move: &mut SlotMove<'_>) -> Result<(), StepError> {
    let SlotMove { group, from, to, .. } = *slot_move;
    let Some(protocol) = protocol_of(fleet, group, from) else { return Ok(()) };
    if fleet.moves_slots_by_keys.load(Ordering::Relaxed) {
        return Ok(());
    }
    // A move by keys can only be finished by keys.
    let has_open_slots = group
        .running()
        .any(|member| member.cluster.as_ref().is_some_and(|state| !state.open_slots.is_empty()));
    if protocol_of(fleet, group, to) != Some(protocol) || has_open_slots {
        return Ok(());
    }

    // Valkey's snapshot ends in the last database that has keys, and the writes that follow it assume database 0. So
    // those land in the wrong database (seen on 9.0 and 9.1). A database that is empty now may get keys at any time.
    let config = fleet.observed(&group.name, from).and_then(|source| source.config());
    if protocol == Protocol::Valkey && config.and_then(|config| config.number(CLUSTER_DATABASES)) > Some(1) {
        return Ok(());
    }

    // Valkey's source logs in to the target as a replica would. A source that is leaving the spec may use a
    // user that the target no longer has.
    let user = config.and_then(|config| config.text(MASTERUSER)).filter(|user| !user.is_empty());
    let user = user.unwrap_or(DEFAULT_USER);
    let target_config = fleet.observed(&group.name, to).and_then(|target| target.config());
    if protocol == Protocol::Valkey && target_config.is_none_or(|config| config.users.get(user).is_none()) {
        return Ok(());
    }

    let connections = 1;
    let [source, target] = fleet.lease(group, [from, to], connections)?;
    let mut migration = Migration { protocol, source, target };
    // Notice a frozen side before the cluster can replace it.
    for server in [&mut migration.source, &mut migration.target] {
        server.set_reply_timeout(fleet.failure_timeout(group) * 3 / 4);
    }
    migration.driver().run_on_expiry(protocol.cancel_command())?;
    let mut revocation = None;
    if protocol == Protocol::Valkey {
        revocation = allow_import(migration.target.client(), user)?;
    }
    let result = move_batches(fleet, slot_move, &mut migration);
    // If this fails or is never reached, the permissions are drift, and the next run removes them.
    let revoked = revocation.map_or(Ok(()), |command| migration.target.client().command(&command).map(drop));
    result.and(revoked.map_err(StepError::from))
}

/// Migrates the pending slots, one batch at a time. If the servers fail a migration, this still returns `Ok`, and
/// leaves the remaining slots pending for a move by keys.
fn move_batches(
    fleet: &Fleet<'_>,
    slot_move: &mut SlotMove<'_>,
    migration: &mut Migration,
) -> Result<(), StepError> {
    let SlotMove { group, from, to, .. } = *slot_move;
    let mut replicas = connect_to_copies(fleet, group, to)?;
    while !slot_move.pending.is_empty() {
        let before = migration.target.client().info()?;
        // Valkey does not evict the keys that it is importing, so a full cache has to take them bit by bit.
        let max_bytes = match Memory::from_observed(&before).limit {
            limit if slot_move.may_evict(&before) && limit > 0 => MAX_BATCH_BYTES.min(limit / 8),
            _ => MAX_BATCH_BYTES,
        };
        let batch = slot_move.next_batch(migration.target.client(), SLOT_COUNT.into(), max_bytes)?;
        let command = migration.protocol.start_command(&batch.slots, node_id(group, to)?);
        let started = migration.driver().client().command(&command);
        let result = match started {
            Err(ClientError::Rejected(reply)) => Err(StepError::MigrationFailed(reply)),
            Err(error) => Err(error.into()),
            Ok(_) => migration.watch(fleet, slot_move, &batch, &before),
        };
        if let Err(error) = result {
            // On a slow link, the short probe also fails for a healthy target, so it only counts after a lost connection.
            let is_target_silent = matches!(error, StepError::Server(ClientError::ConnectionLost(_)))
                && try_connect(fleet, group, to).is_none();
            // If one of these calls fails, the next plan reports the server, or has a step to cancel the migration.
            if is_target_silent {
                let _ = skip_epoch(fleet, slot_move);
            }
            let cancel = migration.protocol.cancel_command();
            let _ = migration.driver().client().command(cancel);
            if is_target_silent {
                let _ = outrank_target(fleet, slot_move);
            }
            // Another attempt would fail too if a module does not support it, or if clients write too fast.
            if let StepError::MigrationFailed(_) = error {
                // Also for later steps: after a long attempt, this one is outdated and planned again.
                fleet.moves_slots_by_keys.store(true, Ordering::Relaxed);
                slot_move.console.warn(&format!(
                    "moving the slots of {from} key by key with `MIGRATE` \
                    instead, because {error}"
                ));
                return Ok(());
            }
            return Err(error);
        }
        slot_move.await_replicas(&mut migration.source, &mut migration.target, &mut replicas)?;
        slot_move.finish(&batch);
    }
    Ok(())
}

/// On Valkey only the source can cancel a migration, and only the target shows it. So all primaries get the command.
pub(crate) fn cancel_slot_migrations(
    fleet: &Fleet<'_>,
    group: &Group,
    busy: &[String],
) -> Result<(), StepError> {
    for primary in group.running().filter(|member| member.is_primary()) {
        let Some(protocol) = protocol_of(fleet, group, &primary.name) else { continue };
        match fleet.client(&group.name, &primary.name)?.command(protocol.cancel_command()) {
            // This primary has no migration to cancel.
            Err(ClientError::Rejected(_)) => {}
            result => _ = result?,
        }
    }
    // The target of Valkey needs a moment to notice. If it does not, the next plan has this step again.
    for name in busy {
        let mut client = fleet.connect(&group.name, name)?;
        poll(fleet.failure_timeout(group), || Ok(!client.info()?.is_migrating_atomically()))?;
    }
    Ok(())
}

/// Gives a user of the target what an import needs. Returns the command that takes it away again, unless the user had it.
///
/// The replication user does not keep these permissions, because whoever may read settings can read its password.
fn allow_import(target: &mut RedisClient, user: &str) -> Result<Option<Vec<String>>, ClientError> {
    let users = target.query_strings(&["ACL", "LIST"])?;
    let rules = listed_rules(users.iter().map(String::as_str), user);
    let rules: Vec<&str> = rules.ok_or(ClientError::Malformed("ACL LIST"))?.split(' ').collect();
    // The user may already do everything.
    if rules.contains(&"~*") && rules.last() == Some(&"+@all") {
        return Ok(None);
    }
    target.command(&["ACL", "SETUSER", user, IMPORT_SELECTOR])?;
    // Selectors come last, and can only be removed all together.
    let own_selectors = rules.into_iter().skip_while(|rule| !rule.starts_with('('));
    Ok(Some(
        ["ACL", "SETUSER", user, "clearselectors"]
            .into_iter()
            .chain(own_selectors)
            .map(str::to_owned)
            .collect(),
    ))
}
