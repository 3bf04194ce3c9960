//! Detects a server whose spec does not say how much memory it may use.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::access::node_reachability;
use cachewright_model::{Fleet, Server, ServerSet};
use cachewright_servers::names::{INCLUDE, MAXMEMORY};

use crate::nodes::{describe_nodes, is_reached_by_other_machines, matching_nodes};
use crate::{Context, checks, rule};

rule!("unstated-memory-limit", group: Memory, level: Error, enabled: ByDefault, needs: Rendered & SelfManaged, tag: Missing & Unstated);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let nodes = matching_nodes(set, |server| is_unstated(server) && needs_limit(cx.fleet, server));
    if nodes.is_empty() {
        return;
    }
    let title = format!("{} needs `maxmemory`", describe_nodes(&nodes));
    cx.report(
        cx.finding(set.name.span, title)
            .help(
                "write a size under `config`, such as `maxmemory = \"1gb\"`, or `maxmemory = 0` for no limit",
            )
            .note("without a limit, the server grows until the kernel kills it"),
    );
}

/// Makes a finding about the missing limit wait until this rule no longer reports the deployment with this name.
pub(super) fn hides(diagnostic: Diagnostic, name: Span) -> Diagnostic {
    diagnostic.caused_by(RULE, name)
}

fn is_unstated(server: &Server<'_>) -> bool {
    // The value is only known if every layer and the setting itself could be read.
    server.setting(MAXMEMORY).is_none()
        && server.config.bytes(MAXMEMORY).is_some()
        && server.setting(INCLUDE).is_none()
}

/// A server for one machine is usually a developer's, unless the spec knows how much memory it gets.
fn needs_limit(fleet: &Fleet<'_>, server: &Server<'_>) -> bool {
    let set = server.set;
    let has_known_memory = if set.platform.has_containers() {
        set.has_memory_limit
    } else {
        fleet.host(server.node.host).spec.memory.is_some()
    };
    let listens = node_reachability(fleet.host(server.node.host), &server.node.config);
    has_known_memory || is_reached_by_other_machines(set, listens)
}

#[cfg(test)]
mod tests {
    use crate::testing::is_reported;

    #[test]
    fn only_a_server_for_its_own_machine_needs_no_limit() {
        let needs_limit = |top: &str, keys: &str| {
            let spec = format!("name = 'x'\n{top}\n[redis.s]\nversion = '8.0'\n{keys}\n");
            assert!(!is_reported(super::RULE, &format!("{spec}config.maxmemory = 0")), "{spec}");
            is_reported(super::RULE, &spec)
        };
        assert!(!needs_limit("", ""));
        assert!(!needs_limit("platform = 'compose'", "container.publish = '127.0.0.1:6379'"));
        assert!(!needs_limit("", "hosts = ['10.0.0.1']\nconfig.bind = '127.0.0.1'"));
        assert!(needs_limit("", "hosts = ['10.0.0.1']"));
        assert!(needs_limit("", "config.bind = '0.0.0.0'"));
        assert!(needs_limit("hosts.a = { address = '127.0.0.1', memory = '8gb' }", "hosts = ['a']"));
        assert!(needs_limit("platform = 'compose'", "container.publish = 6379"));
        assert!(needs_limit("platform = 'compose'", "container.memory = '1gb'"));
        assert!(needs_limit("platform = 'kubernetes'", ""));
    }
}
