//! Describes the containers of a deployment for the templates of Compose and Kubernetes.
//!
//! A [`Workload`] is a set of identical containers: a `StatefulSet` on Kubernetes. A [`Pod`] is the container of one
//! node, also on Compose. Their fields are the variables of the templates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cachewright_model::sizing::footprint::{ContainerMemory, container_memory};
use cachewright_model::spec::{SecretRef, Survives};
use cachewright_model::{AnyNode, Deployment, HostId, Model, NodeId, NodeKind, Topology};
use cachewright_render::start_script::REPLICA_OF_VARIABLE;
use cachewright_render::{
    Artifact, certificate_dirs, meet_address, memcached, required_files, scripts, sha256_hex,
};
use cachewright_servers::names::{
    EXT_PATH, SSL_CA_CERT, SSL_CHAIN_CERT, SSL_KEY, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_KEY_FILE,
};
use serde::Serialize;

use super::backup_job::BackupJob;
use super::exporter::Exporter;
use super::proxy::ProxyContainer;
use super::{EXTSTORE_DIR, image, variables, volume_size};

/// The user IDs in the official images.
const SERVER_USER: u32 = 999;
const MEMCACHED_USER: u32 = 11211;
/// Memory added to each container for the scripts and probes, and for the buffers of clients.
const SPARE_MIB: u64 = 48;
const CHECKSUM_DIGITS: usize = 10;
const DEFAULT_CPU: &str = "100m";
/// The keys of a Secret of the type `kubernetes.io/tls`, and the settings of the servers and of memcached for each.
const TLS_KEYS: [(&str, [&str; 2]); 3] = [
    ("tls.crt", [TLS_CERT_FILE, SSL_CHAIN_CERT]),
    ("tls.key", [TLS_KEY_FILE, SSL_KEY]),
    ("ca.crt", [TLS_CA_CERT_FILE, SSL_CA_CERT]),
];

/// A deployment, a sentinel set, or one shard of a cluster.
#[derive(Serialize)]
pub(crate) struct Workload {
    name: String,
    /// The directory of its deployment or sentinel set.
    pub group: String,
    engine: &'static str,
    version: String,
    image: String,
    cpu: String,
    exporter: Option<Exporter>,
    user: u32,
    ports: Vec<Port>,
    /// The secrets of all its pods together, for Kubernetes, where the pods share one template.
    pub secrets: Secrets,
    tls_secret: Option<String>,
    /// Empty for a memcached without TLS.
    pub(super) scripts: Vec<ScriptFile>,
    /// Covers the files of all its pods.
    checksum: String,
    /// `None` without a volume.
    volume_mib: Option<u64>,
    storage_class: Option<String>,
    /// The largest failure that its pods must be spread against: `zone` or `host`.
    survives: Option<&'static str>,
    /// Whether it is a standalone server or a memcached, which clients address one by one.
    is_standalone: bool,
    /// The pods that get a Service of their own on Kubernetes.
    addressed_pods: Vec<String>,
    /// Whether its servers connect to their peers by name. Those of a cluster use addresses.
    dials_names: bool,
    /// Whether it gets the usual resolver, because `replica-of` may name a host that is no container.
    needs_outside_names: bool,
    /// The containers that start before it, and stop after it.
    waits_for: Vec<String>,
    pods: Vec<Pod>,
    /// In a cluster, only the first shard has the job.
    pub backup: Option<BackupJob>,
    proxy: Option<ProxyContainer>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct ScriptFile {
    name: &'static str,
    checksum: String,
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
    /// The directories that are mounted whole, so that renewed certificates appear in them.
    certificate_dirs: BTreeSet<String>,
}

/// A file that the spec names but does not render, such as a certificate.
#[derive(Serialize)]
pub(crate) struct HostFile {
    pub path: String,
    dir: String,
    name: String,
    /// Its key in a Kubernetes Secret.
    pub key: String,
    /// Whether that is the `container.tls-secret`, and not the Secret of the spec.
    pub is_in_tls_secret: bool,
    /// Whether it holds a password, of which a final line break is no part.
    pub is_password: bool,
}

#[derive(Serialize)]
struct Pod {
    name: String,
    port: u16,
    published_port: Option<String>,
    /// The memory limit.
    memory_mib: Option<u64>,
    requested_mib: Option<u64>,
    secrets: Secrets,
    /// Only for memcached.
    arguments: Option<Vec<String>>,
    /// `None` unless it is a memcached with extstore.
    extstore_dir: Option<&'static str>,
    /// The names of its rendered files.
    files: Vec<String>,
    /// Covers its files and the scripts, so that Compose replaces the container when one of them changes.
    checksum: String,
}

/// Groups consecutive nodes into workloads. `files` are the rendered files of the nodes.
pub(crate) fn workloads(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact]) -> Vec<Workload> {
    if nodes.is_empty() {
        return Vec::new();
    }
    let mut by_node: BTreeMap<&NodeId, Vec<&Artifact>> = BTreeMap::new();
    for file in files {
        if let Some(node) = &file.node {
            by_node.entry(node).or_default().push(file);
        }
    }
    let memory = container_memory(model);

    let mut workloads = Vec::new();
    for members in nodes.chunk_by(|a, b| a.workload() == b.workload()) {
        let mut pods = Vec::new();
        let mut workload_files = Vec::new();
        for node in members {
            let node_files = by_node.get(node.id()).map_or(&[][..], Vec::as_slice);
            pods.push(Pod::new(model, node, node_files, &memory));
            workload_files.extend(node_files);
        }
        let backup = BackupJob::new(&members[0], files);
        let proxy = ProxyContainer::new(model, &members[0], files);
        workloads.push(Workload::new(model, members, &workload_files, pods, backup, proxy));
    }
    workloads
}

