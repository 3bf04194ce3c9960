//! The risk of steps that leave a primary with fewer replicas than its `min-replicas-to-write`, if only for a moment.
//! Its clients then get `NOREPLICAS`.

use cachewright_change::Risk;

use crate::group::{Group, Member};
use crate::step::Warning;

const REASON: &str =
    "with `min-replicas-to-write`, the primary refuses writes until enough replicas are connected again";

pub(crate) const DROPS_GUARD: &str = "too few replicas are left for `min-replicas-to-write`, so this sets it to 0, and \
                                      the new primary takes writes without a copy. `drift` reports that, until you \
                                      run `apply` with the other servers back";

impl Member {
    /// The risk of a step during which this server is a primary with only `count` replicas.
    pub(crate) fn risk_with_replicas(&self, count: usize) -> Option<Warning> {
        (count < self.min_replicas as usize).then(|| Warning::new(Risk::Downtime, REASON))
    }
}

impl Group {
    /// Whether a replica whose primary is down would have too few replicas of its own after its promotion.
    pub fn would_refuse_writes(&self, replica: &Member) -> bool {
        let in_same_shard = |other: &&Member| !self.is_cluster() || other.primary() == replica.primary();
        let others = self.running().filter(|other| other.name != replica.name).filter(in_same_shard);
        replica.risk_with_replicas(others.count()).is_some()
    }

    /// The risk of a step that makes all replicas connect again.
    pub(crate) fn risk_of_reconnecting(&self) -> Option<Warning> {
        self.running().filter(|member| member.is_primary()).find_map(|primary| primary.risk_with_replicas(0))
    }
}
