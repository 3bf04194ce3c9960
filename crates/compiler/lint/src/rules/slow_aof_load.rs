//! Detects an append-only file without an RDB preamble.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::{AOF_USE_RDB_PREAMBLE, APPENDONLY};

use crate::rule;
use crate::threshold::{Condition, Threshold};

rule!("slow-aof-load", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: AOF_USE_RDB_PREAMBLE,
        fails_if: Condition::Off,
        title: |servers, _| format!("the append-only file of {servers} only has commands and loads slowly"),
        help: "use the default",
        suggested_value: true.into(),
        note: Some("measured with small strings: 2.5 times the size, and 1.5 to 1.9 times the loading time"),
    }
    .check_where(model, diagnostics, |server| server.bool_equals(APPENDONLY, true));
}
