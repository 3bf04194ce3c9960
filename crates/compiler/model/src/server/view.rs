//! [`Server`]: what rules and comparisons see of one server.

use cachewright_diagnostic::{Owner, Span, Spanned};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{
    AUTH_FILE, ENABLE_SASL, ENABLE_SSL, PORT, RENAME_COMMAND, TLS_PORT, UNIX_SOCKET, UNIXSOCKET,
};

use super::{HostId, Node, NodeId, NodeKind, ServerSet};
use crate::runtime::Runtime;
use crate::spec::Platform;
use crate::{ServerConfig, Setting};

/// A Redis or Valkey server, a sentinel or a memcached, with its set. A spec, files, a running server and a managed
/// service all give this.
#[derive(Debug, Clone, Copy)]
pub struct Server<'m> {
    pub set: &'m ServerSet,
    pub node: &'m Node,
    /// That of `node`.
    pub config: &'m ServerConfig,
}

impl<'m> Server<'m> {
    /// The configuration of a server or sentinel, whose settings are those of redis.conf. `None` for memcached.
    pub fn directives(&self) -> Option<&'m ServerConfig> {
        if self.set.is_memcached() { None } else { Some(self.config) }
    }

    /// The container or unit of a server that has no spec.
    pub fn runtime(&self) -> Option<&'m Runtime> {
        self.node.runtime.as_deref()
    }

    /// See [`Node::setting_or_node_span`].
    pub fn setting_or_node_span(&self, name: &str) -> Span {
        self.node.setting_or_node_span(name)
    }

    /// The deployment or sentinel set whose `lints` apply to it.
    pub fn owner(&self) -> Owner<&'m str> {
        self.set.owner()
    }

    pub fn kind(&self) -> NodeKind {
        self.set.kind
    }

    pub fn target(&self) -> &'m Target {
        &self.set.target
    }

    pub fn platform(&self) -> Platform {
        self.set.platform
    }

    /// The name of the node's StatefulSet: `cache` for the node `cache-0`.
    pub fn workload(&self) -> &'m str {
        self.id().0.rsplit_once('-').map_or("", |(workload, _)| workload)
    }

    /// An option of memcached as its command line spells it. `None` if it is not set, or has no value.
    pub fn option_word(&self, name: &str) -> Option<&'m str> {
        self.config.setting(name)?.first_word()
    }

    /// The path of its Unix socket, if it has no port.
    pub fn only_socket(&self) -> Option<&'m str> {
        let config = self.config;
        if self.set.is_memcached() {
            return config.setting(UNIX_SOCKET)?.text();
        }
        let is_closed = |name| config.number(name).is_none_or(|port| port == 0);
        if is_closed(PORT) && is_closed(TLS_PORT) { config.text(UNIXSOCKET) } else { None }
    }

    /// Whether it is a memcached that asks its clients to log in.
    pub fn has_memcached_login(&self) -> bool {
        self.set.is_memcached() && [AUTH_FILE, ENABLE_SASL].iter().any(|name| self.setting(name).is_some())
    }

    /// See [`Node::first_port`].
    pub fn first_port(&self) -> u16 {
        self.node.first_port()
    }

    /// The ports that it accepts clients on, starting with the plain one.
    pub fn ports(&self) -> Vec<u16> {
        let mut ports = vec![self.first_port(), self.client_port()];
        ports.dedup();
        ports
    }

    /// The output directory of the node's group: the deployment's name, or `sentinels-NAME`.
    pub fn group_dir(&self) -> String {
        self.set.dir_name()
    }

    /// The name within its deployment or sentinel set.
    pub fn id(&self) -> &'m NodeId {
        &self.node.id
    }

    /// The full name, `sessions/cache-a1`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.group_dir(), self.id())
    }

    pub fn host(&self) -> HostId {
        self.node.host
    }

    /// The name of the deployment or sentinel set, with the span of its declaration.
    pub fn group_name(&self) -> &'m Spanned<String> {
        &self.set.name
    }

    /// Looks up a redis.conf directive or a memcached option.
    pub fn setting(&self, name: &str) -> Option<&'m Setting> {
        self.config.setting(name)
    }

    /// The first of these commands that `rename-command` renames or disables.
    pub fn first_renamed<'c>(&self, commands: &[&'c str]) -> Option<&'c str> {
        let lines = self.setting(RENAME_COMMAND)?.value.lines();
        let renamed: Vec<Vec<u8>> =
            lines.iter().filter_map(|line| line.to_args().into_iter().next()).collect();
        commands
            .iter()
            .copied()
            .find(|command| renamed.iter().any(|name| name.eq_ignore_ascii_case(command.as_bytes())))
    }

    /// The port to connect to: the one for TLS, if it has one.
    pub fn client_port(&self) -> u16 {
        // An address of memcached can have a port of its own.
        let address = self.listen_addresses().into_iter().find(|address| !address.is_without_tls);
        let listen_port = address.and_then(|address| address.port);
        let tls_port = self.set.tls.and(self.setting(TLS_PORT)).and_then(Setting::port);
        listen_port.or(tls_port).unwrap_or_else(|| self.first_port())
    }

    /// Whether [`Self::client_port`] is a TLS port.
    pub fn client_uses_tls(&self) -> bool {
        if self.set.is_memcached() {
            return self.setting(ENABLE_SSL).is_some();
        }
        // A standalone server can have its TLS settings under `config`.
        self.set.tls.is_some() || (self.config.number(PORT) == Some(0) && self.only_socket().is_none())
    }
}
