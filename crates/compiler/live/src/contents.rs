//! Reads all keys of a server: which types they have, and a digest of each value that is the same on every engine.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use ::redis::Value;

use crate::ClientError;
use crate::redis::RedisClient;

/// How many keys are read in one round trip.
pub const BATCH_SIZE: usize = 200;
/// The elements of a collection in one reply.
const PAGE_ELEMENTS: PageSizes = PageSizes { first: 16, later: 256 };
/// The bytes of a string in one reply.
const PAGE_BYTES: PageSizes = PageSizes { first: 4 << 10, later: 128 << 10 };
/// For how many keys the pages after the first are requested in one round trip.
const LATER_PAGES_AT_ONCE: usize = 8;
const MAX_EXAMPLES: usize = 3;

/// The name of a command, and its arguments.
type Command = Vec<Vec<u8>>;

/// How much of a value one command reads. Replies count towards `maxmemory` until they are sent, so the first page, which
/// is read for a whole batch of keys, is small. Later pages are read for a few keys at a time.
struct PageSizes {
    first: usize,
    later: usize,
}

/// The types of the keys on a server, and the commands that its clients use.
#[derive(Debug, Clone, Default)]
pub struct Contents {
    /// The keys of each type, by the name that `TYPE` returns.
    pub types: BTreeMap<String, KeyCount>,
    /// The hashes with field TTLs. Only small ones can be among the examples.
    pub field_ttls: KeyCount,
    /// In lower case, the commands that have run since its start or `CONFIG RESETSTAT`.
    pub commands: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyCount {
    pub count: u64,
    /// The names of the first few keys.
    pub examples: Vec<Vec<u8>>,
}

impl KeyCount {
    pub fn add(&mut self, key: &[u8]) {
        self.count += 1;
        if self.examples.len() < MAX_EXAMPLES {
            self.examples.push(key.to_vec());
        }
    }
}

impl Contents {
    /// Reads the command statistics. With `reads_keys`, also scans all databases for the types of their keys. It reads no
    /// values.
    pub fn read(client: &mut RedisClient, reads_keys: bool) -> Result<Self, ClientError> {
        let called = client.command_stats()?.into_iter().filter(|(_, stats)| stats.calls > 0);
        let commands = called.map(|(name, _)| name.to_ascii_lowercase()).collect();
        let mut contents = Contents { commands, ..Contents::default() };
        if !reads_keys {
            return Ok(contents);
        }

        let databases = client.info()?.counters.databases;
        // INFO counts the hashes with field TTLs, so the scan only has to find a few examples.
        let field_ttl_count = databases.values().filter_map(|database| database.hashes_with_field_ttls).sum();
        for database in databases.into_keys() {
            select(client, database)?;
            let mut scan = Scan::default();
            while let Some(keys) = scan.next_batch(client)? {
                let types = ask_each(client, &["TYPE"], &keys)?;
                // `none` is the type of a key that has disappeared since the scan.
                for (key, name) in keys.iter().zip(types).filter(|(_, name)| name != "none") {
                    contents.types.entry(name).or_default().add(key);
                }
                if field_ttl_count > 0 && contents.field_ttls.examples.len() < MAX_EXAMPLES {
                    // `listpackex` is the encoding of a small hash with field TTLs.
                    let encodings = ask_each(client, &["OBJECT", "ENCODING"], &keys)?;
                    for (key, _) in keys.iter().zip(encodings).filter(|(_, name)| name == "listpackex") {
                        contents.field_ttls.add(key);
                    }
                }
            }
        }
        contents.field_ttls.count = field_ttl_count;
        Ok(contents)
    }
}

/// Selects a database. A refusal for database 0 is ignored, because a cluster refuses `SELECT` even for that.
pub fn select(client: &mut RedisClient, database: u32) -> Result<(), ClientError> {
    match client.command(&["SELECT", &database.to_string()]) {
        Err(ClientError::Rejected(_)) if database == 0 => Ok(()),
        result => result.map(drop),
    }
}

/// A `SCAN` of the selected database. It may return a key more than once.
#[derive(Debug)]
pub struct Scan {
    cursor: Option<Vec<u8>>,
    batch_size: usize,
}

impl Default for Scan {
    fn default() -> Self {
        Scan::in_batches_of(BATCH_SIZE)
    }
}

impl Scan {
    pub fn in_batches_of(batch_size: usize) -> Self {
        Scan { cursor: None, batch_size }
    }

