//! The rule `too-many-io-threads`.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::rule;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span};
use crate::model::{HostId, Model, Node, Servers};

rule!("too-many-io-threads", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);

/// A machine with declared CPUs, and its servers with several threads.
struct Machine<'m> {
    cpus: At<i64>,
    host: HostId,
    servers: Vec<Threads<'m>>,
}

struct Threads<'m> {
    deployment: &'m str,
    number: i128,
    place: Span,
}

fn check(model: &Model, findings: &mut Diagnostics) {
    let mut reported: BTreeSet<Span> = BTreeSet::new();
    for machine in machines(model).into_values() {
        let sum: i128 = machine.servers.iter().map(|server| server.number).sum();
        let most = machine.servers.iter().max_by_key(|server| server.number);
        let Some(most) = most.filter(|_| sum > i128::from(machine.cpus.value)) else { continue };
        if reported.insert(most.place) {
            findings.push(finding(model, &machine, most, sum));
        }
    }
}

fn finding(model: &Model, machine: &Machine<'_>, most: &Threads<'_>, sum: i128) -> Diagnostic {
    let host = &model.host(machine.host).name.value;
    let cpus = machine.cpus.value;
    let unit = if cpus == 1 { "CPU" } else { "CPUs" };
    let alone = machine.servers.len() == 1;
    let title = if alone {
        format!("`{}` has {sum} I/O threads, but `{host}` only has {cpus} {unit}", most.deployment)
    } else {
        format!("the servers of `{host}` have {sum} I/O threads in total, but it only has {cpus} {unit}")
    };
    let help = if alone && cpus > 1 {
        format!("write `io-threads = {}` or less", cpus - 1)
    } else if alone {
        "write `io-threads = 1`".to_owned()
    } else {
        format!(
            "lower `io-threads` until the total is {} or less; servers with 1 do not count",
            (cpus - 1).max(1)
        )
    };
    let mut finding =
        Diagnostic::new(RULE, most.place, title).related(machine.cpus.span, "its CPUs").help(help).note(
            "a thread that waits for a CPU delays all others, so the server is slower than with one thread",
        );
    if !alone {
        let all: Vec<String> = machine
            .servers
            .iter()
            .map(|server| format!("{} of `{}`", server.number, server.deployment))
            .collect();
        finding = finding.note(all.join(", "));
    }
    let owners: BTreeSet<&str> = machine.servers.iter().map(|server| server.deployment).collect();
    if owners.len() == 1 { finding.of(most.deployment) } else { finding }
}

fn machines(model: &Model) -> BTreeMap<&str, Machine<'_>> {
    let mut machines: BTreeMap<&str, Machine<'_>> = BTreeMap::new();
    for (at, host) in model.hosts.iter().enumerate() {
        let Some(cpus) = host.spec.cpus else { continue };
        let new = Machine { cpus, host: HostId(at), servers: Vec::new() };
        let known = machines.get(model.machine(HostId(at)));
        if known.is_none_or(|known| known.cpus.value < cpus.value) {
            machines.insert(model.machine(HostId(at)), new);
        }
    }
    for deployment in model.deployments.iter().filter(|deployment| deployment.complete) {
        let servers = Servers::of_deployment(deployment);
        for node in &deployment.nodes {
            let (Some(machine), Some(number)) =
                (machines.get_mut(model.machine(node.host)), threads(&servers, node))
            else {
                continue;
            };
            let place = servers.on(node).place_or_node("io-threads");
            machine.servers.push(Threads { deployment: &deployment.name.value, number, place });
        }
    }
    machines
}

/// The I/O threads of a server, if it has more than the main one.
fn threads<'m>(servers: &Servers<'m>, node: &'m Node) -> Option<i128> {
    let number = servers.on(node).integer("io-threads")?;
    let facts = servers.on(node).setting("io-threads")?.directive?.at(servers.target.versions.last);
    let most = facts.and_then(|facts| facts.clamp).map_or(number, |(_, most)| number.min(most));
    (most > 1).then_some(most)
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["too-many-io-threads"];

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
        assert!(rule_names(&spec(", cpus = 16", VALKEY, "\"a\"", 64)).iter().all(|code| *code != FOUND[0]));
        assert!(rule_names(&spec(", cpus = 15", VALKEY, "\"a\"", 64)).iter().any(|code| *code == FOUND[0]));
    }

    #[test]
    fn the_help_has_the_right_number() {
        let findings = diagnose(&spec(", cpus = 4", REDIS, "\"a\"", 8));
        assert_eq!(findings[0].help, ["write `io-threads = 3` or less".into()]);
        let findings = diagnose(&spec(", cpus = 1", REDIS, "\"a\"", 8));
        assert_eq!(findings[0].help, ["write `io-threads = 1`".into()]);
    }
}
