//! Detects TLS setups that cannot work: missing certificates, a build without TLS, or peers that disagree.
//!
//! There are three groups of checks. [`check_link`] is for existing servers, whose files name the addresses of their
//! peers. A [`Link`] is a connection that one server or sentinel (its `client`) opens to another (its `server`).
//! [`check_sets`] checks the settings of each set of servers, and [`check_spec`] the `tls` table from which a spec derives
//! them.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Span, Spanned};
use cachewright_model::links::{Link, LinkKind};
use cachewright_model::spec::TlsSpec;
use cachewright_model::{Deployment, Model, Monitor, Part, ServerSet, Topology};
use cachewright_servers::names::{
    ANNOUNCE_PORT, PORT, REPLICA_ANNOUNCE_PORT, TLS_AUTH_CLIENTS, TLS_CA_CERT_DIR, TLS_CA_CERT_FILE,
    TLS_CERT_FILE, TLS_CLUSTER, TLS_KEY_FILE, TLS_PORT, TLS_REPLICATION,
};
use cachewright_servers::value::StartupError;

use super::peers_locked_out::broken_link;
use super::plaintext_links::is_plain_bus_beside_tls;
use crate::nodes::tls_errors;
use crate::{Context, checks, rule};

rule!("incomplete-tls", group: Security, level: Error, enabled: Always, needs: Settings & SelfManaged | Addresses);
checks!(Fleet(check), Spec(check_spec));

fn check(cx: &Context<'_>) {
    if cx.fleet.knowledge.known.has(Fact::Addresses) {
        let mut reported_spans = BTreeSet::new();
        let mut reported_clients = BTreeSet::new();
        for link in cx.fleet.links() {
            // One mistake breaks many links, so each client and each line is only reported once.
            if let Some(found) = check_link(&link)
                && reported_clients.insert(link.client.declaration().span)
                && reported_spans.insert(found.span())
            {
                cx.report(found);
            }
        }
    }
    if cx.fleet.knowledge.known.has(Fact::Settings) {
        check_sets(cx);
    }
}

/// Reports a server or sentinel that uses TLS where its peer does not, or the other way round.
fn check_link(link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, .. } = link;
    let tls_setting = link.tls_setting();
    let uses_tls = client.config.boolean(tls_setting)?;
    let port = match link.written_port {
        Some(port) => i128::from(port),
        None => announced_port(link)?,
    };
    if uses_tls && Some(port) == server.config.number(PORT) {
        // Point at the line that chose the port: the client's if it names one, or else the server's.
        let (span, help) = match link.written_port {
            Some(_) => (link.span, format!("give {} a `tls-port`, and connect to that", link.server)),
            None => (
                server.setting_or_node_span(PORT),
                format!(
                    "give {} a `tls-port` and `{tls_setting} yes`, so that it announces that port",
                    link.server
                ),
            ),
        };
        return Some(
            broken_link(RULE, link, span, "it connects to a plain-text port with TLS")
                .related(client.setting_or_node_span(tls_setting), "this turns on TLS")
                .help(help),
        );
    }
    let has_plain_bus = matches!(link.kind, LinkKind::Cluster) && is_plain_bus_beside_tls(server.config);
    if uses_tls || has_plain_bus || Some(port) != server.config.number(TLS_PORT) {
        return None;
    }
    Some(
        broken_link(RULE, link, link.span, "it connects to a TLS port without TLS")
            .related(server.setting_or_node_span(TLS_PORT), "the TLS port")
            .suggest("give it a certificate, and connect with TLS", tls_setting, true),
    )
}

/// The port that the link's server announces to its peers at run time (`sentinelSendHello`, and `syncWithMaster` for a
/// replica). `None` if the settings do not show it.
fn announced_port(link: &Link<'_>) -> Option<i128> {
    let server = link.server.config;
    let tls_port = server.number(TLS_PORT).filter(|port| *port != 0);
    let port = server.number(PORT)?;
    if port == 0 {
        return tls_port;
    }
    // The cluster bus has a port of its own, and a port that is announced by hand may be forwarded to either.
    let has_own_port = server.number(REPLICA_ANNOUNCE_PORT).is_some_and(|port| port != 0)
        || (link.server.is_sentinel() && link.server.config.sentinel_directive(ANNOUNCE_PORT).is_some());
    let is_unknown = [TLS_PORT, TLS_REPLICATION].iter().any(|name| link.server.is_unknown(name));
    if matches!(link.kind, LinkKind::Cluster) || has_own_port || is_unknown {
        return None;
    }
    if server.bool_equals(TLS_REPLICATION, true) { tls_port.or(Some(port)) } else { Some(port) }
}

