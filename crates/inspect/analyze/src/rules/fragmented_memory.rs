//! Detects a resident set much larger than the data, unless active defragmentation is already on.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::ACTIVEDEFRAG;
use cachewright_servers::value::format_bytes;

use super::{MB, rule};
use crate::MeasuredNode;

rule!("fragmented-memory", group: Tuning, level: Info, category: "memory");

/// Resident memory divided by used memory. Some allocator overhead is normal.
const MIN_RATIO: f64 = 1.5;
/// The default of `active-defrag-ignore-bytes`. Nearly empty servers always have a high ratio.
const MIN_WASTED_BYTES: f64 = 100.0 * MB;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let resident = node.info_number("used_memory_rss")?;
    let used = node.info_number("used_memory")?;
    if resident < MIN_RATIO * used
        || resident - used < MIN_WASTED_BYTES
        || node.config().and_then(|config| config.boolean(ACTIVEDEFRAG)) == Some(true)
    {
        return None;
    }
    let title = format!(
        "memory is fragmented: the process uses {} of RAM for {} of data",
        format_bytes(resident),
        format_bytes(used)
    );
    // INFO does not show whether a build supports defragmentation, and one that does not fails to start with it.
    let help = "try `CONFIG SET activedefrag yes`; only if the server accepts it, make it permanent";
    Some(node.diagnostic_at_setting(RULE, ACTIVEDEFRAG, title).suggest(help, ACTIVEDEFRAG, true))
}
