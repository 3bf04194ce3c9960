//! Whether a primary would be replaced: [`would_fail_over`] answers that for every kind of input, from its [`Evidence`].
//! The evidence of a spec or of files is in `configured`, and that of running servers in `cachewright-analyze`.

mod answer;
mod clients;
mod condition;
mod configured;
mod domain;
mod groups;
mod peer_commands;

pub use self::answer::{Electorate, Evidence, Failover, Watch, would_fail_over};
pub use self::clients::{ClientLoss, Effect, client_losses, is_client, works_with_keys};
pub use self::condition::{
    Condition, Doubt, Obstacle, ObstacleKind, ObstacleRule, all, any, certainly_fails, whichever,
};
pub use self::configured::ConfiguredSet;
pub use self::domain::{FailureDomain, failure_domains};
pub use self::groups::{MIN_PRIMARIES, can_be_primary, can_be_promoted, majority, replication_groups};
pub use self::peer_commands::{PeerCommand, PeerTask};
