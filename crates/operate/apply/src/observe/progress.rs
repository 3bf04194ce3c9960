//! Measures the progress of long jobs on a server's data (saves, full syncs and loads), and decides when one has
//! stalled.
//!
//! While a run waits, each poll takes a [`Sample`] of the job. Its *gauges* are counters, such as the bytes loaded so
//! far. The [`Timer`] of the wait starts over whenever a gauge advances, so a large dataset needs no longer `--wait`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cachewright_live::{Count, Observed};
use cachewright_plan::{Activity, Member, Problem, Unmet};

use super::probe::info;
use crate::fleet::Fleet;

/// Measuring only begins after this time. Most waits are shorter, and not worth the extra commands.
pub(crate) const MEASURE_AFTER: Duration = Duration::from_secs(1);
/// A running job whose progress cannot be measured may take this many times `--wait`.
pub(crate) const UNMEASURED_FACTOR: u32 = 10;
/// How often one wait may see a job start from the beginning. A replica may wait for a scheduled snapshot and for the sync
/// of another replica, before its primary saves for it. More than that is a loop.
const MAX_PASSES: u32 = 3;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The progress of a job, in bytes. Both numbers may be estimates, so `total` can change from one report to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
}

impl Progress {
    /// `estimate` is the size if the server does not know it.
    pub fn from_bytes(bytes: Count, estimate: u64) -> Self {
        Progress { done: bytes.done, total: bytes.total.unwrap_or(estimate).max(bytes.done) }
    }

    /// Assumes that all keys are equally large. `None` if their number is unknown.
    pub fn from_keys(keys: Count, size: u64) -> Option<Self> {
        let done = (u128::from(size) * u128::from(keys.done)).checked_div(keys.total?.into())?;
        Some(Progress { done: u64::try_from(done).ok()?.min(size), total: size })
    }
}

/// Work that takes longer the more data there is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    Saving,
    /// The transfer of a full sync.
    Copying,
    Loading,
    CatchingUp,
    MovingSlots,
    /// `restore` reads its source, before it changes anything.
    Checking,
}

/// A counter that shows whether a job is making progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Gauge {
    SavedKeys,
    /// The size of the files that a server is writing.
    WrittenBytes,
    ReceivedBytes,
    LoadedBytes,
    /// What is left of a transfer. It falls.
    MissingBytes,
    /// The writes that a replica has yet to apply. It falls, but not if the primary writes faster.
    LagBytes,
}

/// One look at the job that a wait depends on. The default is a server without such a job.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    pub(crate) gauges: Vec<(Gauge, u64)>,
    /// Whether the job is known to be under way.
    pub(crate) is_running: bool,
    /// What to show.
    pub(crate) progress: Option<(Job, Progress)>,
}

impl Sample {
    /// The sample of a server that is saving, in the background or before it exits. `size` is its dataset in bytes.
    pub(crate) fn saving(keys: Option<Count>, written_bytes: Option<u64>, size: u64) -> Self {
        let mut sample = Sample { is_running: true, ..Sample::default() };
        sample.add(Gauge::SavedKeys, keys.map(|keys| keys.done));
        // A single large key only shows in the file.
        sample.add(Gauge::WrittenBytes, written_bytes);
        let by_keys = keys.and_then(|keys| Progress::from_keys(keys, size));
        let by_file = written_bytes.map(|done| Progress::from_bytes(Count { done, total: None }, size));
        sample.progress = by_keys.or(by_file).map(|progress| (Job::Saving, progress));
        sample
    }

    /// Adds what a server receives and loads. `size` is the expected dataset in bytes. If the sample already has a
    /// progress, that is the save on the primary.
    fn add_incoming(&mut self, server: &Observed, size: u64) {
        let jobs = server.jobs;
        self.add(Gauge::ReceivedBytes, jobs.received_bytes.map(|bytes| bytes.done));
        self.add(Gauge::MissingBytes, jobs.missing_bytes);
        self.add(Gauge::LoadedBytes, jobs.loaded_bytes.map(|bytes| bytes.done));
        self.is_running |= server.is_loading || server.upstream().is_some_and(|upstream| upstream.is_syncing);

        let (job, bytes) = match (jobs.loaded_bytes, jobs.received_bytes, jobs.missing_bytes) {
            (Some(loaded), ..) => (Job::Loading, loaded),
            (_, Some(received), _) if received.done > 0 => (Job::Copying, received),
            (.., Some(missing)) => (Job::Copying, Count { done: size.saturating_sub(missing), total: None }),
            _ => return,
        };
        // In a diskless transfer, only the primary knows how much is left.
        let progress = match self.progress {
            Some((_, saved)) if bytes.total.is_none() => saved,
            _ => Progress::from_bytes(bytes, size),
        };
        self.progress = Some((job, progress));
    }

    fn add(&mut self, gauge: Gauge, value: Option<u64>) {
        self.gauges.extend(value.map(|value| (gauge, value)));
    }
}

/// The timeout of one wait. It expires after `limit` without progress.
#[derive(Debug)]
pub(crate) struct Timer {
    limit: Duration,
    start: Instant,
    sampled_at: Instant,
    /// How much of the limit is used up.
    stalled: Duration,
    /// The history of each gauge of each node, by node name and gauge.
    marks: BTreeMap<(String, Gauge), Mark>,
}

