//! Detects a quorum above the majority of sentinels, which tolerates fewer failures and is no safer.

use cachewright_diagnostic::pluralize;
use cachewright_model::failover::majority;

use crate::fault_tolerance::{MIN_SENTINELS, monitored_deployments, sentinel_count, sentinel_hosts_span};
use crate::{Context, checks, rule};

rule!("high-quorum", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for (set, monitor, sentinel_set) in monitored_deployments(cx.fleet) {
        let sentinels = sentinel_count(sentinel_set);
        let suggested = majority(sentinels);
        let Ok(quorum) = usize::try_from(monitor.quorum.value) else { continue };
        if sentinels < MIN_SENTINELS || quorum <= suggested || quorum > sentinels {
            continue;
        }
        // `does-not-survive` already reports the failure that leaves too few sentinels.
        if super::does_not_survive::is_violated(cx, set) {
            continue;
        }
        let name = &set.name.value;
        let title = if quorum == sentinels {
            format!("`{name}` fails over only while all {sentinels} sentinels are up: the quorum is {quorum}")
        } else {
            format!(
                "`{name}` fails over only while {quorum} of {sentinels} sentinels are up: the quorum is {quorum}"
            )
        };
        let may_fail = sentinels - suggested;
        cx.report(
            cx.finding(monitor.quorum.span, title)
                .related(sentinel_hosts_span(sentinel_set), "the sentinels")
                .help(format!(
                    "write `{suggested}`, a majority: then {} may be down",
                    pluralize(may_fail, "sentinel")
                ))
                .note("there can only be one majority, so more votes do not make a failover safer")
                .unsafe_fix(monitor.quorum.span, suggested.to_string())
                .owned_by(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_quorum(quorum: i64, rest: &str) -> Vec<&'static str> {
        let spec = &Example::passing(super::RULE).spec;
        rule_names(&spec.replace("quorum = 2 }", &format!("quorum = {quorum} }}{rest}")))
    }

    #[test]
    fn does_not_survive_takes_precedence() {
        assert_eq!(check_quorum(3, "\nsurvives = \"host\""), ["does-not-survive"]);
        assert_eq!(check_quorum(3, "\nsurvives = \"nothing\""), ["high-quorum"]);
    }
}
