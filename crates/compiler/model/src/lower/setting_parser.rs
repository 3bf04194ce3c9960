//! The steps that turn one written setting into a typed one, for readers of other input than a spec. A setting in a
//! redis.conf then gets the same checks and messages as in a spec.
//!
//! [`resolve()`] looks up the name, [`parse_lines`] or [`parse_value`] parses the value, and [`MergedConfig::add`] keeps it.

pub use super::config::{ConfigContext, ConfigLevel, ConfigScope, MergedConfig};
pub use super::memcached_option::report_conflicts;
pub use super::resolve::{ResolvedName, resolve};
pub use super::setting::{ParsedEntry, RawSetting, parse_lines, parse_value};
