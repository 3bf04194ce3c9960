//! Detects hosts with swap whose `vm.swappiness` lets the kernel swap out cached data.

use cachewright_diagnostic::{Diagnostic, quoted_list};
use cachewright_model::HostId;
use cachewright_servers::names::LOCK_MEMORY;

use crate::nodes::{ServersByMachine, deployment_names, kernel_setting, memcached_on_machine};
use crate::{Context, checks, rule};

rule!("high-swappiness", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);
checks!(Fleet(check));

const SYSCTL: &str = "vm.swappiness";
/// The kernel's default.
const DEFAULT_SWAPPINESS: i64 = 60;

fn check(cx: &Context<'_>) {
    let machines = ServersByMachine::new(cx.fleet);
    cx.report_all((0..cx.fleet.hosts.len()).filter_map(|index| check_host(cx, &machines, HostId(index))));
}

fn check_host(cx: &Context<'_>, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let swap = cx.fleet.host(host).spec.swap.filter(|swap| swap.value)?;
    let declared = kernel_setting(cx.fleet, host, SYSCTL);
    let swappiness = match declared {
        Some(declared) => declared.value.trim().parse().ok()?,
        None => DEFAULT_SWAPPINESS,
    };

    // The deployments whose memory can be swapped out. memcached can prevent that with `lock-memory`.
    let servers = machines.on_host(host).iter().filter(|server| server.set.is_server());
    let mut names = deployment_names(servers);
    let unlocked = memcached_on_machine(cx.fleet, host).filter(|server| server.config.is_unset(LOCK_MEMORY));
    names.extend(unlocked.map(|server| server.set.name.as_str()));
    names.sort_unstable();
    names.dedup();
    if swappiness < DEFAULT_SWAPPINESS || names.is_empty() {
        return None;
    }

    let name = &cx.fleet.host(host).name.value;
    let names = quoted_list(&names);
    let title = match declared {
        Some(_) => {
            format!("`{name}` swaps out memory of {names} to make room for files: `{SYSCTL}` is {swappiness}")
        }
        None => format!("`{name}` may swap out memory of {names} to make room for files"),
    };
    let diagnostic = cx
        .finding(declared.map_or(swap.span, |declared| declared.span), title)
        .help(format!("set `{SYSCTL}` to 1 on the host, and write `sysctl = {{ \"{SYSCTL}\" = 1 }}` here"));
    Some(match declared {
        Some(declared) => {
            diagnostic.related(swap.span, "swap is declared here").unsafe_fix(declared.span, "1")
        }
        None => diagnostic.note(format!("`{SYSCTL}` is {DEFAULT_SWAPPINESS} by default")),
    })
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    fn check_host_with(host: &str) -> Vec<&'static str> {
        rule_names(&Example::failing(super::RULE).spec.replace("swap = true", host))
    }

    #[test]
    fn values_below_the_default_are_deliberate() {
        assert_eq!(check_host_with("swap = true, sysctl = { \"vm.swappiness\" = 60 }"), ["high-swappiness"]);
        assert_eq!(check_host_with("swap = true, sysctl = { vm.swappiness = 59 }"), [""; 0]);
        assert_eq!(check_host_with("swap = false, sysctl = { \"vm.swappiness\" = 100 }"), [""; 0]);
        assert_eq!(check_host_with("sysctl = { \"vm.swappiness\" = 100 }"), [""; 0]);
    }

    #[test]
    fn memcached_may_lock_its_memory() {
        let check_config = |config: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", swap = true }}\n\
                 [memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\nconfig = {{ {config} }}\n"
            ))
        };
        assert_eq!(check_config(""), ["high-swappiness"]);
        assert_eq!(check_config("lock-memory = true"), [""; 0]);
    }
}
