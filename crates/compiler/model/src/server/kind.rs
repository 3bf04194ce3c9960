//! The three kinds of server.

use cachewright_servers::catalog::Target;

/// What the nodes of a deployment are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeKind {
    /// Redis or Valkey servers.
    Server,
    Sentinel,
    Memcached,
}

impl NodeKind {
    /// The port of a process that is given none.
    pub const fn default_port(self) -> u16 {
        match self {
            NodeKind::Server => 6379,
            NodeKind::Sentinel => 26379,
            NodeKind::Memcached => 11211,
        }
    }

    /// The facts about `target` for this kind of node.
    pub(crate) fn target(self, target: Target) -> Target {
        if self == NodeKind::Sentinel { target.as_sentinel() } else { target }
    }
}
