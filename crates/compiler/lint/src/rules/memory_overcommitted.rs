//! Detects a machine or container whose servers' memory limits add up to more than its memory.
//!
//! A [`Footprint`] lists the memory uses on one machine of a spec. The *declared* ones are the limits, such as
//! `maxmemory`. [`check_runtime`] covers an existing server with its container or systemd unit. The `pub(super)`
//! functions are shared with other rules about memory, such as `peak-above-memory`, which adds the overhead.

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::Model;
use cachewright_model::runtime::Runtime;
use cachewright_model::sizing::footprint::{Footprint, MemoryUse, PROCESS_BYTES, footprints};
use cachewright_servers::names::{MAXMEMORY, MEMORY_LIMIT};
use cachewright_servers::value::format_size_rounded;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("memory-overcommitted", group: Memory, level: Error, enabled: ByDefault, needs: Hosts | Runtime, tag: Contradiction);
checks!(Spec(check_hosts), Hosted(check_hosted));

/// Keeps the message short; the table in its note lists every limit.
const MAX_RELATED_SPANS: usize = 3;

fn check_hosted(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_runtime(cx, server));
}

fn check_hosts(cx: &Context<'_>, model: &Model) {
    let exceeded = footprints(model).into_iter().filter(is_overcommitted).collect();
    for (footprint, others) in group_identical_machines(exceeded) {
        let host = &model.host(footprint.host).name.value;
        let available = footprint.host_memory.value;
        let needed = footprint.sum(MemoryUse::is_declared);
        let title = format!(
            "`{host}` has {} of memory, but the limits of its servers add up to {}",
            format_size_rounded(available),
            format_size_rounded(needed)
        );
        let mut diagnostic = machine_diagnostic(model, cx, &footprint, &others, title);
        let limits = footprint.items.iter().filter(|item| item.kind.is_declared());
        for (item, span) in limits.filter_map(|item| Some((item, item.span?))).take(MAX_RELATED_SPANS) {
            let each = if item.count == 1 { String::new() } else { format!(" each, {} of them", item.count) };
            diagnostic = diagnostic.related(
                span,
                format!("`{}` may take {}{each}", item.owner, format_size_rounded(item.bytes_per_server)),
            );
        }
        cx.report(
            diagnostic
                .help(format!(
                    "lower these limits by {} in total, or {}",
                    format_size_rounded(needed - available),
                    more_memory_help(model, &footprint)
                ))
                .note(format!("what counts:\n{}", footprint.table(MemoryUse::is_declared))),
        );
    }
}

