//! The planner's decisions, on states that are written down. `tests/servers/apply` carries them out on real servers.
//!
//! Each test builds a [`Group`] with the helpers below, changes some members, and compares the [`outline`] of its plan.
//! That has a line for each step: the operation, the nodes, and each risk after a `!`. The members are in the order of
//! their names, so `members[0]` is `a`. A *watcher* is a sentinel.

mod crashes;
mod day_two;
mod dead_primary;
mod generated;
mod losses;
mod nodes;
mod outside_primary;
mod returning;
mod shards;
mod slot_moves;
mod specs;
mod takeover;
mod untrusted;

use std::collections::BTreeMap;
use std::sync::Arc;

use cachewright_change::Risk;
use cachewright_live::{Link, Role, SetProblem};
use cachewright_model::peers::Address;
use cachewright_model::{SLOT_COUNT, Slots};

use super::group::{
    ClusterState, Data, DeclaredShard, OpenSlot, PeerView, PrimaryLink, SentinelView, Watcher,
};
use super::step::Blocker;
use super::work::Work;
use super::*;

const PRIORITY: u32 = 100;

fn primary(name: &str) -> Member {
    Member {
        name: name.to_owned(),
        is_declared: true,
        is_selected: true,
        has_unit: true,
        priority: PRIORITY,
        wanted_priority: PRIORITY,
        has_failover_command: true,
        data: Data { has_keys: true, history: vec!["first".to_owned()], ..Data::default() },
        ..Member::default()
    }
}

fn follows(primary: &str) -> Role {
    Role::Replica { primary: Some(primary.to_owned()), link: Link::Up }
}

fn replica(name: &str, of: &str) -> Member {
    Member { role: follows(of), ..primary(name) }
}

/// `a` with the replicas `b` and `c`.
fn replicated() -> Group {
    Group {
        name: "cache".to_owned(),
        kind: GroupKind::Replicated { initial_primary: "a".to_owned() },
        members: [primary("a"), replica("b", "a"), replica("c", "a")].into(),
        replica_of: None,
        sentinel_group: None,
        watchers: Vec::new(),
        unknown: Vec::new(),
        has_manual_proxy: false,
        has_fixed_service: false,
        is_pool: false,
        has_plain_files: false,
        survives: None,
        stray_primary: None,
        slot_sizes: [].into(),
    }
}

/// Adds three sentinels that know the current state.
fn watched(mut group: Group) -> Group {
    let replicas = group
        .replicas_of("a")
        .map(|member| (member.name.clone(), Address::new(&member.name, 6379)))
        .collect();
    let view = SentinelView {
        primary: Some("a".to_owned()),
        link: PrimaryLink::Up,
        replicas,
        epoch: Some(7),
        peers: 2,
        has_quorum: true,
        has_stale: false,
    };
    let watcher = |name: &str| Watcher {
        name: name.to_owned(),
        is_selected: true,
        view: Some(view.clone()),
        ..Watcher::default()
    };
    group.watchers = ["s1", "s2", "s3"].map(watcher).into();
    group
}

fn slots(range: std::ops::Range<u16>) -> Slots {
    range.collect()
}

/// Primaries that know each other. Each entry is `(name, slots that it has, slots that the spec gives it)`.
fn cluster(shards: &[(&str, Slots, Slots)]) -> Group {
    let mut view = BTreeMap::new();
    for (epoch, (name, current, _)) in (1..).zip(shards) {
        let peer = PeerView { epoch, slots: current.clone(), is_reachable: true, ..PeerView::default() };
        view.insert((*name).to_owned(), peer);
    }
    let mut members = crate::Members::default();
    let mut declared = Vec::new();
    for (name, current, wanted) in shards {
        let state = ClusterState {
            id: (*name).to_owned(),
            is_ok: true,
            slots: current.clone(),
            view: Arc::new(view.clone()),
            ..ClusterState::default()
        };
        members.push(Member { cluster: Some(state), ..primary(name) });
        declared.push(DeclaredShard {
            members: vec![(*name).to_owned()],
            slots: wanted.clone(),
            has_pinned_slots: true,
        });
    }
    Group { kind: GroupKind::Cluster(declared), members, ..replicated() }
}

