//! Detects a replica on the same machine as its primary.

use cachewright_diagnostic::{Diagnostic, Fact, Level, builtin, quoted_list};
use cachewright_model::failover::replication_groups;
use cachewright_model::spec::Survives;
use cachewright_model::{Fleet, Node, Part, ServerSet};

use crate::{Context, checks, rule};

rule!(builtin::REPLICA_PLACEMENT);
checks!(Servers(check));

/// Skips clusters: `cachewright_model::placement` reports those.
fn check(cx: &Context<'_>, set: &ServerSet) {
    let intended = set.intent.survives.is_some_and(|survives| survives.value == Survives::Nothing)
        || set.lacks(&[Part::Survives]);
    let is_cluster = set.in_cluster();
    if !intended && !is_cluster && (can_declare_intent(cx.fleet) || spans_known_machines(cx.fleet, set)) {
        cx.report_all(check_deployment(cx, set));
    }
}

fn can_declare_intent(fleet: &Fleet<'_>) -> bool {
    fleet.knowledge.known.has(Fact::Intent)
}

/// Whether the nodes are on several known machines. An input other than a spec cannot declare `survives`, so a
/// deployment that is all on one machine counts as intended there.
fn spans_known_machines(fleet: &Fleet<'_>, ServerSet { nodes, .. }: &ServerSet) -> bool {
    nodes.iter().all(|node| fleet.is_host_known(node))
        && nodes.iter().any(|node| fleet.machine_address(node.host) != fleet.machine_address(nodes[0].host))
}

/// One finding for all replicas of a deployment that are on the machine of their primary.
fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let pairs = colocated_pairs(cx.fleet, set);
    let ((primary, replica), others) = pairs.split_first()?;
    // A set on one machine gets the same verdict as a cluster there: it is no slip, and on loopback it is for development.
    let machine = cx.fleet.machine_address(primary.host);
    let is_one_machine = set.intent.survives.is_none()
        && set.nodes.iter().all(|node| cx.fleet.machine_address(node.host) == machine);
    if is_one_machine && cx.fleet.host(primary.host).is_loopback() {
        return None;
    }
    let primary_host = cx.fleet.host(primary.host);
    let replica_host = cx.fleet.host(replica.host);
    let title = format!(
        "the replica `{}` of `{}` is on the machine of its primary `{}`",
        replica.id, set.name.value, primary.id
    );
    let mut diagnostic = cx.finding(replica.span, title);
    if primary.span != replica.span {
        diagnostic = diagnostic.label("a replica").related(primary.span, "its primary");
    }
    if primary_host.name.value != replica_host.name.value {
        let same = format!("`{}` has the same address", replica_host.name.value);
        diagnostic = diagnostic.related(primary_host.address.span, same);
    }
    if !others.is_empty() {
        let others: Vec<&str> = others.iter().map(|(_, replica)| replica.id.0.as_str()).collect();
        diagnostic = diagnostic.note(format!("the same applies to {}", quoted_list(&others)));
    }
    diagnostic = diagnostic.note("if the machine fails, both fail");
    if is_one_machine || !can_declare_intent(cx.fleet) {
        diagnostic.level = Level::Warning;
    }
    Some(
        diagnostic
            .help_for_spec("put it on another host, or write `survives = \"nothing\"` if this is intended")
            .help_for_files("put it on another host"),
    )
}

/// Each primary and replica that are on the same machine.
fn colocated_pairs<'m>(fleet: &Fleet<'_>, set: &'m ServerSet) -> Vec<(&'m Node, &'m Node)> {
    let mut pairs = Vec::new();
    for (primary, replicas) in replication_groups(set) {
        let Some(primary) = set.nodes.get(primary) else { continue };
        for replica in replicas.into_iter().filter_map(|replica| set.nodes.get(replica)) {
            if fleet.machine_address(replica.host) == fleet.machine_address(primary.host) {
                pairs.push((primary, replica));
            }
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn all_replicas_of_a_deployment_are_one_finding_unless_intended() {
        let text = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n[redis.s]\nversion = \"7.2\"\n\
            topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"a\", \"a\"]\n";
        assert!(rule_names(text).is_empty(), "loopback is for trials");
        let text = text.replace("127.0.0.1", "10.0.0.1") + "replication.password.env = 'P'\n";
        assert_eq!(rule_names(&text), ["replica-placement"]);
        assert_eq!(rule_names(&format!("{text}survives = \"nothing\"\n")), [""; 0]);
        assert_eq!(rule_names(&format!("{text}survives = \"host\"\n")).len(), 2);
    }
}
