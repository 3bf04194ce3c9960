//! Answers "fails over": would each primary of a set be replaced if it failed? `cachewright_model::failover` decides
//! that from the facts in `evidence`. This file adds obstacles that only running servers show, and builds the findings.

use std::collections::BTreeSet;
use std::time::Duration;

use cachewright_diagnostic::{Diagnostic, Help, declare_rule};
use cachewright_live::Instance;
use cachewright_model::failover::{
    Condition, Doubt, Failover, Obstacle, ObstacleKind, ObstacleRule, all, would_fail_over,
};
use cachewright_model::spec::Survives;
use cachewright_model::{NodeKind, Topology};
use cachewright_servers::names::{CLUSTER_REPLICA_NO_FAILOVER, REPLICA_PRIORITY};

use super::addresses::shared_id;
use super::evidence::MeasuredShard;
use super::hosts::Hosts;
use super::logins::lost_permission;
use super::{Answer, Verdict};
use crate::set::SentinelView;
use crate::{MeasuredNode, MeasuredSet};

declare_rule!(NO_QUORUM, "no-quorum", group: Health, level: Warning, enabled: ByDefault, needs: Measurements);
declare_rule!(NO_REPLICA, "no-replica", group: Health, level: Warning, enabled: ByDefault, needs: Measurements);
declare_rule!(BROKEN_FAILOVER, "broken-failover", group: Health, level: Warning, enabled: ByDefault, needs: Measurements);

// Only running servers show these obstacles. The others belong to rules of `check`.
inventory::submit!(ObstacleRule {
    rule: NO_QUORUM,
    covers: |kind| matches!(kind, ObstacleKind::Manual | ObstacleKind::TooFewVotes { .. }),
});
inventory::submit!(ObstacleRule { rule: NO_REPLICA, covers: |kind| kind == ObstacleKind::NoReplica });
inventory::submit!(ObstacleRule { rule: BROKEN_FAILOVER, covers: |kind| kind == ObstacleKind::Broken });

#[derive(Debug)]
pub(crate) struct PrimaryFailover {
    /// Its [`MeasuredNode::name`].
    pub(crate) name: String,
    pub(crate) verdict: Verdict,
    /// The names of the replicas that may be chosen.
    pub(crate) successors: Vec<String>,
    /// How long it takes to notice a failure.
    pub(crate) delay: Option<Duration>,
    /// One for each obstacle that the set should not have.
    pub(crate) findings: Vec<Diagnostic>,
}

/// The answer for each primary that was read. Empty for memcached and on a managed service.
pub(super) fn answers(set: &MeasuredSet<'_>) -> Vec<PrimaryFailover> {
    let primaries =
        set.primaries().into_iter().filter(|primary| primary.is_primary() && !primary.is_managed());
    let hosts = Hosts::new(set);
    primaries.map(|primary| answer(set, primary, &hosts)).collect()
}

/// Whether each primary that was read would be replaced if only its process failed.
pub(crate) fn conditions(set: &MeasuredSet<'_>) -> Vec<Condition> {
    let primaries = set.primaries().into_iter().filter(|primary| primary.is_primary());
    primaries
        .map(|primary| simulate(&MeasuredShard { set, primary, lost: BTreeSet::new() }).answer())
        .collect()
}

/// The result of `would_fail_over`, with the obstacles that it does not look for.
fn simulate(shard: &MeasuredShard<'_, '_>) -> Failover {
    let MeasuredShard { set, primary, .. } = *shard;
    let mut failover = would_fail_over(shard, set.index_of(primary));
    // A replica of another set counts its offset in another history, so it can seem to have the most recent data.
    if let Some(foreign) =
        set.sentinel_views.iter().find_map(|view| set.foreign_replica(view.sentinel, view.monitored))
    {
        let reason = format!("its sentinels may promote {}, which is in another set", foreign.full_name());
        let obstacle = set.obstacle(foreign, reason, "see `cachewright explain stale-address`");
        failover.takeover = all([failover.takeover, Err(obstacle.possible())]);
    }
    if let Some(obstacle) = ignored_sentinel(set) {
        failover.takeover = all([failover.takeover, Err(obstacle.possible())]);
    }
    // `would_fail_over` assumes that the primary has a unique cluster ID and one master name. If not, its result is
    // void.
    if let Some(doubt) =
        duplicate_id(set, primary).or_else(|| second_master_name(set, primary).map(Obstacle::possible))
    {
        failover.election = Ok(());
        failover.takeover = Err(doubt);
    }
    failover
}

