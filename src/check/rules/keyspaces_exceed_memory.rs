//! Detects deployments whose keyspaces are estimated to need more than the memory limit.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Spanned};
use crate::model::{EffectiveConfig, Model, NodeGroup};
use crate::servers::value::format_size_rounded;

rule!("keyspaces-exceed-memory", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Spec);

/// memcached's default `memory-limit`.
const DEFAULT_MEMORY_LIMIT_MB: u32 = 64;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| deployment.all_nodes_resolved) {
        let limits = EffectiveConfig::for_group(NodeGroup::from_deployment(deployment))
            .filter_map(|node| node.number("maxmemory"));
        let lowest = limits.filter_map(|limit| u64::try_from(limit).ok()).filter(|limit| *limit > 0).min();
        diagnostics.extend(
            lowest.and_then(|limit| {
                check_deployment(model, &deployment.name, limit, deployment.primary_count())
            }),
        );
    }
    for deployment in model.memcached.iter().filter(|deployment| deployment.invalid_settings.is_empty()) {
        let megabytes = deployment.nodes.iter().filter_map(|node| {
            node.overrides
                .get("memory-limit")
                .map_or(Some(DEFAULT_MEMORY_LIMIT_MB), |limit| limit.first_arg()?.parse().ok())
        });
        let lowest = megabytes.min().map(|megabytes| u64::from(megabytes) << 20);
        diagnostics.extend(
            lowest.and_then(|limit| check_deployment(model, &deployment.name, limit, deployment.nodes.len())),
        );
    }
}

fn check_deployment(
    model: &Model,
    deployment: &Spanned<String>,
    limit: u64,
    servers: usize,
) -> Option<Diagnostic> {
    let estimates: Vec<_> = model
        .keyspaces_in(deployment)
        .filter_map(|keyspace| Some((keyspace, keyspace.estimated_memory()?)))
        .collect();
    let per_server = estimates.iter().map(|(keyspace, (bytes, _))| {
        bytes / keyspace.spec.entries.map_or(1, |entries| entries.unsigned_abs()).min(servers as u64).max(1)
    });
    let needed = per_server.fold(0, u64::saturating_add);
    let title = format!(
        "the keyspaces of `{}` need about {} on a server that has {}",
        deployment.value,
        format_size_rounded(needed),
        format_size_rounded(limit)
    );
    let mut diagnostic = Diagnostic::new(RULE, deployment.span, title)
        .help("add memory or servers, or store less")
        .owned_by(deployment);
    diagnostic.notes.extend(estimates.iter().map(|(keyspace, (bytes, formula))| {
        format!("`{}`: {formula} = {}", keyspace.name.value, format_size_rounded(*bytes))
    }));
    (needed > limit).then_some(diagnostic)
}
