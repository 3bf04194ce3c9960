//! One server of an import: its configuration, its place among the others, and what must stay out of the spec.
//!
//! A setting or user is *withheld* if it must not be copied, for example because it is invalid or may be confidential.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use cachewright_diagnostic::{Provenance, Sources, Span};
use cachewright_live::Monitored;
use cachewright_model::peers::{Endpoint, Resolver};
use cachewright_model::runtime::PortScope;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::spec::{HostPort, Platform};
use cachewright_model::users::compare_users;
use cachewright_model::{ConfigValue, ServerConfig, ServerSet, SettingKey, User};
use cachewright_scan::existing::{
    ImportedSecrets, LineKey, Lowered, ReadLines, Refusal, Restriction, read_server, restrict,
};
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{
    DIR, KNOWN_REPLICA, KNOWN_SLAVE, LOADMODULE, MONITOR, PORT, REQUIREPASS, TLS_AUTH_CLIENTS,
    TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLUSTER, TLS_KEY_FILE, TLS_KEY_FILE_PASS, TLS_PORT,
    TLS_REPLICATION,
};
use cachewright_servers::value::Value;

use super::modules::module_image;
use super::values::{lines_value, setting_value};
use crate::LineOutcome;

/// A server, sentinel or memcached of the input.
#[derive(Debug)]
pub(crate) struct ImportedInstance<'s> {
    pub server: &'s ExistingServer,
    /// Its engine, version and build.
    pub target: Target,
    /// Where it listens, and which servers it connects to.
    pub endpoint: Endpoint,
    /// Where the spec runs it.
    pub platform: Platform,
    /// The address of its host. `None` if the input neither states nor suggests one.
    pub address: Option<String>,
    pub port: u16,
    /// What the spec is written from, and what it must reproduce.
    pub config: ServerConfig,
    /// The input lines that decide each setting and user, and the lines that have no effect.
    pub lines: ReadLines,
    /// The server as `check` sees it. Its users have references in place of their passwords.
    pub set: ServerSet,
    /// The image that loads modules for it.
    pub(super) module_image: Option<String>,
    /// What must not be copied into the spec, and why.
    pub withheld: BTreeMap<LineKey, LineOutcome>,
    /// Host and master names that identify servers, but must not be written into the spec.
    pub(super) withheld_words: BTreeSet<String>,
}

/// A sentinel's configuration and state for one primary.
#[derive(Debug)]
pub(super) struct MonitoredPrimary {
    /// How many sentinels must agree that it is down.
    pub quorum: Option<i64>,
    /// The replicas that Sentinel found.
    pub replicas: Vec<(String, u16)>,
    /// Per-primary settings, such as `down-after-milliseconds`.
    pub settings: RawTable,
}

/// The master name that is assumed for a sentinel whose configuration could not be read completely.
const USUAL_MASTER_NAME: &str = "mymaster";

impl<'s> ImportedInstance<'s> {
    /// Parses the server's configuration, and adds its passwords to `secrets`.
    pub(crate) fn read(
        server: &'s ExistingServer,
        target: Target,
        sources: &Sources,
        secrets: &mut ImportedSecrets,
    ) -> Self {
        secrets.begin_server(server);
        let lowered = read_server(server, server.kind, &target, sources, secrets);
        let mut config = lowered.config();
        let Lowered { mut set, lines, .. } = lowered;
        let mut endpoint = server.endpoint(&config);
        if server.kind == ConfigKind::Sentinel && endpoint.monitored.is_empty() {
            // The sentinel has no readable `sentinel monitor`, but may still be matched with the server in its pod.
            let named = config.entries().find_map(|(key, _)| key.primary().map(str::to_owned));
            let usual = (!server.unknowns.is_empty()).then_some(USUAL_MASTER_NAME);
            endpoint.unlocated_primary = named.or(usual.map(str::to_owned));
        }
        let withheld = withheld(&lines, &restrict(&mut config, &lines, sources));
        // A line may have the hash of a password that the input also shows in plain text. The variable holds the plain one.
        for password in Arc::make_mut(&mut set.users).iter_mut().flat_map(|user| &mut user.passwords) {
            if let Some(reference) = &mut password.reference
                && secrets.is_unhashed(&reference.secret)
            {
                reference.hashed = false;
            }
        }
        ImportedInstance {
            address: endpoint.own_host().map(str::to_owned),
            endpoint,
            platform: Platform::default(),
            port: port(&config),
            set,
            module_image: module_image(server, sources),
            withheld_words: withheld_words(server, sources),
            server,
            target,
            config,
            lines,
            withheld,
        }
    }

