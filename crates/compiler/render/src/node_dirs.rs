//! The directories that a node writes to, and the paths that it must be able to read.

use cachewright_model::spec::SecretRef;
use cachewright_model::users::Password;
use cachewright_model::{AnyNode, Backup, Deployment, Model, Node, ServerConfig, Service, Setting};
use cachewright_servers::names::{
    ACLFILE, CLUSTER_CONFIG_FILE, DIR, EXT_PATH, LOGFILE, MEMORY_FILE, PIDFILE, UNIX_SOCKET, UNIXSOCKET,
};
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::value::Value;

use super::unit_dirs::{DataDir, UnitDirs, parent};

/// The directories for the node's systemd unit. Fails if a unit file cannot represent one of the paths.
pub fn node_dirs(model: &Model, node: &AnyNode<'_>) -> Result<UnitDirs, Unrepresentable> {
    if node.set.is_memcached() {
        return memcached_dirs(node.deployment, node.node);
    }
    server_dirs(node, readable_paths(model, node))
}

/// The directories that the node writes to, and that systemd does not create.
pub fn required_dirs(node: &AnyNode<'_>) -> Vec<String> {
    let dirs = match node.directives() {
        // What a server only reads is not among them.
        Some(_) => server_dirs(node, Vec::new()),
        None => memcached_dirs(node.deployment, node.node),
    };
    // Rendering the unit reports a path that it cannot represent.
    dirs.map_or_else(|_| Vec::new(), |dirs| dirs.required)
}

fn server_dirs(node: &AnyNode<'_>, read: Vec<String>) -> Result<UnitDirs, Unrepresentable> {
    let config = node.config;
    // systemd starts services in `/`.
    let path = config.text(DIR).unwrap_or("/");
    let data = if node.set.shares_data_dir { DataDir::Shared(path) } else { DataDir::Own(path) };
    UnitDirs::new(Some(data), writable_dirs(config), read)
}

/// Like [`node_dirs`], for the node's backup job. The job reads the node's files, and writes to the repository.
pub fn backup_dirs(model: &Model, node: &AnyNode<'_>, backup: &Backup) -> Result<UnitDirs, Unrepresentable> {
    let mut read = readable_paths(model, node);
    read.extend(
        backup.secrets().into_iter().filter_map(|(_, secret)| secret_file(secret)).map(str::to_owned),
    );
    UnitDirs::new(None, backup.policy.repository.directory().map(str::to_owned), read)
}

fn memcached_dirs(deployment: &Deployment, node: &Node) -> Result<UnitDirs, Unrepresentable> {
    let values = node.config.settings.own.arguments().filter_map(|(_, value)| value);
    let read_paths =
        values.filter(|value| value.starts_with('/')).chain([deployment.service.binary.as_str()]);
    UnitDirs::new(None, memcached_written_dirs(node), read_paths.map(str::to_owned))
}

/// Directories that memcached writes to. `ext_path` has the form `PATH:SIZE[:…]`.
fn memcached_written_dirs(node: &Node) -> Vec<String> {
    let files = node.config.settings.own.arguments().filter_map(|(name, value)| match name {
        PIDFILE | UNIX_SOCKET | MEMORY_FILE => value,
        EXT_PATH => value?.split(':').next(),
        _ => None,
    });
    files.map(parent).collect()
}

/// The directories that the server writes to, apart from its data directory.
fn writable_dirs(server: &ServerConfig) -> Vec<String> {
    let files = [LOGFILE, PIDFILE, UNIXSOCKET, ACLFILE, CLUSTER_CONFIG_FILE];
    files.iter().filter_map(|name| server.text(name)).map(parent).collect()
}

/// Every secret that a node reads: in its settings, of its users, and those that a sentinel logs in with.
pub fn secrets<'m>(model: &'m Model, deployment: &'m Deployment, node: &'m Node) -> Vec<&'m SecretRef> {
    let monitored = model.monitored_deployments(deployment).flat_map(|(.., monitor)| monitor.settings.list());
    let node_settings = node.config.list().chain(node.config.sentinel_directives());
    let settings = node_settings.chain(monitored).filter_map(Setting::secret);
    let passwords = deployment.users.iter().flat_map(|user| &user.passwords).filter_map(Password::secret);
    let login = deployment.auth.as_ref().map(|login| &login.password.value);
    settings.chain(login).chain(passwords).collect()
}

/// The paths that start.sh and the server must be able to read.
fn readable_paths(model: &Model, node: &AnyNode<'_>) -> Vec<String> {
    let Service { binary, install_dir, .. } = node.service();
    let mut paths = vec![binary.clone(), install_dir.clone()];
    for setting in node.directives().into_iter().flat_map(ServerConfig::list) {
        collect_paths(setting, &mut paths);
    }
    let secrets = secrets(model, node.deployment, node.node);
    paths.extend(secrets.into_iter().filter_map(secret_file).map(str::to_owned));
    paths
}

/// Collects the absolute paths in the value of a setting.
fn collect_paths(setting: &Setting, paths: &mut Vec<String>) {
    if let Some(secret) = setting.secret() {
        return paths.extend(secret_file(secret).map(str::to_owned));
    }
    // Settings that are not directives of redis.conf name no file that the server opens for itself.
    if !setting.words.is_empty() {
        return;
    }
    for value in setting.value.lines() {
        let words = match value {
            Value::Text(text) => std::slice::from_ref(text),
            Value::Args(args) => args,
            _ => continue,
        };
        let texts = words.iter().filter_map(|word| std::str::from_utf8(word).ok());
        paths.extend(texts.filter(|text| text.starts_with('/')).map(str::to_owned));
    }
}

fn secret_file(secret: &SecretRef) -> Option<&str> {
    match secret {
        SecretRef::File(path) => Some(path),
        SecretRef::Env(_) => None,
    }
}
