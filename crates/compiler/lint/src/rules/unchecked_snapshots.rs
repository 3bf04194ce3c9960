//! Detects disabled checksums on servers that write snapshots, for themselves or for replicas.

use cachewright_servers::names::RDBCHECKSUM;

use crate::threshold::{Condition, Threshold};
use crate::{Context, checks, rule};

rule!("unchecked-snapshots", group: Durability, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    Threshold {
        setting: RDBCHECKSUM,
        fails_if: Condition::Off,
        title: |servers, _| format!("{servers} cannot detect damaged snapshots: they have no checksum"),
        help: "use the default",
        suggested_value: true.into(),
        note: None,
    }
    .check_where(cx, |server| {
        server.set.is_server() && (server.set.has_replicas() || server.config.persists() == Some(true))
    });
}
