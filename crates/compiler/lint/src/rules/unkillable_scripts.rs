//! Detects a `busy-reply-threshold` (`lua-time-limit` before 7.0) of 0, with which a script cannot be killed.

use cachewright_servers::names::BUSY_REPLY_THRESHOLD;

use crate::threshold::{Condition, Threshold};
use crate::{Context, checks, rule};

rule!("unkillable-scripts", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    Threshold {
        setting: BUSY_REPLY_THRESHOLD,
        fails_if: Condition::Equals(0),
        title: |servers, _| format!("a runaway script on {servers} cannot be stopped"),
        help: "use the default",
        suggested_value: 5000.into(),
        note: Some("with 0, the server answers nothing while a script runs, not even SCRIPT KILL"),
    }
    .check(cx);
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn the_old_name_counts_too() {
        let spec = Example::failing(super::RULE).spec.replace("busy-reply-threshold", "lua-time-limit");
        assert_eq!(rule_names(&spec.replace("\"7.2\"", "\"6.2\"")), ["unkillable-scripts"]);
        assert_eq!(rule_names(&spec), ["renamed-directive", "unkillable-scripts"]);
    }
}
