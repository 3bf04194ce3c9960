//! The rule `huge-pages`.

use crate::check::rule;
use crate::check::running::{Machines, deployments_of};
use crate::diagnostic::{Diagnostic, Diagnostics, Span, listed};
use crate::model::{HostId, Model};
use crate::spec::HugePages;

rule!("huge-pages", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);

/// Servers from 6.2 on turn huge pages off for themselves with this.
const NAME: &str = "disable-thp";

fn check(model: &Model, findings: &mut Diagnostics) {
    let machines = Machines::of(model);
    for at in 0..model.hosts.len() {
        let declared = model.hosts[at].spec.transparent_hugepage;
        if let Some(declared) = declared.filter(|declared| declared.value == HugePages::Always) {
            findings.extend(cannot(model, &machines, HostId(at), declared.span));
            findings.extend(need_not(model, &machines, HostId(at), declared.span));
        }
    }
}

/// Servers that do not have the setting.
fn cannot(model: &Model, machines: &Machines<'_>, host: HostId, declared: Span) -> Option<Diagnostic> {
    let servers = machines.on(host).iter().filter(|running| running.servers.deployment.is_some());
    let names = deployments_of(servers.filter(|running| !running.knows(NAME)));
    let host = &model.host(host).name.value;
    (!names.is_empty()).then(|| {
        let title = format!("transparent huge pages are on for {} on `{host}`", listed(&names));
        Diagnostic::new(RULE, declared, title)
            .help("boot the host with `transparent_hugepage=madvise`, and write `\"madvise\"` here")
            .note("while a child process saves the data, each write copies 2 MB instead of 4 kB; Redis 6.2 and later turn them off")
            .guess(declared, "\"madvise\"")
    })
}

/// Servers that have it, but turned off.
fn need_not(model: &Model, machines: &Machines<'_>, host: HostId, declared: Span) -> Vec<Diagnostic> {
    let findings = machines.on(host).iter().filter_map(|running| {
        let place = running
            .place(NAME)
            .filter(|_| running.is(NAME, false) && running.servers.deployment.is_some())?;
        let title = format!(
            "`{NAME}` is off, so transparent huge pages stay on for {} on `{}`",
            running.servers,
            model.host(host).name.value
        );
        let finding = Diagnostic::new(RULE, place, title)
            .related(declared, "always on")
            .suggest_at(running.value_place(NAME), "use the default", NAME, true)
            .note("while a child process saves the data, each write copies 2 MB instead of 4 kB");
        Some(finding.of(running.servers.owner()))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn later_versions_turn_them_off() {
        let spec = super::RULE.failing().spec.replace("\"6.0\"", "\"6.2\"");
        assert_eq!(rule_names(&spec), [""; 0]);
        assert_eq!(
            rule_names(&spec.replace("maxmemory =", "disable-thp = false\nmaxmemory =")),
            ["huge-pages"]
        );
    }
}
