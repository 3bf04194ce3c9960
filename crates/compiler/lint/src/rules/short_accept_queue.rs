//! Detects a `net.core.somaxconn` below the listen backlog that a server requests.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::{Fleet, HostId, Server};
use cachewright_servers::names::{LISTEN_BACKLOG, TCP_BACKLOG};

use crate::nodes::{ServersByMachine, kernel_setting, memcached_on_machine};
use crate::{Context, checks, rule};

rule!("short-accept-queue", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);
checks!(Fleet(check));

const SOMAXCONN: &str = "net.core.somaxconn";
/// The kernel's own default since 5.4.
const KERNEL_DEFAULT: i128 = 4096;

fn check(cx: &Context<'_>) {
    let machines = ServersByMachine::new(cx.fleet);
    cx.report_all((0..cx.fleet.hosts.len()).filter_map(|index| diagnostic(cx, &machines, HostId(index))));
}

/// The listen backlog that a server requests. `length` comes first, so that `max` finds the longest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ListenBacklog {
    length: i128,
    subject: String,
    option: &'static str,
    span: Option<Span>,
}

fn listen_backlogs(
    fleet: &Fleet<'_>,
    machines: &ServersByMachine<'_>,
    host: HostId,
) -> impl Iterator<Item = ListenBacklog> {
    let redis = machines.on_host(host).iter().filter_map(redis_backlog);
    redis.chain(memcached_on_machine(fleet, host).filter_map(memcached_backlog))
}

fn redis_backlog(server: &Server<'_>) -> Option<ListenBacklog> {
    Some(ListenBacklog {
        length: server.config.number(TCP_BACKLOG)?,
        subject: server.set.to_string(),
        option: TCP_BACKLOG,
        span: server.config.span(TCP_BACKLOG),
    })
}

fn memcached_backlog(server: Server<'_>) -> Option<ListenBacklog> {
    Some(ListenBacklog {
        length: server.effective_number(LISTEN_BACKLOG)?.into(),
        subject: format!("`{}`", server.set.name.as_str()),
        option: LISTEN_BACKLOG,
        span: server.option(LISTEN_BACKLOG).map(|setting| server.span_of(setting)),
    })
}

fn diagnostic(cx: &Context<'_>, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let sysctl = kernel_setting(cx.fleet, host, SOMAXCONN)?;
    let limit: i128 = sysctl.value.trim().parse().ok()?;
    let ListenBacklog { length: requested, subject, option, span } =
        listen_backlogs(cx.fleet, machines, host).max()?;
    if limit >= requested {
        return None;
    }
    let suggested = requested.max(KERNEL_DEFAULT).to_string();
    let title = format!(
        "`{}` only queues {limit} new connections, but {subject} asks for {requested} (`{option}`)",
        cx.fleet.host(host).name.value
    );
    let mut diagnostic = cx
        .finding(sysctl.span, title)
        .help(format!("set `{SOMAXCONN}` to {suggested} on the host, and write `{suggested}` here"))
        .note("if many clients reconnect at once, those that do not fit into the queue retry seconds later")
        .unsafe_fix(sysctl.span, suggested);
    if let Some(span) = span {
        diagnostic = diagnostic.related(span, "requested here");
    }
    Some(diagnostic)
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn a_queue_as_long_as_requested_is_fine() {
        let check_with = |limit: u32| {
            rule_names(&Example::failing(super::RULE).spec.replace("= 128 }", &format!("= {limit} }}")))
        };
        assert_eq!(check_with(510), ["short-accept-queue"]);
        assert_eq!(check_with(511), [""; 0]);
    }

    #[test]
    fn memcached_has_a_queue_too() {
        let check_with = |limit: u32, config: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", sysctl = {{ \"net.core.somaxconn\" = {limit} }} }}\n\
                 [memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\nconfig = {{ {config} }}\n"
            ))
        };
        assert_eq!(check_with(1023, ""), ["short-accept-queue"]);
        assert_eq!(check_with(1024, ""), [""; 0]);
        assert_eq!(check_with(1024, "listen-backlog = 1025"), ["short-accept-queue"]);
    }
}