fn check_sets(cx: &Context<'_>) {
    // `check_build` reports TLS in a build without it.
    for servers in cx.fleet.servers_and_sentinels().filter(|servers| !servers.lacks(&[Part::Tls])) {
        cx.report_all(check_certificates(cx, servers));
        if servers.is_server() {
            cx.report_all(check_nodes_agree(cx, servers));
        }
    }
}

/// Checks the `tls` tables of a spec.
fn check_spec(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers_and_sentinels() {
        if let Some(diagnostic) = check_build(cx, deployment) {
            cx.report(diagnostic);
            continue;
        }
        cx.report_all(check_second_port(cx, deployment));
        if deployment.is_server() {
            cx.report_all(check_plaintext_links(cx, deployment));
        }
    }
    for deployment in model.servers() {
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(sentinels) = model.sentinel_set(&monitor.sentinel_set)
        {
            cx.report_all(check_sentinels_agree(cx, deployment, monitor, sentinels));
        }
    }
}

/// Reports a `tls` table in the spec for servers that were built without TLS support.
fn check_build(cx: &Context<'_>, servers: &Deployment) -> Option<Diagnostic> {
    if servers.target.build.tls {
        return None;
    }
    let tls = servers.spec.tls.as_ref()?;
    let build =
        servers.spec.build.as_ref().and_then(|build| build.tls).map_or(servers.name.span, |flag| flag.span);
    let title = format!("{servers} has a TLS table, but is built without TLS");
    Some(
        cx.finding(certificate_span(tls.span, &tls.value), title)
            .related(build, "the build is declared here")
            .help("remove the table, or run a build with TLS")
            .owned_by(servers.owner()),
    )
}

/// Reports `plain-port = true` in a `tls` table without `port`. TLS then takes over the server's only port.
fn check_second_port(cx: &Context<'_>, servers: &Deployment) -> Option<Diagnostic> {
    let tls = servers.spec.tls.as_ref()?;
    let flag = tls.plain_port.filter(|flag| flag.value && tls.port.is_none())?;
    Some(
        cx.finding(flag.span, format!("{servers} has only one port, and that uses TLS"))
            .help("add `port = …` to the table for a TLS port next to the plain one")
            .owned_by(servers.owner()),
    )
}

/// The span of `cert-file`, because underlining the whole table would take too much space.
fn certificate_span(table: Span, tls: &TlsSpec) -> Span {
    tls.cert_file.as_ref().map_or(table, |file| file.span)
}

/// Reports a missing certificate, key or CA, without which the server does not start.
fn check_certificates(cx: &Context<'_>, servers: &ServerSet) -> Diagnostics {
    const ENABLING_SETTINGS: [&str; 3] = [TLS_PORT, TLS_REPLICATION, TLS_CLUSTER];
    const TLS_SETTINGS: [&str; 8] = [
        TLS_PORT,
        TLS_REPLICATION,
        TLS_CLUSTER,
        TLS_AUTH_CLIENTS,
        TLS_CERT_FILE,
        TLS_KEY_FILE,
        TLS_CA_CERT_FILE,
        TLS_CA_CERT_DIR,
    ];
    let mut diagnostics = Diagnostics::default();
    if servers.is_unknown(&TLS_SETTINGS) {
        return diagnostics;
    }
    // A table without its certificate or key is already reported as `missing-key`.
    let lacks = |name: &str| servers.nodes.iter().any(|node| node.config.setting(name).is_none());
    if servers.tls.is_some() && (lacks(TLS_CERT_FILE) || lacks(TLS_KEY_FILE)) {
        return diagnostics;
    }
    for (problem, node) in tls_errors(servers) {
        let enabling_setting = ENABLING_SETTINGS.iter().find(|name| node.config.setting(name).is_some());
        let cause = enabling_setting.map_or(node.span, |name| node.setting_or_node_span(name));
        let span = servers.tls.and(node.config.span(TLS_CERT_FILE)).unwrap_or(cause);
        let diagnostic = match problem {
            StartupError::TlsWithoutCertificate => {
                let title = format!("{servers} uses TLS without a certificate and its key");
                cx.finding(cause, title)
                    .help_for_spec(
                        "declare both in a table: `tls = { cert-file = …, key-file = …, ca-cert-file = … }`",
                    )
                    .help_for_files("set `tls-cert-file`, `tls-key-file` and `tls-ca-cert-file`")
                    .note("the server does not start: \"No tls-cert-file configured!\"")
            }
            StartupError::TlsWithoutCa => {
                let title = format!("{servers} checks certificates, but has no CA to check them with");
                cx.finding(span, title)
                    .help_for_spec("add `ca-cert-file` or `ca-cert-dir` to the table")
                    .help_for_files("set `tls-ca-cert-file` or `tls-ca-cert-dir`")
                    .note("client certificates are checked by default; those of primaries and other nodes always are")
            }
            _ => continue,
        };
        diagnostics.push(diagnostic.owned_by(servers.owner()));
    }
    diagnostics
}

