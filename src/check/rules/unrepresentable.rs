//! The rule `unrepresentable`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, builtin};
use crate::model::{Model, Topology};
use crate::servers::text::sentinel::survives_rewrite;

rule!(builtin::UNREPRESENTABLE);

/// Names that Sentinel cannot read back. Values that redis.conf and ACL files cannot hold are reported when they are
/// parsed.
fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let Topology::Sentinel { watch, .. } = &deployment.topology else { continue };
        let Err(why) = survives_rewrite(watch.master_name.as_bytes()) else { continue };
        let written = deployment.spec.sentinel.as_ref().and_then(|table| table.master_name.as_ref());
        let place = written.map_or(deployment.name.span, |name| name.span);
        let title = format!(
            "Sentinel cannot store the name `{}`: it {}",
            watch.master_name.escape_debug(),
            why.reason
        );
        findings.push(
            Diagnostic::new(RULE, place, title)
                .help("use letters, digits, `-`, `_` and `.`")
                .note("Sentinel rewrites its file without quotes at its first start, and refuses it at the next")
                .of(&deployment.name),
        );
    }
}
