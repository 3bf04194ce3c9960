//! The rule `log-file-called-stdout`.

use crate::check::rule;
use crate::check::running::{faults, whose};
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Model, Running, Servers};
use crate::servers::value::Value;

rule!("log-file-called-stdout", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);

/// The setting in question.
const NAME: &str = "logfile";

fn check(model: &Model, findings: &mut Diagnostics) {
    for servers in Servers::all(model) {
        for (place, nodes) in faults(servers, names_a_stream) {
            let title = format!("the log of {} goes to a file named after a standard stream", whose(&nodes));
            let finding = Diagnostic::new(RULE, place, title)
                .suggest_at(nodes[0].value_place(NAME), "log to standard output, the default", NAME, "")
                .note("the file is in the data folder and never rotated, and the journal stays empty");
            findings.push(finding.of(servers.owner()));
        }
    }
}

/// The place of a `logfile` that is the name of a standard stream.
pub(super) fn names_a_stream(running: &Running<'_>) -> Option<Span> {
    let Some(Value::Text(text)) = running.value(NAME) else { return None };
    let is_stream = [&b"stdout"[..], b"stderr"].iter().any(|name| text.eq_ignore_ascii_case(name));
    running.place(NAME).filter(|_| is_stream)
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn a_path_to_the_stream_is_fine() {
        let of = |file: &str| {
            rule_names(&super::RULE.failing().spec.replace("\"stdout\"", &format!("\"{file}\"")))
        };
        for file in ["/dev/stdout", "/var/log/redis/stdout", "redis.log", ""] {
            assert_eq!(of(file), [""; 0], "{file}");
        }
        for file in ["STDOUT", "stderr"] {
            assert_eq!(of(file), ["log-file-called-stdout"], "{file}");
        }
    }
}
