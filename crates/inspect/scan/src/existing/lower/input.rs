//! What one existing server reads at its start.

use cachewright_diagnostic::{SourceId, Span, Spanned};
use cachewright_model::NodeKind;
use cachewright_model::spec::SecretRef;
use cachewright_servers::catalog::Target;
use cachewright_servers::text::acl::AclFile;
use cachewright_servers::text::conf::ConfDirective;

use crate::server::WrittenOption;

/// What one existing server reads at startup.
#[derive(Debug)]
pub(super) struct ServerInput<'a> {
    pub kind: NodeKind,
    pub name: Spanned<String>,
    pub target: Target,
    /// Where the version is stated, or else `start`.
    pub version_span: Span,
    /// An empty span at the start of the configuration, for findings that belong to no line.
    pub start: Span,
    /// The lines of a server or sentinel in the order that it reads them, from all of its files and flags.
    pub lines: Vec<(SourceId, &'a ConfDirective)>,
    pub acl_file: Option<(SourceId, &'a AclFile)>,
    /// The options of memcached, in order.
    pub options: Vec<WrittenOption>,
}

/// A password in the configuration of an existing server.
#[derive(Clone, Copy)]
pub struct FoundPassword<'a> {
    pub value: &'a [u8],
    /// Whether the value is the SHA-256 of the password.
    pub is_hash: bool,
    /// The user or directive that has it.
    pub owner: &'a str,
    pub span: Span,
}

/// Replaces a password with a reference. Equal passwords must get equal references.
pub(super) type ReferencePassword<'a> = dyn FnMut(FoundPassword<'_>) -> SecretRef + 'a;