/// Two primaries with half of the slots each.
fn two_shards([first, second]: [&str; 2]) -> Group {
    let low = slots(0..8192);
    let high = slots(8192..SLOT_COUNT);
    cluster(&[(first, low.clone(), low), (second, high.clone(), high)])
}

/// Adds a replica to a cluster, and to the shard of its primary.
fn with_replica(mut group: Group, name: &str, of: &str) -> Group {
    let state = ClusterState {
        id: name.to_owned(),
        slots: Slots::default(),
        ..group.members[0].cluster.clone().unwrap()
    };
    group.members.push(Member { cluster: Some(state), ..replica(name, of) });
    let peer = PeerView { primary_id: Some(of.to_owned()), is_reachable: true, ..PeerView::default() };
    for state in group.members.iter_mut().filter_map(|member| member.cluster.as_mut()) {
        Arc::make_mut(&mut state.view).insert(name.to_owned(), peer.clone());
    }
    if let GroupKind::Cluster(shards) = &mut group.kind {
        shards.iter_mut().find(|shard| shard.members[0] == of).unwrap().members.push(name.to_owned());
    }
    group
}

/// The servers `a` and `b`, which do not replicate and report no keys.
fn independent(kind: GroupKind) -> Group {
    let members = ["a", "b"].map(|name| Member { data: Data::default(), ..primary(name) }).into();
    Group { name: "other".to_owned(), is_pool: kind == GroupKind::Memcached, kind, members, ..replicated() }
}

fn needing_restart(mut group: Group) -> Group {
    group.members.iter_mut().for_each(|member| member.work.restart.push(RestartReason::Startup));
    group
}

fn steps(group: &Group) -> Vec<Step> {
    plan(std::slice::from_ref(group), &Goal::Everything)
}

fn outline(group: &Group) -> Vec<String> {
    lines(&steps(group))
}

/// The operation, nodes and risks of each step.
fn lines(steps: &[Step]) -> Vec<String> {
    steps.iter().map(line).collect()
}

/// Such as `restart a,b !downtime`.
fn line(step: &Step) -> String {
    let mut words = vec![step.operation.name().to_owned(), step.nodes.join(",")];
    words.extend(step.risks.iter().map(|warning| format!("!{}", warning.risk)));
    words.join(" ")
}

fn first_operation(group: &Group) -> Operation {
    steps(group).remove(0).operation
}

#[test]
fn healthy_groups_need_nothing() {
    let whole = slots(0..SLOT_COUNT);
    for group in [replicated(), watched(replicated()), cluster(&[("a", whole.clone(), whole)])] {
        assert_eq!(steps(&group), []);
        assert_eq!(group.check(group.health(), &[]), Ok(()));
    }
}

#[test]
fn with_sentinel_the_new_primary_stays() {
    let group = needing_restart(watched(replicated()));
    assert_eq!(outline(&group), ["restart b", "restart c", "switch-over b", "restart a"]);
    assert_eq!(steps(&group)[2].requires, [Condition::Synchronized, Condition::Monitored]);
}

#[test]
fn without_sentinel_the_primary_gets_its_role_back_even_after_an_interruption() {
    let mut group = needing_restart(replicated());
    let rest = ["restart a", "switch-over a", "set-priority b"];
    let mut full = outline(&group);
    full.retain(|line| !line.starts_with("replicate"));
    assert_eq!(full, [&["restart b", "restart c", "switch-over b !downtime"][..], &rest].concat());

    // The run is interrupted after the first switchover.
    let stand_in = Member { priority: group.temporary_primary_priority("a"), ..primary("b") };
    group.members[0].role = follows("b");
    group.members[1..].clone_from_slice(&[stand_in, replica("c", "b")]);
    assert_eq!(outline(&group), rest);
}

