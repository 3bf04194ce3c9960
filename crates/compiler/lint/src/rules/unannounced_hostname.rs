//! Detects a cluster that redirects clients by host name while some nodes announce none, a cluster with TLS that cannot
//! announce its names, and a sentinel that announces a name which its peers do not resolve.
//!
//! A [`Link`] is a connection that one server or sentinel (its `client`) opens to another (its `server`). An end of a
//! link has a `peer()` if it is an existing sentinel, which was read from its own files and not from a spec.

use std::collections::BTreeSet;
use std::net::IpAddr;

use cachewright_diagnostic::{Diagnostic, Level, quoted_list};
use cachewright_model::links::{Link, LinkEnd, LinkKind};
use cachewright_model::peers::is_host;
use cachewright_model::{ConfigValue, Node, Origin, ServerSet};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ANNOUNCE_IP, CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_PREFERRED_ENDPOINT_TYPE, RESOLVE_HOSTNAMES,
};
use cachewright_servers::value::Value;

use crate::{Context, checks, rule};

rule!("unannounced-hostname", group: Topology, level: Error, enabled: ByDefault, needs: Roles | Addresses);
checks!(Fleet(check));

/// The title names up to this many nodes, and otherwise says how many there are.
const MAX_LISTED_NODES: usize = 3;

fn check(cx: &Context<'_>) {
    let mut reported = BTreeSet::new();
    let voting = cx.fleet.links_where(|kind| matches!(kind, LinkKind::Voting { .. }));
    cx.report_all(
        voting
            .iter()
            .filter_map(|item| check_sentinels(cx, item))
            .filter(|found| reported.insert(found.span())),
    );
    for servers in cx.fleet.clusters() {
        if !servers.is_unknown(&[CLUSTER_PREFERRED_ENDPOINT_TYPE, CLUSTER_ANNOUNCE_HOSTNAME]) {
            cx.report_all(check_cluster(cx, servers));
            cx.report_all(check_tls_cluster(cx, servers));
        }
    }
}

/// Reports a sentinel that announces a host name to one that does not resolve names, and so drops its messages
/// (`sentinelProcessHelloMessage`).
fn check_sentinels(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let Link { client, server, .. } = link;
    let announced = server.config.sentinel_directive(ANNOUNCE_IP)?;
    // A derived setting is what cachewright would write for a spec. An existing sentinel does not have it.
    if server.peer().is_some() && matches!(announced.origin, Origin::Derived(..)) {
        return None;
    }
    let address = announced.text()?;
    let is_hostname = is_host(address) && address.parse::<IpAddr>().is_err();
    if !is_hostname || may_resolve_hostnames(client) {
        return None;
    }
    let title = format!("{client} ignores {server}, which announces a host name: `resolve-hostnames` is off");
    let diagnostic = cx
        .finding(announced.origin.span()?, title)
        .help("turn on `resolve-hostnames` on all sentinels, or announce an IP address")
        .note("a failover needs the votes of a majority of the sentinels");
    Some(Diagnostic { owner: server.owner(), ..diagnostic })
}

/// Whether the sentinel resolves host names, or that is unknown.
fn may_resolve_hostnames(sentinel: &LinkEnd<'_>) -> bool {
    // Before 6.2, a sentinel resolves every name.
    let always_resolves = sentinel.set.target.versions.first < Version::new(6, 2, 0);
    if always_resolves || sentinel.is_unknown(RESOLVE_HOSTNAMES) {
        return true;
    }
    let Some(setting) = sentinel.config.sentinel_directive(RESOLVE_HOSTNAMES) else { return false };
    // What a spec would derive is not in the file of an existing sentinel.
    let is_in_file = sentinel.peer().is_none() || !matches!(setting.origin, Origin::Derived(..));
    is_in_file && !setting.is(&Value::Bool(false))
}

fn prefers_hostname(node: &Node) -> bool {
    let setting = node.config.setting(CLUSTER_PREFERRED_ENDPOINT_TYPE);
    setting.is_some_and(|setting| setting.value == ConfigValue::Known(Value::Enum("hostname")))
}

fn lacks_hostname(node: &Node) -> bool {
    let Some(setting) = node.config.setting(CLUSTER_ANNOUNCE_HOSTNAME) else { return true };
    matches!(&setting.value, ConfigValue::Known(Value::Text(text)) if text.is_empty())
}

