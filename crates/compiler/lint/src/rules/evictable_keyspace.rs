//! Detects keyspaces that hold the only copy of their data under an `allkeys-*` eviction policy.

use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!("evictable-keyspace", group: Keyspaces, level: Error, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for (keyspace, deployment) in model.keyspaces_with_deployments() {
        let must_survive =
            !keyspace.is_cached() && keyspace.spec.ttl.is_none() && !deployment.is_declared_cache();
        if must_survive && let Some(policy) = deployment.find_eviction_policy("allkeys") {
            let title = format!(
                "`{}` has no `ttl` and is not a cache of other data, but the eviction policy `{}` can delete it",
                keyspace.name.value, policy.value
            );
            let help = "use a `volatile-…` policy or another deployment; or set a `ttl` if it may be lost";
            cx.report(
                cx.finding(keyspace.name.span, title)
                    .related(policy.span, "the policy")
                    .help(help)
                    .owned_by(&deployment.name),
            );
        }
    }
}
