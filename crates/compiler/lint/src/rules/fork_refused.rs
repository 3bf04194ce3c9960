//! Detects a `vm.overcommit_memory` with which the kernel may reject the fork for a snapshot or a full sync.

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::HostId;

use crate::nodes::{ServersByMachine, deployment_names, kernel_setting};
use crate::{Context, checks, rule};

rule!("fork-refused", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);
checks!(Fleet(check));

const SYSCTL: &str = "vm.overcommit_memory";

fn check(cx: &Context<'_>) {
    let machines = ServersByMachine::new(cx.fleet);
    cx.report_all((0..cx.fleet.hosts.len()).filter_map(|index| check_host(cx, &machines, HostId(index))));
}

fn check_host(cx: &Context<'_>, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let sysctl = kernel_setting(cx.fleet, host, SYSCTL)?;
    let note = match sysctl.value.as_str() {
        "0" => {
            "with 0, the kernel refuses a fork that seems to need too much memory; the server warns about it at startup"
        }
        "2" => "with 2, the kernel reserves as much memory again as the server has, or refuses the fork",
        _ => return None,
    };
    let forking_servers = machines.on_host(host).iter().filter(|server| {
        let replicates = server.set.has_replicas();
        server.set.is_server() && (replicates || server.config.persists() == Some(true))
    });
    let names = deployment_names(forking_servers);
    if names.is_empty() {
        return None;
    }
    let title = format!(
        "`{}` may refuse the forks that save and copy the data of {}",
        cx.fleet.host(host).name.value,
        quoted_list(&names)
    );
    Some(
        cx.finding(sysctl.span, title)
            .help(format!("set `{SYSCTL}` to 1 on the host, and write `1` here"))
            .note(note)
            .unsafe_fix(sysctl.span, "1"),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn only_servers_that_fork_are_reported() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("= 0 }", "= 2 }")), ["fork-refused"]);
        assert_eq!(rule_names(&spec.replace("= 0 }", "= \"0\" }")), ["fork-refused"]);
        let cache = spec.replace("purpose = \"store\"\n", "").replace("appendonly = true", "save = []");
        assert_eq!(rule_names(&cache), [""; 0]);
    }
}
