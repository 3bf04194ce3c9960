//! Describes the containers of a deployment for the templates of Compose and Kubernetes.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::sizing::footprint::container_memory;
use cachewright_model::spec::{SecretRef, Survives};
use cachewright_model::{AnyNode, HostId, Model, NodeId, NodeKind};
use cachewright_render::{Artifact, NodeLayout, meet_address, memcached, sha256_hex, start_script};
use serde::Serialize;

use super::{image, variables, volume_size};

pub(super) const SCRIPT: &str = include_str!("../../../../templates/container.sh");
/// The users in the official images.
const SERVER_USER: u32 = 999;
const MEMCACHED_USER: u32 = 11211;
/// For the scripts and probes, and for the buffers of clients.
const SPARE_MIB: u64 = 48;
const CHECKSUM_DIGITS: usize = 16;

/// A deployment, a sentinel set, or one shard of a cluster.
#[derive(Serialize)]
pub(crate) struct Workload {
    name: String,
    /// The directory of its deployment or sentinel set.
    pub group: String,
    image: String,
    user: u32,
    ports: Vec<Port>,
    /// Those of all its pods, for a platform on which they have one template.
    pub secrets: Secrets,
    /// `None` for memcached.
    volume_mib: Option<u64>,
    storage_class: Option<String>,
    survives: Option<&'static str>,
    has_peers: bool,
    /// The containers that start before it, and stop after it.
    waits_for: Vec<String>,
    pods: Vec<Pod>,
}

#[derive(Serialize)]
struct Port {
    name: &'static str,
    number: u16,
}

/// What containers get from outside the rendered files.
#[derive(Serialize)]
pub(crate) struct Secrets {
    /// The names of environment variables.
    pub variables: BTreeSet<String>,
    pub host_files: Vec<HostFile>,
}

/// A file that the spec names but does not render, such as a certificate.
#[derive(Serialize)]
pub(crate) struct HostFile {
    pub path: String,
    /// Its key in the Kubernetes Secret.
    pub key: String,
}

#[derive(Serialize)]
struct Pod {
    name: String,
    port: u16,
    published_port: Option<u16>,
    memory_mib: Option<u64>,
    secrets: Secrets,
    /// Only for memcached.
    arguments: Option<Vec<String>>,
    /// The names of its rendered files.
    files: Vec<String>,
    /// Covers its files and the scripts, so that Compose replaces the container when one of them changes.
    checksum: String,
}

/// `files` are the rendered files of the nodes.
pub(crate) fn workloads(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact]) -> Vec<Workload> {
    if nodes.is_empty() {
        return Vec::new();
    }
    let mut by_node: BTreeMap<&NodeId, Vec<&Artifact>> = BTreeMap::new();
    for file in files {
        file.node.iter().for_each(|node| by_node.entry(node).or_default().push(file));
    }
    let memory = container_memory(model);
    let workload = |nodes: &[AnyNode<'_>]| {
        let files = |node: &AnyNode<'_>| by_node.get(node.id()).map_or(&[][..], Vec::as_slice);
        let pod = |node: &AnyNode<'_>| {
            let secrets = Secrets::new(model, &[*node], files(node).iter().copied());
            Pod::new(node, files(node), secrets, &memory)
        };
        let secrets = Secrets::new(model, nodes, nodes.iter().flat_map(files).copied());
        Workload::new(model, nodes, secrets, nodes.iter().map(pod).collect())
    };
    nodes.chunk_by(|a, b| a.workload() == b.workload()).map(workload).collect()
}

