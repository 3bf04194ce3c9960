//! Where a node's files are on its host, and what the host must provide. Units, `start.sh --check` and `apply` all
//! take this from here.
//!
//! This module also has what else they must agree on: the unit's type, its limit on open files, and the
//! [`start_stamp`] that tells whether the node needs a restart.

use std::collections::BTreeSet;

use cachewright_model::{AnyNode, Model, Node, NodeKind, Server, ServerConfig, Service, Setting};
use cachewright_servers::catalog::{Version, memcached};
use cachewright_servers::names::{
    AUTH_FILE, DAEMONIZE, DIR, ENABLE_SASL, INCLUDE, LOADMODULE, LOGFILE, MAXCLIENTS, NAPI_IDS, PROTOCOL,
    SSL_CA_CERT, SSL_CHAIN_CERT, SSL_KEY, SUPERVISED, TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE,
    TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_DH_PARAMS_FILE, TLS_KEY_FILE, UNIX_SOCKET,
};
use cachewright_servers::text::Unrepresentable;

use super::bytes::sha256_hex;
use super::node_dirs::node_dirs;
use super::scripts::memcached_reloads;
use super::sentinel_conf;
use super::server_conf::conf_file_name;
use super::unit_dirs::{UnitDirs, normalize, parent};

/// The settings that name a file which must exist at start.
const FILE_SETTINGS: [&str; 11] = [
    AUTH_FILE,
    INCLUDE,
    SSL_CA_CERT,
    SSL_CHAIN_CERT,
    SSL_KEY,
    TLS_CA_CERT_FILE,
    TLS_CERT_FILE,
    TLS_CLIENT_CERT_FILE,
    TLS_CLIENT_KEY_FILE,
    TLS_DH_PARAMS_FILE,
    TLS_KEY_FILE,
];
/// The settings that name a file or directory with certificates.
const CERTIFICATE_SETTINGS: [(&str, CertificateRole); 6] = [
    (SSL_CHAIN_CERT, CertificateRole::Server),
    (SSL_CA_CERT, CertificateRole::Authority),
    (TLS_CERT_FILE, CertificateRole::Server),
    (TLS_CLIENT_CERT_FILE, CertificateRole::Client),
    (TLS_CA_CERT_FILE, CertificateRole::Authority),
    (TLS_CA_CERT_DIR, CertificateRole::Authority),
];
/// The length of a [`start_stamp`], in hexadecimal digits.
const STAMP_DIGITS: usize = 16;

/// The paths of one node on its host. All are absolute.
#[derive(Debug, Clone)]
pub struct NodeLayout {
    /// The file name of its unit.
    pub unit: String,
    /// The directory of its rendered files.
    pub install_dir: String,
    /// `None` for memcached.
    pub data_dir: Option<String>,
    /// The directory of the working file, users and secrets: the data directory, or a private one in it if it is shared.
    pub work_dir: Option<String>,
    /// The name of the rendered configuration, and of the working file.
    pub conf_file: &'static str,
    /// The directories for its unit. An error if a unit file cannot represent one of the paths.
    pub dirs: Result<UnitDirs, Unrepresentable>,
}

/// What a server uses the certificates in a file for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateRole {
    Server,
    Client,
    Authority,
}

impl CertificateRole {
    pub const ALL: [Self; 3] = [Self::Server, Self::Client, Self::Authority];

    /// The name of the file with a copy of the certificates that the running server has loaded.
    pub fn record_name(self) -> &'static str {
        match self {
            Self::Server => ".loaded-cert",
            Self::Client => ".loaded-client-cert",
            Self::Authority => ".loaded-ca",
        }
    }
}

impl NodeLayout {
    pub fn new(model: &Model, node: &AnyNode<'_>) -> Self {
        let engine = node.target().engine;
        let kind =
            if node.deployment.is_sentinel() { format!("{engine}-sentinel") } else { engine.to_string() };
        let data_dir = data_dir(node);
        NodeLayout {
            unit: unit_name(&kind, node.group_name(), node.node.port),
            install_dir: format!("{}/{}", node.service().install_dir, node.id()),
            work_dir: data_dir.as_ref().map(|dir| node.deployment.spec.work_dir(dir, node.node.port)),
            data_dir,
            conf_file: conf_file(node),
            dirs: node_dirs(model, node),
        }
    }