/// Whether `primary` would be replaced, also if its whole host fails, as a verdict and findings.
fn answer<'a>(set: &MeasuredSet<'a>, primary: &'a MeasuredNode<'a>, hosts: &Hosts) -> PrimaryFailover {
    let shard = MeasuredShard { set, primary, lost: BTreeSet::new() };
    let mut failover = simulate(&shard);
    // A set on a single host is not meant to survive its loss, so there the answer only says so.
    let lost = hosts.beside(set.index_of(primary));
    let is_on_one_host = set.nodes.iter().all(|node| lost.contains(&set.index_of(node)));
    if failover.answer().is_ok()
        && !is_on_one_host
        && let Some(host) = hosts.name(set.index_of(primary))
        && let Some(failed) = failure_without_host(&MeasuredShard { set, primary, lost }, host, hosts)
    {
        failover = failed;
    }

    let successors = failover.successors.iter().map(|index| &set.all[*index]);
    let names: Vec<String> = successors.clone().map(MeasuredNode::full_name).collect();
    let mut details = format!("to {}{}", names.join(" or "), describe_delay(failover.delay));
    if is_on_one_host {
        details += ", unless the host is lost, which has all servers";
    }
    let mut findings = findings(set, primary, &failover);
    // A failover that works can still have a flaw. The answer stays yes, but the flaw is reported.
    if failover.answer().is_ok()
        && let Some(caveat) = successors
            .clone()
            .find_map(|successor| lost_permission(set, successor, primary))
            .or_else(|| shard.forgotten_replica())
    {
        details = format!("{details}, but {}", caveat.reason);
        let title = format!("this primary would fail over, but {}", caveat.reason);
        findings
            .push(primary.diagnostic(caveat.kind.rule().unwrap_or(BROKEN_FAILOVER), title).help(caveat.help));
    }
    PrimaryFailover {
        name: primary.name.clone(),
        verdict: Verdict::from_condition(&failover.answer(), details),
        successors: successors.map(|node| node.name.clone()).collect(),
        delay: failover.delay,
        findings,
    }
}

/// The failover after the loss of the primary's whole host. `None` if that works.
fn failure_without_host(shard: &MeasuredShard<'_, '_>, host: &str, hosts: &Hosts) -> Option<Failover> {
    let set = shard.set;
    let mut failover = would_fail_over(shard, set.index_of(shard.primary));
    if failover.answer().is_ok() {
        return None;
    }
    // A cluster may have enough hosts, and only need other roles.
    let placement =
        if set.is_cluster() { set.placement(|node| hosts.name(set.index_of(node))) } else { None };
    let help = placement.and_then(|placement| {
        let primary = placement.primaries().find(|primary| primary.name == shard.primary.name)?;
        set.help_to_spread(&placement, primary)
    });
    for step in [&mut failover.election, &mut failover.takeover] {
        if let Err(Doubt::No(obstacle) | Doubt::Maybe(obstacle)) = step {
            obstacle.reason = format!("with its whole host {host} down, {}", obstacle.reason);
            if let Some(help) = &help {
                obstacle.help = help.clone();
            }
            // The replicas do work, so a set that is only expected to have them gets no finding.
            if obstacle.kind == ObstacleKind::NoReplica {
                obstacle.kind = ObstacleKind::Broken;
            }
        }
    }
    Some(failover)
}

/// The obstacle if another node has the cluster ID of the primary.
///
/// If a node with the ID of the primary goes on answering, its peers notice no failure, and send clients to its data.
fn duplicate_id(set: &MeasuredSet<'_>, primary: &MeasuredNode<'_>) -> Option<Doubt> {
    let mut obstacle = shared_id(set, primary)?;
    obstacle.reason += ", so if the primary fails, clients are sent to the other node, which lacks the data";
    Some(obstacle.certain())
}

