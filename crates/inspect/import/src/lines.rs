//! What happened to each line of the input: whether it is in the spec, and if not, why. `import --report` prints this.

use std::fmt;

use cachewright_diagnostic::{Sources, Span};
use cachewright_model::Derivation;
use cachewright_scan::ExistingServer;
use cachewright_scan::existing::LineKey;
use cachewright_servers::names::{
    ACLFILE, AUTH_FILE, AUTH_USER, ENABLE_SASL, MASTERUSER, SENTINEL_USER, SSL_VERIFY_MODE, TLS_AUTH_CLIENTS,
};

use super::Severity;

/// Besides users and secrets, the settings that decide who can log in, and as which user.
const LOGIN_SETTINGS: [&str; 8] = [
    ACLFILE,
    MASTERUSER,
    AUTH_USER,
    SENTINEL_USER,
    TLS_AUTH_CLIENTS,
    ENABLE_SASL,
    AUTH_FILE,
    SSL_VERIFY_MODE,
];

/// Whether the setting or user decides who can log in.
pub(super) fn is_login(key: &LineKey) -> bool {
    matches!(key, LineKey::User(_)) || key.is_secret() || LOGIN_SETTINGS.contains(&key.name())
}

/// A line of a file, or a running server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    name: String,
    line: Option<usize>,
}

impl Place {
    pub(super) fn new(sources: &Sources, span: Span) -> Self {
        let position = sources.locate(span);
        Place { name: position.file.to_owned(), line: Some(position.start.line) }
    }

    /// A place in the configuration of this server. A running one has no lines that the user could look at.
    pub(super) fn on_server(server: &ExistingServer, sources: &Sources, span: Span) -> Self {
        let place = Place::new(sources, span);
        if server.live.is_some() { Place { line: None, ..place } } else { place }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// One row of `import --report`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineReport {
    /// For a setting that only the spec has, the line that declares the server.
    pub place: Place,
    /// The setting, without its value.
    pub name: String,
    pub outcome: LineOutcome,
    /// The severity of `outcome`, or a higher one if `drift` would report the difference. `None` if the spec and the
    /// input agree.
    pub severity: Option<Severity>,
    /// Whether the setting decides who can log in.
    pub is_login: bool,
}

/// What happened to a line. In notes, the text completes the sentence "`SETTING` is …".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum LineOutcome {
    #[strum(to_string = "in the spec")]
    Used,
    #[strum(to_string = "a secret: the spec has a reference instead of the value")]
    Secret,
    #[strum(to_string = "derived from {0}")]
    Derived(Derivation),
    #[strum(to_string = "left out: the spec gives the same value")]
    Redundant,
    #[strum(to_string = "left out: a later line replaces it")]
    Replaced,
    #[strum(to_string = "left out: it is state that Sentinel saves")]
    Generated,
    #[strum(to_string = "added by the spec")]
    Added,
    #[strum(to_string = "new on this server: all servers of a deployment have the same users")]
    Widened,
    #[strum(to_string = "changed: the spec derives another value from {0}")]
    Rederived(Derivation),
    #[strum(to_string = "left out: only Debian's start script reads it")]
    WrapperOnly,
    #[strum(to_string = "left out: a sentinel has no data, and only needs it for relative paths")]
    SentinelDir,
    #[strum(
        to_string = "left out: in containers, cachewright decides how a server listens, announces itself, logs and where it writes"
    )]
    Provided,
    #[strum(to_string = "different in the spec")]
    Different,
    #[strum(to_string = "left out: the spec cannot express it")]
    Unsupported,
    #[strum(to_string = "left out: this server version has no such setting")]
    Unknown,
    #[strum(to_string = "left out: the server would reject the line as invalid")]
    Rejected,
    #[strum(
        to_string = "left out: the value comes from an env file or a Kubernetes Secret, and may be confidential"
    )]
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
            Self::Added | Self::Rederived(_) | Self::WrapperOnly | Self::SentinelDir | Self::Provided => {
                Some(Severity::Warning)
            }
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
