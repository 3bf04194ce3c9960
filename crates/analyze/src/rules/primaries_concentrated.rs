//! Detects a cluster whose current primaries are so close together that one failure leaves no majority for a failover.

use cachewright_diagnostic::{Diagnostic, Help};
use cachewright_model::failover::MIN_PRIMARIES;
use cachewright_model::spec::Survives;

use super::rule;
use crate::{MeasuredNode, MeasuredSet};

rule!("primaries-concentrated", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &MeasuredSet<'_>) -> Option<Diagnostic> {
    // The failures that the spec's `survives` promises to outlast.
    let kinds: &[Survives] = match node.deployment()?.spec.survives?.value {
        Survives::Zone => &[Survives::Host, Survives::Zone],
        Survives::Host => &[Survives::Host],
        Survives::Nothing => return None,
    };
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

    let places: Vec<Option<&str>> =
        primaries.iter().map(|primary| primary.place.failure_domain(kind)).collect();
    let primaries_in = |place: Option<&str>| places.iter().filter(|other| **other == place).count();
    let fullest = places.iter().copied().max_by_key(|place| primaries_in(*place))?;
    let count = primaries_in(fullest);
    let total = primaries.len();
    let majority_survives = total - count > total / 2;
    if majority_survives {
        return None;
    }

    let title = format!(
        "{count} of {total} primaries are in the {name} `{}`: if that {name} fails, too few primaries are left to vote, and no replica is promoted",
        fullest?.escape_debug()
    );
    // A switchover to one of these replicas moves a primary out of the fullest place.
    let candidates = set.nodes.iter().filter(|replica| {
        replica.place.failure_domain(kind) != fullest
            && set.primary_of(replica).is_some_and(|primary| primary.place.failure_domain(kind) == fullest)
    });
    let help = match candidates.min_by_key(|replica| primaries_in(replica.place.failure_domain(kind))) {
        Some(replica) => Help::with_commands(
            format!("promote a replica in another {name}, and then check again"),
            [node.connection.shell.cachewright("failover", &[&node.group_name, "--to", &replica.name])],
        ),
        None => format!(
            "move one of their replicas to another {name}, and promote it with the `failover` command"
        )
        .into(),
    };
    Some(node.diagnostic(RULE, title).help(help))
}
