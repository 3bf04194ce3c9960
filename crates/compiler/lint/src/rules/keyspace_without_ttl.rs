//! Detects cached keyspaces whose entries never expire.

use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!("keyspace-without-ttl", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for keyspace in model.keyspaces.iter().filter(|keyspace| keyspace.spec.ttl.is_none()) {
        let deployment = model.servers().find(|candidate| candidate.name.value == keyspace.deployment.value);
        if keyspace.is_cached() || deployment.is_none_or(|deployment| deployment.is_declared_cache()) {
            let title = format!("the entries of `{}` are cached forever", keyspace.name.value);
            let help = if keyspace.is_cached() {
                "set `ttl` to the longest time that you can accept a stale value, such as `ttl = \"1h\"`"
            } else {
                "set a `ttl`; or, if this data must not be lost, move it to a deployment that is not a cache"
            };
            cx.report(cx.finding(keyspace.name.span, title).help(help).owned_by(&keyspace.deployment));
        }
    }
}
