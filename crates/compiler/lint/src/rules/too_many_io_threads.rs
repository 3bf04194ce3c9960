//! Detects machines whose servers have more I/O threads than there are CPUs.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Span, Spanned};
use cachewright_model::{Fleet, HostId, Node, ServerSet};
use cachewright_servers::names::IO_THREADS;

use crate::{Context, checks, rule};

rule!("too-many-io-threads", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);
checks!(Fleet(check));

/// A machine with declared CPUs, and its servers with several threads.
struct MachineThreads<'m> {
    cpus: Spanned<i64>,
    host: HostId,
    servers: Vec<ServerThreads<'m>>,
}

struct ServerThreads<'m> {
    set: &'m str,
    io_threads: i128,
    span: Span,
}

fn check(cx: &Context<'_>) {
    let mut reported: BTreeSet<Span> = BTreeSet::new();
    for machine in machines(cx.fleet).into_values() {
        let sum: i128 = machine.servers.iter().map(|server| server.io_threads).sum();
        if sum <= i128::from(machine.cpus.value) {
            continue;
        }
        let Some(largest) = machine.servers.iter().max_by_key(|server| server.io_threads) else { continue };
        // One line can set the threads on many machines.
        if reported.insert(largest.span) {
            cx.report(diagnostic(cx, &machine, largest, sum));
        }
    }
}

fn diagnostic(
    cx: &Context<'_>,
    machine: &MachineThreads<'_>,
    largest: &ServerThreads<'_>,
    sum: i128,
) -> Diagnostic {
    let host = &cx.fleet.host(machine.host).name.value;
    let cpus = machine.cpus.value;
    let unit = if cpus == 1 { "CPU" } else { "CPUs" };
    let is_only_server = machine.servers.len() == 1;
    let title = if is_only_server {
        format!("`{}` has {sum} I/O threads, but `{host}` only has {cpus} {unit}", largest.set)
    } else {
        format!("the servers of `{host}` have {sum} I/O threads in total, but it only has {cpus} {unit}")
    };
    let help = if is_only_server && cpus > 1 {
        format!("write `io-threads = {}` or less", cpus - 1)
    } else if is_only_server {
        "write `io-threads = 1`".to_owned()
    } else {
        format!(
            "lower `io-threads` until the total is {} or less; servers with 1 do not count",
            (cpus - 1).max(1)
        )
    };
    let mut diagnostic =
        cx.finding(largest.span, title).related(machine.cpus.span, "its CPUs").help(help).note(
            "a thread that waits for a CPU delays all others, so the server is slower than with one thread",
        );
    if !is_only_server {
        let all: Vec<String> = machine
            .servers
            .iter()
            .map(|server| format!("{} of `{}`", server.io_threads, server.set))
            .collect();
        diagnostic = diagnostic.note(all.join(", "));
    }
    let owners: BTreeSet<&str> = machine.servers.iter().map(|server| server.set).collect();
    if owners.len() == 1 { diagnostic.owned_by(largest.set) } else { diagnostic }
}

/// Each machine that declares its CPUs, by address, with its servers that have several I/O threads.
fn machines<'m>(fleet: &Fleet<'m>) -> BTreeMap<&'m str, MachineThreads<'m>> {
    let mut machines: BTreeMap<&str, MachineThreads<'_>> = BTreeMap::new();
    for (index, host) in fleet.hosts.iter().enumerate() {
        let Some(cpus) = host.spec.cpus else { continue };
        let new = MachineThreads { cpus, host: HostId(index), servers: Vec::new() };
        // Hosts with the same address are one machine. If they disagree, the larger number counts.
        let known = machines.get(fleet.machine_address(HostId(index)));
        if known.is_none_or(|known| known.cpus.value < cpus.value) {
            machines.insert(fleet.machine_address(HostId(index)), new);
        }
    }
    for set in fleet.servers().filter(|set| set.all_nodes_resolved) {
        for node in &set.nodes {
            let Some(machine) = machines.get_mut(fleet.machine_address(node.host)) else { continue };
            let Some(io_threads) = effective_io_threads(set, node) else { continue };
            let span = node.setting_or_node_span(IO_THREADS);
            machine.servers.push(ServerThreads { set: &set.name.value, io_threads, span });
        }
    }
    machines
}

/// The I/O threads of a server, if it has more than the main one.
fn effective_io_threads<'m>(servers: &'m ServerSet, node: &'m Node) -> Option<i128> {
    let number = node.config.configured_integer(IO_THREADS)?;
    let facts = node.config.setting(IO_THREADS)?.directive?.at(servers.target.versions.last);
    // Some versions silently lower a number above their maximum.
    let clamped = facts.and_then(|facts| facts.clamp).map_or(number, |(_, max)| number.min(max));
    (clamped > 1).then_some(clamped)
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["too-many-io-threads"];

    /// One host. `host` continues its inline table, and `hosts` names it once for each server that runs on it.
    fn spec(host: &str, target: &str, hosts: &str, threads: u8) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\"{host} }}\n{target}\n\
             topology = \"standalone\"\nhosts = [{hosts}]\nconfig = {{ io-threads = {threads} }}\n"
        )
    }

    const REDIS: &str = "[redis.s]\nversion = \"7.2\"";
    const VALKEY: &str = "[valkey.s]\nversion = \"8.0\"";

    #[test]
    fn threads_are_compared_with_declared_cpus() {
        assert_eq!(rule_names(&spec(", cpus = 4", REDIS, "\"a\"", 4)), NONE);
        assert_eq!(rule_names(&spec(", cpus = 4", REDIS, "\"a\"", 5)), FOUND);
        assert_eq!(rule_names(&spec("", REDIS, "\"a\"", 64)), NONE);
        assert_eq!(rule_names(&spec(", cpus = 4", REDIS, "\"a\", \"a\"", 2)), NONE);
        assert_eq!(rule_names(&spec(", cpus = 4", REDIS, "\"a\", \"a\"", 3)), FOUND);
        assert_eq!(rule_names(&spec(", cpus = 1", REDIS, "\"a\", \"a\"", 1)), NONE);
    }

    #[test]
    fn valkey_8_0_starts_sixteen_at_most() {
        assert!(rule_names(&spec(", cpus = 16", VALKEY, "\"a\"", 64)).iter().all(|name| *name != FOUND[0]));
        assert!(rule_names(&spec(", cpus = 15", VALKEY, "\"a\"", 64)).iter().any(|name| *name == FOUND[0]));
    }

    #[test]
    fn the_help_has_the_right_number() {
        let diagnostics = diagnose(&spec(", cpus = 4", REDIS, "\"a\"", 8));
        assert_eq!(diagnostics[0].help, ["write `io-threads = 3` or less".into()]);
        let diagnostics = diagnose(&spec(", cpus = 1", REDIS, "\"a\"", 8));
        assert_eq!(diagnostics[0].help, ["write `io-threads = 1`".into()]);
    }
}
