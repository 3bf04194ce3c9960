//! The order in which the changes of one server can be made, and how they affect each other.

use cachewright_model::{AnyNode, NodeKind, ServerConfig, Topology};
use cachewright_render::client_files;
use cachewright_servers::names::{
    APPENDONLY, MAXCLIENTS, PROTECTED_MODE, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION,
};
use cachewright_servers::value::Value;

use super::types::{Action, Change, ChangeClass, ComparedValue, Hazard, Subject};
use crate::memcached::Items;
use crate::risks::{ENABLE_AOF_FIRST, Harm};
use crate::tls_move;

/// Completes the changes of a server, and puts them into an order in which each can be made. Takes the old and the
/// new node, and their configurations.
///
/// 1. Turns changes that cannot be made live on this node into restarts.
/// 2. If the server restarts, adds what that means for its data.
/// 3. Sorts: live changes first, then those that need a restart, and the list of files last.
pub fn sort(changes: &mut Vec<Change>, [old_node, node]: [&AnyNode<'_>; 2], [old, new]: [&ServerConfig; 2]) {
    tls_move::adjust(changes, old, node);
    for change in &mut *changes {
        // A server refuses more clients than its open file limit allows. The unit raises that limit.
        if change.is_setting(MAXCLIENTS) && client_files(node) > client_files(old_node) {
            change.action = Some(Action::Restart);
            // The warning about that limit no longer applies. It is the one without a risk to accept.
            change.hazard.take_if(|hazard| hazard.risks.is_empty());
        }
        // A sentinel does not report all of its settings, so our units and manifests restart it for every change.
        if new.kind == NodeKind::Sentinel
            && !node.platform().has_plain_files()
            && matches!(change.action, Some(Action::Commands(_)))
        {
            change.action = Some(Action::Restart);
        }
    }

    let restarts = changes.iter().any(Change::needs_restart);
    if restarts && new.boolean(APPENDONLY) == Some(true) {
        for change in changes.iter_mut().filter(|change| change.is_setting(APPENDONLY)) {
            change.note = Some(ENABLE_AOF_FIRST.to_owned());
        }
    }

    // Only a memcached with a `memory-file` can keep its items, or have a more specific warning.
    let items = Items::after_restart(node, changes);
    if restarts && items != Items::Kept && loses_keys_in_restart(node, old) {
        let change = restarts_empty(node);
        changes.push(Change { hazard: items.hazard().or(change.hazard.clone()), ..change });
    }

    // Protected mode stays on until a new password takes its place.
    let ends_with_login = new.default_user_has_nopass() == Some(false);
    changes.sort_by_key(|change| {
        let is_last = ends_with_login && change.is_setting(PROTECTED_MODE);
        (
            change.subject == Subject::Files,
            change.needs_restart(),
            is_last,
            apply_rank(change),
            change.subject.clone(),
        )
    });
}

/// The change that reports that a restart empties a server. A cache fills again, so that is only a loss of data in a store
/// or a queue.
pub fn restarts_empty(node: &AnyNode<'_>) -> Change {
    let live = ComparedValue::Text("in memory only".to_owned());
    let wanted = ComparedValue::Text("restarts empty".to_owned());
    let is_durable = node.deployment.spec.purpose.is_some() && !node.deployment.is_cache();
    let lost_data = if is_durable { Some(Harm::EmptyStore) } else { None };
    let emptied_replicas = if node.deployment.has_replicas() { Some(Harm::EmptyPrimary) } else { None };
    let hazard = [lost_data, emptied_replicas].into_iter().flatten().map(Harm::hazard).reduce(Hazard::and);
    Change {
        hazard,
        ..Change::new(Subject::Data, ChangeClass::Changed, wanted, live).action(Action::Restart)
    }
}

/// A sort key for the order in which a running server accepts changes. The number orders them by their effect on
/// logins:
///
/// - 0: turn protected mode off, create users, and change passwords
/// - 1: everything else
/// - 2: delete users
/// - 3: turn protected mode on
///
/// Within one number, the flag puts settings at the end that depend on others, such as `tls-port`.
pub fn apply_rank(change: &Change) -> (u8, bool) {
    let is_last = matches!(&change.subject, Subject::Setting(name) if APPLY_LAST.contains(&name.as_str()));
    // Protected mode refuses all other hosts while the default user needs no password (`clientAcceptHandler` in
    // networking.c). So it goes off before a password is removed, and on after one is set.
    match protected_mode(change) {
        Some(false) => return (0, false),
        Some(true) => return (3, false),
        None => {}
    }
    // Create users before the settings that log in as them, and delete users last.
    let user_rank = match (&change.subject, &change.live, &change.wanted) {
        (Subject::User(_), ComparedValue::Absent, _) | (Subject::Password(_), ..) => 0,
        (Subject::User(_), _, ComparedValue::Absent) => 2,
        _ => 1,
    };
    (user_rank, is_last)
}

/// The new value, if this is a change of `protected-mode`.
pub fn protected_mode(change: &Change) -> Option<bool> {
    match &change.wanted {
        ComparedValue::Setting { lines, .. } if change.is_setting(PROTECTED_MODE) => {
            lines.first().and_then(Value::as_bool)
        }
        _ => None,
    }
}

fn loses_keys_in_restart(node: &AnyNode<'_>, running: &ServerConfig) -> bool {
    // A container does a switchover to a replica before it stops.
    let switches_over = node.deployment.has_replicas()
        && node.platform().has_containers()
        && !matches!(node.deployment.topology, Topology::Replicated { .. });
    running.kind != NodeKind::Sentinel && running.persists() == Some(false) && !switches_over
}

/// Settings that must be applied after the others. TLS needs its files first. `appendonly` starts a child process, and while
/// that runs, it holds the sockets, so `bind` fails.
const APPLY_LAST: [&str; 4] = [APPENDONLY, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION];
