//! Generates hosts for the platforms that have none: containers and managed services.
//!
//! Each node gets a host of its own, named after its container or pod, and the spec is rewritten to use these hosts.
//! The rest of the compiler then treats all platforms the same.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};

use super::logins::replication_login;
use crate::placement::MAX_SHARDS;
use crate::server::NO_ADDRESS_SUFFIX;
use crate::spec::{
    ByteSize, ContainerSpec, DataDir, DeploymentSpec, HostEntry, HostSpec, NameMap, PinRole, PinSpec,
    Platform, Port, Replicas, Spec, TlsSpec, TopologyKind,
};
use crate::{Host, sentinels_dir};

/// The volume of the official images.
const VOLUME: &str = "/data";
const DEFAULT_SENTINELS: usize = 3;
/// The number of standalone servers or memcached nodes if the spec gives none.
const DEFAULT_SERVERS: usize = 1;

type HostList = Spanned<Vec<Spanned<String>>>;

/// A spec in which every deployment has its platform and its hosts.
pub(super) struct Expanded {
    pub spec: Spec,
    /// The generated hosts.
    pub hosts: Vec<Host>,
    /// The declared hosts that a deployment names, but does not use on its platform.
    pub ignored_hosts: Vec<Spanned<String>>,
}

/// Collects the generated hosts while the records of the spec are rewritten.
struct Expander<'a> {
    declared: &'a Spec,
    hosts: Vec<Host>,
    /// The names of `hosts`, to detect duplicates.
    names: BTreeSet<String>,
    ignored_hosts: Vec<Spanned<String>>,
    diagnostics: &'a mut Diagnostics,
}

/// A deployment or a sentinel set.
#[derive(Clone, Copy)]
struct Group<'a> {
    name: &'a str,
    span: Span,
    platform: Platform,
    /// The memory limit of each container.
    memory: Option<Spanned<ByteSize>>,
    /// Whether its servers are independent of each other.
    is_standalone: bool,
}

impl<'a> Group<'a> {
    /// `None` if the deployment runs on declared hosts, so that none need to be generated.
    fn new(
        name: &'a Spanned<String>,
        platform: Option<Spanned<Platform>>,
        container: Option<&Spanned<ContainerSpec>>,
    ) -> Option<Self> {
        let platform = platform?.value;
        if platform.has_hosts() {
            return None;
        }
        let memory =
            if platform.has_containers() { container.and_then(|container| container.memory) } else { None };
        Some(Group { name: &name.value, span: name.span, platform, memory, is_standalone: false })
    }
}

/// The Kubernetes namespace: `namespace`, or else the name of the spec.
pub(crate) fn namespace(spec: &Spec) -> Option<Spanned<String>> {
    spec.namespace.clone().or_else(|| spec.name.clone().map(|name| name.map(|name| name.0)))
}

/// Rewrites a copy of the spec to use generated hosts. `None` if the spec names no platform.
pub(super) fn expand(declared: &Spec, diagnostics: &mut Diagnostics) -> Option<Expanded> {
    if !names_a_platform(declared) {
        return None;
    }
    let mut spec = declared.clone();
    let mut expander = Expander {
        declared,
        hosts: Vec::new(),
        names: BTreeSet::new(),
        ignored_hosts: Vec::new(),
        diagnostics,
    };

    for (name, record) in spec.redis.named_mut().chain(spec.valkey.named_mut()) {
        record.platform = record.platform.or(declared.platform);
        let Some(group) = Group::new(name, record.platform, record.container.as_ref()) else { continue };
        expander.expand_servers(group, record);
    }
    for (name, record) in spec.memcached.named_mut() {
        record.platform = record.platform.or(declared.platform);
        let Some(group) = Group::new(name, record.platform, record.container.as_ref()) else { continue };
        let group = Group { is_standalone: true, ..group };
        record.hosts = Some(expander.host_list(group, record.count, record.hosts.take(), DEFAULT_SERVERS));
        record.service = None;
        record.install_dir = None;
    }
    for (name, record) in spec.sentinels.named_mut() {
        record.platform = record.platform.or(declared.platform);
        let Some(group) = Group::new(name, record.platform, record.container.as_ref()) else { continue };
        // The hosts of sentinels are named after their output directory, such as `sentinels-main-0`.
        let group = Group { name: &sentinels_dir(name), ..group };
        record.hosts = Some(expander.host_list(group, record.count, record.hosts.take(), DEFAULT_SENTINELS));
        record.service = None;
        record.install_dir = None;
        record.data_dir = Some(volume(group));
    }
    Some(Expanded { spec, hosts: expander.hosts, ignored_hosts: expander.ignored_hosts })
}

