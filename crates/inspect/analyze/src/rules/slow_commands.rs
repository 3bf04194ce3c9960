//! Detects slow commands in `INFO commandstats`, and reports the one with the most total time.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::CommandStats;

use super::rule;
use crate::MeasuredNode;

rule!("slow-commands", group: Tuning, level: Info, category: "performance");

/// Ignores one-off commands.
const MIN_CALLS: u64 = 5;
/// The default of `slowlog-log-slower-than`.
const SLOW_MICROSECONDS: f64 = 10_000.0;
/// Operators and replicas send these, not applications.
const ADMIN_COMMANDS: [&str; 9] =
    ["bgrewriteaof", "bgsave", "cluster", "config", "info", "migrate", "psync", "save", "sync"];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let (name, stats) = node
        .observed()?
        .counters
        .commands
        .iter()
        .filter(|(name, stats)| is_slow(stats) && !is_admin_command(name))
        .max_by_key(|(_, stats)| stats.microseconds)?;
    let help = match name.as_str() {
        "keys" => "use SCAN instead",
        "del" => "use UNLINK instead",
        _ => "`SLOWLOG GET` shows the slow calls; split them into smaller ones",
    };
    let title = format!(
        "{} blocks all clients for {:.0} ms on average ({} calls)",
        name.to_uppercase(),
        average_microseconds(stats) / 1000.0,
        stats.calls
    );
    Some(node.diagnostic(RULE, title).help(help))
}

fn is_slow(stats: &CommandStats) -> bool {
    stats.calls >= MIN_CALLS && average_microseconds(stats) >= SLOW_MICROSECONDS
}

fn average_microseconds(stats: &CommandStats) -> f64 {
    stats.microseconds as f64 / stats.calls as f64
}

/// `name` can include a subcommand, as in `config|get`.
fn is_admin_command(name: &str) -> bool {
    name.split('|').next().is_some_and(|command| ADMIN_COMMANDS.contains(&command))
}
