//! The rule `open-udp`.

use crate::check::access::Reach;
use crate::check::memcached::MemcachedServer;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Level};
use crate::model::Model;

rule!("open-udp", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, findings: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let Some((port, place)) = server.explicit_number("udp-port").filter(|(port, _)| *port > 0) else {
            continue;
        };
        let Some(reach) = server.reach(model).filter(|reach| *reach > Reach::Host) else { continue };
        // With these it does not start, which another rule reports.
        let excluded = server.facts("udp-port").map_or(&[][..], |facts| facts.conflicts);
        if excluded.iter().any(|other| server.option(other).is_some()) {
            continue;
        }
        let clients = if reach == Reach::Internet { "the internet" } else { "other hosts" };
        let title = format!("`{}` answers UDP requests from {clients} on port {port}", server.name());
        let mut finding = Diagnostic::new(RULE, place, title)
            .help("remove `udp-port`")
            .note("attackers can direct answers ten thousand times as large as the request at a forged address, and UDP has no logins")
            .of(server.name());
        if reach == Reach::Internet {
            finding.level = Level::Error;
        }
        findings.push(finding);
    }
}

#[cfg(test)]
mod tests {
    use crate::diagnostic::Level;
    use crate::testing::diagnose;

    fn found(address: &str, config: &str) -> Vec<(&'static str, Level)> {
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n[memcached.m]\n\
             version = \"1.6.38\"\nhosts = [\"a\"]\n[memcached.m.config]\n{config}\n"
        );
        diagnose(&spec).into_iter().map(|finding| (finding.rule.name, finding.level)).collect()
    }

    #[test]
    fn only_ports_that_other_hosts_reach_are_reported() {
        assert_eq!(found("10.0.0.1", "udp-port = 1"), [("open-udp", Level::Warning)]);
        assert_eq!(found("10.0.0.1", "udp-port = 0"), []);
        assert_eq!(found("127.0.0.1", "udp-port = 1"), []);
        assert_eq!(found("10.0.0.1", "udp-port = 1\nlisten = { override = \"127.0.0.1\" }"), []);
        assert!(found("8.8.4.4", "udp-port = 1").contains(&("open-udp", Level::Error)));
    }

    #[test]
    fn logins_and_udp_exclude_each_other() {
        let both = "udp-port = 1\nauth-file = \"/etc/memcached.auth\"";
        assert_eq!(found("10.0.0.1", both), [("contradictory-settings", Level::Error)]);
        assert_eq!(found("10.0.0.1", &both.replace("= 1", "= 0")), []);
    }
}
