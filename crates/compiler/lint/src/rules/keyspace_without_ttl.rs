//! Detects cached keyspaces whose entries never expire.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Deployment, Model};

use crate::rule;

rule!("keyspace-without-ttl", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for keyspace in model.keyspaces.iter().filter(|keyspace| keyspace.spec.ttl.is_none()) {
        let deployment = model.servers().find(|candidate| candidate.name.value == keyspace.deployment.value);
        if keyspace.is_cached() || deployment.is_none_or(Deployment::is_declared_cache) {
            let title = format!("the entries of `{}` are cached forever", keyspace.name.value);
            let help = if keyspace.is_cached() {
                "set `ttl` to the longest time that you can accept a stale value, such as `ttl = \"1h\"`"
            } else {
                "set a `ttl`; or, if this data must not be lost, move it to a deployment that is not a cache"
            };
            diagnostics.push(
                Diagnostic::new(RULE, keyspace.name.span, title).help(help).owned_by(&keyspace.deployment),
            );
        }
    }
}
