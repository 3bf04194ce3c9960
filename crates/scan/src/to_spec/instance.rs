//! Extracts a server's address, role and settings from its files.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Provenance, Sources, Span};
use cachewright_model::peers::{Endpoint, Resolver};
use cachewright_model::runtime::{PortScope, PublishedPort};
use cachewright_model::spec::Platform;
use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_servers::catalog::Target;

use super::secrets::ImportedSecrets;
use super::sentinel::{MonitoredPrimary, read_sentinel};
use super::server::{ServerTables, read_server};
use super::tables::as_text;
use super::{ConfigKind, ExistingServer, memcached, source_span};

#[derive(Debug)]
pub(crate) struct ImportedInstance<'s> {
    pub server: &'s ExistingServer,
    pub target: Target,
    pub endpoint: Endpoint,
    /// Where the spec runs it.
    pub platform: Platform,
    /// The address of its host. `None` if the input neither states nor suggests one.
    pub address: Option<String>,
    pub(super) port: u16,
    pub config: RawTable,
    pub users: RawTable,
    pub(super) monitored: BTreeMap<String, MonitoredPrimary>,
    /// Host and master names that identify servers, but must not be written into the spec.
    pub(super) withheld_words: BTreeSet<String>,
}

const USUAL_MASTER_NAME: &str = "mymaster";

impl<'s> ImportedInstance<'s> {
    pub(crate) fn read(server: &'s ExistingServer, target: Target, secrets: &mut ImportedSecrets) -> Self {
        secrets.begin_server(server);
        let lines: Vec<_> = server.lines().collect();
        let ServerTables { mut config, users } = if server.kind == ConfigKind::Memcached {
            let (config, _) = memcached::read_options(server.start_span().source, server.text());
            ServerTables { config, users: RawTable::default() }
        } else {
            read_server(server, &target, secrets)
        };
        let mut monitored = match server.kind {
            ConfigKind::Sentinel => read_sentinel(&lines, &target, &mut config, secrets),
            _ => BTreeMap::new(),
        };
        if server.kind == ConfigKind::Sentinel && monitored.is_empty() && !server.unknowns.is_empty() {
            // It may still be matched with the server in its pod.
            monitored.insert(USUAL_MASTER_NAME.to_owned(), MonitoredPrimary::default());
        }
        let text = |names: &[&str]| names.iter().find_map(|name| as_text(&config.get(name)?.value));
        let mut endpoint = server.endpoint();
        if endpoint.monitored.is_empty() {
            endpoint.unlocated_primary = monitored.keys().next().cloned();
        }
        let default_port = match server.kind {
            ConfigKind::Sentinel => 26379,
            ConfigKind::Memcached => 11211,
            ConfigKind::Server | ConfigKind::Acl => 6379,
        };
        // `port 0` disables plain TCP, so use the TLS port.
        let number = |name| text(&[name]).and_then(|port| port.parse::<u16>().ok());
        let port = match number("port") {
            Some(0) => number("tls-port").filter(|port| *port != 0),
            port => port,
        };
        ImportedInstance {
            address: endpoint.own_host().map(str::to_owned),
            endpoint,
            platform: Platform::default(),
            port: port.unwrap_or(default_port),
            server,
            target,
            config,
            users,
            monitored,
            withheld_words: BTreeSet::new(),
        }
    }

    /// Keeps the settings and users on these lines out of the spec, and any name that is confidential or unknown.
    pub(crate) fn withhold(&mut self, lines: &[Span], sources: &Sources) {
        let is_withheld = |span: Span| {
            lines
                .iter()
                .any(|line| line.source == span.source && line.start < span.end && span.start < line.end)
        };
        let per_primary = self.monitored.values_mut().map(|monitored| &mut monitored.settings);
        for table in per_primary.chain([&mut self.config, &mut self.users]) {
            table.entries.retain(|_, entry| !is_withheld(entry.value.span));
        }
        for (source, line) in self.server.lines() {
            let restricted = line.args.iter().filter(|arg| {
                sources.mapped(source_span(source, arg.span)).provenance() >= Provenance::Confidential
            });
            self.withheld_words.extend(restricted.map(|arg| arg.to_string_lossy().into_owned()));
        }
    }

    /// The spec's `tls` table. `None` if TLS is off, or the certificate or key is missing.
    pub(super) fn tls(&self, has_peers: bool) -> Option<RawTable> {
        const KEYS: [(&str, &str); 6] = [
            ("tls-cert-file", "cert-file"),
            ("tls-key-file", "key-file"),
            ("tls-key-file-pass", "key-file-password"),
            ("tls-ca-cert-file", "ca-cert-file"),
            ("tls-ca-cert-dir", "ca-cert-dir"),
            ("tls-auth-clients", "auth-clients"),
        ];
        let number = |name| as_text(&self.config.get(name)?.value)?.parse::<i64>().ok();
        let tls_port = number("tls-port").filter(|port| *port != 0)?;
        let mut tls = RawTable::default();
        for (name, key) in KEYS {
            let Some(node) = self.config.get(name) else { continue };
            let value = match (&node.value, name) {
                (RawValue::Text(word), "tls-auth-clients") if word == "yes" => {
                    RawValue::Text("required".to_owned())
                }
                (value, _) => value.clone(),
            };
            if value != RawValue::Text(String::new()) {
                tls.set(key, value, Span::default());
            }
        }
        if number("port") != Some(0) {
            tls.set("port", RawValue::Integer(tls_port), Span::default());
        }
        let is_on =
            |name| matches!(self.config.get(name).map(|node| &node.value), Some(RawValue::Bool(true)));
        if has_peers {
            tls.set("replication", RawValue::Bool(is_on("tls-replication")), Span::default());
        }
        if self.endpoint.cluster.is_some() {
            tls.set("cluster-bus", RawValue::Bool(is_on("tls-cluster")), Span::default());
        }
        let complete = tls.get("cert-file").is_some() && tls.get("key-file").is_some();
        complete.then_some(tls)
    }

    /// The value under the first of these names that is set.
    pub(crate) fn text_setting(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| as_text(&self.config.get(name)?.value))
    }

    /// The port under which its machine publishes it on all addresses, which is the only way that a spec has.
    pub(super) fn published_port(&self) -> Option<u16> {
        let runtime = self.server.runtime.as_ref()?;
        if !self.platform.is_one_machine() || self.server.kind == ConfigKind::Sentinel {
            return None;
        }
        let is_public = |port: &&PublishedPort| !port.is_udp && port.scope == PortScope::AllInterfaces;
        let port = runtime.ports.iter().filter(is_public).find(|port| port.target == self.port)?;
        // Docker may choose the number, but a spec has to name one.
        Some(port.published.unwrap_or(port.target))
    }

    /// False only if all of its primaries were read, and have no password or users.
    pub(crate) fn may_need_login(&self, instances: &[ImportedInstance<'_>], resolver: &Resolver) -> bool {
        self.endpoint.primaries().any(|address| {
            resolver.resolve(&self.endpoint, address).map(|index| &instances[index]).is_none_or(|primary| {
                primary.config.get("requirepass").is_some() || !primary.users.entries.is_empty()
            })
        })
    }

    /// Whether the placeholder `name` may come from a file or a whole Secret, so that its name does not identify it.
    pub(crate) fn has_unidentified_source(&self, name: &str) -> bool {
        let (env, placeholder) = (&self.server.env, format!("${{{name}}}"));
        let is_pod = self.server.runtime.iter().any(|runtime| runtime.workload.is_some());
        env.unread_source.is_some() || (is_pod && env.names_with_value(&placeholder).count() == 0)
    }
}
