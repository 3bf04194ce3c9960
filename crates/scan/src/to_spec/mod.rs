//! Converts existing servers into the tables of a spec. Nothing here reads files.

mod fleet;
mod groups;
mod hosts;
mod instance;
mod memcached;
mod names;
mod pins;
mod secrets;
mod sentinel;
mod server;

mod tables;

use cachewright_diagnostic::{SourceId, Span};
use cachewright_servers::text::ByteRange;
use cachewright_servers::text::conf::{Arg, ConfDirective};

pub(crate) use self::fleet::{SpecDraft, build_skeleton};
pub(crate) use self::instance::ImportedInstance;
pub(crate) use self::memcached::{read_options as read_memcached_options, written_options};
pub(crate) use self::names::cluster_name;
pub use self::secrets::ImportedSecrets;
pub(crate) use self::tables::{as_text, same_value, set_path, set_path_with_span};
use super::{ConfigKind, ExistingServer};

pub(crate) fn source_span(source: SourceId, span: ByteRange) -> Span {
    Span { source, start: span.start, end: span.end }
}

/// The span of `args`, or of the directive name if `args` is empty.
fn args_span(source: SourceId, args: &[Arg], line: &ConfDirective) -> Span {
    source_span(source, args.iter().map(|arg| arg.span).reduce(ByteRange::to).unwrap_or(line.name.span))
}
