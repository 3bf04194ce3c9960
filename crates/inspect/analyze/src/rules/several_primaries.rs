//! Detects split brain: several primaries in a deployment that should have one.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("several-primaries", group: Health, level: Error, category: "availability", writes: MayFail, check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let primaries = set.observed.acting_primaries().count();
    if !node.is_primary() || primaries < 2 || !set.should_have_one_primary() {
        return None;
    }
    let title =
        format!("{primaries} nodes act as the primary: the writes to all but one of them will be lost");
    // A node that was not selected may have the better claim.
    let help = match set.observed.primary() {
        _ if set.observed.is_disputed() => {
            "each may have writes that the others lack: find out which one your clients write to, and back up the others".to_owned()
        }
        Some(primary) if set.is_complete() => {
            format!("treat {} as the real primary: compare its data with that of the other primaries, and back those up", primary.name)
        }
        _ => "send clients to the primary that the sentinels report or the replicas replicate from, and back up the other primaries"
            .to_owned(),
    };
    Some(node.diagnostic(RULE, title).help(help))
}