/// A kind of traffic between servers that has its own switch in the `tls` table.
struct PeerTraffic {
    key: &'static str,
    /// The value of `key`, if it is set.
    uses_tls: Option<Spanned<bool>>,
    /// Whether the deployment has this kind of traffic.
    exists: bool,
    /// Who sends the traffic, for the message.
    senders: &'static str,
}

/// Reports replication or a cluster bus that is configured without TLS although the servers only have a TLS port.
fn check_plaintext_links(cx: &Context<'_>, deployment: &Deployment) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let (Some(tls), Some(spec)) = (deployment.tls, &deployment.spec.tls) else { return diagnostics };
    if tls.has_plain_port {
        return diagnostics;
    }
    let has_replicas = deployment.nodes.len() > 1 && !deployment.is_standalone();
    let links = [
        PeerTraffic {
            key: "replication",
            uses_tls: spec.replication,
            exists: has_replicas,
            senders: "replicas",
        },
        PeerTraffic {
            key: "cluster-bus",
            uses_tls: spec.cluster_bus,
            exists: deployment.in_cluster()
                && !deployment.servers().all(|server| is_plain_bus_beside_tls(server.config)),
            senders: "the nodes",
        },
    ];
    for PeerTraffic { key, uses_tls, exists, senders } in links {
        let Some(flag) = uses_tls else { continue };
        if flag.value || !exists {
            continue;
        }
        let title =
            format!("`{key}` of `{}` does not use TLS, but no plain port is open", deployment.name.value);
        let other_way = if spec.port.is_some() {
            "remove `plain-port = false`"
        } else {
            "add `port = …` to the table for a TLS port next to the plain one"
        };
        diagnostics.push(
            cx.finding(flag.span, title)
                .help(format!("remove `{key} = false`, or {other_way}"))
                .note(format!("{senders} would send plain text to a TLS port"))
                .owned_by(&deployment.name),
        );
    }
    diagnostics
}

/// Reports a deployment in which `tls-replication` or `tls-cluster` is on for some nodes and off for others.
fn check_nodes_agree(cx: &Context<'_>, servers: &ServerSet) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    let switches = [TLS_REPLICATION, TLS_CLUSTER];
    for name in switches.into_iter().filter(|name| !servers.is_unknown(&[name])) {
        let tls_node = servers.nodes.iter().find(|node| node.config.bool_equals(name, true));
        let plaintext_node = servers.nodes.iter().find(|node| !node.config.bool_equals(name, true));
        let (Some(tls_node), Some(plaintext_node)) = (tls_node, plaintext_node) else { continue };
        let title = format!("`{name}` is on for `{}`, but off for `{}`", tls_node.id, plaintext_node.id);
        diagnostics.push(
            cx.finding(plaintext_node.setting_or_node_span(name), title)
                .related(tls_node.setting_or_node_span(name), "on here")
                .help("remove it, and use one TLS table for all nodes")
                .owned_by(servers.owner()),
        );
    }
    diagnostics
}

