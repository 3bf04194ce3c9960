//! Detects servers that log nothing when they crash.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::Model;
use cachewright_servers::names::CRASH_LOG_ENABLED;

use crate::rule;
use crate::threshold::{Condition, Threshold};

rule!("no-crash-report", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: CRASH_LOG_ENABLED,
        fails_if: Condition::Off,
        title: |servers, _| format!("{servers} writes no report when it crashes"),
        help: "use the default",
        suggested_value: true.into(),
        note: None,
    }
    .check(model, diagnostics);
}
