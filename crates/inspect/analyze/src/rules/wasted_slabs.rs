//! Detects memcached memory that is lost to chunk rounding, or stuck in slab classes that do not need it.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::SlabClass;
use cachewright_servers::names::{SLAB_AUTOMOVE, SLAB_GROWTH_FACTOR};
use cachewright_servers::value::format_bytes;

use super::rule;
use crate::MeasuredNode;

rule!("wasted-slabs", group: Tuning, level: Info, category: "memory");

/// Fraction of the memory limit. The default growth factor of 1.25 wastes about a tenth.
const MIN_WASTED_FRACTION: f64 = 0.15;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let mut used = 0.0;
    let mut free = 0.0;
    for class in &node.observed()?.counters.slab_classes {
        used += class.chunk_bytes as f64 * class.used_chunks as f64;
        free += class.chunk_bytes as f64 * class.free_chunks as f64;
    }

    // `bytes` is the size of the items themselves. The rest of their chunks is wasted.
    let rounding = used - node.info_number("bytes")?;
    let threshold = MIN_WASTED_FRACTION * node.info_number("limit_maxbytes")?;
    if rounding >= threshold {
        let title = format!(
            "{} of memory are wasted because items are smaller than the slab chunks that hold them",
            format_bytes(rounding)
        );
        return Some(node.diagnostic_at_setting(RULE, SLAB_GROWTH_FACTOR, title).suggest(
            "use finer chunk sizes from the next restart, which empties the cache",
            SLAB_GROWTH_FACTOR,
            "1.15",
        ));
    }

    if node.rate_per_second("evictions")? <= 0.0 {
        return None;
    }
    let title = if free >= threshold {
        format!("memcached evicts items while {} are free in slabs for other item sizes", format_bytes(free))
    } else {
        let (class, bytes) = stuck_class(node).filter(|(_, bytes)| *bytes >= threshold)?;
        format!(
            "memcached evicts items while {} are stuck in the slab class for items of up to {}, which no client has used meanwhile",
            format_bytes(bytes),
            format_bytes(class.chunk_bytes as f64)
        )
    };
    Some(node.diagnostic_at_setting(RULE, SLAB_AUTOMOVE, title).suggest(
        "if this lasts, let memcached move pages between slabs",
        SLAB_AUTOMOVE,
        1,
    ))
}

/// The largest class that had no reads or writes between the readings, with its bytes. `None` if memcached moves pages.
fn stuck_class<'n>(node: &'n MeasuredNode<'_>) -> Option<(&'n SlabClass, f64)> {
    if node.last_reading.state.config().ok()?.in_effect(SLAB_AUTOMOVE).number() != Some(0) {
        return None;
    }
    let earlier = &node.first_reading.state.observed()?.counters.slab_classes;
    let activity = |class: &SlabClass| (class.chunk_bytes, class.hits, class.stored_writes);
    let classes = node.observed()?.counters.slab_classes.iter();
    let idle = classes.filter(|class| earlier.iter().any(|before| activity(before) == activity(class)));
    idle.map(|class| (class, class.chunk_bytes as f64 * class.used_chunks as f64))
        .max_by(|a, b| a.1.total_cmp(&b.1))
}
