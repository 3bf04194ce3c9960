//! The properties of a managed cache, such as its size or its number of replicas, as values that can be compared.

use std::fmt;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Engine, VersionRange};
use cachewright_servers::names::{APPENDFSYNC, APPENDONLY, MAXMEMORY, SAVE};
use cachewright_servers::value::format_size_rounded;

use crate::Deployment;
use crate::spec::Survives;

/// What a managed cache has besides its parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Property {
    Version,
    NodeType,
    Size,
    /// Pro or Essentials.
    Plan,
    Subscription,
    Database,
    Topology,
    Shards,
    Replicas,
    Failover,
    MultiAz,
    Port,
    Tls,
    EncryptionAtRest,
    Snapshots,
    Persistence,
    /// The password of the default user, if there are no other users.
    Password,
    Users,
}

impl Property {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The server's own settings that a service with this property does not take as parameters.
    pub fn settings(self) -> &'static [&'static str] {
        match self {
            Property::NodeType | Property::Size => &[MAXMEMORY],
            Property::Persistence => &[APPENDFSYNC, APPENDONLY, SAVE],
            _ => &[],
        }
    }

    /// Completes "its … is not known".
    pub fn noun(self) -> &'static str {
        match self {
            Property::NodeType => "node type",
            Property::Shards => "number of shards",
            Property::Replicas => "number of replicas",
            Property::Failover => "failover setting",
            Property::MultiAz => "Multi-AZ setting",
            Property::Tls => "encryption in transit",
            Property::Snapshots => "snapshot retention",
            other => other.name(),
        }
    }
}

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

/// Whether a setting becomes [`Property::Persistence`] or [`Property::Size`], on a service that has those.
pub(crate) fn is_database_property(name: &str) -> bool {
    [Property::Persistence, Property::Size].iter().any(|property| property.settings().contains(&name))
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

impl Deployment {
    /// The value of a property. `None` if the service chooses it or does not have it, and for users, which are compared
    /// like those of any server.
    pub(crate) fn property(&self, property: Property) -> Option<PropertyEntry> {
        if !self.platform.has(property) || property == Property::Users {
            return None;
        }
        if self.managed.as_ref()?.unknown.contains(&property) {
            return Some(PropertyEntry { value: PropertyValue::Unknown, span: None });
        }
        known_value(self, property).map(|(value, span)| PropertyEntry { value, span })
    }
}

/// The value of a property, and the span of the key that sets it.
fn known_value(deployment: &Deployment, property: Property) -> Option<(PropertyValue, Option<Span>)> {
    use PropertyValue::{Bytes, Cluster, Count, Days, Essentials, Id, Name, Port, Switch, Tenths, Version};

    let managed = deployment.managed.as_ref()?;
    let node = deployment.nodes.first()?;
    let spec = &deployment.spec;
    let table = spec.managed.as_ref();
    let survives_span = spec.survives.map(|survives| survives.span);
    Some(match property {
        Property::Version => {
            (Version(managed.version.engine, managed.version.version), Some(deployment.version_span))
        }
        Property::Topology => (Cluster(deployment.in_cluster()), spec.topology.map(|topology| topology.span)),
        Property::Replicas => {
            let uneven =
                managed.fewest_replicas.map(|fewest| PropertyValue::Uneven(fewest, managed.replicas));
            (uneven.unwrap_or(Count(managed.replicas)), spec.replicas.as_ref().map(|replicas| replicas.span))
        }
        Property::Shards => (Count(managed.shards), spec.shards.map(|shards| shards.span)),
        Property::Tls => (Switch(deployment.tls.is_some()), table.and_then(|table| Some(table.tls?.span))),
        // The name of the key if there is one, and otherwise just on or off.
        Property::EncryptionAtRest => (
            deployment
                .kms_key()
                .map_or(Switch(deployment.is_encrypted_at_rest()), |key| Name(key.to_owned())),
            table.and_then(|table| Some(table.encryption_at_rest?.span)),
        ),
        Property::Plan => {
            (Essentials(deployment.is_essentials()), table.and_then(|table| Some(table.essentials?.span)))
        }
        Property::Subscription => table?.subscription.map(|id| (Id(id.value), Some(id.span)))?,
        Property::Database => table?.database.map(|id| (Id(id.value), Some(id.span)))?,
        Property::Password => {
            (Switch(deployment.users.is_empty() && deployment.passwords().next().is_some()), None)
        }
        // If the spec has no port, the service assigns one, and there is nothing to compare.
        Property::Port if deployment.platform.capabilities().assigns_port => {
            spec.port.map(|port| (Port(port.value.0), Some(port.span)))?
        }
        Property::Port => (Port(node.port), spec.port.map(|port| port.span)),
        Property::NodeType => {
            deployment.node_type().map(|name| (Name(name.value.clone()), Some(name.span)))?
        }
        Property::Failover => (Switch(managed.has_failover), survives_span),
        Property::MultiAz => {
            (Switch(spec.survives.is_some_and(|survives| survives.value == Survives::Zone)), survives_span)
        }
        Property::Snapshots => (Days(managed.snapshot_days), spec.snapshot_days().map(|days| days.span)),
        Property::Persistence => (PropertyValue::Persistence(managed.persistence?), None),
        Property::Size => {
            let maxmemory = node.config.bytes(MAXMEMORY).filter(|bytes| *bytes > 0);
            let span = deployment.shared_settings.get(MAXMEMORY).and_then(|setting| setting.value_span);
            (deployment.dataset_tenths().map(Tenths).or(maxmemory.map(Bytes))?, span)
        }
        Property::Users => return None,
    })
}
