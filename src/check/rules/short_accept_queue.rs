//! The rule `short-accept-queue`.

use crate::check::memcached::MemcachedServer;
use crate::check::nodes::{ServersByMachine, kernel_setting};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{HostId, Model, Running};

rule!("short-accept-queue", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);

/// The kernel's setting in question.
const NAME: &str = "net.core.somaxconn";
/// The options that set the length of the queue, for Redis and for memcached.
const ASKED: &str = "tcp-backlog";
const ASKED_BY_MEMCACHED: &str = "listen-backlog";
/// The kernel's own default since 5.4.
const USUAL: i128 = 4096;

fn check(model: &Model, findings: &mut Diagnostics) {
    let machines = ServersByMachine::new(model);
    findings.extend((0..model.hosts.len()).filter_map(|at| finding(model, &machines, HostId(at))));
}

/// The queue that a server requests.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Queue {
    length: i128,
    who: String,
    option: &'static str,
    /// Where that is set.
    place: Option<Span>,
}

/// The queue of each server of a machine.
fn queues(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> impl Iterator<Item = Queue> {
    let redis = |running: &Running<'_>| {
        let length = running.number(ASKED)?;
        Some(Queue { length, who: running.servers.to_string(), option: ASKED, place: running.place(ASKED) })
    };
    let memcached = |server: MemcachedServer<'_>| {
        let option = ASKED_BY_MEMCACHED;
        let place = server.option(option).map(|given| server.span(given));
        Some(Queue {
            length: server.number(option)?.into(),
            who: format!("`{}`", server.name()),
            option,
            place,
        })
    };
    let memcacheds = MemcachedServer::on_machine(model, host).filter_map(memcached);
    machines.on(host).iter().filter_map(redis).chain(memcacheds)
}

fn finding(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let declared = kernel_setting(model, host, NAME)?;
    let most: i128 = declared.value.trim().parse().ok()?;
    let Queue { length: asked, who, option, place } = queues(model, machines, host).max()?;
    if most >= asked {
        return None;
    }
    let enough = asked.max(USUAL).to_string();
    let title = format!(
        "`{}` only queues {most} new connections, but {who} asks for {asked} (`{option}`)",
        model.host(host).name.value
    );
    let mut finding = Diagnostic::new(RULE, declared.span, title)
        .help(format!("set `{NAME}` to {enough} on the host, and write `{enough}` here"))
        .note("if many clients reconnect at once, those that do not fit into the queue retry seconds later")
        .guess(declared.span, enough);
    if let Some(place) = place {
        finding = finding.related(place, "requested here");
    }
    Some(finding)
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn a_queue_as_long_as_requested_is_fine() {
        let with =
            |most: u32| rule_names(&super::RULE.failing().spec.replace("= 128 }", &format!("= {most} }}")));
        assert_eq!(with(510), ["short-accept-queue"]);
        assert_eq!(with(511), [""; 0]);
    }

    #[test]
    fn memcached_has_a_queue_too() {
        let with = |most: u32, config: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", sysctl = {{ \"net.core.somaxconn\" = {most} }} }}\n\
                 [memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\nconfig = {{ {config} }}\n"
            ))
        };
        assert_eq!(with(1023, ""), ["short-accept-queue"]);
        assert_eq!(with(1024, ""), [""; 0]);
        assert_eq!(with(1024, "listen-backlog = 1025"), ["short-accept-queue"]);
    }
}
