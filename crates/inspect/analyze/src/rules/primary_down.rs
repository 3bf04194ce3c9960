//! Detects a primary that a sentinel has marked as down (`s_down`), or that is a replica now.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{Instance, SetProblem};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("primary-down", group: Health, level: Error, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    // A sentinel takes 20 seconds to mark a replica as down, and sends clients there all the while.
    let is_replica = |primary: &Instance| set.known_as(node, primary).is_some_and(MeasuredNode::is_replica);
    let is_down = |primary: &Instance| SetProblem::from_instance(primary) == Some(SetProblem::Down);
    let (name, monitored) = node
        .monitors()
        .find(|(_, monitored)| is_down(&monitored.primary) || is_replica(&monitored.primary))?;
    let Instance { host, port, .. } = &monitored.primary;
    let problem =
        if is_replica(&monitored.primary) { "takes no writes" } else { "does not answer this sentinel" };
    let title = format!("the primary of `{name}`, {host}:{port}, {problem}");
    let help = match set.known_as(node, &monitored.primary) {
        Some(primary) if primary.is_replica() => {
            "that server is a replica now: point the sentinel at the real primary"
        }
        Some(primary) if !primary.is_down() => {
            "the primary is running, because cachewright reaches it: check the sentinel's `auth-pass` and `auth-user`, and the network between sentinel and primary"
        }
        _ if monitored.quorum_error().is_some_and(|error| error.has_code("NOQUORUM")) => {
            "no failover starts, because this sentinel reaches too few others: start the missing sentinels, or start the primary with its data"
        }
        _ => {
            "if no failover follows, look in the sentinel's log for the reason: a failover needs enough sentinels and a working replica"
        }
    };
    Some(node.diagnostic(RULE, title).help(help))
}
