//! Detects a replica output buffer limit too small for a sync to finish, so that replicas resync in a loop.

use cachewright_diagnostic::{Diagnostic, Span, Spanned};
use cachewright_model::sizing::footprint::{
    SAVE_BYTES_PER_SECOND, SHARED_BUFFERS_SINCE, shards, uses_dual_channel_sync, written_during_save,
};
use cachewright_model::{Node, ServerSet};
use cachewright_servers::names::{CLIENT_OUTPUT_BUFFER_LIMIT, MAXMEMORY, REPL_BACKLOG_SIZE};
use cachewright_servers::value::{BufferLimit, format_size_rounded};

use crate::{Context, checks, rule};

rule!("replica-buffer-too-small", group: Memory, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Servers(check));

/// Suggested limits are rounded up to a multiple of this, to give round numbers.
const LIMIT_STEP: u64 = 64 << 20;

fn check(cx: &Context<'_>, set: &ServerSet) {
    let shards = shards(set);
    if shards.iter().all(|shard| shard.len() < 2) {
        return;
    }
    let mut reported: Vec<Span> = Vec::new();
    // The first node of a shard is its primary, which holds the buffers.
    for node in shards.iter().filter(|shard| shard.len() > 1).filter_map(|shard| shard.first()) {
        let span = node.setting_or_node_span(CLIENT_OUTPUT_BUFFER_LIMIT);
        if reported.contains(&span) {
            continue;
        }
        let diagnostic =
            check_limit_holds_backlog(cx, set, node).or_else(|| check_limit_holds_sync_writes(cx, set, node));
        if let Some(diagnostic) = diagnostic {
            reported.push(span);
            cx.report(diagnostic);
        }
    }
}

/// Reports a hard limit for replica output buffers that is below `repl-backlog-size`. This only matters before 7.0.
fn check_limit_holds_backlog<'m>(cx: &Context<'_>, set: &'m ServerSet, node: &'m Node) -> Option<Diagnostic> {
    let server = set.server(node);
    let limit = server.config.output_limits()?.replica?;
    let backlog = server.config.bytes(REPL_BACKLOG_SIZE)?;
    if set.target.versions.first >= SHARED_BUFFERS_SINCE || limit.hard == 0 || limit.hard >= backlog {
        return None;
    }
    let name = &set.name.value;
    let title = format!(
        "replicas of `{name}` that reconnect are disconnected again: the backlog holds {}, but their buffer only {}",
        format_size_rounded(backlog),
        format_size_rounded(limit.hard)
    );
    let limit_span = server.setting_or_node_span(CLIENT_OUTPUT_BUFFER_LIMIT);
    let backlog_span = server.setting_or_node_span(REPL_BACKLOG_SIZE);
    let mut diagnostic = cx.finding(limit_span, title);
    if limit_span != backlog_span {
        diagnostic = diagnostic.related(backlog_span, "a replica may get this much at once");
    }
    Some(
        diagnostic
            .help(format!("raise the hard limit of `replica` above {}", format_size_rounded(backlog)))
            .note("seen on Redis 6.2.14: \"scheduled to be closed ASAP for overcoming of output buffer limits\""),
    )
}

/// Reports a replica output buffer limit that cannot hold the writes that arrive during a full sync.
fn check_limit_holds_sync_writes<'m>(
    cx: &Context<'_>,
    set: &'m ServerSet,
    node: &'m Node,
) -> Option<Diagnostic> {
    let server = set.server(node);
    let Spanned { value: rate, span: rate_span } = set.write_rate_per_primary()?;
    let dataset_bytes = server.config.bytes(MAXMEMORY).filter(|bytes| *bytes > 0)?;
    if uses_dual_channel_sync(node) {
        return None;
    }
    let limit = server.config.output_limits()?.replica?;
    let backlog = server.config.bytes(REPL_BACKLOG_SIZE)?;
    // From 7.0 on, the hard limit is at least the size of the backlog.
    let has_shared_buffers = set.target.versions.first >= SHARED_BUFFERS_SINCE;
    let hard = if has_shared_buffers && limit.hard > 0 { limit.hard.max(backlog) } else { limit.hard };
    let written = written_during_save(rate, dataset_bytes);
    let capacity = exceeded_limit(BufferLimit { hard, ..limit }, rate, written)?;
    let name = &set.name.value;
    let title = format!(
        "`{name}` receives {} of writes during a full sync, but a replica's buffer only holds {capacity}",
        format_size_rounded(written)
    );
    let limit_span = server.config.span(CLIENT_OUTPUT_BUFFER_LIMIT);
    let mut diagnostic = cx.finding(limit_span.unwrap_or(rate_span), title);
    if limit_span.is_some() {
        diagnostic = diagnostic.related(rate_span, "the write rate is set here");
    }
    if let Some(span) = server.config.span(MAXMEMORY) {
        diagnostic = diagnostic.related(span, "the data to send");
    }
    let with_headroom = written.saturating_mul(3) / 2;
    let suggested = format_size_rounded(with_headroom / LIMIT_STEP * LIMIT_STEP + LIMIT_STEP);
    Some(
        diagnostic
            .help(format!("write `client-output-buffer-limit = [\"replica {suggested} {suggested} 60\"]`"))
            .note(format!(
                "saving, sending and loading {} takes {} seconds at 100 MB a second; the replica is disconnected before that and starts over",
                format_size_rounded(dataset_bytes),
                dataset_bytes / SAVE_BYTES_PER_SECOND
            )),
    )
}