/// Reports sentinels that use TLS while the servers they monitor do not, or the other way round.
fn check_sentinels_agree(
    cx: &Context<'_>,
    deployment: &Deployment,
    monitor: &Monitor,
    sentinel_set: &Deployment,
) -> Option<Diagnostic> {
    let servers_use_tls = deployment.tls.is_some_and(|tls| tls.replication);
    let sentinels_use_tls = sentinel_set.tls.is_some_and(|tls| tls.replication);
    let both_built_with_tls = deployment.target.build.tls && sentinel_set.target.build.tls;
    if servers_use_tls == sentinels_use_tls || !both_built_with_tls {
        return None;
    }
    let name = &deployment.name.value;
    let set_name = &sentinel_set.name.value;
    let (title, help) = if servers_use_tls && sentinel_set.tls.is_some() {
        (
            format!("`{name}` replicates over TLS, but its sentinels `{set_name}` connect to it without TLS"),
            format!("remove `replication = false` from the TLS table of `[sentinels.{set_name}]`"),
        )
    } else if servers_use_tls {
        (
            format!("`{name}` replicates over TLS, but its sentinels `{set_name}` do not use it"),
            format!("give `[sentinels.{set_name}]` a TLS table, or watch `{name}` with other sentinels"),
        )
    } else {
        (
            format!("the sentinels `{set_name}` use TLS, but `{name}` does not"),
            format!("give `{name}` a TLS table, or watch it with sentinels without one"),
        )
    };
    let side_with_tls = if servers_use_tls { deployment } else { sentinel_set };
    let tls_span = match &side_with_tls.spec.tls {
        Some(table) => Some(certificate_span(table.span, &table.value)),
        None => side_with_tls.tls.map(|tls| tls.span),
    };
    let mut diagnostic = cx.finding(monitor.sentinel_set.span, title).help(help);
    if let Some(tls_span) = tls_span {
        diagnostic = diagnostic.related(tls_span, "TLS is declared here");
    }
    Some(
        diagnostic
            .note("sentinels use TLS for all servers or for none, and know replicas by the port that replication uses")
            .owned_by(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    const TABLE: &str = "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\" }\n";

    /// The arguments are further lines for the table of the sentinel set, and for that of the deployment.
    fn check_with_sentinels(sentinel_set: &str, deployment: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             [sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\"]\n{sentinel_set}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
             sentinel = {{ set = \"m\", quorum = 2 }}\nsurvives = \"nothing\"\n{deployment}"
        ))
    }

    #[test]
    fn sentinels_and_servers_have_to_agree() {
        let none: [&str; 0] = [];
        assert_eq!(check_with_sentinels("", ""), none);
        assert_eq!(check_with_sentinels(TABLE, TABLE), none);
        assert_eq!(check_with_sentinels(TABLE, ""), ["incomplete-tls"]);
        assert_eq!(check_with_sentinels("", TABLE), ["incomplete-tls"]);
    }

    #[test]
    fn plain_replication_needs_a_plain_port() {
        let plain = TABLE.replace(" }", ", replication = false }");
        assert_eq!(check_with_sentinels("", &plain), ["incomplete-tls"]);
        let both = TABLE.replace(" }", ", replication = false, port = 6380 }");
        assert_eq!(check_with_sentinels("", &both), [""; 0]);
    }

    #[test]
    fn a_build_without_tls_is_one_finding() {
        for version in ["6.2", "7.0", "7.2", "8.0"] {
            let text = Example::passing(super::RULE).spec.replace("7.2", version);
            let rules = rule_names(&format!("{text}build = {{ tls = false }}\n"));
            assert_eq!(rules, ["incomplete-tls"], "{version}");
        }
    }

    #[test]
    fn replication_needs_a_ca_too() {
        let table = "tls = { cert-file = \"/c\", key-file = \"/k\", auth-clients = \"no\" }\n";
        assert_eq!(check_with_sentinels(TABLE, table), ["incomplete-tls"]);
    }

    fn check_with_two_hosts(deployment: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\nhosts.a.address = \"127.0.0.1\"\nhosts.b.address = \"127.0.0.2\"\n\
         [redis.s]\nversion = \"7.2\"\n{deployment}\n"
        ))
    }

    const REPLICATED: &str = "topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]";

    #[test]
    fn without_certificate_checks_only_replicas_need_a_ca() {
        let table = "tls = { cert-file = \"/c\", key-file = \"/k\", auth-clients = \"no\" }";
        let standalone = "topology = \"standalone\"\nhosts = [\"a\", \"b\"]";
        assert_eq!(check_with_two_hosts(&format!("{standalone}\n{table}")), [""; 0]);
        assert_eq!(check_with_two_hosts(&format!("{REPLICATED}\n{table}")), ["incomplete-tls"]);
    }

    #[test]
    fn replication_over_tls_contradicts_a_build_without_it() {
        let rules =
            check_with_two_hosts(&format!("{REPLICATED}\nbuild.tls = false\nconfig.tls-replication = true"));
        assert!(rules.contains(&"contradictory-settings"), "{rules:?}");
    }
}
