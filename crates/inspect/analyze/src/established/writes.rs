//! Does a set take writes? The reasons against it are the findings of the rules about availability.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::{Address, ListedReplica, ServerState};
use cachewright_model::failover::{Condition, whichever};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::CLUSTER_SLOT_STATS_ENABLED;

use super::logins::locked_out_writer;
use super::{Answer, Verdict, clients_find, hands_out_loopback};
use crate::rules::{WriteEffect, effect_on_writes};
use crate::set::SentinelView;
use crate::{MeasuredNode, MeasuredSet};

/// The worst answer that any finding or check gives. `findings` has one list for each node of the set.
pub(super) fn answer(set: &MeasuredSet<'_>, findings: &[Vec<Diagnostic>]) -> Verdict {
    let primaries = set.primaries();
    let mut verdicts = Vec::new();
    for (node, findings) in set.nodes.iter().zip(findings) {
        // Independent servers each have clients of their own.
        let is_independent = !node.is_linked && !node.is_replica();
        let is_primary = is_independent || primaries.iter().any(|primary| primary.name == node.name);
        for finding in findings {
            let answer = match effect_on_writes(finding.rule) {
                // What we cannot reach may serve other clients.
                Some(WriteEffect::StopsSet) if set.nodes.iter().any(MeasuredNode::is_out_of_reach) => {
                    Answer::Unknown
                }
                Some(WriteEffect::StopsSet) => Answer::No,
                Some(WriteEffect::StopsServer) if is_primary => Answer::No,
                Some(WriteEffect::MayFail) => Answer::Unknown,
                Some(WriteEffect::StopsServer) | None => continue,
            };
            verdicts.push(Verdict::new(answer, format!("{}: {}", node.full_name(), finding.title)));
        }
    }
    for primary in &primaries {
        // No rule reports these, but they keep the answer from being a yes.
        verdicts.extend(reason_for_unknown(primary).map(|reason| Verdict::new(Answer::Unknown, reason)));
        if may_be_replaced(set, primary) {
            let reason = format!(
                "{} is cut off from its replicas and most sentinels, so it may have been replaced, and its writes may be lost",
                primary.full_name()
            );
            verdicts.push(Verdict::new(Answer::Unknown, reason));
        }
        if primary.is_replica() {
            verdicts.push(Verdict::new(
                Answer::No,
                format!("{} has slots, but is a replica", primary.full_name()),
            ));
        }
        verdicts.extend(locked_out_writer(set, primary).map(|user| {
            let reason = format!(
                "the user `{user}` may write on a replica, but not on the primary {}",
                primary.full_name()
            );
            Verdict::new(Answer::Unknown, reason)
        }));
        verdicts.push(Verdict::from_condition(&clients_find(set, primary), String::new()));
    }
    verdicts.extend(set.nodes.iter().filter_map(service_leads_to_replica));
    verdicts.extend(missing_primaries(set, &primaries));
    verdicts.push(Verdict::from_condition(&sentinels_name_a_primary(set), String::new()));
    // `max_by_key` returns the last maximum, so `rev` selects the first.
    verdicts.into_iter().rev().max_by_key(|verdict| verdict.answer).unwrap_or(Verdict::new(Answer::Yes, ""))
}

fn service_leads_to_replica(node: &MeasuredNode<'_>) -> Option<Verdict> {
    let pod = node.deployment()?.pod_for_writers()?;
    (node.is_replica() && pod.id == *node.spec_node?.id()).then(|| {
        Verdict::new(
            Answer::No,
            format!("the Service `{}` leads to a replica, so writes get READONLY", pod.id),
        )
    })
}

/// Whether the servers and sentinels that we cannot reach are enough for a failover of which `primary` would not learn.
fn may_be_replaced(set: &MeasuredSet<'_>, primary: &MeasuredNode<'_>) -> bool {
    let is_outvoted = |view: &SentinelView<'_>| !view.monitored.has_quorum();
    let is_monitored = primary.deployment().is_some_and(|deployment| deployment.is_monitored());
    (is_monitored || !set.sentinel_views.is_empty())
        && set.sentinel_views.iter().all(is_outvoted)
        && set.nodes.iter().any(MeasuredNode::is_out_of_reach)
        && !primary.online_replicas().any(ListedReplica::is_current)
}

