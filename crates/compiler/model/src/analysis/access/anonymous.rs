//! Who gets in without a password.

use cachewright_servers::names::{AUTH_FILE, ENABLE_SASL, PORT, TLS_AUTH_CLIENTS};
use cachewright_servers::value::Value;

use super::{Entrances, is_harmless};
use crate::{ConfigValue, ServerConfig, User};

/// The clients that get as far as the login, from the fewest to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum Audience {
    #[strum(to_string = "anyone on the server's host")]
    Host,
    #[strum(to_string = "anyone with a client certificate")]
    CertificateHolders,
    #[strum(to_string = "anyone who can connect")]
    Network,
}

impl Audience {
    /// Follows from `bind`, protected mode and TLS.
    pub fn new(config: &ServerConfig) -> Self {
        if Entrances::new(config).is_some_and(|entrances| !entrances.admits_other_hosts()) {
            Audience::Host
        } else if config.number(PORT) == Some(0) && config.has_flag(TLS_AUTH_CLIENTS, "yes") {
            Audience::CertificateHolders
        } else {
            Audience::Network
        }
    }
}

/// The known users that need no password, or accept the empty one. One whose commands are harmless does not count.
pub fn open_users(config: &ServerConfig) -> Vec<&str> {
    let is_open = |user: &User| {
        let is_guessed = user.can_log_in() && user.has_password(b"");
        (user.is_open() || is_guessed) && !is_harmless(user.permissions())
    };
    config.users.iter().filter(|(_, user)| user.is_ok_and(is_open)).map(|(name, _)| name).collect()
}

/// Whether a memcached is known to ask for a login.
pub fn has_memcached_login(config: &ServerConfig) -> bool {
    [AUTH_FILE, ENABLE_SASL].into_iter().any(|name| match config.in_effect(name).value {
        ConfigValue::Known(Value::Bool(is_on)) => is_on,
        ConfigValue::Known(_) => true,
        _ => false,
    })
}
