//! Gives a node its role at its first start in our unit.

use cachewright_model::NodeKind;
use cachewright_model::peers::Address;
use cachewright_plan::{Group, GroupKind, ObservedNode};
use cachewright_servers::names::{
    APPENDDIRNAME, APPENDFILENAME, APPENDONLY, CLUSTER_CONFIG_FILE, CLUSTER_DATABASES, DATABASES, DBFILENAME,
    SAVE,
};
use cachewright_servers::text::conf::write_directive;

use crate::fleet::Fleet;
use crate::fleet::addresses::{primary_address, replication_address};
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;

/// The settings from which `start.sh` learns where the data of a server is.
const DATA_SETTINGS: [&str; 8] = [
    APPENDDIRNAME,
    APPENDFILENAME,
    APPENDONLY,
    CLUSTER_CONFIG_FILE,
    CLUSTER_DATABASES,
    DATABASES,
    DBFILENAME,
    SAVE,
];

/// The *seed* of a node: the initial working file for its first start in our unit. It carries what the rendered
/// files cannot know, such as the current primary. `None` if the node needs no seed.
pub(crate) fn seed(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Option<String> {
    let server = fleet.observed(&node.node.group_dir(), &node.node.id().0)?;
    let on_host = server.on_host.as_ref()?;
    let group = fleet.group(&server.group)?;

    // `data-dir-shared` was turned on or off, or a sentinel has a new directory.
    let moves_working_file = server.config_file().and_then(|path| Some(path.rsplit_once('/')?.0))
        != node.layout.work_dir.as_deref();
    // As in a takeover, the server must keep its role, and find the data files that it has now.
    if (on_host.foreign_unit.is_some() || moves_working_file) && group.member(&server.name)?.is_running() {
        return seed_from_running_server(node, server, group);
    }

    // The rendered files name the initial primary. A new node must start with the current one.
    if !on_host.is_new {
        return None;
    }
    if matches!(node.node.kind(), NodeKind::Sentinel) {
        return seed_for_new_sentinel(fleet, node);
    }
    if let Some((host, port)) = primary_address(fleet, group) {
        return Some(format!("replicaof {host} {port}\n"));
    }
    // `start.sh` treats even an empty snapshot as data, and would then ask the operator for the role.
    if let GroupKind::Replicated { initial_primary } = &group.kind
        && on_host.has_empty_snapshot
    {
        let (host, port) = replication_address(fleet, group, initial_primary).ok()?;
        let role =
            if *initial_primary == server.name { "no one".to_owned() } else { format!("{host} {port}") };
        return Some(format!("replicaof {role}\n"));
    }
    None
}

/// A `sentinel monitor` line for each deployment that has a primary now. `None` if none has.
fn seed_for_new_sentinel(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Option<String> {
    let mut lines = Vec::new();
    for (deployment, _, monitor) in fleet.model.monitored_deployments(node.node.deployment) {
        let Some(group) = fleet.group(&deployment.name) else { continue };
        let Some((host, port)) = primary_address(fleet, group) else { continue };
        lines.push(format!(
            "sentinel monitor {} {host} {port} {}\n",
            monitor.master_name, monitor.quorum.value
        ));
    }
    if lines.is_empty() { None } else { Some(lines.concat()) }
}

/// Writes the [`seed`] of a node, unless its server already runs on the working file, which is more
/// complete.
pub(super) fn write_seed(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<(), HostError> {
    let server = fleet.observed(&node.node.group_dir(), &node.node.id().0);
    if server.and_then(ObservedNode::config_file) == node.layout.working_file().as_deref() {
        return Ok(());
    }
    seed(fleet, node).map_or(Ok(()), |seed| node.seed(host, &seed))
}

/// The seed for a server that already runs: its role and the names of its data files, or a sentinel's whole configuration.
fn seed_from_running_server(
    node: &DeclaredNode<'_>,
    server: &ObservedNode<'_>,
    group: &Group,
) -> Option<String> {
    if node.node.deployment.is_sentinel() {
        return String::from_utf8(node.read(server.config_file()?)?).ok();
    }
    let mut text = String::new();
    for name in DATA_SETTINGS {
        let Some(value) = server.config().and_then(|config| config.value(name)) else { continue };
        for args in value.to_lines() {
            text.extend(write_directive(name, &args).map(|line| line + "\n"));
        }
    }
    // A cluster node has its role in `nodes.conf`, and refuses to start with `replicaof`.
    if !group.is_cluster()
        && let Some(Address { host, port }) = server.upstream()
    {
        let role = format!("replicaof {host} {port}\n");
        text.push_str(&role);
    }
    Some(text)
}