    /// The copy of the configuration that the server runs on and rewrites. `None` for memcached.
    pub fn working_file(&self) -> Option<String> {
        self.work_dir.as_ref().map(|dir| format!("{dir}/{}", self.conf_file))
    }
}

/// See [`NodeLayout::conf_file`].
pub(super) fn conf_file(node: &AnyNode<'_>) -> &'static str {
    match node.kind() {
        NodeKind::Server => conf_file_name(node.target().engine),
        NodeKind::Sentinel => sentinel_conf::FILE_NAME,
        NodeKind::Memcached => "memcached.argv",
    }
}

/// `None` for memcached.
fn data_dir(node: &AnyNode<'_>) -> Option<String> {
    // systemd starts services in `/`.
    Some(normalize("/", node.directives()?.text(DIR).unwrap_or("/")))
}

/// The files that must exist before a node starts, such as certificates and modules.
pub fn required_files(node: &AnyNode<'_>) -> BTreeSet<String> {
    let files = FILE_SETTINGS.into_iter().filter_map(|name| path_setting(node, name));
    let mut files: BTreeSet<String> = files.map(str::to_owned).chain(module_paths(node)).collect();
    // Only absolute paths are checked, and no patterns, which `include` can have.
    files.retain(|path| path.starts_with('/') && !path.contains('*'));
    files
}

/// The files and directories with a node's certificates, as absolute paths. Empty without TLS.
pub fn certificate_paths(node: &AnyNode<'_>) -> Vec<(CertificateRole, String)> {
    let mut paths = Vec::new();
    for (name, role) in CERTIFICATE_SETTINGS {
        if let Some(path) = path_setting(node, name) {
            paths.push((role, normalize(data_dir(node).as_deref().unwrap_or("/"), path)));
        }
    }
    paths
}

/// Whether the node has certificates that start.sh can reload, which does not run memcached.
pub fn has_certificates(node: &AnyNode<'_>) -> bool {
    !node.deployment.is_memcached() && node.tls().is_some() && !certificate_paths(node).is_empty()
}

/// The directories of a node's certificates and keys. A container mounts them whole, because a mounted file keeps its
/// old content when it is replaced.
pub fn certificate_dirs(node: &AnyNode<'_>) -> BTreeSet<String> {
    let settings: &[&str] = if has_certificates(node) {
        &[TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_KEY_FILE]
    } else if memcached_reloads(node) {
        &[SSL_CA_CERT, SSL_CHAIN_CERT, SSL_KEY]
    } else {
        &[]
    };
    let paths = settings.iter().filter_map(|name| path_setting(node, name));
    paths.filter(|path| path.starts_with('/')).map(parent).collect()
}

/// The path in a directive, or in an option of memcached. None of these has a default.
fn path_setting<'m>(node: &AnyNode<'m>, name: &str) -> Option<&'m str> {
    let setting = node.setting(name)?;
    match node.directives() {
        Some(config) => config.text(name),
        None => setting.first_word(),
    }
}

/// The files that `loadmodule` names. Empty for a container: its modules are in its image, and must not be mounted.
fn module_paths(node: &AnyNode<'_>) -> Vec<String> {
    let lines = match node.setting(LOADMODULE) {
        Some(setting) if node.platform().has_hosts() => setting.value.lines(),
        _ => &[],
    };
    lines.iter().filter_map(|line| String::from_utf8(line.to_args().into_iter().next()?).ok()).collect()
}

