//! Rewrites a spec so that it runs on this machine, and touches nothing outside the fleet's directory.
//!
//! The rewrite edits the merged TOML tables, which are then compiled again. Hosts get loopback addresses, paths and
//! secrets move into the fleet's directory, memory limits shrink, and settings of the real host are removed.
//!
//! `LocalFleet::rewrite` is the entry point. Terms:
//! - A `group` argument is the TOML table of a deployment or a sentinel set.
//! - A *host setting* only makes sense on the real host, such as `bind` or `logfile`.
//! - Every TOML value needs a `span`, its place in a source file. New values borrow the span of the group or node that
//!   they are for.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::Span;
use cachewright_model::spec::Platform;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::{AnyNode, Deployment, Model, Origin, Service, Topology, is_loopback};
use cachewright_render::{NodeLayout, sha256_hex};
use cachewright_servers::catalog::VersionRange;
use cachewright_servers::names::{
    ACLFILE, AUTH_FILE, BIND, BIND_SOURCE_ADDR, CLUSTER_CONFIG_FILE, CONN_LIMIT, DAEMON, DAEMONIZE, DIR,
    ENABLE_LARGEPAGES, ENABLE_SASL, INCLUDE, LISTEN, LOADMODULE, LOCK_MEMORY, LOGFILE, MAXCLIENTS, MAXMEMORY,
    MEMORY_FILE, MEMORY_LIMIT, MYID, NAPI_IDS, OOM_SCORE_ADJ, PIDFILE, REPLICAOF, SLAVEOF, SUPERVISED,
    TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE,
    TLS_DH_PARAMS_FILE, TLS_KEY_FILE, UNIX_SOCKET, UNIXSOCKET, UNIXSOCKETGROUP, USER,
};
use cachewright_servers::value::parse_size;
use rustix::process::{Resource, getrlimit};

use super::binaries::Binaries;
use super::credentials::{CA_FILE, CERT_FILE, KEY_FILE, SERVER_NAME, create_dir};
use super::deviation::all_settings;
use super::memcached::FILE_OPTIONS;
use super::{LocalError, LocalFleet, modules};

/// Settings that name an address, a file, a program or a processor of the real host, or that need root.
const HOST_SETTINGS: [&str; 30] = [
    ACLFILE,
    AUTH_FILE,
    BIND,
    BIND_SOURCE_ADDR,
    CLUSTER_CONFIG_FILE,
    DAEMON,
    DAEMONIZE,
    DIR,
    ENABLE_LARGEPAGES,
    ENABLE_SASL,
    INCLUDE,
    LISTEN,
    LOADMODULE,
    LOCK_MEMORY,
    LOGFILE,
    MEMORY_FILE,
    MYID,
    NAPI_IDS,
    OOM_SCORE_ADJ,
    PIDFILE,
    REPLICAOF,
    "sentinel",
    SLAVEOF,
    SUPERVISED,
    TLS_CA_CERT_DIR,
    TLS_DH_PARAMS_FILE,
    UNIX_SOCKET,
    UNIXSOCKET,
    UNIXSOCKETGROUP,
    USER,
];
/// Parts of the names of more such settings.
const HOST_SETTING_PARTS: [&str; 8] =
    ["announce-", "cpulist", "-script", "syslog-", "ext-path", "rdma-", "proxy-", "-file-pass"];
const MEGABYTE: u64 = 1 << 20;
/// Memory limits up to this are kept.
const SMALL_LIMIT: u64 = 32 * MEGABYTE;
/// The same for memcached. With `memory-file`, it needs a megabyte for each of up to 63 slab classes.
const SMALL_MEMCACHED_MEGABYTES: u64 = 64;
/// The part of a limit above those sizes is divided by this. With a fixed cap, an edit of a limit would have no effect.
const LIMIT_DIVISOR: u64 = 128;

/// The state of one rewrite.
struct Rewriter<'a> {
    fleet: &'a LocalFleet,
    /// The files of the secrets that the rewritten spec refers to.
    secrets: Vec<PathBuf>,
    /// Whether the rewritten spec uses TLS, so that certificates must be generated.
    has_tls: bool,
    /// The real name of the setting that each key sets, by the key's span. A facts file can give a setting any alias.
    setting_names: BTreeMap<Span, String>,
}

/// Ignores case, and the difference between the `_` in memcached's option names and `-`.
fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}

fn is_host_setting(name: &str) -> bool {
    let name = normalized(name);
    HOST_SETTINGS.contains(&name.as_str()) || HOST_SETTING_PARTS.iter().any(|part| name.contains(part))
}

