//! Detects a key that gets a large share of the traffic, from HOTKEYS or from sampled LFU counters.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;
use crate::node::commands_processed;

rule!("hot-keys", group: Tuning, level: Info, category: "keys");

/// The minimum number of commands between the readings. On a nearly idle server, any key has a large share of CPU time.
const MIN_COMMANDS: f64 = 100.0;
const HOT_CPU_SHARE: f64 = 0.2;
/// About 50,000 recent reads with the default `lfu-log-factor`.
const HOT_LFU_COUNTER: f64 = 100.0;
/// A hot key's LFU counter must be at least this multiple of the median, which excludes servers where all keys are
/// busy.
const HOT_MEDIAN_MULTIPLE: f64 = 4.0;

const HELP: &str = "cache this key briefly in the application, or read it from replicas";

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    check_cpu_share(node).or_else(|| check_lfu_counters(node))
}

fn check_cpu_share(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if node.counter_delta(commands_processed)? < MIN_COMMANDS {
        return None;
    }
    let (name, share) = node.hot_keys.iter().flatten().find(|(_, share)| *share >= HOT_CPU_SHARE)?;
    let title =
        format!("commands on the key `{name}` take {:.0}% of the CPU time of all commands", 100.0 * share);
    Some(node.diagnostic(RULE, title).help(HELP))
}

fn check_lfu_counters(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    // Under any other policy, the samples have idle times instead of access counters.
    if !node.eviction_policy().ends_with("lfu") {
        return None;
    }
    let mut keys: Vec<_> = node.sampled_keys().iter().collect();
    keys.sort_by(|a, b| a.idle_time_or_frequency.total_cmp(&b.idle_time_or_frequency));
    let hottest = keys.last()?;
    let counter = hottest.idle_time_or_frequency;
    let median = keys[(keys.len() - 1) / 2].idle_time_or_frequency;
    if counter < (HOT_MEDIAN_MULTIPLE * median).max(HOT_LFU_COUNTER) {
        return None;
    }
    let title = format!(
        "the key `{}` is used far more than other keys: its LFU counter is {counter}, and the median is {median}",
        hottest.display_name()
    );
    Some(node.diagnostic(RULE, title).help(HELP))
}
