//! Builds the hosts and topology of an imported spec. `import::settings` adds the settings.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::Span;
use cachewright_live::{Instance, Monitored};
use cachewright_model::peers::{Address, Resolver, same_host};
use cachewright_model::runtime::Handle;
use cachewright_model::spec::raw::{RawTable, RawValue};
use cachewright_model::spec::{Platform, TopologyKind, is_name, sanitize_name};
use cachewright_model::{ReadConfig, sentinels_dir};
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

const DEFAULT_NAMESPACE: &str = "default";
/// For a server whose volume has no known size. It is the default of a spec.
const MIN_VOLUME_BYTES: u64 = 10 << 30;

/// A spec without settings, and which file each of its nodes comes from.
#[derive(Debug, Default)]
pub(crate) struct SpecDraft {
    pub root: RawTable,
    /// Maps (root table, deployment, node) to the index of the instance. The root table is `redis`, `sentinels`, etc.
    pub nodes: BTreeMap<(&'static str, String, String), usize>,
    /// The deployments that may have more replicas than the input shows, by name.
    pub may_have_more_replicas: BTreeSet<String>,
    /// The indexes of the instances whose port the spec publishes.
    pub published: BTreeSet<usize>,
    /// What the input leaves open, and the user should confirm.
    pub assumptions: Vec<String>,
    /// Where the spec differs from the input, because the language cannot express that.
    pub deviations: Vec<String>,
}

/// The root table and the name of a deployment or sentinel set.
type RecordPath<'a> = (&'static str, &'a str);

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
    // The address that no input has may be that of any server whose files we read.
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
    fn set(&mut self, (section, name): RecordPath<'_>, keys: &[&str], value: RawValue) {
        set_path(&mut self.draft.root, &[&[section, name], keys].concat(), value);
    }

    /// That of the group's servers, or else of its sentinels.
    fn target(&self, group: &ServerGroup) -> Target {
        self.common_target(if group.members.is_empty() { &group.sentinels } else { &group.members })
    }

    /// The oldest version among these servers, or its minor version if they run several patch releases of that.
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

    /// What the first of the group's sentinels knows about it.
    fn monitor(&self, group: &ServerGroup) -> Option<MonitoredPrimary> {
        let (sentinel, name) = (&self.instances[*group.sentinels.first()?], group.master_name.as_ref()?);
        let mut monitor = sentinel.monitor(name);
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

    fn add_platform(&mut self) {
        if let Some(platform) = self.common_platform().filter(|platform| !platform.is_default()) {
            self.draft.root.set("platform", text(platform.name()), Span::default());
        }
        let pods = self.instances.iter().filter(|instance| instance.platform.has_pods());
        let namespaces: BTreeSet<&str> = pods
            .map(|pod| {
                let stated = pod.server.runtime.as_ref().and_then(|runtime| runtime.namespace.as_deref());
                stated.filter(|name| is_name(name)).unwrap_or(DEFAULT_NAMESPACE)
            })
            .collect();
        let Some(first) = namespaces.first() else { return };
        self.draft.root.set("namespace", text(first), Span::default());
        let mut handles =
            self.instances.iter().filter_map(|pod| pod.server.runtime.as_ref()?.handle.as_ref());
        if handles.any(|handle| matches!(handle, Handle::Pod(pod) if !pod.has_stated_namespace)) {
            self.draft.assumptions.push(format!(
                "the input names no namespace, so the spec and the steps have `{first}`: replace that if the pods run elsewhere"
            ));
        }
        if namespaces.len() > 1 {
            self.draft.deviations.push(format!("a spec has one namespace: all pods are in `{first}`"));
        }
    }

    /// Writes where independent servers run, and returns the name of each one's host.
    fn place(&mut self, record: RecordPath<'_>, prefix: &str, members: &[usize]) -> Vec<String> {
        if self.instances[members[0]].platform.has_hosts() {
            let hosts = self.hosts.add_servers(members);
            self.set(record, &["hosts"], list(&hosts));
            return hosts;
        }
        // Without a count, a spec has one server, but three sentinels.
        if members.len() > 1 || record.0 == "sentinels" {
            self.set(record, &["count"], count(members.len()));
        }
        if let [only] = members
            && let Some(port) = self.instances[*only].published_port()
        {
            self.set(record, &["container", "publish"], RawValue::Integer(port.into()));
            self.draft.published.insert(*only);
        }
        containers(prefix, members.len())
    }

    fn add_resources(&mut self, record: RecordPath<'_>, members: &[usize]) {
        self.add_memory_limit(record, members);
        let instances = self.instances;
        let pods = members.iter().map(|index| &instances[*index]).filter(|pod| pod.platform.has_pods());
        let runtimes = || pods.clone().filter_map(|pod| pod.server.runtime.as_ref());
        if let Some(request) = runtimes().filter_map(|runtime| runtime.cpu_request).max() {
            self.set(record, &["container", "cpu"], text(&format!("{request}m")));
        }
        if record.0 != Engine::Memcached.name() {
            self.add_volume(record, &pods.collect::<Vec<_>>());
        }
    }

    fn add_volume(&mut self, record: RecordPath<'_>, pods: &[&ImportedInstance<'_>]) {
        let runtimes = || pods.iter().filter_map(|pod| pod.server.runtime.as_ref());
        let claims = runtimes().flat_map(|runtime| &runtime.mounts).filter_map(|mount| mount.claim.as_ref());
        let claim = claims.max_by_key(|claim| claim.bytes);
        let class = claim.and_then(|claim| claim.storage_class.as_ref());
        if let Some(class) = class.filter(|class| is_name(class.as_str())) {
            self.set(record, &["container", "storage-class"], text(class.as_str()));
        }
        let [first, ..] = pods else { return };
        let size_key = ["container", "volume-size"];
        if let Some(bytes) = claim.and_then(|claim| claim.bytes) {
            // If that is too small, `check` says so.
            self.set(record, &size_key, text(&format_size(bytes)));
        } else if pods.len() == 1
            && first.server.kind == ConfigKind::Server
            && first.config.persists() == Some(false)
        {
            self.set(record, &size_key, RawValue::Integer(0));
        } else if first.server.kind == ConfigKind::Server {
            // A save writes the new file before it removes the old one.
            let needed = first.config.bytes(MAXMEMORY).unwrap_or(0).saturating_mul(2);
            let size = format_size(needed.max(MIN_VOLUME_BYTES));
            self.set(record, &size_key, text(&size));
            self.draft.assumptions.push(format!(
                "each pod of `{}` claims a new volume of {size}: check `volume-size` and `storage-class` under `container`",
                record.1
            ));
        }
    }

