//! Detects a `maxmemory` below what an empty server and its replication backlog use, so that every write fails.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::sizing::footprint::shards;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{MAXMEMORY, REPL_BACKLOG_SIZE};
use cachewright_servers::value::format_size_rounded;

use crate::nodes::is_cluster_enabled;
use crate::{Context, checks, rule};

rule!("maxmemory-too-small", group: Memory, level: Error, enabled: ByDefault, needs: Settings | Roles);
checks!(Servers(check));

/// A lower bound for the memory of an empty server: 787 kB on Redis 8.0.6, more on all other measured versions.
const BASELINE_BYTES: u64 = 700 << 10;

/// A lower bound for the memory of an empty cluster node: 1.47 MB on Redis 6.2.14, more on all other measured versions.
const CLUSTER_BASELINE_BYTES: u64 = 1400 << 10;

/// A limit of up to this many bytes most likely lacks its unit.
const MAX_UNITLESS_LIMIT: u64 = 1024;

fn check(cx: &Context<'_>, set: &ServerSet) {
    // A shortcut: if the limit is enough even with a backlog, there is no need to find out which nodes have
    // replicas.
    let assume_replicas = true;
    if set.servers().all(|server| shortfall(&server, assume_replicas).is_none()) {
        return;
    }
    let mut reported: Vec<Span> = Vec::new();
    for shard in shards(set) {
        for server in shard.iter().map(|node| set.server(node)) {
            let span = server.setting_or_node_span(MAXMEMORY);
            if reported.contains(&span) {
                continue;
            }
            if let Some(diagnostic) = shortfall_diagnostic(cx, set, &server, shard.len() > 1) {
                reported.push(span);
                cx.report(diagnostic);
            }
        }
    }
}

/// A `maxmemory` that leaves no room for data, and the memory that the server uses while it is empty, in bytes.
struct MemoryShortfall {
    limit: u64,
    /// The memory of the empty server.
    baseline: u64,
    backlog: u64,
}

fn shortfall(server: &Server<'_>, has_replicas: bool) -> Option<MemoryShortfall> {
    let limit = server.config.bytes(MAXMEMORY).filter(|bytes| *bytes > 0)?;
    let baseline = if is_cluster_enabled(server.set) { CLUSTER_BASELINE_BYTES } else { BASELINE_BYTES };
    let backlog = if has_replicas { server.config.bytes(REPL_BACKLOG_SIZE).unwrap_or(0) } else { 0 };
    (limit < baseline.saturating_add(backlog)).then_some(MemoryShortfall { limit, baseline, backlog })
}

fn shortfall_diagnostic(
    cx: &Context<'_>,
    set: &ServerSet,
    server: &Server<'_>,
    has_replicas: bool,
) -> Option<Diagnostic> {
    let MemoryShortfall { limit, baseline, backlog } = shortfall(server, has_replicas)?;
    let needed = baseline.saturating_add(backlog);
    let name = &set.name.value;
    let span = server.setting_or_node_span(MAXMEMORY);
    let reason = if limit < baseline {
        "an empty server uses more".to_owned()
    } else {
        format!(
            "the replication backlog takes {} and the server itself the rest",
            format_size_rounded(backlog)
        )
    };
    let title = format!("`maxmemory` of `{name}` is {}, but {reason}", format_size(limit));
    let mut diagnostic = cx.finding(span, title);
    if limit >= baseline
        && let Some(backlog_span) = server.config.span(REPL_BACKLOG_SIZE)
    {
        diagnostic = diagnostic.related(backlog_span, "the backlog");
    }
    diagnostic = match limit {
        ..=MAX_UNITLESS_LIMIT => {
            diagnostic.help(format!("add the unit, such as `\"{limit}gb\"`: a bare number means bytes"))
        }
        _ => diagnostic
            .help(format!("write more than the {} that an empty server uses", format_size_rounded(needed))),
    };
    Some(diagnostic.note("every write fails with \"OOM command not allowed when used memory > 'maxmemory'\""))
}

/// A size with its unit, or in bytes if it is below 1 kB.
fn format_size(bytes: u64) -> String {
    if bytes < 1024 { format!("{bytes} bytes") } else { format_size_rounded(bytes) }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["maxmemory-too-small"];

    fn check_topology(target: &str, topology: &str, config: &str) -> Vec<&'static str> {
        let hosts = ["a", "b", "c"].into_iter().enumerate();
        let used = hosts.filter(|(_, name)| topology.contains(&format!("\"{name}\"")));
        let hosts: Vec<String> =
            used.map(|(index, name)| format!("{name} = {{ address = \"127.0.0.{}\" }}", index + 1)).collect();
        let hosts = hosts.join("\n");
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\n{hosts}\n{target}\n{topology}\nconfig = {{ {config} }}\n"
        ))
    }

    const REDIS: &str = "[redis.s]\nversion = \"7.2\"";
    const VALKEY: &str = "[valkey.s]\nversion = \"8.1\"";
    const STANDALONE: &str = "topology = \"standalone\"\nhosts = [\"a\"]";
    const PAIR: &str = "topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]";
    const CLUSTER: &str = "topology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3";

    #[test]
    fn an_empty_server_needs_memory() {
        assert_eq!(check_topology(REDIS, STANDALONE, "maxmemory = 4"), FOUND);
        assert_eq!(check_topology(REDIS, STANDALONE, "maxmemory = \"699kb\""), FOUND);
        assert_eq!(check_topology(REDIS, STANDALONE, "maxmemory = \"700kb\""), NONE);
        assert_eq!(check_topology(REDIS, CLUSTER, "maxmemory = \"1mb\""), FOUND);
        assert_eq!(check_topology(REDIS, CLUSTER, "maxmemory = \"2mb\""), NONE);
        assert_eq!(check_topology(REDIS, STANDALONE, "maxmemory = 0"), NONE);
    }

    #[test]
    fn the_backlog_counts_if_there_are_replicas() {
        assert_eq!(check_topology(REDIS, PAIR, "maxmemory = \"1mb\""), FOUND);
        assert_eq!(check_topology(REDIS, PAIR, "maxmemory = \"2mb\""), NONE);
        assert_eq!(check_topology(VALKEY, PAIR, "maxmemory = \"10mb\""), FOUND);
        assert_eq!(check_topology(VALKEY, STANDALONE, "maxmemory = \"10mb\""), NONE);
        assert_eq!(check_topology(REDIS, PAIR, "maxmemory = \"64mb\", repl-backlog-size = \"64mb\""), FOUND);
    }
}
