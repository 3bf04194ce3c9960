//! Helpers for rules that compare an existing server with its container or unit.

use std::fmt;
use std::ops::Deref;
use std::path::PathBuf;

use cachewright_diagnostic::{Fact, Span, Spanned};
use cachewright_model::access::{
    Authentication, Reachability, authentication, is_non_empty, node_reachability,
};
use cachewright_model::runtime::{Mount, PortScope, PublishedPort, Runtime};
use cachewright_model::{Fleet, Host, NodeKind, Server, ServerConfig};
use cachewright_servers::names::{
    BIND, DAEMON, DAEMONIZE, DIR, LISTEN, MAXMEMORY, MEMORY_LIMIT, PORT, REPLICAOF, REQUIREPASS, TLS_PORT,
};
use cachewright_servers::value::Value;

use super::access::has_invalid_auth_settings;

/// A server without a spec, together with the container or systemd unit that runs it. It is displayed as its name in
/// backticks.
#[derive(Debug, Clone, Copy)]
pub(super) struct HostedServer<'m> {
    server: Server<'m>,
    pub(super) host: &'m Host,
    pub(super) runtime: &'m Runtime,
}

impl<'m> Deref for HostedServer<'m> {
    type Target = Server<'m>;

    fn deref(&self) -> &Server<'m> {
        &self.server
    }
}

/// The container or unit of the fleet's [`HostedServer`].
pub(super) fn hosted_runtime<'m>(fleet: &Fleet<'m>) -> Option<&'m Runtime> {
    Some(HostedServer::new(fleet)?.runtime)
}

/// The TCP ports on which a server accepts clients.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listeners {
    pub(super) plain: Option<u16>,
    pub(super) tls: Option<u16>,
}

impl Listeners {
    pub(super) fn contains(self, port: u16) -> bool {
        [self.plain, self.tls].contains(&Some(port))
    }
}

/// Completes "it listens on …".
impl fmt::Display for Listeners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.plain, self.tls) {
            (Some(plain), Some(tls)) => write!(f, "{plain}, and with TLS on {tls}"),
            (Some(plain), None) => write!(f, "{plain}"),
            (None, Some(tls)) => write!(f, "{tls} with TLS"),
            (None, None) => f.write_str("no TCP port"),
        }
    }
}

impl<'m> HostedServer<'m> {
    /// `None` unless the fleet is one server that is checked alone, with its container or unit.
    pub(super) fn new(fleet: &Fleet<'m>) -> Option<Self> {
        if !fleet.knowledge.known.has(Fact::Runtime) {
            return None;
        }
        let server = fleet.all().next()?;
        Some(HostedServer { server, host: fleet.host(server.host()), runtime: server.runtime()? })
    }

    /// `None` for memcached and sentinels.
    pub(super) fn redis(&self) -> Option<&'m ServerConfig> {
        self.set.is_server().then_some(self.config)
    }

    /// Whether a directive certainly has no line.
    pub(super) fn is_unset(&self, name: &str) -> bool {
        self.directives().is_some_and(|config| config.is_unset(name))
    }

    /// Where the user, and not the image, sets a directive or memcached option.
    pub(super) fn written_at(&self, name: &str) -> Option<Span> {
        let setting = if self.set.is_memcached() { self.option(name) } else { self.setting(name) };
        setting?.origin.span().filter(|span| !self.runtime.image.directives.contains(span))
    }

    /// The ports that the server listens on. `None` if they are unknown.
    pub(super) fn listeners(&self) -> Option<Listeners> {
        Some(match self.directives() {
            None => Listeners { plain: Some(self.only_tcp_port()?), tls: None },
            Some(config) => Listeners {
                plain: enabled_port(config.number(PORT)?),
                tls: enabled_port(config.number(TLS_PORT)?),
            },
        })
    }

    /// The `bind` or `listen` setting, if it only has loopback addresses.
    pub(super) fn loopback_bind(&self) -> Option<Span> {
        let (reach, span) = match self.directives() {
            Some(config) => (config.value(BIND).and(node_reachability(self.host, config)), config.span(BIND)),
            None => (self.memcached_reachability(self.host), self.written_at(LISTEN)),
        };
        if reach == Some(Reachability::Host) { span } else { None }
    }

    /// The most widely reachable of the ports that are forwarded to the server.
    pub(super) fn published_port(&self) -> Option<&'m PublishedPort> {
        let listeners = self.listeners()?;
        let forwarded =
            self.runtime.network.ports.iter().filter(|port| !port.is_udp && listeners.contains(port.target));
        // `max_by_key` returns the last of equal elements, and we want the first.
        forwarded.rev().max_by_key(|port| port.scope)
    }

    /// A published port that is not limited to a network of the user's choice.
    pub(super) fn public_port(&self) -> Option<&'m PublishedPort> {
        self.published_port().filter(|port| port.scope >= PortScope::AllInterfaces)
    }

    /// Whether clients have to log in. `None` if that is unknown.
    pub(super) fn requires_login(&self) -> Option<bool> {
        match self.kind() {
            NodeKind::Memcached => self.requires_authentication(),
            NodeKind::Server if has_invalid_auth_settings(self.set) => None,
            NodeKind::Server => match authentication(self.set, self.node) {
                Authentication::Required(_) => Some(true),
                Authentication::NotRequired => Some(false),
                Authentication::Unknown => None,
            },
            NodeKind::Sentinel
                if self.runtime.start.declares_default_user || self.config.is_unknown(&[REQUIREPASS]) =>
            {
                None
            }
            NodeKind::Sentinel => Some(self.setting(REQUIREPASS).is_some_and(is_non_empty)),
        }
    }

    pub(super) fn is_replica(&self) -> bool {
        matches!(self.redis().and_then(|config| config.value(REPLICAOF)), Some(Value::ReplicaOf(Some(_))))
    }

    /// The setting that makes it fork into the background.
    pub(super) fn daemonize_span(&self) -> Option<Span> {
        match self.directives() {
            Some(config) if config.bool_equals(DAEMONIZE, true) => config.span(DAEMONIZE),
            Some(_) => None,
            None => self.written_at(DAEMON),
        }
    }

    /// `maxmemory` or memcached's `-m` in bytes, if the user sets it.
    pub(super) fn max_memory(&self) -> Option<Spanned<u64>> {
        if self.set.is_memcached() {
            let (megabytes, span) = self.explicit_number(MEMORY_LIMIT)?;
            return Some(Spanned::new(u64::try_from(megabytes).ok()?.checked_mul(1 << 20)?, span));
        }
        let bytes = self.redis()?.bytes(MAXMEMORY).filter(|bytes| *bytes > 0)?;
        Some(Spanned::new(bytes, self.written_at(MAXMEMORY)?))
    }

    /// The absolute path of `dir`. `None` if it, or what is mounted there, is unknown.
    pub(super) fn data_dir(&self) -> Option<PathBuf> {
        if !self.runtime.has_known_mounts() {
            return None;
        }
        let config = self.redis()?;
        let dir = if self.is_unset(DIR) { "." } else { config.text(DIR)? };
        let path: PathBuf =
            self.runtime.files.working_dir.clone().unwrap_or_default().join(dir).components().collect();
        // `components` does not resolve `..`, so such a path cannot be compared with mount points.
        (path.has_root() && !dir.contains("..")).then_some(path)
    }

    pub(super) fn data_mount(&self) -> Option<&'m Mount> {
        self.runtime.mount_containing(&self.data_dir()?)
    }
}

impl fmt::Display for HostedServer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.set.name.value)
    }
}

/// `None` for port 0, which turns a listener off.
fn enabled_port(port: i128) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}
