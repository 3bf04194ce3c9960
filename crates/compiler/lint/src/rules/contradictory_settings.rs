//! Detects combinations of settings with which a server does not start.

use cachewright_diagnostic::{Diagnostic, Help, Suggestion, builtin};
use cachewright_model::{Node, Part, ServerSet};
use cachewright_servers::names::{
    ACLFILE, BIND, CLUSTER_BUS_PORT_PROTECTED_MODE, CLUSTER_ENABLED, CLUSTER_PORT, PORT, REPLICAOF,
    TLS_CLUSTER, TLS_PORT, TLS_REPLICATION, UNIXSOCKET, USER,
};
use cachewright_servers::value::StartupError;

use crate::nodes::startup_errors;
use crate::{Context, checks, rule};

rule!(builtin::CONTRADICTORY_SETTINGS);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for servers in cx.fleet.servers_and_sentinels() {
        for (problem, node) in startup_errors(servers) {
            // If the spec has a `tls` table but the build lacks TLS, `incomplete-tls` reports it.
            if problem == StartupError::TlsNotBuilt && servers.lacks(&[Part::Tls]) {
                continue;
            }
            if let Some(problem) = contradiction(problem)
                && !servers.is_unknown(problem.directives)
            {
                cx.report(diagnose(cx, servers, node, &problem));
            }
        }
    }
    cx.report_all(cx.fleet.servers().filter_map(|item| check_cluster_bus(cx, item)));
}

/// From Redis 8.12 on, a node refuses to start if its bus has neither TLS nor a setting that accepts that.
fn check_cluster_bus(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let server = set.servers().find(|server| {
        server.config.bool_equals(CLUSTER_ENABLED, true)
            && server.config.bool_equals(TLS_CLUSTER, false)
            && server.config.bool_equals(CLUSTER_BUS_PORT_PROTECTED_MODE, true)
    })?;
    let span = server.config.span(CLUSTER_BUS_PORT_PROTECTED_MODE).unwrap_or(set.version_span);
    let title = format!("the nodes of {set} refuse to start: their cluster bus has no TLS");
    let accept = "or, if a firewall lets only trusted hosts reach the bus port, add this";
    let setting = || Suggestion::set(CLUSTER_BUS_PORT_PROTECTED_MODE, false);
    let diagnostic = cx
        .finding(span, title)
        .help_for_spec("declare a `tls` table: nodes then use TLS among themselves")
        .help_for_spec(Help::new(format!("{accept} to `config`"), setting()))
        .help_for_files("set `tls-cluster yes` on all nodes")
        .help_for_files(Help::new(accept, setting()))
        .note("anyone who can reach the bus port can join the cluster, and read, change or delete all data");
    Some(diagnostic.owned_by(&set.name))
}

/// How a contradiction is reported.
struct Contradiction {
    /// The directives involved, the most likely culprit first.
    directives: &'static [&'static str],
    description: String,
    help: String,
    /// The message that the server logs.
    server_error: &'static str,
}

impl Contradiction {
    fn new(
        directives: &'static [&'static str],
        description: &str,
        help: &str,
        server_error: &'static str,
    ) -> Self {
        Contradiction { directives, description: description.to_owned(), help: help.to_owned(), server_error }
    }
}

/// `None` if another rule reports the problem.
fn contradiction(problem: StartupError) -> Option<Contradiction> {
    let contradiction = match problem {
        StartupError::TlsWithoutCertificate
        | StartupError::TlsWithoutCa
        | StartupError::DuplicatePort { .. } => return None,
        StartupError::TlsNotBuilt => Contradiction::new(
            &[TLS_PORT, TLS_REPLICATION, TLS_CLUSTER],
            "uses TLS, but is built without it",
            "declare a build with TLS (`build = { tls = true }`), or remove the directive",
            "Failed finding TLS support.",
        ),
        StartupError::ReplicaofInCluster => Contradiction::new(
            &[REPLICAOF, CLUSTER_ENABLED],
            "has `replicaof`, which cluster nodes refuse",
            "remove `replicaof`: in a cluster, replicas follow the primary of their shard",
            "replicaof directive not allowed in cluster mode",
        ),
        StartupError::UsersAndAclFile => Contradiction::new(
            &[USER, ACLFILE],
            "has users both in its configuration and in an ACL file",
            "declare them under `users`: cachewright then generates the ACL file",
            "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid",
        ),
        StartupError::ClusterBusPortTooHigh { port, max } => Contradiction {
            directives: &[PORT, TLS_PORT, CLUSTER_PORT, TLS_CLUSTER],
            description: format!(
                "is a cluster node on port {port}, but its bus port, 10000 higher, would exceed 65535"
            ),
            help: format!(
                "use a port up to {max}, or set the port of the bus with `cluster-port` (7.0 and later)"
            ),
            server_error: "Redis port number too high.",
        },
        StartupError::ListensNowhere => Contradiction::new(
            &[PORT, TLS_PORT, BIND, UNIXSOCKET],
            "does not listen anywhere: it has no port, TLS port or Unix socket, or no address",
            "give it a port and an address, or a `unixsocket`",
            "Configured to not listen anywhere, exiting.",
        ),
        StartupError::ClusterWithoutAddress => Contradiction::new(
            &[BIND, CLUSTER_ENABLED],
            "is a cluster node without an address to listen on",
            "remove `bind`, or give it an address",
            "No bind address is configured, but it is required for the Cluster bus.",
        ),
    };
    Some(contradiction)
}

fn diagnose(cx: &Context<'_>, servers: &ServerSet, node: &Node, problem: &Contradiction) -> Diagnostic {
    // The first directive that is set gets the main label, and the others are related to it.
    let mut spans = problem.directives.iter().filter_map(|name| {
        let setting = node.config.setting(name)?;
        Some((*name, setting.origin.span()?))
    });
    let title = format!("{servers} {}", problem.description);
    let (first, primary_span) = spans.next().unwrap_or(("", node.span));
    let mut diagnostic = cx.finding(primary_span, title).help(&problem.help);
    for (name, span) in spans.filter(|(_, span)| *span != primary_span) {
        diagnostic = diagnostic.related(span, format!("`{name}` is set here"));
    }
    if !first.is_empty() && !diagnostic.related.is_empty() {
        diagnostic = diagnostic.label(format!("`{first}` is set here"));
    }
    diagnostic = diagnostic.note(format!("the server does not start: \"{}\"", problem.server_error));
    diagnostic.owned_by(servers.owner())
}
