//! Detects `logfile stdout`, which creates a file of that name instead of logging to standard output.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::LOGFILE;
use cachewright_servers::value::Value;

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("log-file-called-stdout", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(ServersAndSentinels(check));

fn check(cx: &Context<'_>, servers: &ServerSet) {
    for (span, nodes) in group_by_span(servers, stream_logfile_span) {
        let title =
            format!("the log of {} goes to a file named after a standard stream", describe_nodes(&nodes));
        let diagnostic = cx
            .finding(span, title)
            .suggest_at(
                nodes[0].config.value_span(LOGFILE),
                "log to standard output, the default",
                LOGFILE,
                "",
            )
            .note("the file is in the data directory and never rotated, and the journal stays empty");
        cx.report(diagnostic);
    }
}

/// The span of a `logfile` that is the name of a standard stream.
pub(super) fn stream_logfile_span(server: &Server<'_>) -> Option<Span> {
    let Some(Value::Text(text)) = server.config.value(LOGFILE) else { return None };
    let is_stream = [&b"stdout"[..], b"stderr"].iter().any(|name| text.eq_ignore_ascii_case(name));
    if is_stream { server.config.span(LOGFILE) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn a_path_to_the_stream_is_fine() {
        let check_logfile = |file: &str| {
            rule_names(&Example::failing(super::RULE).spec.replace("\"stdout\"", &format!("\"{file}\"")))
        };
        for file in ["/dev/stdout", "/var/log/redis/stdout", "redis.log", ""] {
            assert_eq!(check_logfile(file), [""; 0], "{file}");
        }
        for file in ["STDOUT", "stderr"] {
            assert_eq!(check_logfile(file), ["log-file-called-stdout"], "{file}");
        }
    }
}
