//! Detects applications whose commands or logins are refused right now.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Reading;
use cachewright_servers::catalog::acl;
use cachewright_servers::errors::explain_hint;

use super::rule;
use crate::MeasuredNode;

rule!("commands-refused", group: Health, level: Warning, category: "availability");

/// Errors that a client gets before its command runs, each with its fix.
const ERRORS: [(&str, &str); 4] = [
    ("NOPERM", "`ACL LOG` shows the user and what it lacks"),
    ("NOAUTH", "give the client its password"),
    ("READONLY", "send writes to the primary"),
    ("CROSSSLOT", "give the keys of one command the same hash tag"),
];
/// Probes and exporters are often refused other commands, without harm.
const APPLICATION_CATEGORIES: [&str; 4] = ["read", "write", "scripting", "pubsub"];
/// `analyze` itself sends these, and may lack the permission.
const SAMPLING_COMMANDS: [&str; 5] = ["memory", "object", "scan", "ttl", "type"];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    // A script that is refused a command fails with a plain ERR.
    let is_denied =
        ["cmd", "key", "channel"].iter().any(|what| node.has_grown(&format!("acl_access_denied_{what}")));
    let is_returned = |error: &str| node.has_returned(error) || error == "NOPERM" && is_denied;
    let (error, title, fix) =
        match most_rejected(node).zip(ERRORS.into_iter().find(|(error, _)| is_returned(error))) {
            Some((command, (error, fix))) => {
                (error, format!("commands fail with {error}, most often {}", command.to_uppercase()), fix)
            }
            None if is_returned("WRONGPASS") || node.has_grown("auth_errors") => {
                ("WRONGPASS", "logins fail".to_owned(), "a client has a wrong password, or its user is off")
            }
            None => return None,
        };
    Some(node.diagnostic(RULE, title).help(fix.to_owned() + &explain_hint(error)))
}

fn most_rejected<'n>(node: &'n MeasuredNode<'_>) -> Option<&'n str> {
    let engine = node.server()?.identity.engine;
    let is_of_application = |name: &str| {
        let (name, sub) = name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub)));
        // The catalog lacks the commands of modules.
        let facts = acl::command(engine, name, sub).and_then(|command| command.revisions.last());
        !SAMPLING_COMMANDS.contains(&name)
            && facts.is_none_or(|facts| {
                facts.categories.iter().any(|category| APPLICATION_CATEGORIES.contains(category))
            })
    };
    let rejected = node.observed()?.counters.commands.keys().filter_map(|name| {
        // A command is only listed once it has been called.
        let count = |reading: &Reading| match reading.state.observed()?.counters.commands.get(name) {
            Some(stats) => stats.rejected_calls.map(|calls| calls as f64),
            None => Some(0.0),
        };
        Some((name.as_str(), node.counter_delta(count)?))
    });
    let rejected = rejected.filter(|(name, count)| *count > 0.0 && is_of_application(name));
    rejected.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(name, _)| name)
}