impl Secrets {
    /// What these nodes of one deployment need. `files` are their rendered files.
    fn new(nodes: &[AnyNode<'_>], files: &[&Artifact]) -> Self {
        let mut secrets: Vec<&SecretRef> =
            files.iter().flat_map(|file| &file.secrets).map(|slot| &slot.reference).collect();
        for node in nodes.iter().filter(|node| node.deployment.is_server()) {
            let (_, password) = variables::login(node.deployment, node.node);
            secrets.extend(password);
        }
        Secrets::with_files_of(nodes, secrets)
    }

    /// These secrets, and the files that the settings of the nodes name.
    pub(super) fn with_files_of<'s>(
        nodes: &[AnyNode<'_>],
        secrets: impl IntoIterator<Item = &'s SecretRef>,
    ) -> Self {
        let paths = nodes.iter().flat_map(required_files).collect();
        Secrets::from_parts(&nodes[0], paths, nodes.iter().flat_map(certificate_dirs).collect(), secrets)
    }

    /// These secrets, and only these of the node's certificates and keys.
    pub(super) fn with_certificates<'s>(
        node: &AnyNode<'_>,
        paths: &[&String],
        secrets: impl IntoIterator<Item = &'s SecretRef>,
    ) -> Self {
        let mut dirs = certificate_dirs(node);
        dirs.retain(|dir| {
            paths.iter().any(|path| path.rsplit_once('/').is_some_and(|(parent, _)| parent == dir))
        });
        Secrets::from_parts(node, paths.iter().copied().cloned().collect(), dirs, secrets)
    }

    fn from_parts<'s>(
        node: &AnyNode<'_>,
        mut paths: BTreeSet<String>,
        certificate_dirs: BTreeSet<String>,
        secrets: impl IntoIterator<Item = &'s SecretRef>,
    ) -> Self {
        let mut variables = BTreeSet::new();
        let mut passwords = BTreeSet::new();
        for secret in secrets {
            match secret {
                SecretRef::Env(name) => variables.insert(name.clone()),
                SecretRef::File(path) => passwords.insert(path.clone()),
            };
        }
        paths.extend(passwords.iter().cloned());
        let host_files =
            paths.into_iter().map(|path| HostFile::new(node, passwords.contains(&path), path)).collect();
        Secrets { variables, host_files, certificate_dirs }
    }
}

/// Whether its containers on Compose get the usual resolver.
///
/// A standalone server always does. Otherwise removing `replica-of` would replace its container, which
/// empties a cache. A set needs the names of its stopped containers to fail at once, and survives a replacement.
pub fn needs_outside_names(deployment: &Deployment) -> bool {
    let is_dns_name = |host: &str| host.contains('.') && host.parse::<IpAddr>().is_err();
    (deployment.is_server() && deployment.is_standalone())
        || deployment.replica_of.as_ref().is_some_and(|primary| is_dns_name(&primary.host))
}

