//! Detects an append-only file without an RDB preamble.

use crate::check::rule;
use crate::check::threshold::{Condition, Threshold};
use crate::diagnostic::Diagnostics;
use crate::model::Model;

rule!("slow-aof-load", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: "aof-use-rdb-preamble",
        fails_if: Condition::Off,
        title: |servers, _| format!("the append-only file of {servers} only has commands and loads slowly"),
        help: "use the default",
        suggested_value: true.into(),
        note: Some("measured with small strings: 2.5 times the size, and 1.5 to 1.9 times the loading time"),
    }
    .check_where(model, diagnostics, |server| server.bool_equals("appendonly", true));
}