/// Describes the limit that a sync exceeds, if `written` bytes arrive during it at `rate` bytes a second. `None` if
/// they fit.
fn exceeded_limit(limit: BufferLimit, rate: u64, written: u64) -> Option<String> {
    if limit.hard > 0 && written >= limit.hard {
        return Some(format_size_rounded(limit.hard));
    }
    // The buffer may stay above the soft limit for `soft_seconds`, and keeps growing in that time.
    let seconds = u64::try_from(limit.soft_seconds).unwrap_or(0);
    let soft_capacity = limit.soft.saturating_add(rate.saturating_mul(seconds));
    (limit.soft > 0 && written > soft_capacity)
        .then(|| format!("{} for {seconds} seconds", format_size_rounded(limit.soft)))
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["replica-buffer-too-small"];

    fn check_replicated(target: &str, more: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             {target}\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n{more}"
        ))
    }

    const REDIS_7: &str = "[redis.s]\nversion = \"7.2\"";
    const REDIS_6: &str = "[redis.s]\nversion = \"6.2\"";

    #[test]
    fn what_is_written_during_a_full_sync_must_fit() {
        // 10 GB take 102 seconds. The backlog is large enough for a lost link, and no larger than the hard limit.
        let check_with = |rate: &str, backlog: &str, more: &str| {
            let config = format!("{{ maxmemory = \"10gb\", repl-backlog-size = \"{backlog}\"{more} }}");
            check_replicated(REDIS_7, &format!("write-rate = \"{rate}\"\nconfig = {config}\n"))
        };
        let rate = |rate: &str, more: &str| check_with(rate, "200mb", more);
        assert_eq!(rate("1mb", ""), NONE);
        assert_eq!(rate("3mb", ""), FOUND);
        // The hard limit holds, and the soft one is exceeded for too long.
        assert_eq!(rate("2mb", ""), FOUND);
        assert_eq!(rate("3mb", ", client-output-buffer-limit = \"replica 0 0 0\""), NONE);
        assert_eq!(rate("3mb", ", client-output-buffer-limit = [\"replica 512mb 512mb 60\"]"), NONE);
        // From 7.0 on the hard limit is at least the backlog; the soft one is not.
        assert_eq!(check_with("2mb", "1gb", ", client-output-buffer-limit = [\"replica 64mb 0 0\"]"), NONE);
        assert_eq!(check_replicated(REDIS_7, "config = { maxmemory = \"10gb\" }\n"), NONE);
        assert_eq!(
            check_replicated(REDIS_7, "write-rate = \"9mb\"\nconfig = { repl-backlog-size = \"600mb\" }\n"),
            NONE
        );
    }

    #[test]
    fn with_dual_channel_sync_the_replica_buffers_the_writes() {
        let rest = "write-rate = \"9mb\"\nconfig = { repl-backlog-size = \"600mb\", maxmemory = \"10gb\" }\n";
        assert_eq!(check_replicated("[redis.s]\nversion = \"8.0\"", rest), NONE);
        assert_eq!(check_replicated("[valkey.s]\nversion = \"8.0\"", rest), FOUND);
        let dual = "write-rate = \"9mb\"\nconfig = { repl-backlog-size = \"600mb\", maxmemory = \"10gb\", dual-channel-replication-enabled = true }\n";
        assert_eq!(check_replicated("[valkey.s]\nversion = \"8.0\"", dual), NONE);
    }

    #[test]
    fn up_to_6_2_the_backlog_must_fit() {
        let large_backlog = "config = { repl-backlog-size = \"512mb\" }\n";
        assert_eq!(check_replicated(REDIS_6, large_backlog), FOUND);
        assert_eq!(check_replicated(REDIS_7, large_backlog), NONE);
        assert_eq!(check_replicated(REDIS_6, "config = { repl-backlog-size = \"256mb\" }\n"), NONE);
        let unlimited =
            "config = { repl-backlog-size = \"512mb\", client-output-buffer-limit = \"replica 0 0 0\" }\n";
        assert_eq!(check_replicated(REDIS_6, unlimited), NONE);
    }
}
