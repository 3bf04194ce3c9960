//! Sends a large value with ordinary commands, a piece at a time.
//!
//! One `RESTORE` would need several times the value's memory, which makes a cache evict. It would also block the server
//! for seconds, and could exceed `proto-max-bulk-len`. Streams, arrays, hashes with field TTLs and the values of modules
//! cannot be split.

use ::redis::Value as Reply;
use cachewright_live::ClientError;
use cachewright_live::key_slot;
use cachewright_live::redis::RedisClient;

use crate::rdb::{Collection, Key, ReadError, Value};
use crate::target::{Primary, scratch_name};

/// A value is large if it takes this fraction of the server's memory limit, within the two bounds below.
const LARGE_FRACTION: u64 = 64;
const MIN_LARGE_BYTES: u64 = 256 << 10;
const MAX_LARGE_BYTES: u64 = 16 << 20;
/// From 32 KB on, a server allocates a buffer of its own for an argument.
const PIECE_BYTES: usize = 30 << 10;
/// What a server needs for an argument besides its bytes.
const WORD_OVERHEAD_BYTES: usize = 16;
const PIECES_PER_ROUND_TRIP: usize = 64;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PieceError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Server(#[from] ClientError),
}

pub(crate) fn are_needed(value: &Value<'_>, primary: &Primary) -> bool {
    let large = (primary.highest_limit() / LARGE_FRACTION).clamp(MIN_LARGE_BYTES, MAX_LARGE_BYTES);
    value.payload_bytes() > large.min(primary.max_value_bytes)
        && (value.is_string() || value.collection().is_some())
}

/// The bytes of a string, or of the longest element. This decodes the whole value, and so checks it.
pub(crate) fn longest_string(value: &Value<'_>) -> Result<u64, ReadError> {
    let mut longest = if value.is_string() { value.string()?.len() } else { 0 };
    value.for_each_element(|words| {
        longest = words.iter().map(Vec::len).fold(longest, usize::max);
        Ok::<_, ReadError>(())
    })?;
    Ok(longest as u64)
}

/// Builds the value under a scratch name in the slot of its key, so that no client sees a part of it. Returns that name,
/// or `None` if the server has not kept all pieces.
pub(crate) fn build(client: &mut RedisClient, key: &Key<'_>) -> Result<Option<String>, PieceError> {
    let slot = key_slot(&key.name);
    let scratch = scratch_name(|other| other == slot) + "pieces";
    // A restore that was killed may have left it.
    client.command(&["DEL", &scratch])?;
    let result = match key.value.collection() {
        Some(collection) => send_collection(client, &scratch, &key.value, collection),
        None => send_string(client, &scratch, &key.value.string()?),
    };
    if matches!(result, Ok(true)) {
        return Ok(Some(scratch));
    }
    let removal = client.command(&["UNLINK", &scratch]);
    result?;
    removal?;
    Ok(None)
}

/// Returns whether the string is complete.
fn send_string(client: &mut RedisClient, name: &str, text: &[u8]) -> Result<bool, PieceError> {
    // The end comes first. So the server allocates once, and a string that it evicts in between ends up too short.
    let pieces = text.chunks(PIECE_BYTES).enumerate().rev();
    let pieces: Vec<(String, &[u8])> =
        pieces.map(|(index, piece)| ((index * PIECE_BYTES).to_string(), piece)).collect();
    for pieces in pieces.chunks(PIECES_PER_ROUND_TRIP) {
        client.pipeline(
            pieces.iter().map(|(offset, piece)| [b"SETRANGE", name.as_bytes(), offset.as_bytes(), piece]),
        )?;
    }
    has_length(client, "STRLEN", name, text.len())
}

/// Returns whether the collection is complete.
fn send_collection(
    client: &mut RedisClient,
    name: &str,
    value: &Value<'_>,
    collection: Collection,
) -> Result<bool, PieceError> {
    let (add, length) = match collection {
        Collection::List => ("RPUSH", "LLEN"),
        Collection::Set => ("SADD", "SCARD"),
        Collection::Hash => ("HSET", "HLEN"),
        Collection::SortedSet => ("ZADD", "ZCARD"),
    };
    let start = vec![Vec::from(add), Vec::from(name)];
    let mut commands = Vec::new();
    let mut command = start.clone();
    let mut bytes = 0;
    let mut count = 0;
    value.for_each_element(|words| {
        if bytes >= PIECE_BYTES {
            commands.push(std::mem::replace(&mut command, start.clone()));
            bytes = 0;
        }
        if commands.len() == PIECES_PER_ROUND_TRIP {
            client.pipeline(commands.drain(..))?;
        }
        match collection {
            // `ZADD` takes the score first.
            Collection::SortedSet => command.extend(words.iter().rev().cloned()),
            _ => command.extend_from_slice(words),
        }
        bytes += words.iter().map(|word| word.len() + WORD_OVERHEAD_BYTES).sum::<usize>();
        count += 1;
        Ok::<_, PieceError>(())
    })?;
    commands.push(command);
    client.pipeline(commands)?;
    has_length(client, length, name, count)
}

fn has_length(
    client: &mut RedisClient,
    command: &str,
    name: &str,
    expected: usize,
) -> Result<bool, PieceError> {
    let reply = client.command(&[command, name])?;
    Ok(matches!(reply, Reply::Int(length) if usize::try_from(length) == Ok(expected)))
}
