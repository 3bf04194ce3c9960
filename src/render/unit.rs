//! systemd units of servers and sentinels.

use serde::Serialize;

use crate::escape::comment_text;
use crate::model::{
    Deployment, EffectiveConfig, Model, NodeId, Sentinel, SentinelSet, Service, Setting, SettingValue,
    Topology,
};
use crate::servers::catalog::Modules;
use crate::servers::text::systemd::{escape_value, quote_exec};
use crate::servers::value::Value;
use crate::spec::SecretRef;

use super::artifact::{InstallPolicy, WORLD_READABLE_MODE};
use super::error::RenderErrorKind;
use super::renderer::{FileLocation, Renderer};
use super::sentinel_conf;
use super::server_conf;
use super::unit_dirs::{UnitDirs, normalize, parent};

/// Lower ports need `CAP_NET_BIND_SERVICE`.
pub(super) const FIRST_UNPRIVILEGED_PORT: u64 = 1024;
/// `DefaultTimeoutStopSec=` of systemd.
const DEFAULT_STOP_SECONDS: u64 = 90;
/// The time that a server gets to exit after it has waited for its replicas.
const STOP_MARGIN_SECONDS: u64 = 30;

/// The context of `server.service.j2`. Commands, paths and the description are quoted as systemd reads them.
#[derive(Debug, Clone, Serialize)]
struct ServerUnit<'a> {
    file: &'a str,
    spec: &'a str,
    node: &'a str,
    /// A description of the deployment or Sentinel set, for the header.
    what: &'a str,
    description: &'a str,
    /// `notify`, `forking` or `exec`.
    kind: &'a str,
    /// Where a daemonized server writes its process ID.
    pid_file: Option<String>,
    user: &'a str,
    /// `None` for the primary group of the user.
    group: Option<&'a str>,
    /// The command that prepares the working files.
    prepare: &'a str,
    /// `ExecStart=`.
    start: &'a str,
    dirs: UnitDirs,
    /// Seconds it may take to stop, or `infinity`.
    stop: Option<String>,
    /// Whether it saves before it stops.
    saves: bool,
    /// `LimitNOFILE=`.
    files: u64,
    /// `maxclients`.
    clients: u64,
    privileges: Privileges,
    sentinel: bool,
}

/// Exceptions from the hardening of a unit.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Privileges {
    /// Whether it listens on a port below 1024.
    pub(super) low_port: bool,
    /// Whether it loads modules, which may generate code at run time.
    pub(super) modules: bool,
}

/// The server or sentinel that a unit runs.
struct UnitServer<'a> {
    dir: &'a str,
    group_description: String,
    unit_name: String,
    conf_file: &'static str,
    id: &'a NodeId,
    port: u16,
    service: &'a Service,
    /// Secrets that are not settings. The unit must let start.sh read their files.
    secrets: Vec<&'a SecretRef>,
    config: EffectiveConfig<'a>,
    bus_links: u64,
    is_sentinel: bool,
}

/// Adds the unit of every server of a deployment.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let engine = deployment.target.engine;
    for node in &deployment.nodes {
        let config = EffectiveConfig::for_server(deployment, node);
        let server = UnitServer {
            dir: &deployment.name,
            group_description: comment_text(&deployment.name),
            unit_name: unit_name(engine.name(), &deployment.name, node.port),
            conf_file: server_conf::conf_file_name(engine),
            id: &node.id,
            port: node.port,
            service: &deployment.service,
            secrets: deployment
                .users
                .iter()
                .flat_map(|user| &user.passwords)
                .map(|password| &password.value.secret)
                .collect(),
            bus_links: deployment.cluster_bus_connections(),
            config,
            is_sentinel: false,
        };
        add(renderer, &server);
    }
}

