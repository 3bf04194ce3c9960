//! The rule `too-few-files`.

use crate::check::memcached::MemcachedServer;
use crate::check::nodes::{ServersByMachine, kernel_setting};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Deployment, HostId, Model, Running, Service};

rule!("too-few-files", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);

/// The limits of open files for one process, and for all together.
const PROCESS: &str = "fs.nr_open";
const MACHINE: &str = "fs.file-max";
const CLIENTS: &str = "maxclients";
const CONNECTIONS: &str = "conn-limit";

fn check(model: &Model, findings: &mut Diagnostics) {
    let machines = ServersByMachine::new(model);
    for host in (0..model.hosts.len()).map(HostId) {
        findings.extend(process(model, &machines, host).or_else(|| machine(model, &machines, host)));
    }
}

/// The most files that a server opens.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Files {
    number: i128,
    who: String,
    /// The option that sets the number.
    option: &'static str,
    /// Where that is set.
    place: Option<Span>,
}

/// The files of each server of a machine.
fn files(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> impl Iterator<Item = Files> {
    let redis = |running: &Running<'_>| {
        let links = running.servers.deployment.map_or(0, Deployment::bus_links);
        let number = running.number(CLIENTS)? + i128::from(Service::RESERVED_FILES + links);
        Some(Files {
            number,
            who: running.servers.to_string(),
            option: CLIENTS,
            place: running.place(CLIENTS),
        })
    };
    let memcached = |server: MemcachedServer<'_>| {
        let option = CONNECTIONS;
        let place = server.option(option).map(|given| server.span(given));
        Some(Files {
            number: server.number(option)?.into(),
            who: format!("`{}`", server.name()),
            option,
            place,
        })
    };
    let memcacheds = MemcachedServer::on_machine(model, host).filter_map(memcached);
    machines.on(host).iter().filter_map(redis).chain(memcacheds)
}

/// A server that needs more files than the kernel allows a process.
fn process(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let declared = kernel_setting(model, host, PROCESS)?;
    let most: i128 = declared.value.trim().parse().ok()?;
    let Files { number: needed, who, option, place } = files(model, machines, host).max()?;
    if most >= needed {
        return None;
    }
    let title = format!(
        "{who} needs {needed} open files, but `{}` only allows {most} per process (`{PROCESS}`)",
        model.host(host).name.value
    );
    let note = if option == CONNECTIONS {
        "memcached does not start: \"failed to set rlimit for open files\"".to_owned()
    } else {
        format!("the server lowers `{CLIENTS}` to fit, and refuses clients later")
    };
    let finding = Diagnostic::new(RULE, declared.span, title)
        .help(format!("raise `{PROCESS}` to {needed} or more on the host and here, or lower `{option}`"))
        .note(note);
    Some(match place {
        Some(place) => finding.related(place, "requested here"),
        None => finding,
    })
}

/// Servers that together need more files than the kernel allows.
fn machine(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let declared = kernel_setting(model, host, MACHINE)?;
    let most: i128 = declared.value.trim().parse().ok()?;
    let needed: i128 = files(model, machines, host).map(|files| files.number).sum();
    (most < needed).then(|| {
        let title = format!(
            "the servers of `{}` may need {needed} open files in total, but it only allows {most} (`{MACHINE}`)",
            model.host(host).name.value
        );
        Diagnostic::new(RULE, declared.span, title)
            .help(format!("raise `{MACHINE}` above {needed} on the host and here, or lower `{CLIENTS}` or `{CONNECTIONS}`"))
            .note("when none are left, servers can neither accept clients nor save their data")
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn with(sysctl: &str) -> Vec<&'static str> {
        rule_names(&super::RULE.failing().spec.replace("\"fs.nr_open\" = 32768", sysctl))
    }

    #[test]
    fn clients_and_the_servers_own() {
        assert_eq!(with("\"fs.nr_open\" = 50031"), ["too-few-files"]);
        assert_eq!(with("\"fs.nr_open\" = 50032"), [""; 0]);
        assert_eq!(with("\"fs.file-max\" = 50031"), ["too-few-files"]);
        assert_eq!(with("fs.file-max = 50032"), [""; 0]);
        assert_eq!(with("\"fs.nr_open\" = 9, \"fs.file-max\" = 9"), ["too-few-files"], "once");
    }

    #[test]
    fn connections_of_memcached() {
        let with = |most: u32, limit: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", sysctl = {{ \"fs.nr_open\" = {most} }} }}\n\
                 [memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\nconfig = {{ {limit} }}\n"
            ))
        };
        assert_eq!(with(1023, ""), ["too-few-files"]);
        assert_eq!(with(1024, ""), [""; 0]);
        assert_eq!(with(4096, "conn-limit = 5000"), ["too-few-files"]);
    }
}
