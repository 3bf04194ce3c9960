//! Detects a sentinel that reaches too few other sentinels to authorize a failover.

use super::rule;
use crate::analyze::MeasuredNode;
use crate::diagnostic::Diagnostic;

rule!("no-quorum", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &[MeasuredNode<'_>]) -> Option<Diagnostic> {
    let (name, _) =
        node.sentinel()?.peers.iter().find(|(_, peers)| {
            peers.quorum_check.as_ref().is_err_and(|reason| reason.has_code("NOQUORUM"))
        })?;
    let title =
        format!("it reaches too few sentinels: if the primary of `{name}` fails, there is no failover");
    let down: Vec<String> = set.iter().filter(|other| other.is_down()).map(MeasuredNode::full_name).collect();
    let help = match (set.len(), down.is_empty()) {
        (1, _) => "check that the others run, reach each other and accept each other's password".to_owned(),
        (_, true) => {
            "all of them run: check their passwords and permissions, and the network between them".to_owned()
        }
        (_, false) => format!("start {}", down.join(", ")),
    };
    Some(node.diagnostic(RULE, title).help(help))
}
