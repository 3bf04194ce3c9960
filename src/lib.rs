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
//! The items on this page are the whole API. ARCHITECTURE.md describes the crates behind it.

// Public only for the binary and `xtask`.
#[doc(hidden)]
pub mod cli;

use std::path::Path;

pub use cachewright_compile::Compiled;
use cachewright_compile::MainFile;
#[doc(inline)]
pub use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Help, Level, Location, Rule, Sources, Span, Suggestion,
};
use cachewright_files::AccessPolicy;
pub use cachewright_model::{Checked, Model};
pub use cachewright_platforms::render_all;
pub use cachewright_render::{Artifact, Layout, RenderError, RenderOptions};

/// Compiles the spec at `path` with its layers, facts and templates, as `cachewright check` does.
///
/// It reads only files in the spec's repository. Every problem, including an unreadable file, is in
/// [`Compiled::diagnostics`]. Their text has no secrets, but [`Compiled::sources`] has the files as they are.
pub fn compile_file(path: impl AsRef<Path>) -> Compiled {
    let file = MainFile::new(path.as_ref(), AccessPolicy::Repository { allowed: &[] });
    let mut compiled = file.compile(cli::clock::today());
    compiled.check_rendering();
    compiled
}
