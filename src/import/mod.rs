//! Reads the servers that a team already has, and converts them into spec tables whose spans point into the team's
//! files. Deciding what is wrong with them is left to `check`.
//!
//! ```text
//! readers/ ──► process/ ──► ExistingServer ──► to_spec/
//! ```

pub(crate) mod format;
pub(crate) mod kind;
mod loader;
mod managed;
mod process;
mod readers;
mod server;
mod to_spec;
mod unknown;
pub(crate) mod unknown_values;
mod unsupported;
mod yaml;

pub use format::InputFormat;
pub use kind::ConfigKind;
pub use loader::Stack;
pub(crate) use loader::{FileKind, Loader, ReadError, RepositoryFiles, normalize};
pub use managed::ManagedCache;
pub(crate) use managed::{engine_defaults, is_elasticache_input, stack_from_account};
pub(crate) use process::shell::is_name_char;
pub(crate) use readers::compose::{compose_projects, is_compose_override, is_default_compose_file};
pub(crate) use readers::live::server_from_state;
pub use server::ExistingServer;
pub(crate) use to_spec::*;
pub use unknown::{Unknown, UnknownScope};
pub(crate) use unsupported::UnsupportedFormat;
