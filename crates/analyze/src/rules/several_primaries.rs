//! Detects split brain: several primaries in a deployment that should have one.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("several-primaries", group: Health, level: Error, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let primaries = set.nodes.iter().filter(|peer| peer.is_primary()).count();
    (node.is_primary() && primaries > 1 && node.deployment()?.primary_count() == 1).then(|| {
        let title =
            format!("{primaries} nodes act as the primary: the writes to all but one of them will be lost");
        let help =
            "send clients to the one that the sentinels name or the replicas follow; back up the others";
        node.diagnostic(RULE, title).help(help)
    })
}
