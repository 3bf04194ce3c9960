//! The rule `failed-snapshot-stops-cache`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};
use crate::spec::Purpose;

rule!("failed-snapshot-stops-cache", group: Durability, level: Warning, enabled: ByDefault, needs: Spec);

const NAME: &str = "stop-writes-on-bgsave-error";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let Some(purpose) = deployment.spec.purpose.filter(|purpose| purpose.value == Purpose::Cache) else {
            continue;
        };
        for (place, nodes) in
            faults(Servers::of_deployment(deployment), |running| stops(running, purpose.span))
        {
            let by_default = nodes.iter().all(|running| running.place("save").is_none());
            let title = format!("a failed snapshot stops writes to {}, which is only a cache", whose(&nodes));
            let mut finding = Diagnostic::new(RULE, place, title)
                .help(format!("write `{NAME} = false`, or `save = []` if it may start empty"))
                .note("after a full disk or a refused fork, every write fails with \"MISCONF …\"");
            if place != purpose.span {
                finding = finding.related(purpose.span, "declared as a cache here");
            }
            if by_default {
                finding = finding.note("`save` is `[\"3600 1\", \"300 100\", \"60 10000\"]` by default");
            }
            findings.push(finding.of(&deployment.name));
        }
    }
}

/// Where the save points are set, if the server stops writes by default. Setting that in the spec is deliberate.
fn stops(running: &Running<'_>, purpose: Span) -> Option<Span> {
    let saves = running.save_points().is_some_and(|points| !points.is_empty());
    let stops = running.setting(NAME).is_none() && running.is(NAME, true);
    (saves && stops).then(|| running.place("save").unwrap_or(purpose))
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn only_the_default_is_reported() {
        let with = |config: &str| {
            let config = format!("[redis.pages.config]\n{config}");
            rule_names(&super::RULE.failing().spec.replace("[redis.pages.config]", &config))
        };
        assert_eq!(with("save = [\"60 1\"]"), ["failed-snapshot-stops-cache"]);
        assert_eq!(with("stop-writes-on-bgsave-error = true"), [""; 0]);
        assert_eq!(with("save = []"), [""; 0]);
    }

    #[test]
    fn redis_6_0_saves_nothing_by_default() {
        let spec = super::RULE.failing().spec.replace("version = \"7.2\"", "version = \"6.0\"");
        assert_eq!(rule_names(&spec), [""; 0]);
    }
}
