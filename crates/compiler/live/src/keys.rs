//! Samples of a server's keys: their sizes, ages and TTLs, never their values. None of these commands
//! updates a key's LRU or LFU state.
//!
//! [`sample`] reads the first keys of a `SCAN`. A *repeated* sample later scans the same range again, to see how those
//! keys have changed. [`scan_all`] visits every key, and [`hot_keys`] asks the server for its busiest ones.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use ::redis::{FromRedisValue, Pipeline, Value, from_redis_value, from_redis_value_ref};
use cachewright_servers::catalog::Version;

use super::connection::Connection;
use super::query::{ConnectOptions, RequestError, classify_reply, log_in_and_query};
use super::{Error, ServerState, Timeouts};

/// The first scan stops after this many keys, which bounds the load on the server.
const SAMPLE_SIZE: usize = 10_000;
/// Keys per pipeline. Kept small because other clients wait while the server processes it.
const BATCH_SIZE: usize = 100;
/// The SCAN count near the end of a repeated scan, to avoid overshooting the first one.
const FINAL_BATCH_SIZE: usize = 10;
/// A repeated scan fails if its range has grown beyond this many keys.
const MAX_RESCAN_KEYS: usize = 3 * SAMPLE_SIZE;
/// Names are cut to this many bytes when they are read, and to fewer characters when they are shown.
const MAX_NAME_BYTES: usize = 512;
const MAX_NAME_CHARS: usize = 80;

/// A reply to `TYPE`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum KeyType {
    String,
    Hash,
    List,
    Set,
    Zset,
    Stream,
    #[strum(to_string = "json", serialize = "ReJSON-RL")]
    Json,
    /// Any other type.
    #[default]
    Module,
}

#[derive(Debug, Clone, Default)]
pub struct SampledKey {
    /// The hash of its whole name.
    pub name_hash: u64,
    /// Truncated, and not set in repeated samples.
    pub name: String,
    /// From `MEMORY USAGE`.
    pub bytes: f64,
    /// `OBJECT IDLETIME` in seconds, or under an LFU eviction policy, the logarithmic `OBJECT FREQ` counter.
    pub idle_time_or_frequency: f64,
    /// Seconds until it expires.
    pub ttl: Option<f64>,
    /// Not set in repeated samples.
    pub key_type: KeyType,
    /// Only set in the first sample.
    pub encoding: String,
}

impl SampledKey {
    pub fn display_name(&self) -> String {
        display_name(self.name.as_bytes())
    }
}

/// What to ask about each key, besides its size and TTL.
#[derive(Clone, Copy)]
struct Details {
    /// `OBJECT IDLETIME` or `OBJECT FREQ`, whichever the eviction policy supports.
    age_command: Option<&'static str>,
    with_type: bool,
    /// Requires `with_type`.
    with_encoding: bool,
}

impl Details {
    const TYPE_ONLY: Self = Details { age_command: None, with_type: true, with_encoding: false };

    /// The commands to send for each key, in the order in which [`Self::parse_key`] reads their replies.
    fn commands(self) -> Vec<&'static str> {
        let mut commands = Vec::from_iter(self.age_command);
        commands.extend(["MEMORY USAGE", "TTL"]);
        if self.with_type {
            commands.push("TYPE");
        }
        if self.with_encoding {
            commands.push("OBJECT ENCODING");
        }
        commands
    }

    /// Parses the replies about one key. `None` if the key no longer exists.
    fn parse_key(self, name: &[u8], replies: &[Value]) -> Option<SampledKey> {
        let mut replies = replies.iter();
        let age = if self.age_command.is_some() { non_negative_number(replies.next()?)? } else { 0.0 };
        let bytes = non_negative_number(replies.next()?)?;
        let ttl = replies.next().and_then(non_negative_number);
        let key_type = replies.next().and_then(text);
        let encoding = replies.next().and_then(text);
        if key_type.as_deref() == Some("none") {
            return None;
        }

        // Repeated samples have no type, and keep only the hash of the name.
        let name_bytes = if key_type.is_some() { name.len().min(MAX_NAME_BYTES) } else { 0 };
        Some(SampledKey {
            name_hash: hash_key_name(name),
            name: String::from_utf8_lossy(&name[..name_bytes]).into_owned(),
            idle_time_or_frequency: age,
            bytes,
            ttl,
            key_type: key_type.and_then(|name| name.parse().ok()).unwrap_or_default(),
            encoding: encoding.unwrap_or_default(),
        })
    }
}