#[test]
fn a_switchover_that_the_sentinels_missed_is_announced() {
    let mut group = watched(replicated());
    group.members[0].role = follows("b");
    group.members[1].role = Role::Primary;
    assert_eq!(outline(&group), ["announce b", "replicate c"]);
    // The sentinels have epoch 7, so the announcement needs 8.
    assert_eq!(group.announcement("b"), Some((&Address::new("b", 6379), 8)));

    // One of them knows better, but only a higher epoch convinces the others.
    group.watchers[0].view.as_mut().unwrap().primary = Some("b".to_owned());
    assert_eq!(first_operation(&group), Operation::Announce);
    group.watchers[0].view.as_mut().unwrap().epoch = Some(8);
    assert_eq!(first_operation(&group), Operation::Wait);

    // A single sentinel has no other sentinel to learn from.
    group.watchers.drain(..2);
    group.watchers[0].view.as_mut().unwrap().peers = 0;
    assert_eq!(outline(&group), ["monitor s3", "replicate c"]);
}

#[test]
fn the_announced_replica_is_promoted_if_its_primary_died_in_the_switchover() {
    let mut group = watched(replicated());
    for view in group.watchers.iter_mut().filter_map(|watcher| watcher.view.as_mut()) {
        view.primary = Some("b".to_owned());
    }
    group.members[0].status = Status::Stopped;
    group.members[1].data.offset = Some(10);
    group.members[2].data.offset = Some(10);
    assert_eq!(outline(&group), ["promote b"]);
    // `c` has newer data than the announced replica.
    group.members[2].data.offset = Some(11);
    assert_ne!(first_operation(&group), Operation::Promote);
}

#[test]
fn replicas_of_each_other_promote_the_one_with_more_data() {
    let mut group = replicated();
    group.members[0].role = follows("b");
    group.members[0].data.offset = Some(10);
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::UnknownOffset), "one offset is unknown");
    group.members[1].data.offset = Some(9);
    assert_eq!(outline(&group), ["promote a"]);
}

#[test]
fn no_primary_is_chosen_over_another_with_keys() {
    let mut group = replicated();
    group.members[2].role = Role::Primary;
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::TwoPrimaries("a".to_owned())));
    group.members[2].data.has_keys = false;
    assert_eq!(outline(&group), ["replicate c"]);
}

#[test]
fn a_replica_with_foreign_keys_is_a_risk() {
    let mut group = replicated();
    group.members[2].role = Role::Replica { primary: None, link: Link::Up };
    group.members[2].data.history = vec!["other".to_owned()];
    assert_eq!(outline(&group), ["replicate c !data-loss"]);
}

#[test]
fn the_only_copy_is_not_restarted_while_replicas_would_follow_it() {
    let mut group = needing_restart(watched(replicated()));
    for replica in &mut group.members[1..] {
        replica.priority = 0;
        replica.wanted_priority = 0;
    }
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::NoSuccessor));
}

#[test]
fn disruptive_steps_need_a_healthy_group() {
    type Fault = fn(&mut Group);
    let faults: [(Fault, Problem); 5] = [
        (|group| group.members[2].data.cannot_save = true, Problem::CannotSave),
        (|group| group.members[0].data.is_rewriting_aof = true, Problem::RewritingAof),
        (
            |group| {
                group.members[2].role = Role::Replica { primary: Some("a".to_owned()), link: Link::Syncing }
            },
            Problem::Set(SetProblem::Syncing),
        ),
        (|group| group.watchers[1].status = Status::Stopped, Problem::Stopped),
        (|group| group.watchers[2].view.as_mut().unwrap().has_quorum = false, Problem::NoQuorum),
    ];
    for (fault, problem) in faults {
        let mut group = needing_restart(watched(replicated()));
        fault(&mut group);
        for step in steps(&group).iter().filter(|step| step.is_disruptive()) {
            assert_eq!(group.check(&step.requires, &step.nodes).unwrap_err().problem, problem);
        }
    }
}

#[test]
fn only_selected_nodes_restart() {
    let mut group = needing_restart(replicated());
    group.members[..2].iter_mut().for_each(|member| member.is_selected = false);
    assert_eq!(outline(&group), ["restart c"]);
}

