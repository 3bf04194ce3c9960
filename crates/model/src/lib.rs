//! The resolved spec: names are looked up, engines and versions known, settings typed and nodes placed. Every value
//! knows its origin. Lowering reports what it cannot resolve; `check` decides whether the whole makes sense.

mod any_node;
mod artifacts;
mod checked;
mod effective_config;
mod expected;
mod explain;
pub mod failover;
mod keyspace;
mod library;
mod lower;
mod managed;
mod origin;
pub mod peers;
pub mod placement;
pub mod runtime;
mod secret;
mod service;
mod settings;
pub mod sizing;
pub mod spec;
#[cfg(test)]
mod testing;
mod topology;
mod unknown;
pub mod users;

pub use self::any_node::{AnyNode, NodeLookupError};
pub use self::artifacts::{CustomArtifact, CustomTemplates};
pub use self::checked::Checked;
pub use self::effective_config::{EffectiveConfig, NodeGroup, OUTPUT_LIMITS};
pub use self::expected::{
    ConfigRow, ExpectedValue, RuntimeFactor, hidden_directives, listed_config, readable_config,
};
pub use self::explain::{ExplainedKey, Explainer, Explanation, NoSuchSetting, SettingSource};
pub use self::keyspace::{Application, Grant, Keyspace, Tag, identifier};
pub use self::library::{Library, LibraryData};
pub use self::lower::{ZONES, lower, lower_layers, node_type, service_version};
pub use self::managed::{Managed, ParameterFamily, ParameterValue, Persistence, Property};
pub use self::origin::{Derivation, Origin};
pub use self::placement::slots::SLOT_COUNT;
pub use self::secret::{Secret, SecretSource};
pub use self::service::Service;
pub use self::settings::{Setting, SettingValue, Settings};
pub(crate) use self::topology::ShardMember;
pub use self::topology::{
    Deployment, Host, HostId, Login, Memcached, Model, Monitor, Node, NodeId, Sentinel, SentinelSet, Shard,
    ShardId, SlotRange, Slots, Tls, Topology, User, is_loopback,
};
pub use self::unknown::{Unknown, UnknownScope};
