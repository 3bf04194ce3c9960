//! The records of the spec language, one file per family. A record defines what can be written; `lower` interprets it
//! together with the others.

mod artifact;
mod backup;
mod baseline;
mod common;
mod deployment;
mod facts;
mod integrations;
mod keyspace;
mod memcached;
mod module;
mod platform;
mod profile;
mod proxy;
mod root;
mod sentinels;
mod service;

pub(crate) use self::artifact::ArtifactSpec;
pub use self::artifact::{ArtifactEngine, ArtifactScope};
pub use self::backup::{BackupSpec, Repository};
pub use self::baseline::{AcceptSpec, BaselineSpec};
pub(crate) use self::common::{Allocator, AuthClients, ConfigEntry, ConfigTable, ObserverSpec};
pub use self::common::{
    BuildSpec, CredentialsSpec, HostSpec, HugePages, Lint, LintLevel, LintSpec, NodeSpec, Purpose,
    ReplicationSpec, Survives, TlsSpec,
};
pub use self::deployment::{DeploymentSpec, MonitorSpec, PinSpec, Replicas, TopologyKind, UserSpec};
pub(crate) use self::deployment::{LibraryName, PinRole, ReplicaOfSpec};
pub use self::facts::FactsSpec;
pub use self::integrations::McpSpec;
pub use self::keyspace::{DataType, Strategy};
pub(crate) use self::keyspace::{KeyspaceSpec, Scores, ValueEncoding};
pub use self::memcached::MemcachedSpec;
pub use self::module::DeclaredModule;
pub(crate) use self::platform::ContainerSpec;
pub use self::platform::{ManagedSpec, Platform};
pub use self::profile::ProfileSpec;
pub use self::root::Spec;
pub use self::sentinels::SentinelsSpec;
pub(crate) use self::service::ServiceSpec;
