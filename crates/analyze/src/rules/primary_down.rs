//! Detects a primary that a sentinel has marked as down (`s_down`).

use cachewright_diagnostic::Diagnostic;
use cachewright_live::NodeState;

use super::rule;
use crate::MeasuredNode;

rule!("primary-down", group: Health, level: Error, category: "availability");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let NodeState::Sentinel(state) = &node.last_reading.state else { return None };
    let mut monitored = state.monitored.iter().flatten();
    let (name, fields) =
        monitored.find(|(_, fields)| fields.get("flags").is_some_and(|flags| flags.contains("s_down")))?;
    let title =
        format!("the primary of `{name}`, {}:{}, does not answer", fields.get("ip")?, fields.get("port")?);
    let help = "a failover needs enough sentinels and a replica; the sentinel's log says what is missing";
    Some(node.diagnostic(RULE, title).help(help))
}
