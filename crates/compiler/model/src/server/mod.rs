//! The server, as a spec, files, a running server and a managed service all give it.

mod checksum;
mod config;
mod fleet;
mod host;
mod kind;
mod knowledge;
mod listeners;
mod memcached;
mod node;
mod origin;
pub mod peers;
mod property;
pub mod runtime;
mod secret;
mod set;
mod slots;
mod topology;
mod unknown;
pub mod users;
mod view;

pub use self::checksum::sha256_hex;
pub use self::config::{
    Assumed, Candidates, ConfigValue, Differences, Doubt, Doubts, Layered, Module, ModuleDifference,
    PropertyDifference, ServerConfig, Setting, SettingDifference, SettingKey, Settings, UnknownValue,
    compare, compare_modules, hidden_directives, is_reported, words_as_values,
};
pub(crate) use self::config::{Fallback, PAGE_BYTES, last_known_version};
pub use self::fleet::Fleet;
pub(crate) use self::host::NO_ADDRESS_SUFFIX;
pub use self::host::{Host, HostId};
pub use self::kind::NodeKind;
pub use self::knowledge::Knowledge;
pub use self::listeners::{BIND_SOURCE_ADDR_SINCE, ListenAddress, Listeners, is_wildcard};
pub use self::node::{Node, NodeId};
pub use self::origin::{Derivation, Origin};
pub use self::peers::is_loopback;
pub use self::property::{Persistence, PropertyEntry, PropertyValue};
pub use self::runtime::{Fingerprint, Fingerprints, KeyEdit};
pub use self::secret::{NoSecrets, Secret, SecretDamage, SecretOrigin, SecretSource};
pub use self::set::{Intent, Login, Part, ServerSet, sentinels_dir};
pub use self::slots::{SlotRange, Slots};
pub use self::topology::{Monitor, Shard, ShardId, Tls, Topology};
pub use self::unknown::{Unknown, UnknownScope};
pub use self::users::User;
pub use self::view::Server;
