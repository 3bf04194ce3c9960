//! Detects memory that the sampled keys and the server's own needs do not account for.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::value::format_bytes;

use super::{MB, rule};
use crate::MeasuredNode;

rule!("unexplained-memory", group: Tuning, level: Warning, category: "memory");

/// `MEMORY USAGE` is an estimate, and leaves out up to a fifth for small keys.
const MIN_FRACTION: f64 = 0.3;
const MIN_BYTES: f64 = 16.0 * MB;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let usage = node.key_usage.as_ref().filter(|usage| usage.is_sample)?;
    let bytes = usage.unexplained();
    if bytes < MIN_BYTES.max(MIN_FRACTION * usage.used_memory) {
        return None;
    }
    let cause = match largest_class(node) {
        Some(class) => format!("INFO keysizes shows {class}"),
        None if usage.keys_in_other_databases > 0.0 => {
            format!(
                "it may be in a few big keys, or in the {} keys outside database 0",
                usage.keys_in_other_databases
            )
        }
        None => "it is probably in a few big keys".to_owned(),
    };
    let title = format!(
        "the sampled keys do not account for {} of the {} in use: {cause}",
        format_bytes(bytes),
        format_bytes(usage.used_memory)
    );
    Some(node.diagnostic(RULE, title).help("run again with `--full`, which reads the size of every key"))
}

/// Describes the largest keys in `INFO keysizes` (Redis 8.0) if they are big: `1 list with 32K elements or more`.
fn largest_class(node: &MeasuredNode<'_>) -> Option<String> {
    // For collections, the server only reports the number of elements, so their size is a rough guess.
    const BYTES_PER_ELEMENT: u64 = 64;
    const MIN_KEY_BYTES: u64 = 1 << 20;
    let classes = node.observed()?.counters.largest_keys.iter().map(|keys| {
        let factor = if keys.counts_elements { BYTES_PER_ELEMENT } else { 1 };
        (keys.min_size.saturating_mul(factor), keys)
    });
    let (_, keys) = classes.filter(|(bytes, _)| *bytes >= MIN_KEY_BYTES).max_by_key(|(bytes, _)| *bytes)?;

    // The server names types in the plural: `lists`, `hashes`.
    let key_type = if keys.count == 1 {
        keys.key_type.trim_end_matches('s').replace("hashe", "hash")
    } else {
        keys.key_type.clone()
    };
    let (shift, suffix) = [(30_u32, "G"), (20, "M")]
        .into_iter()
        .find(|(shift, _)| keys.min_size >> shift > 0)
        .unwrap_or((10, "K"));
    let unit = if keys.counts_elements { "elements" } else { "bytes" };
    Some(format!("{} {key_type} with {}{suffix} {unit} or more", keys.count, keys.min_size >> shift))
}
