//! Detects an idle timeout, which breaks pooled connections.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::Model;
use cachewright_servers::names::TIMEOUT;

use crate::rule;
use crate::threshold::{Condition, Threshold};

rule!("idle-client-timeout", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: TIMEOUT,
        fails_if: Condition::Above(0),
        title: |servers, seconds| format!("{servers} disconnects clients after {seconds} idle seconds"),
        help: "use the default, and let `tcp-keepalive` find dead connections",
        suggested_value: 0.into(),
        note: Some("the next command on a pooled connection then fails"),
    }
    .check(model, diagnostics);
}
