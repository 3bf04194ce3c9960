//! Detects the software watchdog, a debugging aid, in the permanent configuration.

use cachewright_servers::names::WATCHDOG_PERIOD;

use crate::threshold::{Condition, Threshold};
use crate::{Context, checks, rule};

rule!("watchdog-left-on", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    Threshold {
        setting: WATCHDOG_PERIOD,
        fails_if: Condition::Above(0),
        title: |servers, _| format!("the software watchdog of {servers} is always on"),
        help: "turn it on with CONFIG SET only while you debug, and keep the default here",
        suggested_value: 0.into(),
        note: Some("it interrupts the server with signals, and is only meant for debugging"),
    }
    .check(cx);
}
