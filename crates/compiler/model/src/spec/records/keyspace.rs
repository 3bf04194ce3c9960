//! What is stored in a deployment.

use cachewright_diagnostic::Spanned;

use crate::spec::decode::{choice, record};
use crate::spec::{KeyTemplate, Seconds, Sizes};

record! {
    /// Keys of one form and purpose.
    "a keyspace"
    pub struct KeyspaceSpec {
        /// The deployment that stores them.
        deployment: required String,
        /// The form of the keys.
        key: required KeyTemplate,
        /// The data structure (`string` if absent).
        r#type: optional DataType,
        /// How the rendered client fills it (if absent, `cache-aside` for strings and hashes, else `none`).
        strategy: optional Strategy,
        /// The longest time that an entry lives (forever if absent). The client subtracts up to 10% at random.
        ttl: optional Seconds,
        /// Groups of entries that are invalidated together, with parameters of the key: `["user:{user_id}"]`.
        tags: optional Vec<Spanned<KeyTemplate>>,
        /// Tags with parameters from the fields of the value: `["category:{category_id:int}"]`. A hit takes a second
        /// round trip.
        value_tags: optional Vec<Spanned<KeyTemplate>>,
        /// How the rendered client stores values (`json` if absent).
        encoding: optional ValueEncoding,
        /// A cache for hot keys in the memory of each process.
        local_cache: optional LocalCacheSpec,
        /// The expected number of keys.
        #[validate(range(min = 1, max = 1_000_000_000_000_i64, message = "1 to a trillion keys"))]
        entries: optional i64,
        /// The size of one key's value. For a collection, `elements` and `element-size` give a closer estimate.
        value_size: optional Sizes,
        /// The number of fields, items, members or stream entries in one key; for a HyperLogLog, of distinct values.
        elements: optional Sizes,
        /// The size of each item or member, or of a field's value. A list gives the fields of a hash or a stream entry.
        element_size: optional Sizes,
        /// The length of the field names of a hash or a stream.
        field_size: optional Sizes,
        /// The length of a whole key.
        key_size: optional Sizes,
        /// Whether the values or elements are whole numbers (false if absent). Their size is their number of digits.
        numeric: optional bool,
        /// The scores of a sorted set.
        scores: optional Scores,
        /// Whether the application changes single fields of a value (false if absent). A cached hash gets `updating`.
        partial_updates: optional bool,
        /// Keyspaces whose keys are used together with this one's in one command, transaction or script.
        atomic_with: optional Vec<Spanned<String>>,
        /// Whether invalidations and queued writes wait until a replica has them, with `WAIT 1` (false if absent).
        wait_for_replica: optional bool,
    }
}

record! {
    /// A cache in the memory of each process, in front of the servers.
    "a local cache"
    pub struct LocalCacheSpec {
        /// How many values a process keeps at most. It drops those that it has not used for the longest time.
        #[validate(range(min = 1, max = 10_000_000, message = "1 to 10,000,000 values"))]
        entries: required i64,
        /// How long a process may return a value after another process has invalidated it.
        staleness: required Seconds,
    }
}

choice! {
    /// The format of cached values.
    "an encoding"
    pub enum ValueEncoding {
        /// Readable with `redis-cli`.
        Json = "json",
        /// A binary format, which is smaller for numbers and bytes.
        Msgpack = "msgpack",
    }
}

choice! {
    /// The data structure of a keyspace.
    "a data type"
    pub enum DataType {
        /// One value.
        String = "string",
        /// Fields with values.
        Hash = "hash",
        /// Values in order.
        List = "list",
        /// Unique values.
        Set = "set",
        /// Unique values, sorted by a score.
        Zset = "zset",
        /// A log with consumer groups.
        Stream = "stream",
        /// An estimate of the number of unique values.
        Hyperloglog = "hyperloglog",
        /// One bit for each number.
        Bitmap = "bitmap",
        /// Places by their coordinates.
        Geo = "geo",
        /// A document of the JSON module.
        Json = "json",
    }
}

impl DataType {
    /// Whether `elements` applies to it.
    pub fn has_elements(self) -> bool {
        !matches!(self, DataType::String | DataType::Bitmap | DataType::Json)
    }
}

choice! {
    /// The kind of scores in a sorted set, for memory estimates. In a small set, a score takes 5 to 20 bytes.
    "a kind of score"
    pub enum Scores {
        /// Whole numbers up to a few million.
        Integers = "integers",
        /// Unix times in seconds.
        Seconds = "seconds",
        /// Unix times in milliseconds, or other large whole numbers.
        Milliseconds = "milliseconds",
        /// Numbers with a fraction.
        Floats = "floats",
    }
}

choice! {
    /// How a keyspace is kept in sync with the database.
    "a strategy"
    pub enum Strategy {
        /// Load on a miss. The application writes to the database, and invalidates.
        CacheAside = "cache-aside",
        /// Like `cache-aside`, but `put` also writes to the database and refreshes the entry.
        WriteThrough = "write-through",
        /// `put` queues the value, and a worker writes it to the database.
        WriteBehind = "write-behind",
        /// The application sends its own commands.
        None = "none",
    }
}
