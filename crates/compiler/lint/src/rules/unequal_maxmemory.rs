//! Detects a promotable replica with a lower `maxmemory` than its primary.

use cachewright_diagnostic::{Diagnostic, Help, Span, Suggestion};
use cachewright_model::failover::can_be_primary;
use cachewright_model::links::{Link, LinkKind};
use cachewright_model::sizing::footprint::shards;
use cachewright_model::{Node, ServerSet, Topology};
use cachewright_servers::names::{CLUSTER_REPLICA_NO_FAILOVER, MAXMEMORY, REPLICA_PRIORITY};
use cachewright_servers::value::format_size_rounded;

use crate::{Context, checks, rule};

rule!("unequal-maxmemory", group: Memory, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    let replication = cx.fleet.links_where(|kind| matches!(kind, LinkKind::Replication));
    cx.report_all(replication.iter().filter_map(|server| check_container_limit(cx, server)));
    for set in cx.fleet.servers() {
        let promotion_settings = [REPLICA_PRIORITY, CLUSTER_REPLICA_NO_FAILOVER];
        if set.is_unknown(&promotion_settings) {
            continue;
        }
        let mut reported: Vec<Span> = Vec::new();
        for shard in shards(set) {
            for (primary, replica) in smaller_replicas(set, &shard) {
                let span = replica.setting_or_node_span(MAXMEMORY);
                if !reported.contains(&span) {
                    reported.push(span);
                    cx.report(diagnostic(cx, set, primary, replica));
                }
            }
        }
    }
}

/// Reports a replica whose container is smaller than the `maxmemory` of its primary. A replica ignores its own
/// `maxmemory`, and holds whatever its primary does.
fn check_container_limit(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    // In a replication link, the client is the replica and the server is its primary.
    let runtime = link.client.runtime()?;
    let limit = runtime.limits.memory?;
    let data = link.server.config.bytes(MAXMEMORY)?;
    // `memory-overcommitted` reports a limit below the replica's own `maxmemory`.
    let is_reported = link.client.config.bytes(MAXMEMORY).is_some_and(|own| own > limit.value);
    if data <= limit.value || is_reported {
        return None;
    }
    let title = format!("{} has less memory than its primary {} may fill", link.client, link.server);
    let diagnostic = cx
        .finding(limit.span, title)
        .related(link.server.setting_or_node_span(MAXMEMORY), "the limit of the primary")
        .help("give the replica as much memory as the primary")
        .note("it is killed once the data no longer fits, and then fails at each new sync");
    Some(super::memory_overcommitted::note_default_limit(diagnostic, runtime))
}

/// Nodes that can be promoted but have a lower limit than the initial primary of their shard, each with that primary.
fn smaller_replicas<'m>(set: &'m ServerSet, shard: &[&'m Node]) -> Vec<(&'m Node, &'m Node)> {
    let Some((&primary, replicas)) = shard.split_first() else { return Vec::new() };
    let Some(primary_limit) = comparable_limit(primary) else { return Vec::new() };
    replicas
        .iter()
        .filter(|replica| comparable_limit(replica).is_some_and(|limit| limit < primary_limit))
        .filter(|replica| can_be_primary(set, replica))
        .map(|replica| (primary, *replica))
        .collect()
}

/// `maxmemory` in bytes, with `u64::MAX` for no limit.
fn comparable_limit(node: &Node) -> Option<u64> {
    let bytes = node.config.bytes(MAXMEMORY)?;
    Some(if bytes == 0 { u64::MAX } else { bytes })
}

fn describe_limit(node: &Node) -> String {
    match node.config.bytes(MAXMEMORY) {
        Some(0) | None => "no limit".to_owned(),
        Some(bytes) => format_size_rounded(bytes),
    }
}

fn diagnostic<'m>(cx: &Context<'_>, set: &'m ServerSet, primary: &'m Node, replica: &'m Node) -> Diagnostic {
    let name = &set.name.value;
    let title = format!(
        "`{}` can become primary of `{name}`, but its `maxmemory` is {} instead of {}",
        replica.id,
        describe_limit(replica),
        describe_limit(primary)
    );
    let disable_promotion = match set.topology {
        Topology::Cluster { .. } => Suggestion::set(CLUSTER_REPLICA_NO_FAILOVER, true),
        _ => Suggestion::set(REPLICA_PRIORITY, 0),
    };
    let mut diagnostic = cx.finding(replica.setting_or_node_span(MAXMEMORY), title);
    if let Some(primary_span) = primary.config.span(MAXMEMORY) {
        diagnostic = diagnostic.related(primary_span, format!("the limit of `{}`", primary.id));
    }
    diagnostic
        .help(Help::new(
            format!("give both the same `maxmemory`, or keep `{}` from being promoted", replica.id),
            disable_promotion,
        ))
        .note("as soon as it is promoted, it evicts keys or refuses writes")
        .owned_by(name)
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];

    fn check_pair(primary: &str, replica: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
             nodes.a.config = {{ {primary} }}\nnodes.b.config = {{ {replica} }}\n"
        ))
    }

    #[test]
    fn nodes_that_can_be_promoted_need_the_same_limit() {
        let found = ["unequal-maxmemory"];
        assert_eq!(check_pair("maxmemory = \"2gb\"", "maxmemory = \"1gb\""), found);
        assert_eq!(check_pair("", "maxmemory = \"1gb\""), found);
        assert_eq!(check_pair("maxmemory = \"1gb\"", "maxmemory = \"2gb\""), NONE);
        assert_eq!(check_pair("maxmemory = \"1gb\"", "maxmemory = \"1024mb\""), NONE);
        assert_eq!(check_pair("maxmemory = \"2gb\"", "maxmemory = \"1gb\", replica-priority = 0"), NONE);
        assert_eq!(check_pair("maxmemory = \"2gb\"", "maxmemory = \"lots\""), ["invalid-value"]);
    }
}
