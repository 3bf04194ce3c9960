//! Carries out the steps of an approved restore.
//!
//! The *marker* is [`StatusKey::RestoreInProgress`]. It exists from the first change of a key until all keys are copied.

use std::time::{Duration, Instant};

use cachewright_apply::interrupt::{self, with_cleanup};
use cachewright_apply::{Console, Fleet, SaveKind};
use cachewright_live::ClientError;
use cachewright_live::contents::{Scan, ask_each, select};
use cachewright_live::redis::RedisClient;
use cachewright_model::{ServerConfig, StatusKey};
use cachewright_plan::{ObservedNode, Operation, RestoreStep, Step};
use cachewright_servers::names::MAXMEMORY;

use crate::copy::copy_keys;
use crate::target::{Primary, Target};
use crate::{Restore, RestoreError, Restored, functions};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const DELETE_BATCH_KEYS: usize = 5000;

pub(crate) fn take_all(
    restore: &Restore<'_>,
    fleet: &Fleet<'_>,
    steps: &[Step],
    console: &mut dyn Console,
) -> Result<Restored, RestoreError> {
    let mut restored = Restored::default();
    for step in steps {
        let Operation::Restore(operation) = &step.operation else { continue };
        let start = Instant::now();
        console.started(step);
        let result = match operation {
            RestoreStep::RaiseMemoryLimit(bytes) => raise_memory_limit(fleet, step, *bytes),
            RestoreStep::LoadFunctions(_) => load_functions(fleet, restore),
            RestoreStep::DeleteKeys(_) => with_cleanup(|| delete_keys(fleet, &restore.target)),
            RestoreStep::CopyKeys { .. } => {
                with_cleanup(|| copy_keys(restore, fleet, console)).map(|result| restored = result)
            }
            RestoreStep::Persist => persist(fleet, &restore.target, console),
        };
        result.map_err(|cause| RestoreError::Unfinished(Box::new(step.clone()), Box::new(cause)))?;
        console.finished(step, start.elapsed());
    }
    Ok(restored)
}

fn raise_memory_limit(fleet: &Fleet<'_>, step: &Step, bytes: u64) -> Result<(), RestoreError> {
    for name in &step.nodes {
        fleet.connect(&step.group, name)?.command(&["CONFIG", "SET", MAXMEMORY, &bytes.to_string()])?;
    }
    Ok(())
}

fn load_functions(fleet: &Fleet<'_>, restore: &Restore<'_>) -> Result<(), RestoreError> {
    for (primary, mut client) in restore.target.primaries.iter().zip(restore.target.connect(fleet)?) {
        functions::load(&restore.survey.libraries, &mut client, restore.options.mode)
            .map_err(|error| primary.error(error))?;
    }
    Ok(())
}

/// Deletes the keys one by one. Many deployments disable `FLUSHALL`, which would also remove the marker and all search indexes.
fn delete_keys(fleet: &Fleet<'_>, target: &Target) -> Result<(), RestoreError> {
    // A full server refuses the marker until some of its keys are gone, so the marker's own server goes first.
    let try_marker = || match target.set_marker(&mut target.connect(fleet)?) {
        Err(RestoreError::OutOfMemory(_)) => Ok(false),
        result => result.map(|()| true),
    };
    let mut has_marker = try_marker()?;
    let mut primaries = Vec::from_iter(&target.primaries);
    primaries.swap(0, target.owners_of(StatusKey::RestoreInProgress).next().unwrap_or(0));

    for primary in primaries {
        let failed = |error| primary.error(error);
        let mut client = target.connect_to(fleet, primary)?;
        for database in client.info().map_err(failed)?.counters.databases.into_keys() {
            select(&mut client, database).map_err(failed)?;
            let mut scan = Scan::in_batches_of(DELETE_BATCH_KEYS);
            while let Some(mut keys) = scan.next_batch(&mut client).map_err(failed)? {
                keys.retain(|key| StatusKey::from_name(key).is_none());
                ask_each(&mut client, &["UNLINK"], &keys).map_err(failed)?;
                if !has_marker {
                    await_freed_memory(&mut client, fleet.wait).map_err(failed)?;
                    has_marker = try_marker()?;
                }
                // Without the marker, a backup would store what is left.
                if has_marker {
                    interrupt::check()?;
                }
            }
        }
        await_freed_memory(&mut client, fleet.wait).map_err(failed)?;
    }
    Ok(())
}

/// Large values are freed in the background, and count towards `maxmemory` until then.
fn await_freed_memory(client: &mut RedisClient, wait: Duration) -> Result<(), ClientError> {
    let start = Instant::now();
    while client.info()?.counters.integer("lazyfree_pending_objects") > Some(0) && start.elapsed() < wait {
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Removes the marker, waits for the replicas, and saves. Afterwards neither a failover nor a crash brings the old keys
/// back.
fn persist(fleet: &Fleet<'_>, target: &Target, console: &mut dyn Console) -> Result<(), RestoreError> {
    let mut clients = target.connect(fleet)?;
    for index in target.owners_of(StatusKey::RestoreInProgress) {
        clients[index].command(&["DEL", StatusKey::RestoreInProgress.name()])?;
    }
    for primary in &target.primaries {
        // A new connection, because the server may have closed an idle one during the wait for another shard.
        await_replicas(primary, &mut target.connect_to(fleet, primary)?, fleet.wait)?;
    }
    let deployment = &target.deployment;
    let Some(group) = fleet.group(deployment) else { return Ok(()) };
    for name in &target.running {
        let config = fleet.observed(deployment, name).and_then(ObservedNode::config);
        // An append-only file already has the keys.
        if config.is_some_and(ServerConfig::is_rdb_only) {
            fleet.save(&mut fleet.connect(deployment, name)?, group, name, SaveKind::Snapshot, console)?;
        }
    }
    Ok(())
}

/// Waits until the replicas have the primary's current offset. `WAIT` would only cover the writes of one connection.
fn await_replicas(primary: &Primary, client: &mut RedisClient, wait: Duration) -> Result<(), RestoreError> {
    let start = Instant::now();
    let offset = client.replication()?.offset;
    loop {
        let replicas = client.replication()?.replicas;
        let in_sync = replicas.iter().filter(|replica| replica.is_online && replica.offset >= offset);
        if in_sync.count() >= primary.replicas {
            return Ok(());
        }
        if start.elapsed() > wait {
            return Err(RestoreError::Server(format!("the replicas of {} have not caught up", primary.name)));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
