//! Reads the servers that a team already has, and converts them into spec tables whose spans point into the team's
//! files. Deciding what is wrong with them is left to `check`.
//!
//! ```text
//! readers/ ──► process/ ──► ExistingServer ──► to_spec/
//! ```

pub mod check;
mod discover;
pub mod example;
pub mod existing;
pub mod files;
mod format;
pub mod import;
pub mod input;
mod kind;
mod loader;
mod locate;
mod managed;
mod process;
mod readers;
mod server;
mod to_spec;
mod unknown_values;
mod unsupported;
mod yaml;

pub(crate) use self::format::InputFormat;
pub use self::kind::ConfigKind;
pub use self::loader::Stack;
pub(crate) use self::loader::{FileKind, Loader, ReadError, RepositoryFiles, normalize};
pub(crate) use self::managed::{ManagedCache, is_elasticache_input};
pub use self::managed::{engine_defaults, stack_from_account};
pub(crate) use self::readers::compose::{compose_projects, is_compose_override, is_default_compose_file};
pub use self::readers::live::server_from_state;
pub use self::server::ExistingServer;
pub use self::to_spec::*;
pub(crate) use self::unsupported::UnsupportedFormat;
