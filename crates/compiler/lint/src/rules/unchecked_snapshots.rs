//! Detects disabled checksums on servers that write snapshots, for themselves or for replicas.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::RDBCHECKSUM;

use crate::rule;
use crate::threshold::{Condition, Threshold};

rule!("unchecked-snapshots", group: Durability, level: Warning, enabled: ByDefault, needs: Roles);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    Threshold {
        rule: RULE,
        setting: RDBCHECKSUM,
        fails_if: Condition::Off,
        title: |servers, _| format!("{servers} cannot detect damaged snapshots: they have no checksum"),
        help: "use the default",
        suggested_value: true.into(),
        note: None,
    }
    .check_where(model, diagnostics, |server| {
        server.deployment.is_server() && (server.deployment.has_replicas() || server.persists() == Some(true))
    });
}
