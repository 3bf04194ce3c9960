//! Detects a memcached that evicts most items before anyone reads them.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::MEMORY_LIMIT;

use super::{ceil_megabytes, rule};
use crate::MeasuredNode;

rule!("evicted-unread", group: Tuning, level: Info, category: "memory");

/// With fewer evictions, the ratio is noise.
const MIN_EVICTIONS: f64 = 1000.0;
const MAX_UNREAD_FRACTION: f64 = 0.5;
/// The suggested limit, as a multiple of the current one.
const GROWTH: f64 = 1.5;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let evicted = node.info_number("evictions")?;
    let unread = node.info_number("evicted_unfetched")?;
    let new_limit = ceil_megabytes(GROWTH * node.info_number("limit_maxbytes")?);
    if evicted < MIN_EVICTIONS || unread <= MAX_UNREAD_FRACTION * evicted {
        return None;
    }
    let title = format!("{:.0}% of the evicted items were never read", 100.0 * unread / evicted);
    let help = "stop caching what is not read again, or add memory if the hosts have it";
    Some(node.diagnostic_at_setting(RULE, MEMORY_LIMIT, title).suggest(help, MEMORY_LIMIT, new_limit))
}
