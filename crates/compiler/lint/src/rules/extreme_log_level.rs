//! Detects the log levels `debug`, which floods the log, and `nothing`, which hides failures.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::LOGLEVEL;

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("extreme-log-level", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
checks!(ServersAndSentinels(check));

fn check(cx: &Context<'_>, servers: &ServerSet) {
    for (span, nodes) in group_by_span(servers, violation_span) {
        let silent = nodes.first().is_some_and(|server| server.config.has_flag(LOGLEVEL, "nothing"));
        let (problem, note) = if silent {
            ("logs nothing", "it does not even log why it stopped")
        } else {
            (
                "logs debug messages",
                "one line for each client that connects or disconnects, and in a cluster for each packet",
            )
        };
        let diagnostic = cx
            .finding(span, format!("{} {problem}", describe_nodes(&nodes)))
            .suggest_at(nodes[0].config.value_span(LOGLEVEL), "use the default", LOGLEVEL, "notice")
            .note(note);
        cx.report(diagnostic);
    }
}

fn violation_span(server: &Server<'_>) -> Option<Span> {
    let is_extreme = server.config.has_flag(LOGLEVEL, "debug") || server.config.has_flag(LOGLEVEL, "nothing");
    if is_extreme { server.config.span(LOGLEVEL) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn verbose_and_warning_are_fine() {
        let check_with =
            |level: &str| rule_names(&Example::passing(super::RULE).spec.replace("notice", level));
        for level in ["verbose", "notice", "warning"] {
            assert_eq!(check_with(level), [""; 0], "{level}");
        }
        assert_eq!(check_with("nothing"), ["extreme-log-level"]);
    }

    #[test]
    fn sentinels_log_too() {
        let spec = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n\
                    [sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\"]\nconfig.loglevel = \"debug\"\n";
        assert_eq!(rule_names(spec), ["unused-sentinels", "extreme-log-level"]);
    }
}
