//! The risk of steps that leave a primary with fewer replicas than its `min-replicas-to-write`, if only for a moment.
//! Its clients then get `NOREPLICAS`.

use cachewright_change::Risk;

use crate::group::{Group, Member};
use crate::step::Warning;

const REASON: &str =
    "with `min-replicas-to-write`, the primary refuses writes until enough replicas are connected again";

impl Member {
    /// The risk of a step during which this server is a primary with only `count` replicas.
    pub(crate) fn risk_with_replicas(&self, count: usize) -> Option<Warning> {
        (count < self.min_replicas as usize).then(|| Warning::new(Risk::Downtime, REASON))
    }
}

impl Group {
    /// The risk of a step that makes all replicas connect again.
    pub(crate) fn risk_of_reconnecting(&self) -> Option<Warning> {
        self.running().filter(|member| member.is_primary()).find_map(|primary| primary.risk_with_replicas(0))
    }
}