/// What a gauge has shown so far.
#[derive(Debug)]
struct Mark {
    first: u64,
    /// The last value of a gauge that rises, and the lowest of one that falls.
    value: u64,
    /// How often the job has started from the beginning.
    passes: u32,
}

impl Mark {
    /// Returns whether the new value is progress.
    fn advance(&mut self, gauge: Gauge, value: u64) -> bool {
        let before = self.value;
        if matches!(gauge, Gauge::MissingBytes | Gauge::LagBytes) {
            self.value = before.min(value);
            return value < before;
        }
        // A rising gauge only falls if its job has started from the beginning.
        if value < before {
            self.passes += 1;
        }
        self.value = value;
        value != before && self.passes <= MAX_PASSES
    }
}

impl Timer {
    pub(crate) fn new(limit: Duration, now: Instant) -> Self {
        Timer { limit, start: now, sampled_at: now, stalled: Duration::ZERO, marks: BTreeMap::new() }
    }

    pub(crate) fn age(&self, now: Instant) -> Duration {
        now - self.start
    }

    pub(crate) fn is_expired(&self) -> bool {
        self.stalled > self.limit
    }

    /// Counts the time since the last sample, unless this one shows progress. Returns what to show.
    pub(crate) fn record(&mut self, now: Instant, node: &str, sample: &Sample) -> Option<(Job, Progress)> {
        let passed = now - std::mem::replace(&mut self.sampled_at, now);
        let is_unmeasured = sample.is_running && sample.gauges.is_empty();
        self.stalled += if is_unmeasured { passed / UNMEASURED_FACTOR } else { passed };

        let mut shown = sample.progress;
        for &(gauge, value) in &sample.gauges {
            let key = (node.to_owned(), gauge);
            let is_new = !self.marks.contains_key(&key);
            let mark = self.marks.entry(key).or_insert(Mark { first: value, value, passes: 1 });
            if is_new || mark.advance(gauge, value) {
                self.stalled = Duration::ZERO;
            }
            // Catching up has no total of its own, so it is measured against the first lag.
            if gauge == Gauge::LagBytes && shown.is_none() && mark.first > 0 {
                let done = mark.first.saturating_sub(value);
                shown = Some((Job::CatchingUp, Progress { done, total: mark.first }));
            }
        }
        shown
    }
}

/// Looks at the job behind a problem, with one `INFO` to the node and at most one to its primary.
pub(crate) fn measure_job(fleet: &mut Fleet<'_>, group: &str, reason: &Unmet) -> Sample {
    let name = reason.node.as_str();
    let Some(server) = info(fleet, group, name) else {
        // A server does not answer while it saves before its exit.
        if !matches!(reason.problem, Problem::Busy(_)) {
            return Sample::default();
        }
        return measure_save(fleet, group, name, None);
    };
    // A server that stops may first wait for its replicas, and answers meanwhile.
    let is_changing = reason.problem == Problem::Busy(Activity::StartingOrStopping) && !server.is_loading;
    let is_rewriting_aof = reason.problem == Problem::RewritingAof && server.jobs.is_saving;
    if is_changing || is_rewriting_aof {
        return measure_save(fleet, group, name, Some(&server));
    }

    let mut sample = Sample::default();
    let member = fleet.group(group).and_then(|group| group.member(name));
    let primary = member.and_then(Member::primary).map(str::to_owned);
    // A load from a file does not depend on the primary.
    let loads_from_file = server.jobs.loaded_bytes.is_some_and(|bytes| bytes.total.is_some());
    if !loads_from_file
        && let Some(primary) = &primary
        && let Some(upstream) = server.upstream()
        && let Some(source) = info(fleet, group, primary)
    {
        let offset = |server: &Observed| server.replication.as_ref()?.offset;
        // With its link up, the replica only has to catch up. Otherwise it may be waiting for the snapshot of a
        // full sync.
        if upstream.is_up {
            let offsets = offset(&source).zip(offset(&server));
            sample.add(Gauge::LagBytes, offsets.map(|(written, applied)| written.saturating_sub(applied)));
        } else if source.jobs.is_saving {
            sample = measure_save(fleet, group, primary, Some(&source));
        }
    }
    sample.add_incoming(&server, data_size(fleet, group, primary.as_deref().unwrap_or(name)));
    sample
}

/// Measures a server that is saving. `server` is its `INFO`, if it answers.
pub(crate) fn measure_save(fleet: &Fleet<'_>, group: &str, name: &str, server: Option<&Observed>) -> Sample {
    let written_bytes = fleet.on_host(group, name).ok().and_then(|(node, host)| node.written_bytes(host));
    let keys = server.and_then(|server| server.jobs.saved_keys);
    Sample::saving(keys, written_bytes, data_size(fleet, group, name))
}

/// The last known size of a server's dataset, in bytes of memory. 0 if the server has never reported one.
fn data_size(fleet: &Fleet<'_>, group: &str, name: &str) -> u64 {
    fleet.data_sizes.get(&(group.to_owned(), name.to_owned())).copied().unwrap_or(0)
}

/// The time between two polls. It grows with the wait, because a small delay then matters less.
pub(crate) fn poll_interval(waited: Duration) -> Duration {
    (waited / 10).clamp(POLL_INTERVAL, 5 * POLL_INTERVAL)
}
