//! Detects an even number of sentinels, which tolerates no more failures than one fewer.

use cachewright_diagnostic::{Diagnostic, Diagnostics, pluralize};
use cachewright_model::Model;

use crate::failover::{MIN_SENTINELS, majority, monitored_deployments, sentinel_count, sentinel_hosts_span};
use crate::rule;

rule!("even-sentinels", group: Opinion, level: Warning, enabled: OptIn, needs: Roles);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (deployment, _, set) in monitored_deployments(model) {
        let sentinels = sentinel_count(set);
        if sentinels < MIN_SENTINELS || sentinels % 2 == 1 {
            continue;
        }
        let may_fail = sentinels - majority(sentinels);
        let title = format!(
            "only {may_fail} of the {sentinels} sentinels of `{}` may fail, which is no more than with {} sentinels",
            set.name.value,
            sentinels - 1
        );
        diagnostics.push(
            Diagnostic::new(RULE, sentinel_hosts_span(set), title)
                .help(format!(
                    "remove one, or add one so that {} may fail",
                    pluralize(may_fail + 1, "sentinel")
                ))
                .note(format!("a failover needs {} of {sentinels} votes", majority(sentinels)))
                .owned_by(&deployment.name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn two_are_reported_as_too_few() {
        let spec = &Example::failing(super::RULE).spec;
        let two =
            spec.replace("\"cache-a\", \"cache-b\", \"cache-c\", \"cache-d\"", "\"cache-a\", \"cache-d\"");
        let two = two.replace("quorum = 3", "quorum = 2");
        assert_eq!(rule_names(&two), ["few-sentinels"]);
    }
}
