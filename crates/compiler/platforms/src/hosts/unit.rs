//! systemd units of servers and sentinels.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{AnyNode, Model, ServerConfig, Service};
use cachewright_render::handover::{holds_back_replicas, takes_role_back, unit_hands_over};
use cachewright_render::{
    FileLocation, InstallPolicy, NodeLayout, RenderErrorKind, Renderer, UnitDirs, WORLD_READABLE_MODE,
    has_certificates, number_setting, service_type, start_stamp,
};
use cachewright_servers::catalog::Modules;
use cachewright_servers::names::{
    AOF_REWRITE_CPULIST, BGSAVE_CPULIST, BIO_CPULIST, CLUSTER_PORT, DIR, LOADMODULE, MAXCLIENTS, PORT,
    SERVER_CPULIST, SHUTDOWN_ON_SIGTERM, SHUTDOWN_TIMEOUT, TLS_PORT, UNIXSOCKETGROUP,
};
use cachewright_servers::text::systemd::{escape_value, quote_exec, write_path_list};
use serde::Serialize;

/// Lower ports need `CAP_NET_BIND_SERVICE`.
pub(super) const FIRST_UNPRIVILEGED_PORT: u64 = 1024;
/// `DefaultTimeoutStopSec=` of systemd.
const DEFAULT_STOP_SECONDS: u64 = 90;
/// The time that a server gets to exit after it has waited for its replicas.
const STOP_MARGIN_SECONDS: u64 = 30;

/// The context of `server.service.j2`. Commands, paths and the description are quoted as systemd reads them.
#[derive(Debug, Clone, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct ServerUnit<'a> {
    file: &'a str,
    spec: &'a str,
    node: &'a str,
    /// A description of the deployment or Sentinel set, for the header.
    what: &'a str,
    description: &'a str,
    /// `notify`, `forking` or `exec`.
    kind: &'a str,
    /// See [`unit_label`].
    label: String,
    /// A hash of the startup options. The unit records it at each start, so that `apply` sees when a restart is due.
    stamp: String,
    user: &'a str,
    /// `None` for the primary group of the user.
    group: Option<&'a str>,
    /// Whether the group may read its data files.
    shares_data: bool,
    /// The command that prepares the working files.
    prepare: &'a str,
    /// The path of stop.sh, if the server switches over before it stops.
    hand_over: Option<String>,
    /// Whether it cannot be promoted after a start until it has synced.
    is_held: bool,
    takes_role_back: bool,
    has_certificates: bool,
    /// The units of its sentinels on the same host.
    sentinel_units: Vec<String>,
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
    has_replicas: bool,
}

/// Exceptions from the hardening of a unit.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Privileges {
    /// Whether it listens on a port below 1024.
    pub(super) low_port: bool,
    /// Whether it starts as root, in order to run programs as other users.
    pub(super) switches_user: bool,
    /// Whether it loads modules, which may generate code at run time.
    pub(super) modules: bool,
    /// The system calls that its settings need, and that other servers must not make.
    pub(super) system_calls: Vec<&'static str>,
}

pub(super) fn add(renderer: &mut Renderer<'_>, node: &AnyNode<'_>, config: &ServerConfig) {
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
    config: &ServerConfig,
    layout: &NodeLayout,
) -> Result<String, RenderErrorKind> {
    let model = renderer.model;
    let service = node.service();
    let is_sentinel = node.deployment.is_sentinel();

    let conf_file = exec_word(DIR, &layout.working_file().unwrap_or_default())?;
    let sentinel_flag = if is_sentinel { " --sentinel" } else { "" };
    let name = comment_text(node.group_name());
    let what = if is_sentinel { format!("the set {name}") } else { name };
    let role = if is_sentinel { " Sentinel of" } else { "" };
    let engine = node.target().engine.title();
    let description = escape_value(&format!("{engine}{role} {what} on port {}", node.node.port))
        .map_err(|cause| RenderErrorKind::unrepresentable("the description", cause))?;
    let bus_links = node.set.cluster_bus_connections();
    let clients = number_setting(config, MAXCLIENTS).unwrap_or_default();
    let saves = saves_on_shutdown(config) && !is_sentinel;
    let script = |name| exec_word("install-dir", &format!("{}/{name}", layout.install_dir));

    let data = ServerUnit {
        file: &layout.unit,
        spec: &comment_text(&model.name),
        node: &comment_text(&node.id().0),
        what: &what,
        description: &description,
        label: unit_label(model, node),
        stamp: start_stamp(model, node),
        kind: service_type(config),
        user: &service.user,
        group: service.group.as_deref(),
        shares_data: node.deployment.spec.shares_data_dir(),
        prepare: &script("start.sh")?,
        hand_over: if unit_hands_over(node) { Some(script("stop.sh")?) } else { None },
        is_held: holds_back_replicas(node),
        takes_role_back: takes_role_back(node),
        has_certificates: has_certificates(node),
        sentinel_units: sentinel_units(model, node),
        start: &format!("{} {conf_file}{sentinel_flag}", service.binary),
        dirs: layout
            .dirs
            .clone()
            .map_err(|cause| RenderErrorKind::unrepresentable(unrepresentable_path(config), cause))?,
        // After a timeout, systemd would kill the server in the middle of its last save.
        stop: if saves { Some("infinity".to_owned()) } else { stop_timeout(config) },
        saves,
        files: (clients + Service::RESERVED_FDS + bus_links).max(Service::MIN_OPEN_FILES),
        clients,
        privileges: privileges(config),
        sentinel: is_sentinel,
        has_replicas: node.deployment.has_replicas(),
    };
    renderer.render_template("server.service.j2", data)
}

