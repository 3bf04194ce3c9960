//! Turns the differences between two configurations into [`Change`]s, each with its risk and its cost. `diff`, `drift`,
//! `plan` and `apply` all get their changes here. This crate queries no server, and does not choose steps.
//!
//! A [`ServerConfig`](cachewright_model::ServerConfig) has the settings, users and modules of one server, from any source.
//! [`compare`](cachewright_model::compare) finds how two of them differ, and [`config`] turns that into changes. [`running`]
//! adds what only running servers have: roles, slots, certificates, and what sentinels monitor. [`managed`] adds the
//! properties of a cache on a managed service.
//!
//! A change can have a [`Hazard`], which is a [`Risk`] with its reason, and is the same on every platform. Its [`Action`]
//! is its cost there: commands for the running server, a restart, or a manual step.
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | a kind of change | [`Subject`], and where it is found: `settings.rs`, `users/` or `running/` |
//! | which changes are risky | `risks/` |
//! | what a difference does to a running service | `severity.rs`, and `running/` for states and roles |
//! | which edits of a spec only make a later failure worse | `safeguards.rs`, `backup.rs` |
//! | which changes need a restart, and their order on one server | `cost.rs`, `order.rs` |
//! | how a server moves to TLS or back; whether its certificates work | `tls_move.rs`; `running/certificate.rs` |
//! | what a restart or another size does to the items of memcached | `memcached.rs` |
//! | whether a server can load the data of another | `compatibility.rs` |
//! | the words for a change; its layout and its JSON | `wording.rs`; `report/` |

pub mod backup;
pub mod compatibility;
pub mod config;
mod cost;
pub mod managed;
pub mod memcached;
pub mod order;
pub mod report;
pub mod risks;
pub mod running;
pub mod safeguards;
pub(crate) mod secrets;
mod settings;
pub mod severity;
mod state;
pub mod tls_move;
mod types;
pub mod users;
pub mod wording;

use cachewright_servers::names::{MASTERAUTH, MASTERUSER, PRIMARYAUTH, PRIMARYUSER};

pub use self::cost::is_accepted_live;
pub use self::order::apply_rank;
pub(crate) use self::secrets::SecretCache;
pub use self::settings::{RESTARTS_COLD, enabling_setting};
pub use self::severity::Severity;
pub use self::state::State;
pub(crate) use self::types::Cost;
pub use self::types::{
    Action, Change, ChangeClass, ComparedValue, Hazard, PasswordArgument, Risk, ServerCommand, Subject,
};

/// How replicas log in to their primary.
pub const REPLICATION_LOGIN: [&str; 4] = [MASTERAUTH, MASTERUSER, PRIMARYAUTH, PRIMARYUSER];
