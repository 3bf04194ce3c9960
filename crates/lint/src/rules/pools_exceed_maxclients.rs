//! Detects client connection pools that together can exceed `maxclients`.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::MAXCLIENTS;

use crate::rule;

rule!("pools-exceed-maxclients", group: Keyspaces, level: Error, enabled: ByDefault, needs: Intent);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    /// Headroom for replicas, sentinels, monitoring and administrators.
    const RESERVED_CONNECTIONS: i128 = 10;
    for deployment in model.servers() {
        let users = deployment.spec.users.iter();
        let pooled = users.filter(|(_, user)| {
            user.keyspace_names().next().is_some() || user.pool_size.or(user.processes).is_some()
        });
        let pools: Vec<_> = pooled
            .map(|(name, user)| {
                (name, user.processes.map_or(1, |count| count.value), user.effective_pool_size())
            })
            .collect();
        let Some((largest, ..)) =
            pools.iter().max_by_key(|(_, processes, size)| processes.saturating_mul(*size))
        else {
            continue;
        };
        let needed: i128 =
            pools.iter().map(|(_, processes, size)| i128::from(processes.saturating_mul(*size))).sum();
        let non_pool_connections = RESERVED_CONNECTIONS + i128::from(deployment.cluster_bus_connections());
        let lowest = deployment.configs().filter_map(|node| node.number(MAXCLIENTS)).min();
        if let Some(limit) = lowest.filter(|limit| needed + non_pool_connections > *limit) {
            let title = format!(
                "pools can open {needed} connections to `{}`, and `maxclients` is {limit}",
                deployment.name.value
            );
            let help = format!(
                "lower `pool-size`, or raise `maxclients` to at least {}",
                needed + non_pool_connections
            );
            let mut diagnostic =
                Diagnostic::new(RULE, largest.span, title).help(help).owned_by(&deployment.name);
            diagnostic.notes.extend(pools.iter().map(|(name, processes, size)| {
                format!("`{}`: {processes} × {size} connections", name.value)
            }));
            diagnostics.push(diagnostic);
        }
    }
}
