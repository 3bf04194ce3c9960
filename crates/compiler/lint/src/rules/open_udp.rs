//! Detects a memcached UDP port that other hosts can reach, and abuse for amplification attacks.

use cachewright_diagnostic::Level;
use cachewright_model::ServerSet;
use cachewright_model::access::Reachability;
use cachewright_model::runtime::{NetworkMode, PortScope, Runtime};
use cachewright_servers::names::UDP_PORT;

use crate::runtime::hosted_runtime;
use crate::{Context, checks, rule};

rule!("open-udp", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings, tag: Review);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    if hosted_runtime(cx.fleet).is_some_and(keeps_udp_private) {
        return;
    }
    // The containers that we render publish no port.
    for server in cx
        .fleet
        .memcached()
        .flat_map(ServerSet::servers)
        .filter(|server| !server.set.platform.has_containers())
    {
        let Some((port, span)) = server.explicit_number(UDP_PORT).filter(|(port, _)| *port > 0) else {
            continue;
        };
        let Some(reach) = server
            .memcached_reachability(cx.fleet.host(server.host()))
            .filter(|reach| *reach > Reachability::Host)
        else {
            continue;
        };
        // With a conflicting option memcached does not start, which `contradictory-settings` reports.
        let conflicts = server.option_facts(UDP_PORT).map_or(&[][..], |facts| facts.conflicts);
        if conflicts.iter().any(|other| server.option(other).is_some()) {
            continue;
        }
        let clients = if reach == Reachability::Internet { "the internet" } else { "other hosts" };
        let title =
            format!("`{}` answers UDP requests from {clients} on port {port}", server.set.name.as_str());
        let mut diagnostic = cx.finding(span, title)
            .help("remove `udp-port`")
            .note("attackers can direct answers ten thousand times as large as the request at a forged address, and UDP has no logins")
            .owned_by(server.set.name.as_str());
        if reach == Reachability::Internet {
            diagnostic.level = Level::Error;
        }
        cx.report(diagnostic);
    }
}

/// Whether the server is in a container that has its own network and publishes no UDP port to other hosts.
fn keeps_udp_private(runtime: &Runtime) -> bool {
    runtime.is_container()
        && runtime.network.mode.is_none_or(|network| network.value != NetworkMode::Host)
        && !runtime.network.ports.iter().any(|port| port.is_udp && port.scope >= PortScope::Restricted)
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::testing::diagnose;

    fn rules_and_levels(address: &str, config: &str) -> Vec<(&'static str, Level)> {
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n[memcached.m]\n\
             version = \"1.6\"\nhosts = [\"a\"]\n[memcached.m.config]\n{config}\n"
        );
        diagnose(&spec).into_iter().map(|diagnostic| (diagnostic.rule.name, diagnostic.level)).collect()
    }

    #[test]
    fn only_ports_that_other_hosts_reach_are_reported() {
        assert_eq!(rules_and_levels("10.0.0.1", "udp-port = 1"), [("open-udp", Level::Warning)]);
        assert_eq!(rules_and_levels("10.0.0.1", "udp-port = 0"), []);
        assert_eq!(rules_and_levels("127.0.0.1", "udp-port = 1"), []);
        assert_eq!(rules_and_levels("10.0.0.1", "udp-port = 1\nlisten = { override = \"127.0.0.1\" }"), []);
        assert!(rules_and_levels("8.8.4.4", "udp-port = 1").contains(&("open-udp", Level::Error)));
    }

    #[test]
    fn logins_and_udp_exclude_each_other() {
        let both = "udp-port = 1\nauth-file = \"/etc/memcached.auth\"";
        assert_eq!(rules_and_levels("10.0.0.1", both), [("contradictory-settings", Level::Error)]);
        assert_eq!(rules_and_levels("10.0.0.1", &both.replace("= 1", "= 0")), []);
    }
}
