//! What a server's configuration says about where it listens and which servers it connects to.

use cachewright_diagnostic::Spanned;
use cachewright_model::peers::{Address, ClusterKey, Endpoint};
use cachewright_model::{NodeKind, ServerConfig, Setting, SettingKey, UnknownScope};
use cachewright_servers::names::{
    ANNOUNCE_IP, BIND, CLUSTER_ENABLED, LISTEN, MONITOR, PORT, REPLICAOF, TLS_PORT,
};

use super::ExistingServer;
use crate::server::names::cluster_name;

impl ExistingServer {
    /// Where the server listens, and which servers it connects to, according to its `config`. The lines are taken as
    /// written, even if a file that could not be read may override them.
    pub fn endpoint(&self, config: &ServerConfig) -> Endpoint {
        let mut endpoint = Endpoint::new(self.declaration.clone(), config.kind, self.runtime.as_ref());
        endpoint.project = self.project;
        endpoint.addresses.clone_from(&self.addresses);
        if config.kind == NodeKind::Memcached {
            let listen = words(config, LISTEN);
            endpoint.bind = listen.iter().flat_map(|list| list.split(',')).map(str::to_owned).collect();
            return endpoint;
        }
        let bind = words(config, BIND);
        endpoint.bind = bind.iter().map(|address| address.trim_start_matches('-').to_owned()).collect();
        endpoint.ports = self.open_ports(config);
        if config.kind == NodeKind::Sentinel {
            add_sentinel_addresses(&mut endpoint, config);
            return endpoint;
        }
        endpoint.add_announced(config);
        if let Some(entry) = config.entry(&SettingKey::setting(&config.target, REPLICAOF))
            && let [host, port] = entry_words(entry).as_slice()
        {
            endpoint.replicaof = address(host, port, entry);
        }
        if let Some(primary) = self.live.as_ref().and_then(|live| live.actual_primary.clone()) {
            endpoint.replicaof = Some(Spanned::new(primary, self.declaration.span));
        }
        if config.boolean(CLUSTER_ENABLED) == Some(true) {
            let id = self.live.as_ref().and_then(|live| Some(live.cluster_id()?.to_owned()));
            endpoint.cluster = Some(ClusterKey { name: cluster_name(self), id });
        }
        endpoint
    }

    /// Whether it may have any settings and users besides those that were read.
    pub fn hides_settings(&self) -> bool {
        let mut scopes = self.unknowns.iter().map(|unknown| &unknown.scope);
        scopes.any(|scope| matches!(scope, UnknownScope::AnySetting | UnknownScope::AnyLine))
    }

    /// Whether something that could not be read may set this directive or option.
    pub fn may_set_unseen(&self, name: &str) -> bool {
        let mut scopes = self.unknowns.iter().map(|unknown| &unknown.scope);
        self.hides_settings()
            || scopes.any(|scope| matches!(scope, UnknownScope::Setting(other) if other == name))
    }

    /// The plain and TLS ports that the server listens on. `None` if they are unknown.
    fn open_ports(&self, config: &ServerConfig) -> Option<Vec<u16>> {
        // A running server has answered on its port.
        if self.live.is_none() && (self.may_set_unseen(PORT) || self.may_set_unseen(TLS_PORT)) {
            return None;
        }
        let default = if config.kind == NodeKind::Sentinel { 26379 } else { 6379 };
        let mut ports = Vec::new();
        for (name, default) in [(PORT, default), (TLS_PORT, 0)] {
            let port =
                config.setting(name).map_or(Some(default), |port| u16::try_from(port.number()?).ok())?;
            if port != 0 {
                ports.push(port);
            }
        }
        Some(ports)
    }
}

/// Adds the host that a sentinel announces, and the primaries that it monitors.
fn add_sentinel_addresses(endpoint: &mut Endpoint, config: &ServerConfig) {
    if let Some(announced) = config.entry(&SettingKey::sentinel(&config.target, ANNOUNCE_IP, None)) {
        endpoint.announced_hosts.extend(entry_words(announced).into_iter().next());
    }
    for (key, entry) in config.entries().filter(|(key, _)| key.name() == MONITOR) {
        if let Some(name) = key.primary()
            && let [host, port, _quorum] = entry_words(entry).as_slice()
        {
            endpoint.monitored.extend(address(host, port, entry).map(|primary| (name.to_owned(), primary)));
        }
    }
}

/// The words of a setting. Empty if no line sets it.
fn words(config: &ServerConfig, name: &str) -> Vec<String> {
    config.entry(&SettingKey::setting(&config.target, name)).map_or_default(entry_words)
}

/// The words of an entry. A single argument is split at its spaces, because a line that the server refuses still shows
/// what was meant, such as `--replicaof "main 6379"` before 7.0.
fn entry_words(entry: &Setting) -> Vec<String> {
    let mut words = entry.value.words();
    if let [only] = words.as_slice() {
        words = only.split_whitespace().map(str::to_owned).collect();
    }
    words
}

/// `None` for `replicaof no one`.
fn address(host: &str, port: &str, entry: &Setting) -> Option<Spanned<Address>> {
    Some(Spanned::new(Address { host: host.to_owned(), port: port.parse().ok()? }, entry.place()?))
}
