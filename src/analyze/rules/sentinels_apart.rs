//! Detects sentinels that all run, but do not all know each other.

use super::rule;
use crate::analyze::MeasuredNode;
use crate::diagnostic::Diagnostic;

rule!("sentinels-apart", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, peers: &[MeasuredNode<'_>]) -> Option<Diagnostic> {
    node.sentinel()?.monitored.as_ref().ok()?.iter().find_map(|(name, fields)| {
        let known: usize = fields.get("num-other-sentinels")?.parse().ok()?;
        let monitoring =
            peers.iter().filter(|peer| peer.sentinel().is_some_and(|state| state.peers.contains_key(name)));
        let others = monitoring.count().checked_sub(1).filter(|others| known < *others)?;
        let title = format!(
            "it knows only {known} of the {others} other sentinels of `{name}`, so a failover may fail"
        );
        let help = "two may share an ID: compare `sentinel myid` in their files; \
                    or their user on the servers lacks the channel `__sentinel__:hello`";
        Some(node.diagnostic(RULE, title).help(help))
    })
}