    pub(crate) fn is_withheld(&self, key: &SettingKey) -> bool {
        self.withheld.contains_key(&LineKey::Setting(key.clone()))
    }

    /// The last value of a directive or option, if a line sets it and the spec may have it.
    pub(crate) fn value(&self, name: &str) -> Option<&Value> {
        let key = SettingKey::setting(&self.target, name);
        if self.is_withheld(&key) { None } else { self.config.entry(&key)?.value.lines().last() }
    }

    /// A setting as the spec would have it, with the span of its line. `None` if no line sets it, or if it is withheld.
    pub(crate) fn spec_value(&self, key: &SettingKey) -> Option<RawNode> {
        if self.is_withheld(key) {
            return None;
        }
        let entry = self.config.entry(key)?;
        let lines = self.lines.deciding.get(&LineKey::Setting(key.clone()));
        let value = match lines.and_then(|lines| lines.suspect_words.as_ref()) {
            // A suspicious value is copied as it is written, so that `check` finds the same mistake in the spec.
            Some(words) => lines_value(&self.target, key, words),
            None => setting_value(&self.target, key, &entry.value)?,
        };
        Some(RawNode { value, span: entry.place().unwrap_or_default() })
    }

    /// The users that the spec may have. Empty if it declares none.
    pub(crate) fn users(&self) -> impl Iterator<Item = &User> {
        let users = self.set.users.iter();
        users.filter(|user| !self.withheld.contains_key(&LineKey::User(user.name.value.clone())))
    }

    /// Whether a line that we understand sets the setting or user.
    pub(crate) fn has(&self, key: &LineKey) -> bool {
        match key {
            LineKey::Setting(key) => {
                self.config.entry(key).is_some_and(|entry| !matches!(entry.value, ConfigValue::Unknown(_)))
            }
            LineKey::User(_) => self.lines.deciding.contains_key(key),
        }
    }

    /// Whether the setting or user has the same effect on another server.
    pub(crate) fn agrees_with(&self, other: &ServerConfig, key: &LineKey) -> bool {
        match key {
            // The spec also has lines for the modules that the image loads, and its own order.
            LineKey::Setting(key) if key.name() == LOADMODULE => {
                let differences = cachewright_model::compare_modules(&self.config, other);
                differences.iter().all(|module| module.old.as_ref().is_none_or(|old| old.is_bundled))
            }
            LineKey::Setting(key) => other.difference(&self.config, key).is_none(),
            LineKey::User(name) => compare_users(&self.config.users.only(name), &other.users.only(name))
                .iter()
                .all(|difference| difference.name() != Some(name.as_str())),
        }
    }

    /// This sentinel's configuration and state for the primary with this master name.
    pub(super) fn monitor(&self, name: &str) -> MonitoredPrimary {
        let mut settings = RawTable::default();
        let mut quorum = None;
        for (key, entry) in self.config.entries().filter(|(key, _)| key.primary() == Some(name)) {
            if key.name() == MONITOR {
                // The words are `HOST PORT QUORUM`.
                quorum = entry.value.words().get(2).and_then(|quorum| quorum.parse().ok());
            } else if let Some(RawNode { value, span }) = self.spec_value(&key) {
                settings.set(key.name_in(&self.target), value, span);
            }
        }
        MonitoredPrimary { quorum, replicas: self.known_replicas(name), settings }
    }

