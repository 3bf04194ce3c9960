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
    (bytes >= MIN_BYTES.max(MIN_FRACTION * usage.used_memory)).then(|| {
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
            "the sample does not explain {} of {}: {cause}",
            format_bytes(bytes),
            format_bytes(usage.used_memory)
        );
        node.diagnostic(RULE, title).help("run again with `--full`, which reads the size of every key")
    })
}

/// The largest keys in lines such as `db0_distrib_lists_items:2=10,512K=1` (Redis 8.0), if they are big.
fn largest_class(node: &MeasuredNode<'_>) -> Option<String> {
    let classes = node.info_fields().filter_map(|(name, line)| {
        let (key_type, unit) = name.split_once("_distrib_")?.1.split_once('_')?;
        let (size, count) = line.rsplit(',').next()?.split_once('=')?;
        let power = ['K', 'M', 'G'].iter().position(|suffix| size.ends_with(*suffix))?;
        let number = size[..size.len() - 1].parse::<u32>().map(u64::from).ok()? << (10 * power);
        // In KB, if an element has 64 bytes.
        let (weight, unit) = if unit == "items" { (64 * number, "elements") } else { (number, "bytes") };
        let key_type = if count == "1" {
            key_type.trim_end_matches('s').replace("hashe", "hash")
        } else {
            key_type.to_owned()
        };
        (weight >= 1024).then(|| (weight, format!("{count} {key_type} with {size} {unit} or more")))
    });
    classes.max().map(|(_, text)| text)
}