#[test]
fn primaries_that_swap_all_slots_never_run_empty() {
    let low = slots(0..100);
    let high = slots(100..SLOT_COUNT);
    let group = cluster(&[("a", low.clone(), high.clone()), ("b", high.clone(), low.clone())]);
    // The number of slots on `a` and on `b`.
    let mut counts = [low.iter().count(), high.iter().count()];
    for step in steps(&group) {
        let Operation::MoveSlots { from, slots } = step.operation else { panic!("{step:?}") };
        let source = usize::from(from == "b");
        counts[source] -= slots.iter().count();
        counts[1 - source] += slots.iter().count();
        assert!(counts[source] > 0);
    }
    assert_eq!(counts, [high.iter().count(), low.iter().count()]);
}

#[test]
fn an_open_slot_is_finished_first() {
    let low = slots(0..100);
    let high = slots(100..SLOT_COUNT);
    let mut group = cluster(&[("a", low.clone(), low), ("b", high.clone(), high)]);
    let importing = OpenSlot { slot: 7, is_migrating: false, peer: Some("a".to_owned()) };
    group.members[1].cluster.as_mut().unwrap().open_slots.push(importing);
    // Slot 7 first finishes its move to `b`, and then goes back to `a`, where the spec has it.
    assert_eq!(outline(&group), ["move-slots b", "move-slots a"]);
}

#[test]
fn the_target_of_a_move_need_not_know_who_owns_the_open_slot() {
    let mut group = two_shards(["a", "b"]);
    let target = group.members[1].cluster.as_mut().unwrap();
    Arc::make_mut(&mut target.view).get_mut("a").unwrap().slots = slots(0..8191);
    assert!(group.check(&[Condition::Agreed], &[]).is_err());

    let importing = OpenSlot { slot: 8191, is_migrating: false, peer: Some("a".to_owned()) };
    group.members[1].cluster.as_mut().unwrap().open_slots.push(importing);
    assert!(group.check(&[Condition::Agreed], &[]).is_ok());
}

#[test]
fn lost_slots_are_only_assigned_in_an_empty_cluster() {
    let mut group = cluster(&[("a", slots(0..100), slots(0..SLOT_COUNT))]);
    assert_eq!(first_operation(&group), Operation::AssignSlots(slots(100..SLOT_COUNT)));
    assert!(steps(&group)[0].has_risk(Risk::DataLoss));
    group.members[0].data.has_keys = false;
    assert_eq!(outline(&group), ["assign-slots a"]);
}

#[test]
fn new_files_for_a_stopped_server_are_a_risk_if_it_has_data() {
    let mut group = replicated();
    group.members[2].status = Status::Stopped;
    group.members[2].work.needs_install = true;
    assert_eq!(outline(&group), ["install c !unchecked", "start c"]);
    group.members[2].data.has_keys = false;
    assert_eq!(outline(&group), ["install c", "start c"]);
}

#[test]
fn restarting_a_required_replica_is_downtime() {
    let mut group = replicated();
    group.members[2].work.restart.push(RestartReason::Startup);
    for (min_replicas, expected) in [(1, "restart c"), (2, "restart c !downtime")] {
        group.members[0].min_replicas = min_replicas;
        assert_eq!(outline(&group), [expected]);
    }
}

#[test]
fn a_switchover_is_downtime_if_the_old_primary_is_not_enough_for_the_new_one() {
    let mut group = replicated();
    let goal = Goal::Failover { group: group.name.clone(), to: "b".to_owned() };
    for (min_replicas, risks) in [(1, 0), (2, 1)] {
        group.members[1].min_replicas = min_replicas;
        assert_eq!(plan(std::slice::from_ref(&group), &goal)[0].risks.len(), risks);
    }
}

#[test]
fn a_primary_is_not_upgraded_ahead_of_its_replicas() {
    let mut group = needing_restart(replicated());
    group.members[0].work.restart_risks.push(step::Warning::new(Risk::Irreversible, ""));
    group.members[2].is_selected = false;
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::ReplicasFirst));
}

