//! Detects a cache with `noeviction`, which rejects writes when it is full.

use cachewright_diagnostic::quoted_list;
use cachewright_model::spec::Purpose;
use cachewright_model::{Node, Origin, ServerSet};
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};

use crate::{Context, checks, rule};

rule!("cache-refuses-writes", group: Memory, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Some(purpose) = set.intent.purpose.filter(|purpose| purpose.value == Purpose::Cache) else {
        return;
    };
    let refusing: Vec<&Node> = set.nodes.iter().filter(|node| never_evicts(node)).collect();
    let Some(first) = refusing.first() else { return };
    let name = &set.name.value;
    let title = format!("the cache `{name}` refuses writes when it is full: it evicts nothing");
    let origin = first.config.setting(MAXMEMORY_POLICY).map(|setting| setting.origin);
    let mut diagnostic = match origin.and_then(Origin::span) {
        Some(policy) => cx.finding(policy, title).related(purpose.span, "declared as a cache here"),
        None => cx.finding(purpose.span, title).note("`maxmemory-policy` is `noeviction` by default"),
    };
    if refusing.len() < set.nodes.len() {
        let names: Vec<&str> = refusing.iter().map(|node| node.id.0.as_str()).collect();
        diagnostic = diagnostic.note(format!("this affects {}", quoted_list(&names)));
    }
    cx.report(
        diagnostic
            .suggest("evict the least recently used keys", MAXMEMORY_POLICY, "allkeys-lru")
            .suggest("or, if a few keys stay popular", MAXMEMORY_POLICY, "allkeys-lfu")
            .note("clients then get \"OOM command not allowed when used memory > 'maxmemory'\""),
    );
}

/// Whether a node is limited and evicts nothing. `unlimited-memory` reports nodes without a limit.
fn never_evicts(node: &Node) -> bool {
    let limited = node.config.bytes(MAXMEMORY).is_some_and(|bytes| bytes > 0);
    limited && node.config.enum_value(MAXMEMORY_POLICY) == Some("noeviction")
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    const NONE: [&str; 0] = [];

    #[test]
    fn only_a_declared_cache_must_evict() {
        let cache = "purpose = \"cache\"\nconfig = { maxmemory = \"1gb\", save = [] }\n";
        for (engine, version) in [("redis", "6.0"), ("redis", "8.0"), ("valkey", "9.1")] {
            assert_eq!(check_standalone(engine, version, cache), ["cache-refuses-writes"]);
        }
        assert_eq!(check_standalone("redis", "7.2", "config = { maxmemory = \"1gb\" }\n"), NONE);
        let queue = "purpose = \"queue\"\nconfig = { maxmemory = \"1gb\", appendonly = true }\n";
        assert_eq!(check_standalone("redis", "7.2", queue), NONE);
        let evicts = cache.replace("save", "maxmemory-policy = \"volatile-ttl\", save");
        assert_eq!(check_standalone("redis", "7.2", &evicts), NONE);
    }

    #[test]
    fn invalid_values_are_reported_once() {
        let broken =
            "purpose = \"cache\"\nconfig = { maxmemory = \"1gb\", maxmemory-policy = \"lru\", save = [] }\n";
        assert_eq!(check_standalone("redis", "7.2", broken), ["invalid-value"]);
    }
}
