//! Builds the skeleton of an imported spec: its hosts, deployments and sentinel sets. `crate::settings` adds the settings.
//!
//! Terms:
//!
//! - An *instance* is a server, sentinel or memcached of the input. `members` are always indexes in the list of instances.
//! - A group becomes one deployment. It has no members if only its sentinels were imported.
//! - A *record* is the table of one deployment or sentinel set in the spec.
//! - A *peer* ([`Instance`], from `cachewright-live`) is a replica or sentinel as a running sentinel lists it. One that is
//!   *down* was not read, but still gets a node.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::Span;
use cachewright_live::{Instance, Monitored};
use cachewright_model::peers::{Address, Resolver, same_host};
use cachewright_model::sentinels_dir;
use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_model::spec::{Platform, TopologyKind, is_name, sanitize_name};
use cachewright_scan::ConfigKind;
use cachewright_scan::server::names::deployment_name;
use cachewright_servers::catalog::{Engine, Modules, Target, minor};
use cachewright_servers::names::{AUTH_PASS, AUTH_USER, MAXMEMORY};
use cachewright_servers::value::format_size;

use super::groups::{ServerGroup, group_sentinels, group_servers};
use super::hosts::Hosts;
use super::instance::{ImportedInstance, MonitoredPrimary};
use super::names::{name_on, node_names, unique_name};
use super::pins::{guessed_pins, observed_layout};
use super::tables::{same_value, set_path, text_node};

/// Limits how many placeholder sentinels are added to reach a quorum. A higher quorum is a typo.
const MAX_SENTINELS: i64 = 15;

/// Three shards with one replica each. Smaller clusters are assumed to have no replicas.
const MIN_NODES_WITH_REPLICAS: usize = 6;

const DEFAULT_SERVER_PORT: u16 = 6379;
const DEFAULT_SENTINEL_PORT: u16 = 26379;
const DEFAULT_MEMCACHED_PORT: u16 = 11211;

/// The name of a host that is only known by its IP address. Further ones get a number appended.
const FALLBACK_HOST_NAME: &str = "cache-1";

const DEFAULT_NAMESPACE: &str = "default";
/// The smallest volume for a server whose old volume has no known size. This is also the default in a spec.
const MIN_VOLUME_BYTES: u64 = 10 << 30;

/// A spec without settings, and which file each of its nodes comes from.
#[derive(Debug, Default)]
pub(crate) struct SpecDraft {
    pub root: RawTable,
    /// Maps (root table, deployment, node) to the index of the instance. The root table is `redis`, `sentinels`, etc.
    pub nodes: BTreeMap<(&'static str, String, String), usize>,
    /// The deployments that may have more replicas than the input shows, by name.
    pub may_have_more_replicas: BTreeSet<String>,
    /// The deployments that sentinels monitor, by name.
    pub monitored: BTreeSet<String>,
    /// The indexes of the instances whose port the spec publishes.
    pub published: BTreeSet<usize>,
    /// What the input leaves open, and the user should confirm.
    pub assumptions: Vec<String>,
    /// Where the spec differs from the input, because the language cannot express that.
    pub deviations: Vec<String>,
}

/// Where the table of a deployment or sentinel set is in the spec: `[section.name]`.
#[derive(Clone, Copy)]
struct RecordPath<'a> {
    /// `redis`, `valkey`, `memcached` or `sentinels`.
    section: &'static str,
    name: &'a str,
}