impl Secrets {
    /// What these nodes of one deployment need. `files` are their rendered files.
    fn new<'f>(model: &Model, nodes: &[AnyNode<'_>], files: impl Iterator<Item = &'f Artifact>) -> Self {
        let mut secrets: Vec<&SecretRef> =
            files.flat_map(|file| &file.secrets).map(|slot| &slot.reference).collect();
        for node in nodes.iter().filter(|node| node.deployment.is_server()) {
            secrets.extend(variables::sentinel_password(model, node));
            secrets.extend(variables::login(node.deployment, node.node).1);
        }
        let mut paths: BTreeSet<String> =
            nodes.iter().flat_map(|node| NodeLayout::new(model, node).required_files).collect();
        let mut variables = BTreeSet::new();
        for secret in secrets {
            match secret {
                SecretRef::Env(name) => variables.insert(name.clone()),
                SecretRef::File(path) => paths.insert(path.clone()),
            };
        }
        let key = |path: &str| {
            path.trim_start_matches('/')
                .replace(|c: char| !c.is_ascii_alphanumeric() && !"._".contains(c), "-")
        };
        let host_files = paths.into_iter().map(|path| HostFile { key: key(&path), path }).collect();
        Secrets { variables, host_files }
    }
}

impl Workload {
    fn new(model: &Model, nodes: &[AnyNode<'_>], secrets: Secrets, pods: Vec<Pod>) -> Self {
        let first = &nodes[0];
        let deployments: Vec<_> = match first.kind() {
            NodeKind::Server => vec![first.deployment],
            NodeKind::Sentinel => {
                model.monitored_deployments(first.deployment).map(|(deployment, ..)| deployment).collect()
            }
            NodeKind::Memcached => Vec::new(),
        };
        let is_survived = |failure: &Survives| {
            deployments
                .iter()
                .any(|deployment| deployment.spec.survives.is_some_and(|own| own.value == *failure))
        };
        let is_sentinel = first.deployment.is_sentinel();
        let mut waits_for = Vec::new();
        if is_sentinel {
            for deployment in &deployments {
                waits_for.extend(deployment.nodes.iter().map(|node| node.id.0.clone()));
            }
        }
        Workload {
            name: first.workload().to_owned(),
            group: first.group_dir(),
            image: image(first),
            user: if first.config().is_some() { SERVER_USER } else { MEMCACHED_USER },
            ports: ports(first),
            secrets,
            volume_mib: volume_size(first).map(|bytes| bytes.div_ceil(1 << 20).max(1)),
            storage_class: first
                .container()
                .and_then(|container| Some(container.storage_class.clone()?.value)),
            survives: [Survives::Zone, Survives::Host].into_iter().find(is_survived).map(Survives::name),
            has_peers: is_sentinel || deployments.iter().any(|deployment| !deployment.is_standalone()),
            waits_for,
            pods,
        }
    }
}

fn ports(node: &AnyNode<'_>) -> Vec<Port> {
    let mut ports: Vec<Port> =
        ["client", "tls"].into_iter().zip(node.ports()).map(|(name, number)| Port { name, number }).collect();
    if node.deployment.in_cluster() {
        ports.push(Port { name: "bus", number: meet_address(node.deployment, node.node).bus() });
    }
    ports
}

impl Pod {
    fn new(
        node: &AnyNode<'_>,
        files: &[&Artifact],
        secrets: Secrets,
        memory: &BTreeMap<HostId, u64>,
    ) -> Self {
        let contents =
            files.iter().map(|file| &*file.bytes).chain([SCRIPT, start_script::SCRIPT].map(str::as_bytes));
        let mut names: Vec<String> =
            files.iter().filter_map(|file| file.path.rsplit('/').next()).map(str::to_owned).collect();
        names.sort();
        let declared = node.container().and_then(|container| container.memory);
        let needed = memory.get(&node.host()).map(|bytes| bytes.div_ceil(1 << 20) + SPARE_MIB);
        Pod {
            name: node.id().0.clone(),
            port: node.node.port,
            published_port: node.deployment.published_port().map(|port| port.value),
            memory_mib: declared.map(|size| size.0.div_ceil(1 << 20)).or(needed),
            // memcached.argv has reported any error.
            arguments: node.config().is_none().then(|| memcached::arguments(node.node).unwrap_or_default()),
            secrets,
            files: names,
            checksum: sha256_hex(&contents.collect::<Vec<_>>().concat())[..CHECKSUM_DIGITS].to_owned(),
        }
    }
}
