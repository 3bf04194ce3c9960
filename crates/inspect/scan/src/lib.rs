//! Reads the servers that a team already has: in configuration files, Compose projects, Kubernetes manifests, Helm
//! values, Dockerfiles, systemd units and Terraform, or from what a running server reports. It runs
//! the rules on them without a spec.
//!
//! The rules are in `cachewright_lint`, and the spec language is in `cachewright_model`. Nothing here runs a script
//! that it finds, changes a server, or prints.
//!
//! ```
//! use cachewright_scan::Stack;
//! use cachewright_scan::existing::check_stack;
//!
//! let compose = "
//! services:
//!   cache:
//!     image: redis:7.2
//!     command: redis-server --maxmemroy 1gb
//! ";
//! let stack = Stack::from_memory(&[("compose.yaml", compose)]);
//! let checked = check_stack(&stack, None, time::macros::date!(2026 - 01 - 01));
//!
//! // The finding points into the Compose file.
//! let typo = checked.diagnostics.iter().find(|found| found.rule.name == "unknown-directive").unwrap();
//! assert_eq!(checked.sources.slice(typo.span().unwrap()), "maxmemroy");
//! ```
//!
//! # Main types
//!
//! - [`Stack`]: the servers whose files belong together, each an [`ExistingServer`].
//! - [`Input`](input::Input): a path from the command line, which is either a spec or a stack.
//! - [`Revisions`](repository::Revisions): the environments of a repository, now and in a git revision.
//!
//! # From files to findings
//!
//! ```text
//! discover ──► readers ──► process ──► server ──► Stack ──► existing ──► locate ──► findings
//!                 │                                 ▲
//!                 └──► managed ─────────────────────┘
//! ```
//!
//! 1. `discover` lists the files, and groups those that belong together. `format` and `config_kind` recognize a file, and
//!    `unsupported` recognizes those that define a server but that we cannot read.
//! 2. `readers` turns each file set into containers or commands. `process` follows those through the image's entrypoint
//!    and the user's scripts, and `server` loads the configuration in the same order as the server. `managed` hands
//!    Terraform and API responses to the readers of `cachewright_platforms`, which return caches. [`running`] adds
//!    running servers.
//! 3. [`existing`] builds the `Server` of each, in `existing/lower/`, from its lines or from
//!    its report. Nothing else interprets the lines. It runs the rules on each server
//!    alone, and then on the servers that work together. The rules see stand-ins in place of secrets, which `conceal`
//!    has marked along the way.
//! 4. `locate` moves findings and fixes to the user's files.
//!
//! The commands `check`, `import`, `diff`, `drift` and `analyze` start from a [`Stack`]. `diff` and `upgrade` compare two
//! [`Fleet`](existing::Fleet)s.
//!
//! # Invariants
//!
//! - **A pull request is hostile input.** Every path that an input names goes through `confined`, and no
//!   read error quotes a file. See SECURITY.md.
//! - **Text keeps its origin.** It is passed around as `MappedText`, a string with a source map. Each part has a span in
//!   a real file and a `Provenance`: verbatim (a fix may edit it), derived, confidential (never printed) or unknown (a
//!   placeholder). Converting it to a `String` loses both.
//! - **What is unknown is reported.** What cannot be followed becomes an `Unknown`, with the narrowest scope that is
//!   still correct. Rules skip unknown settings as they skip invalid ones, and the server is reported as partly checked.
//!
//! # Where to change what
//!
//! | to add or change | edit |
//! |---|---|
//! | an input format | a reader in `readers/`, its `InputFormat` in `format.rs`, its file names in `discover/classify.rs` |
//! | an image | `schemas/images.toml` |
//! | a command in start scripts | `schemas/shell.toml` |
//! | an operator | its templates in `schemas/operators.toml`, and a file in `readers/kubernetes/operators/` |
//! | a Helm chart | `schemas/charts.toml`, its template in `templates/charts/`, and that name in `readers/helm/template.rs` |
//! | a function of Helm, for charts in the repository | `readers/helm/go_template/` |
//! | the files or the API of a managed service | nothing here: its directory in `cachewright_platforms` |
//! | which whole files a server accepts | `conf_check.rs` |
//! | what counts as a secret in other people's files | `conceal/` |
//! | a fact that rules can need | `existing/knowledge.rs`, and `Fact` in `cachewright_diagnostic` |
//! | a kind of environment or output directory, for `diff` and `render --check` | `repository/` |

mod conceal;
pub mod conf_check;
pub mod config_kind;
mod confined;
pub mod discover;
pub mod example;
pub mod existing;
pub mod format;
mod glance;
pub mod input;
mod loader;
mod locate;
mod managed;
mod process;
mod readers;
pub mod repository;
pub mod running;
pub mod server;
mod stack;
mod unknown_values;
mod unsupported;

use cachewright_files::yaml;

pub use self::conceal::{read_edited, read_rendered};
pub use self::format::InputFormat;
pub use self::glance::{extension, file_name, mentions_server};
pub use self::loader::Loader;
pub(crate) use self::loader::{FileKind, ReadError, RepositoryFiles, normalize};
pub use self::managed::stack_from_api;
pub(crate) use self::readers::compose::{compose_projects, is_compose_override, is_default_compose_file};
pub use self::readers::live::server_from_state;
pub use self::server::{ExistingServer, Intent};
pub use self::stack::Stack;
pub use self::unsupported::UnsupportedFormat;
pub use crate::config_kind::ConfigKind;
