//! Detects a replica that is disconnected from its primary or in a full sync.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{Address, Error, Instance, SetProblem};

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("replication-broken", group: Health, level: Warning, category: "replication", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    if let Some(replica) = unchecked_broken_replica(node, set) {
        let title = format!("the replica {} has no link to its primary", Address::from(replica.address()));
        return Some(node.diagnostic(RULE, title).help("look in the replica's log for the reason"));
    }

    let problem = set.link(node).and_then(SetProblem::from_link);
    if problem == Some(SetProblem::Syncing) {
        let title = "this replica is in a full sync with its primary, and is out of date until the sync ends";
        let help = "wait; if this repeats, look for `output buffer limits` in the primary's log";
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let is_down =
        problem == Some(SetProblem::LinkDown) || node.error().and_then(Error::code) == Some("MASTERDOWN");
    if !is_down {
        return None;
    }
    if let Some(problem) = set.upstream_of(node).and_then(|primary| node.certificate_problem_for(primary)) {
        let title = format!(
            "this replica has no link to its primary, which requires a client certificate. The replica's certificate {problem}"
        );
        let help = "issue a certificate that is valid for both server and client authentication, or set `tls-client-cert-file` and `tls-client-key-file`";
        return Some(node.diagnostic(RULE, title).help(help));
    }
    let title = "this replica has no link to its primary, so its data is getting stale";
    let help = "look in the replica's log for the reason; see `cachewright explain MASTERDOWN`";
    Some(node.diagnostic(RULE, title).help(help))
}

/// A replica that `sentinel` reports as disconnected from its primary, and that we could not check ourselves.
fn unchecked_broken_replica<'n>(
    sentinel: &'n MeasuredNode<'_>,
    set: &MeasuredSet<'_>,
) -> Option<&'n Instance> {
    let replicas = sentinel.monitors().flat_map(|(_, monitored)| monitored.replicas());
    let mut broken = replicas.filter(|replica| replica.has_broken_link && !replica.is_down);
    broken.find(|replica| set.known_as(sentinel, replica).is_none_or(|known| known.error().is_some()))
}
