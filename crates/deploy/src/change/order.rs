//! The order in which the changes of one server can be made, and how they affect each other.

use cachewright_live::NodeState;
use cachewright_model::{AnyNode, Topology};
use cachewright_render::client_files;

use super::hazards::ENABLE_AOF_FIRST;
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};

/// Puts the changes of a server into an order in which each can be made. `state` is the server as it runs now.
pub(crate) fn sort(changes: &mut Vec<Change>, old_node: &AnyNode<'_>, node: &AnyNode<'_>, state: &NodeState) {
    let is_setting =
        |change: &Change, name: &str| matches!(&change.subject, Subject::Setting(own) if own == name);
    for change in &mut *changes {
        // A server refuses more clients than its open file limit allows. The unit raises that limit.
        let needs_more_files =
            is_setting(change, "maxclients") && client_files(node) > client_files(old_node);
        // `apply` restarts a sentinel for every change, because it does not report all of its settings.
        let is_for_sentinel = node.deployment.is_sentinel()
            && matches!(change.action, Some(Action::Commands(_) | Action::Risky { .. }));
        match &mut change.action {
            Some(Action::Risky { commands, kind: Some(_), .. }) if is_for_sentinel => commands.clear(),
            action if needs_more_files || is_for_sentinel => *action = Some(Action::Restart),
            _ => {}
        }
        if is_setting(change, "rename-command") {
            change.action = Some(Action::risky_restart(None, RENAME_COMMAND_RISK));
        }
    }
    let restarts = changes.iter().any(Change::needs_restart);
    if restarts && node.config().is_some_and(|config| config.bool_equals("appendonly", true)) {
        for change in changes.iter_mut().filter(|change| is_setting(change, "appendonly")) {
            change.note = Some(ENABLE_AOF_FIRST.to_owned());
        }
    }
    if restarts && let Some(risk) = restart_data_loss(node, state) {
        let to_value = |text: &str| ComparedValue::Text(text.to_owned());
        let change = Change::new(
            Subject::Data,
            ChangeClass::Changed,
            to_value("lost at the restart"),
            to_value("in memory only"),
        );
        changes.push(change.action(Action::risky_restart(Risk::DataLoss, risk)));
    }
    changes.sort_by_key(|change| {
        (change.subject == Subject::Files, change.needs_restart(), apply_rank(change), change.subject.clone())
    });
}

/// The order in which a running server accepts changes.
pub(crate) fn apply_rank(change: &Change) -> (u8, bool) {
    let is_last = matches!(&change.subject, Subject::Setting(name) if APPLY_LAST.contains(&name.as_str()));
    // Create users before the settings that log in as them, and delete users last.
    let user_rank = match (&change.subject, &change.live, &change.wanted) {
        (Subject::User(_), ComparedValue::Absent, _) | (Subject::Password(_), ..) => 0,
        (Subject::User(_), _, ComparedValue::Absent) => 2,
        _ => 1,
    };
    (user_rank, is_last)
}

/// Why a restart loses data, if it does.
fn restart_data_loss(node: &AnyNode<'_>, state: &NodeState) -> Option<&'static str> {
    match state {
        NodeState::Server(server) => {
            let settings = server.settings.as_ref().ok()?;
            let saves = settings.get("appendonly") == Some(b"yes")
                || settings.get("save").is_none_or(|save| !save.is_empty());
            let has_replicas = node.deployment.has_replicas();
            // A container hands over to a replica before it stops.
            let hands_over = has_replicas
                && node.platform().has_containers()
                && !matches!(node.deployment.topology, Topology::Replicated { .. });
            (!saves && !hands_over).then_some(if has_replicas {
                "this server saves nothing. A primary comes back empty, and its replicas copy that: fail over first"
            } else {
                "this server saves nothing, so it comes back empty"
            })
        }
        NodeState::Memcached(_) => Some("memcached comes back empty; restart one server at a time"),
        NodeState::Sentinel(_) | NodeState::Unknown(_) => None,
    }
}

/// Settings that must be applied after the others. TLS needs its files first. `appendonly` starts a child process, and while
/// that runs, it holds the sockets, so `bind` fails.
const APPLY_LAST: [&str; 4] = ["appendonly", "tls-cluster", "tls-port", "tls-replication"];

/// The AOF contains commands under their old names (`loadSingleAppendOnlyFile`, aof.c).
const RENAME_COMMAND_RISK: &str = "a server does not start if its append-only file has a command that it no longer knows; with \
                       `appendonly yes`, run BGREWRITEAOF right before the restart";
