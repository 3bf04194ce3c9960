//! Detects a `net.core.somaxconn` below the listen backlog that a server requests.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{EffectiveConfig, HostId, Model, ReadConfig};
use cachewright_servers::names::{LISTEN_BACKLOG, TCP_BACKLOG};

use crate::memcached::MemcachedServer;
use crate::nodes::{ServersByMachine, kernel_setting};
use crate::rule;

rule!("short-accept-queue", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);

const SOMAXCONN: &str = "net.core.somaxconn";
/// The kernel's own default since 5.4.
const KERNEL_DEFAULT: i128 = 4096;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let machines = ServersByMachine::new(model);
    diagnostics
        .extend((0..model.hosts.len()).filter_map(|index| diagnostic(model, &machines, HostId(index))));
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
    model: &Model,
    machines: &ServersByMachine<'_>,
    host: HostId,
) -> impl Iterator<Item = ListenBacklog> {
    let redis = machines.on_host(host).iter().filter_map(redis_backlog);
    redis.chain(MemcachedServer::on_machine(model, host).filter_map(memcached_backlog))
}

fn redis_backlog(server: &EffectiveConfig<'_>) -> Option<ListenBacklog> {
    Some(ListenBacklog {
        length: server.number(TCP_BACKLOG)?,
        subject: server.deployment.to_string(),
        option: TCP_BACKLOG,
        span: server.span(TCP_BACKLOG),
    })
}

fn memcached_backlog(server: MemcachedServer<'_>) -> Option<ListenBacklog> {
    Some(ListenBacklog {
        length: server.effective_number(LISTEN_BACKLOG)?.into(),
        subject: format!("`{}`", server.deployment_name()),
        option: LISTEN_BACKLOG,
        span: server.option(LISTEN_BACKLOG).map(|setting| server.span(setting)),
    })
}

fn diagnostic(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let sysctl = kernel_setting(model, host, SOMAXCONN)?;
    let limit: i128 = sysctl.value.trim().parse().ok()?;
    let ListenBacklog { length: requested, subject, option, span } =
        listen_backlogs(model, machines, host).max()?;
    if limit >= requested {
        return None;
    }
    let suggested = requested.max(KERNEL_DEFAULT).to_string();
    let title = format!(
        "`{}` only queues {limit} new connections, but {subject} asks for {requested} (`{option}`)",
        model.host(host).name.value
    );
    let mut diagnostic = Diagnostic::new(RULE, sysctl.span, title)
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
