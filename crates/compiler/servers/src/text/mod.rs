//! The text formats that servers and their start scripts read: redis.conf, sentinel.conf, ACL files, memcached's
//! arguments, Debian's memcached.conf, environment files, systemd units, sysctl.d and sh.
//!
//! Readers turn bytes into a syntax tree with spans, writers turn values into quoted text; both match the program
//! that reads the format. Readers are lossless and collect every error. Writers can fail: a value that a format
//! cannot represent is `Unrepresentable`, and never mangled. This module is below the catalog: it does not know
//! what a directive, rule or option means, or which version has it.

pub mod acl;
pub mod argv;
pub mod conf;
pub mod env_file;
mod error;
mod lines;
mod mapped;
pub mod memcached_conf;
pub mod sentinel;
pub mod shell;
mod span;
pub mod sysctl;
pub mod systemd;

pub(crate) use self::error::{SyntaxError, TextFormat};
pub use self::error::{SyntaxErrorKind, Unrepresentable};
pub use self::lines::code_lines;
pub use self::span::{ByteRange, Word};
