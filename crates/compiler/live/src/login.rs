//! Chooses each node's login: from the command line, or else from the spec.

use cachewright_model::spec::SecretRef;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, ConfigValue, Deployment, Login, Node, NodeKind, Setting, User};
use cachewright_servers::catalog::sentinel::behaviour;
use cachewright_servers::names::REQUIREPASS;

use super::fleet::{FleetAccess, LoginOverride};
use super::query::Credentials;

/// The login for a node, without the password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginSource {
    /// `None` for the default user.
    pub user: Option<String>,
    pub password: PasswordSource,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PasswordSource {
    /// From `REDISCLI_AUTH`.
    Override,
    /// `REDISCLI_AUTH` is set, but is not sent to this node.
    Withheld,
    /// From `requirepass` in the file that the server is compared with.
    ConfigFile,
    /// From a secret reference in the spec.
    Spec(SecretRef),
    /// The spec refers to a secret that is empty or unavailable.
    Missing(SecretRef),
    /// The spec has no password for the user.
    Undeclared,
}

impl LoginSource {
    fn from_spec(user: Option<String>, reference: &SecretRef, access: &FleetAccess<'_>) -> Self {
        let is_available = access.secrets.get(reference).is_some_and(|secret| !secret.0.is_empty());
        let source = if is_available { PasswordSource::Spec } else { PasswordSource::Missing };
        LoginSource { user, password: source(reference.clone()) }
    }

    fn from_observer(login: &Login, access: &FleetAccess<'_>) -> Self {
        let user = login.user.as_ref().map(|user| user.value.clone());
        LoginSource::from_spec(user, &login.password.value, access)
    }

    /// Resolves the password; `None` if it is unavailable.
    pub(super) fn resolve_credentials(&self, access: &FleetAccess<'_>) -> Option<Credentials> {
        let password = match &self.password {
            PasswordSource::Override => access.login.as_ref()?.password.clone()?,
            PasswordSource::Spec(reference) => access.secrets.get(reference)?,
            PasswordSource::Missing(_)
            | PasswordSource::Undeclared
            | PasswordSource::Withheld
            | PasswordSource::ConfigFile => {
                return None;
            }
        };
        Some(Credentials { user: self.user.clone(), password })
    }
}

/// Chooses at most one login. Retrying with another would reveal a password that is not meant for this server.
///
/// Shells often export `REDISCLI_AUTH`, the *override*, for some other server. So it is only used for a user that the
/// command line names, or if the spec's password for the default user is not available. `None` for a sentinel or
/// memcached for which there is no login.
pub(super) fn login(node: &AnyNode<'_>, access: &FleetAccess<'_>) -> Option<LoginSource> {
    let deployment = node.deployment;
    let login = match deployment.kind {
        NodeKind::Server => server_login(deployment, node.node, access),
        NodeKind::Sentinel => sentinel_login(deployment, node.node, access)?,
        NodeKind::Memcached => {
            return Some(LoginSource::from_observer(deployment.observer.as_ref()?, access));
        }
    };
    // Fall back to the override if the default user needs a password that the spec cannot supply.
    let lacks_password = match login.password {
        PasswordSource::Missing(_) => true,
        // The default user has a password, but the spec may have only its hash.
        PasswordSource::Undeclared => {
            deployment.users.iter().any(|user| user.name.value == DEFAULT_USER && !user.passwords.is_empty())
        }
        PasswordSource::Override
        | PasswordSource::Withheld
        | PasswordSource::ConfigFile
        | PasswordSource::Spec(_) => false,
    };
    let has_override = access.login.as_ref().is_some_and(|login| login.password_for(node).is_some());
    let uses_override = has_override && lacks_password && login.user.is_none();
    Some(if uses_override { LoginSource { user: None, password: PasswordSource::Override } } else { login })
}

/// Uses the credentials from the command line, else the spec's `observer` user, else the default user.
fn server_login(deployment: &Deployment, node: &Node, access: &FleetAccess<'_>) -> LoginSource {
    let from_cli = access.login.as_ref();
    let user = from_cli.and_then(|from_cli| from_cli.user.clone());
    if from_cli.is_some_and(LoginOverride::is_complete) {
        return LoginSource { user, password: PasswordSource::Override };
    }
    let user = match user {
        None if access.as_admin => deployment.admin().map(|admin| admin.name.value.clone()),
        user => user,
    };
    if let (None, Some(observer)) = (&user, &deployment.observer) {
        return LoginSource::from_observer(observer, access);
    }
    match password_of(deployment, node, user.as_deref().unwrap_or(DEFAULT_USER)) {
        Some(reference) => LoginSource::from_spec(user, reference, access),
        None => LoginSource { user, password: PasswordSource::Undeclared },
    }
}

/// Like [`server_login`], but uses `REDISCLI_AUTH` only if it is meant for sentinels. Otherwise `--user` can only
/// choose among the users of the sentinels.
fn sentinel_login(
    sentinel_set: &Deployment,
    sentinel: &Node,
    access: &FleetAccess<'_>,
) -> Option<LoginSource> {
    let from_cli = access.login.as_ref();
    if let Some(from_cli) = from_cli.filter(|from_cli| from_cli.for_sentinels && from_cli.is_complete()) {
        // Sentinels of 6.0 have a password, but no users.
        let target = &sentinel_set.target;
        let has_users = behaviour(target, target.versions.first).is_some_and(|behaviour| behaviour.users);
        let user = if has_users { from_cli.user.clone() } else { None };
        return Some(LoginSource { user, password: PasswordSource::Override });
    }
    let name = match from_cli.and_then(|from_cli| from_cli.user.as_deref()) {
        _ if access.as_admin => sentinel_set.admin().map_or(DEFAULT_USER, |admin| admin.name.as_str()),
        Some(name) if name == DEFAULT_USER || sentinel_set.user(name).is_some() => name,
        _ => match &sentinel_set.observer {
            Some(observer) => return Some(LoginSource::from_observer(observer, access)),
            None => DEFAULT_USER,
        },
    };
    let user = (name != DEFAULT_USER).then(|| name.to_owned());
    Some(LoginSource::from_spec(user, password_of(sentinel_set, sentinel, name)?, access))
}

/// The spec's reference to the password of the user `name`.
fn password_of<'d>(deployment: &'d Deployment, node: &'d Node, name: &str) -> Option<&'d SecretRef> {
    let user = deployment.users.iter().find(|user| user.name.value == name);
    match user.and_then(User::plain_password) {
        Some(password) => Some(password),
        // `requirepass` is the password of the default user, and of no other.
        None if name == DEFAULT_USER => secret(node.config.setting(REQUIREPASS)),
        None => None,
    }
}

fn secret(setting: Option<&Setting>) -> Option<&SecretRef> {
    match &setting?.value {
        ConfigValue::Secret { reference: Some(reference), .. } => Some(reference),
        _ => None,
    }
}