fn names_a_platform(spec: &Spec) -> bool {
    spec.platform.is_some()
        || spec.redis.iter().chain(spec.valkey.iter()).any(|(_, record)| record.platform.is_some())
        || spec.sentinels.iter().any(|(_, record)| record.platform.is_some())
        || spec.memcached.iter().any(|(_, record)| record.platform.is_some())
}

fn volume(group: Group<'_>) -> Spanned<DataDir> {
    Spanned::new(DataDir(VOLUME.to_owned()), group.span)
}

impl Expander<'_> {
    /// Rewrites a Redis or Valkey deployment.
    ///
    /// Its topology keeps its shape, but every list of declared hosts is replaced with as many generated ones.
    fn expand_servers(&mut self, group: Group<'_>, record: &mut DeploymentSpec) {
        // These keys only apply on declared hosts.
        record.service = None;
        record.install_dir = None;
        record.data_dir = Some(volume(group));
        record.data_dir_shared = None;
        record.pins = NameMap::default();
        let hosts = record.hosts.take();
        self.ignore_hosts(record.initial_primary.take());

        let Some(topology) = record.topology else { return };
        // Of a list of replica hosts, only the length matters.
        let replicas = match record.replicas.clone() {
            Some(Spanned { value: Replicas::PerShard(count), span }) => {
                Spanned::new(usize::from(count), span)
            }
            Some(Spanned { value: Replicas::Hosts(hosts), span }) => {
                Spanned::new(self.ignore_hosts(hosts), span)
            }
            None => Spanned::new(0, group.span),
        };
        let first_host = self.hosts.len();
        match topology.value {
            TopologyKind::Standalone => {
                let group = Group { is_standalone: true, ..group };
                record.hosts = Some(self.host_list(group, record.count, hosts, DEFAULT_SERVERS));
            }
            TopologyKind::Replicated | TopologyKind::Sentinel => {
                self.ignore_hosts(hosts.map_or_default(|hosts| hosts.value));
                let mut names =
                    self.add_hosts(group, group.name, Spanned::new(replicas.value + 1, replicas.span), 0);
                record.initial_primary = Some(names.remove(0));
                record.replicas = Some(Spanned::new(Replicas::Hosts(names), replicas.span));
            }
            TopologyKind::Cluster => {
                self.ignore_hosts(hosts.map_or_default(|hosts| hosts.value));
                self.expand_cluster(group, record, replicas.value + 1);
            }
        }
        if group.platform.is_managed() {
            self.adapt_to_service(group, record, first_host);
        }
    }

    /// Generates the hosts `NAME-SHARD-INDEX` of a cluster. Each node is pinned, so that its name and its shard agree.
    fn expand_cluster(&mut self, group: Group<'_>, record: &mut DeploymentSpec, shard_size: usize) {
        let span = record.shards.map_or(group.span, |shards| shards.span);
        let shards = record.shards.map_or(1, |shards| shards.value).clamp(1, MAX_SHARDS.into());
        let port = record.port.unwrap_or(Spanned::new(Port(super::nodes::DEFAULT_PORT), span));
        let mut hosts = Vec::new();
        for (index, shard) in (1..=shards).enumerate() {
            // Each shard starts in the next zone, which spreads the primaries over the zones.
            let names = self.add_hosts(
                group,
                &format!("{}-{shard}", group.name),
                Spanned::new(shard_size, span),
                index,
            );
            for (position, name) in names.iter().enumerate() {
                let role = if position == 0 { PinRole::Primary } else { PinRole::Replica };
                let pin = PinSpec {
                    host: Some(name.clone()),
                    port: Some(port),
                    shard: Some(Spanned::new(shard, span)),
                    role: Some(Spanned::new(role, span)),
                    slots: None,
                };
                record.pins.insert(name.clone(), pin);
            }
            hosts.extend(names);
        }
        record.hosts = Some(Spanned::new(hosts, span));
    }

    /// Drops what a managed service does itself: replication and certificates. Clients reach the service at one
    /// endpoint, which becomes the address of the deployment's first node, `self.hosts[first_host]`.
    fn adapt_to_service(&mut self, group: Group<'_>, record: &mut DeploymentSpec, first_host: usize) {
        let managed = record.managed.as_ref();
        let has_tls = managed.and_then(|managed| managed.tls).unwrap_or(Spanned::new(true, group.span));
        record.tls = has_tls.value.then(|| Spanned::new(TlsSpec::default(), has_tls.span));
        // Without users, a replication login for the default user is also the password of the clients, who still need it.
        let has_users = !record.users.is_empty();
        record.replication.take_if(|table| {
            has_users || replication_login(table).is_none_or(|login| !login.is_default_user())
        });
        record.build = None;
        if let Some(endpoint) = managed.and_then(|managed| managed.endpoint.as_ref())
            && let Some(host) = self.hosts.get_mut(first_host)
        {
            self.diagnostics.extend(super::hosts::check_address(endpoint));
            host.address.clone_from(endpoint);
        }
    }

    /// Generates a list of hosts: `count` of them, or else as many as `hosts` lists, or else `default`.
    fn host_list(
        &mut self,
        group: Group<'_>,
        count: Option<Spanned<i64>>,
        hosts: Option<HostList>,
        default: usize,
    ) -> HostList {
        let listed = hosts.map(|hosts| hosts.map(|hosts| self.ignore_hosts(hosts)));
        // Decoding has reported a count that is out of range.
        let count = count.map(|count| count.map(|count| usize::try_from(count.clamp(1, 1000)).unwrap_or(1)));
        let count = count.or(listed).unwrap_or(Spanned::new(default, group.span));
        Spanned::new(self.add_hosts(group, group.name, count, 0), count.span)
    }

    /// Records hosts that this platform does not use, so that they are not reported as unused. Returns their number.
    fn ignore_hosts(&mut self, hosts: impl IntoIterator<Item = Spanned<String>>) -> usize {
        let hosts = Vec::from_iter(hosts);
        let names =
            hosts.iter().map(|entry| entry.as_ref().map(|text| HostEntry::parse(text).name().into_owned()));
        self.ignored_hosts.extend(names.filter(|name| self.declared.hosts.declares(name)));
        hosts.len()
    }

    /// Generates the hosts `PREFIX-0`, `PREFIX-1` and so on, and returns their names. If the platform has zones, the
    /// hosts take turns in them, starting at index `first_zone`.
    fn add_hosts(
        &mut self,
        group: Group<'_>,
        prefix: &str,
        count: Spanned<usize>,
        first_zone: usize,
    ) -> Vec<Spanned<String>> {
        let namespace = namespace(self.declared).map_or_default(|name| name.value);
        let names: Vec<_> =
            (0..count.value).map(|index| Spanned::new(format!("{prefix}-{index}"), count.span)).collect();
        for (index, name) in names.iter().enumerate() {
            if self.declared.hosts.declares(name) || !self.names.insert(name.value.clone()) {
                let title = format!(
                    "a node of `{}` would be called `{}`, but another node or host already has that name",
                    group.name, name.value
                );
                self.diagnostics.push(
                    Diagnostic::new(builtin::DUPLICATE_NAME, group.span, title).help("rename one of them"),
                );
            }

            let capabilities = group.platform.capabilities();
            let pattern = match &capabilities.standalone_address {
                Some(pattern) if group.is_standalone => Some(pattern),
                _ => capabilities.address.as_ref(),
            };
            let address = match pattern {
                Some(pattern) => pattern
                    .replace("{node}", name)
                    .replace("{group}", group.name)
                    .replace("{namespace}", &namespace),
                None => format!("{}{NO_ADDRESS_SUFFIX}", name.value),
            };

            let mut spec = HostSpec { memory: group.memory, ..HostSpec::default() };
            if let Some(zones) = capabilities.zones {
                let zone = (first_zone + index) % zones + 1;
                spec.zone = Some(Spanned::new(format!("zone-{zone}"), count.span));
            }
            self.hosts.push(Host {
                name: name.clone(),
                address: Spanned::new(address, count.span),
                spec,
                platform: group.platform,
            });
        }
        names
    }
}
