//! Exit codes.

/// The exit code of a command. When several apply, the highest one is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exit {
    /// Nothing was found.
    Clean = 0,
    /// Errors, drift, differences.
    Findings = 1,
    /// Wrong usage, or a spec that cannot be read.
    Usage = 2,
    /// Something could not be checked.
    Unchecked = 3,
}

impl Exit {
    /// Combines two results into the one that takes precedence.
    #[must_use]
    pub(super) fn most_severe(self, other: Exit) -> Exit {
        self.max(other)
    }
}
