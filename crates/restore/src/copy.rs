//! Copies the keys, and accounts for each: by its reply, and then by the servers' counts of keys and evictions.

use std::time::{Duration, Instant};

use ::redis::Value as Reply;
use cachewright_apply::{Console, Fleet, Job};
use cachewright_change::Risk;
use cachewright_change::compatibility::describe_keys;
use cachewright_live::ClientError;
use cachewright_live::bulk::{BulkWriter, Refusal};
use cachewright_live::contents::KeyCount;
use cachewright_plan::report::key_count;

use crate::pass::{for_each_key, weight};
use crate::pieces::{self, PieceError};
use crate::rdb::{Key, Usage};
use crate::target::{Primary, server_time};
use crate::trial::BAD_VALUE_REPLY;
use crate::validation::Validation;
use crate::{Caveat, Mode, Restore, RestoreError, Restored};

/// After this many bytes, the copy waits for the replicas. Otherwise their output buffers could overflow, and they would
/// copy everything again. The default soft limit is 64 MB.
const REPLICA_WINDOW_BYTES: u64 = 16 << 20;
/// The longest such wait, in milliseconds.
const REPLICA_PAUSE: &str = "1000";
/// A full cache evicts the marker like any other key, so it is set again at this interval.
const MARKER_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn copy_keys(
    restore: &Restore<'_>,
    fleet: &Fleet<'_>,
    console: &mut dyn Console,
) -> Result<Restored, RestoreError> {
    let Restore { target, survey, .. } = restore;
    let evicted_before = target.count_evictions(fleet)?;
    let mut clients = target.connect(fleet)?;
    target.set_marker(&mut clients)?;
    let mut marked_at = Instant::now();
    let validation = Validation::start(fleet, target, survey)?;

    let mut tally = Tally::default();
    let mut senders = Vec::new();
    for (primary, writer) in target.primaries.iter().zip(target.bulk_writers(fleet)?) {
        senders.push(Sender { primary, writer, mode: restore.mode(), database: 0, unreplicated_bytes: 0 });
    }
    for (index, snapshot) in restore.fetched.snapshots.iter().enumerate() {
        for_each_key((index, snapshot), target, Job::Copying, console, |primary, key| {
            if marked_at.elapsed() > MARKER_INTERVAL {
                target.set_marker(&mut clients)?;
                marked_at = Instant::now();
            }
            senders[primary].send(&key, &mut tally).map_err(|error| match error {
                PieceError::Read(error) => snapshot.error(error),
                PieceError::Server(error) => target.primaries[primary].error(error),
            })
        })?;
    }
    for mut sender in senders {
        sender.flush(&mut tally).map_err(|error| sender.primary.error(error))?;
    }
    drop(validation);

    // Keys may disappear at any time, so they are counted before the reasons why they may be gone.
    let present = target.count_keys(fleet)?;
    let evicted = target.count_evictions(fleet)?.saturating_sub(evicted_before);
    let expired = survey.keys_expiring_by(server_time(&mut target.connect(fleet)?[0])?);
    let missing = tally.sent.saturating_sub(present + evicted + expired + tally.failed());
    let keys = tally.sent - tally.kept - tally.failed();
    Ok(Restored { keys, kept: tally.kept, caveats: tally.caveats(evicted, missing) })
}

/// What has become of the keys.
#[derive(Default)]
struct Tally {
    sent: u64,
    kept: u64,
    overwritten: KeyCount,
    damaged: KeyCount,
    /// Large values of which the server did not keep all pieces.
    incomplete: KeyCount,
}

impl Tally {
    fn failed(&self) -> u64 {
        self.damaged.count + self.incomplete.count
    }

    fn caveats(&self, evicted: u64, missing: u64) -> Vec<Caveat> {
        let mut caveats = Vec::new();
        if self.overwritten.count > 0 {
            let keys = describe_keys(&self.overwritten);
            let text = format!("the restore has overwritten what clients wrote meanwhile to {keys}");
            caveats.push(Caveat { text, risk: Some(Risk::DataLoss) });
        }
        if evicted > 0 {
            let text = format!("the servers have evicted {} during the restore", key_count(evicted));
            caveats.push(Caveat { text, risk: Some(Risk::Eviction) });
        }
        if self.damaged.count > 0 {
            let text =
                format!("not restored, because the value is damaged: {}", describe_keys(&self.damaged));
            caveats.push(Caveat { text, risk: None });
        }
        if self.incomplete.count > 0 {
            let keys = describe_keys(&self.incomplete);
            let text = format!("not restored, because the server did not keep the whole value: {keys}");
            caveats.push(Caveat { text, risk: None });
        }
        if missing > 0 {
            let text = format!(
                "the servers lack at least {} of the source, which clients may have deleted meanwhile",
                key_count(missing)
            );
            caveats.push(Caveat { text, risk: None });
        }
        caveats
    }
}

