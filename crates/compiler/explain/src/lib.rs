//! What users look up: the pages of `cachewright explain`, and the JSON Schema for editors. It only describes; the
//! facts are in `cachewright-servers` and in `docs/`, which is compiled in because installed users do not have it.
//!
//! - [`explain`] turns a topic into a [`Page`]: a rule, an error or log line, a guide, or a setting or command.
//! - [`errors`] finds the page that explains an error reply or a log line. A new page in `docs/errors/` is listed there.
//! - [`origin`] shows the value that a node gets for a setting or a key, and where in the spec it comes from.
//! - [`markdown`] formats a page for a terminal.
//! - [`schema`] builds the JSON Schema of specs, and [`rules`] the parts of rule pages that are generated.
//!
//! ```
//! use cachewright_explain::{Page, VersionFilter, explain};
//!
//! let page = explain("maxmemory-policy", VersionFilter::default(), Some(80))?;
//! assert!(matches!(page, Page::Text(text) if text.contains("allkeys-lru")));
//! # Ok::<(), cachewright_explain::LookupError>(())
//! ```

mod catalog;
pub mod errors;
pub mod markdown;
mod nearest;
pub mod origin;
mod pages;
pub mod rules;
pub mod schema;
mod topic;

pub use self::catalog::VersionFilter;
pub use self::topic::{LookupError, Page, explain, list};
