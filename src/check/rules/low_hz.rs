//! The rule `low-hz`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("low-hz", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);

const NAME: &str = "hz";
const EFFORT: &str = "active-expire-effort";
/// The longest slice that is not reported, in milliseconds: a little more than with `hz = 5`.
const LONGEST: i128 = 50;

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), slow) {
            let Some(first) = nodes.first() else { continue };
            let (Some(hz), Some(longest)) = (first.number(NAME), slice(first)) else { continue };
            let title = format!(
                "with `{NAME} = {hz}`, deleting expired keys can block all clients of {} for {longest} ms",
                whose(&nodes)
            );
            let finding = Diagnostic::new(RULE, place, title)
                .suggest_at(first.value_place(NAME), "use the default", NAME, 10)
                .note("deleting may take a quarter of each second, split into `hz` slices");
            findings.push(finding.of(&deployment.name));
        }
    }
}

/// The place of an `hz` that makes slices too long.
fn slow(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| slice(running).is_some_and(|longest| longest > LONGEST))
}

/// Milliseconds that one slice of deleting expired keys may take: 25 percent of its share of a second, and 2 more for
/// each step of effort (`activeExpireCycle` in expire.c).
fn slice(running: &Running<'_>) -> Option<i128> {
    let (hz, effort) = (running.number(NAME)?, running.number(EFFORT)?);
    (hz > 0).then(|| 10 * (25 + 2 * (effort - 1)) / hz)
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    fn with(config: &str) -> Vec<&'static str> {
        rule_names(&super::RULE.failing().spec.replace("hz = 1", config))
    }

    #[test]
    fn long_slices_are_reported() {
        assert_eq!(with("hz = 4"), ["low-hz"]);
        assert_eq!(with("hz = 5"), [""; 0]);
        assert_eq!(with("hz = 0"), ["reinterpreted-value"]);
        assert_eq!(with("hz = 5\nactive-expire-effort = 10"), ["low-hz"]);
        assert_eq!(with("hz = 10\nactive-expire-effort = 10"), [""; 0]);
    }

    #[test]
    fn the_title_says_how_long() {
        let found = diagnose(&super::RULE.failing().spec);
        assert!(found[0].title.ends_with("for 250 ms"), "{}", found[0].title);
    }
}
