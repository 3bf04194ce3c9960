//! The shell scripts in `templates/scripts/`, and which of them a node needs.
//!
//! An output has each script once, in [`DIR`]. On a host or in a container, they are beside the files of the node.
//!
//! The *parts* of start.sh, stop.sh or container.sh are the scripts that it sources. A node's *peers* are the other servers
//! that it replicates with.

use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Model, NodeKind, Topology};
use cachewright_servers::names::{ENABLE_SASL, ENABLE_SSL, PROTOCOL};

use super::artifact::{Artifact, InstallPolicy, SCRIPT_MODE, WORLD_READABLE_MODE};
use super::handover::{holds_back_replicas, unit_hands_over, unit_logs_in};
use super::node_dirs::secrets;
use super::node_layout::has_certificates;

/// The directory of the scripts in the output.
pub const DIR: &str = "scripts";

/// What memcached-tls.sh adds to `listen` in a container.
pub const MEMCACHED_RELOAD_LISTENER: &str = "notls:127.0.0.1:21211";

/// A plain script, which is the same for every spec.
#[derive(Debug, Clone, Copy)]
pub struct Script {
    /// Without `.sh`.
    pub name: &'static str,
    pub text: &'static str,
}

macro_rules! scripts {
    ($($visibility:vis $constant:ident = $name:literal;)*) => {$(
        $visibility const $constant: Script =
            Script { name: $name, text: include_str!(concat!("../../../../templates/scripts/", $name, ".sh")) };
    )*};
}

scripts! {
    pub BACKUP = "backup";
    pub BOOTSTRAP_CLIENT = "bootstrap-client";
    CERTIFICATES = "certificates";
    CLUSTER = "cluster";
    COMMON = "common";
    CONTAINER = "container";
    CONTAINER_CERTIFICATES = "container-certificates";
    CONTAINER_CLUSTER = "container-cluster";
    CONTAINER_NAMESPACE = "container-namespace";
    CONTAINER_PEERS = "container-peers";
    CONTAINER_REPLICATED = "container-replicated";
    CONTAINER_SENTINEL = "container-sentinel";
    CONTAINER_WATCHED = "container-watched";
    CRASHES = "crashes";
    DATA_DIR = "data-dir";
    DATA_FILES = "data-files";
    pub FORM_CLUSTER = "form-cluster";
    pub FORM_SET = "form-set";
    HANDOVER = "handover";
    HANDOVER_CLUSTER = "handover-cluster";
    HANDOVER_WATCHED = "handover-watched";
    HOLD = "hold";
    HOST = "host";
    HOST_CLIENT = "host-client";
    pub KEEP_ROLES = "keep-roles";
    pub MEMCACHED_TLS = "memcached-tls";
    PEERS = "peers";
    pub PROXY = "proxy";
    ROLES = "roles";
    SECRET_FILES = "secret-files";
    SECRETS = "secrets";
    SENTINEL = "sentinel";
    SENTINEL_LOGIN = "sentinel-login";
    pub SENTINEL_STATE = "sentinel-state";
    START = "start";
    STOP = "stop";
    pub TOOLS = "tools";
}

impl Script {
    pub fn file_name(self) -> String {
        format!("{}.sh", self.name)
    }

    /// The script as a file in [`DIR`].
    pub fn artifact(self) -> Artifact {
        Artifact {
            path: format!("{DIR}/{}", self.file_name()),
            bytes: self.text.into(),
            install: InstallPolicy::Replace,
            // Scripts without `#!` are not run, but sourced by other scripts.
            mode: if self.text.starts_with("#!") { SCRIPT_MODE } else { WORLD_READABLE_MODE },
            deployment: String::new(),
            node: None,
            secrets: Vec::new(),
        }
    }
}

/// The names of the scripts, separated by spaces, as the value of a shell variable.
pub fn names(parts: &[Script]) -> String {
    parts.iter().map(|part| part.name).collect::<Vec<_>>().join(" ")
}

/// All scripts that a node runs.
pub fn of_node(model: &Model, node: &AnyNode<'_>) -> Vec<Script> {
    if node.kind() == NodeKind::Memcached {
        return Vec::from_iter(memcached_reloads(node).then_some(MEMCACHED_TLS));
    }
    let mut scripts = vec![COMMON, START, TOOLS];
    scripts.extend(start_parts(model, node));
    if node.platform().has_containers() {
        scripts.push(CONTAINER);
        scripts.extend(container_parts(model, node));
    }
    if unit_hands_over(node) {
        scripts.push(STOP);
    }
    scripts.extend(client_parts(node));
    if node.platform().has_pods() && node.deployment.has_peers() {
        scripts.push(CONTAINER_NAMESPACE);
    }
    if node.deployment.backup_policy_of(node.node).is_some() {
        scripts.push(BACKUP);
    }
    scripts.sort_by_key(|script| script.name);
    scripts.dedup_by_key(|script| script.name);
    scripts
}

