//! Detects disabled checksums on servers that write snapshots, for themselves or for replicas.

use crate::check::rule;
use crate::check::threshold::{Condition, Threshold};
use crate::diagnostic::Diagnostics;
use crate::model::Model;

rule!("unchecked-snapshots", group: Opinion, level: Warning, enabled: OptIn, needs: Topology);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: "rdbchecksum",
        fails_if: Condition::Off,
        title: |servers, _| format!("{servers} cannot detect damaged snapshots: they have no checksum"),
        help: "use the default",
        suggested_value: true.into(),
        note: None,
    }
    .check_where(model, diagnostics, |server| {
        server
            .group
            .deployment
            .is_some_and(|deployment| deployment.has_replicas() || server.persists() == Some(true))
    });
}
