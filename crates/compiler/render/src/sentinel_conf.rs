//! Renders sentinel.conf: server directives, global Sentinel settings, and a section for each monitored deployment.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Monitor, Node, Topology};
use cachewright_servers::names::{AUTH_PASS, AUTH_USER, MONITOR};
use serde::Serialize;

use super::artifact::{GROUP_READABLE_MODE, SecretSlot};
use super::error::RenderErrorKind;
use super::incomplete::start_guard;
use super::renderer::{FileLocation, Renderer};
use super::sentinel_lines::SentinelLines;
use super::server_conf::{WriteOptions, install_policy, own_block, shared_block};
use super::start_script;

pub(super) const FILE_NAME: &str = "sentinel.conf";

/// The context of `sentinel.conf.j2`.
#[derive(Debug, Clone, Serialize)]
struct SentinelConf<'a> {
    spec: &'a str,
    set: &'a str,
    node: &'a str,
    /// The redis.conf directives, in sections, newline-terminated.
    directives: String,
    /// The global `sentinel` directives.
    global: String,
    /// The monitored deployments, by name.
    watches: &'a [MonitorSection],
    is_plain: bool,
    start_guard: Option<&'static str>,
    lacks_secrets: bool,
}

/// The sentinels' configuration for one deployment.
#[derive(Debug, Clone, Serialize)]
struct MonitorSection {
    deployment: String,
    /// Its lines, newline-terminated.
    directives: String,
}

/// Adds the configuration file and the start.vars of every sentinel of a set. What all sentinels share is rendered
/// once, and then combined with the settings of each.
pub(super) fn emit<'a>(renderer: &mut Renderer<'a>, set: &'a Deployment) {
    let dir = set.dir_name();
    let all_nodes = FileLocation { dir: &dir, node: None, file: FILE_NAME };
    let options = WriteOptions::new(renderer, set);
    let (shared, errors) = shared_block(set, options);
    for error in errors {
        renderer.add_error_for_all_nodes(all_nodes, error);
    }

    // These sections are the same for every sentinel, so they are rendered and their errors reported once.
    let mut watches = Vec::new();
    let mut monitor_secrets = Vec::new();
    let mut deployments: Vec<_> = renderer.model.servers().collect();
    deployments.sort_by_key(|deployment| &deployment.name.value);
    for (deployment, primary, monitor) in
        deployments.into_iter().filter_map(|deployment| monitored_by(deployment, set))
    {
        match monitor_section(renderer, set, deployment, primary, monitor) {
            Ok((section, secrets)) => {
                watches.push(section);
                monitor_secrets.extend(secrets);
            }
            Err(error) => renderer.add_error_for_all_nodes(all_nodes, error),
        }
    }

    let spec = comment_text(&renderer.model.name);
    let name = comment_text(&set.name);
    for sentinel in &set.nodes {
        let location = FileLocation { node: Some(&sentinel.id), ..all_nodes };
        let (overrides, errors) = own_block(sentinel, options);
        for error in errors {
            renderer.add_error(location, error);
        }
        let (directives, mut secrets) = shared.render_with(&overrides);
        let global = match global_lines(options, sentinel) {
            Ok(lines) => lines,
            Err(error) => {
                renderer.add_error(location, error);
                continue;
            }
        };
        secrets.extend(global.secrets);
        secrets.extend(monitor_secrets.iter().cloned());
        if !options.is_plain {
            start_script::emit_sentinel(renderer, set, sentinel, &secrets);
        }
        let node = comment_text(&sentinel.id.0);
        let data = SentinelConf {
            spec: &spec,
            set: &name,
            node: &node,
            directives,
            global: global.text,
            watches: &watches,
            is_plain: options.is_plain,
            start_guard: start_guard(set, &secrets),
            lacks_secrets: secrets.iter().any(|slot| !slot.filled),
        };
        match renderer.templates.render("sentinel.conf.j2", &data) {
            Ok(text) => {
                renderer.add(location, install_policy(set), GROUP_READABLE_MODE, text.into_bytes(), secrets);
            }
            Err(error) => renderer.add_error(location, error),
        }
    }
}

/// If `set` monitors the deployment: the deployment, the index of its initial primary, and its Sentinel settings.
fn monitored_by<'m>(
    deployment: &'m Deployment,
    set: &Deployment,
) -> Option<(&'m Deployment, usize, &'m Monitor)> {
    match &deployment.topology {
        Topology::Sentinel { primary, monitor } if monitor.sentinel_set.value == set.name.value => {
            Some((deployment, *primary, monitor))
        }
        _ => None,
    }
}

/// The `sentinel` lines that are not about a single deployment.
fn global_lines(options: WriteOptions<'_>, sentinel: &Node) -> Result<SentinelLines, RenderErrorKind> {
    let mut lines = SentinelLines::default();
    for setting in sentinel.config.sentinel_directives() {
        lines.push_setting(options, setting, None)?;
    }
    Ok(lines)
}

/// The `sentinel` lines for one deployment, and the secrets in them. `primary` is the index of its initial primary.
fn monitor_section(
    renderer: &Renderer<'_>,
    set: &Deployment,
    deployment: &Deployment,
    primary: usize,
    monitor: &Monitor,
) -> Result<(MonitorSection, Vec<SecretSlot>), RenderErrorKind> {
    let options = WriteOptions::new(renderer, set);
    let name = monitor.master_name.as_str();
    let mut lines = SentinelLines::default();
    // `monitor` comes first, because Redis 6.0 rejects options for a name that it does not monitor yet.
    if let Some(node) = deployment.nodes.get(primary) {
        let address = renderer.model.host(node.host).address.value.as_str();
        let port = deployment.replication_port(node).to_string();
        let quorum = monitor.quorum.value.to_string();
        lines.push_args(&[MONITOR, name, address, &port, &quorum])?;
    }
    for setting in monitor.settings.list() {
        lines.push_setting(options, setting, Some(name))?;
    }
    // Settings of the deployment override the credentials of the sentinel set.
    let is_overridden = |option: &str| monitor.settings.get(option).is_some();
    if let Some(login) = set.login_for(monitor) {
        if !is_overridden(AUTH_USER)
            && let Some(user) = &login.user
        {
            lines.push_args(&[AUTH_USER, name, &user.value])?;
        }
        if !is_overridden(AUTH_PASS) {
            lines.push_secret(options, &[AUTH_PASS, name], &login.password.value)?;
        }
    }
    Ok((MonitorSection { deployment: comment_text(&deployment.name), directives: lines.text }, lines.secrets))
}
