//! Detects a `volatile-*` eviction policy in a deployment where no keyspace has a TTL.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::rule;

rule!("no-expiring-keyspace", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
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
            diagnostics.push(
                Diagnostic::new(RULE, policy.span, title)
                    .related(first.name.span, "never expires")
                    .help(help)
                    .owned_by(&deployment.name),
            );
        }
    }
}
