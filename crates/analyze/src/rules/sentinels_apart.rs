//! Detects sentinels that all run, but do not all know each other.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("sentinels-apart", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    node.monitors().find_map(|(name, monitored)| {
        let known = monitored.other_sentinels?;
        // Two sets can use the same name for different primaries.
        let others =
            set.sentinels_that_agree_with(node, name).checked_sub(1).filter(|others| known < *others)?;
        let title = format!(
            "it knows only {known} of the {others} other sentinels of `{name}`, so a failover may fail"
        );
        let help = "two may share an ID: compare `sentinel myid` in their files; \
                    or their user on the servers lacks the channel `__sentinel__:hello`";
        Some(node.diagnostic(RULE, title).help(help))
    })
}
