//! Detects sentinels that all run, but do not all know each other, or do not all monitor the same primaries.

use cachewright_diagnostic::{Diagnostic, Help};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("incomplete-sentinel-set", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    check_monitored(node, set).or_else(|| check_known_sentinels(node, set))
}

/// Detects a sentinel that has stopped monitoring a primary. It still answers pings, so its peers and `SENTINEL
/// CKQUORUM` still count on its vote.
fn check_monitored(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let monitored_here = node.observed()?.monitored.as_ref()?.as_ref().ok()?;
    // A primary that this sentinel does not monitor, although another sentinel lists it as a voter for that primary.
    let expected = set.nodes.iter().find_map(|other| {
        other.monitors().find(|(name, monitored)| {
            !monitored_here.contains_key(*name)
                && monitored.sentinels().any(|peer| set.refers_to(other, peer, node))
        })
    });
    let title = match expected {
        Some((name, _)) => {
            format!("this sentinel does not monitor `{name}`, but other sentinels count on its vote")
        }
        // A spec may have sentinels that nothing uses yet.
        None if monitored_here.is_empty() && node.spec_node.is_none() => {
            "this sentinel does not monitor any primary".to_owned()
        }
        None => return None,
    };
    let help = match node.spec_node {
        Some(_) => node.help_to_apply("make the sentinel monitor the primaries in the spec"),
        None => Help::from(
            "add the primary with `SENTINEL MONITOR`. If this sentinel is no longer needed, see `cachewright explain peer-down`",
        ),
    };
    Some(node.diagnostic(RULE, title).help(help))
}

fn check_known_sentinels(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    node.monitors().find_map(|(name, monitored)| {
        let known = monitored.other_sentinels?;
        // Two sets can use the same name for different primaries.
let others = set.sentinels_that_agree_with(node, name).checked_sub(1)?;
if known >= others {
 return None;
}
        let title = format!(
            "this sentinel knows only {known} of the {others} other sentinels of `{name}`, so it counts the votes of a failover wrongly"
        );
        let help = "check whether two sentinels have the same `sentinel myid` in their config files, \
                    and whether the sentinels' ACL user on the servers may use the channel `__sentinel__:hello`";
        Some(node.diagnostic(RULE, title).help(help))
    })
}
