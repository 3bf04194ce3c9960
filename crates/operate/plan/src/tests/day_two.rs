//! Emptying a host, going on without one, and the way back from an upgrade.
//!
//! The helpers in `tests.rs` build the groups. `replicated()` is the primary `a` with the replicas `b` and `c`, in that
//! order in `members`, and `watched` adds three sentinels. `outline` has a line for each step: the operation, the
//! nodes, and each risk after a `!`.

use cachewright_diagnostic::output::HumanOptions;

use super::*;

/// Puts each member on the host with the first letter of its name.
fn on_hosts(mut group: Group) -> Group {
    group.members.iter_mut().for_each(|member| member.host = member.name[..1].to_owned());
    group
}

/// The outline of the plan that moves all primaries away from `host`.
fn vacate(groups: &[Group], host: &str) -> Vec<String> {
    lines(&plan(groups, &Goal::Vacate { host: host.to_owned() }))
}

/// Makes a member absent: it does not answer, and `--without` names its host.
fn leave_out(member: &mut Member) {
    member.status = Status::Unresponsive("no connection".to_owned());
    member.is_selected = false;
    member.is_absent = true;
    member.role = Role::Primary;
    member.data = Data::default();
}

fn upgrading(group: Group) -> Group {
    let mut group = needing_restart(group);
    for member in group.members.iter_mut() {
        member.work.restart_risks.push(step::Warning::new(Risk::Irreversible, ""));
    }
    group
}

#[test]
fn a_primary_leaves_its_host_for_a_replica_on_another() {
    let mut group = on_hosts(replicated());
    assert_eq!(vacate(&[group.clone()], "b"), [""; 0]);
    group.members[1].host = "a".to_owned();
    // The user has not named this deployment, and its clients do not learn of the new primary.
    assert_eq!(vacate(&[group.clone()], "a"), ["switch-over c !downtime"]);
    assert!(vacate(&[watched(group)], "a").contains(&"switch-over c".to_owned()));
}

#[test]
fn a_primary_that_cannot_leave_its_host_does_not_hold_up_the_others() {
    let group = on_hosts(with_replica(two_shards(["a1", "a2"]), "b", "a2"));
    let queue = Group { name: "queue".to_owned(), ..on_hosts(replicated()) };
    assert_eq!(vacate(&[group, queue], "a"), ["switch-over b", "switch-over b !downtime", "manual a1"]);
}

#[test]
fn a_host_is_not_empty_while_a_dead_node_on_it_has_slots() {
    let mut group = on_hosts(two_shards(["a", "b"]));
    leave_out(&mut group.members[0]);
    assert_eq!(vacate(&[group], "a"), ["wait a"]);
}

#[test]
fn nothing_waits_for_an_absent_replica() {
    let mut group = needing_restart(replicated());
    leave_out(&mut group.members[2]);
    assert_eq!(outline(&group)[..3], ["restart b", "switch-over b !downtime", "restart a"]);
    assert_eq!(group.check(group.health(), &[]), Ok(()));
    assert!(!group.is_fully_selected(), "it must not reshape or remove anything");
}

#[test]
fn no_replica_restarts_or_is_promoted_while_its_primary_is_absent() {
    let mut group = needing_restart(replicated());
    leave_out(&mut group.members[0]);
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::AbsentPrimary));
    for replica in &mut group.members[1..] {
        replica.role = Role::Replica { primary: Some("a".to_owned()), link: Link::Down };
    }
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::NoPrimary));
    assert_eq!(outline(&watched(group)), ["wait b,c"]);
}

#[test]
fn snapshots_come_once_and_before_the_first_irreversible_restart() {
    let mut group = upgrading(replicated());
    assert_eq!(outline(&group)[..4], ["snapshot a", "snapshot b", "snapshot c", "restart b !irreversible"]);
    assert_eq!(steps(&group)[0].requires, group.health());
    // An earlier run has upgraded `b`, so a snapshot of it would have the new format.
    group.members[1].work = Work::default();
    assert_eq!(outline(&group)[..3], ["snapshot a", "snapshot c", "restart c !irreversible"]);
    group.members.iter_mut().for_each(|member| member.has_snapshot = true);
    assert_eq!(outline(&group)[0], "restart c !irreversible");
}

#[test]
fn a_memcached_roll_says_once_that_it_empties_the_servers() {
    let group = needing_restart(independent(GroupKind::Memcached));
    assert_eq!(outline(&group), ["restart a", "restart b"]);
    let text = report::human("Plan", &steps(&group), HumanOptions::default());
    assert_eq!(text.matches("note: every memcached server comes back empty").count(), 1, "{text}");
}

#[test]
fn a_plan_shows_each_full_sync_and_their_sum() {
    let mut group = needing_restart(watched(replicated()));
    for member in group.members.iter_mut() {
        member.data.dataset_size = 3 << 30;
        member.data.loses_offset = member.name != "b";
    }
    group.members.push(Member {
        status: Status::Stopped,
        is_new: true,
        data: Data::default(),
        ..primary("d")
    });
    let steps = steps(&group);
    insta::assert_snapshot!(report::human("Plan", &steps, HumanOptions::default()), @r"
    Plan:
        1. cache: start d (full sync, about 3GB)
      2-3. cache: restart b, c (one at a time) for a changed binary, system user or startup option (full
           sync, about 3GB)
        4. cache: switch the primary from a to b
           note: clients lose their connections, and may get `READONLY` for a moment. They must ask the
                 sentinels again, and retry: see `cachewright explain connect`
        5. cache: restart a for a changed binary, system user or startup option (full sync, about 3GB)
      In all, about 9GB of data is copied between servers.
    ");
    let json = serde_json::to_value(report::json(&steps)).unwrap();
    assert_eq!(json[0]["transfer"], serde_json::json!({ "kind": "full-sync", "bytes": 3_u64 << 30 }));
}
