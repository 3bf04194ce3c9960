//! Builds the hosts and topology of an imported spec. `pipeline::import` adds the settings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::ConfigKind;
use super::groups::{ServerGroup, group_servers};
use super::instance::ImportedInstance;
use super::names::name_from_path;
use super::tables::{set_path, single_entry_table, text_node};
use crate::diagnostic::Span;
use crate::import::server::sanitize_name;
use crate::servers::catalog::Modules;
use crate::spec::TopologyKind;
use crate::spec::raw::{RawTable, RawValue};

/// Limits how many placeholder sentinels are added to reach a quorum. A higher quorum is a typo.
const MAX_SENTINELS: i64 = 15;

/// Three shards with one replica each. Smaller clusters are assumed to have no replicas.
const MIN_NODES_WITH_REPLICAS: usize = 6;

/// A spec without settings, and which file each of its nodes comes from.
#[derive(Debug)]
pub(crate) struct SpecDraft {
    pub root: RawTable,
    /// Maps (root table, deployment, node) to the index of the instance. The root table is `redis`, `sentinels`, etc.
    pub nodes: BTreeMap<(&'static str, String, String), usize>,
    /// Comments for entries, by their path.
    pub comments: BTreeMap<String, String>,
}

/// Derives hosts, deployments and the sentinel set from the imported servers.
pub(crate) fn build_skeleton(name: &str, instances: &[ImportedInstance<'_>]) -> SpecDraft {
    let mut builder = SkeletonBuilder {
        hosts: BTreeMap::new(),
        draft: SpecDraft { root: RawTable::default(), nodes: BTreeMap::new(), comments: BTreeMap::new() },
        instances,
    };
    builder.draft.root.set("format", RawValue::Integer(1), Span::default());
    builder.draft.root.set("name", RawValue::Text(sanitize_name(name)), Span::default());
    for group in group_servers(instances) {
        builder.add_deployment(&group);
    }
    builder.add_sentinels();
    builder.add_memcached();
    builder.finish()
}

struct SkeletonBuilder<'i, 'f> {
    /// The names of hosts by address.
    hosts: BTreeMap<String, String>,
    draft: SpecDraft,
    instances: &'i [ImportedInstance<'f>],
}

impl SkeletonBuilder<'_, '_> {
    /// Registers the host, unless its address is already known, and returns its unique name.
    fn add_host(&mut self, address: &str, name_for_ip: &str) -> String {
        if let Some(name) = self.hosts.get(address) {
            return name.clone();
        }
        let is_hostname = address.parse::<IpAddr>().is_err();
        let base = if is_hostname { address.split('.').next().unwrap_or(address) } else { name_for_ip };
        let base: String = base.chars().filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c)).collect();
        let taken = |name: &String| self.hosts.values().any(|other| other == name);
        let numbered = (2..).map(|number| format!("{base}-{number}"));
        let name =
            std::iter::once(base.clone()).chain(numbered).find(|name| !taken(name)).unwrap_or_default();
        self.hosts.insert(address.to_owned(), name.clone());
        name
    }

    /// Returns the host's name. A server without an address gets a host named after its file or directory.
    fn add_instance_host(&mut self, index: usize) -> String {
        let instances = self.instances;
        let instance = &instances[index];
        let stem = instance
            .files
            .path()
            .file_stem()
            .map(|stem| stem.to_string_lossy().into_owned())
            .unwrap_or_default();
        let dir = instance
            .files
            .path()
            .parent()
            .and_then(|path| path.file_name())
            .map(|name| name.to_string_lossy().into_owned());
        match &instance.address {
            Some(address) => self.add_host(address, &name_from_path(instance.files, "cache-1")),
            // Servers that use the same port must be on different hosts.
            None => {
                // A directory named after a known host holds that host's files.
                let is_known = |dir: &&String| self.hosts.values().any(|name| name == *dir);
                if let Some(dir) = dir.as_ref().filter(is_known) {
                    return dir.clone();
                }
                let same_port =
                    instances.iter().filter(|other| other.address.is_none() && other.port == instance.port);
                if same_port.count() == 1 {
                    return self.add_host("127.0.0.1", "local");
                }
                let is_stem_shared = instances
                    .iter()
                    .filter(|other| other.files.path().file_stem() == instance.files.path().file_stem())
                    .count()
                    > 1;
                let name = if is_stem_shared { dir.unwrap_or(stem) } else { stem };
                let name: String =
                    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
                let name = if name.starts_with(|c: char| c.is_ascii_digit()) {
                    format!("host-{name}")
                } else {
                    name
                };
                let host = self.add_host(&name, &name);
                self.draft.comments.insert(
                    format!("hosts.{host}"),
                    "its files do not have its address: set it here".to_owned(),
                );
                host
            }
        }
    }

    fn add_deployment(&mut self, group: &ServerGroup) {
        let instances = self.instances;
        let sentinels = instances.iter().filter(|instance| {
            group.master_name.as_ref().is_some_and(|name| instance.monitored.contains_key(name))
        });
        let members = group.members.iter().map(|index| &instances[*index]);
        let Some(target) =
            members.chain(sentinels).map(|instance| instance.target).min_by_key(|target| target.versions)
        else {
            return;
        };
        let engine = target.engine.name();
        let span = Span::default();
        let mut table = RawTable::default();
        let mut set = |key: &str, value: RawValue| table.set(key, value, span);
        set("version", RawValue::Text(target.versions.to_string()));
        set("topology", RawValue::Text(group.topology.name().to_owned()));
        if target.build.modules != Modules::NONE {
            set("build", single_entry_table("modules", RawValue::Bool(true)));
        }
        let mut hosts: Vec<String> =
            group.members.iter().map(|index| self.add_instance_host(*index)).collect();
        if let Some((host, port)) = &group.unimported_primary {
            hosts.insert(0, self.add_host(host, "primary"));
            self.draft.comments.insert(
                format!("{engine}.{}", group.name),
                format!("its primary {host}:{port} has no file here"),
            );
        }
        let first_port = group.members.first().map(|index| instances[*index].port);
        let base_port =
            group.unimported_primary.as_ref().map(|(_, port)| *port).or(first_port).unwrap_or(6379);
        if base_port != 6379 {
            set("port", RawValue::Integer(base_port.into()));
        }
        // If no server file was imported for the group, take its replicas from Sentinel's `known-replica` lines.
        let monitored = instances
            .iter()
            .flat_map(|instance| &instance.monitored)
            .find(|(name, _)| Some(*name) == group.master_name.as_ref());
        if let Some((_, monitored)) = monitored.filter(|_| group.members.is_empty()) {
            for (address, _) in monitored.replicas.iter().filter(|(_, port)| *port == base_port) {
                hosts.push(self.add_host(address, "replica"));
            }
        }
        let mut nodes = RawTable::default();
        let offset = usize::from(group.unimported_primary.is_some());
        for (position, index) in group.members.iter().enumerate() {
            let host = &hosts[position + offset];
            let port = instances[*index].port;
            let is_cluster = group.topology == TopologyKind::Cluster;
            let nodes_on_host = |hosts: &[String]| hosts.iter().filter(|other| *other == host).count();
            // A spec assigns consecutive ports on each host, and names the nodes after them.
            let derived_port =
                base_port.saturating_add(nodes_on_host(&hosts[..position + offset]).try_into().unwrap_or(0));
            let id = match nodes_on_host(&hosts) {
                _ if is_cluster => format!("{host}-{port}"),
                1 => host.clone(),
                _ => format!("{host}-{derived_port}"),
            };
            if port != derived_port && !is_cluster {
                nodes.set(&id, single_entry_table("port", RawValue::Integer(port.into())), span);
            }
            self.draft.nodes.insert((engine, group.name.clone(), id), *index);
        }
        self.add_topology(group, engine, &hosts, &mut table);
        let mut set = |key: &str, value: RawValue| table.set(key, value, span);
        if let Some(name) = &group.master_name {
            let monitored = instances.iter().find_map(|instance| instance.monitored.get(name));
            let mut sentinel = monitored.map(|monitored| monitored.settings.clone()).unwrap_or_default();
            sentinel.entries.retain(|key, _| !key.starts_with("auth-"));
            sentinel.set("set", RawValue::Text("main".to_owned()), span);
            let quorum = monitored.and_then(|monitored| monitored.quorum).map_or(1, |quorum| quorum.value);
            sentinel.set("quorum", RawValue::Integer(quorum), span);
            set("sentinel", RawValue::Table(sentinel));
        }
        if let Some(tls) = group.members.first().and_then(|index| instances[*index].tls()) {
            set("tls", RawValue::Table(tls));
        }
        let distinct_hosts: BTreeSet<&String> = hosts.iter().collect();
        if group.topology != TopologyKind::Standalone && distinct_hosts.len() < hosts.len().max(2) {
            // Nodes that share a host do not survive its failure.
            set("survives", RawValue::Text("nothing".to_owned()));
        }
        if group.topology == TopologyKind::Standalone
            && group.members.iter().any(|index| instances[*index].in_cluster)
        {
            let comment = "a node of a cluster: import the files of all its nodes together";
            self.draft.comments.insert(format!("{engine}.{}", group.name), comment.to_owned());
            set(
                "config",
                single_entry_table("cluster-enabled", single_entry_table("override", RawValue::Bool(true))),
            );
        }
        if !nodes.entries.is_empty() {
            set("nodes", RawValue::Table(nodes));
        }
        set_path(&mut self.draft.root, &[engine, &group.name], RawValue::Table(table));
    }

    /// Sets the keys that depend on the topology.
    fn add_topology(&mut self, group: &ServerGroup, engine: &str, hosts: &[String], table: &mut RawTable) {
        let list = |hosts: &[String]| RawValue::List(hosts.iter().map(|host| text_node(host)).collect());
        let mut set = |key: &str, value: RawValue| table.set(key, value, Span::default());
        match group.topology {
            TopologyKind::Standalone => set("hosts", list(hosts)),
            TopologyKind::Replicated | TopologyKind::Sentinel => {
                set("initial-primary", RawValue::Text(hosts[0].clone()));
                if hosts.len() > 1 {
                    set("replicas", list(&hosts[1..]));
                }
            }
            TopologyKind::Cluster => {
                let count = hosts.len();
                let replicas = usize::from(count >= MIN_NODES_WITH_REPLICAS && count.is_multiple_of(2));
                let shards = count / (replicas + 1);
                let mut distinct = hosts.to_vec();
                distinct.dedup();
                set("hosts", list(&distinct));
                set("shards", RawValue::Integer(shards.try_into().unwrap_or(1)));
                set("replicas", RawValue::Integer(replicas.try_into().unwrap_or(0)));
                let ports: BTreeSet<u16> =
                    group.members.iter().map(|index| self.instances[*index].port).collect();
                if ports.len() > 1 && distinct.len() > 1 {
                    // These ports cannot be derived from a single base port.
                    set("pins", RawValue::Table(guessed_pins(group, self.instances, hosts, shards)));
                }
                if let Some((shards, replicas, pins)) = observed_pins(group, self.instances, hosts) {
                    set("shards", RawValue::Integer(shards));
                    set("replicas", RawValue::Integer(replicas));
                    set("pins", RawValue::Table(pins));
                } else {
                    let comment =
                        "the files do not say how many shards there are: compare with CLUSTER SHARDS";
                    self.draft.comments.insert(format!("{engine}.{}.shards", group.name), comment.to_owned());
                }
            }
        }
    }

    /// Puts all sentinels into one set, `main`.
    fn add_sentinels(&mut self) {
        let instances = self.instances;
        let members: Vec<usize> = (0..instances.len())
            .filter(|index| instances[*index].files.kind == ConfigKind::Sentinel)
            .collect();
        let Some(first) = members.first().map(|index| &instances[*index]) else { return };
        let span = Span::default();
        let mut hosts: Vec<String> = members.iter().map(|index| self.add_instance_host(*index)).collect();
        // Add placeholder sentinels until there are enough for the quorum.
        let quorums = instances
            .iter()
            .flat_map(|instance| instance.monitored.values())
            .filter_map(|primary| primary.quorum);
        let max_quorum = quorums.map(|quorum| quorum.value).max().unwrap_or(0).min(MAX_SENTINELS);
        while i64::try_from(hosts.len()).is_ok_and(|count| count < max_quorum) {
            let name = format!("sentinel-{}", hosts.len() + 1);
            let host = self.add_host(&name, &name);
            let comment = "another sentinel, without a file here: set its address";
            self.draft.comments.insert(format!("hosts.{host}"), comment.to_owned());
            hosts.push(host);
        }
        let mut table = RawTable::default();
        table.set("version", RawValue::Text(first.target.versions.to_string()), span);
        table.set("hosts", RawValue::List(hosts.iter().map(|host| text_node(host)).collect()), span);
        if first.port != 26379 {
            table.set("port", RawValue::Integer(first.port.into()), span);
        }
        let monitored = instances.iter().flat_map(|instance| instance.monitored.values());
        let login =
            monitored.map(|primary| &primary.settings).find(|settings| settings.get("auth-pass").is_some());
        if let Some(login) = login {
            let mut auth = RawTable::default();
            for (key, name) in [("user", "auth-user"), ("password", "auth-pass")] {
                if let Some(node) = login.get(name) {
                    auth.set(key, node.value.clone(), node.span);
                }
            }
            table.set("auth", RawValue::Table(auth), span);
        }
        for (position, (host, index)) in hosts.iter().zip(&members).enumerate() {
            let nodes_on_host = |hosts: &[String]| hosts.iter().filter(|other| *other == host).count();
            let derived_port =
                first.port.saturating_add(nodes_on_host(&hosts[..position]).try_into().unwrap_or(0));
            let id = if nodes_on_host(&hosts) == 1 { host.clone() } else { format!("{host}-{derived_port}") };
            let port = instances[*index].port;
            if port != derived_port {
                set_path(
                    &mut table,
                    &["nodes", &id],
                    single_entry_table("port", RawValue::Integer(port.into())),
                );
            }
            self.draft.nodes.insert(("sentinels", "main".to_owned(), id), *index);
        }
        set_path(&mut self.draft.root, &["sentinels", "main"], RawValue::Table(table));
    }

    /// Creates one memcached deployment per port.
    fn add_memcached(&mut self) {
        let instances = self.instances;
        let mut by_port: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        for (index, instance) in
            instances.iter().enumerate().filter(|(_, instance)| instance.files.kind == ConfigKind::Memcached)
        {
            by_port.entry(instance.port).or_default().push(index);
        }
        for (position, (port, members)) in by_port.into_iter().enumerate() {
            let name = name_from_path(instances[members[0]].files, "fragments");
            let name = if position == 0 { name } else { format!("{name}-{port}") };
            let hosts: Vec<String> = members.iter().map(|index| self.add_instance_host(*index)).collect();
            let mut table = RawTable::default();
            let version = instances[members[0]].target.versions.to_string();
            table.set("version", RawValue::Text(version), Span::default());
            let list = hosts.iter().map(|host| text_node(host)).collect();
            table.set("hosts", RawValue::List(list), Span::default());
            if port != 11211 {
                table.set("port", RawValue::Integer(port.into()), Span::default());
            }
            set_path(&mut self.draft.root, &["memcached", &name], RawValue::Table(table));
            for (host, index) in hosts.into_iter().zip(members) {
                self.draft.nodes.insert(("memcached", name.clone(), host), index);
            }
        }
    }

    fn finish(mut self) -> SpecDraft {
        for (address, name) in &self.hosts {
            // A template placeholder is not a valid address.
            let is_address = address.parse::<IpAddr>().is_ok()
                || address.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
            let address = if is_address { address } else { name };
            if !is_address {
                let comment = "a placeholder in its file: set the address here";
                self.draft.comments.insert(format!("hosts.{name}"), comment.to_owned());
            }
            set_path(
                &mut self.draft.root,
                &["hosts", name],
                single_entry_table("address", RawValue::Text(address.clone())),
            );
        }
        self.draft
    }
}

