//! Detects a sentinel that reaches too few other sentinels to authorize a failover.

use super::rule;
use crate::analyze::MeasuredNode;
use crate::diagnostic::Diagnostic;
use crate::live::NodeState;

rule!("no-quorum", group: Health, level: Warning, category: "availability");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let NodeState::Sentinel(state) = &node.last_reading.state else { return None };
    let (name, _) = state
        .peers
        .iter()
        .find(|(_, peers)| peers.quorum_check.as_ref().is_err_and(|reason| reason.has_code("NOQUORUM")))?;
    let title =
        format!("it reaches too few sentinels: if the primary of `{name}` fails, there is no failover");
    let help = "start the missing sentinels, or repair the network between them";
    Some(node.diagnostic(RULE, title).help(help))
}
