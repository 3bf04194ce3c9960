//! The spec language, the one model of a server, and the questions that rules and reports ask about it.
//!
//! [`spec::load()`] merges the layers of a spec, and [`lower_layers`] turns them into a [`Model`]: names are looked up,
//! engines and versions are known, settings are typed and nodes are placed. Lowering reports what it cannot resolve.
//! Whether the whole makes sense is up to the rules in `cachewright-lint`, and only a [`Checked`] model is rendered. This
//! crate does no I/O: the caller supplies the files through a [`spec::FileReader`].
//!
//! A model has [`Host`]s and [`Deployment`]s. A deployment is a [`ServerSet`] of one [`NodeKind`]: servers, sentinels or
//! memcached. Other inputs give the same sets, so code about a [`Server`] need not know where it is from. Every [`Setting`]
//! knows its [`Origin`]. [`ServerConfig`] is the one way to read the settings in effect: the input's value, or else the
//! version's default.
//!
//! ```
//! use std::path::Path;
//!
//! use cachewright_diagnostic::Diagnostics;
//! use cachewright_model::{lower_layers, spec};
//! use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};
//!
//! let text = r#"
//!     format = 1
//!     name = "shop"
//!     hosts.a.address = "10.0.1.11"
//!
//!     [redis.sessions]
//!     version = "7.2"
//!     topology = "standalone"
//!     hosts = ["a"]
//!     config.maxmemory = "1gb"
//! "#;
//! let files = spec::MemoryFiles::new(&[("shop.toml", text)]);
//! let mut diagnostics = Diagnostics::default();
//! let mut layers = spec::load(Path::new("shop.toml"), &files, &mut diagnostics);
//! let model = lower_layers(&mut layers, Some(&files), |_spec| (), &mut diagnostics).unwrap();
//! assert!(!diagnostics.has_errors());
//!
//! let sessions = &model.deployments[0];
//! let config = &sessions.nodes[0].config;
//! assert_eq!(config.bytes(MAXMEMORY), Some(1 << 30));
//! assert_eq!(config.enum_value(MAXMEMORY_POLICY), Some("noeviction"));
//! ```
//!
//! # Modules
//!
//! Each directory only uses those before it.
//!
//! 1. [`spec`]: parsing, layers and records. `record!` declares each key once, for the decoder, the JSON Schema and the
//!    reference. A secret is only a name, [`spec::SecretRef`].
//! 2. `server`: [`Server`], [`ServerSet`] and [`Fleet`]; [`ServerConfig`] and [`compare`]; ACL [`users`]; the [`runtime`] of a
//!    server without a spec; and [`peers`], which decides which server an address means and which servers form a set.
//! 3. `declared`: [`Model`] and [`Deployment`], with what only a spec has.
//! 4. `analysis`: who can do what ([`access`]), who connects to whom ([`links`]), who takes over ([`failover`]), where a
//!    cluster's nodes go ([`placement`]), and how much memory they need ([`sizing`]).
//! 5. `lower`: from records to the model, with one file for each part.
//!
//! # From a setting in the spec to the model
//!
//! 1. `spec/load.rs` merges the layers. Each entry keeps its span and the spans that it overrode.
//! 2. `lower/resolve.rs` looks up the setting for the version, and `lower/setting.rs` parses the value.
//! 3. `lower/config.rs` merges profiles, deployment and node.
//! 4. `lower/derived/` adds what follows from hosts, topology and users.
//!
//! `cachewright-scan` builds the set of a server that has no spec, and takes step 2 from [`setting_parser`].
//! [`lower_cache`] builds the model of an [`ExistingCache`] of a managed service.
//!
//! Once the files parse, one run reports all mistakes. A setting with an error gets a [`Doubt`], and rules
//! skip what depends on it. What could not be read of an existing server is an [`Unknown`].
//! [`Knowledge`] lists the facts that an input shows, which decides the rules that run.
//!
//! # Platforms
//!
//! `spec/platform.rs` has the [`Capabilities`] of each platform, from `schemas/platforms.toml`.
//! `lower/platform.rs` gives each node in a container or on a managed service a host of its own, so that other code can
//! treat all nodes the same. `lower/managed.rs` translates settings into the parameters of a managed service.
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | a key of the spec | its record in `spec/records/`, and its meaning in `lower/` |
//! | a library | `schemas/libraries.toml`, and `LibraryName` in `spec/records/deployment.rs` |
//! | the commands that the Python client may send | `lower/users/keyspaces.rs` |
//! | what keys cost in memory | `schemas/memory.toml` for a version, `analysis/sizing/redis.rs` for a structure |
//! | what a first spec's errors suggest | `spec/misplaced.rs`, `lower/sentinel_example.rs` |
//! | what counts as a secret in a spec | `spec/secrets.rs` |
//! | when two settings or modules are the same; two users | `server/config/compare.rs`; `server/users/difference.rs` |
//! | which server an address means; which servers connect to which | `server/peers/endpoint.rs` and `resolver.rs`; `analysis/links/` |
//! | a module: its commands and types; its file in an image; its line | `schemas/modules.toml`; `images.toml`; `lower/modules.rs` |

mod analysis;
mod declared;
mod lower;
mod server;
pub mod spec;
#[cfg(test)]
mod testing;

pub use self::analysis::*;
pub use self::declared::*;
pub use self::lower::{
    RequiredPermissions, RuleContext, keep_valid, lower, lower_cache, lower_layers, node_type,
    replication_rules, sentinel_rules, service_version, setting_parser,
};
pub use self::server::*;
pub use self::spec::{Advice, Capabilities, Property};
