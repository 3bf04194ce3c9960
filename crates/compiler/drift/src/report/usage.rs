//! How much of a limit is in use, by the numbers that `drift` has just read. That decides whether a lower limit or another
//! eviction policy does harm now.

use std::fmt;

use cachewright_change::running::NodeReport;
use cachewright_change::{Change, ComparedValue, Subject};
use cachewright_servers::names::{
    MAXCLIENTS, MAXMEMORY, MAXMEMORY_POLICY, MEMORY_LIMIT, REPLICA_IGNORE_MAXMEMORY,
};
use cachewright_servers::value::format_bytes;

/// From this share of a limit on, a server may reach it before someone pastes the command.
const NEAR_LIMIT_PERCENT: u64 = 90;

const MEGABYTE: u64 = 1 << 20;

pub(super) struct Usage {
    /// The name of the number in `INFO` or `stats`.
    counter: &'static str,
    used: u64,
    /// The limit after the change. 0 means none.
    limit: u64,
    is_size: bool,
}

impl Usage {
    /// The usage of the node that is closest to the limit. `None` if the change is not about a limit, or a node has not
    /// reported its numbers.
    pub(super) fn highest<'r>(
        nodes: impl Iterator<Item = &'r NodeReport<'r>>,
        change: &Change,
    ) -> Option<Self> {
        let all: Option<Vec<Usage>> = nodes.map(|node| Usage::new(node, change)).collect();
        all?.into_iter().max_by_key(|usage| (usage.is_near_limit(), usage.used))
    }

    fn new(node: &NodeReport<'_>, change: &Change) -> Option<Self> {
        let (Subject::Setting(name), ComparedValue::Setting { lines, .. }) =
            (&change.subject, &change.wanted)
        else {
            return None;
        };
        let wanted = || u64::try_from(lines.first()?.as_number()?).ok();
        let (counter, limit) = match name.as_str() {
            MAXMEMORY => ("used_memory", wanted()?),
            MAXMEMORY_POLICY | REPLICA_IGNORE_MAXMEMORY => ("used_memory", node.counters.integer(MAXMEMORY)?),
            MEMORY_LIMIT => ("bytes", wanted()?.saturating_mul(MEGABYTE)),
            MAXCLIENTS => ("connected_clients", wanted()?),
            _ => return None,
        };
        Some(Usage { counter, used: node.counters.integer(counter)?, limit, is_size: name != MAXCLIENTS })
    }

    pub(super) fn is_near_limit(&self) -> bool {
        self.limit > 0 && self.used.saturating_mul(100) >= self.limit.saturating_mul(NEAR_LIMIT_PERCENT)
    }
}

/// "`used_memory` is 1.2MB of 256MB".
impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        #[expect(clippy::cast_precision_loss, reason = "the sizes are rounded anyway")]
        let print = |number: u64| if self.is_size { format_bytes(number as f64) } else { number.to_string() };
        let [used, limit] = [self.used, self.limit].map(print);
        match self.limit {
            0 => write!(f, "`{}` is {used}, with no limit", self.counter),
            _ => write!(f, "`{}` is {used} of {limit}", self.counter),
        }
    }
}