    /// A deployment has one limit for all of its containers: the highest. One without a limit makes it unlimited.
    fn add_memory_limit(&mut self, record: RecordPath<'_>, members: &[usize]) {
        let limit = |index: &usize| {
            let instance = &self.instances[*index];
            let limit = instance.server.runtime.as_ref()?.memory_limit?.value;
            instance.platform.has_containers().then_some(limit)
        };
        let limits: Vec<Option<u64>> = members.iter().map(limit).collect();
        if limits.windows(2).any(|pair| pair[0] != pair[1]) {
            let name = record.1;
            self.draft.assumptions.push(format!(
                "the containers of `{name}` differ in their memory limits: the spec has the most generous one"
            ));
        }
        let limits: Option<Vec<u64>> = limits.into_iter().collect();
        if let Some(highest) = limits.and_then(|limits| limits.into_iter().max()) {
            self.set(record, &["container", "memory"], text(&format_size(highest)));
        }
    }

    fn add_record(
        &mut self,
        record: RecordPath<'_>,
        (platform, target): (Platform, Target),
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

    /// `hosts` has `members` from the position `first` on, and then the servers that are `down`.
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
            let (host, port) = (&hosts[first + number], ports[number]);
            if port != derived_port {
                self.set(record, &["nodes", &id, "port"], RawValue::Integer(port.into()));
            }
            if port != derived_port && id != *host {
                self.draft.assumptions.push(format!(
                    "`{id}` of `{}` is the server on port {port}: a spec names the nodes of a host by counting up from its `port`",
                    record.1
                ));
            }
            if let Some(index) = members.get(number) {
                self.draft.nodes.insert((record.0, record.1.to_owned(), id), *index);
            } else {
                self.draft.assumptions.push(format!(
                    "the server on port {port} of `{host}` does not answer: the spec has it as `{}/{id}`, because the sentinels do. If it is gone for good, remove it",
                    record.1
                ));
            }
        }
    }

    /// What the first of the group's sentinels reports about it, if that one runs.
    fn observed_monitor(&self, group: &ServerGroup) -> Option<&'i Monitored> {
        let live = self.instances[*group.sentinels.first()?].server.live.as_ref()?;
        live.observed.monitor(group.master_name.as_ref()?)
    }

    /// The peers that we have not read, and that we or their sentinel cannot reach. They still belong to their set.
    ///
    /// `known` are the sentinel's replicas or other sentinels, and `read` is how many of that kind we have read.
    fn down(&self, known: impl Iterator<Item = &'i Instance>, read: usize) -> Vec<&'i Instance> {
        let was_read = |peer: &Instance| {
            let mut same_port = self.instances.iter().filter(|instance| instance.port == peer.port);
            same_port.any(|instance| instance.address.as_ref().is_some_and(|own| same_host(own, &peer.host)))
        };
        // The sentinel's flags are not enough: it clears `disconnected` whenever it tries to connect again
        // (`sentinelReconnectInstance` in sentinel.c), and it may be behind the firewall that stops us.
        let is_unreachable = |peer: &Instance| {
            self.unreachable.iter().any(|own| own.port == peer.port && same_host(&own.host, &peer.host))
        };
        let mut peers: Vec<&Instance> = known.collect();
        // A server that we read through a tunnel looks unreachable at its reported address. Do not add it twice.
        let has_tunnels = peers.iter().filter(|peer| !is_unreachable(peer)).count() < read;
        peers
            .retain(|peer| !was_read(peer) && (!peer.is_reachable() || is_unreachable(peer) && !has_tunnels));
        peers
    }

    fn down_replicas(&self, group: &ServerGroup) -> Vec<&'i Instance> {
        let Some(monitored) = self.observed_monitor(group) else { return Vec::new() };
        let read = group.members.len().saturating_sub(group.unimported_primary.is_none().into());
        self.down(monitored.replicas(), read)
    }

    fn add_deployment(&mut self, group: &ServerGroup) {
        let target = self.target(group);
        let record = (target.engine.name(), group.name.as_str());
        let first = group.members.first().map(|index| &self.instances[*index]);
        let primary_port = group.unimported_primary.as_ref().map(|address| address.port);
        let port = primary_port.or(first.map(|first| first.port)).unwrap_or(6379);
        let platform = group.platform(self.instances);
        self.add_record(record, (platform, target), port, 6379);
        if let Some(first) = first {
            self.add_modules(record, first);
        }
        self.add_resources(record, &group.members);
        // A file or a unit is one machine of any number.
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
                let down = self.down_replicas(group);
                self.add_nodes(record, &hosts, primary_port.is_some().into(), &group.members, &down, port);
                hosts
            }
        };
        let has_peers = group.topology != TopologyKind::Standalone;
        // If only the sentinels are known, and they connect with TLS, their certificates are the best guess.
        let of_sentinels = || {
            let tls = self.instances[*group.sentinels.first()?].tls(true)?;
            let connects_with_tls = matches!(tls.get("replication")?.value, RawValue::Bool(true));
            // Their port says nothing about that of a server.
            (connects_with_tls && tls.get("port").is_none()).then_some(tls)
        };
        if let Some(tls) = first.map_or_else(of_sentinels, |first| first.tls(has_peers)) {
            self.set(record, &["tls"], RawValue::Table(tls));
        }
        if has_peers && BTreeSet::from_iter(&hosts).len() < hosts.len().max(2) {
            // Nodes that share a host do not survive its failure.
            self.set(record, &["survives"], text("nothing"));
        }
        if !has_peers && first.is_some_and(|first| first.endpoint.cluster.is_some()) {
            let (name, live) = (&group.name, first.and_then(|first| first.server.live.as_ref()));
            if live.is_some_and(|live| live.observed.is_outside_cluster()) {
                self.draft.deviations.push(format!(
                    "`{name}` is in cluster mode, but in no cluster, so it serves no keys: it is new or was reset"
                ));
            } else {
                self.draft
                    .assumptions
                    .push(format!("`{name}` is part of a cluster: import all of its nodes together"));
            }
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
            let (name, first) = (&group.name, &hosts[0]);
            self.draft
                .assumptions
                .push(format!("`{name}` chooses its primary at run time: the spec assumes `{first}`"));
        }
        hosts
    }

    /// The host of each node, including the nodes that only other servers mention.
    fn add_hosts(&mut self, group: &ServerGroup, port: u16) -> Vec<String> {
        let (name, mut hosts) = (&group.name, self.hosts.add_servers(&group.members));
        if let Some(address) = &group.unimported_primary {
            hosts.insert(0, self.hosts.add(&address.host, "primary"));
            self.draft
                .assumptions
                .push(format!("the primary of `{name}` is not in the input: its settings are a guess"));
        }
        // `add_nodes` expects these right after the members.
        let down = self.down_replicas(group);
        hosts.extend(down.iter().map(|peer| self.hosts.add(&peer.host, "cache-1")));
        if let Some(monitor) = self.monitor(group)
            && group.members.is_empty()
        {
            let is_down =
                |host: &str| down.iter().any(|peer| peer.port == port && same_host(&peer.host, host));
            let replicas =
                monitor.replicas.iter().filter(|replica| replica.1 == port && !is_down(&replica.0));
            hosts.extend(replicas.map(|(address, _)| self.hosts.add(address, "replica")));
        }
        hosts
    }

    fn add_cluster(&mut self, record: RecordPath<'_>, group: &ServerGroup, hosts: &[String]) {
        let (instances, name) = (self.instances, &group.name);
        for (host, index) in hosts.iter().zip(&group.members) {
            self.draft
                .nodes
                .insert((record.0, name.clone(), format!("{host}-{}", instances[*index].port)), *index);
        }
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
            let name = format!("{}-{}-{}", group.name, position % shards + 1, position / shards);
            self.draft.nodes.insert((record.0, group.name.clone(), name.clone()), *index);
            names.push(name);
        }
        names
    }

    /// The number that an operator is given, or else a guess. It divides the number of nodes.
    fn shard_count(&mut self, group: &ServerGroup) -> usize {
        let nodes = group.members.len();
        let runtime = self.instances[group.members[0]].server.runtime.as_ref();
        let declared = runtime.and_then(|runtime| usize::try_from(runtime.shards?).ok());
        if let Some(shards) = declared.filter(|shards| nodes.is_multiple_of(*shards)) {
            return shards;
        }
        let name = &group.name;
        self.draft
            .assumptions
            .push(format!("the shards of `{name}` are a guess: compare with `CLUSTER SHARDS`"));
        if nodes >= MIN_NODES_WITH_REPLICAS && nodes.is_multiple_of(2) { nodes / 2 } else { nodes }
    }

    fn add_sentinels(&mut self, name: &str, members: &[usize], monitored: &[&ServerGroup]) {
        let (record, first) = (("sentinels", name), &self.instances[members[0]]);
        let monitors: Vec<_> = monitored.iter().filter_map(|group| self.monitor(group)).collect();
        let mut hosts = self.place(record, &sentinels_dir(name), members);
        let observed = monitored.first().and_then(|group| self.observed_monitor(group));
        let down = self.down(observed.into_iter().flat_map(Monitored::sentinels), members.len() - 1);
        if !down.is_empty() {
            hosts.extend(down.iter().map(|peer| self.hosts.add(&peer.host, "cache-1")));
            self.set(record, &["hosts"], list(&hosts));
        }
        self.add_unseen_sentinels(record, members, monitored, &mut hosts);
        self.add_record(record, (first.platform, self.common_target(members)), first.port, 26379);
        self.add_resources(record, members);
        self.add_nodes(record, &hosts, 0, members, &down, first.port);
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
            table.entries.retain(|key, _| password.is_none() || !key.starts_with("auth-"));
            let deployment = (self.target(group).engine.name(), group.name.as_str());
            self.set(deployment, &["sentinel"], RawValue::Table(table));
            // Servers without a file must require the password that their sentinels use.
            if group.members.is_empty()
                && let Some(password) = shared_password(std::slice::from_ref(monitor))
            {
                self.set(deployment, &["replication", "password"], password.clone());
            }
        }
    }

    /// Adds sentinels up to the quorum where `check` does not take those in the input to be all: one service may be
    /// scaled, and two files may be templates for more.
    fn add_unseen_sentinels(
        &mut self,
        record: RecordPath<'_>,
        members: &[usize],
        monitored: &[&ServerGroup],
        hosts: &mut Vec<String>,
    ) {
        let first = &self.instances[members[0]];
        let all_from = if first.platform.has_hosts() { 3 } else { 2 };
        let quorum = monitored.iter().filter_map(|group| self.monitor(group)?.quorum).max();
        let needed = usize::try_from(quorum.unwrap_or(0).min(MAX_SENTINELS)).unwrap_or(0);
        if needed <= hosts.len() || (members.len() >= all_from && first.server.live.is_none()) {
            return;
        }
        let (name, found) = (record.1, hosts.len());
        self.draft
            .assumptions
            .push(format!("`{name}` has {needed} sentinels for its quorum, but the input only {found}"));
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

    fn sentinel_table(&self, set: &str, group: &ServerGroup, monitor: &MonitoredPrimary) -> RawTable {
        let (mut table, span) = (monitor.settings.clone(), Span::default());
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

    /// One deployment for the copies of each container, and for the other servers one per port.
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
            let record = ("memcached", name.as_str());
            let hosts = self.place(record, &name, &members);
            self.add_record(record, (first.platform, self.common_target(&members)), port, 11211);
            self.add_modules(record, first);
            self.add_resources(record, &members);
            self.add_nodes(record, &hosts, 0, &members, &[], port);
            taken.insert(name);
        }
    }
}

/// The password for a set's `auth`, which applies to every primary. A user there would get derived permissions instead
/// of its own.
fn shared_password(monitors: &[MonitoredPrimary]) -> Option<&RawValue> {
    let password = &monitors.first()?.settings.get(AUTH_PASS)?.value;
    let is_shared = monitors.iter().map(|monitor| &monitor.settings).all(|settings| {
        settings.get(AUTH_USER).is_none()
            && settings.get(AUTH_PASS).is_some_and(|other| same_value(&other.value, password))
    });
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
