//! The resources that a server may use.

use cachewright_diagnostic::{Span, Spanned};

/// The resources that a server may use.
#[derive(Debug, Clone, Default)]
pub struct Limits {
    /// In bytes.
    pub memory: Option<Spanned<u64>>,
    /// Set if a memory limit is written, but is not a size.
    pub unread_memory: Option<Span>,
    /// If the memory limit is only the default of a chart, the value that replaces it, such as `master.resources`.
    pub memory_field: Option<String>,
    /// In thousandths of a core.
    pub cpu_request: Option<u64>,
    /// The hard limit on file descriptors.
    pub open_files: Option<Spanned<u64>>,
}