    /// The names of the next keys. `None` once the scan is complete.
    pub fn next_batch(&mut self, client: &mut RedisClient) -> Result<Option<Vec<Vec<u8>>>, ClientError> {
        let cursor = match self.cursor.as_deref() {
            Some(b"0") => return Ok(None),
            cursor => cursor.unwrap_or(b"0"),
        };
        let count = self.batch_size.to_string();
        let mut words = flatten(client.command(&[b"SCAN", cursor, b"COUNT", count.as_bytes()])?).into_iter();
        self.cursor = Some(words.next().ok_or(ClientError::Malformed("SCAN"))?);
        Ok(Some(words.collect()))
    }
}

/// Sends a command for each key, and returns the replies as text.
pub fn ask_each(
    client: &mut RedisClient,
    words: &[&str],
    keys: &[Vec<u8>],
) -> Result<Vec<String>, ClientError> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let replies = client.pipeline(keys.iter().map(|key| command_for_key(words, key)))?;
    Ok(replies.into_iter().map(|reply| String::from_utf8_lossy_owned(flatten(reply).concat())).collect())
}

fn command_for_key(words: &[&str], key: &[u8]) -> Command {
    let mut command: Command = words.iter().map(|word| word.as_bytes().to_vec()).collect();
    command.push(key.to_vec());
    command
}

/// For each key, a hash of its type, its value, and whether it has a TTL. Hashes are only comparable within one process.
/// The values of modules other than JSON, and the groups of a stream, are not part of it.
///
/// # Errors
/// Fails if the connection fails, or if a key changes its type while it is read.
pub fn digests(client: &mut RedisClient, keys: &[Vec<u8>]) -> Result<Vec<u64>, ClientError> {
    let types = ask_each(client, &["TYPE"], keys)?;
    let ttls = ask_each(client, &["PTTL"], keys)?;
    let mut readers = Vec::new();
    for ((key, key_type), ttl) in keys.iter().zip(types).zip(ttls) {
        let is_permanent = ttl == "-1";
        readers.push(ValueReader::new(key, key_type, is_permanent));
    }
    // The small first page of every key, then the large pages of a few keys at a time. See `PageSizes`.
    read_next_pages(client, readers.iter_mut())?;
    let mut unfinished: Vec<_> =
        readers.iter_mut().filter(|reader| reader.next_command().is_some()).collect();
    for readers in unfinished.chunks_mut(LATER_PAGES_AT_ONCE) {
        while read_next_pages(client, readers.iter_mut().map(|reader| &mut **reader))? {}
    }
    Ok(readers.into_iter().map(ValueReader::finish).collect())
}

/// Reads one more page for each reader that is not done, in one pipeline. Returns false if all were done.
fn read_next_pages<'r, 'k: 'r>(
    client: &mut RedisClient,
    readers: impl Iterator<Item = &'r mut ValueReader<'k>>,
) -> Result<bool, ClientError> {
    let (commands, readers): (Vec<Command>, Vec<_>) =
        readers.filter_map(|reader| Some((reader.next_command()?, reader))).unzip();
    if commands.is_empty() {
        return Ok(false);
    }
    for (reader, reply) in readers.into_iter().zip(client.pipeline(commands)?) {
        reader.add_page(reply);
    }
    Ok(true)
}

/// Reads one value, page by page. `DUMP` would not do, because equal values differ in their encoding.
struct ValueReader<'k> {
    key: &'k [u8],
    key_type: String,
    /// The bytes or elements that it has asked for so far.
    offset: usize,
    /// Where the next page of a set, a hash or a stream begins.
    cursor: Option<Vec<u8>>,
    is_done: bool,
    hasher: DefaultHasher,
    /// The hashes of the elements of a set or a hash. They come in any order, and some twice.
    unordered: BTreeSet<u64>,
}

impl<'k> ValueReader<'k> {
    fn new(key: &'k [u8], key_type: String, is_permanent: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        (&key_type, is_permanent).hash(&mut hasher);
        ValueReader {
            key,
            key_type,
            offset: 0,
            cursor: None,
            is_done: false,
            hasher,
            unordered: BTreeSet::new(),
        }
    }

