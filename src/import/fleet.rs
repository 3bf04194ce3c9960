//! The spec of several servers, without their settings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::Kind;
use super::groups::{Group, groups, name_of};
use super::instance::Instance;
use super::tables::{put, table_of, text_node};
use crate::diagnostic::Span;
use crate::servers::catalog::Modules;
use crate::spec::TopologyKind;
use crate::spec::raw::{Raw, Table};

/// A higher quorum is a mistake, and no reason to invent more sentinels.
const MAX_SENTINELS: i64 = 15;

/// A spec without settings, and which file each of its nodes comes from.
#[derive(Debug)]
pub struct Fleet {
    /// The spec.
    pub root: Table,
    /// The index of the instance, by the table of the deployment (`redis`, `sessions`) and the node's name.
    pub nodes: BTreeMap<(&'static str, String, String), usize>,
    /// Comments for entries, by their path.
    pub comments: BTreeMap<String, String>,
}

/// The hosts, deployments and sentinels of some servers, without settings.
pub fn fleet(name: &str, instances: &[Instance<'_>]) -> Fleet {
    let mut builder = Builder {
        hosts: BTreeMap::new(),
        fleet: Fleet { root: Table::default(), nodes: BTreeMap::new(), comments: BTreeMap::new() },
        instances,
    };
    builder.fleet.root.set("format", Raw::Integer(1), Span::default());
    builder.fleet.root.set("name", Raw::Text(name.to_owned()), Span::default());
    for group in groups(instances) {
        builder.deployment(&group);
    }
    builder.sentinels();
    builder.memcached();
    builder.finish()
}

struct Builder<'i, 'f> {
    /// The names of hosts by address.
    hosts: BTreeMap<String, String>,
    fleet: Fleet,
    instances: &'i [Instance<'f>],
}

impl Builder<'_, '_> {
    /// The name of the host with this address.
    fn host(&mut self, address: &str, wish: &str) -> String {
        if let Some(name) = self.hosts.get(address) {
            return name.clone();
        }
        let is_name = address.parse::<IpAddr>().is_err();
        let base = if is_name { address.split('.').next().unwrap_or(address) } else { wish };
        let base: String = base.chars().filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c)).collect();
        let taken = |name: &String| self.hosts.values().any(|other| other == name);
        let numbered = (2..).map(|number| format!("{base}-{number}"));
        let name =
            std::iter::once(base.clone()).chain(numbered).find(|name| !taken(name)).unwrap_or_default();
        self.hosts.insert(address.to_owned(), name.clone());
        name
    }

    /// The host of an instance. Without an address, its file or folder names it.
    fn host_of(&mut self, at: usize) -> String {
        let instances = self.instances;
        let one = &instances[at];
        let stem =
            one.files.path().file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
        let folder = one
            .files
            .path()
            .parent()
            .and_then(|path| path.file_name())
            .map(|name| name.to_string_lossy().into_owned());
        match &one.address {
            Some(address) => self.host(address, &name_of(one.files, "cache-1")),
            // Several servers with one port cannot be on one machine.
            None => {
                // The file of another server on the same host is in the same folder.
                let is_known = |folder: &&String| self.hosts.values().any(|name| name == *folder);
                if let Some(folder) = folder.as_ref().filter(is_known) {
                    return folder.clone();
                }
                let twins =
                    instances.iter().filter(|other| other.address.is_none() && other.port == one.port);
                if twins.count() == 1 {
                    return self.host("127.0.0.1", "local");
                }
                let twin_stem = instances
                    .iter()
                    .filter(|other| other.files.path().file_stem() == one.files.path().file_stem())
                    .count()
                    > 1;
                let name = if twin_stem { folder.unwrap_or(stem) } else { stem };
                let name: String =
                    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
                let name = if name.starts_with(|c: char| c.is_ascii_digit()) {
                    format!("host-{name}")
                } else {
                    name
                };
                let host = self.host(&name, &name);
                self.fleet.comments.insert(
                    format!("hosts.{host}"),
                    "its files do not have its address: set it here".to_owned(),
                );
                host
            }
        }
    }

    fn deployment(&mut self, group: &Group) {
        let instances = self.instances;
        let watching = instances
            .iter()
            .filter(|one| group.watched_as.as_ref().is_some_and(|name| one.watched.contains_key(name)));
        let members = group.members.iter().map(|at| &instances[*at]);
        let Some(target) = members.chain(watching).map(|one| one.target).min_by_key(|target| target.versions)
        else {
            return;
        };
        let engine = target.engine.name();
        let span = Span::default();
        let mut table = Table::default();
        let mut set = |key: &str, value: Raw| table.set(key, value, span);
        set("version", Raw::Text(target.versions.to_string()));
        set("topology", Raw::Text(group.topology.name().to_owned()));
        if target.build.modules != Modules::NONE {
            set("build", table_of("modules", Raw::Bool(true)));
        }
        let mut hosts: Vec<String> = group.members.iter().map(|at| self.host_of(*at)).collect();
        if let Some((host, port)) = &group.primary {
            hosts.insert(0, self.host(host, "primary"));
            self.fleet.comments.insert(
                format!("{engine}.{}", group.name),
                format!("its primary {host}:{port} has no file here"),
            );
        }
        let first = group.members.first().map(|at| instances[*at].port);
        let base = group.primary.as_ref().map(|(_, port)| *port).or(first).unwrap_or(6379);
        if base != 6379 {
            set("port", Raw::Integer(base.into()));
        }
        // Without files, the replicas are those that Sentinel found.
        let watched = instances
            .iter()
            .flat_map(|one| &one.watched)
            .find(|(name, _)| Some(*name) == group.watched_as.as_ref());
        if let Some((_, watched)) = watched.filter(|_| group.members.is_empty()) {
            for (address, _) in watched.replicas.iter().filter(|(_, port)| *port == base) {
                hosts.push(self.host(address, "replica"));
            }
        }
        let mut nodes = Table::default();
        let offset = usize::from(group.primary.is_some());
        for (place, at) in group.members.iter().enumerate() {
            let host = &hosts[place + offset];
            let port = instances[*at].port;
            let is_cluster = group.topology == TopologyKind::Cluster;
            let same = |hosts: &[String]| hosts.iter().filter(|other| *other == host).count();
            // The spec counts ports up on each host, and names the nodes after them.
            let counted = base.saturating_add(same(&hosts[..place + offset]).try_into().unwrap_or(0));
            let id = match same(&hosts) {
                _ if is_cluster => format!("{host}-{port}"),
                1 => host.clone(),
                _ => format!("{host}-{counted}"),
            };
            if port != counted && !is_cluster {
                nodes.set(&id, table_of("port", Raw::Integer(port.into())), span);
            }
            self.fleet.nodes.insert((engine, group.name.clone(), id), *at);
        }
        self.topology(group, engine, &hosts, &mut table);
        let mut set = |key: &str, value: Raw| table.set(key, value, span);
        if let Some(name) = &group.watched_as {
            let watched = instances.iter().find_map(|one| one.watched.get(name));
            let mut sentinel = watched.map(|watched| watched.settings.clone()).unwrap_or_default();
            sentinel.entries.retain(|key, _| !key.starts_with("auth-"));
            sentinel.set("set", Raw::Text("main".to_owned()), span);
            let quorum = watched.and_then(|watched| watched.quorum).map_or(1, |quorum| quorum.value);
            sentinel.set("quorum", Raw::Integer(quorum), span);
            set("sentinel", Raw::Table(sentinel));
        }
        if let Some(tls) = group.members.first().and_then(|at| instances[*at].tls()) {
            set("tls", Raw::Table(tls));
        }
        let machines: BTreeSet<&String> = hosts.iter().collect();
        if group.topology != TopologyKind::Standalone && machines.len() < hosts.len().max(2) {
            // They share a machine, and fail with it.
            set("survives", Raw::Text("nothing".to_owned()));
        }
        if group.topology == TopologyKind::Standalone
            && group.members.iter().any(|at| instances[*at].in_cluster)
        {
            let comment = "a node of a cluster: import the files of all its nodes together";
            self.fleet.comments.insert(format!("{engine}.{}", group.name), comment.to_owned());
            set("config", table_of("cluster-enabled", table_of("override", Raw::Bool(true))));
        }
        if !nodes.entries.is_empty() {
            set("nodes", Raw::Table(nodes));
        }
        put(&mut self.fleet.root, &[engine, &group.name], Raw::Table(table));
    }

    /// How the hosts of a deployment work together.
    fn topology(&mut self, group: &Group, engine: &str, hosts: &[String], table: &mut Table) {
        let list = |hosts: &[String]| Raw::List(hosts.iter().map(|host| text_node(host)).collect());
        let mut set = |key: &str, value: Raw| table.set(key, value, Span::default());
        match group.topology {
            TopologyKind::Standalone => set("hosts", list(hosts)),
            TopologyKind::Replicated | TopologyKind::Sentinel => {
                set("initial-primary", Raw::Text(hosts[0].clone()));
                if hosts.len() > 1 {
                    set("replicas", list(&hosts[1..]));
                }
            }
            TopologyKind::Cluster => {
                let count = hosts.len();
                let replicas = usize::from(count >= 6 && count.is_multiple_of(2));
                let shards = count / (replicas + 1);
                let mut distinct = hosts.to_vec();
                distinct.dedup();
                set("hosts", list(&distinct));
                set("shards", Raw::Integer(shards.try_into().unwrap_or(1)));
                set("replicas", Raw::Integer(replicas.try_into().unwrap_or(0)));
                let ports: BTreeSet<u16> = group.members.iter().map(|at| self.instances[*at].port).collect();
                if ports.len() > 1 && distinct.len() > 1 {
                    // The spec cannot count these ports up from one.
                    set("pins", Raw::Table(guessed_pins(group, self.instances, hosts, shards)));
                }
                if let Some((shards, replicas, pins)) = pins(group, self.instances, hosts) {
                    set("shards", Raw::Integer(shards));
                    set("replicas", Raw::Integer(replicas));
                    set("pins", Raw::Table(pins));
                } else {
                    let comment =
                        "the files do not say how many shards there are: compare with CLUSTER SHARDS";
                    self.fleet.comments.insert(format!("{engine}.{}.shards", group.name), comment.to_owned());
                }
            }
        }
    }

    /// All sentinels are one set.
    fn sentinels(&mut self) {
        let instances = self.instances;
        let members: Vec<usize> =
            (0..instances.len()).filter(|at| instances[*at].files.kind == Kind::Sentinel).collect();
        let Some(first) = members.first().map(|at| &instances[*at]) else { return };
        let span = Span::default();
        let mut hosts: Vec<String> = members.iter().map(|at| self.host_of(*at)).collect();
        // The quorum needs more sentinels than those with files.
        let quorums = instances.iter().flat_map(|one| one.watched.values()).filter_map(|one| one.quorum);
        let most = quorums.map(|quorum| quorum.value).max().unwrap_or(0).min(MAX_SENTINELS);
        while i64::try_from(hosts.len()).is_ok_and(|count| count < most) {
            let name = format!("sentinel-{}", hosts.len() + 1);
            let host = self.host(&name, &name);
            let comment = "another sentinel, without a file here: set its address";
            self.fleet.comments.insert(format!("hosts.{host}"), comment.to_owned());
            hosts.push(host);
        }
        let mut table = Table::default();
        table.set("version", Raw::Text(first.target.versions.to_string()), span);
        table.set("hosts", Raw::List(hosts.iter().map(|host| text_node(host)).collect()), span);
        if first.port != 26379 {
            table.set("port", Raw::Integer(first.port.into()), span);
        }
        let watched = instances.iter().flat_map(|one| one.watched.values());
        let login = watched.map(|one| &one.settings).find(|settings| settings.get("auth-pass").is_some());
        if let Some(login) = login {
            let mut auth = Table::default();
            for (key, name) in [("user", "auth-user"), ("password", "auth-pass")] {
                if let Some(node) = login.get(name) {
                    auth.set(key, node.value.clone(), node.span);
                }
            }
            table.set("auth", Raw::Table(auth), span);
        }
        for (host, at) in hosts.iter().zip(&members) {
            let alone = hosts.iter().filter(|other| *other == host).count() == 1;
            let id = if alone { host.clone() } else { format!("{host}-{}", instances[*at].port) };
            self.fleet.nodes.insert(("sentinels", "main".to_owned(), id), *at);
        }
        put(&mut self.fleet.root, &["sentinels", "main"], Raw::Table(table));
    }

    /// Servers of memcached with the same port are one deployment.
    fn memcached(&mut self) {
        let instances = self.instances;
        let mut by_port: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        for (at, one) in instances.iter().enumerate().filter(|(_, one)| one.files.kind == Kind::Memcached) {
            by_port.entry(one.port).or_default().push(at);
        }
        for (place, (port, members)) in by_port.into_iter().enumerate() {
            let name = name_of(instances[members[0]].files, "fragments");
            let name = if place == 0 { name } else { format!("{name}-{port}") };
            let hosts: Vec<String> = members.iter().map(|at| self.host_of(*at)).collect();
            let mut table = Table::default();
            let version = instances[members[0]].target.versions.to_string();
            table.set("version", Raw::Text(version), Span::default());
            let list = hosts.iter().map(|host| text_node(host)).collect();
            table.set("hosts", Raw::List(list), Span::default());
            if port != 11211 {
                table.set("port", Raw::Integer(port.into()), Span::default());
            }
            put(&mut self.fleet.root, &["memcached", &name], Raw::Table(table));
            for (host, at) in hosts.into_iter().zip(members) {
                self.fleet.nodes.insert(("memcached", name.clone(), host), at);
            }
        }
    }

    fn finish(mut self) -> Fleet {
        for (address, name) in &self.hosts {
            // A placeholder is no address.
            let is_address = address.parse::<IpAddr>().is_ok()
                || address.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
            let address = if is_address { address } else { name };
            if !is_address {
                let comment = "a placeholder in its file: set the address here";
                self.fleet.comments.insert(format!("hosts.{name}"), comment.to_owned());
            }
            put(&mut self.fleet.root, &["hosts", name], table_of("address", Raw::Text(address.clone())));
        }
        self.fleet
    }
}