/// Finds a sentinel that knows the others, but that none of them lists. It can win their votes and lead a failover,
/// and they would never learn the result. Sentinels find each other through *hello* messages, which they publish on
/// the servers that they monitor.
fn ignored_sentinel<'a>(set: &MeasuredSet<'a>) -> Option<Obstacle> {
    let views = &set.sentinel_views;
    // A sentinel that announces a wrong address only seems to be unlisted: the others do process its messages.
    if views.iter().any(|view| gets_hellos_from_unknown_sentinel(set, view)) {
        return None;
    }
    let (listed, unlisted): (Vec<_>, Vec<_>) =
        views.iter().partition(|view| views.iter().any(|other| record_of(set, other, view).is_some()));
    // Of two sentinels with one ID, the others list one at a time, but read the messages of both. Those two ignore
    // each other's messages.
    let gets_hellos_from_all_listed = |view: &SentinelView<'a>| {
        listed.iter().all(|other| record_of(set, view, other).is_some_and(|record| record.sends_hellos))
    };
    let ignored =
        unlisted.into_iter().find(|view| !listed.is_empty() && gets_hellos_from_all_listed(view))?;
    let reason = format!(
        "no other sentinel knows {}, so they would not learn of a failover that it leads",
        ignored.sentinel.full_name()
    );
    Some(set.obstacle(ignored.sentinel, reason, "see `cachewright explain incomplete-sentinel-set`"))
}

/// Whether a sentinel gets hello messages from an address at which no sentinel has answered us.
fn gets_hellos_from_unknown_sentinel(set: &MeasuredSet<'_>, view: &SentinelView<'_>) -> bool {
    let mut senders = view.monitored.sentinels().filter(|peer| peer.sends_hellos);
    senders.any(|peer| set.known_as(view.sentinel, peer).and_then(MeasuredNode::observed).is_none())
}

/// The entry that the sentinel of `view` has for the sentinel of `other`.
fn record_of<'a>(
    set: &MeasuredSet<'a>,
    view: &SentinelView<'a>,
    other: &SentinelView<'a>,
) -> Option<&'a Instance> {
    view.monitored.sentinels().find(|peer| set.refers_to(view.sentinel, peer, other.sentinel))
}

/// The obstacle if sentinels monitor the primary under two names.
///
/// Sentinels hold an election for each name, and each winner promotes a replica of its own choice.
fn second_master_name(set: &MeasuredSet<'_>, primary: &MeasuredNode<'_>) -> Option<Obstacle> {
    let first = set.sentinel_views.first()?.master_name;
    let second = set.sentinel_views.iter().map(|view| view.master_name).find(|name| *name != first)?;
    let reason = format!(
        "sentinels monitor this primary as `{first}` and as `{second}`, and two failovers can undo each other"
    );
    Some(set.obstacle(
        primary,
        reason,
        "move all clients to one name, then remove the other with `SENTINEL REMOVE`",
    ))
}

fn describe_delay(delay: Option<Duration>) -> String {
    delay.map_or_default(|delay| format!(", after about {:.0}s", delay.as_secs_f64().ceil()))
}

/// The answer for the whole set, which is the worst answer of its primaries.
pub(super) fn summary(set: &MeasuredSet<'_>, primaries: &[PrimaryFailover]) -> Verdict {
    if set.nodes[0].endpoint.kind == NodeKind::Memcached {
        return Verdict::new(Answer::No, "memcached has no replicas");
    }
    if set.nodes[0].is_managed() {
        return Verdict::new(Answer::Unknown, "the managed service handles failover");
    }
    // `max_by_key` returns the last maximum, so `rev` selects the first.
    let Some(worst) = primaries.iter().rev().max_by_key(|primary| primary.verdict.answer) else {
        return Verdict::new(Answer::Unknown, "no working primary could be checked");
    };
    let answer = worst.verdict.answer;
    let total = set.primaries().len();
    let count = primaries.iter().filter(|primary| primary.verdict.answer == answer).count();
    match answer {
        _ if total == 1 => worst.verdict.clone(),
        Answer::Yes if count < total => Verdict::new(Answer::Unknown, "not every primary could be checked"),
        Answer::Yes => {
            let longest = primaries.iter().filter_map(|primary| primary.delay).max();
            Verdict::new(answer, format!("each of {total} primaries{}", describe_delay(longest)))
        }
        _ => Verdict::new(answer, format!("for {count} of {total} primaries: {}", worst.verdict.reason)),
    }
}

