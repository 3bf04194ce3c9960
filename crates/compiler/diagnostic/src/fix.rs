//! Edits of a spec that resolve a diagnostic.

use super::Span;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applicability {
    /// There is only one right fix, and `check --fix` applies it. Servers that could start before behave the same.
    Safe,
    /// What was probably meant, or what most people choose. It may change what servers do, so it is only shown.
    Unsafe,
}

/// A change to a TOML file of the spec.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Edit {
    Replace {
        span: Span,
        text: String,
    },
    /// Remove an entry of a table or an item of a list. If a list has no other items, its entry is removed too.
    Remove {
        /// The entry's key, or the item.
        span: Span,
    },
    /// Add an entry to a table.
    Insert {
        /// The key after which it is added.
        beside: Span,
        key: String,
        /// Its value, in TOML.
        value: String,
    },
}

impl Edit {
    pub const fn span(&self) -> Span {
        match self {
            Edit::Replace { span, .. } | Edit::Remove { span } | Edit::Insert { beside: span, .. } => *span,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fix {
    /// Applied together or not at all.
    pub edits: Vec<Edit>,
    pub applicability: Applicability,
}