/// Reports a cluster with TLS whose nodes have names, but give clients IP addresses although nobody chose that.
fn check_tls_cluster(cx: &Context<'_>, servers: &ServerSet) -> Option<Diagnostic> {
    let tls = servers.tls.as_ref()?;
    let is_chosen = |node: &Node| node.config.setting(CLUSTER_PREFERRED_ENDPOINT_TYPE).is_some();
    if servers.platform.is_managed() || servers.nodes.iter().any(is_chosen) {
        return None;
    }
    let named = servers.nodes.iter().map(|node| cx.fleet.host(node.host)).find(|host| host.ip().is_none())?;
    let help = if servers.target.versions.first < Version::new(7, 0, 0) {
        "raise `version` to 7.0 or later, where nodes can announce their names"
    } else {
        "give all nodes names with only letters, digits, `-` and `.`, so that they can announce them"
    };
    let title = format!(
        "{servers} uses TLS, but gives clients IP addresses instead of names such as `{}`",
        named.address.value
    );
    let diagnostic = cx
        .finding(tls.span, title)
        .help(help)
        .note("clients refuse a certificate that lacks the address that they are given")
        .owned_by(servers.owner());
    Some(Diagnostic { level: Level::Warning, ..diagnostic })
}

fn check_cluster(cx: &Context<'_>, servers: &ServerSet) -> Option<Diagnostic> {
    let redirecting = servers.nodes.iter().find(|node| prefers_hostname(node))?;
    let unannounced: Vec<&str> =
        servers.nodes.iter().filter(|node| lacks_hostname(node)).map(|node| node.id.0.as_str()).collect();
    let first = servers.node(unannounced.first()?)?;
    let host = cx.fleet.host(first.host);
    let mut help =
        format!("set `{CLUSTER_ANNOUNCE_HOSTNAME}` for each node to the name by which clients reach it");
    if host.ip().is_none() {
        help = format!("{help}, such as `{}`", host.address.value);
    }
    let reason = match unannounced.len() {
        all if all == servers.nodes.len() => "no node announces one".to_owned(),
        1..=MAX_LISTED_NODES => {
            format!(
                "{} announce{} none",
                quoted_list(&unannounced),
                if unannounced.len() == 1 { "s" } else { "" }
            )
        }
        many => format!("{many} nodes announce none"),
    };
    let title = format!("clients of {servers} are redirected to `?` instead of a host name: {reason}");
    Some(
        cx.finding(redirecting.setting_or_node_span(CLUSTER_PREFERRED_ENDPOINT_TYPE), title)
            .help(help)
            .help(format!("or remove `{CLUSTER_PREFERRED_ENDPOINT_TYPE}`: clients then get IP addresses"))
            .note("clients get \"MOVED 15495 ?:7000\": nodes only know the names that others announce")
            .owned_by(servers.owner()),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    const FOUND: [&str; 1] = ["unannounced-hostname"];

    #[test]
    fn a_cluster_with_tls_is_reported_if_it_cannot_announce_its_names() {
        let by_address = Example::failing(super::RULE).spec;
        let (by_address, _) = by_address.split_once("[redis.catalog.config]").unwrap();
        let by_address =
            format!("{by_address}tls = {{ cert-file = '/c', key-file = '/k', ca-cert-file = '/a' }}\n");
        let by_name = by_address.replace("10.0.1.11", "cache-a.example.org");
        let is_reported = |spec: &str| rule_names(spec).contains(&FOUND[0]);
        assert!(!is_reported(&by_name));
        assert!(is_reported(&by_name.replace("\"7.2\"", "\"6.2\"")));
        assert!(!is_reported(&by_address.replace("\"7.2\"", "\"6.2\"")));
        let with_ipv6 = by_name.replace("10.0.2.11", "fd00::2");
        assert!(is_reported(&with_ipv6));
        assert!(!is_reported(&format!("{with_ipv6}config.cluster-preferred-endpoint-type = 'ip'")));
    }

    #[test]
    fn every_node_has_to_announce_its_name() {
        let fails = &Example::failing(super::RULE).spec;
        let passes = &Example::passing(super::RULE).spec;
        assert_eq!(rule_names(&passes.replacen("cache-c.example.org", "", 1)), FOUND);
        assert_eq!(rule_names(&fails.replace("\"hostname\"", "\"ip\"")), [""; 0]);
        assert_eq!(rule_names(&fails.replace("\"hostname\"", "\"unknown-endpoint\"")), [""; 0]);
        assert_eq!(rule_names(&fails.replace("\"hostname\"", "\"name\"")), ["invalid-value"]);
    }
}
