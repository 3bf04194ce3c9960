//! What can happen to a server and its files between starts. The tests run sequences of these operations.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// CONFIG SET for a directive in the spec, and for another one.
    ConfigSet,
    ConfigRewrite,
    /// The replica becomes the primary and the primary its replica; both write that into their files.
    Failover,
    /// A crash, and a start.
    Restart,
    /// Installs another rendering, while servers keep running.
    ChangedRollOut,
    /// Installs the same rendering, and restarts servers.
    UnchangedRollOut,
    /// Changes every password, and restarts servers.
    PasswordRotated,
    /// Changes a directive in the spec, and rolls it out.
    DirectiveChanged,
    /// Removes directives from the spec, including save points, and rolls it out.
    DirectiveDropped,
    /// Changes the rules of a user, adds another one, and saves the users.
    AclSave,
}

impl Operation {
    pub(crate) const ALL: [Self; 10] = [
        Self::ConfigSet,
        Self::ConfigRewrite,
        Self::Failover,
        Self::Restart,
        Self::ChangedRollOut,
        Self::UnchangedRollOut,
        Self::PasswordRotated,
        Self::DirectiveChanged,
        Self::DirectiveDropped,
        Self::AclSave,
    ];
}
