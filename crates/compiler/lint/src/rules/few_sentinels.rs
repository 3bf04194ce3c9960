//! Detects fewer than three sentinels, which cannot fail over while one of them is down.

use crate::fault_tolerance::{
    FaultTolerance, MIN_SENTINELS, fault_tolerance, monitored_deployments, sentinel_count,
    sentinel_hosts_span,
};
use crate::{Context, checks, rule};

rule!("few-sentinels", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for (set, monitor, sentinel_set) in monitored_deployments(cx.fleet) {
        let sentinels = sentinel_count(sentinel_set);
        let is_intended = fault_tolerance(set) == FaultTolerance::Nothing;
        if !(1..MIN_SENTINELS).contains(&sentinels) || is_intended {
            continue;
        }
        let already_reported = !super::impossible_quorum::is_quorum_reachable(monitor, sentinel_set)
            || super::does_not_survive::is_violated(cx, set);
        if already_reported {
            continue;
        }
        let name = &set.name.value;
        let (title, note) = if sentinels == 1 {
            (
                format!("`{name}` has one sentinel: while it is down, nothing fails over"),
                "clients that ask it for the primary get no answer either",
            )
        } else {
            (
                format!("`{name}` has two sentinels: while either is down, nothing fails over"),
                "a failover needs a majority of all sentinels, and with two that is both",
            )
        };
        let diagnostic = cx.finding(sentinel_hosts_span(sentinel_set), title).note(note).owned_by(name);
        cx.report(
            diagnostic
                .help_for_spec("add hosts here: with three sentinels on three hosts, any one may fail")
                .help_for_spec("or write `survives = \"nothing\"` in the deployment if this is intended")
                .help_for_files("run three sentinels, so that any one may fail"),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_sentinels(hosts: &str, quorum: i64, rest: &str) -> Vec<&'static str> {
        let spec = &Example::passing(super::RULE).spec;
        let spec = spec.replace("hosts = [\"cache-a\", \"cache-b\", \"cache-c\"]", hosts);
        rule_names(&spec.replace("quorum = 2 }", &format!("quorum = {quorum} }}{rest}")))
    }

    const ONE: &str = "hosts = [\"cache-b\"]";
    const TWO: &str = "hosts = [\"cache-b\", \"cache-c\"]";

    #[test]
    fn one_and_two_are_too_few() {
        assert_eq!(check_sentinels(ONE, 1, ""), ["few-sentinels"]);
        assert_eq!(check_sentinels(TWO, 1, ""), ["few-sentinels"]);
        assert_eq!(check_sentinels(TWO, 2, ""), ["few-sentinels"]);
        assert_eq!(check_sentinels(TWO, 3, ""), ["impossible-quorum"]);
        assert_eq!(check_sentinels(ONE, 1, "\nsurvives = \"nothing\""), [""; 0]);
        assert_eq!(check_sentinels(ONE, 1, "\nsurvives = 3"), ["wrong-type"]);
    }

    #[test]
    fn does_not_survive_takes_precedence() {
        assert_eq!(check_sentinels(TWO, 2, "\nsurvives = \"host\""), ["does-not-survive"]);
        // This one survives the failure of any host, but still has only one sentinel.
        let separate_host = "hosts = [\"cache-d\"]";
        let spec = Example::passing(super::RULE)
            .spec
            .replace("hosts = [\"cache-a\", \"cache-b\", \"cache-c\"]", separate_host);
        let spec = spec.replace("[hosts]", "[hosts]\ncache-d = { address = \"10.0.4.11\", zone = \"d\" }");
        let spec = spec.replace("quorum = 2 }", "quorum = 1 }\nsurvives = \"host\"");
        assert_eq!(rule_names(&spec), ["few-sentinels"]);
    }
}
