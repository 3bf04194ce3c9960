//! What became of each input line.

use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Derivation, SettingKey};
use cachewright_servers::catalog::Target;

use super::Severity;

/// Besides users and secrets, the settings that decide who can log in, and as which user.
const LOGIN_SETTINGS: [&str; 8] = [
    "aclfile",
    "masteruser",
    "auth-user",
    "sentinel-user",
    "tls-auth-clients",
    "enable-sasl",
    "auth-file",
    "ssl_verify_mode",
];

/// What a line sets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub(super) enum LineKey {
    #[strum(to_string = "{0}")]
    Setting(SettingKey),
    #[strum(to_string = "user {0}")]
    User(String),
}

impl LineKey {
    /// The name of its directive or option.
    pub(super) fn name(&self) -> &str {
        match self {
            LineKey::Setting(key) => key.name(),
            LineKey::User(_) => "user",
        }
    }

    /// Whether its name is from the catalog, rather than arbitrary text.
    pub(super) fn is_known(&self, target: &Target) -> bool {
        match self {
            LineKey::Setting(key) => key.is_known(target),
            LineKey::User(name) => name == DEFAULT_USER,
        }
    }

    pub(super) fn is_secret(&self) -> bool {
        matches!(self, LineKey::Setting(key) if key.is_secret())
    }

    pub(super) fn is_login(&self) -> bool {
        matches!(self, LineKey::User(_)) || self.is_secret() || LOGIN_SETTINGS.contains(&self.name())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineReport {
    pub file: String,
    /// For a setting that only the spec has, the line that declares the server.
    pub line: usize,
    /// The setting, without its value.
    pub name: String,
    pub outcome: LineOutcome,
    /// Whether the setting decides who can log in.
    pub is_login: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum LineOutcome {
    #[strum(to_string = "in the spec")]
    Used,
    #[strum(to_string = "a secret: the spec refers to it")]
    Secret,
    #[strum(to_string = "follows from {0}")]
    Derived(Derivation),
    #[strum(to_string = "left out: the spec gives the same value")]
    Redundant,
    #[strum(to_string = "left out: a later line replaces it")]
    Replaced,
    #[strum(to_string = "left out: Sentinel writes it itself")]
    Generated,
    #[strum(to_string = "added by the spec")]
    Added,
    #[strum(to_string = "new on this primary: all servers of a deployment have the same users")]
    Widened,
    #[strum(to_string = "changed: the spec derives another value from {0}")]
    Rederived(Derivation),
    #[strum(to_string = "left out: only Debian's start script reads it")]
    WrapperOnly,
    #[strum(to_string = "left out: the spec sets up the container")]
    Provided,
    #[strum(to_string = "different in the spec")]
    Different,
    #[strum(to_string = "left out: the spec cannot express it")]
    Unsupported,
    #[strum(to_string = "left out: this version does not know it")]
    Unknown,
    #[strum(to_string = "left out: the server refuses it")]
    Rejected,
    #[strum(to_string = "left out: text from env files and Secrets is not copied")]
    Confidential,
    #[strum(to_string = "left out: it may contain a password")]
    MayBeSecret,
    #[strum(to_string = "left out: the value is only known at run time")]
    Unreadable,
}

impl LineOutcome {
    /// `None` if the spec and the input agree.
    pub const fn severity(self) -> Option<Severity> {
        match self {
            Self::Used
            | Self::Secret
            | Self::Derived(_)
            | Self::Redundant
            | Self::Replaced
            | Self::Generated => None,
            Self::Added | Self::Rederived(_) | Self::WrapperOnly | Self::Provided => Some(Severity::Warning),
            Self::Different
            | Self::Widened
            | Self::Unsupported
            | Self::Unknown
            | Self::Rejected
            | Self::Confidential
            | Self::MayBeSecret => Some(Severity::Error),
            Self::Unreadable => Some(Severity::Unknown),
        }
    }
}