impl HostFile {
    /// A certificate or key comes from `container.tls-secret` if that is set. Any other file comes from the Secret of
    /// the spec.
    fn new(node: &AnyNode<'_>, is_password: bool, path: String) -> Self {
        let has_tls_secret = node.container().is_some_and(|container| container.tls_secret.is_some());
        let tls_file = tls_files(node).into_iter().find(|(_, tls_path)| has_tls_secret && *tls_path == path);
        let (dir, name) = path.rsplit_once('/').unwrap_or_default();
        HostFile {
            dir: dir.to_owned(),
            name: name.to_owned(),
            is_in_tls_secret: tls_file.is_some(),
            is_password,
            key: tls_file.map_or_else(|| file_key(&path), |(key, _)| key.to_owned()),
            path,
        }
    }
}

/// The keys of a TLS Secret that a node would read, and the path of each.
pub(crate) fn tls_files(node: &AnyNode<'_>) -> Vec<(&'static str, String)> {
    let mut files = Vec::new();
    for (key, [directive, option]) in TLS_KEYS {
        let path = match node.directives() {
            Some(config) => config.text(directive).map(str::to_owned),
            None => node.setting(option).and_then(|option| option.first_word()).map(str::to_owned),
        };
        files.extend(path.filter(|path| !path.is_empty()).map(|path| (key, path)));
    }
    files
}

/// The key of a file in the Secret of the spec.
pub(crate) fn file_key(path: &str) -> String {
    path.trim_start_matches('/').replace(|c: char| !c.is_ascii_alphanumeric() && !"._".contains(c), "-")
}

/// A checksum of files without their comments, so that new wording restarts no container. It also leaves out
/// `replica-of`, so that the cut-over restarts none.
pub fn checksum<'f>(files: impl IntoIterator<Item = &'f [u8]>) -> String {
    let lines = files.into_iter().flat_map(|file| file.split_inclusive(|byte| *byte == b'\n'));
    let replica_of = format!("{REPLICA_OF_VARIABLE}=");
    let code = lines
        .filter(|line| line.trim_ascii_start().first().is_some_and(|first| *first != b'#'))
        .filter(|line| !line.starts_with(replica_of.as_bytes()));
    sha256_hex(&code.collect::<Vec<_>>().concat())[..CHECKSUM_DIGITS].to_owned()
}

impl Workload {
    /// The secrets of its servers, its backup job and its proxy.
    pub(crate) fn all_secrets(&self) -> impl Iterator<Item = &Secrets> {
        let of_backup = self.backup.iter().map(|job| &job.secrets);
        let of_proxy = self.proxy.iter().map(|proxy| &proxy.secrets);
        std::iter::once(&self.secrets).chain(of_backup).chain(of_proxy)
    }

    pub(super) fn pods_with_volumes(&self) -> impl Iterator<Item = &str> {
        // Only a memcached has `arguments`, and it only writes to disk with extstore.
        let writers = self.pods.iter().filter(|pod| pod.arguments.is_none() || pod.extstore_dir.is_some());
        writers.map(|pod| pod.name.as_str())
    }

