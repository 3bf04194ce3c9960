//! What is stored about one server of a set.

use std::fmt;
use std::sync::Arc;

use cachewright_diagnostic::Span;
use cachewright_servers::names::{PORT, TLS_PORT};

use super::host::HostId;
use crate::runtime::Runtime;
use crate::{ServerConfig, Setting};

/// The name of a node and of its output directory: the host's name, or `HOST-PORT` in clusters and if a deployment
/// has several nodes on one host. Unrelated edits to the spec do not change it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub String);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A Redis or Valkey server, a sentinel or a memcached. [`Server`](super::Server) is a node together with its set.
#[derive(Debug, Clone)]
pub struct Node {
    pub id: NodeId,
    pub host: HostId,
    /// The host reference, pin, file, service or workload that declares the node.
    pub span: Span,
    /// The port that identifies it on its host. It may be closed: see [`Node::first_port`].
    pub port: u16,
    pub config: ServerConfig,
    /// The container or unit of a server that has no spec.
    pub runtime: Option<Arc<Runtime>>,
}

impl Node {
    /// The span of a setting's name, or of the node if the server's default applies.
    pub fn setting_or_node_span(&self, name: &str) -> Span {
        self.config.span(name).unwrap_or(self.span)
    }

    /// Its plain port if that is open, and otherwise its TLS port.
    pub fn first_port(&self) -> u16 {
        match self.config.setting(PORT) {
            Some(port) => port.port().unwrap_or_else(|| self.tls_port()),
            None => self.port,
        }
    }

    pub(super) fn tls_port(&self) -> u16 {
        self.config.setting(TLS_PORT).and_then(Setting::port).unwrap_or(self.port)
    }
}
