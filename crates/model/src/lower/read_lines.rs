//! Which lines of an existing server decide each of its settings and users, and which decide nothing.

use std::collections::BTreeMap;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::USER;
use cachewright_servers::value::Value;

use crate::SettingKey;
use crate::users::DEFAULT_USER;

/// What became of the lines of one server.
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

/// The last line of a setting, or all of them if they add up.
#[derive(Debug, Clone, Default)]
pub struct DecidingLines {
    /// Each whole line. For a user it is the name, and for an option of memcached the value.
    pub spans: Vec<Span>,
    /// The parts of the lines that do not become references, as passwords do.
    pub literal_spans: Vec<Span>,
    pub refusal: Option<Refusal>,
    /// The words of each line, if the server accepts them but they are probably a mistake, such as `5s` for 5
    /// milliseconds. The typed value no longer shows that.
    pub suspect_words: Option<Vec<Value>>,
}

/// Why a server does not start with a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// Its version or build does not have the setting.
    Name,
    Value,
}

#[derive(Debug, Clone)]
pub struct SkippedLine {
    pub span: Span,
    /// `None` if not even the name can be trusted.
    pub key: Option<SettingKey>,
    pub reason: SkipReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SkipReason {
    /// A later line sets the same.
    Replaced,
    /// It has what Sentinel has found out, and writes to its file.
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
