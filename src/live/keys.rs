//! Samples of a server's keys: their sizes, ages and TTLs, never their values. None of these commands
//! updates a key's LRU or LFU state.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, Instant};

use ::redis::{FromRedisValue, Pipeline, Value, from_redis_value};

use super::connection::Connection;
use super::query::{ConnectOptions, RequestError, classify_reply, log_in_and_query};
use super::{Error, ServerState, Timeouts};
use crate::servers::catalog::Version;

/// The first scan stops after this many keys, which bounds the load on the server.
const SAMPLE_SIZE: usize = 10_000;
/// How many keys of the first sample are also queried for their type and encoding.
const KEYS_WITH_ENCODING: usize = 1000;
/// Keys per pipeline. Kept small because other clients wait while the server processes it.
const BATCH_SIZE: usize = 100;
/// The SCAN count near the end of a repeated scan, to avoid overshooting the first one.
const FINAL_BATCH_SIZE: usize = 10;
/// A repeated scan fails if its range has grown beyond this many keys.
const MAX_RESCAN_KEYS: usize = 3 * SAMPLE_SIZE;
const MAX_NAME_CHARS: usize = 80;

#[derive(Debug, Clone, Default)]
pub struct SampledKey {
    /// The hash of its whole name.
    pub name_hash: u64,
    /// Truncated, and set only in the first sample.
    pub name: String,
    /// From `MEMORY USAGE`.
    pub bytes: f64,
    /// `OBJECT IDLETIME` in seconds, or under an LFU eviction policy, the logarithmic `OBJECT FREQ` counter.
    pub idle_time_or_frequency: f64,
    /// Seconds until it expires.
    pub ttl: Option<f64>,
    pub type_and_encoding: Option<(String, String)>,
}

/// The keys of database 0 from the start of a SCAN up to `end`.
#[derive(Debug, Clone)]
pub struct KeySample {
    pub taken_at: Instant,
    pub keys: Vec<SampledKey>,
    /// The scan position at which sampling stopped; `u64::MAX` for a complete scan.
    pub end_position: u64,
}

/// Samples the keys of a server. With `previous`, scans the same cursor range again.
pub async fn sample(
    server: &ConnectOptions,
    state: &ServerState,
    previous: Option<&KeySample>,
    timeouts: Timeouts,
) -> Result<KeySample, Error> {
    let mut session = Session::open(server, timeouts).await?;
    let is_lfu = state.info.get("maxmemory_policy").is_some_and(|policy| policy.ends_with("lfu"));
    let by_slot = state.cluster_info.is_some() && state.identity.version >= Version::new(7, 4, 0);
    let mut sample = KeySample { taken_at: Instant::now(), keys: Vec::new(), end_position: 0 };
    let (mut cursor, mut seen) = (0_u64, BTreeSet::new());
    loop {
        let is_near_end =
            previous.is_some_and(|previous| previous.keys.len().abs_diff(seen.len()) < 2 * BATCH_SIZE);
        let scan = format!("SCAN {cursor} COUNT {}", if is_near_end { FINAL_BATCH_SIZE } else { BATCH_SIZE });
        let (next, mut names): (u64, Vec<Vec<u8>>) = session.query_one(&scan).await?;
        names.truncate(SAMPLE_SIZE);
        names.retain(|name| seen.insert(hash_key_name(name)));
        let mut keys = session
            .describe(&names, is_lfu, previous.is_none() && sample.keys.len() < KEYS_WITH_ENCODING)
            .await?;
        for key in keys.iter_mut().filter(|_| previous.is_some()) {
            key.name = String::new();
        }
        sample.keys.append(&mut keys);
        (cursor, sample.end_position) = (next, scan_position(next, by_slot));
        let elapsed = sample.taken_at.elapsed();
        match previous {
            None if cursor == 0 || seen.len() >= SAMPLE_SIZE || elapsed > timeouts.reply / 2 => {
                return Ok(sample);
            }
            Some(previous) if sample.end_position >= previous.end_position => {
                return Ok(KeySample { end_position: previous.end_position, ..sample });
            }
            Some(_) if seen.len() > MAX_RESCAN_KEYS || elapsed > timeouts.reply * 2 => {
                return Err(Error::Unsupported("the sample grew too large or took too long".to_owned()));
            }
            _ => {}
        }
    }
}

/// Maps a SCAN cursor to a monotonic position. SCAN increments the bit-reversed cursor, so the position does not depend
/// on the hash table's size. From Redis 7.4 and Valkey 8.0, a cluster node has a table for each slot, and the slot is
/// in the low 14 bits (kvstore.c).
fn scan_position(cursor: u64, by_slot: bool) -> u64 {
    match cursor {
        0 => u64::MAX,
        _ if by_slot => cursor << 50 | (cursor >> 14).reverse_bits() >> 14,
        _ => cursor.reverse_bits(),
    }
}

