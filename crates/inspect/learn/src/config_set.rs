//! Probes a running server with `CONFIG SET`, leaving its configuration unchanged.

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{ACTIVEREHASHING, RDBCOMPRESSION};

/// How a server responded to a setting and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    Accepted,
    /// Contains the server's error message.
    Rejected(String),
    /// The setting cannot be changed at runtime, so the value was not checked.
    Immutable,
    /// Immutable unless `enable-protected-configs` is set.
    Protected,
    /// The server has no such setting.
    Unknown,
}

impl ProbeResult {
    /// The server's error message, if it has rejected the value.
    pub(crate) fn into_rejection(self) -> Option<String> {
        match self {
            ProbeResult::Rejected(message) => Some(message),
            _ => None,
        }
    }
}

pub(crate) struct ConfigSetProbe<'a> {
    server: &'a mut RedisClient,
    /// Whether `CONFIG SET` validates all pairs before it applies any (Redis 7.0 and later, and Valkey). Only then is
    /// it safe to try arbitrary values.
    pub(crate) is_atomic: bool,
}

impl<'a> ConfigSetProbe<'a> {
    pub(crate) fn new(server: &'a mut RedisClient, version: Version) -> Self {
        ConfigSetProbe { server, is_atomic: version >= Version::new(7, 0, 0) }
    }

    pub(crate) fn probe(&mut self, name: &str, value: &str) -> Result<ProbeResult, ClientError> {
        if self.is_atomic { self.probe_with_guard(name, value) } else { self.probe_and_restore(name, value) }
    }

    /// Appends the *guard*, a boolean setting with the invalid value `?`, so that nothing is applied. The error names the
    /// first pair that was rejected.
    fn probe_with_guard(&mut self, name: &str, value: &str) -> Result<ProbeResult, ClientError> {
        // A setting must not appear twice.
        let guard = if name == RDBCOMPRESSION { ACTIVEREHASHING } else { RDBCOMPRESSION };
        match self.server.command(&["CONFIG", "SET", name, value, guard, "?"]) {
            Ok(_) => Err(ClientError::Malformed("CONFIG SET rdbcompression ?")),
            Err(ClientError::Rejected(message)) => Ok(classify_error(message, guard)),
            Err(error) => Err(error),
        }
    }

    /// Applies the value, then restores the previous one.
    fn probe_and_restore(&mut self, name: &str, value: &str) -> Result<ProbeResult, ClientError> {
        let previous = self.server.config_get(name)?.remove(name);
        match self.server.command(&["CONFIG", "SET", name, value]) {
            Ok(_) => {
                if let Some(previous) = previous.filter(|previous| previous != value) {
                    self.server.command(&["CONFIG", "SET", name, &previous])?;
                }
                Ok(ProbeResult::Accepted)
            }
            Err(ClientError::Rejected(message)) if message.contains("Unsupported CONFIG parameter") => {
                // 6.x uses this message for both immutable and unknown settings.
                Ok(if previous.is_some() { ProbeResult::Immutable } else { ProbeResult::Unknown })
            }
            Err(ClientError::Rejected(message)) => Ok(ProbeResult::Rejected(message)),
            Err(error) => Err(error),
        }
    }
}

/// Interprets the error for a guarded `CONFIG SET`. If it blames the guard, the value before it was valid.
fn classify_error(message: String, guard: &str) -> ProbeResult {
    if message.contains(&format!("(possibly related to argument '{guard}')")) {
        ProbeResult::Accepted
    } else if message.contains("can't set immutable config") {
        ProbeResult::Immutable
    } else if message.contains("can't set protected config") {
        ProbeResult::Protected
    } else if message.contains("Unknown option or number of arguments for CONFIG SET") {
        ProbeResult::Unknown
    } else {
        ProbeResult::Rejected(message)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn errors_show_whether_a_value_is_valid() {
        let read = |name: &str, reason: &str| {
            let message = format!("CONFIG SET failed (possibly related to argument '{name}') - {reason}");
            classify_error(message, "rdbcompression")
        };
        assert_eq!(read("rdbcompression", "argument must be 'yes' or 'no'"), ProbeResult::Accepted);
        assert_eq!(read("supervised", "can't set immutable config"), ProbeResult::Immutable);
        assert_eq!(read("dir", "can't set protected config"), ProbeResult::Protected);
        assert_matches!(read("hz", "argument must be between 1 and 500 inclusive"), ProbeResult::Rejected(_));
    }
}
