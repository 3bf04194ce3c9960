//! Answers "who gets in": whether any server of a set can be used without a password, and by which clients.

use std::collections::BTreeSet;

use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::quoted_list;
use cachewright_live::NodeState;
use cachewright_model::access::{Audience, open_users};
use cachewright_model::users::{DEFAULT_USER, User, UsersOrigin};

use crate::{MeasuredNode, MeasuredSet};

#[derive(Debug, Clone)]
pub(crate) struct Access {
    pub(crate) entry: Entry,
    pub(crate) reason: String,
    /// The users that can log in on any of the servers.
    pub(crate) users: BTreeSet<String>,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Entry {
    /// Only clients with a password get in.
    Users,
    Unknown,
    /// Whoever can connect needs no password.
    Anyone,
}

/// The answer for the most open server of the set.
pub(super) fn answer(set: &MeasuredSet<'_>) -> Access {
    let configs = set.nodes.iter().filter_map(|node| node.last_reading.state.config().ok());
    let accounts = configs.flat_map(|config| config.users.iter());
    let users: BTreeSet<String> = accounts
        .filter(|(_, account)| account.is_ok_and(User::can_log_in))
        .map(|(name, _)| name.to_owned())
        .collect();

    let entries: Vec<(Entry, String)> = set.nodes.iter().map(node_entry).collect();
    // `max_by_key` returns the last maximum, so `rev` selects the first.
    let Some((entry, reason)) = entries.iter().rev().max_by_key(|(entry, _)| *entry).cloned() else {
        return Access { entry: Entry::Unknown, reason: String::new(), users };
    };
    let nodes = set.nodes.iter().zip(&entries).filter(|(_, answer)| **answer == (entry, reason.clone()));
    let nodes: Vec<String> = nodes.map(|(node, _)| node.full_name()).collect();
    let reason = match entry {
        // memcached has a password, but no users to name.
        Entry::Users if users.is_empty() => "clients with the password".to_owned(),
        Entry::Users => {
            let names: Vec<String> = users.iter().map(|name| format!("`{name}`")).collect();
            format!("{}, with a password", list_nodes(&names))
        }
        // Only name the nodes if the answer does not apply to all of them.
        _ if nodes.len() == set.nodes.len() => reason,
        _ => format!("{reason} ({})", list_nodes(&nodes)),
    };
    Access { entry, reason, users }
}

/// Who gets in on one node, with the reason. The reason is empty for [`Entry::Users`].
fn node_entry(node: &MeasuredNode<'_>) -> (Entry, String) {
    let Ok(config) = node.last_reading.state.config() else {
        return (Entry::Unknown, "the server could not be checked".to_owned());
    };
    if let NodeState::Memcached(state) = &node.last_reading.state {
        if state.requires_login {
            return (Entry::Users, String::new());
        }
        return (Entry::Anyone, "anyone who can connect gets in without a password".to_owned());
    }
    let mut open = open_users(config);
    if config.users.origin == UsersOrigin::NoAcl || config.users.incomplete_reason().is_some() {
        // The users are unknown. But if we got in without a login, so can anyone else.
        let requires_login = match &node.last_reading.state {
            _ if node.connection.login.is_none() => Some(false),
            NodeState::Sentinel(state) => state.requires_login,
            _ => None,
        };
        match requires_login {
            Some(true) => {}
            Some(false) => open.push(DEFAULT_USER),
            None => return (Entry::Unknown, "the users could not be read".to_owned()),
        }
    }
    if open.is_empty() {
        return (Entry::Users, String::new());
    }
    (
        Entry::Anyone,
        format!("{} can log in without a password as {}", Audience::new(config), quoted_list(&open)),
    )
}