    /// The host and port of each replica that this sentinel has discovered. That is state, so it is not in `config`.
    fn known_replicas(&self, primary: &str) -> Vec<(String, u16)> {
        if let Some(live) = &self.server.live {
            let replicas = live.observed.monitor(primary).into_iter().flat_map(Monitored::replicas);
            return replicas.map(|replica| (replica.host.clone(), replica.port)).collect();
        }
        let lines =
            [KNOWN_REPLICA, KNOWN_SLAVE].into_iter().flat_map(|name| self.server.sentinel_lines(name));
        let replicas = lines.filter_map(|(_, args)| match args {
            [name, host, port] if name.to_string_lossy() == primary => {
                Some((host.to_string_lossy().into_owned(), port.to_string_lossy().parse().ok()?))
            }
            _ => None,
        });
        replicas.collect()
    }

    /// The spec's `tls` table. `None` if TLS is off, or the certificate or key is missing. `has_peers` says that
    /// the server replicates or is a sentinel, so that the table needs `replication`.
    pub(super) fn tls(&self, has_peers: bool) -> Option<RawTable> {
        const KEYS: [(&str, &str); 6] = [
            (TLS_CERT_FILE, "cert-file"),
            (TLS_KEY_FILE, "key-file"),
            (TLS_KEY_FILE_PASS, "key-file-password"),
            (TLS_CA_CERT_FILE, "ca-cert-file"),
            (TLS_CA_CERT_DIR, "ca-cert-dir"),
            (TLS_AUTH_CLIENTS, "auth-clients"),
        ];
        let number = |name| i64::try_from(self.value(name)?.as_number()?).ok();
        let tls_port = number(TLS_PORT).filter(|port| *port != 0)?;
        let mut tls = RawTable::default();
        for (name, key) in KEYS {
            let Some(node) = self.spec_value(&SettingKey::setting(&self.target, name)) else { continue };
            let value = match (name, self.value(name)) {
                (TLS_AUTH_CLIENTS, Some(Value::Enum("yes"))) => RawValue::Text("required".to_owned()),
                _ => node.value,
            };
            if value != RawValue::Text(String::new()) {
                tls.set(key, value, Span::default());
            }
        }
        // `tls.port` means TLS beside the plain port. Without it, the deployment's port is TLS only.
        if number(PORT) != Some(0) {
            tls.set("port", RawValue::Integer(tls_port), Span::default());
        }
        let is_on = |name| self.value(name) == Some(&Value::Bool(true));
        if has_peers {
            tls.set("replication", RawValue::Bool(is_on(TLS_REPLICATION)), Span::default());
        }
        if self.endpoint.cluster.is_some() {
            tls.set("cluster-bus", RawValue::Bool(is_on(TLS_CLUSTER)), Span::default());
        }
        let complete = tls.get("cert-file").is_some() && tls.get("key-file").is_some();
        complete.then_some(tls)
    }

    /// Whether its `dir` is the directory where it is started, as in the stock redis.conf.
    pub(crate) fn has_default_dir(&self) -> bool {
        self.value(DIR).is_some_and(|dir| Path::new(&dir.to_string()) == Path::new("."))
    }

    /// Its data directory, if a line has it as an absolute path.
    pub(crate) fn data_dir(&self) -> Option<String> {
        self.value(DIR).map(Value::to_string).filter(|dir| dir.starts_with('/'))
    }

    /// The host port at which the container is published on all addresses, or else on loopback.
    pub(super) fn published_port(&self) -> Option<HostPort> {
        let runtime = self.server.runtime.as_ref()?;
        if !self.platform.is_one_machine() || self.server.kind == ConfigKind::Sentinel {
            return None;
        }
        let find = |scope| {
            runtime
                .network
                .ports
                .iter()
                .find(|port| !port.is_udp && port.scope == scope && port.target == self.port)
        };
        let port = find(PortScope::AllInterfaces).or_else(|| find(PortScope::Loopback))?;
        // Docker may choose the number, but a spec has to name one.
        Some(HostPort {
            number: port.published.unwrap_or(port.target),
            is_loopback: port.scope == PortScope::Loopback,
        })
    }

