//! Detects `DEBUG`, `MODULE LOAD` or protected settings enabled for remote clients.

use cachewright_diagnostic::Span;
use cachewright_model::access::{Reachability, node_reachability, refuses_other_hosts};
use cachewright_model::{ConfigValue, Fleet, Server};
use cachewright_servers::names::{
    BIND, ENABLE_DEBUG_COMMAND, ENABLE_MODULE_COMMAND, ENABLE_PROTECTED_CONFIGS, PROTECTED_MODE,
};
use cachewright_servers::value::Value;

use crate::nodes::group_by_span;
use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("unlocked-commands", group: Security, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Fleet(check));

/// A directive that unlocks dangerous commands.
struct Switch {
    name: &'static str,
    commands: &'static str,
    risk: &'static str,
}

const SWITCHES: [Switch; 3] = [
    Switch {
        name: ENABLE_DEBUG_COMMAND,
        commands: "DEBUG",
        risk: "DEBUG can crash the server and change data in memory",
    },
    Switch {
        name: ENABLE_MODULE_COMMAND,
        commands: "MODULE LOAD",
        risk: "MODULE LOAD runs any library on the host as the server's user",
    },
    Switch {
        name: ENABLE_PROTECTED_CONFIGS,
        commands: "CONFIG SET of protected settings",
        risk: "with `dir` and `dbfilename` a client writes files on the host as the server's user",
    },
];

fn check(cx: &Context<'_>) {
    if HostedServer::new(cx.fleet).as_ref().is_some_and(is_exempt_container) {
        return;
    }
    for servers in
        cx.fleet.servers_and_sentinels().filter(|servers| !servers.is_unknown(&[BIND, PROTECTED_MODE]))
    {
        for Switch { name, commands, risk } in SWITCHES {
            for (span, nodes) in group_by_span(servers, |server| violation_span(cx.fleet, server, name)) {
                let title = format!("`{name}` of {servers} lets clients on other hosts use {commands}");
                let diagnostic = cx
                    .finding(span, title)
                    .suggest_at(
                        nodes[0].config.value_span(name),
                        "remove the line, or allow it only for clients on the same host",
                        name,
                        "local",
                    )
                    .note(risk)
                    .owned_by(servers.owner());
                cx.report(diagnostic);
            }
        }
    }
}

/// Whether the rule skips this container. One on a private network is usually for tests, and one that lets anyone in
/// without a login is already reported by the rule `open-server`.
fn is_exempt_container(server: &HostedServer<'_>) -> bool {
    let is_private = server.runtime.is_alone_on_network() && server.public_port().is_none();
    server.runtime.is_container() && (is_private || super::open_server::public_entry(server).is_some())
}

/// The span of the directive `name`, if it is `yes` and clients on other hosts can connect.
fn violation_span(fleet: &Fleet<'_>, server: &Server<'_>, name: &str) -> Option<Span> {
    if server.setting(name)?.value != ConfigValue::Known(Value::Enum("yes")) {
        return None;
    }
    let set = server.set;
    let reach = node_reachability(fleet.host(server.node.host), &server.node.config)?;
    let is_protected = set.is_server() && refuses_other_hosts(set, server.node);
    if reach > Reachability::Host && !is_protected { Some(server.setting_or_node_span(name)) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];

    fn check_on_address(address: &str, config: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\nb = {{ address = \"10.0.0.2\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\"]\n\
             [redis.s.config]\n{config}\n"
        ))
    }

    #[test]
    fn only_yes_is_reported_once_for_each_switch() {
        let check_with_password = |config: &str| {
            check_on_address("10.0.0.1", &format!("requirepass = {{ env = \"P\" }}\n{config}"))
        };
        assert_eq!(check_with_password("enable-module-command = \"local\""), NONE);
        assert_eq!(check_with_password("enable-module-command = false"), NONE);
        let two = "enable-module-command = \"yes\"\nenable-protected-configs = true";
        assert_eq!(check_with_password(two), ["unlocked-commands", "unlocked-commands"]);
    }

    #[test]
    fn nothing_is_reported_if_protected_mode_refuses_other_hosts() {
        let debug = "enable-debug-command = \"yes\"";
        assert_eq!(check_on_address("10.0.0.1", debug), ["clients-locked-out"]);
        let open = check_on_address("10.0.0.1", &format!("{debug}\nprotected-mode = false"));
        assert_eq!(open, ["unlocked-commands", "open-server"]);
    }
}
