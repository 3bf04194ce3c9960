//! Detects a cache, a queue, an eviction policy or a container limit without `maxmemory`.

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::spec::Purpose;
use cachewright_model::{Origin, Server, ServerSet};
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};
use cachewright_servers::value::format_size_rounded;

use crate::nodes::matching_nodes;
use crate::runtime::{HostedServer, hosted_runtime};
use crate::{Context, checks, rule};

rule!("unlimited-memory", group: Memory, level: Warning, enabled: ByDefault, needs: Settings & SelfManaged | Runtime);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    // An existing server in a container or systemd unit is judged by the memory limit that it runs under.
    if hosted_runtime(cx.fleet).is_some() {
        return cx
            .report_all(HostedServer::new(cx.fleet).as_ref().and_then(|server| check_runtime(cx, server)));
    }
    for set in cx.fleet.servers() {
        let unlimited = matching_nodes(set, |server| lacks_required_limit(set, server));
        let found = diagnostic(cx, set, &unlimited);
        cx.report_all(found.map(|found| super::unstated_memory_limit::hides(found, set.name.span)));
    }
}

/// Whether a server has no limit, although its purpose or policy needs one.
fn lacks_required_limit(set: &ServerSet, server: &Server<'_>) -> bool {
    let is_cache_or_queue = purpose(set).is_some_and(|purpose| purpose != Purpose::Store);
    let is_killed_at_limit = set.has_memory_limit;
    server.config.bytes(MAXMEMORY) == Some(0)
        && (is_cache_or_queue || is_killed_at_limit || eviction_policy(server).is_some())
}

fn purpose(set: &ServerSet) -> Option<Purpose> {
    set.intent.purpose.map(|purpose| purpose.value)
}

/// The server's `maxmemory-policy`, unless it is `noeviction`.
fn eviction_policy(server: &Server<'_>) -> Option<&'static str> {
    server.config.enum_value(MAXMEMORY_POLICY).filter(|policy| *policy != "noeviction")
}

/// One finding for all `nodes` of a deployment that lack a limit. `None` if there are none.
fn diagnostic(cx: &Context<'_>, set: &ServerSet, nodes: &[Server<'_>]) -> Option<Diagnostic> {
    let server = nodes.first()?;
    let name = &set.name.value;
    let policy = eviction_policy(server);
    let title = match policy {
        Some(policy) => format!("the policy `{policy}` of `{name}` has no effect: there is no `maxmemory`"),
        None if purpose(set) == Some(Purpose::Queue) => {
            format!(
                "the queue `{name}` has no `maxmemory`: if its workers stop, it grows until the machine runs out of memory"
            )
        }
        None if purpose(set) != Some(Purpose::Cache) => {
            format!("`{name}` has no `maxmemory`, so it is killed when it reaches the limit of its container")
        }
        None => {
            format!("the cache `{name}` has no `maxmemory` and grows until the machine runs out of memory")
        }
    };

    // Point at an explicit `maxmemory 0`, or else at what calls for a limit: the policy or the purpose.
    let zero_span = server.config.span(MAXMEMORY);
    let policy_origin =
        if policy.is_some() { server.setting(MAXMEMORY_POLICY).map(|setting| setting.origin) } else { None };
    let purpose_span = set.intent.purpose.map(|purpose| purpose.span);
    // Do not point into a profile: other deployments may use it and have a limit.
    let policy_span =
        policy_origin.filter(|origin| !matches!(origin, Origin::Profile(_))).and_then(Origin::span);
    let span = zero_span.or(policy_span).or(purpose_span).unwrap_or(set.name.span);
    let mut diagnostic = cx.finding(span, title);
    if zero_span.is_some() {
        diagnostic = diagnostic.label("0 means no limit");
    }
    if let Some(policy) = policy_origin.and_then(Origin::span).filter(|policy| *policy != span) {
        diagnostic = diagnostic.related(policy, "the policy");
    }
    if nodes.len() < set.nodes.len() {
        let names: Vec<&str> = nodes.iter().map(|server| server.node.id.0.as_str()).collect();
        diagnostic = diagnostic.note(format!("there is no `maxmemory` on {}", quoted_list(&names)));
    }
    Some(
        diagnostic
            .help("set `maxmemory`, and leave room for the memory that a server needs on top of it")
            .note("the kernel kills a server that uses up all memory (\"Out of memory: Killed process\")")
            .owned_by(name),
    )
}