/// Why it is uncertain that a primary takes writes, even without a finding.
fn reason_for_unknown(primary: &MeasuredNode<'_>) -> Option<String> {
    let name = primary.full_name();
    if primary.error().is_some() {
        return Some(format!("{name} could not be checked"));
    }
    if let Some(count) = primary.info_number("store_no_memory").filter(|count| *count > 0.0) {
        return Some(format!("{name} has refused {count} items since its start, for lack of memory"));
    }
    if primary.online_replicas().next().is_none() && crashes_without_replica(primary) {
        return Some(format!(
            "{name} has no replica, and may then crash, because of `{CLUSTER_SLOT_STATS_ENABLED}`"
        ));
    }
    let state = primary.server()?;
    if state.settings_error.is_some() {
        // A managed service blocks CONFIG and controls the users. INFO shows everything else that would stop writes.
        if primary.is_managed() {
            return None;
        }
        return Some(format!("the settings of {name} could not be read"));
    }
    state.config.users.incomplete_reason().map(|_| format!("the users of {name} could not be read"))
}

/// Whether a write can crash it while no replica is connected, such as right after a failover
/// (<https://github.com/valkey-io/valkey/issues/1912>; 8.0.1 crashed, and 8.1.1 did not).
pub(super) fn crashes_without_replica(node: &MeasuredNode<'_>) -> bool {
    let Some(ServerState { identity, config, .. }) = node.server() else { return false };
    let is_affected = identity.version < Version::new(8, 0, 3) || identity.version == Version::new(8, 1, 0);
    identity.engine == Engine::Valkey
        && is_affected
        && node.own_cluster_line().is_some()
        && config.bool_equals(CLUSTER_SLOT_STATS_ENABLED, true)
}

/// A verdict if the set has no primaries with slots, or more primaries than were measured.
fn missing_primaries(set: &MeasuredSet<'_>, primaries: &[&MeasuredNode<'_>]) -> Option<Verdict> {
    if set.nodes.iter().all(MeasuredNode::is_outside_cluster) {
        return Some(Verdict::new(Answer::No, "no node has any slots"));
    }
    let views = set.nodes.iter().filter_map(MeasuredNode::cluster_view);
    let owners =
        views.map(|view| view.all().iter().filter(|listed| !listed.slots.0.is_empty()).count()).max();
    // Outside a cluster, one primary is expected. On a managed service, one node represents all of them.
    let is_missing = primaries.len() < owners.unwrap_or(1) && !set.nodes[0].is_managed();
    is_missing.then(|| Verdict::new(Answer::Unknown, "not every primary could be checked"))
}

/// Checks that the sentinels report a working primary, because clients write to the server that they report.
fn sentinels_name_a_primary(set: &MeasuredSet<'_>) -> Condition {
    let outcomes = set.sentinel_views.iter().map(|view| {
        let Some(named) = set.known_as(view.sentinel, &view.monitored.primary) else { return Ok(()) };
        let [sentinel, server] = [view.sentinel, named].map(MeasuredNode::full_name);
        if named.is_replica() {
            let reason = format!("the sentinel {sentinel} sends clients to {server}, which is a replica");
            return Err(set.obstacle(named, reason, "").certain());
        }
        if hands_out_loopback(view.monitored) {
            let address = Address::from(view.monitored.primary.address());
            let reason = format!(
                "the sentinel {sentinel} sends clients to {address}, which only works on its own host"
            );
            return Err(set.obstacle(named, reason, "").certain());
        }
        // Some client libraries refuse a primary with this flag.
        if view.monitored.primary.is_down {
            return Err(set
                .obstacle(named, format!("the sentinel {sentinel} considers {server} down"), "")
                .possible());
        }
        Ok(())
    });
    whichever(outcomes)
}