/// Adds the systemd unit of every sentinel in a sentinel set.
pub(super) fn emit_sentinels(renderer: &mut Renderer<'_>, set: &SentinelSet) {
    let dir = sentinel_conf::dir_name(set);
    for sentinel in &set.nodes {
        let server = UnitServer {
            dir: &dir,
            group_description: format!("the set {}", comment_text(&set.name)),
            unit_name: sentinel_unit(set, sentinel),
            conf_file: sentinel_conf::FILE_NAME,
            id: &sentinel.id,
            port: sentinel.port,
            service: &set.service,
            secrets: sentinel_secrets(renderer.model, set, sentinel),
            config: EffectiveConfig::for_sentinel(set, sentinel),
            bus_links: 0,
            is_sentinel: true,
        };
        add(renderer, &server);
    }
}

/// The port makes the name unique on its host.
pub(super) fn unit_name(kind: &str, name: &str, port: u16) -> String {
    format!("{kind}-{name}-{port}.service")
}

fn sentinel_unit(set: &SentinelSet, sentinel: &Sentinel) -> String {
    unit_name(&format!("{}-sentinel", set.target.engine), &set.name, sentinel.port)
}

fn add(renderer: &mut Renderer<'_>, server: &UnitServer<'_>) {
    let location = FileLocation { dir: server.dir, node: Some(server.id), file: &server.unit_name };
    match render_unit(renderer, server) {
        Ok(text) => {
            renderer.add(
                location,
                InstallPolicy::Replace,
                WORLD_READABLE_MODE,
                text.into_bytes(),
                Vec::new(),
            );
        }
        Err(error) => renderer.add_error(location, error),
    }
}

fn render_unit(renderer: &Renderer<'_>, server: &UnitServer<'_>) -> Result<String, RenderErrorKind> {
    let (config, service) = (&server.config, server.service);
    let (spec, node) = (comment_text(&renderer.model.name), comment_text(&server.id.0));
    // systemd starts services in `/`.
    let dir = config.text("dir").unwrap_or("/");
    let data = if dir.starts_with('/') { dir.to_owned() } else { normalize("/", dir) };
    let word = |what: &str, word: &str| {
        quote_exec(word).map_err(|cause| RenderErrorKind::unrepresentable(what, cause))
    };
    let file = word("dir", &[data.trim_end_matches('/'), "/", server.conf_file].concat())?;
    let start =
        [service.binary.as_str(), " ", &file, if server.is_sentinel { " --sentinel" } else { "" }].concat();
    let prepare = word("install-dir", &format!("{}/{}/start.sh", service.install_dir, server.id))?;
    let description = description(server)?;
    let unrepresentable = |cause| RenderErrorKind::unrepresentable("dir", cause);
    let dirs =
        UnitDirs::new(Some(&data), writable_dirs(config), readable_paths(server)).map_err(unrepresentable)?;
    let kind = service_type(config);
    let pid_file = config.text("pidfile").filter(|_| kind == "forking");
    let pid_file = pid_file.map(|path| escape_value(&normalize(&data, path)));
    let pid_file =
        pid_file.transpose().map_err(|cause| RenderErrorKind::unrepresentable("pidfile", cause))?;
    let clients = number_setting(config, "maxclients").unwrap_or_default();
    let saves = saves_on_shutdown(config) && !server.is_sentinel;
    let stop = if saves { Some("infinity".to_owned()) } else { stop_timeout(config) };
    let data = ServerUnit {
        file: &server.unit_name,
        spec: &spec,
        node: &node,
        what: &server.group_description,
        description: &description,
        kind,
        pid_file,
        user: &service.user,
        group: service.group.as_deref(),
        prepare: &prepare,
        start: &start,
        dirs,
        stop,
        saves,
        files: (clients + Service::RESERVED_FDS + server.bus_links).max(Service::MIN_OPEN_FILES),
        clients,
        privileges: privileges(config),
        sentinel: server.is_sentinel,
    };
    renderer.templates.render("server.service.j2", data)
}

/// The effective value of a numeric setting.
pub(super) fn number_setting(server: &EffectiveConfig<'_>, name: &str) -> Option<u64> {
    server.number(name).and_then(|number| u64::try_from(number).ok())
}