/// The shard count, replicas per shard and node pins of a running cluster. `None` if imported from files.
fn observed_pins(
    group: &ServerGroup,
    instances: &[ImportedInstance<'_>],
    hosts: &[String],
) -> Option<(i64, i64, RawTable)> {
    let shard = |index: &usize| instances[*index].files.live.as_ref()?.shard.as_ref();
    let memberships = group.members.iter().map(shard).collect::<Option<Vec<_>>>()?;
    let first_slot = |slots: &str| slots.split(['-', ',']).next().and_then(|slot| slot.parse::<u16>().ok());
    let mut primaries: Vec<(Option<u16>, &str)> = memberships
        .iter()
        .filter_map(|membership| {
            Some((first_slot(membership.slots.as_ref()?), membership.primary_id.as_str()))
        })
        .collect();
    primaries.sort_unstable();
    let mut pins = RawTable::default();
    for ((membership, host), index) in memberships.iter().zip(hosts).zip(&group.members) {
        let number = primaries.iter().position(|(_, primary)| *primary == membership.primary_id)? + 1;
        let port = instances[*index].port;
        let mut pin = pin(host, port, number, membership.slots.is_some());
        if let Some(slots) = &membership.slots {
            pin.set("slots", RawValue::Text(slots.clone()), Span::default());
        }
        pins.set(&format!("{host}-{port}"), RawValue::Table(pin), Span::default());
    }
    let replicas = (memberships.len() - primaries.len()) / primaries.len().max(1);
    Some((primaries.len().try_into().ok()?, replicas.try_into().ok()?, pins))
}

/// A pin for each node of a cluster, primaries first.
fn guessed_pins(
    group: &ServerGroup,
    instances: &[ImportedInstance<'_>],
    hosts: &[String],
    shards: usize,
) -> RawTable {
    let mut pins = RawTable::default();
    for (index, (member, host)) in group.members.iter().zip(hosts).enumerate() {
        let port = instances[*member].port;
        let pin = pin(host, port, index % shards + 1, index < shards);
        pins.set(&format!("{host}-{port}"), RawValue::Table(pin), Span::default());
    }
    pins
}

fn pin(host: &str, port: u16, shard: usize, is_primary: bool) -> RawTable {
    let mut pin = RawTable::default();
    let mut set = |key: &str, value: RawValue| pin.set(key, value, Span::default());
    set("host", RawValue::Text(host.to_owned()));
    set("port", RawValue::Integer(port.into()));
    set("shard", RawValue::Integer(shard.try_into().unwrap_or(1)));
    set("role", RawValue::Text(if is_primary { "primary" } else { "replica" }.to_owned()));
    pin
}