/// A hash of the configuration that only a restart puts into effect, and that the running server does not report.
///
/// The node's unit records the stamp at each start, so the node needs a restart if the recorded stamp differs.
pub fn start_stamp(model: &Model, node: &AnyNode<'_>) -> String {
    let Service { user, group, binary, .. } = node.service();
    let mut lines = vec![format!("{user} {group:?} {binary}")];
    let AnyNode { deployment, server: Server { node, .. } } = *node;
    match deployment.kind {
        NodeKind::Server => {
            let settings = node.config.list();
            let unreported =
                settings.filter(|setting| !setting.is_reported(deployment.kind, &deployment.target));
            lines.extend(unreported.map(stamp_line));
            // With a shared data directory, the working file has another path.
            if deployment.spec.shares_data_dir() {
                lines.push("data-dir-shared".to_owned());
            }
        }
        // For a sentinel, every setting counts, including those for the deployments that it monitors.
        NodeKind::Sentinel => {
            lines.extend(node.config.list().chain(node.config.sentinel_directives()).map(stamp_line));
            if let Some(login) = &deployment.auth {
                lines.push(format!("{:?} {}", login.user.as_deref(), login.password.value));
            }
            for (_, _, monitor) in model.monitored_deployments(deployment) {
                lines.push(format!("{} {}", monitor.master_name, monitor.quorum.value));
                lines.extend(monitor.settings.list().map(stamp_line));
            }
        }
        NodeKind::Memcached => {
            // Leave out the options that `apply` can change without a restart.
            let is_manageable = is_manageable_memcached(node);
            for setting in node.config.settings.own.list() {
                if !(is_manageable && is_runtime_option(setting, deployment.target.versions.last)) {
                    lines.push(stamp_line(setting));
                }
            }
        }
    }
    sha256_hex(lines.join("\n").as_bytes())[..STAMP_DIGITS].to_owned()
}

fn stamp_line(setting: &Setting) -> String {
    format!("{} {}", setting.name, setting.spelling())
}

/// Whether `apply` can read and change the settings of this memcached while it runs. Some options may prevent that.
fn is_manageable_memcached(node: &Node) -> bool {
    [ENABLE_SASL, NAPI_IDS, UNIX_SOCKET].iter().all(|name| node.config.settings.own.get(name).is_none())
        && node.config.setting(PROTOCOL).and_then(Setting::first_word) != Some("binary")
}

/// Whether a running memcached both reports this option and lets a command change it.
fn is_runtime_option(setting: &Setting, version: Version) -> bool {
    let facts = memcached::option(&setting.name).and_then(|option| option.at(version));
    facts.is_some_and(|facts| facts.stat.is_some() && facts.runtime.is_some())
}

/// The limit on open files that a server needs to serve `maxclients` clients.
pub fn client_files(node: &AnyNode<'_>) -> u64 {
    let clients = node.directives().and_then(|config| number_setting(config, MAXCLIENTS)).unwrap_or_default();
    (clients + Service::RESERVED_FDS).max(Service::MIN_OPEN_FILES)
}

/// Whether `logfile` names standard output or error. Under systemd, these are sockets, which cannot be opened by name.
pub(super) fn logs_to_standard_stream(config: &ServerConfig) -> bool {
    matches!(config.text(LOGFILE), Some("/dev/stdout" | "/dev/stderr" | "/proc/self/fd/1" | "/dev/fd/1"))
}

/// The port makes the name unique on its host.
fn unit_name(kind: &str, name: &str, port: u16) -> String {
    format!("{kind}-{name}-{port}.service")
}

/// The effective value of a numeric setting.
pub fn number_setting(server: &ServerConfig, name: &str) -> Option<u64> {
    server.number(name).and_then(|number| u64::try_from(number).ok())
}

/// The `Type=` of the server's unit.
///
/// A server notifies systemd only if it is configured and built to, and then does not daemonize
/// (`redisIsSupervised` and `main` in server.c).
pub fn service_type(server: &ServerConfig) -> &'static str {
    let supervised = server.has_flag(SUPERVISED, "systemd") || server.has_flag(SUPERVISED, "auto");
    if supervised && server.target.build.systemd {
        "notify"
    } else if server.bool_equals(DAEMONIZE, true) {
        "forking"
    } else {
        "exec"
    }
}