    /// The `auth-pass` of this running sentinel, which sentinels do not report. If the sentinel reaches a primary whose
    /// only login is `requirepass`, it must be sending that password.
    pub(super) fn proven_password(&self, name: &str, primary: &ImportedInstance<'_>) -> Option<RawNode> {
        let monitored = self.server.live.as_ref()?.observed.monitor(name)?;
        // A primary that answers `PING` with `NOAUTH` counts as down (`sentinelPingReplyCallback` in sentinel.c).
        if !monitored.primary.is_reachable() || !primary.set.users.is_empty() {
            return None;
        }
        let key = SettingKey::setting(&primary.target, REQUIREPASS);
        // Only a secret reference, which is a table, is a password.
        primary.spec_value(&key).filter(|password| matches!(password.value, RawValue::Table(_)))
    }

    /// Whether this sentinel may use a password that we do not know. False only if all of its primaries were read, and
    /// each needs no login or has a [proven password](Self::proven_password).
    pub(crate) fn may_need_login(&self, instances: &[ImportedInstance<'_>], resolver: &Resolver) -> bool {
        self.endpoint.monitored.iter().any(|(name, address)| {
            let Some(index) = resolver.resolve(&self.endpoint, address) else { return true };
            let primary = &instances[index];
            let has_login = primary.config.in_effect(REQUIREPASS).value != ConfigValue::Unset
                || !primary.set.users.is_empty();
            has_login && self.proven_password(name, primary).is_none()
        })
    }

    /// Whether the variable `name` may come from an env file or from a whole Secret. Another server can then have a
    /// different value under the same name.
    pub(crate) fn has_unidentified_source(&self, name: &str) -> bool {
        let env = &self.server.env;
        let placeholder = format!("${{{name}}}");
        let is_pod = self.server.runtime.iter().any(|runtime| runtime.placement.workload.is_some());
        env.unread_source.is_some() || (is_pod && env.names_with_value(&placeholder).count() == 0)
    }
}

/// The port that identifies the server. `port 0` disables plain TCP, and the TLS port is then used instead.
fn port(config: &ServerConfig) -> u16 {
    let setting = if config.number_as::<u16>(PORT) == Some(0) { TLS_PORT } else { PORT };
    open_port(config, setting)
        .or_else(|| {
            let defaults = ServerConfig::new(config.kind, config.target);
            open_port(&defaults, PORT)
        })
        .unwrap_or(6379)
}

fn open_port(config: &ServerConfig, setting: &str) -> Option<u16> {
    config.number_as::<u16>(setting).filter(|port| *port != 0)
}

/// The settings and users that must not be copied into the spec, each with the reason.
fn withheld(
    lines: &ReadLines,
    restrictions: &BTreeMap<LineKey, Restriction>,
) -> BTreeMap<LineKey, LineOutcome> {
    let mut withheld = BTreeMap::new();
    for (key, lines) in &lines.deciding {
        let outcome = match (restrictions.get(key), lines.refusal) {
            // This comes before a refusal: the server would reject the placeholder, but the real value may be valid.
            (Some(Restriction::Unreadable), _) => LineOutcome::Unreadable,
            (Some(Restriction::MayBeSecret), _) => LineOutcome::MayBeSecret,
            (_, Some(Refusal::Name)) => LineOutcome::Unknown,
            (_, Some(Refusal::Value)) => LineOutcome::Rejected,
            (Some(Restriction::Confidential), None) => LineOutcome::Confidential,
            (None, None) => continue,
        };
        withheld.insert(key.clone(), outcome);
    }
    withheld
}

/// The words of its lines that are confidential or unknown.
fn withheld_words(server: &ExistingServer, sources: &Sources) -> BTreeSet<String> {
    let args = server.lines().flat_map(|(source, line)| line.args.iter().map(move |arg| (source, arg)));
    let restricted = args.filter(|(source, arg)| {
        sources.mapped(Sources::span(*source, arg.span.range())).provenance() >= Provenance::Confidential
    });
    restricted.map(|(_, arg)| arg.to_string_lossy().into_owned()).collect()
}
