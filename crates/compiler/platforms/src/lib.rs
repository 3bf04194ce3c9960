//! The platforms that a deployment can run on: plain files, hosts with systemd, Compose, Kubernetes, and managed services. Each has
//! a directory with the files that it renders, its limits, the commands that apply its files, and the cost of a change.
//! A managed service also has its readers there.
//!
//! What a platform can do is data: `schemas/platforms.toml`, read through
//! [`Platform`](cachewright_model::spec::Platform). What is not data is behind [`Backend`]. Other crates use only those
//! two, and never a platform's name. The exception is a reader of containers or units in `cachewright-scan`, which says
//! what it has read with a function such as [`compose::platform`].
//!
//! [`render_all`] and [`render_file`] render a checked model, [`check()`] finds what its platforms cannot do, and
//! [`commands()`] says how to apply the result.
//!
//! ```
//! use std::path::Path;
//!
//! use cachewright_diagnostic::Diagnostics;
//! use cachewright_model::spec::{self, MemoryFiles};
//! use cachewright_model::{Checked, lower_layers};
//! use cachewright_platforms::render_file;
//! use cachewright_render::RenderOptions;
//!
//! let text = r#"
//! format = 1
//! name = "shop"
//!
//! [hosts]
//! cache-a = { address = "127.0.0.1" }
//!
//! [redis.sessions]
//! version = "7.2"
//! topology = "standalone"
//! hosts = ["cache-a"]
//! config = { hz = 20 }
//! "#;
//! // Commands get their model from `cachewright_compile::compile`, which also runs the rules.
//! let files = MemoryFiles::new(&[("shop.toml", text)]);
//! let mut diagnostics = Diagnostics::default();
//! let mut layers = spec::load(Path::new("shop.toml"), &files, &mut diagnostics);
//! let model = lower_layers(&mut layers, None, |_| (), &mut diagnostics).unwrap();
//! let model = Checked::new(model, &diagnostics).unwrap();
//!
//! let conf = render_file(&model, &RenderOptions::default(), "sessions/cache-a/redis.conf").unwrap().unwrap();
//! assert!(String::from_utf8_lossy(&conf.bytes).lines().any(|line| line == "hz 20"));
//! ```
//!
//! # Modules
//!
//! | module | contains |
//! |---|---|
//! | `files` | plain files, which the user installs and starts |
//! | [`hosts`] | systemd units and kernel settings |
//! | `bootstrap_script` | `bootstrap.sh`, for those two |
//! | [`compose`], [`kubernetes`] | their manifests; `containers` has what they share |
//! | `elasticache`, `redis_cloud`, `redis_enterprise` | Terraform, request bodies or custom resources, and their readers; `managed` has what they share |
//! | `backup`, `client` | the variables and the schedule of backup.sh; how scripts connect to a server |
//! | `proxy` | what keeps a proxy from working |
//! | `backend`, `reader` | the traits, and the list of platforms |
//! | `terraform` | a parser for readers, whose values know where they were written |
//! | `render`, `check`, `commands` | rendering, checking and applying, across all platforms of a model |

mod backend;
mod backup;
mod bootstrap_script;
mod check;
mod client;
mod commands;
pub mod compose;
mod containers;
mod elasticache;
mod files;
pub mod hosts;
pub mod kubernetes;
mod managed;
mod proxy;
mod reader;
mod redis_cloud;
mod redis_enterprise;
mod render;
mod terraform;
#[cfg(test)]
mod tests;

pub use self::backend::{
    Backend, Cost, FamilyDefaults, FamilyError, ManualChange, RenderedDir, backend, built_in_templates,
};
pub use self::check::check;
pub use self::commands::{commands, next_steps};
pub use self::containers::{checksum, image, needs_outside_names};
pub use self::reader::{CacheApi, CacheFiles, Get, InputFile, Reading};
pub use self::render::{render_all, render_errors, render_file};
pub use self::terraform::UNREAD_HELP as UNREAD_TERRAFORM_HELP;
