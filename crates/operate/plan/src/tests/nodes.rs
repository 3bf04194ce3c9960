//! Waiting, starting, restarting and removing, and updating sentinels.
//!
//! The helpers in `tests.rs` build the groups. `replicated()` is the primary `a` with the replicas `b` and `c`, in that
//! order in `members`, and `watched` adds three sentinels. `outline` has a line for each step: the operation, the
//! nodes, and each risk after a `!`.

use std::assert_matches;

use super::*;
use crate::jobs::switchover::TargetError;
use cachewright_live::SetProblem;

fn new_node(name: &str) -> Member {
    Member { is_new: true, status: Status::Stopped, data: Data::default(), ..primary(name) }
}

fn undeclare(member: &mut Member) {
    member.is_declared = false;
    member.work = Work::default();
}

#[test]
fn all_manual_steps_are_reported_unless_only_roles_may_change() {
    let mut group = needing_restart(replicated());
    group.members[0].work.blockers.push(Blocker::ClusterMode);
    group.members[2].work.blockers.push(Blocker::UnmanagedProcess);
    assert_eq!(outline(&group), ["manual a", "manual c"]);
    assert_eq!(plan(&[group], &Goal::WithoutHosts), []);
}

#[test]
fn a_server_that_hides_its_state_is_waited_for() {
    let hangs = Status::Unresponsive("timeout".to_owned());
    for (status, is_selected, waits) in
        [(Status::Busy(Activity::Loading), false, true), (hangs.clone(), true, true), (hangs, false, false)]
    {
        let mut group = replicated();
        group.members[2].status = status;
        group.members[2].is_selected = is_selected;
        assert_eq!(outline(&group) == ["wait c"], waits, "{:?}", group.members[2].status);
    }
}

#[test]
fn a_stopped_server_is_waited_for_if_it_may_not_be_started() {
    let mut group = replicated();
    group.members[2].status = Status::Stopped;
    assert_eq!(lines(&plan(&[group], &Goal::WithoutHosts)), ["wait c"]);
}

#[test]
fn nothing_is_planned_during_a_failover() {
    let mut group = needing_restart(watched(replicated()));
    group.watchers[0].status = Status::Busy(Activity::FailingOver);
    assert_eq!(outline(&group), ["wait a,b,c"]);
    assert_eq!(steps(&group)[0].until, [Condition::NoFailover]);
}

#[test]
fn a_new_set_starts_with_its_initial_primary_and_its_sentinels_come_last() {
    let group = Group { members: ["b", "a", "c"].map(new_node).into(), ..replicated() };
    let sentinels = Group { members: [new_node("s")].into(), ..independent(GroupKind::Sentinels) };
    assert_eq!(lines(&plan(&[sentinels, group], &Goal::Everything)), ["start a", "start b,c", "start s"]);
}

#[test]
fn a_new_initial_primary_joins_as_a_replica() {
    let group = Group { members: [new_node("a"), primary("b"), replica("c", "b")].into(), ..replicated() };
    assert_eq!(outline(&group), ["start a"]);
}

#[test]
fn files_are_only_installed_in_an_unhealthy_group_if_the_plan_may_heal_it() {
    let mut group = needing_restart(replicated());
    group.members[1].work.needs_install = true;
    assert_eq!(steps(&group)[0].requires, group.health());
    // That restart comes first, and does not need a healthy group either.
    group.members[2].role = Role::Replica { primary: Some("a".to_owned()), link: Link::Down };
    assert_eq!(outline(&group)[..3], ["install b", "restart c", "restart b"]);
    let steps = steps(&group);
    assert_eq!((&steps[0].requires[..], &steps[1].requires[..]), (&[][..], &[Condition::AllRespond][..]));
}

#[test]
fn restarting_the_only_copy_is_downtime_and_loses_what_it_does_not_save() {
    let mut group = needing_restart(independent(GroupKind::Standalone));
    group.members[0].data.has_keys = true;
    group.members[1].data.has_keys = true;
    group.members[1].data.survives_restart = true;
    assert_eq!(outline(&group), ["restart a !downtime !data-loss", "restart b !downtime"]);
}

#[test]
fn sentinels_restart_before_the_servers_and_without_a_risk() {
    let mut group = replicated();
    group.members[2].work.restart.push(RestartReason::Startup);
    let groups = [group, needing_restart(independent(GroupKind::Sentinels))];
    // `a` and `b` are the sentinels, and `c` is the server.
    assert_eq!(lines(&plan(&groups, &Goal::Everything)), ["restart a", "restart b", "restart c"]);
}

#[test]
fn a_primary_without_the_failover_command_may_lose_writes() {
    let mut group = replicated();
    let goal = Goal::Failover { group: group.name.clone(), to: "c".to_owned() };
    assert_eq!(lines(&plan(&[group.clone()], &goal)), ["switch-over c"]);
    group.members[0].has_failover_command = false;
    assert_eq!(lines(&plan(&[group], &goal)), ["switch-over c !data-loss"]);
}

