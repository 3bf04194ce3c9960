//! Detects a replica that could not apply commands from its primary.

use cachewright_diagnostic::{Diagnostic, pluralize};

use super::rule;
use crate::MeasuredNode;

rule!("writes-dropped", group: Health, level: Warning, category: "replication");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let count = node.observed()?.counters.integer("unexpected_error_replies").filter(|count| *count > 0)?;
    if !node.is_replica() {
        return None;
    }
    let commands = pluralize(usize::try_from(count).ok()?, "command");
    let title = format!(
        "this replica could not apply {commands} from its primary since it started, so its data may differ from the primary's"
    );
    let help = "do not fail over to this replica. Its log names the commands after `== CRITICAL ==`. Give it the same version, \
                modules and `rename-command` lines as the primary, then let it do a full sync. \
                After that, `CONFIG RESETSTAT` clears the counter";
    Some(node.diagnostic(RULE, title).help(help))
}
