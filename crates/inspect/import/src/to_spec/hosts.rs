//! Builds the `[hosts]` table of an imported spec, and decides which servers share a host.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use cachewright_model::peers::{Address, Network, is_host, same_host};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::spec::sanitize_name;
use cachewright_scan::server::names::deployment_name;
use cachewright_servers::value::format_size;

use super::SpecDraft;
use super::instance::ImportedInstance;
use super::names::unique_name;
use super::tables::set_path;

/// The hosts that have been added so far.
pub(super) struct Hosts<'i, 's> {
    instances: &'i [ImportedInstance<'s>],
    by_name: BTreeMap<String, Host>,
    /// The name of the host of each Compose project whose containers use the host network.
    by_project: BTreeMap<usize, String>,
}

#[derive(Default)]
struct Host {
    /// `None` if the user has to fill it in.
    address: Option<String>,
    /// The memory limit of each server on the host. `None` for a server that has none.
    memory_limits: Vec<Option<u64>>,
}

impl<'i, 's> Hosts<'i, 's> {
    pub(super) fn new(instances: &'i [ImportedInstance<'s>]) -> Self {
        Hosts { instances, by_name: BTreeMap::new(), by_project: BTreeMap::new() }
    }

    /// Returns the name of the host with this address, and adds the host if it is new. A new host is named after the
    /// first label of its DNS name, or else `fallback`. An address that may be confidential is left out.
    pub(super) fn add(&mut self, address: &str, fallback: &str) -> String {
        let is_withheld = self
            .instances
            .iter()
            .any(|instance| instance.withheld_words.iter().any(|word| same_host(word, address)));
        let is_declared = self.instances.iter().any(|instance| instance.server.address() == Some(address));
        if (is_withheld && !is_declared) || !is_host(address) {
            return self.add_placeholder(fallback);
        }
        if let Some(name) = self.name_at(address) {
            return name.clone();
        }
        let is_ip = address.parse::<IpAddr>().is_ok();
        let label = if is_ip { None } else { address.split('.').next() };
        self.insert(label.unwrap_or(fallback), Some(address.to_owned()))
    }

    /// The name of the host with this address. As in a spec, `localhost` and `127.0.0.1` are one machine.
    fn name_at(&self, address: &str) -> Option<&String> {
        let wanted = Address::new(address, 0).canonical();
        let (name, _) = self.by_name.iter().find(|(_, host)| {
            host.address.as_deref().is_some_and(|known| Address::new(known, 0).canonical() == wanted)
        })?;
        Some(name)
    }

    /// Adds a host whose address the user has to fill in, and returns its unique name.
    pub(super) fn add_placeholder(&mut self, name: &str) -> String {
        self.insert(name, None)
    }

    fn insert(&mut self, name: &str, address: Option<String>) -> String {
        let name = unique_name(&sanitize_name(name), |name| self.by_name.contains_key(name));
        self.by_name.insert(name.clone(), Host { address, ..Host::default() });
        name
    }

    /// Returns the name of each server's host.
    pub(super) fn add_servers(&mut self, members: &[usize]) -> Vec<String> {
        members.iter().map(|index| self.add_server(&self.instances[*index])).collect()
    }

    fn add_server(&mut self, instance: &ImportedInstance<'_>) -> String {
        // Containers on the host's network are on one machine, unless Swarm spreads them.
        let is_spread = instance.server.runtime.iter().any(|runtime| runtime.placement.replicas.is_some());
        if instance.endpoint.network == Network::DockerHost && !is_spread {
            return self.add_docker_host(instance.endpoint.project);
        }
        let name = match &instance.address {
            Some(address) => self.add(address, &deployment_name(instance.server, "cache-1")),
            None => self.add_by_path(instance),
        };
        // A container that moves to a host contributes its memory limit to that host's `memory`.
        let limit = match &instance.server.runtime {
            Some(runtime) if instance.server.is_named_container() => {
                runtime.limits.memory.map(|limit| limit.value)
            }
            _ => None,
        };
        self.by_name.entry(name.clone()).or_default().memory_limits.push(limit);
        name
    }

    /// The machine of a Compose project. Its address is only known if a server was assumed to have it.
    fn add_docker_host(&mut self, project: usize) -> String {
        const NAME: &str = "docker-host";
        if let Some(name) = self.by_project.get(&project) {
            return name.clone();
        }
        let assumed = self.instances.iter().find_map(|other| {
            let endpoint = &other.endpoint;
            let address = other.address.as_deref()?;
            let is_here = endpoint.project == project && endpoint.network == Network::DockerHost;
            // An address that the server does not state itself was assumed from what its replicas or sentinels connect to.
            (is_here && !endpoint.has_address(address)).then_some(address)
        });
        let name = match assumed {
            Some(address) => self.add(address, NAME),
            None => self.add_placeholder(NAME),
        };
        self.by_project.insert(project, name.clone());
        name
    }

    /// The host of a server without an address. The first of these applies: a known host with the name of the server's
    /// directory, the local machine, or a name made from the file or directory, which the caller then adds as a host.
    fn add_by_path(&mut self, instance: &ImportedInstance<'_>) -> String {
        let path = instance.server.path();
        let dir = path.parent().and_then(Path::file_name);
        if let Some(host) = self.by_name.keys().find(|name| dir.is_some_and(|dir| dir == name.as_str())) {
            return host.clone();
        }
        // Assume the local machine if no other server needs the same port, and all primaries are on loopback.
        let same_port =
            self.instances.iter().filter(|other| other.address.is_none() && other.port == instance.port);
        let mut primaries = self.instances.iter().flat_map(|other| other.endpoint.primaries());
        if same_port.count() == 1 && primaries.all(|address| address.is_loopback()) {
            return self.add("127.0.0.1", "local");
        }
        let same_stem =
            self.instances.iter().filter(|other| other.server.path().file_stem() == path.file_stem());
        // Only the directory distinguishes `a/redis.conf` from `b/redis.conf`.
        let name = match dir {
            Some(dir) if same_stem.count() > 1 => dir,
            _ => path.file_stem().unwrap_or_default(),
        };
        let name = sanitize_name(&name.to_string_lossy()).replace('.', "-");
        if name.starts_with(|c: char| c.is_ascii_digit()) { format!("host-{name}") } else { name }
    }

    /// Writes `[hosts]`, and notes each address that the user has to fill in.
    pub(super) fn write_to(self, draft: &mut SpecDraft) {
        for (name, host) in self.by_name {
            let address = host.address.unwrap_or_else(|| {
                draft.assumptions.push(format!(
                    "the address of the host `{name}` is unknown: set `address` under `[hosts]` in the spec"
                ));
                name.clone()
            });
            set_path(&mut draft.root, &["hosts", &name, "address"], RawValue::Text(address));
            // One server without a limit makes the sum unknown.
            let memory = host.memory_limits.iter().try_fold(0_u64, |sum, limit| sum.checked_add((*limit)?));
            if let Some(bytes) = memory.filter(|bytes| *bytes > 0) {
                set_path(&mut draft.root, &["hosts", &name, "memory"], RawValue::Text(format_size(bytes)));
            }
        }
    }
}
