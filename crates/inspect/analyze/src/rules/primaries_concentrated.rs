//! Detects a cluster whose current primaries are so close together that one failure leaves no majority for a failover.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::SetProblem;
use cachewright_model::failover::MIN_PRIMARIES;
use cachewright_model::spec::Survives;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("primaries-concentrated", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    let kinds = node.deployment()?.spec.survives?.domains();
    if !set.is_complete() || set.nodes.iter().any(|peer| peer.observed().is_none()) {
        return None;
    }
    // Only primaries with slots vote.
    let primaries: Vec<_> = set.nodes.iter().filter(|peer| peer.has_slots()).collect();
    if primaries.len() < MIN_PRIMARIES {
        return None;
    }
    // One finding for the whole cluster.
    if primaries[0].name != node.name {
        return None;
    }
    kinds.iter().find_map(|kind| check_places(node, set, &primaries, *kind))
}

/// Checks that the primaries keep a majority if any one host or zone fails. `kind` says which of the two.
fn check_places(
    node: &MeasuredNode<'_>,
    set: &MeasuredSet<'_>,
    primaries: &[&MeasuredNode<'_>],
    kind: Survives,
) -> Option<Diagnostic> {
    let name = kind.name();
    if let Some(unknown) = primaries.iter().find(|primary| primary.place.failure_domain(kind).is_none()) {
        let title = format!(
            "cannot tell whether the primaries are spread over several {name}s: the {name} of {} is unknown",
            unknown.name
        );
        let help = "this check needs `kubectl`, the permission to list pods and nodes, and the label `topology.kubernetes.io/zone`";
        return Some(node.diagnostic(RULE, title).help(help));
    }

    let placement = set.placement(|server| server.place.failure_domain(kind))?;
    let (primary, lost, total) =
        placement.primaries().find_map(|primary| match placement.problem(primary)? {
            SetProblem::TooFewVotes { lost, total } => Some((primary, lost, total)),
            _ => None,
        })?;
    let title = format!(
        "{lost} of {total} primaries are in the {name} `{}`: if that {name} fails, too few primaries are left to vote, and no replica is promoted",
        primary.domain.escape_debug()
    );
    let help = set.help_to_spread(&placement, primary).unwrap_or_else(|| {
        format!("move one of their replicas to another {name}, and promote it with the `failover` command")
            .into()
    });
    Some(node.diagnostic(RULE, title).help(help))
}
