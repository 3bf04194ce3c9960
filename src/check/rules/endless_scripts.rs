//! The rule `endless-scripts`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("endless-scripts", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);

/// `lua-time-limit` before 7.0.
const NAME: &str = "busy-reply-threshold";

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        for (place, nodes) in faults(Servers::of_deployment(deployment), endless) {
            let Some(setting) = nodes.first().and_then(|running| running.setting(NAME)) else { continue };
            let title = format!("a runaway script on {} cannot be stopped", whose(&nodes));
            let mut finding = Diagnostic::new(RULE, place, title)
                .help(format!("write `{} = 5000`, the default", setting.name))
                .note("with 0, the server answers nothing while a script runs, not even SCRIPT KILL");
            if let Some(span) = setting.value_span {
                finding = finding.guess(span, "5000");
            }
            findings.push(finding.of(&deployment.name));
        }
    }
}

fn endless(running: &Running<'_>) -> Option<Span> {
    running.place(NAME).filter(|_| running.number(NAME) == Some(0))
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn the_old_name_counts_too() {
        let spec = super::RULE.failing().spec.replace("busy-reply-threshold", "lua-time-limit");
        assert_eq!(rule_names(&spec.replace("\"7.2\"", "\"6.2\"")), ["endless-scripts"]);
        assert_eq!(rule_names(&spec), ["renamed-directive", "endless-scripts"]);
    }
}