    /// `files` are the rendered files of all `nodes`.
    fn new(
        model: &Model,
        nodes: &[AnyNode<'_>],
        files: &[&Artifact],
        pods: Vec<Pod>,
        backup: Option<BackupJob>,
        proxy: Option<ProxyContainer>,
    ) -> Self {
        let first = &nodes[0];
        let served = served_deployments(model, first);
        let is_sentinel = first.deployment.is_sentinel();
        let mut waits_for = Vec::new();
        if is_sentinel {
            for deployment in &served {
                waits_for.extend(deployment.nodes.iter().map(|node| node.id.0.clone()));
            }
        }
        let container = first.container();
        Workload {
            name: first.workload().to_owned(),
            group: first.group_dir(),
            engine: first.target().engine.name(),
            version: first.target().versions.to_string(),
            image: image(first),
            cpu: container
                .and_then(|container| container.cpu.as_deref())
                .map_or(DEFAULT_CPU, String::as_str)
                .to_owned(),
            exporter: Exporter::new(first),
            tls_secret: container.and_then(|container| Some(container.tls_secret.clone()?.value)),
            scripts: script_files(model, nodes),
            checksum: checksum(files.iter().map(|file| &*file.bytes)),
            user: if first.deployment.is_memcached() { MEMCACHED_USER } else { SERVER_USER },
            ports: ports(first),
            secrets: Secrets::new(nodes, files),
            volume_mib: volume_size(first).map(|bytes| bytes.div_ceil(1 << 20).max(1)),
            storage_class: container.and_then(|container| Some(container.storage_class.clone()?.value)),
            survives: largest_survived_failure(&served).map(Survives::name),
            is_standalone: !is_sentinel && first.deployment.is_standalone(),
            addressed_pods: nodes
                .iter()
                .filter(|node| has_own_service(node))
                .map(|node| node.id().0.clone())
                .collect(),
            dials_names: first.deployment.has_peers() && !first.deployment.in_cluster(),
            needs_outside_names: needs_outside_names(first.deployment),
            waits_for,
            pods,
            backup,
            proxy,
        }
    }
}

/// Whether clients address this pod, and no other in its place: a standalone server, or a primary that nothing replaces.
pub(crate) fn has_own_service(node: &AnyNode<'_>) -> bool {
    match node.deployment.topology {
        Topology::Standalone => !node.deployment.is_sentinel(),
        Topology::Replicated { .. } => node.deployment.is_initial_primary(node.node),
        Topology::Sentinel { .. } | Topology::Cluster { .. } => false,
    }
}

/// The Redis or Valkey deployments whose availability depends on `node`: its own, or those that it monitors.
fn served_deployments<'m>(model: &'m Model, node: &AnyNode<'m>) -> Vec<&'m Deployment> {
    match node.kind() {
        NodeKind::Server => vec![node.deployment],
        NodeKind::Sentinel => {
            model.monitored_deployments(node.deployment).map(|(deployment, ..)| deployment).collect()
        }
        NodeKind::Memcached => Vec::new(),
    }
}

/// A zone if any of the deployments must survive the loss of one, else a host if any must survive that.
fn largest_survived_failure(deployments: &[&Deployment]) -> Option<Survives> {
    let declared: Vec<Survives> =
        deployments.iter().filter_map(|deployment| Some(deployment.spec.survives?.value)).collect();
    [Survives::Zone, Survives::Host].into_iter().find(|failure| declared.contains(failure))
}

/// The scripts that any of the nodes needs, sorted by name. Nodes with different settings need different scripts.
fn script_files(model: &Model, nodes: &[AnyNode<'_>]) -> Vec<ScriptFile> {
    let texts: BTreeMap<_, _> = nodes
        .iter()
        .flat_map(|node| scripts::of_node(model, node))
        .map(|script| (script.name, script.text))
        .collect();
    texts.into_iter().map(|(name, text)| ScriptFile { name, checksum: checksum([text.as_bytes()]) }).collect()
}

fn mib_with_spare(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20) + SPARE_MIB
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
        model: &Model,
        node: &AnyNode<'_>,
        files: &[&Artifact],
        memory: &BTreeMap<HostId, ContainerMemory>,
    ) -> Self {
        let scripts = scripts::of_node(model, node).into_iter().map(|script| script.text.as_bytes());
        let mut names: Vec<String> =
            files.iter().filter_map(|file| file.path.rsplit('/').next()).map(str::to_owned).collect();
        names.sort();
        // A limit in the spec is used as it is. Otherwise, the limit and the request come from the memory estimate.
        let declared_mib = node.container().and_then(|container| Some(container.memory?.0.div_ceil(1 << 20)));
        let derived = memory.get(&node.host());
        Pod {
            name: node.id().0.clone(),
            port: node.first_port(),
            published_port: node.deployment.published_port.map(|port| port.value.to_string()),
            memory_mib: declared_mib.or(derived.map(|memory| mib_with_spare(memory.limit))),
            requested_mib: declared_mib.or(derived.map(|memory| mib_with_spare(memory.request))),
            // An error in the arguments was already reported when memcached.argv was rendered.
            arguments: node
                .deployment
                .is_memcached()
                .then(|| memcached::arguments(node.node).unwrap_or_default()),
            extstore_dir: node.setting(EXT_PATH).map(|_| EXTSTORE_DIR),
            secrets: Secrets::new(&[*node], files),
            files: names,
            checksum: checksum(files.iter().map(|file| &*file.bytes).chain(scripts)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::checksum;

    #[test]
    fn only_comments_and_empty_lines_keep_the_checksum() {
        let sum = |text: &str| checksum([text.as_bytes()]);
        assert_eq!(sum("# one\nhz 10\n"), sum("\n    # two\nhz 10\n# three\n"));
        assert_ne!(sum("hz 10\n"), sum("hz 11\n"));
        assert_ne!(sum("user a #1\n"), sum("user a #2\n"));
    }
}
