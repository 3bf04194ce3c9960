//! The parts of a server that could not be read.

use cachewright_diagnostic::Span;

use crate::Property;

/// One reason why a server is only partly checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unknown {
    pub span: Span,
    /// Completes "`NAME` is only partly checked: …". Never quotes confidential text.
    pub reason: String,
    /// What the user can do to get it checked.
    pub help: Option<String>,
    pub scope: UnknownScope,
}

/// What may differ from what was read. Rules that depend on it stay silent.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnknownScope {
    /// Any setting or user may be added or overridden. The lines that were read still reach the server.
    AnySetting,
    /// Like `AnySetting`, but the lines that were read may also be edited before the server starts. An invalid line may
    /// therefore be a placeholder.
    AnyLine,
    /// One directive or memcached option. `user` means all users, and `sentinel NAME` for a Sentinel directive.
    Setting(String),
    Version,
    /// Any other property of a cache on a managed service.
    Property(Property),
    /// Ports, mounts or limits.
    Runtime,
}

impl Unknown {
    pub fn new(scope: UnknownScope, span: Span, reason: impl Into<String>) -> Self {
        Unknown { span, reason: reason.into(), help: None, scope }
    }

    #[must_use]
    pub fn help(self, help: impl Into<String>) -> Self {
        Unknown { help: Some(help.into()), ..self }
    }
}
