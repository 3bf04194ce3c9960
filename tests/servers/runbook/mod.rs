//! Follows the instructions in docs/rollout.md, docs/cluster.md and docs/secrets.md on real servers.

mod clusters;
mod replication;
mod restart;
mod rotation;
mod sentinels;
mod testbed;
mod writer;
