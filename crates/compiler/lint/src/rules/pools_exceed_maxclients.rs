//! Detects client connection pools that together can exceed `maxclients`.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::{Deployment, Model};
use cachewright_servers::names::MAXCLIENTS;

use crate::{Context, checks, rule};

rule!("pools-exceed-maxclients", group: Keyspaces, level: Error, enabled: ByDefault, needs: Intent);
checks!(Spec(check));

/// Headroom for replicas, sentinels, monitoring and administrators.
const RESERVED_CONNECTIONS: i128 = 10;

/// The connection pools of one user: one for each process.
struct Pools<'m> {
    user: &'m Spanned<String>,
    processes: i64,
    size: i64,
}

impl Pools<'_> {
    fn connections(&self) -> i128 {
        i128::from(self.processes.saturating_mul(self.size))
    }
}

fn check(cx: &Context<'_>, model: &Model) {
    cx.report_all(model.servers().filter_map(|item| check_deployment(cx, item)));
}

fn check_deployment(cx: &Context<'_>, deployment: &Deployment) -> Option<Diagnostic> {
    let all_pools = pools_by_user(deployment);
    let largest = all_pools.iter().max_by_key(|pools| pools.connections())?;
    let pooled: i128 = all_pools.iter().map(Pools::connections).sum();
    let needed = pooled + RESERVED_CONNECTIONS + i128::from(deployment.cluster_bus_connections());
    let limit = deployment.servers().filter_map(|node| node.config.number(MAXCLIENTS)).min()?;
    if needed <= limit {
        return None;
    }

    let title = format!(
        "pools can open {pooled} connections to `{}`, and `maxclients` is {limit}",
        deployment.name.value
    );
    let mut diagnostic = cx
        .finding(largest.user.span, title)
        .help(format!("lower `pool-size`, or raise `maxclients` to at least {needed}"))
        .owned_by(&deployment.name);
    for Pools { user, processes, size } in &all_pools {
        diagnostic.notes.push(format!("`{}`: {processes} × {size} connections", user.value));
    }
    Some(diagnostic)
}

/// A user has pools if it uses keyspaces, or if it declares `pool-size` or `processes`.
fn pools_by_user(deployment: &Deployment) -> Vec<Pools<'_>> {
    let mut pools = Vec::new();
    for (user, spec) in deployment.spec.users.iter() {
        if spec.keyspace_names().next().is_some() || spec.pool_size.is_some() || spec.processes.is_some() {
            let processes = spec.processes.map_or(1, |count| count.value);
            pools.push(Pools { user, processes, size: spec.effective_pool_size() });
        }
    }
    pools
}
