//! Whether clients of a server must authenticate, and whether protected mode or client certificates keep them out.

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ACLFILE, AUTH_FILE, BIND, ENABLE_SASL, PORT, PROTECTED_MODE, REQUIREPASS, TLS_AUTH_CLIENTS, TLS_PORT,
    USER,
};
use cachewright_servers::value::Value;

use crate::users::DEFAULT_USER;
use crate::{ConfigValue, Node, Origin, ServerConfig, ServerSet, Setting, User};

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
pub fn default_user(set: &ServerSet) -> Option<&User> {
    set.users.iter().find(|user| user.name.value == DEFAULT_USER)
}

pub fn authentication(set: &ServerSet, node: &Node) -> Authentication {
    if set.is_memcached() {
        return memcached_authentication(node);
    }
    if let Some(user) = default_user(set) {
        if user.is_open() {
            return Authentication::NotRequired;
        }
        // Without `users` in the spec, the default user is derived, and its password is what the spec sets.
        let span = match user.passwords.first() {
            Some(password) if !set.declares_users() => password.span,
            _ => user.name.span,
        };
        return Authentication::Required(span);
    }
    if has_unmanaged_users(set, node) {
        return Authentication::Unknown;
    }
    match node.config.setting(REQUIREPASS).filter(|setting| is_non_empty(setting)) {
        Some(setting) => Authentication::Required(setting.origin.span().unwrap_or(node.span)),
        None => Authentication::NotRequired,
    }
}

fn memcached_authentication(node: &Node) -> Authentication {
    for name in [AUTH_FILE, ENABLE_SASL] {
        if let Some(setting) = node.config.setting(name)
            && setting.value != ConfigValue::Known(Value::Bool(false))
        {
            return Authentication::Required(setting.origin.span().unwrap_or(node.span));
        }
    }
    Authentication::NotRequired
}

/// Whether users are set in `user` lines or an ACL file that is neither rendered nor read.
pub fn has_unmanaged_users(set: &ServerSet, node: &Node) -> bool {
    let has_unread_file = is_written(node, ACLFILE) && !set.declares_users();
    has_unread_file || is_written(node, USER)
}

/// Whether the input itself gives a setting a value that is not empty. Derived values do not count.
fn is_written(node: &Node, name: &str) -> bool {
    let Some(setting) = node.config.setting(name) else { return false };
    is_non_empty(setting) && !matches!(setting.origin, Origin::Derived(..))
}

/// Whether protected mode refuses other hosts if no password is needed.
pub fn protected_mode_applies(config: &ServerConfig) -> bool {
    let value = |name| config.setting(name).map(|setting| &setting.value);
    let is_off = value(PROTECTED_MODE) == Some(&ConfigValue::Known(Value::Bool(false)));
    let has_bind = match value(BIND) {
        None => false,
        Some(ConfigValue::Known(Value::Addresses(addresses))) => !addresses.is_empty(),
        Some(_) => true,
    };
    !is_off && (config.target.versions.first >= PROTECTED_MODE_IGNORES_BIND || !has_bind)
}

/// Whether a node only accepts clients on its own host.
pub fn refuses_other_hosts(set: &ServerSet, node: &Node) -> bool {
    authentication(set, node) == Authentication::NotRequired && protected_mode_applies(&node.config)
}

/// Whether a password is set. An empty one does not count.
pub fn is_non_empty(setting: &Setting) -> bool {
    setting.value != ConfigValue::Unset && !setting.is(&Value::Text(Vec::new()))
}

/// Whether clients need a certificate on every open port.
pub fn requires_client_certificate(node: &Node) -> bool {
    let number = |name| match node.config.setting(name).map(|setting| &setting.value) {
        Some(ConfigValue::Known(Value::Integer(number))) => Some(*number),
        _ => None,
    };
    let has_plain_port = number(PORT) != Some(0);
    let auth = node.config.setting(TLS_AUTH_CLIENTS).map(|setting| &setting.value);
    let is_required = matches!(auth, None | Some(ConfigValue::Known(Value::Enum("yes"))));
    !has_plain_port && number(TLS_PORT).is_some_and(|port| port != 0) && is_required
}