fn privileges(server: &EffectiveConfig<'_>) -> Privileges {
    let ports =
        ["port", "tls-port", "cluster-port"].map(|name| number_setting(server, name).unwrap_or_default());
    let modules =
        server.group.target.build.modules != Modules::NONE || server.setting("loadmodule").is_some();
    Privileges { low_port: ports.iter().any(|port| (1..FIRST_UNPRIVILEGED_PORT).contains(port)), modules }
}

fn description(server: &UnitServer<'_>) -> Result<String, RenderErrorKind> {
    let (engine, port) = (server.config.group.target.engine.title(), server.port);
    let text = if server.is_sentinel {
        format!("{engine} Sentinel of {} on port {port}", server.group_description)
    } else {
        format!("{engine} {} on port {port}", server.group_description)
    };
    escape_value(&text).map_err(|cause| RenderErrorKind::unrepresentable("the description", cause))
}

/// `Type=`. A server notifies systemd only if it is configured and built to, and then does not daemonize
/// (`redisIsSupervised` and `main` in server.c).
fn service_type(server: &EffectiveConfig<'_>) -> &'static str {
    let supervised = server.has_flag("supervised", "systemd") || server.has_flag("supervised", "auto");
    if supervised && server.group.target.build.systemd {
        "notify"
    } else if server.bool_equals("daemonize", true) {
        "forking"
    } else {
        "exec"
    }
}

/// Whether it writes a snapshot when it is stopped (`prepareForShutdown` in server.c).
fn saves_on_shutdown(server: &EffectiveConfig<'_>) -> bool {
    let on_sigterm = |word| server.has_flag("shutdown-on-sigterm", word);
    on_sigterm("save") || (server.saves_snapshots() && !on_sigterm("nosave"))
}

/// A longer timeout than systemd's default, if the server may wait longer for its replicas.
fn stop_timeout(server: &EffectiveConfig<'_>) -> Option<String> {
    let wait = number_setting(server, "shutdown-timeout")?;
    (wait + STOP_MARGIN_SECONDS > DEFAULT_STOP_SECONDS).then(|| (wait + STOP_MARGIN_SECONDS).to_string())
}

/// The directories that it writes to, apart from its data directory.
fn writable_dirs(server: &EffectiveConfig<'_>) -> Vec<String> {
    let files = ["logfile", "pidfile", "unixsocket", "aclfile", "cluster-config-file"];
    files.iter().filter_map(|name| server.text(name)).map(parent).collect()
}

/// The passwords that a sentinel accepts or logs in with.
fn sentinel_secrets<'m>(model: &'m Model, set: &'m SentinelSet, sentinel: &Sentinel) -> Vec<&'m SecretRef> {
    let monitored = model.deployments.iter().filter_map(|deployment| match &deployment.topology {
        Topology::Sentinel { monitor, .. } if monitor.sentinel_set.value == set.name.value => {
            Some(monitor.settings.list())
        }
        _ => None,
    });
    let settings = set
        .global_directives_for(sentinel)
        .into_iter()
        .chain(monitored.flatten())
        .filter_map(Setting::secret);
    let passwords = set.users.iter().flat_map(|user| &user.passwords).map(|password| &password.value.secret);
    let login = set.auth.as_ref().map(|login| &login.password.value);
    settings.chain(login).chain(passwords).collect()
}

/// The paths that start.sh and the server must be able to read.
fn readable_paths(server: &UnitServer<'_>) -> Vec<String> {
    let Service { binary, install_dir, .. } = server.service;
    let mut paths = vec![binary.clone(), install_dir.clone()];
    for setting in server.config.settings() {
        collect_paths(setting, &mut paths);
    }
    let secrets = server.secrets.iter().filter_map(|secret| secret_file(secret));
    paths.extend(secrets.map(str::to_owned));
    paths
}

/// Collects the absolute paths in the value of a setting.
fn collect_paths(setting: &Setting, paths: &mut Vec<String>) {
    let values = match &setting.value {
        SettingValue::Value(value) => std::slice::from_ref(value),
        SettingValue::Values(values) => values,
        SettingValue::Secret(secret) => return paths.extend(secret_file(secret).map(str::to_owned)),
        SettingValue::Lines(_) => return,
    };
    for value in values {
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