    fn page_size(&self) -> usize {
        let sizes = if self.key_type == "string" { PAGE_BYTES } else { PAGE_ELEMENTS };
        if self.offset == 0 { sizes.first } else { sizes.later }
    }

    /// The command that reads the next page. `None` if the value is complete, or has a type that cannot be read.
    fn next_command(&self) -> Option<Command> {
        if self.is_done {
            return None;
        }
        let size = self.page_size();
        let count = size.to_string();
        let first = self.offset.to_string();
        let last = (self.offset + size - 1).to_string();
        let scan_cursor = self.cursor.as_deref().unwrap_or(b"0");
        let stream_start = self.cursor.as_deref().unwrap_or(b"-");

        let words: &[&[u8]] = match self.key_type.as_str() {
            "string" => &[b"GETRANGE", self.key, first.as_bytes(), last.as_bytes()],
            "list" => &[b"LRANGE", self.key, first.as_bytes(), last.as_bytes()],
            "zset" => &[b"ZRANGE", self.key, first.as_bytes(), last.as_bytes(), b"WITHSCORES"],
            "set" => &[b"SSCAN", self.key, scan_cursor, b"COUNT", count.as_bytes()],
            "hash" => &[b"HSCAN", self.key, scan_cursor, b"COUNT", count.as_bytes()],
            "stream" => &[b"XRANGE", self.key, stream_start, b"+", b"COUNT", count.as_bytes()],
            "ReJSON-RL" => &[b"JSON.GET", self.key],
            _ => return None,
        };
        Some(words.iter().map(|word| word.to_vec()).collect())
    }

    /// Hashes the reply to [`Self::next_command`], and finds out whether it was the last page.
    fn add_page(&mut self, reply: Value) {
        let items = reply.as_sequence().unwrap_or_default();
        let length = items.len();
        let last = items.last().cloned();
        let words = flatten(reply);
        let size = self.page_size();
        self.offset += size;
        self.is_done = match self.key_type.as_str() {
            "set" | "hash" => {
                // The reply is the next cursor, then the members of a set or the fields and values of a hash.
                let width = if self.key_type == "hash" { 2 } else { 1 };
                self.unordered.extend(words.get(1..).unwrap_or_default().chunks(width).map(hash));
                self.cursor = words.into_iter().next();
                self.cursor.as_deref().is_none_or(|cursor| cursor == b"0")
            }
            "zset" => {
                // Versions print the same score with different digits.
                for pair in words.chunks(2) {
                    let score = pair.get(1).and_then(|score| str::from_utf8(score).ok()?.parse::<f64>().ok());
                    (&pair[0], score.map(f64::to_bits)).hash(&mut self.hasher);
                }
                // Each member comes with its score.
                length < 2 * size
            }
            "ReJSON-RL" => {
                // Parsing and printing it again removes differences in formatting.
                let document = serde_json::from_slice::<serde_json::Value>(&words.concat());
                document
                    .map_or_else(|_| words.concat(), |document| document.to_string().into_bytes())
                    .hash(&mut self.hasher);
                true
            }
            "string" => {
                words.hash(&mut self.hasher);
                words.first().is_none_or(|page| page.len() < size)
            }
            // A list or a stream.
            _ => {
                words.hash(&mut self.hasher);
                // The next page of a stream begins with the last entry of this one.
                self.cursor = last.and_then(|entry| flatten(entry).into_iter().next());
                length < size
            }
        };
    }

    fn finish(mut self) -> u64 {
        self.unordered.hash(&mut self.hasher);
        self.hasher.finish()
    }
}

fn hash(words: &[Vec<u8>]) -> u64 {
    let mut hasher = DefaultHasher::new();
    words.hash(&mut hasher);
    hasher.finish()
}

/// The strings and numbers of a reply, in order.
fn flatten(reply: Value) -> Vec<Vec<u8>> {
    match reply {
        Value::Array(items) => items.into_iter().flat_map(flatten).collect(),
        Value::BulkString(bytes) => vec![bytes],
        Value::SimpleString(text) => vec![text.into_bytes()],
        Value::Int(number) => vec![number.to_string().into_bytes()],
        _ => Vec::new(),
    }
}