#[test]
fn a_primary_that_takes_writes_as_a_replica_loses_them_in_a_switchover() {
    let mut group = replicated();
    let goal = Goal::Failover { group: group.name.clone(), to: "c".to_owned() };
    group.members[0].takes_writes_as_replica = true;
    assert_eq!(lines(&plan(&[group], &goal)), ["switch-over c !data-loss"]);
}

#[test]
fn the_target_of_a_failover_has_the_best_priority_or_is_named() {
    let mut group = replicated();
    group.members[1].wanted_priority = 0;
    group.members[2].wanted_priority = 200;
    assert_eq!(group.failover_target(None), Ok("c".to_owned()));
    assert_eq!(group.failover_target(Some("cache/b")), Ok("b".to_owned()));
    assert_matches!(group.failover_target(Some("x")), Err(TargetError::Unknown(..)));
    let mut group = watched(group);
    assert_eq!(group.failover_target(Some("b")), Err(TargetError::NeverPromoted("b".to_owned())));
    group.members[2].status = Status::Stopped;
    assert_eq!(group.failover_target(None), Err(TargetError::NoReplica));
    let sharded = with_replica(two_shards(["a", "b"]), "c", "a");
    assert_eq!(sharded.failover_target(None), Err(TargetError::Ambiguous("c".to_owned())));
    assert_eq!(independent(GroupKind::Standalone).failover_target(Some("a")), Err(TargetError::NoReplica));
    let pool = independent(GroupKind::Memcached);
    assert_eq!(pool.failover_target(None), Err(TargetError::Memcached("other".to_owned())));
}

#[test]
fn an_ordinary_priority_is_only_set_on_a_selected_node() {
    let mut group = replicated();
    group.members[1..].iter_mut().for_each(|member| member.priority = 50);
    group.members[1].is_selected = false;
    assert_eq!(outline(&group), ["set-priority c"]);
    assert_eq!(plan(&[group], &Goal::WithoutHosts), []);
}

#[test]
fn a_standalone_server_only_stops_replicating_from_its_own_deployment() {
    let mut group = Group { kind: GroupKind::Standalone, ..replicated() };
    assert_eq!(outline(&group), ["promote b !data-loss !irreversible", "promote c !data-loss !irreversible"]);
    group.members[0].is_declared = false;
    assert_eq!(
        outline(&group),
        ["switch-over b !downtime", "promote c !data-loss !irreversible", "remove a !removal"]
    );
    group.members[1].role = Role::Replica { primary: None, link: Link::Up };
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::UnexpectedReplica));
}

#[test]
fn a_second_primary_is_left_to_sentinel() {
    let mut group = watched(replicated());
    group.members[2].role = Role::Primary;
    assert_eq!(outline(&group), ["wait c"]);
}

#[test]
fn a_role_that_a_restart_would_undo_is_saved() {
    let mut group = replicated();
    group.members[1].has_unsaved_role = true;
    assert_eq!(outline(&group), ["save-role b"]);
}

#[test]
fn sentinels_learn_the_primary_and_forget_removed_servers_one_at_a_time() {
    let mut group = watched(replicated());
    group.watchers[0].view = None;
    group.watchers[1..].iter_mut().for_each(|watcher| watcher.view.as_mut().unwrap().has_stale = true);
    let expected = ["monitor s1", "reset-sentinel s2", "reset-sentinel s3"];
    assert_eq!(outline(&group), expected);
    // Also if only the sentinels are selected.
    group.members.iter_mut().for_each(|member| member.is_selected = false);
    assert_eq!(outline(&group), expected);
}

#[test]
fn a_primary_that_leaves_the_spec_hands_over_its_role_first() {
    let mut group = replicated();
    undeclare(&mut group.members[0]);
    assert_eq!(outline(&group), ["switch-over b !downtime", "remove a !removal"]);
    assert_eq!(lines(&plan(&[group.clone()], &Goal::WithoutHosts)), ["switch-over b !downtime"]);
    group.members[1..].iter_mut().for_each(|member| member.wanted_priority = 0);
    assert_eq!(first_operation(&watched(group)), Operation::Manual(Blocker::NoSuccessor));
}

#[test]
fn a_removal_needs_the_whole_group_and_is_no_risk_for_a_stopped_server() {
    let mut group = replicated();
    undeclare(&mut group.members[2]);
    group.members[2].status = Status::Stopped;
    assert_eq!(outline(&group), ["remove c"]);
    group.members[1].is_selected = false;
    assert_eq!(steps(&group), []);
}

