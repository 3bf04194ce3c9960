//! systemd units of servers and sentinels.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Deployment, EffectiveConfig, Model, Node, Service, Setting, SettingValue};
use cachewright_servers::catalog::Modules;
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::systemd::{escape_value, quote_exec};
use cachewright_servers::value::Value;
use serde::Serialize;

use super::artifact::{InstallPolicy, WORLD_READABLE_MODE};
use super::error::RenderErrorKind;
use super::node_layout::{NodeLayout, start_stamp, unit_label};
use super::renderer::{FileLocation, Renderer};
use super::unit_dirs::{UnitDirs, parent};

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
    label: String,
    stamp: String,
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

/// Adds the units of all servers or sentinels of a deployment.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    for node in &deployment.nodes {
        let config = EffectiveConfig::new(deployment, node);
        add(renderer, &AnyNode::new(deployment, node), &config);
    }
}

/// The port makes the name unique on its host.
pub(super) fn unit_name(kind: &str, name: &str, port: u16) -> String {
    format!("{kind}-{name}-{port}.service")
}

fn add(renderer: &mut Renderer<'_>, node: &AnyNode<'_>, config: &EffectiveConfig<'_>) {
    let layout = NodeLayout::new(renderer.model, node);
    let location = FileLocation { dir: &node.group_dir(), node: Some(node.id()), file: &layout.unit };
    match render_unit(renderer, node, config, &layout) {
        Ok(text) => renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new()),
        Err(error) => renderer.add_error(location, error),
    }
}

fn render_unit(
    renderer: &Renderer<'_>,
    node: &AnyNode<'_>,
    config: &EffectiveConfig<'_>,
    layout: &NodeLayout,
) -> Result<String, RenderErrorKind> {
    let (model, service, is_sentinel) = (renderer.model, node.service(), node.deployment.is_sentinel());
    let word = |what: &str, word: &str| {
        quote_exec(word).map_err(|cause| RenderErrorKind::unrepresentable(what, cause))
    };
    let file = word("dir", &layout.working_file().unwrap_or_default())?;
    let (name, engine) = (comment_text(node.group_name()), node.target().engine.title());
    let (what, role) = if is_sentinel { (format!("the set {name}"), " Sentinel of") } else { (name, "") };
    let description = escape_value(&format!("{engine}{role} {what} on port {}", node.node().port));
    let bus_links = config.deployment.cluster_bus_connections();
    let clients = number_setting(config, "maxclients").unwrap_or_default();
    let saves = saves_on_shutdown(config) && !is_sentinel;
    let data = ServerUnit {
        file: &layout.unit,
        spec: &comment_text(&model.name),
        node: &comment_text(&node.id().0),
        what: &what,
        description: &description
            .map_err(|cause| RenderErrorKind::unrepresentable("the description", cause))?,
        label: unit_label(model, node),
        stamp: start_stamp(model, node),
        kind: service_type(config),
        user: &service.user,
        group: service.group.as_deref(),
        prepare: &word("install-dir", &format!("{}/start.sh", layout.install_dir))?,
        start: &[service.binary.as_str(), " ", &file, if is_sentinel { " --sentinel" } else { "" }].concat(),
        dirs: unit_dirs(model, node).map_err(|cause| RenderErrorKind::unrepresentable("dir", cause))?,
        // After a timeout, systemd would kill the server in the middle of its last save.
        stop: if saves { Some("infinity".to_owned()) } else { stop_timeout(config) },
        saves,
        files: (clients + Service::RESERVED_FDS + bus_links).max(Service::MIN_OPEN_FILES),
        clients,
        privileges: privileges(config),
        sentinel: is_sentinel,
    };
    renderer.templates.render("server.service.j2", data)
}

/// The directories of a server or sentinel.
pub(super) fn unit_dirs(model: &Model, node: &AnyNode<'_>) -> Result<UnitDirs, Unrepresentable> {
    let config = node.config();
    let data = config.and_then(|config| config.text("dir")).unwrap_or("/");
    UnitDirs::new(Some(data), config.iter().flat_map(writable_dirs), readable_paths(model, node))
}

/// The effective value of a numeric setting.
pub(super) fn number_setting(server: &EffectiveConfig<'_>, name: &str) -> Option<u64> {
    server.number(name).and_then(|number| u64::try_from(number).ok())
}

fn privileges(server: &EffectiveConfig<'_>) -> Privileges {
    let ports =
        ["port", "tls-port", "cluster-port"].map(|name| number_setting(server, name).unwrap_or_default());
    let modules =
        server.deployment.target.build.modules != Modules::NONE || server.setting("loadmodule").is_some();
    Privileges { low_port: ports.iter().any(|port| (1..FIRST_UNPRIVILEGED_PORT).contains(port)), modules }
}

/// `Type=`. A server notifies systemd only if it is configured and built to, and then does not daemonize
/// (`redisIsSupervised` and `main` in server.c).
pub(super) fn service_type(server: &EffectiveConfig<'_>) -> &'static str {
    let supervised = server.has_flag("supervised", "systemd") || server.has_flag("supervised", "auto");
    if supervised && server.deployment.target.build.systemd {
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
    let needed = wait + STOP_MARGIN_SECONDS;
    if needed > DEFAULT_STOP_SECONDS { Some(needed.to_string()) } else { None }
}

/// The directories that it writes to, apart from its data directory.
fn writable_dirs(server: &EffectiveConfig<'_>) -> Vec<String> {
    let files = ["logfile", "pidfile", "unixsocket", "aclfile", "cluster-config-file"];
    files.iter().filter_map(|name| server.text(name)).map(parent).collect()
}

/// The passwords of a node's users, and those that a sentinel logs in with.
fn secrets<'m>(model: &'m Model, deployment: &'m Deployment, node: &Node) -> Vec<&'m SecretRef> {
    let monitored = model.monitored_deployments(deployment).flat_map(|(.., monitor)| monitor.settings.list());
    let settings =
        deployment.global_directives_for(node).into_iter().chain(monitored).filter_map(Setting::secret);
    let passwords =
        deployment.users.iter().flat_map(|user| &user.passwords).map(|password| &password.value.secret);
    let login = deployment.auth.as_ref().map(|login| &login.password.value);
    settings.chain(login).chain(passwords).collect()
}

/// The paths that start.sh and the server must be able to read.
fn readable_paths(model: &Model, node: &AnyNode<'_>) -> Vec<String> {
    let Service { binary, install_dir, .. } = node.service();
    let mut paths = vec![binary.clone(), install_dir.clone()];
    for setting in node.config().iter().flat_map(EffectiveConfig::settings) {
        collect_paths(setting, &mut paths);
    }
    let secrets = secrets(model, node.deployment, node.node);
    paths.extend(secrets.into_iter().filter_map(secret_file).map(str::to_owned));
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