/// Derives hosts, deployments and sentinel sets from the imported servers.
pub(crate) fn build_skeleton(
    name: &str,
    instances: &[ImportedInstance<'_>],
    unreachable: &[Address],
    resolver: &Resolver,
) -> SpecDraft {
    let mut builder = SkeletonBuilder {
        hosts: Hosts::new(instances),
        draft: SpecDraft::default(),
        instances,
        unreachable,
        resolver,
    };
    builder.draft.root.set("format", RawValue::Integer(1), Span::default());
    builder.draft.root.set("name", text(&sanitize_name(name)), Span::default());
    builder.add_platform();
    let groups = group_servers(instances, resolver);
    for group in &groups {
        builder.add_deployment(group);
    }
    // A primary that is not in the input may really be any server whose files we read, under an address that we do not
    // know. So each of those servers may have more replicas.
    if groups.iter().any(|group| group.unimported_primary.is_some()) {
        for group in &groups {
            if group.members.iter().all(|index| instances[*index].server.live.is_none()) {
                builder.draft.may_have_more_replicas.insert(group.name.clone());
            }
        }
    }

    let sets = group_sentinels(instances, &groups);
    for members in &sets {
        let is_monitored = |group: &&ServerGroup| group.sentinels.iter().any(|index| members.contains(index));
        let monitored: Vec<&ServerGroup> = groups.iter().filter(is_monitored).collect();
        // Several sets are named after the first deployment that each monitors.
        let name =
            if sets.len() == 1 { "main" } else { monitored.first().map_or("idle", |group| &group.name) };
        builder.add_sentinels(name, members, &monitored);
    }
    builder.add_memcached(groups.into_iter().map(|group| group.name).collect());
    builder.hosts.write_to(&mut builder.draft);
    builder.draft
}

struct SkeletonBuilder<'i, 's> {
    hosts: Hosts<'i, 's>,
    draft: SpecDraft,
    instances: &'i [ImportedInstance<'s>],
    /// See [`Stack::unreachable`](cachewright_scan::Stack::unreachable).
    unreachable: &'i [Address],
    resolver: &'i Resolver,
}

