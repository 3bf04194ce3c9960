//! The resolved spec: names are looked up, engines and versions known, settings typed and nodes placed. Every value
//! knows its origin. Lowering reports what it cannot resolve; `check` decides whether the whole makes sense.

mod any_node;
mod artifacts;
mod effective_config;
mod expected;
mod explain;
mod keyspace;
mod library;
mod lower;
mod managed;
mod origin;
pub(crate) mod peers;
pub(crate) mod placement;
pub mod runtime;
mod service;
mod settings;
mod topology;
pub mod users;

pub use any_node::AnyNode;
pub(crate) use any_node::NodeLookupError;
pub(crate) use artifacts::{CustomArtifact, CustomTemplates};
pub(crate) use effective_config::{EffectiveConfig, NodeGroup, OUTPUT_LIMITS};
pub(crate) use expected::readable_config;
pub use expected::{ConfigRow, ExpectedValue, RuntimeFactor, hidden_directives, listed_config};
pub(crate) use explain::{ExplainedKey, Explainer, Explanation, NoSuchSetting, SettingSource};
pub(crate) use keyspace::{Application, Grant, Keyspace, Tag, identifier};
pub(crate) use library::{Library, LibraryData};
pub use lower::lower;
pub(crate) use lower::{ZONES, node_type, service_version};
pub(crate) use managed::{Managed, ParameterFamily, ParameterValue, Persistence, Property};
pub use origin::{Derivation, Origin};
pub(crate) use placement::slots::SLOT_COUNT;
pub(crate) use service::Service;
pub use settings::{Setting, SettingValue, Settings};
pub use topology::{
    Deployment, Memcached, Model, Node, NodeId, SentinelSet, Shard, ShardId, SlotRange, Slots, Tls, Topology,
    User,
};
pub(crate) use topology::{Host, HostId, Login, Monitor, Sentinel, ShardMember, is_loopback};
