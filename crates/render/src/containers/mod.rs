//! Renders compose.yaml and the Kubernetes manifests. The containers run on the same node files as hosts do, through
//! templates/container.sh.

mod variables;

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::sizing::footprint::container_memory;
use cachewright_model::spec::{Platform, SecretRef, Survives};
use cachewright_model::{AnyNode, HostId, Model, NodeId, NodeKind, Topology, ZONES};
use cachewright_servers::catalog::Engine;
use serde::Serialize;

use super::artifact::{Artifact, InstallPolicy, SCRIPT_MODE, WORLD_READABLE_MODE};
use super::bytes::sha256_hex;
use super::renderer::{FileLocation, Renderer};
use super::{NodeLayout, meet_address, memcached, start_script};

pub(crate) const COMPOSE_FILE: &str = "compose.yaml";
const SCRIPT: &str = include_str!("../../../../templates/container.sh");
/// The users in the official images.
const SERVER_USER: u32 = 999;
const MEMCACHED_USER: u32 = 11211;
/// For the handover, and a last save of about 25 GB.
const STOP_SECONDS: u32 = 300;
/// For the scripts and probes, and for the buffers of clients.
const SPARE_MIB: u64 = 48;
const CHECKSUM_DIGITS: usize = 16;

/// The context of the three templates.
#[derive(Serialize)]
struct Context<'a> {
    spec: &'a str,
    /// The Compose project.
    project: &'a str,
    namespace: &'a str,
    /// The Kubernetes Secret with all passwords and files.
    secret: &'a str,
    stop_seconds: u32,
    zones: usize,
    workloads: &'a [Workload],
}

/// A deployment, a sentinel set, or one shard of a cluster.
#[derive(Serialize)]
pub(crate) struct Workload {
    name: String,
    /// The directory of its deployment or sentinel set.
    group: String,
    image: String,
    user: u32,
    ports: Vec<Port>,
    /// The environment variables with its secrets.
    pub variables: BTreeSet<String>,
    pub host_files: Vec<HostFile>,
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
    memory_mib: Option<u64>,
    /// Only for memcached.
    arguments: Option<Vec<String>>,
    /// The names of its rendered files.
    files: Vec<String>,
    /// Covers its files and the scripts, so that Compose replaces the container when one of them changes.
    checksum: String,
}

/// The name of the Compose project and of the Kubernetes Secret.
pub fn project_name(model: &Model) -> String {
    model.name.to_ascii_lowercase().replace(['.', '_'], "-").trim_end_matches('-').to_owned()
}

/// The official image, unless the spec names another.
pub fn image(node: &AnyNode<'_>) -> String {
    let target = node.target();
    let repository = if target.engine == Engine::Valkey { "valkey/valkey" } else { target.engine.name() };
    let declared = node.container().and_then(|container| container.image.as_ref());
    declared.map_or_else(|| format!("{repository}:{}", target.versions), |image| image.value.clone())
}

/// Call it after the configuration files of the nodes are rendered.
pub(super) fn emit(renderer: &mut Renderer<'_>, is_selected: impl Fn(&str) -> bool) {
    let model = renderer.model;
    let nodes =
        AnyNode::all(model).filter(|node| node.platform().has_containers() && is_selected(&node.group_dir()));
    let nodes: Vec<AnyNode<'_>> = nodes.collect();
    for node in &nodes {
        variables::emit(renderer, node);
    }
    // memcached runs without the scripts.
    if nodes.iter().any(|node| node.config().is_some()) {
        renderer.add_global("container.sh", SCRIPT_MODE, SCRIPT);
        renderer.add_global("start.sh", SCRIPT_MODE, start_script::SCRIPT);
    }
    let (project, namespace) = (project_name(model), model.namespace.as_ref().map_or("", |name| &name.value));
    for (platform, file) in [(Platform::Compose, COMPOSE_FILE), (Platform::Kubernetes, "kustomization.yaml")]
    {
        let selected: Vec<_> = nodes.iter().copied().filter(|node| node.platform() == platform).collect();
        let workloads = workloads(model, &selected, renderer.files());
        let render = |renderer: &Renderer<'_>, template: &str, workloads: &[Workload]| {
            let (spec, project) = (&model.name, &project);
            let context = Context {
                spec,
                project,
                namespace,
                secret: project,
                stop_seconds: STOP_SECONDS,
                zones: ZONES,
                workloads,
            };
            renderer.templates.render(template, context)
        };
        if !workloads.is_empty() {
            renderer.try_add_global(
                file,
                WORLD_READABLE_MODE,
                render(renderer, &format!("{file}.j2"), &workloads),
            );
        }
        if platform != Platform::Kubernetes {
            continue;
        }
        for group in workloads.chunk_by(|a, b| a.group == b.group) {
            let location = FileLocation { dir: &group[0].group, node: None, file: "kubernetes.yaml" };
            match render(renderer, "kubernetes.yaml.j2", group) {
                Ok(text) => {
                    renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new());
                }
                Err(error) => renderer.add_error(location, error),
            }
        }
    }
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
        let mut secrets: Vec<&SecretRef> =
            nodes.iter().flat_map(files).flat_map(|file| &file.secrets).map(|slot| &slot.reference).collect();
        secrets.extend(variables::sentinel_password(model, &nodes[0]));
        Workload::new(
            model,
            nodes,
            &secrets,
            nodes.iter().map(|node| Pod::new(node, files(node), &memory)).collect(),
        )
    };
    nodes.chunk_by(|a, b| a.workload() == b.workload()).map(workload).collect()
}

impl Workload {
    fn new(model: &Model, nodes: &[AnyNode<'_>], secrets: &[&SecretRef], pods: Vec<Pod>) -> Self {
        let first = &nodes[0];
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
            variables,
            host_files: paths.into_iter().map(|path| HostFile { key: key(&path), path }).collect(),
            volume_mib: first.volume_size().map(|bytes| bytes.div_ceil(1 << 20).max(1)),
            storage_class: first
                .container()
                .and_then(|container| Some(container.storage_class.clone()?.value)),
            survives: [Survives::Zone, Survives::Host].into_iter().find(is_survived).map(Survives::name),
            has_peers: is_sentinel
                || deployments.iter().any(|deployment| !matches!(deployment.topology, Topology::Standalone)),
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
    fn new(node: &AnyNode<'_>, files: &[&Artifact], memory: &BTreeMap<HostId, u64>) -> Self {
        let contents =
            files.iter().map(|file| &*file.bytes).chain([SCRIPT, start_script::SCRIPT].map(str::as_bytes));
        let mut names: Vec<String> =
            files.iter().filter_map(|file| file.path.rsplit('/').next()).map(str::to_owned).collect();
        names.sort();
        Pod {
            name: node.id().0.clone(),
            port: node.node().port,
            memory_mib: memory.get(&node.host()).map(|bytes| bytes.div_ceil(1 << 20) + SPARE_MIB),
            // memcached.argv has reported any error.
            arguments: node.config().is_none().then(|| memcached::arguments(node.node()).unwrap_or_default()),
            files: names,
            checksum: sha256_hex(&contents.collect::<Vec<_>>().concat())[..CHECKSUM_DIGITS].to_owned(),
        }
    }
}
