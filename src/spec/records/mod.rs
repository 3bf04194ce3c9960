//! The records of the spec language, one file per family. A record defines what can be written; `model` interprets it
//! together with the others.

mod artifact;
mod baseline;
mod common;
mod deployment;
mod facts;
mod integrations;
mod keyspace;
mod memcached;
mod root;
mod sentinels;
mod service;

pub use artifact::{ArtifactEngine, ArtifactScope, ArtifactSpec};
pub use baseline::{AcceptReason, AcceptSpec, BaselineSpec};
pub use common::{
    AuthClients, BuildSpec, ConfigEntry, ConfigTable, CredentialsSpec, Disk, HostSpec, HugePages, Lint,
    LintLevel, LintSpec, LoadedModules, Module, NodeSpec, ObserverSpec, ProfileSpec, Purpose, Survives,
    Sysctl, TlsSpec,
};
pub use deployment::{
    PinRole, PinSpec, RedisSpec, Replicas, SentinelTable, TopologyKind, UserSpec, WatchSpec,
};
pub use facts::FactsSpec;
pub use integrations::{IntegrationsSpec, McpSpec};
pub use keyspace::{DataType, KeyspaceSpec, Strategy, Ttl};
pub use memcached::MemcachedSpec;
pub use root::Spec;
pub use sentinels::{SentinelEngine, SentinelsSpec};
pub use service::ServiceSpec;
