//! Reports a proxy in a topology that cannot have one.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};

use super::context::Lowering;
use crate::spec::{DeploymentSpec, TopologyKind};

/// Reports each proxy of a deployment without sentinels.
pub(super) fn report_misplaced(lowering: &mut Lowering<'_>) {
    for (name, record) in lowering.spec.redis.iter().chain(lowering.spec.valkey.iter()) {
        let Some(table) = &record.sentinel else { continue };
        let Some(diagnostic) = misplaced(name, record) else { continue };
        // The reason says more than that the table lacks `set`, or is for another topology.
        lowering.diagnostics.retain_mut(|other| other.span() != Some(table.span));
        lowering.diagnostics.push(diagnostic);
    }
}

fn misplaced(name: &Spanned<String>, spec: &DeploymentSpec) -> Option<Diagnostic> {
    let proxy = spec.sentinel.as_ref()?.proxy.as_ref()?;
    let topology = spec.topology?;
    let (reason, help) = match topology.value {
        TopologyKind::Sentinel => return None,
        TopologyKind::Cluster => (
            "a cluster has a primary for each shard, and redirects its clients between them",
            "use a cluster client, or `topology = \"sentinel\"` if the data fits on one server",
        ),
        TopologyKind::Replicated => (
            "without sentinels, nothing says which server is the primary",
            "connect to the primary itself, or use `topology = \"sentinel\"`",
        ),
        TopologyKind::Standalone => {
            ("a standalone server already has one address", "remove `sentinel`, and connect to the server")
        }
    };
    let title = format!("`{}` cannot have a proxy: {reason}", name.value);
    let diagnostic = Diagnostic::new(builtin::MISPLACED_KEY, proxy.span, title);
    Some(diagnostic.related(topology.span, "the topology is set here").help(help).owned_by(name))
}
