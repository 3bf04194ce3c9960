//! The `tls` table of a deployment.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::Target;

use super::context::Lowering;
use crate::Tls;
use crate::spec::{DeploymentSpec, TopologyKind};

/// Which connections of a deployment use TLS. `None` if none do.
pub(super) fn tls(spec: &DeploymentSpec, topology: Spanned<TopologyKind>, target: &Target) -> Option<Tls> {
    // Ignore the `tls` table if the build lacks TLS. That is reported elsewhere, and must not cause follow-up errors.
    if !target.build.tls {
        return None;
    }
    spec.tls.as_ref().map(|tls| Tls {
        has_plain_port: tls.has_plain_port(),
        replication: tls.replication.map_or(topology.value != TopologyKind::Standalone, |flag| flag.value),
        cluster_bus: topology.value == TopologyKind::Cluster && tls.cluster_bus.is_none_or(|flag| flag.value),
        plain_replication_span: off_span(tls.replication),
        plain_bus_span: off_span(tls.cluster_bus),
        span: tls.span,
    })
}

/// The span of a switch that is `false`.
pub(super) fn off_span(flag: Option<Spanned<bool>>) -> Option<Span> {
    flag.filter(|flag| !flag.value).map(|flag| flag.span)
}

/// Whether TLS directives under `config` are an error, because the topology needs a `tls` table and there is none.
/// Invalid tables and builds without TLS are reported elsewhere.
pub(super) fn needs_tls_table(
    lowering: &Lowering<'_>,
    name: &Spanned<String>,
    spec: &DeploymentSpec,
    topology: Spanned<TopologyKind>,
    target: &Target,
) -> bool {
    let has_no_table = spec.tls.is_none() && !lowering.may_be_written(name, "tls");
    has_no_table && topology.value != TopologyKind::Standalone && target.build.tls
}
