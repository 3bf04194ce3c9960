//! Which login a server asks for.

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ACLFILE, AUTH_FILE, BIND, ENABLE_SASL, PORT, PROTECTED_MODE, REQUIREPASS, TLS_AUTH_CLIENTS, TLS_PORT,
    USER,
};
use cachewright_servers::value::Value;

use crate::users::DEFAULT_USER;
use crate::{Deployment, Node, Origin, Setting, SettingValue, User};

/// The first version where `bind` does not turn off protected mode (networking.c of 6.2.14 and 7.0.15).
const PROTECTED_MODE_IGNORES_BIND: Version = Version::new(7, 0, 0);

/// Whether clients must log in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// No password is needed, but protected mode may refuse the client.
    NotRequired,
    /// Credentials are needed, because of the setting at this span.
    Required(Span),
    /// Users come from `user` lines or from an ACL file that cachewright does not render.
    Unknown,
}

/// The default user, if users are declared or derived.
pub fn default_user(deployment: &Deployment) -> Option<&User> {
    deployment.users.iter().find(|user| user.name.value == DEFAULT_USER)
}

pub fn authentication(deployment: &Deployment, node: &Node) -> Authentication {
    if deployment.is_memcached() {
        let is_on = |setting: &&Setting| setting.value != SettingValue::Value(Value::Bool(false));
        let login = [AUTH_FILE, ENABLE_SASL]
            .into_iter()
            .filter_map(|name| deployment.setting(node, name))
            .find(is_on);
        let required =
            |setting: &Setting| Authentication::Required(setting.origin.span().unwrap_or(node.span));
        return login.map_or(Authentication::NotRequired, required);
    }
    if let Some(user) = default_user(deployment) {
        if is_passwordless(deployment, user) {
            return Authentication::NotRequired;
        }
        // Without `users` in the spec, the default user is derived, and its password is what the spec sets.
        let span = match user.passwords.first() {
            Some(password) if !deployment.declares_users() => password.span,
            _ => user.name.span,
        };
        return Authentication::Required(span);
    }
    if has_unmanaged_users(deployment, node) {
        return Authentication::Unknown;
    }
    match deployment.setting(node, REQUIREPASS).filter(|setting| is_non_empty(setting)) {
        Some(setting) => Authentication::Required(setting.origin.span().unwrap_or(node.span)),
        None => Authentication::NotRequired,
    }
}

/// Whether users are set in `user` lines or an ACL file that is neither rendered nor read.
pub fn has_unmanaged_users(deployment: &Deployment, node: &Node) -> bool {
    let is_explicit = |name| {
        deployment
            .setting(node, name)
            .is_some_and(|setting| is_non_empty(setting) && !matches!(setting.origin, Origin::Derived(..)))
    };
    is_explicit(ACLFILE) && !deployment.declares_users() || is_explicit(USER)
}

/// Whether the user needs no password. Passwords are written after `nopass`, and cancel it.
pub fn is_passwordless(deployment: &Deployment, user: &User) -> bool {
    let permissions = || deployment.permissions(user);
    user.passwords.is_empty() && permissions().enabled && permissions().nopass
}

/// Whether protected mode refuses other hosts if no password is needed.
pub fn protected_mode_applies(deployment: &Deployment, node: &Node) -> bool {
    let value = |name| deployment.setting(node, name).map(|setting| &setting.value);
    let off = value(PROTECTED_MODE) == Some(&SettingValue::Value(Value::Bool(false)));
    let bound = !matches!(value(BIND), None | Some(SettingValue::Value(Value::Addresses(_))))
        || matches!(value(BIND), Some(SettingValue::Value(Value::Addresses(list))) if !list.is_empty());
    !off && (deployment.target.versions.first >= PROTECTED_MODE_IGNORES_BIND || !bound)
}

/// Whether a node only accepts clients on its own host.
pub fn refuses_other_hosts(deployment: &Deployment, node: &Node) -> bool {
    protected_mode_applies(deployment, node)
        && authentication(deployment, node) == Authentication::NotRequired
}

/// Whether a password is set. An empty one does not count.
pub fn is_non_empty(setting: &Setting) -> bool {
    !matches!(&setting.value, SettingValue::Value(Value::Text(text)) if text.is_empty())
}

/// Whether clients need a certificate on every open port.
pub fn requires_client_certificate(deployment: &Deployment, node: &Node) -> bool {
    let number = |name| match deployment.setting(node, name).map(|setting| &setting.value) {
        Some(SettingValue::Value(Value::Integer(number))) => Some(*number),
        _ => None,
    };
    let plain = number(PORT) != Some(0);
    let auth = deployment.setting(node, TLS_AUTH_CLIENTS).map(|setting| &setting.value);
    let is_required = matches!(auth, None | Some(SettingValue::Value(Value::Enum("yes"))));
    !plain && number(TLS_PORT).is_some_and(|port| port != 0) && is_required
}
