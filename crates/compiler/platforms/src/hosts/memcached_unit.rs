//! systemd units of memcached.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::peers::Address;
use cachewright_model::{AnyNode, Deployment, Model, Node, Service, is_wildcard};
use cachewright_render::memcached::option_value;
use cachewright_render::{
    NodeLayout, RenderErrorKind, Renderer, UnitDirs, node_dirs, normalize, scripts, start_stamp,
};
use cachewright_servers::names::{CONN_LIMIT, DAEMON, LOCK_MEMORY, MEMORY_FILE, PIDFILE, USER};
use cachewright_servers::text::systemd::{escape_value, quote_exec};
use serde::Serialize;

use super::unit::{FIRST_UNPRIVILEGED_PORT, Privileges, unit_label};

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
    /// See [`unit_label`].
    label: String,
    /// A hash of the startup options. The unit records it at each start, so that `apply` sees when a restart is due.
    stamp: String,
    daemon: bool,
    pid_file: Option<String>,
    user: &'a str,
    /// `None` for the primary group of the user.
    group: Option<&'a str>,
    /// The command line of memcached.
    start: &'a str,
    reload: Option<Reload>,
    /// `LimitNOFILE=`.
    files: u64,
    lock_memory: bool,
    memory_file: Option<String>,
    dirs: UnitDirs,
    privileges: Privileges,
}

/// What a unit needs for memcached-tls.sh.
#[derive(Debug, Clone, Serialize)]
struct Reload {
    script: String,
    /// Where the server takes TLS, as seen from its own host.
    address: String,
}

/// The unit of one server, started with these arguments.
pub(super) fn render_unit(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    node: &Node,
    file: &str,
    args: &[String],
) -> Result<String, RenderErrorKind> {
    let model = renderer.model;
    let any_node = AnyNode::new(deployment, node);
    let start = start_command(deployment, node, args)?;
    let name = comment_text(&deployment.name);
    let description = escape_value(&format!("memcached {name} on port {}", node.port))
        .map_err(|cause| RenderErrorKind::unrepresentable("the description", cause))?;
    let pid_file = option_value(node, PIDFILE)
        .map(|path| escape_value(&normalize("/", path)))
        .transpose()
        .map_err(|cause| RenderErrorKind::unrepresentable(PIDFILE, cause))?;
    let dirs =
        node_dirs(model, &any_node).map_err(|cause| RenderErrorKind::unrepresentable("a path", cause))?;
    let connections =
        option_value(node, CONN_LIMIT).and_then(|limit| limit.parse().ok()).unwrap_or(DEFAULT_CONN_LIMIT);

    let data = MemcachedUnit {
        file,
        spec: &comment_text(&model.name),
        node: &comment_text(&node.id.0),
        deployment: &name,
        description: &description,
        label: unit_label(model, &any_node),
        stamp: start_stamp(model, &any_node),
        daemon: node.config.setting(DAEMON).is_some(),
        pid_file,
        user: &deployment.service.user,
        group: deployment.service.group.as_deref(),
        start: &start,
        reload: reload(model, &any_node)?,
        files: connections.max(Service::MIN_OPEN_FILES),
        lock_memory: node.config.setting(LOCK_MEMORY).is_some(),
        memory_file: option_value(node, MEMORY_FILE).map(comment_text),
        dirs,
        privileges: Privileges {
            switches_user: false,
            low_port: (1..FIRST_UNPRIVILEGED_PORT).contains(&u64::from(node.port)),
            modules: false,
            system_calls: Vec::new(),
        },
    };
    renderer.render_template("memcached.service.j2", data)
}

/// `None` if the server has no certificate that a script can reload.
fn reload(model: &Model, node: &AnyNode<'_>) -> Result<Option<Reload>, RenderErrorKind> {
    if !scripts::memcached_reloads(node) {
        return Ok(None);
    }
    let Some(listener) = node.listen_addresses().into_iter().find(|entry| !entry.is_without_tls) else {
        return Ok(None);
    };
    let host = if is_wildcard(listener.host) { "localhost" } else { listener.host };
    let address = Address::new(host, listener.port.unwrap_or(node.node.port)).to_string();
    let script =
        format!("{}/{}", NodeLayout::new(model, node).install_dir, scripts::MEMCACHED_TLS.file_name());
    Ok(Some(Reload { script: quote(&script)?, address: quote(&address)? }))
}

fn quote(word: &str) -> Result<String, RenderErrorKind> {
    quote_exec(word).map_err(|cause| RenderErrorKind::unrepresentable(word, cause))
}

fn start_command(deployment: &Deployment, node: &Node, args: &[String]) -> Result<String, RenderErrorKind> {
    let mut command = deployment.service.binary.clone();
    for arg in args {
        command.push(' ');
        command.push_str(&quote(arg)?);
    }
    // memcached refuses to run as root without this option.
    if matches!(deployment.service.user.as_str(), "root" | "0") && option_value(node, USER).is_none() {
        command.push_str(" --user=root");
    }
    Ok(command)
}
