//! Extracts a server's address, role and settings from its files.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cachewright_diagnostic::{Provenance, Sources, Span};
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
    /// `None` if the files neither announce nor bind a specific address.
    pub(super) address: Option<String>,
    pub(super) port: u16,
    /// Host and port of its primary.
    pub(super) replica_of: Option<(String, u16)>,
    pub(super) in_cluster: bool,
    pub config: RawTable,
    pub users: RawTable,
    pub(super) monitored: BTreeMap<String, MonitoredPrimary>,
    /// Host and master names that identify servers, but must not be written into the spec.
    pub(super) withheld_words: BTreeSet<String>,
}

const USUAL_MASTER_NAME: &str = "mymaster";

const ANNOUNCE_SETTINGS: [&str; 4] =
    ["replica-announce-ip", "slave-announce-ip", "cluster-announce-ip", "announce-ip"];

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
        let bind_address = text(&["bind", "listen"]).and_then(|bind| {
            let is_routable = |address: &&str| {
                address.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback() && !ip.is_unspecified())
            };
            bind.split([' ', ','])
                .map(|address| address.trim_start_matches('-'))
                .find(is_routable)
                .map(str::to_owned)
        });
        let replica_of = text(&["replicaof", "slaveof"]).and_then(|primary| {
            let (host, port) = primary.split_once(' ')?;
            Some((host.to_owned(), port.trim().parse().ok()?))
        });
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
            address: server
                .address()
                .map(str::to_owned)
                .or_else(|| text(&ANNOUNCE_SETTINGS))
                .filter(|address| !address.is_empty())
                .or(bind_address),
            port: port.unwrap_or(default_port),
            replica_of,
            in_cluster: text(&["cluster-enabled"]).as_deref() == Some("yes"),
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
        if self.in_cluster {
            tls.set("cluster-bus", RawValue::Bool(is_on("tls-cluster")), Span::default());
        }
        let complete = tls.get("cert-file").is_some() && tls.get("key-file").is_some();
        complete.then_some(tls)
    }

    /// The value under the first of these names that is set.
    pub(crate) fn text_setting(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| as_text(&self.config.get(name)?.value))
    }

    pub(super) fn port_setting(&self, names: &[&str]) -> Option<u16> {
        self.text_setting(names)?.parse().ok()
    }

    pub(super) fn announced_address(&self) -> Option<String> {
        self.text_setting(&ANNOUNCE_SETTINGS)
    }

    /// Whether it is a Redis or Valkey server, rather than a sentinel or memcached.
    pub(super) fn is_data_server(&self) -> bool {
        matches!(self.server.kind, ConfigKind::Server | ConfigKind::Acl)
    }

    pub(super) fn is_in_pod(&self) -> bool {
        self.server.runtime.as_ref().is_some_and(|runtime| runtime.platform.has_pods())
    }

    pub(super) fn is_container(&self) -> bool {
        self.server.runtime.as_ref().is_some_and(|runtime| runtime.is_container() && !runtime.is_image_only)
    }

    /// Whether the placeholder `name` may come from a file or a whole Secret, so that its name does not identify it.
    pub(crate) fn has_unidentified_source(&self, name: &str) -> bool {
        let (env, placeholder) = (&self.server.env, format!("${{{name}}}"));
        let is_pod = self.server.runtime.iter().any(|runtime| runtime.workload.is_some());
        env.unread_source.is_some() || (is_pod && env.names_with_value(&placeholder).count() == 0)
    }

    /// Whether both are pods or containers from one template.
    pub(super) fn is_copy_of(&self, other: &ImportedInstance<'_>) -> bool {
        self.is_container()
            && (self.server.kind, self.port) == (other.server.kind, other.port)
            && self.server.declaration == other.server.declaration
    }
}