/// The settings that a spec sets itself, each with the place of its key. Includes those that are overridden.
fn written_settings(model: &Model) -> Vec<(Span, String)> {
    let mut found = Vec::new();
    for setting in model.deployments.iter().flat_map(all_settings) {
        for origin in setting.origins() {
            if let Origin::Profile(key) | Origin::Deployment(key) | Origin::Node(key) = origin {
                found.push((key, setting.name.clone()));
            }
        }
    }
    found
}

/// Fails if the rewritten spec still has a host setting, or a memcached file outside the fleet's directory.
///
/// The rewrite resolves aliases for the declared version of a server. If another version is installed, a key that was
/// kept can mean another setting there, so the compiled result is checked again.
pub(super) fn check_confined(local: &Model, fleet: &LocalFleet) -> Result<(), LocalError> {
    let mut options =
        local.memcached().flat_map(|pool| &pool.nodes).flat_map(|node| node.config.settings.own.arguments());
    let escapes = |(name, value): &(&str, Option<&str>)| {
        FILE_OPTIONS.contains(name) && !value.is_some_and(|path| fleet.contains(path))
    };
    if let Some((name, _)) = options.find(escapes) {
        return Err(LocalError::HostSetting(name.to_owned()));
    }
    // `restore_memcached_options` puts these back on purpose, and their paths were checked above.
    let is_restored = |name: &str| name == ENABLE_SASL || FILE_OPTIONS.contains(&name);
    match written_settings(local).into_iter().find(|(_, name)| is_host_setting(name) && !is_restored(name)) {
        Some((_, name)) => Err(LocalError::HostSetting(name)),
        None => Ok(()),
    }
}

/// The table of one node in the table of its deployment. Creates it if necessary.
pub(super) fn node_table<'t>(group: &'t mut RawTable, node: &AnyNode<'_>) -> Option<&'t mut RawTable> {
    let span = node.node.span;
    subtable(subtable(group, "nodes", span)?, &node.id().0, span)
}

/// The table under `key`, which is created if it is missing. `None` if the key has another kind of value.
pub(super) fn subtable<'t>(parent: &'t mut RawTable, key: &str, span: Span) -> Option<&'t mut RawTable> {
    if parent.get(key).is_none() {
        parent.set(key, table([], span), span);
    }
    parent.table_mut(key)
}

pub(super) fn table<const N: usize>(entries: [(&str, RawValue); N], span: Span) -> RawValue {
    let mut table = RawTable::default();
    for (key, value) in entries {
        table.set(key, value, span);
    }
    RawValue::Table(table)
}

pub(super) fn text(value: impl std::fmt::Display) -> RawValue {
    RawValue::Text(value.to_string())
}

/// Shrinks a memory limit so that a whole fleet fits on one machine. The part up to `kept` stays as it is.
fn shrink(limit: u64, kept: u64) -> u64 {
    limit.min(kept) + limit.saturating_sub(kept) / LIMIT_DIVISOR
}

/// The highest `maxclients` or `conn-limit` that a server accepts here. On a host, its unit raises the limit of open files, which needs root.
fn max_clients() -> u64 {
    getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX).saturating_sub(Service::RESERVED_FDS)
}

/// The table of a node's deployment or sentinel set.
fn group_table<'t>(root: &'t mut RawTable, node: &AnyNode<'_>) -> Option<&'t mut RawTable> {
    root.table_mut(node.deployment.section())?.table_mut(node.group_name())
}

