//! A compiler for cache infrastructure: it checks a TOML spec of Redis, Valkey and memcached deployments, and renders
//! the files that their servers need.
//!
//! ```
//! use cachewright::{RenderOptions, compile_file, render_all};
//!
//! let compiled = compile_file("examples/shop/production.toml");
//! for diagnostic in compiled.diagnostics.iter() {
//!     eprintln!("{}[{}]", diagnostic.level.name(), diagnostic.rule.name);
//! }
//! assert!(!compiled.diagnostics.has_errors());
//!
//! let model = compiled.checked_model().expect("the spec has no errors");
//! let files = render_all(&model, &RenderOptions::default()).expect("the templates render");
//! assert!(files.iter().any(|file| file.path.ends_with("/redis.conf")));
//! ```
//!
//! The items on this page are the whole API. ARCHITECTURE.md describes the modules behind it.

// The hidden modules are public only for the binary, `xtask`, the tests, the benchmarks and the fuzz targets.
#[doc(hidden)]
pub mod analyze;
#[doc(hidden)]
pub mod change;
#[doc(hidden)]
pub mod check;
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod diagnostic;
#[doc(hidden)]
pub mod import;
#[doc(hidden)]
pub mod learn;
#[doc(hidden)]
pub mod live;
#[doc(hidden)]
pub mod model;
#[doc(hidden)]
pub mod pipeline;
#[doc(hidden)]
pub mod render;
#[doc(hidden)]
pub mod report;
#[doc(hidden)]
pub mod servers;
#[doc(hidden)]
pub mod sizing;
#[doc(hidden)]
pub mod spec;

mod apply;
mod escape;
mod files;
mod plan;
#[cfg(test)]
mod testing;

#[doc(inline)]
pub use self::{
    check::Checked,
    diagnostic::{Diagnostic, Diagnostics, Help, Level, Location, Rule, Sources, Span, Suggestion},
    model::Model,
    pipeline::{Compiled, compile_file},
    render::{Artifact, Layout, RenderError, RenderOptions, render_all},
};
