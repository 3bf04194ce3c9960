//! Reads the configuration that servers already have (redis.conf, sentinel.conf, ACL files, memcached's arguments) as the
//! tables that a spec would have for it. Every value keeps its place in its file, so findings point there.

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
pub(crate) use tables::{as_text, put, put_at};

use crate::diagnostic::{SourceId, Span};
use crate::servers::text::conf::{Arg, Directive};
use crate::servers::text::{self, Span as TextSpan};

fn at(source: SourceId, span: text::Span) -> Span {
    Span { source, start: span.start, end: span.end }
}

/// The place of some arguments of a line, or of its name if it has none.
fn span_of(source: SourceId, args: &[Arg], line: &Directive) -> Span {
    at(source, args.iter().map(|arg| arg.span).reduce(TextSpan::to).unwrap_or(line.name.span))
}