fn node_list(nodes: &[AnyNode<'_>], span: Span) -> RawValue {
    RawValue::List(nodes.iter().map(|node| RawNode { value: text(node.id()), span }).collect())
}

/// Turns deployments in containers and on managed services into deployments on hosts, with one host for each node.
fn move_to_hosts(root: &mut RawTable, model: &Model) {
    let nodes: Vec<_> = AnyNode::all(model).filter(|node| !node.platform().has_hosts()).collect();
    for nodes in nodes.chunk_by(|a, b| a.group_name() == b.group_name()) {
        let first = &nodes[0];
        let span = first.group_name().span;
        // Declare an empty host for each node, named after it. It gets its address later.
        if let Some(hosts) = subtable(root, "hosts", span) {
            for node in nodes {
                subtable(hosts, &node.id().0, span);
            }
        }

        // Replace the group's placement with these hosts.
        let Some(group) = group_table(root, first) else { continue };
        group
            .entries
            .retain(|key, _| !["hosts", "initial-primary", "pins", "survives"].contains(&key.as_str()));
        group.set("platform", text(Platform::default().name()), span);
        let deployment = first.deployment;
        if matches!(deployment.topology, Topology::Replicated { .. } | Topology::Sentinel { .. }) {
            group.set("initial-primary", text(first.id()), span);
            group.set("replicas", node_list(&nodes[1..], span), span);
        } else {
            group.set("hosts", node_list(nodes, span), span);
        }

        // Pins keep each node of a cluster in its shard and role.
        for member in deployment.cluster_members() {
            let node = member.node;
            let pin = [
                ("host", text(&node.id)),
                ("port", RawValue::Integer(node.port.into())),
                ("shard", RawValue::Integer(member.shard.id.0.into())),
                ("role", text(member.role.name())),
            ];
            if let Some(pins) = subtable(group, "pins", span) {
                pins.set(&node.id.0, table(pin, span), span);
            }
        }

        // A managed service sets up replication itself, so the spec has no login for it.
        if deployment.managed.is_some() {
            group.set("version", text(deployment.target.versions), span);
            let password = table([("env", text("LOCAL_REPLICA_PASSWORD"))], span);
            group.set(
                "replication",
                table([("user", text("local-replica")), ("password", password)], span),
                span,
            );
        }
    }
}

/// Puts deployments with plain files under our start scripts, and writes out the defaults that only they have.
fn replace_plain_files(root: &mut RawTable, model: &Model) {
    if root.get("name").is_none() {
        root.set("name", text(&model.name), model.span);
    }
    for node in AnyNode::all(model).filter(|node| node.platform().has_plain_files()) {
        let Some(group) = group_table(root, &node) else { continue };
        let span = node.group_name().span;
        group.set("platform", text(Platform::default().name()), span);
        // It may be relative. Each node gets its own later.
        group.entries.remove("data-dir");
        if node.deployment.is_standalone() && group.get("hosts").is_none() {
            group.set("hosts", node_list(&[node], span), span);
        }
    }
}

/// Gives a node its own memory limit as a number, so that a percentage shrinks like any other limit.
fn write_out_memory(group: &mut RawTable, node: &AnyNode<'_>) {
    let own = &node.node.config.settings.own;
    let Some(limit) = own.get(MAXMEMORY).or(own.get(MEMORY_LIMIT)) else { return };
    let Some(span) = limit.origin.span() else { return };
    if let Some(config) = node_table(group, node).and_then(|table| subtable(table, "config", span)) {
        config.entries.retain(|_, entry| entry.key_span != span);
        config.set(&limit.name, text(limit.spelling()), span);
    }
}

impl LocalFleet {
    /// Rewrites `root`, the merged TOML tables from which `model` was compiled:
    /// 1. puts every group on hosts, and gives these loopback addresses;
    /// 2. makes every group use installed binaries and modules, and directories of the fleet;
    /// 3. replaces secrets, removes host settings and shrinks limits;
    /// 4. puts back the file options and SASL of memcached;
    /// 5. creates the secrets and certificates that the tables now refer to.
    pub fn rewrite(&self, root: &mut RawTable, model: &Model, binaries: &Binaries) -> Result<(), LocalError> {
        let setting_names = written_settings(model).into_iter().collect();
        let mut rewriter = Rewriter { fleet: self, secrets: Vec::new(), has_tls: false, setting_names };

        move_to_hosts(root, model);
        replace_plain_files(root, model);
        for host in &model.hosts {
            // A host that is only listed by its address gets a table, so that the address becomes its name.
            let span = host.name.span;
            if let Some(entry) =
                subtable(root, "hosts", span).and_then(|hosts| subtable(hosts, &host.name, span))
            {
                entry.set("address", text(self.address(&host.address)), host.address.span);
            }
        }
        for node in AnyNode::all(model) {
            if let Some(group) = group_table(root, &node) {
                rewriter.rewrite_group(group, &node, binaries);
                modules::rewrite(group, node.deployment);
                rewriter.move_data_dir(group, &node, model)?;
                write_out_memory(group, &node);
            }
        }
        let mut addresses: Vec<String> =
            model.hosts.iter().map(|host| self.address(&host.address.value)).collect();
        for deployment in model.servers() {
            addresses.extend(self.move_proxy(root, deployment));
        }
        let has_settings = false;
        rewriter.visit(root, has_settings);

        // After `visit`, which removes these options together with all other settings of the real host.
        for node in AnyNode::all(model).filter(|node| node.deployment.is_memcached()) {
            if let Some(group) = group_table(root, &node) {
                let address = self.address(&model.host(node.host()).address);
                self.restore_memcached_options(group, &node, &address)?;
            }
        }

        rewriter.secrets.iter().try_for_each(|path| LocalFleet::create_secret(path))?;
        if rewriter.has_tls { self.create_certificates(addresses) } else { Ok(()) }
    }

    /// Gives the proxy of a deployment a loopback address of its own, and returns that address.
    fn move_proxy(&self, root: &mut RawTable, deployment: &Deployment) -> Option<String> {
        let proxy = deployment.proxy()?;
        let address = self.address(&proxy.name);
        let group = root.table_mut(deployment.section())?.table_mut(&deployment.name)?;
        group.table_mut("sentinel")?.table_mut("proxy")?.set("bind", text(&address), proxy.span);
        Some(address)
    }

    /// Fails if this machine lacks a loopback address that the fleet needs. macOS has only 127.0.0.1 by default.
    pub(crate) fn check_addresses(&self, model: &Model) -> Result<(), LocalError> {
        let is_missing = |address: &String| {
            TcpListener::bind((address.as_str(), 0))
                .is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
        };
        let addresses = model.hosts.iter().map(|host| self.address(&host.address.value));
        let missing: Vec<String> = addresses.filter(is_missing).collect();
        missing.is_empty().ok_or(LocalError::MissingAddresses(missing))
    }

    /// Each machine gets a loopback address of its own, so that ports need not change. It does not depend on the other
    /// hosts, and differs between fleets.
    fn address(&self, real: &str) -> String {
        let hash = sha256_hex(format!("{} {real}", self.dir.display()).as_bytes());
        let byte =
            |index: usize| u8::from_str_radix(&hash[2 * index..][..2], 16).unwrap_or_default().clamp(1, 254);
        if is_loopback(real) { real.to_owned() } else { format!("127.{}.{}.{}", byte(0), byte(1), byte(2)) }
    }
}

impl Rewriter<'_> {
    fn path(&self, name: &str) -> RawValue {
        text(self.fleet.path(name).display())
    }

    /// The path of a certificate or key. Also notes that these must be generated.
    fn tls_file(&mut self, name: &str) -> RawValue {
        self.has_tls = true;
        self.path(name)
    }

    /// Moves the data directory of a node into the fleet's directory, and creates it.
    fn move_data_dir(
        &self,
        group: &mut RawTable,
        node: &AnyNode<'_>,
        model: &Model,
    ) -> Result<(), LocalError> {
        // A managed service has no data directory, and plain files may have none or share one. Here, each server needs its own.
        let real_dir = if node.platform().is_managed() {
            Some("/data".to_owned())
        } else if node.platform().has_plain_files() && node.directives().is_some() {
            // Without the name, because a rename does not move their real directory either.
            Some(format!("/plain-{}", node.node.port))
        } else {
            NodeLayout::new(model, node).data_dir
        };
        let Some(real_dir) = real_dir else { return Ok(()) };
        let address = self.fleet.address(&model.host(node.host()).address);
        let dir = format!("{}{real_dir}", self.fleet.data_root(&address).display());
        if let Some(table) = node_table(group, node) {
            table.set("data-dir", text(&dir), node.node.span);
        }
        create_dir(Path::new(&dir))
    }

    /// Makes the deployment or sentinel set of `node` run an installed binary as the current user, with local files.
    fn rewrite_group(&mut self, group: &mut RawTable, node: &AnyNode<'_>, binaries: &Binaries) {
        // These servers must never write to the repository of the real ones, or expire what is in it.
        group.entries.remove("backup");
        // Nor may they copy the data of a real server.
        group.entries.remove("replica-of");

        let span = node.group_name().span;
        let wanted = node.target().release();
        // `compile` has already failed if the engine is not installed.
        let Some((found, program)) = binaries.best(wanted) else { return };
        if !wanted.versions.contains(found.versions.first) {
            group.set("version", text(VersionRange::exactly(found.versions.first)), span);
        }
        let uid = rustix::process::getuid().as_raw();
        let gid = rustix::process::getgid().as_raw();
        group.set(
            "service",
            table([("user", text(uid)), ("group", text(gid)), ("binary", text(program.display()))], span),
            span,
        );
        group.set("install-dir", self.path(&format!("files/{}", node.group_dir())), span);

        if let Some(tls) = group.table_mut("tls") {
            self.has_tls = true;
            tls.entries.retain(|key, _| !["key-file-password", "ca-cert-dir"].contains(&key.as_str()));
            tls.set("server-name", text(SERVER_NAME), span);
            for (key, name) in [("cert-file", CERT_FILE), ("key-file", KEY_FILE), ("ca-cert-file", CA_FILE)] {
                tls.set(key, self.path(name), span);
            }
        }

        // All local servers share one certificate, which cannot have the name of each user.
        if node.deployment.certificate_user.is_some()
            && let Some(login) = group.table_mut("replication")
        {
            login.set("password", table([("env", text("LOCAL_REPLICA_PASSWORD"))], span), span);
        }

        // `up` runs `apply`, which needs a user that may change the servers.
        if node.deployment.is_server()
            && node.deployment.admin().is_none()
            && let Some(users) = group.table_mut("users")
        {
            let password = table([("env", text("LOCAL_ADMIN_PASSWORD"))], span);
            users.set(
                "local-admin",
                table([("password", password), ("rules", text("~* +@all"))], span),
                span,
            );
        }
    }

    /// Replaces all secrets in and below `table`, and adapts all tables of settings. `has_settings` is true if the keys of
    /// `table` itself are server settings.
    fn visit(&mut self, table: &mut RawTable, has_settings: bool) {
        if let Some((name, span)) = secret_file_name(table) {
            let path = self.fleet.secrets_dir().join(name);
            // The generated secret is a plain password, not a hash. An `env` reference stays as it is: its file is
            // found by its name.
            table.entries.remove("hashed");
            if table.get("file").is_some() {
                table.set("file", text(path.display()), span);
            }
            self.secrets.push(path);
            return;
        }
        if has_settings {
            self.rewrite_settings(table);
        }
        for (key, entry) in &mut table.entries {
            // Treat a single value like a list with one item.
            let nodes = match &mut entry.value.value {
                RawValue::List(items) => items.as_mut_slice(),
                _ => std::slice::from_mut(&mut entry.value),
            };
            for node in nodes {
                if let RawValue::Table(inner) = &mut node.value {
                    self.visit(inner, ["config", "sentinel"].contains(&key.as_str()));
                }
            }
        }
    }

    /// Removes the settings of the real host, shrinks limits, and points TLS settings at the local certificate.
    fn rewrite_settings(&mut self, settings: &mut RawTable) {
        settings.entries.retain(|key, entry| {
            !is_host_setting(key)
                && !self.setting_names.get(&entry.key_span).is_some_and(|name| is_host_setting(name))
        });
        for (key, entry) in &mut settings.entries {
            let name = normalized(self.setting_names.get(&entry.key_span).unwrap_or(key));
            let value = &mut entry.value.value;
            let number = match &*value {
                RawValue::Integer(number) => u64::try_from(*number).ok(),
                RawValue::Text(size) => parse_size(size).ok(),
                _ => None,
            };
            *value = match (name.as_str(), number) {
                (MAXMEMORY, Some(bytes)) => text(shrink(bytes, SMALL_LIMIT).next_multiple_of(1024)),
                (MEMORY_LIMIT, Some(megabytes)) => text(shrink(megabytes, SMALL_MEMCACHED_MEGABYTES)),
                (MAXCLIENTS | CONN_LIMIT, Some(clients)) if clients > max_clients() => text(max_clients()),
                (TLS_CERT_FILE | TLS_CLIENT_CERT_FILE | "ssl-chain-cert", _) => self.tls_file(CERT_FILE),
                (TLS_KEY_FILE | TLS_CLIENT_KEY_FILE | "ssl-key", _) => self.tls_file(KEY_FILE),
                (TLS_CA_CERT_FILE | "ssl-ca-cert", _) => self.tls_file(CA_FILE),
                _ => continue,
            };
        }
    }
}

/// If `table` refers to a secret, the name of that secret's file in the fleet's directory, and the span of the reference.
fn secret_file_name(table: &RawTable) -> Option<(String, Span)> {
    // A table with further keys is not a secret, even if one of them is called `env` or `file`.
    if !table.entries.keys().all(|key| ["env", "file", "hashed"].contains(&key.as_str())) {
        return None;
    }
    ["env", "file"].into_iter().find_map(|key| match table.get(key)? {
        RawNode { value: RawValue::Text(name), span } => {
            // Without `$`, a variable in a path is not filled in, so all its nodes read the one file.
            Some((name.trim_start_matches('/').replace(['/', ' ', '$', '{', '}'], "-"), *span))
        }
        _ => None,
    })
}