impl<'i> SkeletonBuilder<'i, '_> {
    /// Sets the entry at the path `keys` in the record's table.
    fn set(&mut self, record: RecordPath<'_>, keys: &[&str], value: RawValue) {
        set_path(&mut self.draft.root, &[&[record.section, record.name], keys].concat(), value);
    }

    /// The engine and version of the group's servers. If no server is in the input, those of its sentinels.
    fn target(&self, group: &ServerGroup) -> Target {
        self.common_target(if group.members.is_empty() { &group.sentinels } else { &group.members })
    }

    /// The oldest version among these servers, or the whole minor version if they run several of its patch releases.
    fn common_target(&self, members: &[usize]) -> Target {
        let targets = || members.iter().map(|index| self.instances[*index].target);
        let oldest =
            targets().min_by_key(|target| target.versions).expect("a group has a server or a sentinel");
        match minor(oldest, oldest.versions.first) {
            Some(minor)
                if targets().any(|other| {
                    other.versions != oldest.versions && minor.range.contains(other.versions.first)
                }) =>
            {
                Target { versions: minor.range, ..oldest }
            }
            _ => oldest,
        }
    }

    /// The configuration that the group's first sentinel has for the group.
    fn monitor(&self, group: &ServerGroup) -> Option<MonitoredPrimary> {
        let sentinel = &self.instances[*group.sentinels.first()?];
        let name = group.master_name.as_ref()?;
        let mut monitor = sentinel.monitor(name);
        // A running sentinel does not report its `auth-pass`, but the primary's own password may prove what it is.
        if group.unimported_primary.is_none()
            && let Some(password) = sentinel.proven_password(name, &self.instances[*group.members.first()?])
        {
            monitor.settings.set(AUTH_PASS, password.value, password.span);
        }
        Some(monitor)
    }

    /// The platform of the whole spec, if all servers have the same one.
    fn common_platform(&self) -> Option<Platform> {
        let first = self.instances.first()?.platform;
        self.instances.iter().all(|instance| instance.platform == first).then_some(first)
    }

    /// Writes the top-level `platform` and `namespace`.
    fn add_platform(&mut self) {
        if let Some(platform) = self.common_platform().filter(|platform| !platform.is_default()) {
            self.draft.root.set("platform", text(platform.name()), Span::default());
        }
        let pods = self.instances.iter().filter(|instance| instance.platform.has_pods());
        let namespaces: BTreeSet<&str> = pods
            .map(|pod| {
                let stated =
                    pod.server.runtime.as_ref().and_then(|runtime| runtime.placement.namespace.as_deref());
                stated.filter(|name| is_name(name)).unwrap_or(DEFAULT_NAMESPACE)
            })
            .collect();
        let Some(first) = namespaces.first() else { return };
        self.draft.root.set("namespace", text(first), Span::default());
        let mut runtimes = self.instances.iter().filter_map(|pod| pod.server.runtime.as_ref());
        if runtimes.any(|runtime| runtime.placement.is_namespace_assumed) {
            self.draft.assumptions.push(format!(
                "the input names no Kubernetes namespace, so the spec uses `{first}`: replace it if the pods run in another namespace"
            ));
        }
        if namespaces.len() > 1 {
            self.draft.deviations.push(format!(
                "the pods are in several namespaces, but a spec has only one: all new pods are in `{first}`"
            ));
        }
    }

    /// Writes `hosts` or `count` for standalone servers or sentinels. Returns the name of each one's host or container.
    /// The names of containers start with `prefix`.
    fn place(&mut self, record: RecordPath<'_>, prefix: &str, members: &[usize]) -> Vec<String> {
        if self.instances[members[0]].platform.has_hosts() {
            let hosts = self.hosts.add_servers(members);
            self.set(record, &["hosts"], list(&hosts));
            return hosts;
        }
        // Without a count, a spec has one server, but three sentinels.
        if members.len() > 1 || record.section == "sentinels" {
            self.set(record, &["count"], count(members.len()));
        }
        if let [only] = members
            && let Some(port) = self.instances[*only].published_port()
        {
            let value = if port.is_loopback {
                text(&port.to_string())
            } else {
                RawValue::Integer(port.number.into())
            };
            self.set(record, &["container", "publish"], value);
            self.draft.published.insert(*only);
        }
        containers(prefix, members.len())
    }

    /// Writes the memory limit, CPU request and volume of the containers.
    fn add_resources(&mut self, record: RecordPath<'_>, members: &[usize]) {
        self.add_memory_limit(record, members);
        let instances = self.instances;
        let pods = members.iter().map(|index| &instances[*index]).filter(|pod| pod.platform.has_pods());
        let runtimes = || pods.clone().filter_map(|pod| pod.server.runtime.as_ref());
        if let Some(request) = runtimes().filter_map(|runtime| runtime.limits.cpu_request).max() {
            self.set(record, &["container", "cpu"], text(&format!("{request}m")));
        }
        if record.section != Engine::Memcached.name() {
            self.add_volume(record, &pods.collect::<Vec<_>>());
        }
    }

    /// Writes the storage class and size of the pods' volumes: as the largest old claim has them, or else a guess.
    fn add_volume(&mut self, record: RecordPath<'_>, pods: &[&ImportedInstance<'_>]) {
        let runtimes = || pods.iter().filter_map(|pod| pod.server.runtime.as_ref());
        let claims =
            runtimes().flat_map(|runtime| &runtime.files.mounts).filter_map(|mount| mount.claim.as_ref());
        let claim = claims.max_by_key(|claim| claim.bytes);
        let class = claim.and_then(|claim| claim.storage_class.as_ref());
        if let Some(class) = class.filter(|class| is_name(class.as_str())) {
            self.set(record, &["container", "storage-class"], text(class.as_str()));
        }
        let [first, ..] = pods else { return };
        let size_key = ["container", "volume-size"];
        if let Some(bytes) = claim.and_then(|claim| claim.bytes) {
            // `check` reports a volume that is too small.
            self.set(record, &size_key, text(&format_size(bytes)));
        } else if pods.len() == 1
            && first.server.kind == ConfigKind::Server
            && first.config.persists() == Some(false)
        {
            // A single server that saves nothing needs no volume.
            self.set(record, &size_key, RawValue::Integer(0));
        } else if first.server.kind == ConfigKind::Server {
            // A save writes the new file before it removes the old one.
            let needed = first.config.bytes(MAXMEMORY).unwrap_or(0).saturating_mul(2);
            let size = format_size(needed.max(MIN_VOLUME_BYTES));
            self.set(record, &size_key, text(&size));
            self.draft.assumptions.push(format!(
                "the input shows no volume size for `{}`, so each new pod claims a volume of {size}: check `volume-size` and `storage-class` under `container`",
                record.name
            ));
        }
    }

    /// A deployment has one limit for all of its containers: the highest. If one has no limit, none has.
    fn add_memory_limit(&mut self, record: RecordPath<'_>, members: &[usize]) {
        let limit = |index: &usize| {
            let instance = &self.instances[*index];
            let limit = instance.server.runtime.as_ref()?.limits.memory?.value;
            instance.platform.has_containers().then_some(limit)
        };
        let limits: Vec<Option<u64>> = members.iter().map(limit).collect();
        if limits.windows(2).any(|pair| pair[0] != pair[1]) {
            let name = record.name;
            self.draft.assumptions.push(format!(
                "the containers of `{name}` have different memory limits, but a deployment has only one: the spec uses the highest, or no limit if one of them has none"
            ));
        }
        let limits: Option<Vec<u64>> = limits.into_iter().collect();
        if let Some(highest) = limits.and_then(|limits| limits.into_iter().max()) {
            self.set(record, &["container", "memory"], text(&format_size(highest)));
        }
    }

    /// Writes the keys that every deployment and sentinel set has: `platform`, `version` and `port`.
    fn add_record(
        &mut self,
        record: RecordPath<'_>,
        platform: Platform,
        target: Target,
        port: u16,
        default_port: u16,
    ) {
        if !platform.is_default() && self.common_platform().is_none() {
            self.set(record, &["platform"], text(platform.name()));
        }
        self.set(record, &["version"], text(&target.versions.to_string()));
        if port != default_port {
            self.set(record, &["port"], RawValue::Integer(port.into()));
        }
    }

    /// A deployment has the modules of its first server, which is its primary if the input has that.
    fn add_modules(&mut self, record: RecordPath<'_>, first: &ImportedInstance<'_>) {
        let items = first.module_items();
        if !items.is_empty() {
            self.set(record, &["modules"], RawValue::List(items));
        } else if first.target.build.modules != Modules::NONE {
            self.set(record, &["build", "modules"], RawValue::Bool(true));
        }
        if let Some(image) = first.image_for_modules() {
            self.set(record, &["container", "image"], text(image));
        }
    }

    /// Names the nodes, and writes each port that differs from the one that the spec would derive.
    ///
    /// From the position `first` on, `hosts` has the host of each of `members`, and then of each server that is `down`.
    fn add_nodes(
        &mut self,
        record: RecordPath<'_>,
        hosts: &[String],
        first: usize,
        members: &[usize],
        down: &[&Instance],
        base_port: u16,
    ) {
        let ports = members.iter().map(|index| self.instances[*index].port);
        let ports: Vec<u16> = ports.chain(down.iter().map(|peer| peer.port)).collect();
        for (number, (id, derived_port)) in
            node_names(hosts, first, &ports, base_port).into_iter().enumerate()
        {
            let host = &hosts[first + number];
            let port = ports[number];
            if port != derived_port {
                self.set(record, &["nodes", &id, "port"], RawValue::Integer(port.into()));
            }
            if port != derived_port && id != *host {
                self.draft.assumptions.push(format!(
                    "the node `{id}` of `{}` listens on port {port}, although its name has another number: a spec numbers the nodes on a host upwards from the deployment's `port`",
                    record.name
                ));
            }
            if let Some(index) = members.get(number) {
                self.draft.nodes.insert((record.section, record.name.to_owned(), id), *index);
            } else {
                self.draft.assumptions.push(format!(
                    "the server on port {port} of `{host}` does not answer, but the sentinels still list it, so the spec has it as `{}/{id}`. If it is gone for good, remove it from the spec",
                    record.name
                ));
            }
        }
    }

    /// What the group's first sentinel reports about the group. `None` if that sentinel was read from a file.
    fn observed_monitor(&self, group: &ServerGroup) -> Option<&'i Monitored> {
        let live = self.instances[*group.sentinels.first()?].server.live.as_ref()?;
        live.observed.monitor(group.master_name.as_ref()?)
    }

    /// The peers that we have not read, and that we or their sentinel cannot reach. They still belong in the spec.
    ///
    /// `known` are the replicas or the other sentinels that a sentinel lists. `read_count` is how many of that kind we
    /// have read.
    fn down_peers(&self, known: impl Iterator<Item = &'i Instance>, read_count: usize) -> Vec<&'i Instance> {
        let mut peers: Vec<&Instance> = known.collect();
        // If we have read more servers than we have reached at their listed addresses, some were read through a tunnel.
        // Those look unreachable, and must not be added twice.
        let has_tunnels = peers.iter().filter(|peer| !self.failed_to_reach(peer)).count() < read_count;
        peers.retain(|peer| {
            // The sentinel's flags are not enough: it clears `disconnected` whenever it tries to connect again
            // (`sentinelReconnectInstance` in sentinel.c), and it may be behind the firewall that stops us.
            let is_down = !peer.is_reachable() || (self.failed_to_reach(peer) && !has_tunnels);
            is_down && !self.was_read(peer)
        });
        peers
    }

    /// Whether the peer is one of the imported instances.
    fn was_read(&self, peer: &Instance) -> bool {
        let mut same_port = self.instances.iter().filter(|instance| instance.port == peer.port);
        same_port.any(|instance| instance.address.as_ref().is_some_and(|host| same_host(host, &peer.host)))
    }

    fn failed_to_reach(&self, peer: &Instance) -> bool {
        self.unreachable
            .iter()
            .any(|address| address.port == peer.port && same_host(&address.host, &peer.host))
    }

    fn down_replicas(&self, group: &ServerGroup) -> Vec<&'i Instance> {
        let Some(monitored) = self.observed_monitor(group) else { return Vec::new() };
        let read_primaries = usize::from(group.unimported_primary.is_none());
        self.down_peers(monitored.replicas(), group.members.len().saturating_sub(read_primaries))
    }

    /// Writes the table of one deployment: version, port, modules, resources, topology with its nodes, and TLS.
    fn add_deployment(&mut self, group: &ServerGroup) {
        let target = self.target(group);
        let record = RecordPath { section: target.engine.name(), name: &group.name };
        let first = group.members.first().map(|index| &self.instances[*index]);
        let primary_port = group.unimported_primary.as_ref().map(|address| address.port);
        let port = primary_port.or(first.map(|first| first.port)).unwrap_or(DEFAULT_SERVER_PORT);
        let platform = group.platform(self.instances);
        self.add_record(record, platform, target, port, DEFAULT_SERVER_PORT);
        if let Some(first) = first {
            self.add_modules(record, first);
        }
        self.add_resources(record, &group.members);

        // A single file or unit may be installed on any number of machines.
        let is_lone_file = group.members.len() == 1
            && first.is_some_and(|first| first.server.live.is_none() && !first.server.is_named_container());
        if is_lone_file || group.unimported_primary.is_some() {
            self.draft.may_have_more_replicas.insert(group.name.clone());
        }

        self.set(record, &["topology"], text(group.topology.name()));
        let hosts = match group.topology {
            TopologyKind::Standalone => {
                let hosts = self.place(record, &group.name, &group.members);
                self.add_nodes(record, &hosts, 0, &group.members, &[], port);
                hosts
            }
            TopologyKind::Cluster if platform.has_hosts() => {
                let hosts = self.hosts.add_servers(&group.members);
                self.add_cluster(record, group, &hosts);
                hosts
            }
            TopologyKind::Cluster => self.add_cluster_of_containers(record, group),
            TopologyKind::Replicated | TopologyKind::Sentinel => {
                let hosts = self.add_roles(record, group, port);
                // A primary that was not imported has the first host, but no instance.
                let first_member = usize::from(primary_port.is_some());
                let down = self.down_replicas(group);
                self.add_nodes(record, &hosts, first_member, &group.members, &down, port);
                hosts
            }
        };

        let has_peers = group.topology != TopologyKind::Standalone;
        let tls = match first {
            Some(first) => first.tls(has_peers),
            None => self.tls_from_sentinels(group),
        };
        if let Some(tls) = tls {
            self.set(record, &["tls"], RawValue::Table(tls));
        }
        // A single node, or nodes that share a host, do not survive the failure of that host.
        let distinct_hosts = BTreeSet::from_iter(&hosts).len();
        if has_peers && (distinct_hosts < 2 || distinct_hosts < hosts.len()) {
            self.set(record, &["survives"], text("nothing"));
        }
        if !has_peers
            && let Some(first) = first
            && first.endpoint.cluster.is_some()
        {
            self.note_lone_cluster_node(&group.name, first);
        }
    }

    /// The `tls` table for servers that are not in the input. If their sentinels connect with TLS, the certificates of
    /// the sentinels are the best guess.
    fn tls_from_sentinels(&self, group: &ServerGroup) -> Option<RawTable> {
        let tls = self.instances[*group.sentinels.first()?].tls(true)?;
        let connects_with_tls = matches!(tls.get("replication")?.value, RawValue::Bool(true));
        // A sentinel's TLS port says nothing about that of a server.
        (connects_with_tls && tls.get("port").is_none()).then_some(tls)
    }

    /// Explains why a server in cluster mode is imported as a standalone one.
    fn note_lone_cluster_node(&mut self, name: &str, node: &ImportedInstance<'_>) {
        if node.server.live.as_ref().is_some_and(|live| live.observed.is_outside_cluster()) {
            self.draft.deviations.push(format!(
                "`{name}` is in cluster mode, but in no cluster, so it serves no keys: it is new or was reset"
            ));
        } else {
            self.draft.assumptions.push(format!(
                "`{name}` is part of a cluster, but the other nodes are not in the input: import all of its nodes together"
            ));
        }
    }

    /// Writes the primary and its replicas, and returns the name of each one's host.
    fn add_roles(&mut self, record: RecordPath<'_>, group: &ServerGroup, port: u16) -> Vec<String> {
        let has_hosts = group.platform(self.instances).has_hosts();
        let hosts = if has_hosts {
            self.add_hosts(group, port)
        } else {
            containers(&group.name, group.members.len())
        };
        if has_hosts {
            self.set(record, &["initial-primary"], text(&hosts[0]));
        }
        if hosts.len() > 1 {
            self.set(
                record,
                &["replicas"],
                if has_hosts { list(&hosts[1..]) } else { count(hosts.len() - 1) },
            );
        }
        if group.is_primary_assumed {
            self.draft.assumptions.push(format!(
                "the input does not show which server of `{}` is the primary, because that is decided at run time: the spec assumes `{}`",
                group.name, hosts[0]
            ));
        }
        hosts
    }

    /// The host of each node, including the nodes that only other servers mention.
    fn add_hosts(&mut self, group: &ServerGroup, port: u16) -> Vec<String> {
        let name = &group.name;
        let mut hosts = self.hosts.add_servers(&group.members);
        if let Some(address) = &group.unimported_primary {
            hosts.insert(0, self.hosts.add(&address.host, "primary"));
            self.draft.assumptions.push(format!(
                "the primary of `{name}` is not in the input, so its settings in the spec are a guess: check them, or import again with the primary"
            ));
        }
        // `add_nodes` expects the replicas that are down right after the members.
        let down = self.down_replicas(group);
        hosts.extend(down.iter().map(|peer| self.hosts.add(&peer.host, FALLBACK_HOST_NAME)));
        // If only sentinels were imported, the replicas are those that they list.
        if let Some(monitor) = self.monitor(group)
            && group.members.is_empty()
        {
            for (address, replica_port) in &monitor.replicas {
                let is_down = down.iter().any(|peer| peer.port == port && same_host(&peer.host, address));
                if *replica_port == port && !is_down {
                    hosts.push(self.hosts.add(address, "replica"));
                }
            }
        }
        hosts
    }

    /// Writes a cluster on hosts. `hosts` has the host of each member.
    fn add_cluster(&mut self, record: RecordPath<'_>, group: &ServerGroup, hosts: &[String]) {
        let instances = self.instances;
        let name = &group.name;
        for (host, index) in hosts.iter().zip(&group.members) {
            self.draft
                .nodes
                .insert((record.section, name.clone(), format!("{host}-{}", instances[*index].port)), *index);
        }
        // A running cluster shows its layout. For files it is a guess, and pins only serve to keep differing ports.
        let mut all_hosts = hosts.to_vec();
        let (shards, replicas, pins) =
            if let Some(layout) = observed_layout(group, instances, self.resolver, hosts, &mut self.hosts) {
                all_hosts.extend(layout.more_hosts);
                self.draft.assumptions.extend(layout.assumptions);
                self.draft.deviations.extend(layout.deviations);
                (layout.shards, layout.replicas, layout.pins)
            } else {
                let shards = self.shard_count(group);
                let ports: BTreeSet<u16> = group.members.iter().map(|index| instances[*index].port).collect();
                let pins = if ports.len() > 1 {
                    guessed_pins(group, instances, hosts, shards)
                } else {
                    RawTable::default()
                };
                (shards, (hosts.len() / shards).saturating_sub(1), pins)
            };
        let mut seen = BTreeSet::new();
        all_hosts.retain(|host| seen.insert(host.clone()));
        self.set(record, &["hosts"], list(&all_hosts));
        self.set(record, &["shards"], count(shards));
        self.set(record, &["replicas"], count(replicas));
        if !pins.entries.is_empty() {
            self.set(record, &["pins"], RawValue::Table(pins));
        }
    }

    /// Returns the name of each container.
    fn add_cluster_of_containers(&mut self, record: RecordPath<'_>, group: &ServerGroup) -> Vec<String> {
        let shards = self.shard_count(group);
        self.set(record, &["shards"], count(shards));
        self.set(record, &["replicas"], count(group.members.len() / shards - 1));
        let mut names = Vec::new();
        for (position, index) in group.members.iter().enumerate() {
            // `NAME-SHARD-COPY`. Shards count from 1 and copies from 0, so the first `shards` members are the primaries.
            let name = format!("{}-{}-{}", group.name, position % shards + 1, position / shards);
            self.draft.nodes.insert((record.section, group.name.clone(), name.clone()), *index);
            names.push(name);
        }
        names
    }

    /// The number of shards in the operator's resource, or else a guess. It always divides the number of nodes.
    fn shard_count(&mut self, group: &ServerGroup) -> usize {
        let nodes = group.members.len();
        let runtime = self.instances[group.members[0]].server.runtime.as_ref();
        let declared = runtime.and_then(|runtime| usize::try_from(runtime.placement.shards?).ok());
        if let Some(shards) = declared.filter(|shards| nodes.is_multiple_of(*shards)) {
            return shards;
        }
        let name = &group.name;
        self.draft.assumptions.push(format!(
            "the input does not show the shards of `{name}`, so `shards` and `replicas` in the spec are a guess: compare them with `CLUSTER SHARDS`"
        ));
        if nodes >= MIN_NODES_WITH_REPLICAS && nodes.is_multiple_of(2) { nodes / 2 } else { nodes }
    }

    /// Writes a sentinel set, and the `sentinel` table of each deployment that it monitors.
    fn add_sentinels(&mut self, name: &str, members: &[usize], monitored: &[&ServerGroup]) {
        let record = RecordPath { section: "sentinels", name };
        let first = &self.instances[members[0]];
        let monitors: Vec<_> = monitored.iter().filter_map(|group| self.monitor(group)).collect();
        let mut hosts = self.place(record, &sentinels_dir(name), members);
        // A sentinel lists the others, but not itself.
        let observed = monitored.first().and_then(|group| self.observed_monitor(group));
        let down = self.down_peers(observed.into_iter().flat_map(Monitored::sentinels), members.len() - 1);
        if !down.is_empty() {
            hosts.extend(down.iter().map(|peer| self.hosts.add(&peer.host, FALLBACK_HOST_NAME)));
            self.set(record, &["hosts"], list(&hosts));
        }
        self.add_unseen_sentinels(record, members, monitored, &mut hosts);
        self.add_record(
            record,
            first.platform,
            self.common_target(members),
            first.port,
            DEFAULT_SENTINEL_PORT,
        );
        self.add_resources(record, members);
        self.add_nodes(record, &hosts, 0, members, &down, first.port);
        // Sentinels that run Redis, and monitor only Redis, need no `engine`.
        let mut targets = monitored.iter().map(|group| self.target(group)).chain([first.target]);
        if targets.any(|target| target.engine != Engine::Redis) {
            self.set(record, &["engine"], text(first.target.engine.name()));
        }
        if let Some(tls) = first.tls(true) {
            self.set(record, &["tls"], RawValue::Table(tls));
        }

        let password = shared_password(&monitors);
        if let Some(password) = password {
            self.set(record, &["auth", "password"], password.clone());
        }
        for (group, monitor) in monitored.iter().zip(&monitors) {
            let mut table = self.sentinel_table(name, group, monitor);
            if password.is_some() {
                // The `auth` of the set replaces these settings.
                table.entries.retain(|key, _| !key.starts_with("auth-"));
            }
            let deployment = RecordPath { section: self.target(group).engine.name(), name: &group.name };
            self.set(deployment, &["sentinel"], RawValue::Table(table));
            self.draft.monitored.insert(group.name.clone());
            // Servers without a file must require the password that their sentinels use.
            if group.members.is_empty()
                && let Some(password) = shared_password(std::slice::from_ref(monitor))
            {
                self.set(deployment, &["replication", "password"], password.clone());
            }
        }
    }

    /// Adds placeholder sentinels up to the quorum, if the input may not have all sentinels. Like `check`, this assumes
    /// that a single service may be scaled, and that one or two files may be templates for more.
    fn add_unseen_sentinels(
        &mut self,
        record: RecordPath<'_>,
        members: &[usize],
        monitored: &[&ServerGroup],
        hosts: &mut Vec<String>,
    ) {
        let first = &self.instances[members[0]];
        // Files with at least this many sentinels are taken to be the whole set.
        let min_complete_set = if first.platform.has_hosts() { 3 } else { 2 };
        let quorum = monitored.iter().filter_map(|group| self.monitor(group)?.quorum).max();
        let needed = usize::try_from(quorum.unwrap_or(0).min(MAX_SENTINELS)).unwrap_or(0);
        let is_input_complete = members.len() >= min_complete_set && first.server.live.is_none();
        if needed <= hosts.len() || is_input_complete {
            return;
        }
        let name = record.name;
        let found = hosts.len();
        self.draft.assumptions.push(format!(
            "the quorum of the sentinel set `{name}` needs {needed} sentinels, but the input has only {found}: the spec adds the missing ones"
        ));
        if !first.platform.has_hosts() {
            return self.set(record, &["count"], count(needed));
        }
        // No other machine could reach a primary on loopback.
        let is_local = first.endpoint.primaries().any(|address| address.is_loopback());
        for number in found + 1..=needed {
            let host = if is_local {
                hosts[0].clone()
            } else {
                self.hosts.add_placeholder(&format!("sentinel-{number}"))
            };
            hosts.push(host);
        }
        self.set(record, &["hosts"], list(hosts));
    }

    /// The `sentinel` table of a deployment that the sentinel set `set` monitors.
    fn sentinel_table(&self, set: &str, group: &ServerGroup, monitor: &MonitoredPrimary) -> RawTable {
        let mut table = monitor.settings.clone();
        let span = Span::default();
        let majority = (group.sentinels.len() / 2 + 1).try_into().unwrap_or(1);
        table.set("set", text(set), span);
        table.set("quorum", RawValue::Integer(monitor.quorum.unwrap_or(majority)), span);
        let withheld = &self.instances[group.sentinels[0]].withheld_words;
        if let Some(name) =
            group.master_name.as_ref().filter(|name| **name != group.name && !withheld.contains(*name))
        {
            table.set("master-name", text(name), span);
        }
        table
    }

    /// Writes the memcached deployments: one for all copies of a container, and one per port for the other servers.
    /// `taken` has the names that other deployments already use.
    fn add_memcached(&mut self, mut taken: BTreeSet<String>) {
        let instances = self.instances;
        let mut deployments: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, instance) in instances.iter().enumerate() {
            if instance.server.kind == ConfigKind::Memcached {
                let container = instance.server.is_named_container().then_some(&instance.server.declaration);
                deployments.entry((container, instance.port)).or_default().push(index);
            }
        }
        for ((_, port), members) in deployments {
            let first = &instances[members[0]];
            let name = name_on(first.platform, &deployment_name(first.server, "memcached"), instances);
            let name = unique_name(&name, |name| taken.contains(name));
            let record = RecordPath { section: "memcached", name: &name };
            let hosts = self.place(record, &name, &members);
            self.add_record(
                record,
                first.platform,
                self.common_target(&members),
                port,
                DEFAULT_MEMCACHED_PORT,
            );
            self.add_modules(record, first);
            self.add_resources(record, &members);
            self.add_nodes(record, &hosts, 0, &members, &[], port);
            taken.insert(name);
        }
    }
}

/// The `auth-pass` that the sentinels use for all of these primaries, which can become the `auth` of their set.
///
/// `None` if any has an `auth-user`: in `auth`, that user would get derived permissions instead of its own.
fn shared_password(monitors: &[MonitoredPrimary]) -> Option<&RawValue> {
    let password = &monitors.first()?.settings.get(AUTH_PASS)?.value;
    let is_shared = monitors.iter().map(|monitor| &monitor.settings).all(|settings| {
        settings.get(AUTH_USER).is_none()
            && settings.get(AUTH_PASS).is_some_and(|other| same_value(&other.value, password))
    });
    // A table is a secret reference, such as `{ env = … }`.
    (is_shared && matches!(password, RawValue::Table(_))).then_some(password)
}

fn text(text: &str) -> RawValue {
    RawValue::Text(text.to_owned())
}

fn count(number: usize) -> RawValue {
    RawValue::Integer(number.try_into().unwrap_or(i64::MAX))
}

/// The names that a spec gives to the containers of a deployment.
fn containers(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|index| format!("{prefix}-{index}")).collect()
}

fn list(hosts: &[String]) -> RawValue {
    RawValue::List(hosts.iter().map(|host| text_node(host)).collect())
}
