//! The rule `low-quorum`.

use crate::check::failover::{declared, listed_at, majority, watched};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::Model;

rule!("low-quorum", group: Opinion, level: Warning, enabled: OptIn, needs: Topology);

fn check(model: &Model, findings: &mut Diagnostics) {
    for (deployment, watch, set) in watched(model) {
        let sentinels = declared(set);
        let most = majority(sentinels);
        let low = usize::try_from(watch.quorum.value).is_ok_and(|quorum| (2..most).contains(&quorum));
        if !low {
            continue;
        }
        let (name, quorum) = (&deployment.name.value, watch.quorum.value);
        let title = format!("{quorum} of {sentinels} sentinels can replace a healthy primary of `{name}`");
        findings.push(
            Diagnostic::new(RULE, watch.quorum.span, title)
                .related(listed_at(set), "the sentinels")
                .help(format!("write `{most}`, a majority"))
                .note("the others vote for a failover whether or not they can reach the primary")
                .guess(watch.quorum.span, most.to_string())
                .of(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn quorums_from_two_up_to_the_majority_are_reported() {
        let spec = &super::RULE.failing().spec;
        let of = |quorum: i64| rule_names(&spec.replace("quorum = 2", &format!("quorum = {quorum}")));
        assert_eq!(of(1), ["quorum-of-one"]);
        assert_eq!(of(2), ["low-quorum"]);
        assert_eq!(of(3), [""; 0]);
    }

    #[test]
    fn it_is_off_by_default() {
        let spec = &super::RULE.failing().spec;
        let (spec, _) = spec.split_once("\n[lints]").unwrap();
        assert_eq!(rule_names(spec), [""; 0]);
    }
}