/// Checks an existing server. It needs `maxmemory` if its container or unit has a memory limit, or if it has an
/// eviction policy.
fn check_runtime(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let config = server.redis()?;
    // Replicas ignore `maxmemory`. If it may be set in a variable or file that the server never reads, that mistake is
    // the one to report.
    if config.bytes(MAXMEMORY) != Some(0)
        || server.is_replica()
        || super::ignored_variable::may_be_lost(server, MAXMEMORY)
    {
        return None;
    }
    let policy_span = eviction_policy(server).and(server.written_at(MAXMEMORY_POLICY));
    let Some(limit) = server.runtime.limits.memory else {
        // Without a memory limit, only a policy calls for `maxmemory`. An explicit `maxmemory 0` counts as deliberate.
        if policy_span.is_none() || !server.is_unset(MAXMEMORY) {
            return None;
        }
        return diagnostic(cx, server.set, &[**server]);
    };
    let title = format!(
        "{server} has no `maxmemory`, so it is killed when it reaches its limit of {}",
        format_size_rounded(limit.value)
    );
    let label = "without `maxmemory`, nothing is evicted";
    let diagnostic = match policy_span {
        None => cx.finding(limit.span, title),
        // Workloads with different limits can share the ConfigMap with the policy, so report each at its own limit.
        Some(policy) if server.runtime.platform.has_pods() => {
            cx.finding(limit.span, title).related(policy, label)
        }
        Some(policy) => cx.finding(policy, title).label(label).related(limit.span, "its limit"),
    };
    let help = if policy_span.is_some() {
        "let it evict keys before that"
    } else {
        "let it refuse writes before that"
    };
    Some(super::memory_overcommitted::suggest_max_memory(diagnostic, help, server, limit.value))
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["unlimited-memory"];

    #[test]
    fn caches_queues_and_policies_need_a_limit() {
        assert_eq!(check_standalone("redis", "7.2", ""), NONE);
        assert_eq!(check_standalone("redis", "7.2", "purpose = \"cache\"\nconfig = { save = [] }\n"), FOUND);
        assert_eq!(
            check_standalone("redis", "7.2", "purpose = \"store\"\nconfig = { appendonly = true }\n"),
            NONE
        );
        assert_eq!(
            check_standalone("redis", "7.2", "purpose = \"queue\"\nconfig = { appendonly = true }\n"),
            FOUND
        );
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "purpose = \"queue\"\nconfig = { appendonly = true, maxmemory = \"1gb\" }\n"
            ),
            NONE
        );
        assert_eq!(
            check_standalone("redis", "7.2", "config = { maxmemory-policy = \"volatile-ttl\" }\n"),
            FOUND
        );
        assert_eq!(
            check_standalone("redis", "7.2", "config = { maxmemory-policy = \"noeviction\" }\n"),
            NONE
        );
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "config = { maxmemory-policy = \"allkeys-lfu\", maxmemory = 0 }\n"
            ),
            FOUND
        );
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "config = { maxmemory-policy = \"allkeys-lfu\", maxmemory = \"1gb\" }\n"
            ),
            NONE
        );
    }

    #[test]
    fn unreadable_values_are_reported_once() {
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "purpose = \"cache\"\nconfig = { maxmemory = \"lots\", save = [] }\n"
            ),
            ["invalid-value"]
        );
        assert_eq!(check_standalone("redis", "7.2", "purpose = \"cache\"\nconfig = 3\n"), ["wrong-type"]);
        assert_eq!(
            check_standalone("redis", "7.2", "purpose = \"cache\"\nprofiles = [\"p\"]\n"),
            ["undefined-profile"]
        );
    }
}