fn non_negative_number(reply: &Value) -> Option<f64> {
    match reply {
        #[allow(clippy::cast_precision_loss, reason = "sizes and seconds are far below 2^53")]
        Value::Int(number @ 0..) => Some(*number as f64),
        _ => None,
    }
}

fn text(reply: &Value) -> Option<String> {
    from_redis_value_ref(reply).ok()
}

/// The keys of database 0 from the start of a SCAN up to `end_position`.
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
    let mut session = Session::open_for_keys(server, state, timeouts).await?;
    let is_lfu = state.observed.eviction_policy.as_ref().is_some_and(|policy| policy.ends_with("lfu"));
    let age = if is_lfu { "OBJECT FREQ" } else { "OBJECT IDLETIME" };
    let is_first = previous.is_none();
    let details = Details { age_command: Some(age), with_type: is_first, with_encoding: is_first };
    // Such a node has a hash table for each slot, which changes its cursors: see `scan_position`.
    let by_slot = state.observed.is_cluster_enabled && state.identity.version >= Version::new(7, 4, 0);

    let mut sample = KeySample { taken_at: Instant::now(), keys: Vec::new(), end_position: 0 };
    let mut cursor = 0_u64;
    let mut seen = BTreeSet::new();
    loop {
        // A repeated sample is near its end when it has seen about as many keys as the first.
        let is_near_end =
            previous.is_some_and(|previous| previous.keys.len().abs_diff(seen.len()) < 2 * BATCH_SIZE);
        let scan = format!("SCAN {cursor} COUNT {}", if is_near_end { FINAL_BATCH_SIZE } else { BATCH_SIZE });
        let (next, mut names): (u64, Vec<Vec<u8>>) = session.query_one(&scan).await?;
        // `COUNT` is only a hint, and SCAN can return a key more than once.
        names.truncate(SAMPLE_SIZE);
        names.retain(|name| seen.insert(hash_key_name(name)));
        sample.keys.append(&mut session.describe(&names, details).await?);
        cursor = next;
        sample.end_position = scan_position(next, by_slot);

        let elapsed = sample.taken_at.elapsed();
        match previous {
            // The first sample ends with the scan, or at its limit of keys or time.
            None if cursor == 0 || seen.len() >= SAMPLE_SIZE || elapsed > timeouts.reply / 2 => {
                return Ok(sample);
            }
            // Later samples end where the first did, so that they see the same keys and can be compared.
            Some(previous) if sample.end_position >= previous.end_position => {
                return Ok(KeySample { end_position: previous.end_position, ..sample });
            }
            Some(_) if seen.len() > MAX_RESCAN_KEYS || elapsed > timeouts.reply * 2 => {
                return Err(Error::Unsupported(
                    "the sample of its keys grew too large or took too long".to_owned(),
                ));
            }
            _ => {}
        }
    }
}

/// Passes every key of these databases to `visit`, at up to `keys_per_second`. SCAN can return a key twice if the table
/// shrinks meanwhile.
pub async fn scan_all(
    server: &ConnectOptions,
    state: &ServerState,
    databases: &[u32],
    keys_per_second: Option<NonZeroU32>,
    timeouts: Timeouts,
    mut visit: impl FnMut(u32, &[SampledKey]),
) -> Result<(), Error> {
    let mut session = Session::open_for_keys(server, state, timeouts).await?;
    let mut selected = 0;
    let mut next_batch = tokio::time::Instant::now();
    for &database in databases {
        if database != selected {
            selected = database;
            session.query_one::<()>(&format!("SELECT {database}")).await?;
        }
        let mut cursor = 0_u64;
        loop {
            let names: Vec<Vec<u8>>;
            (cursor, names) = session.query_one(&format!("SCAN {cursor} COUNT {BATCH_SIZE}")).await?;
            visit(database, &session.describe(&names, Details::TYPE_ONLY).await?);
            if cursor == 0 {
                break;
            }
            if let Some(rate) = keys_per_second {
                let keys = u32::try_from(names.len().max(1)).unwrap_or(u32::MAX);
                // After a stall, go on at the same rate and do not catch up.
                next_batch = (next_batch + Duration::from_secs(1) * keys / rate.get())
                    .max(tokio::time::Instant::now());
                tokio::time::sleep_until(next_batch).await;
            }
        }
    }
    Ok(())
}

