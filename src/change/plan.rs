//! The order in which the changes of one server can be made, and how they affect each other.

use super::hazards::{ENABLE_AOF_FIRST, limit_not_lowered};
use super::types::{Action, Change, ChangeClass, ComparedValue, Subject};
use crate::live::NodeState;
use crate::model::AnyNode;

/// Puts the changes of a server into an order in which each can be made. `state` is the server as it runs now.
pub(super) fn order(changes: &mut Vec<Change>, node: &AnyNode<'_>, state: &NodeState) {
    let restarts = changes.iter().any(Change::needs_restart);
    let file_limit_changes = changes.iter().any(|change| {
        matches!((&change.subject, &change.wanted), (Subject::File(_), ComparedValue::Text(lines)) if lines.contains("LimitNOFILE"))
    });
    for change in &mut *changes {
        let Subject::Setting(name) = &change.subject else { continue };
        let (live, wanted) = (change.live.to_string(), change.wanted.to_string());
        match name.as_str() {
            // A server refuses more clients than its open file limit allows. The unit raises that limit.
            "maxclients" if file_limit_changes && limit_not_lowered(&live, &wanted) => {
                change.action = Some(Action::Restart);
            }
            "appendonly" if restarts && wanted == "yes" => change.note = Some(ENABLE_AOF_FIRST.to_owned()),
            "rename-command" => change.action = Some(Action::risky_restart(RENAME_COMMAND_RISK)),
            _ => {}
        }
    }
    if let Some(risk) = restart_data_loss(node, state).filter(|_| restarts) {
        let to_value = |text: &str| ComparedValue::Text(text.to_owned());
        let change = Change::new(
            Subject::Data,
            ChangeClass::Changed,
            to_value("lost at the restart"),
            to_value("in memory only"),
        );
        changes.push(change.action(Action::risky_restart(risk)));
    }
    changes.sort_by_key(|change| {
        let is_last =
            matches!(&change.subject, Subject::Setting(name) if APPLY_LAST.contains(&name.as_str()));
        // Create users before the settings that log in as them, and delete users last.
        let user_rank = match (&change.subject, &change.live, &change.wanted) {
            (Subject::User(_), ComparedValue::Absent, _) | (Subject::Password(_), ..) => 0,
            (Subject::User(_), _, ComparedValue::Absent) => 2,
            _ => 1,
        };
        (change.subject == Subject::Files, change.needs_restart(), user_rank, is_last, change.subject.clone())
    });
}

/// Why a restart loses data, if it does.
fn restart_data_loss(node: &AnyNode<'_>, state: &NodeState) -> Option<&'static str> {
    match state {
        NodeState::Server(server) => {
            let settings = server.settings.as_ref().ok()?;
            let saves = settings.get("appendonly") == Some(b"yes")
                || settings.get("save").is_none_or(|save| !save.is_empty());
            let has_replicas = matches!(node, AnyNode::Server(deployment, _) if deployment.has_replicas());
            (!saves).then_some(if has_replicas {
                "this server saves nothing. A primary comes back empty, and its replicas copy that: fail over first \
                 (docs/rollout.md)"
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
