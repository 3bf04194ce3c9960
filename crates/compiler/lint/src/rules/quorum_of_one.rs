//! Detects a Sentinel quorum of 1, with which one sentinel's network problem fails over a healthy primary.

use cachewright_diagnostic::pluralize;
use cachewright_model::failover::majority;

use crate::fault_tolerance::{MIN_SENTINELS, monitored_deployments, sentinel_count, sentinel_hosts_span};
use crate::{Context, checks, rule};

rule!("quorum-of-one", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for (set, monitor, sentinel_set) in monitored_deployments(cx.fleet) {
        let sentinels = sentinel_count(sentinel_set);
        // `few-sentinels` reports sentinel sets with fewer than three members.
        if monitor.quorum.value != 1 || sentinels < MIN_SENTINELS {
            continue;
        }
        let name = &set.name.value;
        let recommended = majority(sentinels);
        let title = format!("a single sentinel can replace a healthy primary of `{name}`: the quorum is 1");
        cx.report(
            cx.finding(monitor.quorum.span, title)
                .related(sentinel_hosts_span(sentinel_set), pluralize(sentinels, "sentinel"))
                .help(format!("write `{recommended}`, a majority"))
                .note("the others vote for the failover even if they can reach the primary; seen on Redis 6.0, 7.0 and Valkey 9.1")
                .unsafe_fix(monitor.quorum.span, recommended.to_string())
                .owned_by(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn with_three_or_more_sentinels_one_is_too_few() {
        let spec = &Example::failing(super::RULE).spec;
        let check = |hosts: &str| {
            rule_names(&spec.replacen("hosts = [\"cache-a\", \"cache-b\", \"cache-c\"]", hosts, 1))
        };
        assert_eq!(check("hosts = [\"cache-a\", \"cache-b\"]"), ["few-sentinels"]);
        assert_eq!(rule_names(&spec.replace("quorum = 1", "quorum = 2")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("quorum = 1", "quorum = \"1\"")), ["wrong-type"]);
    }
}
