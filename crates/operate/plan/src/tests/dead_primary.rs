//! Starting a stopped primary, and promoting a replica in its place.
//!
//! The helpers in `tests.rs` build the groups. `replicated()` is the primary `a` with the replicas `b` and `c`, in that
//! order in `members`, and `watched` adds three sentinels. `outline` has a line for each step: the operation, the
//! nodes, and each risk after a `!`.
//!
//! `Saved` is how many of its writes a stopped server has in its files. A *restored* replica only has what it loaded
//! from its own files.

use super::*;
use crate::group::Saved;

/// `a` is stopped, and its replicas have noticed.
fn without_primary(mut group: Group, saved: Saved) -> Group {
    stop(&mut group, "a", saved);
    group
}

fn stop(group: &mut Group, name: &str, saved: Saved) {
    for member in group.members.iter_mut() {
        if member.name == name {
            member.status = Status::Stopped;
            member.data.saved = saved;
            member.data.has_keys = saved != Saved::Nothing;
        } else if member.primary() == Some(name) {
            member.role = Role::Replica { primary: Some(name.to_owned()), link: Link::Down };
        }
    }
}

/// The primaries `a`, `b` and `c`, with the replicas `a2`, `b2` and `c2`.
fn shards() -> Group {
    let thirds = [("a", slots(0..100)), ("b", slots(100..200)), ("c", slots(200..SLOT_COUNT))];
    let mut group = cluster(&thirds.map(|(name, slots)| (name, slots.clone(), slots)));
    group.members.extend(["a", "b", "c"].map(|name| replica(&format!("{name}2"), name)));
    group
}

/// Makes a member unresponsive, and leaves it out of the selection so that the plan does not wait for it.
fn silence(member: &mut Member) {
    member.status = Status::Unresponsive("timeout".to_owned());
    member.is_selected = false;
}

/// The outline of the plan for the `failover` command. `to` is its `--to`.
fn failover(group: &Group, to: Option<&str>) -> Vec<String> {
    lines(&plan(std::slice::from_ref(group), &group.promotion_goal(to).unwrap()))
}

#[test]
fn a_primary_only_starts_over_its_replicas_if_it_has_saved_everything() {
    for saved in [Saved::Nothing, Saved::Part] {
        assert_eq!(outline(&without_primary(replicated(), saved)), ["start a !data-loss"]);
        assert_eq!(outline(&without_primary(watched(replicated()), saved)), ["wait a"]);
        assert_eq!(outline(&without_primary(shards(), saved)), ["start a"], "start.sh hands over");
    }
    for group in [replicated(), watched(replicated()), shards()] {
        assert_eq!(outline(&without_primary(group, Saved::Everything)), ["start a"]);
    }
}

#[test]
fn restored_replicas_only_count_if_they_save_and_the_primary_has_nothing() {
    for (saved, replicas_save, expected) in [
        (Saved::Part, true, "start a"),
        (Saved::Nothing, false, "start a"),
        (Saved::Nothing, true, "start a !data-loss"),
    ] {
        let mut group = without_primary(replicated(), saved);
        for replica in &mut group.members[1..] {
            replica.data.is_restored = true;
            replica.data.survives_restart = replicas_save;
        }
        assert_eq!(outline(&group), [expected]);
    }
}

#[test]
fn a_restored_replica_counts_if_its_snapshot_is_newer() {
    for (offset, expected) in [(10, "start a"), (11, "start a !data-loss")] {
        let mut group = without_primary(replicated(), Saved::Part);
        group.members[0].data.offset = Some(10);
        for replica in &mut group.members[1..] {
            replica.data.is_restored = true;
            replica.data.offset = Some(offset);
        }
        assert_eq!(outline(&group), [expected]);
    }
}

#[test]
fn a_primary_that_saves_nothing_waits_for_a_stopped_replica_that_does() {
    let mut group = without_primary(replicated(), Saved::Nothing);
    group.members[1].data.has_keys = false;
    stop(&mut group, "c", Saved::Everything);
    group.members[2].data.survives_restart = true;
    assert_eq!(outline(&group), ["start c", "wait c"]);
}

#[test]
fn a_silent_replica_may_have_newer_data() {
    for (saved, expected) in [(Saved::Part, "start a !data-loss"), (Saved::Everything, "start a")] {
        let mut group = without_primary(shards(), saved);
        // This is `a2`, the replica of the stopped primary.
        silence(&mut group.members[3]);
        assert_eq!(outline(&group), [expected]);
    }
}

#[test]
fn a_replaced_primary_drops_its_data() {
    for (saved, expected) in [(Saved::Everything, "start a !data-loss"), (Saved::Nothing, "start a")] {
        let mut group = without_primary(replicated(), saved);
        group.members[1].role = Role::Primary;
        assert_eq!(outline(&group), ["replicate c", expected]);
    }
}

#[test]
fn stopped_sentinels_start_before_anything_waits_for_them() {
    let crashed = without_primary(watched(replicated()), Saved::Part);
    let mut removed = crashed.clone();
    removed.members[0].is_declared = false;
    let mut split = watched(replicated());
    split.members[1].role = Role::Primary;
    for mut group in [crashed, removed, split] {
        group.watchers[0].status = Status::Stopped;
        group.watchers[0].view = None;
        let members = [Member { status: Status::Stopped, data: Data::default(), ..primary("s1") }].into();
        let sentinels = Group { kind: GroupKind::Sentinels, members, ..replicated() };
        let steps = plan(&[group, sentinels], &Goal::Everything);
        assert_eq!((&lines(&steps)[0][..], &steps[1].operation), ("start s1", &Operation::Wait));
    }
}

#[test]
fn failover_promotes_the_replica_with_the_most_data() {
    assert_eq!(replicated().promotion_goal(None), None);
    let mut group = without_primary(replicated(), Saved::Part);
    group.members[1].data.offset = Some(9);
    group.members[2].data.offset = Some(10);
    assert_eq!(failover(&group, None), ["promote c !data-loss", "replicate b"]);
    assert_eq!(failover(&group, Some("cache/b")), ["promote b !data-loss", "replicate c"]);
    group.members[2].data.is_restored = true;
    assert_eq!(failover(&group, None)[0], "promote b !data-loss");
}

#[test]
fn a_primary_that_is_only_silent_may_still_take_writes() {
    let mut group = without_primary(replicated(), Saved::Part);
    silence(&mut group.members[0]);
    assert_eq!(failover(&group, None)[0], "promote b !data-loss !split-brain");
    group.members[2].role = follows("a");
    assert_eq!(failover(&group, None), ["manual b"], "`c` is still connected to it");
}

#[test]
fn a_cluster_only_skips_the_vote_without_a_majority() {
    let mut group = without_primary(shards(), Saved::Nothing);
    assert_eq!(failover(&group, None), ["promote a2 !data-loss"]);
    assert_eq!(group.promotion_goal(Some("b2")), None, "its primary can hand over");
    stop(&mut group, "b", Saved::Nothing);
    assert_eq!(failover(&group, None), ["promote-without-vote a2,b2 !data-loss !data-loss !split-brain"]);
}
