//! The rule `no-keepalive`.

use crate::check::access::{Reach, reach};
use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};

rule!("no-keepalive", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);

/// The setting in question.
const NAME: &str = "tcp-keepalive";

fn check(model: &Model, findings: &mut Diagnostics) {
    for servers in Servers::all(model) {
        for (place, nodes) in faults(servers, |running| never_checks(model, running)) {
            let title = format!("{} never closes the connections of clients that are gone", whose(&nodes));
            let mut finding = Diagnostic::new(RULE, place, title)
                .help(format!("write `{NAME} = 300`, the default"))
                .note("they stay open until the server restarts, and count towards `maxclients`");
            if let Some(span) = nodes.first().and_then(|running| running.value_place(NAME)) {
                finding = finding.guess(span, "300");
            }
            findings.push(finding.of(servers.owner()));
        }
    }
}

/// The place of the setting, if the server has no idle timeout either. Clients on its own host do not matter: the
/// kernel closes their connections.
fn never_checks(model: &Model, running: &Running<'_>) -> Option<Span> {
    let never = running.number(NAME) == Some(0) && running.number("timeout") == Some(0);
    let alone = reach(model, running.servers.shared, running.node) == Some(Reach::Host);
    running.place(NAME).filter(|_| never && !alone)
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn an_idle_timeout_is_enough() {
        let with =
            |config: &str| rule_names(&super::RULE.failing().spec.replace("tcp-keepalive = 0", config));
        assert_eq!(with("tcp-keepalive = 0\ntimeout = 600"), [""; 0]);
        assert_eq!(with("tcp-keepalive = 0\ntimeout = 0"), ["no-keepalive"]);
    }

    #[test]
    fn clients_on_the_same_host_do_not_matter() {
        let local = |address: &str| rule_names(&super::RULE.failing().spec.replace("10.0.1.11", address));
        assert_eq!(local("127.0.0.1"), [""; 0]);
        assert_eq!(local("10.0.2.11"), ["no-keepalive"]);
    }
}
