//! The server, as a spec, files, a running server and a managed service all give it.

mod fleet;
mod host;
mod kind;
mod memcached;
mod node;
mod set;
mod slots;
mod topology;
mod view;

pub use self::fleet::Fleet;
pub(crate) use self::host::NO_ADDRESS_SUFFIX;
pub use self::host::{Host, HostId};
pub use self::kind::NodeKind;
pub use self::node::{Node, NodeId};
pub use self::set::{Intent, Login, Part, ServerSet, sentinels_dir};
pub use self::slots::{SlotRange, Slots};
pub use self::topology::{Monitor, Shard, ShardId, Tls, Topology};
pub use self::view::Server;
