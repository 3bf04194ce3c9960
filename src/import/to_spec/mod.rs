//! Converts existing servers into the tables of a spec. Nothing here reads files.

mod addresses;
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
mod single;
mod tables;

pub(crate) use addresses::{assume_primary_addresses, find_server};
pub(crate) use fleet::{SpecDraft, build_skeleton};
pub(crate) use instance::ImportedInstance;
pub(crate) use memcached::read_options as read_memcached_options;
pub(crate) use secrets::ImportedSecrets;
pub(crate) use single::single_server_spec;
pub(crate) use tables::{as_text, same_value, set_path, set_path_with_span};

use super::{ConfigKind, ExistingServer};
use crate::diagnostic::{SourceId, Span};
use crate::servers::text::ByteRange;
use crate::servers::text::conf::{Arg, ConfDirective};

pub(crate) fn source_span(source: SourceId, span: ByteRange) -> Span {
    Span { source, start: span.start, end: span.end }
}

/// The span of `args`, or of the directive name if `args` is empty.
fn args_span(source: SourceId, args: &[Arg], line: &ConfDirective) -> Span {
    source_span(source, args.iter().map(|arg| arg.span).reduce(ByteRange::to).unwrap_or(line.name.span))
}
