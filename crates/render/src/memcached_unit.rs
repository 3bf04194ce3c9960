//! systemd units of memcached.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{AnyNode, Deployment, Node, Service};
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::systemd::{escape_value, quote_exec};
use serde::Serialize;

use super::error::RenderErrorKind;
use super::memcached::option_value;
use super::node_layout::{start_stamp, unit_label};
use super::renderer::Renderer;
use super::unit::{FIRST_UNPRIVILEGED_PORT, Privileges, unit_name};
use super::unit_dirs::{UnitDirs, normalize, parent};

/// The default of `conn-limit` (`settings_init` in memcached.c).
const DEFAULT_CONN_LIMIT: u64 = 1024;

/// The context of `memcached.service.j2`. Commands, paths and the description are quoted as systemd reads them.
#[derive(Debug, Clone, Serialize)]
struct MemcachedUnit<'a> {
    file: &'a str,
    spec: &'a str,
    node: &'a str,
    deployment: &'a str,
    description: &'a str,
    label: String,
    stamp: String,
    daemon: bool,
    pid_file: Option<String>,
    user: &'a str,
    /// `None` for the primary group of the user.
    group: Option<&'a str>,
    /// `ExecStart=`.
    start: &'a str,
    /// `LimitNOFILE=`.
    files: u64,
    lock_memory: bool,
    dirs: UnitDirs,
    privileges: Privileges,
}

pub(super) fn file_name(deployment: &Deployment, node: &Node) -> String {
    unit_name("memcached", &deployment.name, node.port)
}

/// The unit of one server, started with these arguments.
pub(super) fn render_unit(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    node: &Node,
    args: &[String],
) -> Result<String, RenderErrorKind> {
    let unrepresentable = |what: &str| {
        let what = what.to_owned();
        move |cause| RenderErrorKind::unrepresentable(what, cause)
    };
    let mut start = deployment.service.binary.clone();
    for arg in args {
        start.push(' ');
        start.push_str(&quote_exec(arg).map_err(unrepresentable(arg))?);
    }
    // memcached refuses to run as root without this option.
    if matches!(deployment.service.user.as_str(), "root" | "0") && option_value(node, "user").is_none() {
        start.push_str(" --user=root");
    }
    let pid_file = option_value(node, "pidfile").map(|path| escape_value(&normalize("/", path)));
    let connections =
        option_value(node, "conn-limit").and_then(|limit| limit.parse().ok()).unwrap_or(DEFAULT_CONN_LIMIT);
    let has_option = |name: &str| node.overrides.get(name).is_some();
    let description = format!("memcached {} on port {}", comment_text(&deployment.name), node.port);
    let unit = file_name(deployment, node);
    let (spec, name) = (comment_text(&renderer.model.name), comment_text(&deployment.name));
    let description = escape_value(&description).map_err(unrepresentable("the description"))?;
    let pid_file = pid_file.transpose().map_err(unrepresentable("pidfile"))?;
    let dirs = unit_dirs(deployment, node).map_err(unrepresentable("a path"))?;
    let data = MemcachedUnit {
        file: &unit,
        spec: &spec,
        node: &comment_text(&node.id.0),
        deployment: &name,
        description: &description,
        label: unit_label(renderer.model, &AnyNode::new(deployment, node)),
        stamp: start_stamp(renderer.model, &AnyNode::new(deployment, node)),
        daemon: has_option("daemon"),
        pid_file,
        user: &deployment.service.user,
        group: deployment.service.group.as_deref(),
        start: &start,
        files: connections.max(Service::MIN_OPEN_FILES),
        lock_memory: has_option("lock-memory"),
        dirs,
        privileges: Privileges {
            low_port: (1..FIRST_UNPRIVILEGED_PORT).contains(&u64::from(node.port)),
            modules: false,
        },
    };
    renderer.templates.render("memcached.service.j2", data)
}

pub(super) fn unit_dirs(deployment: &Deployment, node: &Node) -> Result<UnitDirs, Unrepresentable> {
    let values = node.overrides.arguments().filter_map(|(_, value)| value);
    let read_paths =
        values.filter(|value| value.starts_with('/')).chain([deployment.service.binary.as_str()]);
    UnitDirs::new(None, written_dirs(node), read_paths.map(str::to_owned))
}

/// Directories that memcached writes to. `ext_path` has the form `PATH:SIZE[:…]`.
fn written_dirs(node: &Node) -> Vec<String> {
    let files = node.overrides.arguments().filter_map(|(name, value)| match name {
        "pidfile" | "unix-socket" | "memory-file" => value,
        "ext_path" => value?.split(':').next(),
        _ => None,
    });
    files.map(parent).collect()
}
