//! The spec language, and the fleet that a spec describes.
//!
//! [`spec::load()`] merges the layers of a spec, and [`lower_layers`] turns them into a [`Model`]: names are looked up,
//! engines and versions are known, settings are typed and nodes are placed. Lowering reports what it cannot resolve.
//! Whether the whole makes sense is up to the rules in `cachewright-lint`, and only a [`Checked`] model is rendered. This
//! crate does no I/O: the caller supplies the files through a [`spec::FileReader`].
//!
//! A model has [`Host`]s and [`Deployment`]s. A deployment has [`Node`]s of one [`NodeKind`]: servers, sentinels or
//! memcached. Every [`Setting`] knows its [`Origin`]. [`ReadConfig`] is the one way to read the settings in effect: the
//! spec's value, or else the version's default.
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
//! - [`spec`]: parsing, layers and records. `record!` declares each key once, for the decoder, the JSON Schema and the
//!   reference. A secret is only a name, [`spec::SecretRef`].
//! - `lower`: from records to the model, with one file for each part.
//! - [`placement`]: the hosts, ports and slots of a cluster's nodes.
//! - `server_config`: [`ServerConfig`], the settings, users and modules of one server from any source, and [`compare`].
//! - [`users`]: ACL users and their permissions.
//! - [`failover`]: which nodes replicate from which, and which can take over.
//! - [`sizing`]: the memory that keyspaces and servers need.
//! - [`peers`] and [`runtime`]: which server an address means, which servers form a set, and the container or unit of a
//!   server without a spec.
//!
//! # From a setting in the spec to the model
//!
//! 1. `spec/load.rs` merges the layers. Each entry keeps its span and the spans that it overrode.
//! 2. `lower/resolve.rs` looks up the setting for the version, and `lower/setting.rs` parses the value.
//! 3. `lower/config.rs` merges profiles, deployment and node.
//! 4. `lower/derived/` adds what follows from hosts, topology and users.
//!
//! `cachewright-scan` builds the model of a server that has no spec, and takes step 2 from [`setting_parser`].
//! [`lower_cache`] builds the model of an [`ExistingCache`] of a managed service.
//!
//! Once the files parse, one run reports all mistakes. A setting with an error goes into `invalid_settings`, and rules
//! skip what depends on it. What could not be read of an existing server is an [`Unknown`].
//! [`Knowledge`] lists the facts that an input shows, which decides the rules that run.
//!
//! # Platforms
//!
//! `platform.rs` has the [`Capabilities`] of each platform, from `schemas/platforms.toml`.
//! `lower/platform.rs` gives each node in a container or on a managed service a host of its own, so that other code can
//! treat all nodes the same. `lower/managed.rs` translates settings into the parameters of a managed service.
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | a key of the spec | its record in `spec/records/`, and its meaning in `lower/` |
//! | a library | `schemas/libraries.toml`, and `LibraryName` in `spec/records/deployment.rs` |
//! | the commands that the Python client may send | `users/keyspaces.rs` |
//! | what keys cost in memory | `schemas/memory.toml` for a version, `sizing/redis.rs` for a structure |
//! | what a first spec's errors suggest | `spec/misplaced.rs`, `lower/sentinel_example.rs` |
//! | what counts as a secret in a spec | `spec/secrets.rs` |
//! | when two settings or modules are the same; two users | `server_config/compare.rs`; `users/difference.rs` |
//! | which server an address means; which servers connect to which | `peers/endpoint.rs` and `resolver.rs`; `peers/link/` |
//! | a module: its commands and types; its file in an image; its line | `schemas/modules.toml`; `images.toml`; `lower/modules.rs` |

pub mod access;
mod any_node;
mod artifacts;
mod backup;
mod checked;
mod checksum;
mod deployment;
mod explain;
pub mod failover;
mod fingerprint;
mod keyspace;
mod knowledge;
mod library;
mod listeners;
mod lower;
mod managed;
mod model;
mod origin;
pub mod peers;
pub mod placement;
mod platform;
mod proxy;
pub mod runtime;
mod secret;
mod server;
mod server_config;
mod service;
pub mod sizing;
pub mod spec;
#[cfg(test)]
mod testing;
mod unknown;
pub mod users;

pub use self::any_node::{AnyNode, NodeLookupError};
pub use self::artifacts::{CustomArtifact, CustomTemplates};
pub use self::backup::{AccessKey, BACKUP_USER, Backup, BackupPolicy, REPOSITORY_USER, StatusKey};
pub use self::checked::Checked;
pub use self::checksum::sha256_hex;
pub use self::deployment::Deployment;
pub(crate) use self::deployment::ShardMember;
pub use self::explain::{ExplainedKey, Explainer, Explanation, NoSuchSetting, SettingSource};
pub use self::fingerprint::{Fingerprint, Fingerprints, KeyEdit};
pub use self::keyspace::{Application, Grant, Keyspace, Tag, identifier, url_variable};
pub use self::knowledge::Knowledge;
pub use self::library::{ClientNeed, Library, LibraryData};
pub use self::listeners::{BIND_SOURCE_ADDR_SINCE, ListenAddress, Listeners, is_wildcard};
pub use self::lower::{
    Assumption, lower, lower_cache, lower_layers, node_type, service_version, setting_parser,
};
pub use self::managed::{
    CacheResource, ExistingCache, KeyEffect, Managed, OtherKey, ParameterFamily, Persistence, Property,
    PropertyEntry, PropertyValue, StatedParameters, WrittenParameter,
};
pub use self::model::Model;
pub use self::origin::{Derivation, Origin};
pub use self::peers::is_loopback;
pub use self::placement::slots::SLOT_COUNT;
pub use self::platform::{Advice, Capabilities};
pub use self::proxy::{PROXY_USER, Proxy};
pub use self::secret::{NoSecrets, Secret, SecretDamage, SecretOrigin, SecretSource};
pub use self::server::{
    Fleet, Host, HostId, Intent, Login, Monitor, Node, NodeId, NodeKind, Part, Server, ServerSet, Shard,
    ShardId, SlotRange, Slots, Tls, Topology, sentinels_dir,
};
pub use self::server_config::{
    ConfigValue, Differences, Doubt, Doubts, Layered, Module, ModuleDifference, NOT_REPORTED,
    PropertyDifference, ServerConfig, Setting, SettingDifference, SettingKey, Settings, UnknownValue,
    compare, compare_modules, hidden_directives, is_reported, words_as_values,
};
pub use self::service::Service;
pub use self::unknown::{Unknown, UnknownScope};
pub use self::users::User;