/// Whether the unit or the container of a memcached loads a renewed certificate. The command for that is only in the text protocol.
pub fn memcached_reloads(node: &AnyNode<'_>) -> bool {
    let is_binary = node.setting(ENABLE_SASL).is_some()
        || node.setting(PROTOCOL).is_some_and(|protocol| protocol.first_word() == Some("binary"));
    let runs_scripts = node.platform().has_units() || node.platform().has_containers();
    runs_scripts && node.setting(ENABLE_SSL).is_some() && !is_binary
}

/// The scripts that start.sh sources, in order.
pub(super) fn start_parts(model: &Model, node: &AnyNode<'_>) -> Vec<Script> {
    let is_on_host = !node.platform().has_containers();
    let mut parts = secret_parts(model, node);
    let may_persist = node.directives().and_then(cachewright_model::ServerConfig::persists) != Some(false);
    // A server may find data files at its start if it saves them, if it gets a snapshot from a peer, or if an earlier
    // server left some on its host.
    let may_have_data =
        node.deployment.is_server() && (is_on_host || node.deployment.has_peers() || may_persist);
    if is_on_host || may_have_data {
        parts.push(DATA_DIR);
    }
    if is_on_host {
        parts.push(HOST);
    }
    if may_have_data {
        parts.extend([DATA_FILES, ROLES]);
    }
    let introduces_login = node.deployment.is_sentinel() && node.deployment.admin().is_some();
    let has_replication_peers = node.deployment.is_server() && node.deployment.has_peers();
    if introduces_login || has_replication_peers || has_certificates(node) {
        parts.push(PEERS);
    }
    if node.deployment.is_sentinel() {
        parts.extend([SENTINEL_STATE, SENTINEL]);
    }
    if introduces_login {
        parts.push(SENTINEL_LOGIN);
    }
    if has_replication_peers {
        parts.push(CRASHES);
    }
    if holds_back_replicas(node) {
        parts.push(HOLD);
    }
    if has_certificates(node) {
        parts.push(CERTIFICATES);
    }
    if node.deployment.in_cluster() {
        parts.push(CLUSTER);
    }
    parts
}

/// The scripts that container.sh sources, in order. A later script can replace steps of an earlier one.
pub fn container_parts(model: &Model, node: &AnyNode<'_>) -> Vec<Script> {
    let mut parts = secret_parts(model, node);
    if has_certificates(node) || holds_back_replicas(node) {
        parts.push(PEERS);
    }
    if has_certificates(node) {
        parts.extend([CERTIFICATES, CONTAINER_CERTIFICATES]);
    }
    if node.deployment.is_sentinel() {
        parts.push(CONTAINER_SENTINEL);
    } else if node.deployment.has_peers() {
        parts.extend(handover_parts(node));
        parts.push(CONTAINER_PEERS);
        match node.deployment.topology {
            Topology::Sentinel { .. } => parts.extend([HOLD, CONTAINER_WATCHED]),
            Topology::Cluster { .. } => parts.push(CONTAINER_CLUSTER),
            Topology::Replicated { .. } => parts.push(CONTAINER_REPLICATED),
            Topology::Standalone => {}
        }
    }
    parts
}

/// The scripts that start.sh and stop.sh source on a host before they send commands to the running server, in order.
pub(super) fn client_parts(node: &AnyNode<'_>) -> Vec<Script> {
    let mut parts = Vec::new();
    if unit_logs_in(node) {
        parts.push(HOST_CLIENT);
    }
    if unit_hands_over(node) {
        parts.extend(handover_parts(node));
    }
    parts
}

/// The scripts with the switchover before a stop, in order.
fn handover_parts(node: &AnyNode<'_>) -> Vec<Script> {
    match node.deployment.topology {
        Topology::Sentinel { .. } => vec![HANDOVER, HANDOVER_WATCHED],
        Topology::Cluster { .. } => vec![HANDOVER, HANDOVER_CLUSTER],
        Topology::Standalone | Topology::Replicated { .. } => vec![HANDOVER],
    }
}

/// The scripts that read secrets: from the environment, and if needed from files.
fn secret_parts(model: &Model, node: &AnyNode<'_>) -> Vec<Script> {
    let is_file = |secret: &&SecretRef| matches!(secret, SecretRef::File(_));
    // On a host, even the variables may come from a file.
    if !node.platform().has_containers() || secrets(model, node.deployment, node.node).iter().any(is_file) {
        vec![SECRETS, SECRET_FILES]
    } else {
        vec![SECRETS]
    }
}