fn sentinel_units(model: &Model, node: &AnyNode<'_>) -> Vec<String> {
    let Some(set) = model.sentinels_of(node.deployment) else { return Vec::new() };
    let on_same_host = set.nodes.iter().filter(|sentinel| sentinel.host == node.host());
    on_same_host.map(|sentinel| NodeLayout::new(model, &AnyNode::new(set, sentinel)).unit).collect()
}

/// Quotes one word of a command for systemd. `setting` names it in the error.
fn exec_word(setting: &str, word: &str) -> Result<String, RenderErrorKind> {
    quote_exec(word).map_err(|cause| RenderErrorKind::unrepresentable(setting, cause))
}

/// The name of the setting whose path cannot be written in the syntax of a unit.
fn unrepresentable_path(config: &ServerConfig) -> &str {
    let is_unrepresentable = |name: &&str| {
        config.text(name).is_some_and(|text| text.starts_with('/') && write_path_list(&[text]).is_err())
    };
    config.list().map(|setting| setting.name.as_str()).find(is_unrepresentable).unwrap_or(DIR)
}

fn privileges(server: &ServerConfig) -> Privileges {
    let ports = [PORT, TLS_PORT, CLUSTER_PORT].map(|name| number_setting(server, name).unwrap_or_default());
    let modules = server.target.build.modules != Modules::NONE || server.setting(LOADMODULE).is_some();
    let mut system_calls = Vec::new();
    let cpu_lists = [AOF_REWRITE_CPULIST, BGSAVE_CPULIST, BIO_CPULIST, SERVER_CPULIST];
    if cpu_lists.iter().any(|name| server.setting(name).is_some()) {
        system_calls.push("sched_setaffinity");
    }
    if server.setting(UNIXSOCKETGROUP).is_some() {
        system_calls.push("@chown");
    }
    Privileges {
        low_port: ports.iter().any(|port| (1..FIRST_UNPRIVILEGED_PORT).contains(port)),
        switches_user: false,
        modules,
        system_calls,
    }
}

/// Whether it writes a snapshot when it is stopped (`prepareForShutdown` in server.c).
fn saves_on_shutdown(server: &ServerConfig) -> bool {
    let on_sigterm = |word| server.has_flag(SHUTDOWN_ON_SIGTERM, word);
    on_sigterm("save") || (server.saves_snapshots() == Some(true) && !on_sigterm("nosave"))
}

/// A longer timeout than systemd's default, if the server may wait longer for its replicas.
fn stop_timeout(server: &ServerConfig) -> Option<String> {
    let wait = number_setting(server, SHUTDOWN_TIMEOUT)?;
    let needed = wait + STOP_MARGIN_SECONDS;
    if needed > DEFAULT_STOP_SECONDS { Some(needed.to_string()) } else { None }
}

/// The value of `X-Cachewright=` in a unit, by which `apply` recognizes it after the node has left the spec.
pub(super) fn unit_label(model: &Model, node: &AnyNode<'_>) -> String {
    let ports: Vec<String> = node.ports().iter().map(u16::to_string).collect();
    format!("{} {} {} {}", model.name, node.group_dir(), node.id(), ports.join(" "))
}
