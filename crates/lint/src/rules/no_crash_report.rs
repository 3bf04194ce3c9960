//! Detects servers that log nothing when they crash.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::Model;

use crate::rule;
use crate::threshold::{Condition, Threshold};

rule!("no-crash-report", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: "crash-log-enabled",
        fails_if: Condition::Off,
        title: |servers, _| format!("{servers} writes no report when it crashes"),
        help: "use the default",
        suggested_value: true.into(),
        note: None,
    }
    .check(model, diagnostics);
}
