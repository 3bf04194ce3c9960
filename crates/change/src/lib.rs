//! Turns differences into [`Change`]s, each with its risk and its cost: those between two configurations for `diff`,
//! and those between running servers and a checked model for `drift` and `apply`. Nothing here queries servers or prints.

pub mod compatibility;
pub mod config;
mod cost;
pub mod hazards;
pub mod managed;
pub mod order;
pub mod report;
pub mod running;
pub(crate) mod secrets;
mod settings;
mod state;
pub mod types;
pub mod users;
pub mod wording;

use cachewright_servers::names::{MASTERAUTH, MASTERUSER, PRIMARYAUTH, PRIMARYUSER};

pub use self::order::apply_rank;
pub(crate) use self::secrets::SecretCache;
pub use self::state::State;
pub(crate) use self::types::Cost;
pub use self::types::{
    Action, Change, ChangeClass, ComparedValue, Hazard, PasswordArgument, Risk, ServerCommand, Subject,
};

/// How replicas log in to their primary.
pub const REPLICATION_LOGIN: [&str; 4] = [MASTERAUTH, MASTERUSER, PRIMARYAUTH, PRIMARYUSER];
