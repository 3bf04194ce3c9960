//! The properties of a managed cache, such as its size or its number of replicas, as values that can be compared.

use std::fmt;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Engine, VersionRange};
use cachewright_servers::value::format_size_rounded;

/// How a service saves the data. The words are those that Redis uses for its services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString)]
pub enum Persistence {
    #[strum(serialize = "none")]
    None,
    #[strum(serialize = "aof-every-1-second")]
    AofEverySecond,
    #[strum(serialize = "aof-every-write")]
    AofEveryWrite,
    #[strum(serialize = "snapshot-every-1-hour")]
    SnapshotHourly,
    #[strum(serialize = "snapshot-every-6-hours")]
    SnapshotEvery6Hours,
    #[strum(serialize = "snapshot-every-12-hours")]
    SnapshotEvery12Hours,
}

impl Persistence {
    /// The snapshot variants, each with its interval in seconds.
    pub const SNAPSHOTS: [(Persistence, i64); 3] = [
        (Persistence::SnapshotHourly, 3600),
        (Persistence::SnapshotEvery6Hours, 21_600),
        (Persistence::SnapshotEvery12Hours, 43_200),
    ];
}

/// The value of a property, and where it is set.
#[derive(Debug, Clone)]
pub struct PropertyEntry {
    pub value: PropertyValue,
    pub span: Option<Span>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PropertyValue {
    Version(Engine, VersionRange),
    Switch(bool),
    Count(usize),
    /// The lowest and the highest count, where shards differ.
    Uneven(usize, usize),
    Id(i64),
    Port(u16),
    Days(i64),
    /// A node type or a key, as the service names it.
    Name(String),
    /// Whether cluster mode is on.
    Cluster(bool),
    /// Whether the plan is Essentials rather than Pro.
    Essentials(bool),
    Persistence(Persistence),
    /// A size in tenths of a gigabyte.
    Tenths(u32),
    Bytes(u64),
    /// It could not be read.
    Unknown,
}

impl fmt::Display for PropertyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Version(engine, version) => write!(f, "{engine} {version}"),
            Self::Switch(is_on) => f.write_str(if is_on { "on" } else { "off" }),
            Self::Count(count) => write!(f, "{count}"),
            Self::Uneven(lowest, highest) => write!(f, "{lowest} to {highest}"),
            Self::Id(id) => write!(f, "{id}"),
            Self::Port(port) => write!(f, "{port}"),
            Self::Days(1) => f.write_str("1 day"),
            Self::Days(days) => write!(f, "{days} days"),
            Self::Name(ref name) => f.write_str(name),
            Self::Cluster(is_cluster) => f.write_str(if is_cluster { "cluster" } else { "no cluster" }),
            Self::Essentials(is_essentials) => f.write_str(if is_essentials { "Essentials" } else { "Pro" }),
            Self::Persistence(persistence) => write!(f, "{persistence}"),
            Self::Tenths(tenths) => write!(f, "{} GB", f64::from(tenths) / 10.0),
            Self::Unknown => f.write_str("(unknown)"),
            Self::Bytes(bytes) => f.write_str(&format_size_rounded(bytes)),
        }
    }
}