/// Maps a SCAN cursor to a monotonic position. SCAN increments the bit-reversed cursor, so the position does not depend
/// on the hash table's size. From Redis 7.4 and Valkey 8.0, a cluster node has a table for each slot, and the slot is
/// in the low 14 bits (kvstore.c).
fn scan_position(cursor: u64, by_slot: bool) -> u64 {
    match cursor {
        0 => u64::MAX,
        // The 14 bits of the slot go on top, and the reversed cursor within that slot into the 50 bits below.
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
pub async fn start_hot_key_tracking(
    server: &ConnectOptions,
    time: Duration,
    timeouts: Timeouts,
) -> Result<(), Error> {
    // Tracks one metric, CPU time, for the top 10 keys.
    let start = format!("HOTKEYS START METRICS 1 CPU COUNT 10 DURATION {}", time.as_secs() + 1);
    Session::open(server, timeouts).await?.query_one(&start).await
}

/// The busiest keys since [`start_hot_key_tracking`], each with its share of the time that commands took.
pub async fn hot_keys(server: &ConnectOptions, timeouts: Timeouts) -> Result<Vec<(String, f64)>, Error> {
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

    /// Lets the replica of a cluster answer for its primary's keys.
    async fn open_for_keys(
        server: &'s ConnectOptions,
        state: &ServerState,
        timeouts: Timeouts,
    ) -> Result<Self, Error> {
        let mut session = Session::open(server, timeouts).await?;
        if state.observed.is_cluster_enabled && state.observed.upstream().is_some() {
            session.query_one::<()>("READONLY").await?;
        }
        Ok(session)
    }

    /// Reads the metadata of these keys, skipping those that no longer exist.
    async fn describe(&mut self, names: &[Vec<u8>], details: Details) -> Result<Vec<SampledKey>, Error> {
        let commands = details.commands();
        let replies = self.query(&commands, &names.iter().map(Some).collect::<Vec<_>>()).await?;
        let replies_by_key = names.iter().zip(replies.chunks(commands.len()));
        Ok(replies_by_key.filter_map(|(name, replies)| details.parse_key(name, replies)).collect())
    }

    async fn query_one<T: FromRedisValue>(&mut self, command_line: &str) -> Result<T, Error> {
        let reply =
            self.query(&[command_line], &[None]).await?.pop().and_then(|reply| from_redis_value(reply).ok());
        reply.ok_or_else(|| command_error(command_line, &RequestError::Malformed))
    }

    /// Sends all commands for each key, in one pipeline. A key of `None` sends the commands without a key.
    async fn query(
        &mut self,
        command_lines: &[&str],
        keys: &[Option<&Vec<u8>>],
    ) -> Result<Vec<Value>, Error> {
        let mut commands = Pipeline::new();
        for key in keys {
            for command_line in command_lines {
                let mut parts = command_line.split(' ');
                let command = parts.next().and_then(|name| self.server.command(name));
                let command = command.ok_or_else(|| command_error(command_line, &RequestError::Disabled))?;
                commands.add_command(command).arg(parts.collect::<Vec<_>>()).arg(key);
            }
        }
        let replies = self.connection.query(&commands).await.into_iter().zip(command_lines.iter().cycle());
        let mut values = Vec::new();
        for (reply, command_line) in replies {
            match classify_reply(reply?)? {
                Ok(value) => values.push(value),
                // The key is on another cluster node now, so it counts as gone.
                Err(error) if is_redirect(&error) => values.push(Value::Nil),
                Err(error) => return Err(command_error(command_line, &error)),
            }
        }
        Ok(values)
    }
}

fn is_redirect(error: &RequestError) -> bool {
    let RequestError::ErrorReply(message) = error else { return false };
    message.starts_with("ASK ") || message.starts_with("MOVED ")
}

/// Names the missing permission, if that is why the command failed.
fn command_error(command_line: &str, error: &RequestError) -> Error {
    // The command and its subcommand, but not a number such as the cursor of SCAN.
    let name: Vec<&str> =
        command_line.split(' ').take(2).filter(|word| word.parse::<u64>().is_err()).collect();
    match error {
        // The user may run the command, but not on this key. `~*` is the ACL rule for all keys.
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
