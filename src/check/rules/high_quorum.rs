//! The rule `high-quorum`.

use crate::check::failover::{FEWEST_SENTINELS, declared, listed_at, majority, watched};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, counted};
use crate::model::Model;

rule!("high-quorum", group: Topology, level: Warning, enabled: ByDefault, needs: Topology);

fn check(model: &Model, findings: &mut Diagnostics) {
    for (deployment, watch, set) in watched(model) {
        let sentinels = declared(set);
        let most = majority(sentinels);
        let Ok(quorum) = usize::try_from(watch.quorum.value) else { continue };
        if sentinels < FEWEST_SENTINELS || quorum <= most || quorum > sentinels {
            continue;
        }
        // `does-not-survive` already reports the failure that leaves too few sentinels.
        if super::does_not_survive::fails(model, deployment) {
            continue;
        }
        let name = &deployment.name.value;
        let title = if quorum == sentinels {
            format!("`{name}` fails over only while all {sentinels} sentinels are up: the quorum is {quorum}")
        } else {
            format!(
                "`{name}` fails over only while {quorum} of {sentinels} sentinels are up: the quorum is {quorum}"
            )
        };
        let may_fail = sentinels - most;
        findings.push(
            Diagnostic::new(RULE, watch.quorum.span, title)
                .related(listed_at(set), "the sentinels")
                .help(format!(
                    "write `{most}`, a majority: then {} may be down",
                    counted(may_fail, "sentinel")
                ))
                .note("there can only be one majority, so more votes do not make a failover safer")
                .guess(watch.quorum.span, most.to_string())
                .of(name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn of(quorum: i64, more: &str) -> Vec<&'static str> {
        let spec = &super::RULE.passing().spec;
        rule_names(&spec.replace("quorum = 2 }", &format!("quorum = {quorum} }}{more}")))
    }

    #[test]
    fn only_reachable_quorums_above_a_majority_are_reported() {
        assert_eq!(of(2, ""), [""; 0]);
        assert_eq!(of(3, ""), ["high-quorum"]);
        assert_eq!(of(4, ""), ["impossible-quorum"]);
    }

    #[test]
    fn does_not_survive_takes_precedence() {
        assert_eq!(of(3, "\nsurvives = \"host\""), ["does-not-survive"]);
        assert_eq!(of(3, "\nsurvives = \"nothing\""), ["high-quorum"]);
    }
}
