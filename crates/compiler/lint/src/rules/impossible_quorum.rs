//! Detects a quorum below 1 or above the number of sentinels.

use cachewright_model::failover::majority;
use cachewright_model::{Monitor, ServerSet, Topology};

use crate::fault_tolerance::{sentinel_count, sentinel_hosts_span};
use crate::{Context, checks, rule};

rule!("impossible-quorum", group: Topology, level: Error, enabled: Always, needs: Roles);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Topology::Sentinel { monitor, .. } = &set.topology else { return };
    let Some(sentinel_set) = cx.fleet.sentinel_set(&monitor.sentinel_set) else {
        return;
    };
    let sentinels = sentinel_count(sentinel_set);
    // A spec lists all sentinels, even if the host of one is undefined.
    let is_count_known = sentinel_set.all_nodes_resolved || sentinel_set.listed_hosts.is_some();
    if !is_count_known || is_quorum_reachable(monitor, sentinel_set) {
        return;
    }
    let name = &set.name.value;
    let quorum = monitor.quorum.value;
    let diagnostic = if quorum < 1 {
        let title = format!("the quorum of `{name}` is {quorum}, but must be 1 or greater");
        cx.finding(monitor.quorum.span, title)
            .note("Sentinel does not start with it (\"Quorum must be 1 or greater\")")
    } else {
        // Sentinels that are declared one by one have no common name.
        let is_named = !sentinel_set.nodes.iter().any(|node| cx.fleet.peers.declares(node));
        let subject = if is_named { format!("`{}`", sentinel_set.name.value) } else { "it".to_owned() };
        let title = format!(
            "{quorum} sentinels must agree that the primary of `{name}` is down, but {subject} only has {sentinels}"
        );
        cx.finding(monitor.quorum.span, title)
            .related(sentinel_hosts_span(sentinel_set), "the sentinels")
            .note("no failover would ever start")
    };
    let help = format!("write {}, a majority", majority(sentinels));
    cx.report(diagnostic.help(help));
}

/// Whether the quorum is at least 1, and no more than the number of sentinels in the sentinel set.
pub(super) fn is_quorum_reachable(monitor: &Monitor, sentinel_set: &ServerSet) -> bool {
    usize::try_from(monitor.quorum.value)
        .is_ok_and(|quorum| (1..=sentinel_count(sentinel_set)).contains(&quorum))
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn quorums_from_one_to_all_are_possible() {
        for (quorum, expected) in [
            (-1, "impossible-quorum"),
            (0, "impossible-quorum"),
            (1, "quorum-of-one"),
            (3, "high-quorum"),
            (4, "impossible-quorum"),
        ] {
            let rules = rule_names(
                &Example::passing(super::RULE).spec.replace("quorum = 2", &format!("quorum = {quorum}")),
            );
            assert_eq!(rules, [expected], "{quorum}");
        }
    }
}
