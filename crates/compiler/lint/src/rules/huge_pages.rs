//! Detects servers that run with transparent huge pages, which make copy-on-write after a fork expensive.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, quoted_list};
use cachewright_model::spec::HugePages;
use cachewright_model::{HostId, Model, ReadConfig};
use cachewright_servers::names::DISABLE_THP;

use crate::nodes::{ServersByMachine, deployment_names};
use crate::rule;

rule!("huge-pages", group: Operations, level: Warning, enabled: ByDefault, needs: Hosts);

/// Since 6.2, this setting makes a server disable transparent huge pages for its own process.
const SETTING: &str = DISABLE_THP;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let machines = ServersByMachine::new(model);
    for index in 0..model.hosts.len() {
        let declared = model.hosts[index].spec.transparent_hugepage;
        if let Some(declared) = declared.filter(|declared| declared.value == HugePages::Always) {
            diagnostics.extend(check_old_versions(model, &machines, HostId(index), declared.span));
            diagnostics.extend(check_disable_thp(model, &machines, HostId(index), declared.span));
        }
    }
}

/// Reports servers that are too old for `disable-thp`.
fn check_old_versions(
    model: &Model,
    machines: &ServersByMachine<'_>,
    host: HostId,
    declared: Span,
) -> Option<Diagnostic> {
    let servers = machines.on_host(host).iter().filter(|server| server.deployment.is_server());
    let names = deployment_names(servers.filter(|server| !server.supports(SETTING)));
    if names.is_empty() {
        return None;
    }
    let host = &model.host(host).name.value;
    let title = format!("transparent huge pages are on for {} on `{host}`", quoted_list(&names));
    let diagnostic = Diagnostic::new(RULE, declared, title)
        .help("boot the host with `transparent_hugepage=madvise`, and write `\"madvise\"` here")
        .note("while a child process saves the data, each write copies 2 MB instead of 4 kB; Redis 6.2 and later turn them off")
        .unsafe_fix(declared, "\"madvise\"");
    Some(diagnostic)
}

/// Reports servers with `disable-thp no`.
fn check_disable_thp(
    model: &Model,
    machines: &ServersByMachine<'_>,
    host: HostId,
    declared: Span,
) -> Vec<Diagnostic> {
    let diagnostics = machines.on_host(host).iter().filter_map(|server| {
        if !server.bool_equals(SETTING, false) || server.deployment.is_sentinel() {
            return None;
        }
        let span = server.span(SETTING)?;
        let title = format!(
            "`{SETTING}` is off, so transparent huge pages stay on for {} on `{}`",
            server.deployment,
            model.host(host).name.value
        );
        let diagnostic = Diagnostic::new(RULE, span, title)
            .related(declared, "always on")
            .suggest_at(server.value_span(SETTING), "use the default", SETTING, true)
            .note("while a child process saves the data, each write copies 2 MB instead of 4 kB");
        Some(diagnostic.owned_by(server.deployment.owner()))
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
