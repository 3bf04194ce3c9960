//! Detects applications whose commands or logins are refused right now.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Reading;
use cachewright_servers::errors::explain_hint;

use super::rule;
use crate::MeasuredNode;
use crate::errors::Failures;
use crate::node::number;

rule!("commands-refused", group: Health, level: Warning, category: "availability");

/// Errors that a client gets before its command runs, each with its fix.
const ERRORS: [(&str, &str); 4] = [
    ("NOPERM", "run `ACL LOG` to see which user lacks which permission"),
    ("NOAUTH", "a client does not log in: configure it with the password"),
    ("READONLY", "a client writes to a replica: point it at the primary"),
    ("CROSSSLOT", "give the keys of one command the same hash tag"),
];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    refused_commands(node).or_else(|| refused_logins(node))
}

fn refused_commands(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let rejected = Failures::new(node, |stats| stats.rejected_calls)?;
    let (error, fix) = ERRORS
        .into_iter()
        .find(|(error, _)| rejected.must_overlap(rejected.application_errors(), rejections(node, error)))?;
    let count = rejections(node, error);
    let title = match rejected.commands().iter().find(|(_, calls)| rejected.must_overlap(*calls, count)) {
        Some((command, _)) => format!("commands fail with {error}, most often {}", command.to_uppercase()),
        None => format!("commands fail with {error}"),
    };
    Some(node.diagnostic(RULE, title).help(fix.to_owned() + &explain_hint(error)))
}

fn refused_logins(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    // `auth_errors` is the counter of memcached.
    if !node.has_returned("WRONGPASS") && !node.has_grown("auth_errors") {
        return None;
    }
    let fix = "a client, replica or sentinel has a wrong password, or its user is disabled: run `ACL LOG` to see which one";
    Some(node.diagnostic(RULE, "logins fail").help(fix.to_owned() + &explain_hint("WRONGPASS")))
}

/// How many commands were rejected with `error` between the readings.
fn rejections(node: &MeasuredNode<'_>, error: &str) -> f64 {
    let replies = node.errors(error);
    match error {
        // A script that is refused a command fails with a plain ERR, so only the ACL counters show it.
        "NOPERM" => replies.max(acl_denials(node)),
        // A `HELLO` without a login gets NOAUTH too, but counts as failed, and not as rejected.
        "NOAUTH" => replies - node.counter_delta(failed_hellos).unwrap_or(0.0),
        _ => replies,
    }
}

fn acl_denials(node: &MeasuredNode<'_>) -> f64 {
    let counters = ["acl_access_denied_cmd", "acl_access_denied_key", "acl_access_denied_channel"];
    counters.iter().filter_map(|name| node.counter_delta(|reading| number(reading, name))).sum()
}

fn failed_hellos(reading: &Reading) -> Option<f64> {
    let stats = reading.state.observed()?.counters.commands.get("hello");
    Some(stats.and_then(|stats| stats.failed_calls).unwrap_or(0) as f64)
}
