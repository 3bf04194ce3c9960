//! Detects a master name that Sentinel cannot read back after it rewrites its file.

use cachewright_diagnostic::builtin;
use cachewright_model::{Model, Topology};
use cachewright_servers::text::sentinel::survives_rewrite;

use crate::{Context, checks, rule};

rule!(builtin::UNREPRESENTABLE);
checks!(Spec(check));

/// Only checks master names. Lowering uses the same rule for values that redis.conf and ACL files cannot hold.
fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        let Topology::Sentinel { monitor, .. } = &deployment.topology else { continue };
        let Err(error) = survives_rewrite(monitor.master_name.as_bytes()) else { continue };
        let explicit = deployment.spec.sentinel.as_ref().and_then(|table| table.master_name.as_ref());
        let span = explicit.map_or(deployment.name.span, |name| name.span);
        let title = format!(
            "Sentinel cannot store the name `{}`: it {}",
            monitor.master_name.escape_debug(),
            error.reason
        );
        cx.report(
            cx.finding(span, title)
                .help("use letters, digits, `-`, `_` and `.`")
                .note("Sentinel rewrites its file without quotes at its first start, and refuses it at the next")
                .owned_by(&deployment.name),
        );
    }
}
