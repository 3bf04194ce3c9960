//! Detects a disabled latency monitor, which is the default.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::Model;
use cachewright_servers::names::LATENCY_MONITOR_THRESHOLD;

use crate::rule;
use crate::threshold::{Condition, Threshold};

rule!("no-latency-monitor", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: LATENCY_MONITOR_THRESHOLD,
        fails_if: Condition::Equals(0),
        title: |servers, _| format!("{servers} does not record what slowed it down"),
        help: "record events of 100 milliseconds or more",
        suggested_value: 100.into(),
        note: Some("without these events, `LATENCY DOCTOR` has no data"),
    }
    .check(model, diagnostics);
}