/// Sends the keys of one primary.
struct Sender<'a> {
    primary: &'a Primary,
    writer: BulkWriter,
    mode: Mode,
    database: u32,
    /// What was sent since the last wait for the replicas.
    unreplicated_bytes: u64,
}

impl Sender<'_> {
    fn send(&mut self, key: &Key<'_>, tally: &mut Tally) -> Result<(), PieceError> {
        if key.database != self.database {
            self.flush(tally)?;
            self.writer.select(key.database)?;
            self.database = key.database;
        }
        tally.sent += 1;
        if pieces::are_needed(&key.value, self.primary) {
            self.send_in_pieces(key, tally)?;
        } else {
            self.send_whole(key)?;
        }
        self.read_refusals(tally)?;

        self.unreplicated_bytes += weight(key);
        if self.primary.replicas > 0 && self.unreplicated_bytes > REPLICA_WINDOW_BYTES {
            // The last step waits for the replicas in any case, so a refusal does no harm.
            self.writer.client()?.pipeline_each([[
                "WAIT",
                &self.primary.replicas.to_string(),
                REPLICA_PAUSE,
            ]])?;
            self.unreplicated_bytes = 0;
        }
        Ok(())
    }

    /// Without `REPLACE`, so that the reply shows whether the key exists.
    fn send_whole(&mut self, key: &Key<'_>) -> Result<(), ClientError> {
        let expiry = to_argument(key.expires_at.unwrap_or(0));
        let expiry = expiry.as_bytes();
        let payload = key.value.payload();
        let (option, amount) = match key.usage {
            None => return self.writer.push(&[&key.name, expiry, &payload, b"ABSTTL"]),
            Some(Usage::IdleSeconds(seconds)) => ("IDLETIME", to_argument(seconds)),
            Some(Usage::Frequency(counter)) => ("FREQ", counter.to_string()),
        };
        self.writer.push(&[&key.name, expiry, &payload, b"ABSTTL", option.as_bytes(), amount.as_bytes()])
    }

    fn send_in_pieces(&mut self, key: &Key<'_>, tally: &mut Tally) -> Result<(), PieceError> {
        let client = self.writer.client()?;
        let name = key.name.as_slice();
        if self.mode == Mode::OnlyMissing && client.command(&[b"EXISTS", name])? == Reply::Int(1) {
            tally.kept += 1;
            return Ok(());
        }
        let Some(scratch) = pieces::build(client, key)? else {
            tally.incomplete.add(name);
            return Ok(());
        };
        if let Some(time) = key.expires_at {
            client.command(&["PEXPIREAT", &scratch, &to_argument(time)])?;
        }
        let mut result = client.command(&[b"RENAMENX", scratch.as_bytes(), name]);
        if result == Ok(Reply::Int(0)) {
            result = match self.mode {
                Mode::Replace => {
                    tally.overwritten.add(name);
                    client.command(&[b"RENAME", scratch.as_bytes(), name])
                }
                Mode::OnlyMissing => {
                    tally.kept += 1;
                    client.command(&["UNLINK", &scratch])
                }
            };
        }
        match result {
            // It has just expired or was evicted, which the counts at the end cover.
            Err(ClientError::Rejected(reply)) if reply.starts_with("no such key") => Ok(()),
            result => Ok(result.map(drop)?),
        }
    }

    fn read_refusals(&mut self, tally: &mut Tally) -> Result<(), ClientError> {
        while let Some(Refusal { reply, arguments }) = self.writer.next_refusal() {
            let name = &arguments[0];
            if reply.starts_with(BAD_VALUE_REPLY) {
                tally.damaged.add(name);
            } else if !reply.starts_with("BUSYKEY") {
                return Err(ClientError::Rejected(reply));
            } else if self.mode == Mode::OnlyMissing {
                tally.kept += 1;
            } else {
                tally.overwritten.add(name);
                let mut arguments: Vec<&[u8]> = arguments.iter().map(Vec::as_slice).collect();
                arguments.push(b"REPLACE");
                self.writer.push(&arguments)?;
            }
        }
        Ok(())
    }

    /// Waits for all replies, and then for those to the keys that had to be sent again.
    fn flush(&mut self, tally: &mut Tally) -> Result<(), ClientError> {
        for _ in 0..2 {
            self.writer.flush()?;
            self.read_refusals(tally)?;
        }
        Ok(())
    }
}

/// Servers only accept signed numbers.
fn to_argument(number: u64) -> String {
    i64::try_from(number).unwrap_or(i64::MAX).to_string()
}
