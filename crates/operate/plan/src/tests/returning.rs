//! Servers that return to the spec, and the files that they had left behind.

use super::*;

/// A server as its removal has left it.
fn removed(name: &str, role: Role) -> Member {
    let mut member = Member { status: Status::Stopped, has_abandoned_files: true, role, ..primary(name) };
    member.work.needs_install = true;
    member
}

#[test]
fn a_server_returns_as_a_new_one_and_the_plan_goes_on() {
    for role in [Role::Primary, follows("b")] {
        let mut group = replicated();
        group.members[1].is_declared = false;
        group.members[2] = removed("c", role);
        assert_eq!(outline(&group), ["set-aside c", "install c", "start c", "remove b !removal"]);
    }
}

#[test]
fn files_stay_if_no_running_server_has_the_keys() {
    let mut group = replicated();
    group.members.iter_mut().for_each(|member| member.data.has_keys = false);
    group.members[2] = removed("c", Role::Primary);
    assert_eq!(outline(&group), ["install c !unchecked", "start c"]);
    assert!(steps(&group)[1].note.is_some());

    let mut group = independent(GroupKind::Standalone);
    group.members = [removed("a", Role::Primary), removed("b", follows("a"))].into();
    assert_eq!(outline(&group), ["set-aside b !data-loss", "install a,b !unchecked", "start a", "start b"]);
}

#[test]
fn a_cluster_node_keeps_its_files_while_slots_have_no_owner() {
    let mut group = with_replica(two_shards(["a", "b"]), "c", "a");
    group.members[2] = removed("c", Role::Primary);
    assert_eq!(first_operation(&group), Operation::SetAside);
    group.members[1].cluster.as_mut().unwrap().slots = Slots::default();
    assert_eq!(first_operation(&group), Operation::Install);
}

#[test]
fn a_leaving_primary_that_refuses_our_login_blocks_the_plan() {
    let mut group = two_shards(["a", "b"]);
    let leaving = &mut group.members[0];
    leaving.is_declared = false;
    leaving.status = Status::Unresponsive("WRONGPASS".to_owned());
    assert_eq!(outline(&group), ["wait a"]);
    group.members[0].refuses_us = true;
    assert_eq!(
        first_operation(&group),
        Operation::Manual(Blocker::UnreadPredecessor("WRONGPASS".to_owned()))
    );
}
