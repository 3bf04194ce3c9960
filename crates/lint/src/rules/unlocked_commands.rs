//! Detects `DEBUG`, `MODULE LOAD` or protected settings enabled for remote clients.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::access::{Reachability, node_reachability, refuses_other_hosts};
use cachewright_model::{EffectiveConfig, Model, SettingValue};
use cachewright_servers::names::{
    BIND, ENABLE_DEBUG_COMMAND, ENABLE_MODULE_COMMAND, ENABLE_PROTECTED_CONFIGS, PROTECTED_MODE,
};
use cachewright_servers::value::Value;

use crate::nodes::group_by_span;
use crate::rule;
use crate::runtime::HostedServer;

rule!("unlocked-commands", group: Security, level: Warning, enabled: ByDefault, needs: Settings);

/// Each directive, what it unlocks, and the risk.
const SWITCHES: [(&str, &str, &str); 3] = [
    (ENABLE_DEBUG_COMMAND, "DEBUG", "DEBUG can crash the server and change data in memory"),
    (ENABLE_MODULE_COMMAND, "MODULE LOAD", "MODULE LOAD runs any library on the host as the server's user"),
    (
        ENABLE_PROTECTED_CONFIGS,
        "CONFIG SET of protected settings",
        "with `dir` and `dbfilename` a client writes files on the host as the server's user",
    ),
];

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    // A container on a private network is usually for tests, and `open-server` covers one that lets anyone in.
    let is_covered = |server: HostedServer<'_>| {
        let is_private = server.runtime.is_alone_on_network() && server.public_port().is_none();
        server.runtime.is_container() && (is_private || super::open_server::public_entry(&server).is_some())
    };
    if HostedServer::new(model).is_some_and(is_covered) {
        return;
    }
    for servers in
        model.servers_and_sentinels().filter(|servers| !servers.has_invalid(&[BIND, PROTECTED_MODE]))
    {
        for (name, commands, note) in SWITCHES {
            let unlocked = |server: &EffectiveConfig<'_>| {
                let yes = SettingValue::Value(Value::Enum("yes"));
                server.setting(name).filter(|setting| setting.value == yes)?;
                let reachable_from = node_reachability(model, &servers.shared_settings, server.node)?;
                let refused = servers.is_server() && refuses_other_hosts(servers, server.node);
                (reachable_from > Reachability::Host && !refused).then(|| server.setting_or_node_span(name))
            };
            for (span, nodes) in group_by_span(servers, unlocked) {
                let title = format!("`{name}` of {servers} lets clients on other hosts use {commands}");
                let diagnostic = Diagnostic::new(RULE, span, title)
                    .suggest_at(
                        nodes[0].value_span(name),
                        "remove the line, or allow it only for clients on the same host",
                        name,
                        "local",
                    )
                    .note(note)
                    .owned_by(servers.owner());
                diagnostics.push(diagnostic);
            }
        }
    }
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
