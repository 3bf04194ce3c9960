//! Leads from a setting that cachewright derives to the spec's own key for it.
//!
//! People write `port` or `masterauth` under `config`, as in redis.conf. Lowering reports that, and this module then gives
//! the error its help and its fix. Both keep the user's value: only removing the line could open a port, or drop a
//! password. This file says which keys express a setting, and `rewrite.rs` how to write them.

mod rewrite;

use std::collections::HashMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources, Span, Tag};
use cachewright_servers::names::{
    AUTH_PASS, AUTH_USER, CLUSTER_ENABLED, DIR, LOADMODULE, MASTERAUTH, MASTERUSER, MONITOR, PORT,
    PRIMARYAUTH, PRIMARYUSER, REPLICAOF, REQUIREPASS, SLAVEOF, TLS_AUTH_CLIENTS, TLS_CA_CERT_DIR,
    TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLUSTER, TLS_KEY_FILE, TLS_KEY_FILE_PASS, TLS_PORT, TLS_REPLICATION,
};

use self::rewrite::{Rewrite, Table};
use crate::peers::Address;
use crate::spec::raw::{RawEntry, RawTable, RawValue};
use crate::spec::{CLOSED_PORT_HELP, DeploymentSpec, HostEntry, Layers, Spec, TlsSpec, TopologyKind};

/// The TLS settings besides the port, with their keys in the `tls` table.
const TLS_KEYS: [(&str, &str); 8] = [
    (TLS_CERT_FILE, "tls.cert-file"),
    (TLS_KEY_FILE, "tls.key-file"),
    (TLS_KEY_FILE_PASS, "tls.key-file-password"),
    (TLS_CA_CERT_FILE, "tls.ca-cert-file"),
    (TLS_CA_CERT_DIR, "tls.ca-cert-dir"),
    (TLS_AUTH_CLIENTS, "tls.auth-clients"),
    (TLS_REPLICATION, "tls.replication"),
    (TLS_CLUSTER, "tls.cluster-bus"),
];

/// Adds help and fixes to the errors at derived settings. `spec` has its defaults and platforms filled in.
pub(super) fn advise(spec: &Spec, layers: &Layers, diagnostics: &mut Diagnostics) {
    let mut by_key: HashMap<Span, Vec<&mut Diagnostic>> = HashMap::new();
    for diagnostic in diagnostics.iter_mut().filter(|diagnostic| diagnostic.rule.has_tag(Tag::WrongTable)) {
        if let Some(span) = diagnostic.span() {
            by_key.entry(span).or_default().push(diagnostic);
        }
    }
    if by_key.is_empty() {
        return;
    }
    let mut records = Vec::new();
    records.extend(spec.redis.iter().map(|(name, record)| ("redis", name, record.value.clone())));
    records.extend(spec.valkey.iter().map(|(name, record)| ("valkey", name, record.value.clone())));
    records
        .extend(spec.sentinels.iter().map(|(name, record)| ("sentinels", name, record.value.clone().into())));
    records
        .extend(spec.memcached.iter().map(|(name, record)| ("memcached", name, record.value.clone().into())));

    for (section, name, record) in &records {
        let Some(table) = Table::find(layers, section, name) else { continue };
        for (place, settings) in places(table.raw, record, &layers.root) {
            let written = Written { spec, layers, sources: &layers.sources, table, record, place, settings };
            for (name, entry) in &settings.entries {
                for diagnostic in by_key.get_mut(&entry.key_span).into_iter().flatten() {
                    written.advise(name, entry, diagnostic);
                }
            }
        }
    }
}

/// Where a setting of a deployment is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place<'a> {
    /// Under `config` or `sentinel`.
    Config,
    /// Among the deployment's own keys.
    Deployment,
    /// Under `config` of the node with this name.
    Node(&'a str),
    Profile,
}

