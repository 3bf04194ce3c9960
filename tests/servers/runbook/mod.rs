//! Follows the instructions in docs/files.md, docs/reboots.md and docs/secrets.md on real servers.

mod empty_primary;
mod replication;
mod rotation;
mod sentinels;
mod testbed;
