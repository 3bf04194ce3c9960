//! Detects servers that run with transparent huge pages, which make copy-on-write after a fork expensive.

use cachewright_diagnostic::{Diagnostic, Span, quoted_list};
use cachewright_model::HostId;
use cachewright_model::spec::HugePages;
use cachewright_servers::names::DISABLE_THP;

use crate::nodes::{ServersByMachine, deployment_names};
use crate::{Context, checks, rule};

rule!("huge-pages", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);
checks!(Fleet(check));

/// Since 6.2, this setting makes a server disable transparent huge pages for its own process.
const SETTING: &str = DISABLE_THP;

fn check(cx: &Context<'_>) {
    let machines = ServersByMachine::new(cx.fleet);
    for index in 0..cx.fleet.hosts.len() {
        let declared = cx.fleet.hosts[index].spec.transparent_hugepage;
        if let Some(declared) = declared.filter(|declared| declared.value == HugePages::Always) {
            cx.report_all(check_old_versions(cx, &machines, HostId(index), declared.span));
            cx.report_all(check_disable_thp(cx, &machines, HostId(index), declared.span));
        }
    }
}

/// Reports servers that are too old for `disable-thp`.
fn check_old_versions(
    cx: &Context<'_>,
    machines: &ServersByMachine<'_>,
    host: HostId,
    declared: Span,
) -> Option<Diagnostic> {
    let servers = machines.on_host(host).iter().filter(|server| server.set.is_server());
    let names = deployment_names(servers.filter(|server| !server.config.supports(SETTING)));
    if names.is_empty() {
        return None;
    }
    let host = &cx.fleet.host(host).name.value;
    let title = format!("transparent huge pages are on for {} on `{host}`", quoted_list(&names));
    let diagnostic = cx.finding(declared, title)
        .help("boot the host with `transparent_hugepage=madvise`, and write `\"madvise\"` here")
        .note("while a child process saves the data, each write copies 2 MB instead of 4 kB; Redis 6.2 and later turn them off")
        .unsafe_fix(declared, "\"madvise\"");
    Some(diagnostic)
}

/// Reports servers with `disable-thp no`.
fn check_disable_thp(
    cx: &Context<'_>,
    machines: &ServersByMachine<'_>,
    host: HostId,
    declared: Span,
) -> Vec<Diagnostic> {
    let diagnostics = machines.on_host(host).iter().filter_map(|server| {
        if !server.config.bool_equals(SETTING, false) || server.set.is_sentinel() {
            return None;
        }
        let span = server.config.span(SETTING)?;
        let title = format!(
            "`{SETTING}` is off, so transparent huge pages stay on for {} on `{}`",
            server.set,
            cx.fleet.host(host).name.value
        );
        let diagnostic = cx
            .finding(span, title)
            .related(declared, "always on")
            .suggest_at(server.config.value_span(SETTING), "use the default", SETTING, true)
            .note("while a child process saves the data, each write copies 2 MB instead of 4 kB");
        Some(diagnostic.owned_by(server.set.owner()))
    });
    diagnostics.collect()
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn later_versions_turn_them_off() {
        let spec = Example::failing(super::RULE).spec.replace("\"6.0\"", "\"6.2\"");
        assert_eq!(rule_names(&spec), [""; 0]);
        assert_eq!(
            rule_names(&spec.replace("maxmemory =", "disable-thp = false\nmaxmemory =")),
            ["huge-pages"]
        );
    }
}
