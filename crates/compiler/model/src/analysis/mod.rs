//! Questions about servers and deployments. Each has one answer here, which rules, plans and reports share.

pub mod access;
pub mod audit;
pub mod failover;
pub mod links;
pub mod placement;
pub mod sizing;

pub use self::placement::slots::SLOT_COUNT;
