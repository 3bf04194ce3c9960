//! Detects sentinels that all run, but do not all know each other.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("sentinels-apart", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, peers: &[MeasuredNode<'_>]) -> Option<Diagnostic> {
    node.sentinel()?.monitored.as_ref().ok()?.iter().find_map(|(name, fields)| {
        let known: usize = fields.get("num-other-sentinels")?.parse().ok()?;
        let monitoring = peers.iter().filter_map(|peer| peer.sentinel()?.monitored.as_ref().ok()?.get(name));
        // Two sets can use the same name for different primaries.
        let monitoring = monitoring
            .filter(|other| ["ip", "port"].iter().all(|field| other.get(*field) == fields.get(*field)));
        let others = monitoring.count().checked_sub(1).filter(|others| known < *others)?;
        let title = format!(
            "it knows only {known} of the {others} other sentinels of `{name}`, so a failover may fail"
        );
        let help = "two may share an ID: compare `sentinel myid` in their files; \
                    or their user on the servers lacks the channel `__sentinel__:hello`";
        Some(node.diagnostic(RULE, title).help(help))
    })
}
