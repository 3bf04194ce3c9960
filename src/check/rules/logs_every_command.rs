//! The rule `logs-every-command`.

use crate::check::memcacheds::MemcachedServer;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::Model;

rule!("logs-every-command", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, findings: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let Some((_, place)) = server.given_number("verbose").filter(|(level, _)| *level > 1) else {
            continue;
        };
        let title = format!("`{}` logs every command with its key", server.name());
        findings.push(
            Diagnostic::new(RULE, place, title)
                .help("write 1, or remove the line; to debug, send `verbosity 2` to the server")
                .of(server.name()),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn codes(version: &str, config: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", cpus = 4 }}\n[memcached.m]\n\
             version = \"{version}\"\nhosts = [\"a\"]\n[memcached.m.config]\n{config}\n"
        ))
    }

    #[test]
    fn errors_may_be_logged() {
        assert_eq!(codes("1.6.38", "verbose = true"), [""; 0]);
        assert_eq!(codes("1.6.38", "verbose = 3"), ["logs-every-command"]);
    }
}
