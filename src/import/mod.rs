//! Converts existing configuration (redis.conf, sentinel.conf, ACL files, memcached arguments, manifests) into spec
//! tables whose spans point into the original files. Validating those tables is left to `check`.

mod bitnami;
mod commands;
mod files;
mod fleet;
mod groups;
mod instance;
mod kind;
mod live;
mod manifests;
mod memcached;
mod secrets;
mod sentinel;
mod server;
mod single;
mod tables;

pub use files::ServerFiles;
pub(crate) use fleet::{SpecDraft, build_skeleton};
pub(crate) use instance::{ImportedInstance, LAYOUT_DIRECTIVES};
pub use kind::ConfigKind;
pub(crate) use live::server_files_from_state;
pub(crate) use manifests::is_manifest;
pub use manifests::servers_in_manifest;
pub(crate) use secrets::ImportedSecrets;
pub(crate) use single::single_server_spec;
pub(crate) use tables::{as_text, set_path, set_path_with_span};

use crate::diagnostic::{SourceId, Span};
use crate::servers::text::ByteRange;
use crate::servers::text::conf::{Arg, ConfDirective};

fn source_span(source: SourceId, span: ByteRange) -> Span {
    Span { source, start: span.start, end: span.end }
}

/// The span of `args`, or of the directive name if `args` is empty.
fn args_span(source: SourceId, args: &[Arg], line: &ConfDirective) -> Span {
    source_span(source, args.iter().map(|arg| arg.span).reduce(ByteRange::to).unwrap_or(line.name.span))
}
