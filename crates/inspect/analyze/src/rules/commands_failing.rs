//! Detects a command of an application that keeps returning errors when it runs.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::errors::{explain_hint, explained_code};

use super::rule;
use crate::MeasuredNode;
use crate::errors::Failures;

rule!("commands-failing", group: Health, level: Warning, category: "availability");

/// With fewer errors since the start, it may be someone who tries things out.
const MIN_FAILURES: u64 = 10;
/// Healthy clients cause these: they load a script or create a group if the attempt fails.
const EXPECTED_ERRORS: [(&str, &str); 2] = [("evalsha", "NOSCRIPT"), ("xgroup", "BUSYGROUP")];
/// `writes-refused` and `commands-refused` report these, which also end a script.
const REPORTED_ERRORS: [&str; 5] = ["MISCONF", "NOPERM", "NOREPLICAS", "OOM", "READONLY"];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let failed = Failures::new(node, |stats| stats.failed_calls)?;
    let counters = &node.observed()?.counters;
    let (command, calls) = failed.commands().iter().find(|(command, calls)| {
        *calls > explained_errors(node, command) + 1.0
            && counters.commands[*command].failed_calls >= Some(MIN_FAILURES)
    })?;

    // A code is only the cause if the other codes together are too rare to explain these calls.
    let all_errors: f64 = counters.errors.keys().map(|code| node.errors(code)).sum();
    let cause =
        counters.errors.keys().find(|code| calls + node.errors(code) > all_errors && node.has_returned(code));
    let page = match *command {
        "select" if node.observed()?.is_cluster_enabled => Some("wrong-cluster-mode"),
        "select" => Some("database-out-of-range"),
        _ => cause.and_then(|code| explained_code(code)),
    };

    let command = command.to_uppercase().replace('|', " ");
    let title = match cause {
        Some(code) => format!("{command} keeps failing with {code}"),
        None => format!("{command} keeps failing"),
    };
    let hint = page.map_or_default(explain_hint);
    Some(
        node.diagnostic(RULE, title)
            .help(format!("look in the application's log for the full error message{hint}")),
    )
}

/// How many errors between the readings may be harmless for `command`, or are reported by another rule.
fn explained_errors(node: &MeasuredNode<'_>, command: &str) -> f64 {
    let mut codes = Vec::new();
    for (prefix, code) in EXPECTED_ERRORS {
        if command.starts_with(prefix) {
            codes.push(code);
        }
    }
    if command.starts_with("eval") || command.starts_with("fcall") {
        codes.extend(REPORTED_ERRORS);
    }
    codes.into_iter().map(|code| node.errors(code)).sum()
}
