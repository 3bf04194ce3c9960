//! Detects a `volatile-*` eviction policy in a deployment where no keyspace has a TTL.

use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!("no-expiring-keyspace", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        let keyspaces = || model.keyspaces_in(&deployment.name);
        if let Some(first) = keyspaces().next()
            && keyspaces().all(|keyspace| keyspace.spec.ttl.is_none())
            && let Some(policy) = deployment.find_eviction_policy("volatile")
        {
            let title = format!(
                "`{}` of `{}` finds nothing to evict: no keyspace has a `ttl`",
                policy.value, deployment.name.value
            );
            let help = "give a `ttl` to the keyspaces that may be lost, or write `noeviction`";
            cx.report(
                cx.finding(policy.span, title)
                    .related(first.name.span, "never expires")
                    .help(help)
                    .owned_by(&deployment.name),
            );
        }
    }
}
