//! Detects kernel limits on open files below what a host's servers need for their connections.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::{Fleet, HostId, Server, Service};
use cachewright_servers::names::{CONN_LIMIT, MAXCLIENTS};

use crate::nodes::{ServersByMachine, kernel_setting, memcached_on_machine};
use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("low-open-files-limit", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts | Runtime);
checks!(Fleet(check));

/// The sysctls that limit open files per process and system-wide.
const PROCESS_LIMIT: &str = "fs.nr_open";
const SYSTEM_LIMIT: &str = "fs.file-max";

fn check(cx: &Context<'_>) {
    cx.report_all(HostedServer::new(cx.fleet).as_ref().and_then(|server| check_runtime(cx, server)));
    let machines = ServersByMachine::new(cx.fleet);
    for host in (0..cx.fleet.hosts.len()).map(HostId) {
        cx.report_all(
            check_process_limit(cx, &machines, host).or_else(|| check_system_limit(cx, &machines, host)),
        );
    }
}

/// The maximum number of file descriptors that a server opens. The count comes first, so that `max` finds the largest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct DescriptorDemand {
    descriptor_count: i128,
    subject: String,
    /// The option that sets the number.
    option: &'static str,
    span: Option<Span>,
}

fn descriptor_demands(
    fleet: &Fleet<'_>,
    machines: &ServersByMachine<'_>,
    host: HostId,
) -> impl Iterator<Item = DescriptorDemand> {
    let redis = machines.on_host(host).iter().filter_map(redis_demand);
    redis.chain(memcached_on_machine(fleet, host).filter_map(memcached_demand))
}

fn redis_demand(server: &Server<'_>) -> Option<DescriptorDemand> {
    let besides_clients = Service::RESERVED_FDS + server.set.cluster_bus_connections();
    Some(DescriptorDemand {
        descriptor_count: server.config.number(MAXCLIENTS)? + i128::from(besides_clients),
        subject: server.set.to_string(),
        option: MAXCLIENTS,
        span: server.config.span(MAXCLIENTS),
    })
}

fn memcached_demand(server: Server<'_>) -> Option<DescriptorDemand> {
    Some(DescriptorDemand {
        descriptor_count: server.effective_number(CONN_LIMIT)?.into(),
        subject: format!("`{}`", server.set.name.as_str()),
        option: CONN_LIMIT,
        span: server.option(CONN_LIMIT).map(|setting| server.span_of(setting)),
    })
}

/// Reports a server that needs more file descriptors than `fs.nr_open` allows per process.
fn check_process_limit(
    cx: &Context<'_>,
    machines: &ServersByMachine<'_>,
    host: HostId,
) -> Option<Diagnostic> {
    let declared = kernel_setting(cx.fleet, host, PROCESS_LIMIT)?;
    let allowed: i128 = declared.value.trim().parse().ok()?;
    let DescriptorDemand { descriptor_count: needed, subject, option, span } =
        descriptor_demands(cx.fleet, machines, host).max()?;
    if allowed >= needed {
        return None;
    }
    let title = format!(
        "{subject} needs {needed} open files, but `{}` only allows {allowed} per process (`{PROCESS_LIMIT}`)",
        cx.fleet.host(host).name.value
    );
    let diagnostic = cx
        .finding(declared.span, title)
        .help(format!(
            "raise `{PROCESS_LIMIT}` to {needed} or more on the host and here, or lower `{option}`"
        ))
        .note(effect(option));
    Some(match span {
        Some(span) => diagnostic.related(span, "requested here"),
        None => diagnostic,
    })
}

/// Reports a host whose servers together need more file descriptors than `fs.file-max` allows.
fn check_system_limit(cx: &Context<'_>, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let declared = kernel_setting(cx.fleet, host, SYSTEM_LIMIT)?;
    let allowed: i128 = declared.value.trim().parse().ok()?;
    let needed: i128 =
        descriptor_demands(cx.fleet, machines, host).map(|demand| demand.descriptor_count).sum();
    if allowed >= needed {
        return None;
    }
    let title = format!(
        "the servers of `{}` may need {needed} open files in total, but it only allows {allowed} (`{SYSTEM_LIMIT}`)",
        cx.fleet.host(host).name.value
    );
    Some(cx.finding(declared.span, title)
            .help(format!("raise `{SYSTEM_LIMIT}` above {needed} on the host and here, or lower `{MAXCLIENTS}` or `{CONN_LIMIT}`"))
            .note("when none are left, servers can neither accept clients nor save their data"))
}

/// Reports an existing server whose container or systemd unit has too low a limit.
fn check_runtime(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let limit = server.runtime.limits.open_files?;
    let (option, needed) = match server.directives() {
        None => (CONN_LIMIT, server.effective_number(CONN_LIMIT)?.into()),
        Some(config) => (MAXCLIENTS, config.number(MAXCLIENTS)? + i128::from(Service::RESERVED_FDS)),
    };
    if needed <= i128::from(limit.value) {
        return None;
    }
    // Only a number of connections that the user has set is reported, and not the default.
    let requested = server.written_at(option)?;
    Some(
        cx.finding(
            limit.span,
            format!("{server} needs {needed} open files, but its limit is {}", limit.value),
        )
        .related(requested, "requested here")
        .help(format!("raise the limit to {needed} or more, or lower `{option}`"))
        .note(effect(option)),
    )
}

fn effect(option: &str) -> &'static str {
    match option {
        CONN_LIMIT => "memcached does not start: \"failed to set rlimit for open files\"",
        _ => "the server lowers `maxclients` to fit, and refuses clients later",
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_with(sysctl: &str) -> Vec<&'static str> {
        rule_names(&Example::failing(super::RULE).spec.replace("\"fs.nr_open\" = 32768", sysctl))
    }

    #[test]
    fn the_limit_must_cover_clients_and_reserved_descriptors() {
        assert_eq!(check_with("\"fs.nr_open\" = 50031"), ["low-open-files-limit"]);
        assert_eq!(check_with("\"fs.nr_open\" = 50032"), [""; 0]);
        assert_eq!(check_with("\"fs.file-max\" = 50031"), ["low-open-files-limit"]);
        assert_eq!(check_with("fs.file-max = 50032"), [""; 0]);
        assert_eq!(check_with("\"fs.nr_open\" = 9, \"fs.file-max\" = 9"), ["low-open-files-limit"], "once");
    }

    #[test]
    fn the_limit_must_cover_memcached_connections() {
        let check_with = |allowed: u32, limit: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", sysctl = {{ \"fs.nr_open\" = {allowed} }} }}\n\
                 [memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\nconfig = {{ {limit} }}\n"
            ))
        };
        assert_eq!(check_with(1023, ""), ["low-open-files-limit"]);
        assert_eq!(check_with(1024, ""), [""; 0]);
        assert_eq!(check_with(4096, "conn-limit = 5000"), ["low-open-files-limit"]);
    }
}