fn hash_key_name(name: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

fn display_name(name: &[u8]) -> String {
    String::from_utf8_lossy(name).chars().take(MAX_NAME_CHARS).collect()
}

/// Makes the server track its busiest keys (Redis 8.6). It stops by itself, and refuses if it is tracking already.
pub(crate) async fn start_hot_key_tracking(
    server: &ConnectOptions,
    time: Duration,
    timeouts: Timeouts,
) -> Result<(), Error> {
    let start = format!("HOTKEYS START METRICS 1 CPU COUNT 10 DURATION {}", time.as_secs() + 1);
    Session::open(server, timeouts).await?.query_one(&start).await
}

/// The busiest keys since [`start_hot_key_tracking`], each with its share of the time that commands took.
pub(crate) async fn hot_keys(
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<Vec<(String, f64)>, Error> {
    let reply: Vec<Value> = Session::open(server, timeouts).await?.query_one("HOTKEYS GET").await?;
    let keys = reply.into_iter().next().and_then(|fields| {
        let mut fields: BTreeMap<String, Value> = from_redis_value(fields).ok()?;
        let total_time: f64 = from_redis_value(fields.remove("all-commands-all-slots-us")?).ok()?;
        let keys: Vec<(Vec<u8>, f64)> = from_redis_value(fields.remove("by-cpu-time-us")?).ok()?;
        Some(keys.iter().map(|(name, time)| (display_name(name), time / total_time.max(1.0))).collect())
    });
    keys.ok_or_else(|| command_error("HOTKEYS GET", &RequestError::Malformed))
}

/// A connection that has logged in.
struct Session<'s> {
    server: &'s ConnectOptions,
    connection: Connection,
}

impl<'s> Session<'s> {
    async fn open(server: &'s ConnectOptions, timeouts: Timeouts) -> Result<Self, Error> {
        let mut connection = Connection::open(server, timeouts).await?;
        log_in_and_query(&mut connection, server, &[]).await?;
        Ok(Session { server, connection })
    }

    /// Reads the metadata of these keys, skipping those that no longer exist.
    async fn describe(
        &mut self,
        names: &[Vec<u8>],
        is_lfu: bool,
        with_encoding: bool,
    ) -> Result<Vec<SampledKey>, Error> {
        let mut requests =
            vec![if is_lfu { "OBJECT FREQ" } else { "OBJECT IDLETIME" }, "MEMORY USAGE", "TTL"];
        if with_encoding {
            requests.extend(["TYPE", "OBJECT ENCODING"]);
        }
        let batch = names
            .iter()
            .flat_map(|name| requests.iter().map(move |command_line| (*command_line, Some(name))));
        let replies = self.query(&batch.collect::<Vec<_>>()).await?;
        let key = |(name, replies): (&Vec<u8>, &[Value])| {
            let text = |index: usize| from_redis_value::<String>(replies.get(index)?.clone()).ok();
            let number = |index| {
                text(index)?.parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0)
            };
            let (usage, bytes, ttl) = (number(0)?, number(1)?, number(2));
            Some(SampledKey {
                name_hash: hash_key_name(name),
                name: display_name(name),
                idle_time_or_frequency: usage,
                bytes,
                ttl,
                type_and_encoding: text(3).zip(text(4)),
            })
        };
        Ok(names.iter().zip(replies.chunks(requests.len())).filter_map(key).collect())
    }

    async fn query_one<T: FromRedisValue>(&mut self, command_line: &str) -> Result<T, Error> {
        let reply =
            self.query(&[(command_line, None)]).await?.pop().and_then(|reply| from_redis_value(reply).ok());
        reply.ok_or_else(|| command_error(command_line, &RequestError::Malformed))
    }

    /// Sends commands, each with its key if it has one.
    async fn query(&mut self, requests: &[(&str, Option<&Vec<u8>>)]) -> Result<Vec<Value>, Error> {
        let mut commands = Pipeline::new();
        for (command_line, key) in requests {
            let mut parts = command_line.split(' ');
            let command = parts.next().and_then(|name| self.server.command(name));
            let command = command.ok_or_else(|| command_error(command_line, &RequestError::Disabled))?;
            commands.add_command(command).arg(parts.collect::<Vec<_>>()).arg(key);
        }
        let replies = self.connection.query(&commands).await.into_iter().zip(requests);
        let has_moved = |message: &str| message.starts_with("ASK ") || message.starts_with("MOVED ");
        let values =
            replies.map(|(reply, (command_line, _))| match classify_reply(reply?, &self.connection)? {
                Err(RequestError::ErrorReply(message)) if has_moved(&message) => Ok(Value::Nil),
                reply => reply.map_err(|error| command_error(command_line, &error)),
            });
        values.collect()
    }
}

/// Names the missing permission, if that is why the command failed.
fn command_error(command_line: &str, error: &RequestError) -> Error {
    let name: Vec<&str> =
        command_line.split(' ').take(2).filter(|word| word.parse::<u64>().is_err()).collect();
    match error {
        RequestError::ErrorReply(message)
            if message.starts_with("NOPERM") && message.contains("to access") =>
        {
            Error::NoPerm("`~*`".to_owned())
        }
        RequestError::ErrorReply(message) if message.starts_with("NOPERM") => {
            Error::NoPerm(format!("`+{}`", name.join("|").to_lowercase()))
        }
        _ => Error::Unsupported(format!("{}: {error}", name.join(" "))),
    }
}
