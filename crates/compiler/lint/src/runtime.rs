//! Helpers for rules that compare an existing server with its container or unit.

use std::fmt;
use std::path::PathBuf;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::access::{
    Authentication, Reachability, authentication, is_non_empty, node_reachability,
};
use cachewright_model::runtime::{Mount, PortScope, PublishedPort, Runtime};
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{
    BIND, DAEMON, DAEMONIZE, DIR, LISTEN, MAXMEMORY, MEMORY_LIMIT, PORT, REPLICAOF, REQUIREPASS, TLS_PORT,
};
use cachewright_servers::value::Value;

use super::access::has_invalid_auth_settings;
use super::memcached::MemcachedServer;

/// An existing server together with the container or systemd unit that runs it. A model with a [`Runtime`] has one
/// such server. It is displayed as its name in backticks.
#[derive(Debug, Clone, Copy)]
pub(super) struct HostedServer<'m> {
    pub(super) model: &'m Model,
    pub(super) runtime: &'m Runtime,
    pub(super) program: Program<'m>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Program<'m> {
    /// Redis or Valkey.
    Redis(EffectiveConfig<'m>),
    Sentinel(EffectiveConfig<'m>),
    Memcached(MemcachedServer<'m>),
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
    pub(super) fn new(model: &'m Model) -> Option<Self> {
        let runtime = model.runtime.as_ref()?;
        // The deployments of a sentinel's model are those that it monitors.
        let program = match (model.sentinel_sets().next(), model.servers().next()) {
            (Some(set), _) => Program::Sentinel(set.config_for(set.nodes.first()?)),
            (_, Some(deployment)) => Program::Redis(deployment.config_for(deployment.nodes.first()?)),
            _ => Program::Memcached(MemcachedServer::all(model).next()?),
        };
        Some(HostedServer { model, runtime, program })
    }

    /// `None` for memcached.
    pub(super) fn config(&self) -> Option<EffectiveConfig<'m>> {
        match self.program {
            Program::Redis(config) | Program::Sentinel(config) => Some(config),
            Program::Memcached(_) => None,
        }
    }

    /// `None` for memcached and sentinels.
    pub(super) fn redis(&self) -> Option<EffectiveConfig<'m>> {
        self.config().filter(|config| config.deployment.is_server())
    }

    /// Where the user, and not the image, sets a directive or memcached option.
    pub(super) fn written_at(&self, name: &str) -> Option<Span> {
        let span = match self.program {
            Program::Redis(config) | Program::Sentinel(config) => config.span(name),
            Program::Memcached(memcached) => memcached.option(name)?.origin.span(),
        };
        span.filter(|span| !self.runtime.image_directives.contains(span))
    }

    /// Whether a directive certainly has no line.
    pub(super) fn is_unset(&self, name: &str) -> bool {
        self.config()
            .is_some_and(|config| config.setting(name).is_none() && !config.deployment.has_invalid(&[name]))
    }

    /// The ports that the server listens on. `None` if they are unknown.
    pub(super) fn listeners(&self) -> Option<Listeners> {
        Some(match self.program {
            Program::Memcached(memcached) => Listeners { plain: Some(memcached.only_tcp_port()?), tls: None },
            Program::Redis(config) | Program::Sentinel(config) => Listeners {
                plain: enabled_port(config.number(PORT)?),
                tls: enabled_port(config.number(TLS_PORT)?),
            },
        })
    }

    /// The `bind` or `listen` setting, if it only has loopback addresses.
    pub(super) fn loopback_bind(&self) -> Option<Span> {
        match self.program {
            Program::Redis(config) | Program::Sentinel(config) => {
                config.value(BIND)?;
                let reach = node_reachability(self.model, &config.deployment.shared_settings, config.node)?;
                if reach == Reachability::Host { config.span(BIND) } else { None }
            }
            Program::Memcached(memcached) => {
                let reach = memcached.reachability(self.model)?;
                if reach == Reachability::Host { self.written_at(LISTEN) } else { None }
            }
        }
    }

    /// The most widely reachable of the ports that are forwarded to the server.
    pub(super) fn published_port(&self) -> Option<&'m PublishedPort> {
        let listeners = self.listeners()?;
        let forwarded =
            self.runtime.ports.iter().filter(|port| !port.is_udp && listeners.contains(port.target));
        // `max_by_key` returns the last of equal elements, and we want the first.
        forwarded.rev().max_by_key(|port| port.scope)
    }

    /// A published port that is not limited to a network of the user's choice.
    pub(super) fn public_port(&self) -> Option<&'m PublishedPort> {
        self.published_port().filter(|port| port.scope >= PortScope::AllInterfaces)
    }

    /// Whether clients have to log in. `None` if that is unknown.
    pub(super) fn requires_login(&self) -> Option<bool> {
        match self.program {
            Program::Memcached(memcached) => memcached.requires_authentication(),
            Program::Redis(config) => {
                if has_invalid_auth_settings(config.deployment) {
                    return None;
                }
                match authentication(config.deployment, config.node) {
                    Authentication::Required(_) => Some(true),
                    Authentication::NotRequired => Some(false),
                    Authentication::Unknown => None,
                }
            }
            Program::Sentinel(config) => {
                if self.runtime.declares_default_user || config.deployment.has_invalid(&[REQUIREPASS]) {
                    return None;
                }
                Some(config.setting(REQUIREPASS).is_some_and(is_non_empty))
            }
        }
    }

    pub(super) fn is_replica(&self) -> bool {
        matches!(self.redis().and_then(|config| config.value(REPLICAOF)), Some(Value::ReplicaOf(Some(_))))
    }

    /// The setting that makes it fork into the background.
    pub(super) fn daemonize_span(&self) -> Option<Span> {
        match self.config() {
            Some(config) if config.bool_equals(DAEMONIZE, true) => config.span(DAEMONIZE),
            Some(_) => None,
            None => self.written_at(DAEMON),
        }
    }

    /// `maxmemory` or memcached's `-m` in bytes, if the user sets it.
    pub(super) fn max_memory(&self) -> Option<Spanned<u64>> {
        if let Program::Memcached(memcached) = self.program {
            let (megabytes, span) = memcached.explicit_number(MEMORY_LIMIT)?;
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
            self.runtime.working_dir.clone().unwrap_or_default().join(dir).components().collect();
        // `components` does not resolve `..`, so such a path cannot be compared with mount points.
        (path.has_root() && !dir.contains("..")).then_some(path)
    }

    pub(super) fn data_mount(&self) -> Option<&'m Mount> {
        self.runtime.mount_containing(&self.data_dir()?)
    }
}

impl fmt::Display for HostedServer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.program {
            Program::Redis(config) | Program::Sentinel(config) => config.deployment.name.as_str(),
            Program::Memcached(memcached) => memcached.deployment_name(),
        };
        write!(f, "`{name}`")
    }
}

/// `None` for port 0, which turns a listener off.
fn enabled_port(port: i128) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}
