//! Detects hosts with swap whose `vm.swappiness` lets the kernel swap out cached data.

use cachewright_diagnostic::{Diagnostic, Diagnostics, quoted_list};
use cachewright_model::{HostId, Model};
use cachewright_servers::names::LOCK_MEMORY;

use crate::memcached::MemcachedServer;
use crate::nodes::{ServersByMachine, deployment_names, kernel_setting};
use crate::rule;

rule!("high-swappiness", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);

const SYSCTL: &str = "vm.swappiness";
/// The kernel's default.
const DEFAULT_SWAPPINESS: i64 = 60;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let machines = ServersByMachine::new(model);
    diagnostics
        .extend((0..model.hosts.len()).filter_map(|index| check_host(model, &machines, HostId(index))));
}

fn check_host(model: &Model, machines: &ServersByMachine<'_>, host: HostId) -> Option<Diagnostic> {
    let swap = model.host(host).spec.swap.filter(|swap| swap.value)?;
    let declared = kernel_setting(model, host, SYSCTL);
    let swappiness = match declared {
        Some(declared) => declared.value.trim().parse().ok()?,
        None => DEFAULT_SWAPPINESS,
    };

    // The deployments whose memory can be swapped out. memcached can prevent that with `lock-memory`.
    let servers = machines.on_host(host).iter().filter(|server| server.deployment.is_server());
    let mut names = deployment_names(servers);
    let unlocked = MemcachedServer::on_machine(model, host).filter(|server| server.lacks(LOCK_MEMORY));
    names.extend(unlocked.map(|server| server.deployment_name()));
    names.sort_unstable();
    names.dedup();
    if swappiness < DEFAULT_SWAPPINESS || names.is_empty() {
        return None;
    }

    let name = &model.host(host).name.value;
    let names = quoted_list(&names);
    let title = match declared {
        Some(_) => {
            format!("`{name}` swaps out memory of {names} to make room for files: `{SYSCTL}` is {swappiness}")
        }
        None => format!("`{name}` may swap out memory of {names} to make room for files"),
    };
    let diagnostic = Diagnostic::new(RULE, declared.map_or(swap.span, |declared| declared.span), title)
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
