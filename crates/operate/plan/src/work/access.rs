//! What a change means for those who connect to a server. Its *peers*, the replicas and sentinels, use the *internal*
//! logins.

use cachewright_change::order::protected_mode;
use cachewright_change::{Change, ComparedValue, Risk, Subject};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model};
use cachewright_servers::names::{MASTERUSER, PRIMARYUSER, REQUIREPASS, SLAVEOF};
use cachewright_servers::text::acl::AclRule;
use cachewright_servers::value::Value;

/// Whether an existing user is turned on, or gains what a replica or a sentinel needs. Other gains may only come from how
/// the next version reads its rules, and no update would end that difference.
pub(super) fn makes_user_fit_for_peers(change: &Change) -> bool {
    enables_user(change) || gains_peer_commands(change)
}

fn enables_user(change: &Change) -> bool {
    change.access.as_ref().is_some_and(|access| access.enabled == Some(true))
}

pub(super) fn gains_peer_commands(change: &Change) -> bool {
    // A replica needs `PSYNC`, and a sentinel needs `SLAVEOF`.
    let mut gained = change.access.iter().flat_map(|access| &access.gained);
    gained.any(|rule| matches!(rule, AclRule::Command { name, .. } if name == "psync" || name == SLAVEOF))
}

pub(super) fn is_default_login(subject: &Subject) -> bool {
    match subject {
        Subject::User(name) => name == DEFAULT_USER,
        Subject::Setting(name) => name == REQUIREPASS,
        _ => false,
    }
}

/// Whether the default user needs no password afterwards, or protected mode is turned off.
pub(super) fn opens_server(change: &Change) -> bool {
    // Only a change of a user has `access`. For `requirepass`, the risk shows that the password goes.
    let opens = change.access.as_ref().map_or(change.has_risk(Risk::Exposure), |access| access.opens);
    (is_default_login(&change.subject) && opens) || protected_mode(change) == Some(false)
}

/// Whether the default user stays enabled, and needs a password from now on.
pub(super) fn sets_first_password(change: &Change) -> bool {
    is_default_login(&change.subject)
        && match &change.access {
            Some(access) => access.nopass == Some(false) && access.enabled != Some(false),
            None => change.wanted.is_secret() && !change.live.is_secret(),
        }
}

pub(super) fn removes_user(change: &Change) -> bool {
    // A user that only loses a password has an `access`.
    matches!(change.subject, Subject::User(_))
        && change.wanted == ComparedValue::Absent
        && change.access.is_none()
}

/// The user in the running server's `masteruser`, if one of its `changes` removes that user.
pub(super) fn removed_replication_user(changes: &[&Change]) -> Option<Subject> {
    let login =
        changes.iter().find(|change| change.is_setting(MASTERUSER) || change.is_setting(PRIMARYUSER))?;
    let ComparedValue::Setting { lines, .. } = &login.live else { return None };
    let [Value::Text(name)] = lines.as_slice() else { return None };
    let user = Subject::User(String::from_utf8_lossy(name).into_owned());
    changes.iter().any(|change| change.subject == user && removes_user(change)).then_some(user)
}

/// The certificate, any setting of TLS, and any port that a server listens on or announces.
pub(super) fn is_about_listeners(subject: &Subject) -> bool {
    match subject {
        Subject::Setting(name) => name.starts_with("tls-") || name.rsplit('-').next() == Some("port"),
        other => *other == Subject::Certificate,
    }
}

pub(super) fn is_internal_user(model: &Model, node: &AnyNode<'_>, subject: &Subject) -> bool {
    matches!(subject, Subject::User(name) if internal_users(model, node).any(|user| user == name))
}

/// The users that replicas and sentinels log in as.
pub(super) fn internal_users<'m>(model: &'m Model, node: &AnyNode<'m>) -> impl Iterator<Item = &'m str> {
    let deployment = node.deployment;
    let sentinels = model.sentinels_of(deployment).unwrap_or(deployment);
    let sentinel_user =
        sentinels.auth.as_ref().map(|login| login.user.as_ref().map_or(DEFAULT_USER, |user| user.as_str()));
    deployment.replication_user().into_iter().chain(sentinel_user)
}
