//! Detects a machine whose servers fit by their limits, but not with allocator overhead, buffers and copy-on-write
//! during a save.
//!
//! A [`Footprint`] lists the memory uses on one machine of a spec. [`check_runtime`] covers an existing server with its
//! container or systemd unit. If the limits alone do not fit, `memory-overcommitted` reports that instead.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::Model;
use cachewright_model::sizing::footprint::{
    ALLOCATOR_OVERHEAD_DIVISOR, Footprint, MEMCACHED_BYTES, MemoryUse, PROCESS_BYTES, footprints,
};
use cachewright_servers::value::format_size_rounded;

use super::memory_overcommitted::{
    group_identical_machines, is_overcommitted, limit_diagnostic, machine_diagnostic, more_memory_help,
};
use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("peak-above-memory", group: Memory, level: Warning, enabled: ByDefault, needs: Hosts | Runtime);
checks!(Spec(check_hosts), Hosted(check_hosted));

fn check_hosted(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_runtime(cx, server));
}

fn check_hosts(cx: &Context<'_>, model: &Model) {
    let exceeded = footprints(model).into_iter().filter(|footprint| {
        let peak_exceeds_memory = footprint.sum(counted_uses(model, footprint)) > footprint.host_memory.value;
        // Servers without a limit can only raise the peak, so the finding holds with them too.
        peak_exceeds_memory && !is_overcommitted(footprint)
    });
    for (footprint, others) in group_identical_machines(exceeded.collect()) {
        let host = &model.host(footprint.host).name.value;
        let is_counted = counted_uses(model, &footprint);
        let available = footprint.host_memory.value;
        let needed = footprint.sum(is_counted);
        let title = format!(
            "`{host}` has {} of memory, but its servers may need {} when they are full{}",
            format_size_rounded(available),
            format_size_rounded(needed),
            if is_counted(MemoryUse::CopyOnWrite) { " and saving to disk" } else { "" }
        );
        let mut diagnostic = machine_diagnostic(model, cx, &footprint, &others, title)
            .help(format!(
                "lower `maxmemory` by {} in total, or {}",
                format_size_rounded(needed - available),
                more_memory_help(model, &footprint)
            ))
            .note(format!("what counts:\n{}", footprint.table(is_counted)));
        let unknown = deployments_without_write_rate(&footprint);
        if !unknown.is_empty() && is_counted(MemoryUse::AssumedCopyOnWrite) {
            let note = format!(
                "`write-rate` of {} is not declared, so this assumes that a save copies a quarter of the data",
                quoted_list(&unknown)
            );
            diagnostic = diagnostic.note(note);
        }
        cx.report(diagnostic);
    }
}

/// Returns a predicate for the kinds of memory use that count towards the peak.
///
/// For a container without a declared write rate, only what every full server needs counts. That gives it the same
/// verdict from a spec as from its own files, which never have a write rate.
fn counted_uses(model: &Model, footprint: &Footprint<'_>) -> fn(MemoryUse) -> bool {
    let owner = footprint.only_owner().and_then(|name| model.deployment(name));
    let has_write_rate = owner.is_some_and(|deployment| deployment.spec.write_rate.is_some());
    if has_write_rate || !model.host(footprint.host).platform.has_containers() {
        return |_| true;
    }
    |kind| {
        kind.is_declared() || matches!(kind, MemoryUse::Process | MemoryUse::Allocator | MemoryUse::Sentinel)
    }
}

/// The deployments that do not declare their write rate.
fn deployments_without_write_rate<'m>(footprint: &Footprint<'m>) -> Vec<&'m str> {
    let guessed = footprint.items.iter().filter(|item| item.kind == MemoryUse::AssumedCopyOnWrite);
    let owners: BTreeSet<&str> = guessed.map(|item| item.owner).collect();
    owners.into_iter().collect()
}

/// Only counts what every full server needs, because the write rate is unknown.
fn check_runtime(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let limit = server.runtime.limits.memory?.value;
    let data = server.max_memory()?.value;
    // Only memcached has no config.
    let overhead = if server.directives().is_some() {
        PROCESS_BYTES + data / ALLOCATOR_OVERHEAD_DIVISOR
    } else {
        MEMCACHED_BYTES
    };
    // `memory-overcommitted` reports data that exceeds the limit by itself.
    let headroom = limit.checked_sub(data)?;
    if headroom >= overhead {
        return None;
    }
    limit_diagnostic(cx, server, "which leaves too little memory for the process itself within its limit of")
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];

    fn spec(memory: &str, deployment: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\", memory = \"{memory}\" }}\n[redis.s]\n\
             version = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{deployment}"
        )
    }

    #[test]
    fn a_server_that_never_forks_needs_no_room_for_copies() {
        let never_saves = "config = { maxmemory = \"7gb\", save = [] }\n";
        let saves = "config = { maxmemory = \"7gb\" }\n";
        assert_eq!(rule_names(&spec("8gb", never_saves)), NONE);
        assert_eq!(rule_names(&spec("8gb", saves)), ["peak-above-memory"]);
        assert_eq!(rule_names(&spec("8gb", &format!("write-rate = 0\n{saves}"))), NONE);
        assert_eq!(
            rule_names(&spec("8gb", &format!("write-rate = \"20mb\"\n{saves}"))),
            ["peak-above-memory"]
        );
    }

    #[test]
    fn a_container_only_needs_room_for_copies_with_a_write_rate() {
        let check = |maxmemory: &str, rest: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\nplatform = \"compose\"\n[redis.s]\nversion = \"7.2\"\n\
                 topology = \"standalone\"\ncontainer.memory = \"1gb\"\nconfig.maxmemory = \"{maxmemory}\"\n{rest}"
            ))
        };
        assert_eq!(check("900mb", ""), NONE);
        assert_eq!(check("1000mb", ""), ["peak-above-memory"]);
        assert_eq!(check("900mb", "write-rate = \"20mb\""), ["peak-above-memory"]);
    }

    #[test]
    fn a_server_without_a_limit_does_not_hide_the_others() {
        let other = "[redis.t]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = 7000\n";
        let spec = spec("8gb", &format!("config = {{ maxmemory = \"7gb\" }}\n{other}"));
        assert_eq!(rule_names(&spec), ["peak-above-memory"]);
        // The other limits alone exceed the memory.
        assert_eq!(rule_names(&spec.replace("7gb", "9gb")), ["memory-overcommitted"]);
    }
}