/// What a set is meant to have, as its spec or its own layout shows.
#[derive(PartialEq, Eq)]
enum Design {
    /// No replicas.
    Alone,
    /// Replicas, for reads or a manual failover.
    Replicas,
    /// Automatic failover.
    Failover,
}

fn design(set: &MeasuredSet<'_>, primary: &MeasuredNode<'_>) -> Design {
    let mut views = set.nodes.iter().filter_map(MeasuredNode::cluster_view);
    let is_cluster_with_replicas = views.any(|view| view.all().iter().any(|line| line.primary_id.is_some()));
    // Without a spec, the running layout is all there is to go by.
    let Some(deployment) = primary.deployment() else {
        return if is_cluster_with_replicas || !set.sentinel_views.is_empty() {
            Design::Failover
        } else if set.should_have_one_primary() && set.observed.acting_primaries().count() == 1 {
            Design::Replicas
        } else {
            Design::Alone
        };
    };
    let has_replicas = deployment.has_replicas() || is_cluster_with_replicas;
    let is_automatic =
        matches!(deployment.topology, Topology::Sentinel { .. }) || (deployment.in_cluster() && has_replicas);
    let survives_nothing =
        deployment.spec.survives.is_some_and(|survives| survives.value == Survives::Nothing);
    if is_automatic && !survives_nothing {
        Design::Failover
    } else if has_replicas {
        Design::Replicas
    } else {
        Design::Alone
    }
}

/// The obstacles to report. A set that is not designed to fail over is only expected to have its replicas.
fn findings(set: &MeasuredSet<'_>, primary: &MeasuredNode<'_>, failover: &Failover) -> Vec<Diagnostic> {
    let design = design(set, primary);
    let mut findings = Vec::new();
    for doubt in [&failover.election, &failover.takeover].into_iter().filter_map(|step| step.as_ref().err()) {
        let Some(obstacle) = doubt.obstacle() else { continue };
        let lacks_replica = obstacle.kind == ObstacleKind::NoReplica && doubt.is_certain();
        if design == Design::Failover || (design == Design::Replicas && lacks_replica) {
            let verb = if matches!(doubt, Doubt::No(_)) { "would" } else { "may" };
            let title =
                format!("if this primary fails, the failover {verb} not complete: {}", obstacle.reason);
            let rule = obstacle.kind.rule().unwrap_or(BROKEN_FAILOVER);
            findings.push(primary.diagnostic(rule, title).help(help(set, obstacle)));
        }
    }
    findings
}

/// The master name of this set, if other sentinels use the same name for a different primary.
fn name_in_other_set<'a>(set: &MeasuredSet<'a>) -> Option<&'a str> {
    let name = set.sentinel_views.first()?.master_name;
    let monitoring = set.all.iter().filter_map(|node| node.observed()?.monitor(name));
    (monitoring.count() > set.sentinel_views.len()).then_some(name)
}

/// The help for an obstacle. Without a spec, it includes the `CONFIG SET` that lets a replica be promoted.
fn help(set: &MeasuredSet<'_>, obstacle: &Obstacle) -> Help {
    let node = &set.all[obstacle.node];
    // More votes are needed than there are voters. The missing sentinels may monitor another primary by this name.
    if matches!(obstacle.kind, ObstacleKind::TooFewVotes { needed, total, .. } if needed > total)
        && let Some(name) = name_in_other_set(set)
    {
        return format!(
            "other sentinels report a different primary for `{name}`: check whether both primaries belong to one replica set, because then both take writes"
        )
        .into();
    }
    if obstacle.kind != ObstacleKind::NeverPromoted || node.spec_node.is_some() {
        return obstacle.help.clone();
    }
    let [name, value] = if node.is_cluster_enabled() {
        [CLUSTER_REPLICA_NO_FAILOVER, "no"]
    } else {
        [REPLICA_PRIORITY, "100"]
    };
    let text = format!("{}, also in its config file", obstacle.help.text);
    Help::with_commands(text, node.command(&["CONFIG", "SET", name, value]))
}
