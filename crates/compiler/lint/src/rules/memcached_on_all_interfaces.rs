//! Detects a memcached that listens on all interfaces without authentication.

use cachewright_model::Server;
use cachewright_model::access::Reachability;
use cachewright_servers::names::LISTEN;

use crate::{Context, checks, rule};

rule!("memcached-on-all-interfaces", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings & HostNetwork, tag: Review);
checks!(Memcached(check));

fn check(cx: &Context<'_>, server: Server<'_>) {
    if server.requires_authentication() != Some(false) {
        return;
    }
    // `public-plaintext` reports a public address.
    if !server.listens_on_all_interfaces()
        || server.memcached_reachability(cx.fleet.host(server.host())) == Some(Reachability::Internet)
    {
        return;
    }
    let host = cx.fleet.host(server.node.host);
    let title =
        format!("`{}` needs no login and listens on every network of its hosts", server.set.name.as_str());
    let span = server.option(LISTEN).map_or(server.node.span, |listen| server.span_of(listen));
    let (label, help) = match host.ip() {
        Some(_) => (
            "without `listen`, it only listens on this address and on loopback",
            "remove `listen`, or list the addresses you need",
        ),
        None => (
            "a name does not say which address to listen on",
            "set `listen` to the IP address that its clients connect to",
        ),
    };
    let diagnostic = cx
        .finding(span, title)
        .related(host.address.span, label)
        .help_for_spec(help)
        .help_for_files("list the addresses that its clients connect to with `-l`");
    cx.report(super::open_memcached::hides(diagnostic, server.set.name.span));
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn check_on_address(address: &str, config: &str) -> Vec<&'static str> {
        let mut names = rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n[memcached.m]\n\
             version = \"1.6\"\nhosts = [\"a\"]\nbuild = {{ tls = true }}\n[memcached.m.config]\n{config}\n\
             [lints]\nopen-memcached = \"allow\"\n"
        ));
        names.retain(|name| *name != "unused-lint-level");
        names
    }

    #[test]
    fn wildcard_addresses_need_authentication() {
        for everywhere in ["0.0.0.0", "[::]", "0.0.0.0:11211", "10.0.0.1,[::]"] {
            let listen = format!("listen = \"{everywhere}\"");
            assert_eq!(
                check_on_address("10.0.0.1", &listen),
                ["memcached-on-all-interfaces"],
                "{everywhere}"
            );
            assert_eq!(check_on_address("8.8.4.4", &listen), ["public-plaintext"], "{everywhere}");
            assert_eq!(
                check_on_address("10.0.0.1", &format!("{listen}\nauth-file = \"/a\"")),
                [""; 0],
                "{everywhere}"
            );
        }
        assert_eq!(check_on_address("10.0.0.1", "listen = \"10.0.0.2\""), [""; 0]);
    }
}
