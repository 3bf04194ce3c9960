//! A primary that someone else runs, here always `x`. The helpers are in `tests.rs`.

use std::assert_matches;

use super::*;

/// `a`, `b` and `c` replicate from `x`, which the spec does not name.
fn before_cut_over() -> Group {
    let status = Status::Untrusted("10.0.0.66:6379".parse().unwrap());
    let outside = Member { name: "x".to_owned(), status, ..Member::default() };
    Group {
        members: [replica("a", "x"), replica("b", "x"), replica("c", "x"), outside].into(),
        ..replicated()
    }
}

fn standby() -> Group {
    Group { replica_of: Some("x".to_owned()), ..before_cut_over() }
}

/// As after `--trust`.
fn trusted(mut group: Group) -> Group {
    group.members[3] = Member { is_declared: false, has_unit: false, ..primary("x") };
    group
}

#[test]
fn a_standby_restarts_without_a_switchover_and_is_never_promoted() {
    assert_eq!(outline(&needing_restart(standby())), ["restart a", "restart b", "restart c"]);
    let mut group = standby();
    for member in &mut group.members[..3] {
        member.role = Role::Replica { primary: Some("x".to_owned()), link: Link::Down };
    }
    assert_eq!(steps(&group), []);
    assert_eq!(group.promotion_goal(None), None);
    assert_matches!(group.check(group.health(), &[]).unwrap_err().problem, Problem::NoOutsideLink(_));
}

#[test]
fn only_a_server_with_keys_loses_them_to_the_outside_primary() {
    let mut group = standby();
    group.members[0].role = Role::Primary;
    group.members[1].role = follows("a");
    group.members[1].data.has_keys = false;
    assert_eq!(outline(&group), ["replicate a !data-loss", "replicate b"]);
}

#[test]
fn the_initial_primary_takes_over_whatever_its_priority() {
    let mut group = before_cut_over();
    group.members[0].priority = 200;
    group.members[0].wanted_priority = 200;
    assert_eq!(outline(&group), ["cut-over a !data-loss !split-brain"]);
    assert_eq!(outline(&trusted(group)), ["switch-over a !downtime"]);
}

#[test]
fn an_interrupted_cut_over_is_planned_again() {
    let mut group = before_cut_over();
    group.members[1].role = follows("a");
    assert_eq!(outline(&group), ["cut-over a !data-loss !split-brain"]);
}

#[test]
fn a_cut_over_waits_for_all_keys_and_for_stopped_servers() {
    let mut group = before_cut_over();
    group.members[0].role = Role::Replica { primary: Some("x".to_owned()), link: Link::Syncing };
    assert_eq!(outline(&group), ["wait a"]);
    let mut group = before_cut_over();
    group.members[2].status = Status::Stopped;
    assert_eq!(outline(&group), ["start c"]);
}

#[test]
fn a_login_that_fails_is_no_reason_to_cut_over_without_it() {
    let mut group = before_cut_over();
    group.members[3].status = Status::Unresponsive("wrong password".to_owned());
    assert_matches!(first_operation(&group), Operation::Manual(Blocker::UnreadOutsidePrimary(_)));
}

/// The `--accept` of a cut-over must not cover a server that has never got the keys.
#[test]
fn a_single_server_without_a_link_is_promoted_under_a_risk_of_its_own() {
    let mut group = Group { kind: GroupKind::Standalone, ..before_cut_over() };
    group.members = [0, 3].map(|index| group.members[index].clone()).into();
    group.members[0].role = Role::Replica { primary: Some("x".to_owned()), link: Link::Down };
    assert_eq!(outline(&group), ["promote a !data-loss !unchecked"]);
}
