//! Detects servers on a public address: Redis and Valkey without TLS, and memcached without authentication.

use cachewright_diagnostic::{Diagnostic, Level, Span, Spanned};
use cachewright_model::access::{
    Authentication, Reachability, address_reachability, authentication, default_user, is_harmless,
    node_reachability, protected_mode_applies,
};
use cachewright_model::{ConfigValue, Fleet, Node, Part, ServerSet};
use cachewright_servers::names::{BIND, LISTEN, PORT};
use cachewright_servers::value::Value;

use crate::access::{has_invalid_auth_settings, has_unknown_tls};
use crate::{Context, checks, rule};

rule!("public-plaintext", group: Security, level: Warning, enabled: ByDefault, needs: Settings & SelfManaged);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for set in cx.fleet.servers().filter(|set| !has_invalid_auth_settings(set)) {
        cx.report_all(check_redis(cx, set));
    }
    for set in cx.fleet.memcached() {
        cx.report_all(check_memcached(cx, set));
    }
}

fn check_redis(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    // The spec asks for TLS, but the build lacks it, which `incomplete-tls` reports.
    let tls_unsupported = set.lacks(&[Part::Tls]);
    let port_and_tls_are_valid = !set.is_unknown(&[PORT]) && !has_unknown_tls(set);
    let node = set.nodes.iter().find(|node| takes_logins_in_public(cx.fleet, set, node))?;
    if tls_unsupported || !port_and_tls_are_valid {
        return None;
    }
    let name = &set.name.value;
    let config = &node.config;
    let bound: Vec<_> = match config.value(BIND) {
        Some(Value::Addresses(addresses)) => {
            addresses.iter().map(|bytes| String::from_utf8_lossy(bytes)).collect()
        }
        _ => Vec::new(),
    };
    // In `bind`, a leading `-` marks an address as optional.
    let bound = bound.iter().map(|address| address.trim_start_matches('-'));
    let address = public_address(cx.fleet, node, bound, config.span(BIND))?;
    let title = format!("`{name}` uses plain text on the internet: `{}` is a public address", address.value);
    Some(
        cx.finding(address.span, title)
            .related(set.name.span, format!("`{}` runs on this host", node.id))
            .help_for_files("turn on TLS with `tls-port` and, once all clients use it, set `port 0`; or use a private address")
            .help_for_spec("add a `tls` table without `port`, so that no plain-text port is open, or use a private address")
            .note("AUTH and HELLO send passwords unencrypted")
            .owned_by(name),
    )
}

/// Whether clients log in to a node through a plain-text port on the internet.
fn takes_logins_in_public(fleet: &Fleet<'_>, set: &ServerSet, node: &Node) -> bool {
    let port = node.config.setting(PORT).map(|setting| &setting.value);
    let has_plaintext_port = port != Some(&ConfigValue::Known(Value::Integer(0)));
    let is_public = node_reachability(fleet.host(node.host), &node.config) == Some(Reachability::Internet);
    if !has_plaintext_port || !is_public {
        return false;
    }
    if authentication(set, node) != Authentication::NotRequired {
        return true;
    }
    // The default user needs no password. Such a server is usually in protected mode, or reported by `open-server`. But
    // if that user can do nothing of use, clients still log in as other users.
    let is_default_harmless = default_user(set).is_some_and(|user| is_harmless(user.permissions()));
    is_default_harmless && !protected_mode_applies(&node.config)
}

fn check_memcached(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let servers = set.nodes.iter().map(|node| set.server(node));
    let mut open = servers.filter(|server| server.requires_authentication() == Some(false));
    let server = open.find(|server| {
        server.memcached_reachability(cx.fleet.host(server.host())) == Some(Reachability::Internet)
    })?;
    let name = &set.name.value;
    let node = server.node;
    let listen = server.option(LISTEN).map(|listen| server.span_of(listen));
    let address = public_address(cx.fleet, node, server.addresses(), listen)?;
    let title = format!("`{name}` is open to the internet without a login");
    let mut diagnostic = cx
        .finding(address.span, title)
        .label("a public address")
        .related(set.name.span, format!("`{}` runs on this host", node.id))
        .help("use a private address, or require client certificates (`enable-ssl`, `ssl_verify_mode = 2`)")
        .note("anyone can read, replace and flush everything")
        .owned_by(name);
    diagnostic.level = Level::Error;
    Some(diagnostic)
}

/// The address of a node's host if that is public, or else the first public one that is listed at `listed_at`.
fn public_address<'a>(
    fleet: &Fleet<'_>,
    node: &Node,
    mut listed: impl Iterator<Item = &'a str>,
    listed_at: Option<Span>,
) -> Option<Spanned<String>> {
    let is_public = |address: &str| address_reachability(address) == Reachability::Internet;
    let host = &fleet.host(node.host).address;
    if is_public(host) {
        return Some(host.clone());
    }
    Some(Spanned::new(listed.find(|address| is_public(address))?.to_owned(), listed_at?))
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const PLAIN: [&str; 1] = ["public-plaintext"];

    fn redis(address: &str, rest: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{rest}"
        ))
    }

    #[test]
    fn public_addresses_need_tls() {
        let users = "users.app = { password = { env = \"P\" }, rules = \"~* +get\" }\n";
        assert_eq!(redis("8.8.4.4", users), PLAIN);
        assert_eq!(redis("2a00:1450::1", users), PLAIN);
        for private in ["10.0.0.1", "192.0.2.7", "fd00::1", "cache.example.org"] {
            assert_eq!(redis(private, users), NONE, "{private}");
        }
        let tls = "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\" }\n";
        assert_eq!(redis("8.8.4.4", &format!("{users}{tls}")), NONE);
        let both = tls.replace(" }", ", port = 6380 }");
        assert_eq!(redis("8.8.4.4", &format!("{users}{both}")), PLAIN);
        // Other rules report servers that accept no remote clients, or all of them.
        assert_eq!(redis("8.8.4.4", ""), ["clients-locked-out"]);
        assert_eq!(redis("8.8.4.4", "config.protected-mode = false\n"), ["open-server"]);
    }

    #[test]
    fn public_memcached_without_authentication_is_an_error() {
        let check = |address: &str, config: &str| {
            diagnose(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n\
                     [memcached.s]\nversion = \"1.6\"\nhosts = [\"a\"]\nbuild = {{ tls = true }}\nconfig = {{ {config} }}\n"
            ))
        };
        let open = check("8.8.4.4", "");
        assert_eq!((open.len(), open[0].level), (1, Level::Error));
        assert_eq!(check("10.0.0.1", "").len(), 0);
        assert_eq!(check("8.8.4.4", "auth-file = \"/etc/memcached.auth\"").len(), 0);
    }
}
