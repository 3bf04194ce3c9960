//! When each kind of step is due, and what it requires and risks. The order of these jobs is in `stages.rs`, and the
//! effect of their steps in `simulate.rs`.

pub(crate) mod backups;
mod cluster;
pub(crate) mod crashes;
mod dead_primary;
pub(crate) mod migration;
pub(crate) mod nodes;
mod outside_primary;
mod refusals;
mod replication;
mod restart;
mod returning;
mod sentinels;
pub(crate) mod slot_moves;
pub(crate) mod switchover;
pub(crate) mod takeover;
pub(crate) mod tls;
mod trust;
mod vacate;
