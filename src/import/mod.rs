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
pub use fleet::{SpecDraft, build_skeleton};
pub use instance::{ImportedInstance, LAYOUT_DIRECTIVES};
pub use kind::ConfigKind;
pub use live::{LiveServerInfo, ShardMembership, from_state};
pub use manifests::{ManifestServer, is_manifest, servers_in_manifest};
pub use secrets::ImportedSecrets;
pub use single::{SpannedSyntaxError, single_server_spec};
pub(crate) use tables::{as_text, set_path, set_path_with_span};

use crate::diagnostic::{SourceId, Span};
use crate::servers::text::conf::{Arg, ConfDirective};
use crate::servers::text::{self, ByteRange as TextSpan};

fn source_span(source: SourceId, span: text::ByteRange) -> Span {
    Span { source, start: span.start, end: span.end }
}

/// The span of `args`, or of the directive name if `args` is empty.
fn args_span(source: SourceId, args: &[Arg], line: &ConfDirective) -> Span {
    source_span(source, args.iter().map(|arg| arg.span).reduce(TextSpan::to).unwrap_or(line.name.span))
}
