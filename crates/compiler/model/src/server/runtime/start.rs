//! How a server is started and restarted, and what it is given.

use cachewright_diagnostic::{MappedText, Span, Spanned};

/// How a server is started and restarted, and what it is given.
#[derive(Debug, Clone, Default)]
pub struct Start {
    /// Where the input makes the server restart automatically after a crash. `None` with our own scripts, which refuse
    /// to start a primary that has lost its data.
    pub auto_restart: Option<Span>,
    pub unit_type: Option<Spanned<UnitType>>,
    /// Whether the container or unit ends when the server's command returns.
    pub is_last_command: bool,
    /// The command with which a shell starts the server as its child, without `exec` or a `trap`.
    pub shell_parent: Option<Span>,
    /// The names of variables that are set for this server alone and that nothing reads on the way to its start.
    /// Empty if any step of the start is unknown.
    pub unused_variables: Vec<Spanned<String>>,
    /// Passwords that reach the server as the text `$NAME`.
    pub unexpanded_passwords: Vec<Span>,
    /// Whether `unset-variable` reports that its password is empty.
    pub has_unset_password: bool,
    /// The names and keys of the Secrets that its variables come from.
    pub secret_references: Vec<MappedText>,
    /// Whether a `user` line or an ACL file declares the default user. The model of a sentinel does not show that.
    pub declares_default_user: bool,
}

/// `Type=` of a systemd service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitType {
    /// Also `exec` and `idle`.
    Simple,
    Forking,
    /// Also `notify-reload`.
    Notify,
    Other,
}
