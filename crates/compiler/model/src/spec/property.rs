//! The names of what a managed cache has besides its parameters. `schemas/platforms.toml` lists them for each service.

use cachewright_servers::names::{APPENDFSYNC, APPENDONLY, MAXMEMORY, SAVE};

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
