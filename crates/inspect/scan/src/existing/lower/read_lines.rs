//! Which lines of an existing server decide each of its settings and users, and which decide nothing.

use std::collections::BTreeMap;

use cachewright_diagnostic::Span;
use cachewright_model::SettingKey;
use cachewright_model::users::DEFAULT_USER;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::USER;
use cachewright_servers::value::Value;

/// The lines of one server's configuration, split into those that take effect and those that do not.
#[derive(Debug, Clone, Default)]
pub struct ReadLines {
    pub deciding: BTreeMap<LineKey, DecidingLines>,
    pub skipped: Vec<SkippedLine>,
}

/// What a line sets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum LineKey {
    #[strum(to_string = "{0}")]
    Setting(SettingKey),
    #[strum(to_string = "user {0}")]
    User(String),
}

/// The lines that determine one setting or user: the last one, or all of them if repeated lines accumulate.
#[derive(Debug, Clone, Default)]
pub struct DecidingLines {
    /// The span of each whole line. For a user, only the user's name; for a memcached option, only its value.
    pub spans: Vec<Span>,
    /// The parts of the lines that are kept as written. Passwords are not: they are replaced with references.
    pub literal_spans: Vec<Span>,
    pub refusal: Option<Refusal>,
    /// The words of each line, if the server accepts them but they are probably a mistake, such as `5s` for 5
    /// milliseconds. The typed value no longer shows that.
    pub suspect_words: Option<Vec<Value>>,
}

/// Which part of a line makes the server refuse to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The server's version or build does not have the setting.
    Name,
    /// The setting exists, but its value is invalid.
    Value,
}

/// A line that does not determine any setting or user.
#[derive(Debug, Clone)]
pub struct SkippedLine {
    pub span: Span,
    /// `None` if the first word is not a known name, and may be a password.
    pub key: Option<SettingKey>,
    pub reason: SkipReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SkipReason {
    /// A later line overrides it.
    Replaced,
    /// It is runtime state that Sentinel writes to its own file, such as `known-replica`.
    State,
    Unparsable,
}

impl LineKey {
    /// The name of its directive or option.
    pub fn name(&self) -> &str {
        match self {
            LineKey::Setting(key) => key.name(),
            LineKey::User(_) => USER,
        }
    }

    /// Whether its name is from the catalog, rather than arbitrary text.
    pub fn is_known(&self, target: &Target) -> bool {
        match self {
            LineKey::Setting(key) => key.is_known(target),
            LineKey::User(name) => name == DEFAULT_USER,
        }
    }

    pub fn is_secret(&self) -> bool {
        matches!(self, LineKey::Setting(key) if key.is_secret())
    }
}
