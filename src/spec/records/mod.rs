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
mod platform;
mod root;
mod sentinels;
mod service;

pub(crate) use artifact::{ArtifactEngine, ArtifactScope, ArtifactSpec};
pub(crate) use baseline::{AcceptSpec, BaselineSpec};
pub(crate) use common::{
    Allocator, AuthClients, ConfigEntry, ConfigTable, Disk, HugePages, Lint, LintLevel, LoadedModules,
    ObserverSpec, Purpose, Survives,
};
pub use common::{BuildSpec, CredentialsSpec, HostSpec, LintSpec, NodeSpec, ProfileSpec, TlsSpec};
pub(crate) use deployment::{LibraryName, PinRole, Replicas, TopologyKind};
pub use deployment::{MonitorSpec, PinSpec, RedisSpec, UserSpec};
pub(crate) use facts::FactsSpec;
pub(crate) use integrations::McpSpec;
pub(crate) use keyspace::{DataType, KeyspaceSpec, Scores, Strategy, ValueEncoding};
pub use memcached::MemcachedSpec;
pub use platform::{ContainerSpec, ManagedSpec, Platform};
pub use root::Spec;
pub use sentinels::SentinelsSpec;
pub(crate) use service::ServiceSpec;
