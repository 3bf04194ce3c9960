//! Detects a replication backlog that overflows or expires before a broken link is detected, which forces a full
//! sync.

use cachewright_diagnostic::{Diagnostic, Span, Spanned};
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{REPL_BACKLOG_SIZE, REPL_BACKLOG_TTL, REPL_TIMEOUT};
use cachewright_servers::value::format_size;

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("short-backlog", group: Durability, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Servers(check));

const MEGABYTE: i128 = 1 << 20;

fn check(cx: &Context<'_>, set: &ServerSet) {
    if !set.has_replicas() {
        return;
    }
    if let Some(rate) = set.write_rate_per_primary() {
        for (span, nodes) in group_by_span(set, |server| small_size_span(server, rate)) {
            cx.report_all(size_diagnostic(cx, span, &nodes, rate));
        }
    }
    for (span, nodes) in group_by_span(set, short_ttl_span) {
        cx.report_all(ttl_diagnostic(cx, span, &nodes));
    }
}

/// The bytes that are written, at `rate` bytes a second, before a broken link times out.
fn needed_size(server: &Server<'_>, rate: u64) -> Option<i128> {
    Some(i128::from(rate) * server.config.number(REPL_TIMEOUT)?)
}

/// If the backlog is too small, the span of its size, or else of the write rate.
fn small_size_span(server: &Server<'_>, rate: Spanned<u64>) -> Option<Span> {
    let is_too_small = server.config.number(REPL_BACKLOG_SIZE)? < needed_size(server, rate.value)?;
    is_too_small.then(|| server.config.span(REPL_BACKLOG_SIZE).unwrap_or(rate.span))
}

fn size_diagnostic(
    cx: &Context<'_>,
    span: Span,
    nodes: &[Server<'_>],
    rate: Spanned<u64>,
) -> Option<Diagnostic> {
    let server = nodes.first()?;
    let size = server.config.number(REPL_BACKLOG_SIZE)?;
    let timeout = server.config.number(REPL_TIMEOUT)?;
    let rounded_up = (needed_size(server, rate.value)? + MEGABYTE - 1) / MEGABYTE * MEGABYTE;
    let suggested = format_size(u64::try_from(rounded_up).ok()?);

    let title = format!(
        "the backlog of {} holds {} of writes, but a broken link is only detected after {timeout} seconds",
        describe_nodes(nodes),
        describe_capacity(size, i128::from(rate.value))
    );
    let mut diagnostic = cx.finding(span, title)
        .help(format!("write `{REPL_BACKLOG_SIZE} = \"{suggested}\"` or more, or lower `{REPL_TIMEOUT}`"))
        .note(format!(
            "{} a second for {timeout} seconds is {suggested}; a replica that misses more than the {} in the backlog needs a full sync",
            format_size(rate.value),
            format_size(u64::try_from(size).ok()?)
        ));
    if span != rate.span {
        diagnostic = diagnostic.related(rate.span, "the write rate is set here");
    }
    Some(diagnostic)
}

/// The span of a `repl-backlog-ttl` that is shorter than `repl-timeout`.
fn short_ttl_span(server: &Server<'_>) -> Option<Span> {
    let ttl = server.config.number(REPL_BACKLOG_TTL)?;
    // With 0, the server never frees the backlog.
    let expires_too_soon = ttl > 0 && ttl < server.config.number(REPL_TIMEOUT)?;
    if expires_too_soon { server.config.span(REPL_BACKLOG_TTL) } else { None }
}

fn ttl_diagnostic(cx: &Context<'_>, span: Span, nodes: &[Server<'_>]) -> Option<Diagnostic> {
    let server = nodes.first()?;
    let ttl = server.config.number(REPL_BACKLOG_TTL)?;
    let timeout = server.config.number(REPL_TIMEOUT)?;
    let title = format!(
        "{} frees its backlog {ttl} seconds after it loses its last replica, which may only reconnect after {timeout} seconds",
        describe_nodes(nodes)
    );
    let diagnostic = cx
        .finding(span, title)
        .suggest(
            format!("use at least {timeout} (`{REPL_TIMEOUT}`), such as the default"),
            REPL_BACKLOG_TTL,
            3600,
        )
        .note("without the backlog, the replica needs a full sync");
    Some(diagnostic)
}

/// Describes how many seconds of writes a backlog holds.
fn describe_capacity(size: i128, rate: i128) -> String {
    match size / rate.max(1) {
        0 => "less than a second".to_owned(),
        1 => "a second".to_owned(),
        seconds => format!("{seconds} seconds"),
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn spec_with(config: &str) -> String {
        Example::failing(super::RULE)
            .spec
            .replace("appendonly = true", &format!("appendonly = true\n{config}"))
    }

    #[test]
    fn the_backlog_must_hold_the_write_rate_times_the_timeout() {
        let reported = ["short-backlog"];
        assert_eq!(rule_names(&spec_with("repl-backlog-size = \"299mb\"")), reported);
        assert_eq!(rule_names(&spec_with("repl-backlog-size = \"300mb\"")), [""; 0]);
        assert_eq!(rule_names(&spec_with("repl-backlog-size = \"60mb\"\nrepl-timeout = 12")), [""; 0]);
        assert_eq!(rule_names(&spec_with("").replace("write-rate = \"5mb\"\n", "")), [""; 0]);
    }

    #[test]
    fn the_backlog_must_last_as_long_as_the_timeout() {
        let check_with = |ttl: u32| {
            rule_names(&spec_with(&format!("repl-backlog-size = \"300mb\"\nrepl-backlog-ttl = {ttl}")))
        };
        assert_eq!(check_with(59), ["short-backlog"]);
        assert_eq!(check_with(60), [""; 0]);
        assert_eq!(check_with(0), [""; 0], "it is never freed");
    }

    #[test]
    fn each_shard_gets_its_share_of_the_writes() {
        let cluster = |rate: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[valkey.s]\nversion = \"8.0\"\n\
                 topology = \"cluster\"\nhosts = [\"a\"]\nshards = 3\nreplicas = 1\nsurvives = \"nothing\"\n\
                 write-rate = \"{rate}\"\n"
            ))
        };
        let reported = |rate| cluster(rate).contains(&"short-backlog");
        assert!(!reported("512kb"), "10 MB are enough for 170 kB a second");
        assert!(reported("513kb"));
    }
}