pub(super) fn more_memory_help(model: &Model, footprint: &Footprint<'_>) -> &'static str {
    if model.host(footprint.host).platform.has_containers() {
        "raise `container.memory`"
    } else {
        "move a server to another machine"
    }
}

/// Whether the declared limits alone exceed the memory of the machine.
pub(super) fn is_overcommitted(footprint: &Footprint<'_>) -> bool {
    footprint.sum(MemoryUse::is_declared) > footprint.host_memory.value
}

/// Groups machines with the same memory and servers, as (first, others).
pub(super) fn group_identical_machines(
    footprints: Vec<Footprint<'_>>,
) -> Vec<(Footprint<'_>, Vec<Footprint<'_>>)> {
    let mut groups: Vec<(Footprint<'_>, Vec<Footprint<'_>>)> = Vec::new();
    for footprint in footprints {
        let identical = groups.iter_mut().find(|(first, _)| {
            first.host_memory.value == footprint.host_memory.value && first.items == footprint.items
        });
        match identical {
            Some((_, others)) => others.push(footprint),
            None => groups.push((footprint, Vec::new())),
        }
    }
    groups
}

/// Builds a diagnostic at a machine's declared `memory`, with a note that lists `others`, which have the same problem.
pub(super) fn machine_diagnostic(
    model: &Model,
    cx: &Context<'_>,
    footprint: &Footprint<'_>,
    others: &[Footprint<'_>],
    title: String,
) -> Diagnostic {
    let mut diagnostic = cx.finding(footprint.host_memory.span, title);
    let names: Vec<&str> = others.iter().map(|other| model.host(other.host).name.value.as_str()).collect();
    if !names.is_empty() {
        diagnostic = diagnostic.note(format!("the same applies to {}", quoted_list(&names)));
    }
    match footprint.only_owner() {
        Some(owner) => diagnostic.owned_by(owner),
        None => diagnostic,
    }
}

fn check_runtime(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    if server.max_memory()?.value <= server.runtime.limits.memory?.value {
        return None;
    }
    limit_diagnostic(cx, server, "but it is killed at its memory limit of")
}

/// A finding that compares a server's own memory limit with that of its container or unit. `relation` joins the two
/// sizes in the title.
pub(super) fn limit_diagnostic(
    cx: &Context<'_>,
    server: &HostedServer<'_>,
    relation: &str,
) -> Option<Diagnostic> {
    let limit = server.runtime.limits.memory?;
    let max_memory = server.max_memory()?;
    let allowed = format_size_rounded(limit.value);
    let data = format_size_rounded(max_memory.value);
    let diagnostic = cx
        .finding(max_memory.span, format!("{server} may store {data}, {relation} {allowed}"))
        .related(limit.span, "the limit for the whole process")
        .help("raise the limit");
    Some(suggest_max_memory(diagnostic, "or, if its data fits", server, limit.value))
}

/// Suggests a `maxmemory` for a container with `limit` bytes: three quarters of what the empty process leaves free.
/// The rest is for fragmentation, buffers and saves.
pub(super) fn suggest_max_memory(
    diagnostic: Diagnostic,
    help: &str,
    server: &HostedServer<'_>,
    limit: u64,
) -> Diagnostic {
    let megabytes = ((limit.saturating_sub(PROCESS_BYTES) >> 20) * 3 / 4).max(2);
    let diagnostic = note_default_limit(diagnostic, server.runtime);
    // Only memcached has no config. Its limit is a number of megabytes.
    match server.directives() {
        Some(_) => diagnostic.suggest(help, MAXMEMORY, format!("{megabytes}mb")),
        None => diagnostic.suggest(help, MEMORY_LIMIT, i128::from(megabytes)),
    }
}

/// Says where a memory limit comes from if the user has not written it.
pub(super) fn note_default_limit(diagnostic: Diagnostic, runtime: &Runtime) -> Diagnostic {
    match &runtime.limits.memory_field {
        Some(field) => diagnostic
            .note(format!("the memory limit is the chart's default: its value `{field}` sets another")),
        None => diagnostic,
    }
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Owner;

    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];

    /// Two servers on one host. `memory` continues the host's inline table, and `more` the deployment's table.
    fn spec(memory: &str, more: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\"{memory} }}\n[redis.s]\nversion = \"7.2\"\n\
             topology = \"standalone\"\nhosts = [\"a\", \"a\"]\n{more}"
        )
    }

    #[test]
    fn limits_are_compared_with_what_is_declared() {
        let two = "config = { maxmemory = \"4gb\", save = [] }\n";
        assert_eq!(rule_names(&spec(", memory = \"7gb\"", two)), ["memory-overcommitted"]);
        // This rule only adds up the limits.
        assert_eq!(rule_names(&spec(", memory = \"8gb\"", two)), ["peak-above-memory"]);
        assert_eq!(rule_names(&spec(", memory = \"9gb\"", two)), NONE);
        assert_eq!(rule_names(&spec("", two)), NONE);
        assert_eq!(
            rule_names(&spec(", memory = \"1gb\"", "config = { maxmemory = \"lots\" }\n")),
            ["invalid-value"]
        );
        assert_eq!(rule_names(&spec(", memory = \"1gb\"", "config = 3\n")), ["wrong-type"]);
        assert_eq!(rule_names(&spec(", memory = \"1gb\"", "")), NONE, "nothing is known without a limit");
    }

    #[test]
    fn identical_machines_are_one_finding() {
        let hosts: Vec<String> = (1..=6)
            .map(|index| format!("h{index} = {{ address = \"10.0.0.{index}\", memory = \"3gb\" }}\n"))
            .collect();
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\n{}[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nshards = 3\n\
             replicas = 1\nlints.open-cluster-bus = \"allow\"\nreplication = {{ password = {{ env = \"P\" }} }}\n\
             hosts = [\"h1\", \"h2\", \"h3\", \"h4\", \"h5\", \"h6\"]\nconfig = {{ maxmemory = \"4gb\" }}\n",
            hosts.concat()
        );
        let diagnostics = diagnose(&spec);
        assert_eq!(diagnostics.len(), 1, "{diagnostics:?}");
        assert_eq!(diagnostics[0].owner, Some(Owner::Deployment("c".to_owned())));
        assert!(
            diagnostics[0]
                .notes
                .iter()
                .any(|note| note == "the same applies to `h2`, `h3`, `h4`, `h5` and `h6`")
        );
    }
}
