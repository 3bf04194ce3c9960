//! Detects a quorum below the majority, with which a minority of sentinels can start a failover.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::failover::{majority, monitored_deployments, sentinel_count, sentinel_hosts_span};
use crate::rule;

rule!("low-quorum", group: Opinion, level: Warning, enabled: OptIn, needs: Roles);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (deployment, monitor, sentinel_set) in monitored_deployments(model) {
        let sentinels = sentinel_count(sentinel_set);
        let suggested = majority(sentinels);
        let is_below_majority =
            usize::try_from(monitor.quorum.value).is_ok_and(|quorum| (2..suggested).contains(&quorum));
        if !is_below_majority {
            continue;
        }
        let name = &deployment.name.value;
        let quorum = monitor.quorum.value;
        let title = format!("{quorum} of {sentinels} sentinels can replace a healthy primary of `{name}`");
        diagnostics.push(
            Diagnostic::new(RULE, monitor.quorum.span, title)
                .related(sentinel_hosts_span(sentinel_set), "the sentinels")
                .help(format!("write `{suggested}`, a majority"))
                .note("the others vote for a failover whether or not they can reach the primary")
                .unsafe_fix(monitor.quorum.span, suggested.to_string())
                .owned_by(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn quorums_from_two_up_to_the_majority_are_reported() {
        let spec = &Example::failing(super::RULE).spec;
        let check_quorum =
            |quorum: i64| rule_names(&spec.replace("quorum = 2", &format!("quorum = {quorum}")));
        assert_eq!(check_quorum(1), ["quorum-of-one"]);
        assert_eq!(check_quorum(2), ["low-quorum"]);
        assert_eq!(check_quorum(3), [""; 0]);
    }

    #[test]
    fn it_is_off_by_default() {
        let spec = &Example::failing(super::RULE).spec;
        let (spec, _) = spec.split_once("\n[lints]").unwrap();
        assert_eq!(rule_names(spec), [""; 0]);
    }
}