#[test]
fn sentinels_must_know_the_whole_set_before_it_is_healthy() {
    type Fault = fn(&mut SentinelView);
    let faults: [(Fault, Problem); 4] = [
        (|view| view.primary = Some("b".to_owned()), Problem::WrongPrimary),
        (|view| view.link = PrimaryLink::Down, Problem::Unreachable("the primary".to_owned())),
        (|view| _ = view.replicas.remove("c"), Problem::Unreachable("c".to_owned())),
        (|view| view.peers = 1, Problem::NoQuorum),
    ];
    for (fault, problem) in faults {
        let mut group = watched(replicated());
        fault(group.watchers[1].view.as_mut().unwrap());
        assert_eq!(group.check(group.health(), &[]).unwrap_err().problem, problem);
    }
}

#[test]
fn more_full_syncs_than_replicas_within_one_wait_are_a_loop() {
    let mut group = replicated();
    let mut watch = ResyncWatch::default();
    let syncing = Unmet { node: "b".to_owned(), problem: Problem::Set(SetProblem::Syncing) };
    // The counters of the primary at each observation. The first row is the baseline, so earlier syncs do not count.
    // Two more syncs are normal for two replicas, and a third is a loop.
    for (syncs, overflows, cause) in [
        (50, 9, None),
        (52, 9, None),
        (53, 9, Some(ResyncCause::Unknown)),
        (53, 10, Some(ResyncCause::OutputBuffer)),
    ] {
        group.members[0].data.full_syncs = syncs;
        group.members[0].data.buffer_overflows = overflows;
        let found = watch.find_loop(&group, &syncing);
        assert_eq!(found.map(|reason| reason.problem), cause.map(Problem::ResyncLoop));
    }
}

#[test]
fn only_a_leaving_primary_needs_successors_that_can_copy_it() {
    // Member 0 is the primary, and member 1 a replica.
    for (leaving, is_blocked) in [(0, true), (1, false)] {
        let mut group = replicated();
        group.members[leaving].is_declared = false;
        group.members[leaving].work.copy_blocker = Some(Blocker::DatabaseInUse(3));
        assert_eq!(first_operation(&group) == Operation::Manual(Blocker::DatabaseInUse(3)), is_blocked);
    }
}

#[test]
fn a_switchover_to_a_standalone_server_does_not_wait_for_one_that_starts_later() {
    let mut group = Group { kind: GroupKind::Standalone, ..replicated() };
    group.members[0].is_declared = false;
    group.members[2] = Member { status: Status::Stopped, is_new: true, ..primary("c") };
    assert_eq!(outline(&group), ["switch-over b !downtime", "start c", "remove a !removal"]);
    assert_eq!(steps(&group)[0].requires, []);
}

#[test]
fn a_standalone_server_saves_its_promotion() {
    let mut group = independent(GroupKind::Standalone);
    group.members[1].has_unsaved_role = true;
    assert_eq!(outline(&group), ["save-role b"]);
}

#[test]
fn a_server_that_was_never_part_of_the_set_takes_its_keys_along() {
    let mut group = replicated();
    group.members[2] = Member { is_declared: false, ..primary("c") };
    assert_eq!(outline(&group), ["remove c !removal !data-loss"]);
}

#[test]
fn new_sentinels_cannot_demote_a_second_primary() {
    let mut group = watched(replicated());
    group.members[2].role = Role::Primary;
    for watcher in &mut group.watchers {
        *watcher = Watcher { status: Status::Stopped, is_new: true, view: None, ..watcher.clone() };
    }
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::TwoPrimaries("a".to_owned())));
}

#[test]
fn new_servers_do_not_start_empty_beside_an_old_one_without_a_risk() {
    let mut group = replicated();
    group.members = [group.members[0].clone()].into();
    group.members[0] =
        Member { status: Status::Stopped, is_new: true, data: Data::default(), ..primary("a") };
    let status = Status::Unresponsive("wrong password".to_owned());
    group.members.push(Member { is_declared: false, status, ..primary("old") });
    assert_eq!(outline(&group), ["manual old"]);
    group.members[1].status = Status::Stopped;
    group.members[1].data = Data::default();
    assert_eq!(outline(&group), ["start a", "remove old !data-loss"]);
}

#[test]
fn a_server_that_is_down_can_leave_in_any_run() {
    let mut group = replicated();
    group.members[0].work.tls_switch = Some(cachewright_change::tls_move::Direction::ToTls);
    group.members[2].is_declared = false;
    assert_eq!(outline(&group), ["manual c"]);
    group.members[2].status = Status::Stopped;
    assert_eq!(outline(&group), ["switch-tls b,a", "remove c"]);
}

#[test]
fn a_sentinel_only_leaves_once_the_others_could_fail_over() {
    let mut sentinels = independent(GroupKind::Sentinels);
    sentinels.members[1].is_declared = false;
    let mut group = Group { sentinel_group: Some(sentinels.name.clone()), ..watched(replicated()) };
    let first = |group: &Group| line(&plan(&[group.clone(), sentinels.clone()], &Goal::Everything)[0]);
    assert_eq!(first(&group), "remove b !removal");
    group.members[2].role = Role::Replica { primary: Some("a".to_owned()), link: Link::Syncing };
    assert_eq!(first(&group), "wait a,b,c");
}
