//! Detects an `hz` so high that background tasks waste CPU time.

use cachewright_servers::names::HZ;

use crate::threshold::{Condition, Threshold};
use crate::{Context, checks, rule};

rule!("high-hz", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

/// The server's own documentation advises against higher values.
const MAX_HZ: i128 = 100;

fn check(cx: &Context<'_>) {
    Threshold {
        setting: HZ,
        fails_if: Condition::Above(MAX_HZ),
        title: |servers, hz| format!("{servers} runs its background tasks {hz} times a second"),
        help: "use the default",
        suggested_value: 10.into(),
        note: None,
    }
    .check(cx);
}
