//! Waits while a server saves its data, on request or as it stops, and shows the progress.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Instant;

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::ServerConfig;
use cachewright_plan::{Group, ObservedNode};

use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::host::HostError;
use crate::observe::progress::{MEASURE_AFTER, Sample, Timer, measure_save, poll_interval};

#[derive(Debug, Clone, Copy)]
pub enum SaveKind {
    Snapshot,
    AppendOnlyFile,
}

/// Makes a server save a snapshot or rewrite its AOF, and waits for as long as that makes progress.
pub(crate) fn save(
    fleet: &Fleet<'_>,
    client: &mut RedisClient,
    group: &Group,
    name: &str,
    kind: SaveKind,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let mut timer = Timer::new(fleet.wait, Instant::now());
    let mut has_begun = false;
    while !timer.is_expired() {
        let server = client.info()?;
        let (command, has_failed) = match kind {
            SaveKind::Snapshot => ("BGSAVE", server.persistence.has_failed_snapshot),
            SaveKind::AppendOnlyFile => ("BGREWRITEAOF", server.persistence.has_failed_aof_rewrite),
        };
        let mut sample = Sample::default();
        // A server has one child process at a time. Wait for any that runs, but only count a save that this loop has
        // begun: an earlier one may lack the newest writes.
        if server.jobs.is_saving || server.persistence.is_rewriting_aof {
            if timer.age(Instant::now()) >= MEASURE_AFTER.min(fleet.wait) {
                sample = measure_save(fleet, &group.name, name, Some(&server));
            }
        } else if has_begun {
            return if has_failed { Err(StepError::NotSaved(name.to_owned())) } else { Ok(()) };
        } else {
            match client.command(&[command]) {
                Ok(_) => has_begun = true,
                // The server has just started a child by itself.
                Err(ClientError::Rejected(reply))
                    if reply.contains("in progress") || reply.contains("child") => {}
                Err(error) => return Err(error.into()),
            }
        }
        if let Some((job, progress)) = timer.record(Instant::now(), name, &sample) {
            console.progress(job, progress);
        }
        std::thread::sleep(poll_interval(timer.age(Instant::now())));
    }
    Err(StepError::NotSaved(name.to_owned()))
}

/// Runs `stop`, and shows the progress of the save with which the server exits. Some hosts only return after that.
pub(super) fn watch_stop(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    console: &mut dyn Console,
    stop: impl FnOnce() -> Result<(), HostError> + Send,
) -> Result<(), HostError> {
    let config = fleet.observed(&group.name, name).and_then(ObservedNode::config);
    if !config.is_some_and(ServerConfig::saves_data) {
        return stop();
    }
    std::thread::scope(|scope| {
        let (sender, receiver) = mpsc::channel();
        scope.spawn(move || sender.send(stop()));
        loop {
            match receiver.recv_timeout(MEASURE_AFTER) {
                Ok(result) => return result,
                // The thread has panicked, which the scope passes on.
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Err(RecvTimeoutError::Timeout) => {}
            }
            if let Some((job, progress)) = measure_save(fleet, &group.name, name, None).progress {
                console.progress(job, progress);
            }
        }
    })
}