/// The tables that may have settings for a deployment.
fn places<'a>(
    deployment: &'a RawTable,
    record: &DeploymentSpec,
    root: &'a RawTable,
) -> Vec<(Place<'a>, &'a RawTable)> {
    let mut all = vec![(Place::Deployment, deployment)];
    for key in ["config", "sentinel"] {
        all.extend(deployment.table(key).map(|settings| (Place::Config, settings)));
    }
    if let Some(nodes) = deployment.table("nodes") {
        for name in nodes.entries.keys() {
            all.extend(
                nodes
                    .table(name)
                    .and_then(|node| node.table("config"))
                    .map(|settings| (Place::Node(name), settings)),
            );
        }
    }
    for name in record.profiles.iter().flat_map(|names| &names.value) {
        let settings = root.table("profiles").and_then(|profiles| profiles.table(name)?.table("config"));
        all.extend(settings.map(|settings| (Place::Profile, settings)));
    }
    all
}

enum Advice<'a> {
    Rewrite(Rewrite<'a>),
    /// No key expresses the value, so it needs `{ override = … }`.
    Override,
    /// What to do, where that takes a decision.
    Text(String),
}

/// One table of settings, and the deployment that it belongs to.
struct Written<'a> {
    spec: &'a Spec,
    layers: &'a Layers,
    sources: &'a Sources,
    table: Table<'a>,
    record: &'a DeploymentSpec,
    place: Place<'a>,
    settings: &'a RawTable,
}

impl<'a> Written<'a> {
    fn advise(&self, name: &str, entry: &'a RawEntry, diagnostic: &mut Diagnostic) {
        let name = name.to_ascii_lowercase();
        let is_derived = diagnostic.rule.has_tag(Tag::Derived);
        let advice = match (name.as_str(), self.place) {
            (AUTH_PASS | AUTH_USER, Place::Config | Place::Deployment) => self.sentinel_login(&name, entry),
            // Under `config`, these are right as they are.
            (REQUIREPASS, Place::Deployment) => None,
            (_, Place::Deployment) => self.for_deployment(&name, entry),
            _ if !is_derived => None,
            (_, Place::Node(node)) => self.for_node(node, &name, entry),
            _ => self.for_deployment(&name, entry),
        };
        // An error with a second place is a conflict with a derived value. The others have no way to force a value.
        let is_conflict = is_derived && !diagnostic.related.is_empty();
        match advice {
            Some(Advice::Rewrite(rewrite)) => {
                rewrite.add_to(diagnostic);
                // Other deployments may use the profile.
                if self.place == Place::Profile {
                    diagnostic.fix = None;
                }
            }
            Some(Advice::Text(text)) => {
                diagnostic.help = vec![text.into()];
                diagnostic.fix = None;
            }
            Some(Advice::Override) if is_conflict => {
                rewrite::add_override(&name, entry, self.sources, diagnostic);
            }
            None if name == PORT && port(entry) == Some(0) => diagnostic.help = vec![CLOSED_PORT_HELP.into()],
            Some(Advice::Override) | None => {}
        }
    }

    /// `None` if the value is invalid or confidential, so that the error keeps its own help.
    fn for_deployment(&self, name: &str, entry: &'a RawEntry) -> Option<Advice<'a>> {
        let is_server = matches!(self.table.section, "redis" | "valkey");
        match name {
            PORT | TLS_PORT => self.ports_and_tls(),
            _ if TLS_KEYS.iter().any(|(setting, _)| *setting == name) => self.ports_and_tls(),
            DIR if self.has_hosts() => self.moved(name, entry, "data-dir"),
            DIR => Some(Advice::Text("remove the line: a container keeps its data in its volume".to_owned())),
            MASTERAUTH | PRIMARYAUTH | REQUIREPASS if is_server => {
                self.moved(name, entry, "replication.password")
            }
            MASTERUSER | PRIMARYUSER if is_server => self.moved(name, entry, "replication.user"),
            CLUSTER_ENABLED | REPLICAOF | SLAVEOF | LOADMODULE | MONITOR => {
                self.structure(name, entry).map(Advice::Text)
            }
            _ => Some(Advice::Override),
        }
    }

    fn for_node(&self, node: &'a str, name: &str, entry: &'a RawEntry) -> Option<Advice<'a>> {
        let key = match name {
            PORT if port(entry)? != 0 && self.record.tls.is_none() && self.record.shards.is_none() => "port",
            DIR if self.has_hosts() => "data-dir",
            // All nodes of a deployment use TLS in the same way, and have one topology.
            PORT | TLS_PORT | TLS_CLUSTER | TLS_REPLICATION | DIR => return None,
            CLUSTER_ENABLED | REPLICAOF | SLAVEOF | LOADMODULE => {
                return self.structure(name, entry).map(Advice::Text);
            }
            _ => return Some(Advice::Override),
        };
        let mut rewrite = Rewrite::new(self.table, self.sources);
        rewrite.move_value(name, entry, vec!["nodes", node, key])?;
        Some(Advice::Rewrite(rewrite))
    }

