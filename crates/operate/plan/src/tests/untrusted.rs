//! Servers that only other servers name.
//!
//! The helpers in `tests.rs` build the groups. `replicated()` is the primary `a` with the replicas `b` and `c`, in that
//! order in `members`, and `watched` adds three sentinels. `outline` has a line for each step: the operation, the
//! nodes, and each risk after a `!`.
//!
//! Such a server is *untrusted*: it is not contacted until the user confirms it with `--trust`. Here it is always `x`.

use super::*;

const ADDRESS: &str = "10.0.0.66:6379";

fn untrusted() -> Member {
    Member { name: "x".to_owned(), status: Status::Untrusted(ADDRESS.parse().unwrap()), ..Member::default() }
}

fn needs_trust() -> Operation {
    Operation::Manual(Blocker::Untrusted(ADDRESS.parse().unwrap()))
}

/// `a` has the slots below `end`, and `x` the rest. `b` is a replica of `a`.
fn cluster_with_untrusted(end: u16) -> Group {
    let all = slots(0..SLOT_COUNT);
    let mut group = cluster(&[
        ("a", slots(0..end), all.clone()),
        ("b", Slots::default(), Slots::default()),
        ("x", slots(end..SLOT_COUNT), Slots::default()),
    ]);
    let members = vec!["a".to_owned(), "b".to_owned()];
    group.kind = GroupKind::Cluster(vec![DeclaredShard { members, slots: all, has_pinned_slots: true }]);
    group.members[1].role = follows("a");
    group.members[2] = Member { cluster: group.members[2].cluster.take(), ..untrusted() };
    group
}

#[test]
fn a_cluster_node_without_slots_is_left_alone_until_it_stops() {
    let mut group = cluster_with_untrusted(SLOT_COUNT);
    group.members[1].work.restart.push(RestartReason::Startup);
    assert_eq!(outline(&group), ["restart b"]);
    assert_eq!(group.check(group.health(), &[]), Ok(()));
    group.members[2].status = Status::Stopped;
    assert_eq!(outline(&group), ["restart b", "forget x"]);
}

#[test]
fn a_cluster_node_with_slots_must_be_confirmed_except_for_a_failover_elsewhere() {
    let mut group = cluster_with_untrusted(100);
    assert_eq!(first_operation(&group), needs_trust());
    let failover = Goal::Failover { group: "cache".to_owned(), to: "b".to_owned() };
    assert_eq!(plan(&[group.clone()], &failover)[0].operation.name(), "switch-over");
    group.members[1].role = follows("x");
    assert_eq!(plan(&[group], &failover)[0].operation, needs_trust());
}

/// `MIGRATE` would carry the password and the keys.
#[test]
fn an_open_slot_is_not_moved_to_it() {
    let mut group = cluster_with_untrusted(SLOT_COUNT);
    let migrating = OpenSlot { slot: 7, is_migrating: true, peer: Some("x".to_owned()) };
    group.members[0].cluster.as_mut().unwrap().open_slots.push(migrating);
    assert_eq!(outline(&group), ["manual x"]);
}

#[test]
fn it_must_be_confirmed_if_it_may_be_the_primary() {
    let mut group = replicated();
    group.members.push(untrusted());
    group.members[2].role = follows("x");
    assert_eq!(outline(&group), ["replicate c"]);
    group.members[1].role = follows("x");
    assert_eq!(outline(&group), ["manual x"]);

    // The sentinels count more than the replicas.
    let mut group = watched(group);
    assert_eq!(outline(&group), ["replicate b", "replicate c"]);
    for view in group.watchers.iter_mut().filter_map(|watcher| watcher.view.as_mut()) {
        view.primary = Some("x".to_owned());
    }
    assert_eq!(outline(&group), ["manual x"]);
}

#[test]
fn a_dead_primary_needs_no_confirmation() {
    let mut group = replicated();
    group.members.push(untrusted());
    for replica in &mut group.members[1..3] {
        replica.role = Role::Replica { primary: Some("x".to_owned()), link: Link::Down };
    }
    assert_eq!(outline(&group), ["replicate b", "replicate c"]);

    // Without another primary, `failover` replaces it, but cannot know that it is down.
    group.members = group.members[1..].iter().cloned().collect();
    let promotion = plan(&[group.clone()], &group.promotion_goal(Some("b")).unwrap()).remove(0);
    assert!(promotion.risks.iter().any(|warning| warning.risk == Risk::SplitBrain), "{promotion:?}");
}
