//! Detects a primary whose peak memory use is far below `maxmemory`.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::MAXMEMORY;
use cachewright_servers::value::format_bytes;

use super::{MB, ceil_megabytes, rule};
use crate::MeasuredNode;

rule!("unused-memory", group: Tuning, level: Hint, category: "memory");

/// Long enough to include a weekly peak.
const MIN_UPTIME_DAYS: f64 = 7.0;
/// Smaller limits are not worth lowering.
const MIN_LIMIT: f64 = 1024.0 * MB;
const MAX_PEAK_FRACTION: f64 = 0.25;
/// The suggested limit, as a multiple of the peak.
const HEADROOM: f64 = 2.0;
const MIN_SUGGESTION: f64 = 256.0 * MB;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let peak = node.info_number("used_memory_peak")?;
    let days = node.info_number("uptime_in_days")?;
    let (_, limit) = node.used_and_max_memory()?;
    let is_oversized = limit >= MIN_LIMIT && peak < MAX_PEAK_FRACTION * limit;
    if !node.is_primary() || days < MIN_UPTIME_DAYS || !is_oversized {
        return None;
    }
    let title = format!(
        "in {days} days, this server has used at most {} of its `maxmemory` of {}",
        format_bytes(peak),
        format_bytes(limit)
    );
    let help = "lower the limit, unless you expect growth or another node with this setting needs more";
    Some(node.diagnostic_at_setting(RULE, MAXMEMORY, title).suggest(
        help,
        MAXMEMORY,
        format!("{}mb", ceil_megabytes((HEADROOM * peak).max(MIN_SUGGESTION))),
    ))
}