#[test]
fn replicas_do_not_follow_an_empty_primary_while_theirs_is_down() {
    for mut group in [replicated(), watched(replicated())] {
        group.members[0].status = Status::Stopped;
        group.members[1].role = Role::Primary;
        group.members[1].data.has_keys = false;
        assert_eq!(
            outline(&group),
            [if group.watchers.is_empty() { "start a !data-loss" } else { "wait a" }]
        );
        // One that has left the spec does not come back.
        group.members[0].is_declared = false;
        assert_eq!(group.primary().unwrap().name, "b");
    }
}

#[test]
fn of_two_primaries_in_one_unpinned_shard_one_hands_over_its_slots() {
    let low = slots(0..8192);
    let high = slots(8192..SLOT_COUNT);
    let none = Slots::default;
    let mut group =
        cluster(&[("a", low.clone(), none()), ("b", high.clone(), none()), ("c", none(), none())]);
    group.members[2].role = follows("a");
    let shard = |members: &[&str], slots| DeclaredShard {
        members: members.iter().map(ToString::to_string).collect(),
        slots,
        has_pinned_slots: false,
    };
    group.kind = GroupKind::Cluster(vec![shard(&["a", "b"], low), shard(&["c"], high)]);
    assert_eq!(outline(&group), ["switch-over c", "replicate a"]);
}

/// The way out that docs/apply.md describes: promote a replica, or let Sentinel do so, and replace the host.
#[test]
fn a_primary_that_is_dead_for_good_can_be_replaced() {
    for mut group in [replicated(), watched(replicated())] {
        let is_watched = !group.watchers.is_empty();
        group.members[0].status = Status::Unresponsive("no connection".to_owned());
        group.members[0].is_declared = false;
        group.members[0].has_unit = false;
        for replica in &mut group.members[1..] {
            replica.role = Role::Replica { primary: Some("a".to_owned()), link: Link::Down };
        }
        let stuck = if is_watched { Operation::Wait } else { Operation::Manual(Blocker::NoPrimary) };
        assert_eq!(first_operation(&group), stuck);

        group.members[1].role = Role::Primary;
        for view in group.watchers.iter_mut().filter_map(|watcher| watcher.view.as_mut()) {
            view.primary = Some("b".to_owned());
        }
        assert_eq!(outline(&group), ["replicate c"]);
        // Also while the dead one is still in the spec, `failover` has a primary to start from.
        group.members[0].is_declared = true;
        assert_eq!(group.primary().unwrap().name, "b");
    }
}

#[test]
fn every_switchover_prefers_a_healthy_replica() {
    let faults: [fn(&mut Member); 3] = [
        |b| b.data.cannot_save = true,
        |b| b.role = Role::Replica { primary: Some("a".to_owned()), link: Link::Syncing },
        |b| b.role = Role::Replica { primary: Some("a".to_owned()), link: Link::Down },
    ];
    let sharded = with_replica(with_replica(two_shards(["a", "x"]), "b", "a"), "c", "a");
    for fault in faults {
        for mut group in [watched(replicated()), sharded.clone()] {
            fault(group.members.iter_mut().find(|member| member.name == "b").unwrap());
            group.members[0].host = "1".to_owned();
            let vacate = plan(&[group.clone()], &Goal::Vacate { host: "1".to_owned() });
            assert_eq!(lines(&vacate), ["switch-over c"]);

            let mut restarting = group.clone();
            restarting.members[0].work.restart.push(RestartReason::Startup);
            assert_eq!(outline(&restarting)[0], "switch-over c");

            group.members[0].is_declared = false;
            if let GroupKind::Cluster(shards) = &mut group.kind {
                shards[0].members.remove(0);
            }
            assert_eq!(outline(&group)[0], "switch-over c");
        }
    }
}

#[test]
fn a_replica_that_cannot_save_only_replaces_a_dead_primary_if_it_has_more_data() {
    let mut group = replicated();
    group.members[0].status = Status::Stopped;
    group.members[1].data.cannot_save = true;
    group.members[2].data.offset = Some(10);
    for (offset, expected) in [(10, "c"), (11, "b")] {
        group.members[1].data.offset = Some(offset);
        let goal = Goal::Promote { group: group.name.clone(), to: vec![expected.to_owned()] };
        assert_eq!(group.promotion_goal(None), Some(goal));
    }
}
