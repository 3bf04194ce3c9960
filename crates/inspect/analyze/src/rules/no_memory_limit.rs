//! Detects a server without `maxmemory`, which grows until the kernel kills it.

use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_servers::names::MAXMEMORY;

use super::{ceil_megabytes, rule};
use crate::MeasuredNode;

rule!("no-memory-limit", group: Tuning, level: Warning, category: "configuration");

/// A save or a full sync can double the memory in use.
const SHARE_OF_MACHINE: f64 = 0.5;
/// The suggested limit is at least this multiple of the peak so far, so that it refuses no write for now.
const MIN_HEADROOM: f64 = 1.5;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    // With a policy that evicts, `unlimited-memory` reports it.
    if node.server().is_none()
        || node.info_number("maxmemory")? > 0.0
        || node.eviction_policy() != "noeviction"
    {
        return None;
    }
    let title = "this server has no `maxmemory`: if its data keeps growing, the kernel kills the process";
    let diagnostic = node.diagnostic_at_setting(RULE, MAXMEMORY, title);
    let limit = node.info_number("total_system_memory").unwrap_or(0.0) * SHARE_OF_MACHINE;
    if node.spec_node.is_some() || limit < MIN_HEADROOM * node.info_number("used_memory_peak")? {
        return Some(
            diagnostic
                .help("set a `maxmemory` that fits the host; writes then fail when the limit is reached"),
        );
    }
    let help = "set `maxmemory`, also in the config file; writes then fail when the limit is reached. The command \
                below uses half of the machine's memory: choose less if the server shares the machine or runs in a container";
    let command = node.command(&["CONFIG", "SET", MAXMEMORY, &format!("{}mb", ceil_megabytes(limit))]);
    Some(diagnostic.help(Help::with_commands(help, command)))
}
