//! Detects stores and queues with an `allkeys-*` eviction policy, which silently deletes their data.

use cachewright_diagnostic::Span;
use cachewright_model::spec::Purpose;
use cachewright_model::{Node, ServerSet};
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};

use crate::{Context, checks, rule};

rule!("evicting-store", group: Memory, level: Error, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let Some(purpose) = set.intent.purpose.filter(|purpose| purpose.value != Purpose::Cache) else {
        return;
    };
    let mut reported: Vec<Span> = Vec::new();
    for node in &set.nodes {
        let Some(policy) = evicting_policy(set, node, purpose.value) else { continue };
        let span = node.setting_or_node_span(MAXMEMORY_POLICY);
        if reported.contains(&span) {
            continue;
        }
        reported.push(span);
        let name = &set.name.value;
        let kind = purpose.value.name();
        let title =
            format!("the {kind} `{name}` deletes keys when it is full: `maxmemory-policy` is `{policy}`");
        cx.report(
            cx.finding(span, title)
                .related(purpose.span, format!("declared as a {kind} here"))
                .suggest(
                    "refuse writes when the server is full, so that clients notice",
                    MAXMEMORY_POLICY,
                    "noeviction",
                )
                .note("no client gets an error: only the counter `evicted_keys` grows"),
        );
    }
}

/// The policy of a node that deletes keys that must stay. `unlimited-memory` reports nodes without a limit.
fn evicting_policy<'m>(servers: &'m ServerSet, node: &'m Node, purpose: Purpose) -> Option<&'static str> {
    let server = servers.server(node);
    let has_maxmemory = server.config.bytes(MAXMEMORY).is_some_and(|bytes| bytes > 0);
    let policy = server.config.enum_value(MAXMEMORY_POLICY)?;
    // A store may lose keys that have a TTL, but a queue may lose none.
    let evicts_needed_keys =
        policy.starts_with("allkeys-") || (purpose == Purpose::Queue && policy != "noeviction");
    (has_maxmemory && evicts_needed_keys).then_some(policy)
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    const NONE: [&str; 0] = [];

    fn check_policy(purpose: &str, policy: &str, limit: &str) -> Vec<&'static str> {
        let rest = format!(
            "profiles = [\"p\"]\n{purpose}\nconfig = {{ maxmemory = \"{limit}\", save = [], appendonly = true }}\n\
             [profiles.p.config]\nmaxmemory-policy = \"{policy}\""
        );
        check_standalone("redis", "7.2", &rest)
    }

    #[test]
    fn only_a_cache_may_evict_any_key() {
        for policy in ["allkeys-lru", "allkeys-lfu", "allkeys-random"] {
            assert_eq!(check_policy("purpose = \"store\"", policy, "1gb"), ["evicting-store"]);
            assert_eq!(check_policy("purpose = \"queue\"", policy, "1gb"), ["evicting-store"]);
            assert_eq!(check_policy("purpose = \"cache\"", policy, "1gb"), NONE);
            assert_eq!(check_policy("", policy, "1gb"), NONE);
        }
        assert_eq!(check_policy("purpose = \"store\"", "volatile-lru", "1gb"), NONE);
        assert_eq!(check_policy("purpose = \"store\"", "noeviction", "1gb"), NONE);
    }

    #[test]
    fn without_a_limit_nothing_is_evicted() {
        assert_eq!(check_policy("purpose = \"store\"", "allkeys-lru", "0"), ["unlimited-memory"]);
    }
}
