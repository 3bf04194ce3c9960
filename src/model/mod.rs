//! The resolved spec: names are looked up, engines and versions known, settings typed and nodes placed. Every value
//! knows its origin. Lowering reports what it cannot resolve; `check` decides whether the whole makes sense.

mod any_node;
mod artifacts;
mod effective_config;
mod expected;
mod explain;
mod keyspace;
mod lower;
mod origin;
pub mod placement;
mod service;
mod settings;
mod topology;
pub mod users;

pub use any_node::{AnyNode, NodeLookupError};
pub use artifacts::{CustomArtifact, CustomTemplates};
pub(crate) use effective_config::{EffectiveConfig, NodeGroup, OUTPUT_LIMITS};
pub use expected::{
    ConfigRow, ExpectedValue, RuntimeFactor, hidden_directives, listed_config, readable_config,
};
pub use explain::{ExplainedKey, Explainer, Explanation, NoSuchSetting, SettingSource};
pub use keyspace::{Application, Grant, Keyspace, Tag, estimate_memory, identifier};
pub use lower::lower;
pub use origin::{Derivation, Origin};
pub use service::Service;
pub use settings::{Setting, SettingValue, Settings};
pub use topology::{
    Deployment, Host, HostId, Login, Memcached, Model, Node, NodeId, Sentinel, SentinelSet, Shard, ShardId,
    ShardMember, SlotRange, Slots, Tls, Topology, User, Watch,
};
