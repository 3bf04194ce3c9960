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

pub use files::Files;
pub use fleet::{Fleet, fleet};
pub use instance::{Instance, PLACES};
pub use kind::Kind;
pub use live::{Running, Shard, from_state};
pub use manifests::{Contained, contained, is_manifest};
pub use secrets::Secrets;
pub use single::{Problem, spec};
pub(crate) use tables::{as_text, set_path, set_path_with_span};

use crate::diagnostic::{SourceId, Span};
use crate::servers::text::conf::{Arg, Directive};
use crate::servers::text::{self, Span as TextSpan};

fn source_span(source: SourceId, span: text::Span) -> Span {
    Span { source, start: span.start, end: span.end }
}

/// The span of `args`, or of the directive name if `args` is empty.
fn args_span(source: SourceId, args: &[Arg], line: &Directive) -> Span {
    source_span(source, args.iter().map(|arg| arg.span).reduce(TextSpan::to).unwrap_or(line.name.span))
}