    fn setting(&self, name: &str) -> Option<&'a RawEntry> {
        self.settings
            .entries
            .iter()
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, entry)| &**entry)
    }

    fn has_hosts(&self) -> bool {
        self.record.platform.is_none_or(|platform| platform.has_hosts())
    }

    fn moved(&self, name: &str, entry: &'a RawEntry, key: &'a str) -> Option<Advice<'a>> {
        let mut rewrite = Rewrite::new(self.table, self.sources);
        rewrite.move_value(name, entry, key.split('.').collect())?;
        Some(Advice::Rewrite(rewrite))
    }

    /// The ports and the TLS settings only make sense together, so they move at once.
    fn ports_and_tls(&self) -> Option<Advice<'a>> {
        let mut rewrite = Rewrite::new(self.table, self.sources);
        let mut plain_port = None;
        let mut tls_port = None;
        for (name, number) in [(PORT, &mut plain_port), (TLS_PORT, &mut tls_port)] {
            if let Some(entry) = self.setting(name) {
                *number = Some(port(entry)?);
                rewrite.remove(name, entry);
            }
        }
        let table = self.record.tls.as_deref();
        let lists_ports = self.record.host_entries().iter().any(|host| HostEntry::parse(host).port.is_some());
        let uses_tls = table.is_some() || tls_port.is_some_and(|port| port != 0);
        let has_second_port = tls_port.is_some() || table.is_some_and(|tls| tls.port.is_some());
        let text = |text: &str| Some(Advice::Text(text.to_owned()));
        match plain_port {
            _ if table.is_some() && tls_port == Some(0) => {
                return text("remove the line to use TLS, or remove the `tls` table to turn TLS off");
            }
            None if !uses_tls => return None,
            // A server with only a Unix socket.
            Some(0) if !uses_tls => return Some(Advice::Override),
            Some(1..) if lists_ports => {
                return text("write the port in the list of hosts, as `HOST:PORT`, and remove the line");
            }
            Some(port @ 1..) if uses_tls && !has_second_port => {
                return text(&format!(
                    "write `port = {port}` outside `config` instead, which is then the TLS port. To keep it plain, also set `tls.port`"
                ));
            }
            Some(port @ 1..) => rewrite.set("port", port),
            Some(0) | None => {}
        }
        if !uses_tls {
            return Some(Advice::Rewrite(rewrite));
        }

        if let Some(port) = tls_port {
            rewrite.set("tls.port", port);
        }
        // `tls.port` alone would open a plain port that was closed.
        let was_open = table.is_none_or(TlsSpec::has_plain_port);
        let is_open = plain_port.map_or(was_open, |port| port != 0);
        let would_be_open =
            has_second_port && table.and_then(|tls| tls.plain_port).is_none_or(|flag| flag.value);
        if is_open != would_be_open {
            rewrite.set("tls.plain-port", is_open);
        }
        // In redis.conf, peers use the plain port by default. With a `tls` table, they do not.
        if table.is_none() && is_open {
            let topology = self.record.topology.map_or(TopologyKind::Standalone, |topology| topology.value);
            if topology != TopologyKind::Standalone && self.setting(TLS_REPLICATION).is_none() {
                rewrite.set("tls.replication", false);
            }
            if topology == TopologyKind::Cluster && self.setting(TLS_CLUSTER).is_none() {
                rewrite.set("tls.cluster-bus", false);
            }
        }
        self.move_tls_settings(&mut rewrite)?;
        Some(Advice::Rewrite(rewrite))
    }

    fn move_tls_settings(&self, rewrite: &mut Rewrite<'a>) -> Option<()> {
        for (name, key) in TLS_KEYS {
            let Some(entry) = self.setting(name) else { continue };
            match (name, switch(entry)) {
                (TLS_AUTH_CLIENTS, Some(true)) => rewrite.set(key, "\"required\""),
                (TLS_AUTH_CLIENTS, Some(false)) => rewrite.set(key, "\"no\""),
                (TLS_REPLICATION | TLS_CLUSTER, is_on) => rewrite.set(key, is_on?),
                _ => {
                    rewrite.move_value(name, entry, key.split('.').collect())?;
                    continue;
                }
            }
            rewrite.remove(name, entry);
        }
        Some(())
    }

    /// For `auth-user` and `auth-pass`, in the table of the sentinels or in that of a deployment that they watch.
    fn sentinel_login(&self, name: &str, entry: &'a RawEntry) -> Option<Advice<'a>> {
        let set_of =
            |record: &'a DeploymentSpec| Some(record.sentinel.as_ref()?.sentinel_set.as_ref()?.as_str());
        let mut table = self.table;
        if table.section != "sentinels" {
            let set = set_of(self.record)?;
            let servers = self.spec.redis.iter().chain(self.spec.valkey.iter());
            // `auth` is also the login for the other deployments of these sentinels.
            if servers.filter(|(_, record)| set_of(record) == Some(set)).count() > 1 {
                return Some(Advice::Override);
            }
            table = Table::find(self.layers, "sentinels", set)?;
        }
        let mut rewrite = Rewrite::new(table, self.sources);
        rewrite.move_value(name, entry, vec!["auth", if name == AUTH_USER { "user" } else { "password" }])?;
        Some(Advice::Rewrite(rewrite))
    }

    /// For the settings that say which nodes and modules there are. Their keys need more than the setting's value.
    fn structure(&self, name: &str, entry: &RawEntry) -> Option<String> {
        let keys = match (name, &words(entry)[..]) {
            (CLUSTER_ENABLED, _) if switch(entry)? => {
                "`topology = \"cluster\"`, with `hosts`, `shards = 3` and `replicas = 1`".to_owned()
            }
            (CLUSTER_ENABLED, _) => "`topology = \"standalone\"`".to_owned(),
            // The arguments of a module may be passwords, so its line is not repeated.
            (LOADMODULE, _) => "`{ path = …, args = […] }` in `modules`".to_owned(),
            (REPLICAOF | SLAVEOF, [host, port]) if rewrite::is_public(entry, self.sources) => {
                let address = Address::new(host, port.parse().ok()?);
                format!(
                    "`initial-primary = \"{address}\"`, with `topology = \"replicated\"` and the other hosts in `replicas`. \
                     If someone else runs that primary, write `replica-of = {{ address = \"{address}\", version = … }}`"
                )
            }
            _ => return None,
        };
        Some(format!("in place of this line, write {keys}"))
    }
}

fn port(entry: &RawEntry) -> Option<u16> {
    match &entry.value.value {
        RawValue::Integer(number) => u16::try_from(*number).ok(),
        RawValue::Text(text) => text.parse().ok(),
        _ => None,
    }
}

fn switch(entry: &RawEntry) -> Option<bool> {
    match &entry.value.value {
        RawValue::Bool(is_on) => Some(*is_on),
        RawValue::Text(text) if text.eq_ignore_ascii_case("yes") => Some(true),
        RawValue::Text(text) if text.eq_ignore_ascii_case("no") => Some(false),
        _ => None,
    }
}

/// The words of a string, or of a list of strings.
fn words(entry: &RawEntry) -> Vec<&str> {
    let nodes = match &entry.value.value {
        RawValue::List(items) => items.as_slice(),
        _ => std::slice::from_ref(&entry.value),
    };
    let mut words = Vec::new();
    for node in nodes {
        if let RawValue::Text(text) = &node.value {
            words.extend(text.split_whitespace());
        }
    }
    words
}