/// The shards and replicas of a running cluster, and a pin for each of its nodes.
fn pins(group: &Group, instances: &[Instance<'_>], hosts: &[String]) -> Option<(i64, i64, Table)> {
    let shard = |at: &usize| instances[*at].files.running.as_ref()?.shard.as_ref();
    let places = group.members.iter().map(shard).collect::<Option<Vec<_>>>()?;
    let first = |slots: &str| slots.split(['-', ',']).next().and_then(|slot| slot.parse::<u16>().ok());
    let mut primaries: Vec<(Option<u16>, &str)> = places
        .iter()
        .filter_map(|place| Some((first(place.slots.as_ref()?), place.primary.as_str())))
        .collect();
    primaries.sort_unstable();
    let mut pins = Table::default();
    for ((place, host), at) in places.iter().zip(hosts).zip(&group.members) {
        let number = primaries.iter().position(|(_, primary)| *primary == place.primary)? + 1;
        let port = instances[*at].port;
        let mut pin = pin(host, port, number, place.slots.is_some());
        if let Some(slots) = &place.slots {
            pin.set("slots", Raw::Text(slots.clone()), Span::default());
        }
        pins.set(&format!("{host}-{port}"), Raw::Table(pin), Span::default());
    }
    let replicas = (places.len() - primaries.len()) / primaries.len().max(1);
    Some((primaries.len().try_into().ok()?, replicas.try_into().ok()?, pins))
}

/// A pin for each node of a cluster, primaries first.
fn guessed_pins(group: &Group, instances: &[Instance<'_>], hosts: &[String], shards: usize) -> Table {
    let mut pins = Table::default();
    for (at, (member, host)) in group.members.iter().zip(hosts).enumerate() {
        let port = instances[*member].port;
        let pin = pin(host, port, at % shards + 1, at < shards);
        pins.set(&format!("{host}-{port}"), Raw::Table(pin), Span::default());
    }
    pins
}

fn pin(host: &str, port: u16, shard: usize, is_primary: bool) -> Table {
    let mut pin = Table::default();
    let mut set = |key: &str, value: Raw| pin.set(key, value, Span::default());
    set("host", Raw::Text(host.to_owned()));
    set("port", Raw::Integer(port.into()));
    set("shard", Raw::Integer(shard.try_into().unwrap_or(1)));
    set("role", Raw::Text(if is_primary { "primary" } else { "replica" }.to_owned()));
    pin
}
