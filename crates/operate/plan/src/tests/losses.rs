//! When a run says that writes may have been lost, and on which evidence.
//!
//! The group is the primary `a` with the replicas `b` and `c`, in that order in `members`. `history` has the current
//! replication ID of a server, and then its previous one.

use super::*;

/// `a` with two replicas that have all of its writes: all three are at offset 100.
fn observed() -> Group {
    let mut group = replicated();
    for member in group.members.iter_mut() {
        member.data.run_id = Some(member.name.clone());
        member.data.offset = Some(100);
        member.data.unsaved_changes = Some(5);
    }
    group
}

/// What a run reports if `change` happens between two observations, after `step` if there is one.
fn losses_from(mut group: Group, step: Option<&Step>, change: impl Fn(&mut Group)) -> Vec<String> {
    let mut detector = LossDetector::default();
    detector.observe(std::slice::from_ref(&group));
    if let Some(step) = step {
        detector.expect(step);
    }
    // A server that does not answer for a while must not hide anything.
    let mut silent = group.clone();
    silent.members.iter_mut().for_each(|member| member.status = Status::Unresponsive(String::new()));
    change(&mut group);
    for group in [silent, group.clone(), group] {
        detector.observe(&[group]);
    }
    detector.losses().iter().map(|loss| format!("{loss}: {}", loss.evidence)).collect()
}

/// What a run reports if `change` happens to [`observed`] without a step. Empty if nothing was lost.
fn losses(change: impl Fn(&mut Group)) -> String {
    losses_from(observed(), None, change).join("\n")
}

/// Makes `b` the primary at this offset. The others follow it with a partial sync.
fn promote(group: &mut Group, offset: u64) {
    for member in group.members.iter_mut() {
        member.role = if member.name == "b" { Role::Primary } else { follows("b") };
        member.data.history.insert(0, "second".to_owned());
        member.data.takeover_offset = Some(offset);
    }
}

/// Simulates a client that changes a key.
fn write(group: &mut Group) {
    group.members[1].data.unsaved_changes = Some(6);
}

/// Restarts `a`.
fn restart(group: &mut Group) {
    group.members[0].data.run_id = Some("new".to_owned());
}

/// Stops `a`, and promotes `b` at this offset.
fn crash(group: &mut Group, offset: u64) {
    promote(group, offset);
    group.members[0].status = Status::Stopped;
}

#[test]
fn a_primary_that_goes_on_with_a_partial_sync_has_lost_nothing() {
    let hand_over = |group: &mut Group| {
        write(group);
        promote(group, 120);
    };
    assert_eq!(losses(hand_over), "");
    let with_full_sync = |group: &mut Group| {
        hand_over(group);
        // A full sync clears the previous replication ID.
        group.members[0].data.history[1] = "0".to_owned();
    };
    let evidence = "keys changed during the run, and nothing shows that the last writes to a have reached b";
    assert_eq!(
        losses(with_full_sync),
        format!(
            "cache/a was a primary, and is now a replica: {evidence}\n\
             cache/b became a primary in a failover that was not planned: {evidence}"
        )
    );
    // A replica that is gone may have been the primary in between.
    let without_other_replica = |group: &mut Group| {
        hand_over(group);
        group.members[2].status = Status::Stopped;
    };
    assert_eq!(losses(without_other_replica), losses(with_full_sync));
}

#[test]
fn a_crash_loses_nothing_if_nothing_was_written() {
    assert_eq!(losses(|group| crash(group, 100)), "");
    let busy = |group: &mut Group| {
        write(group);
        crash(group, 100);
    };
    assert!(losses(busy).contains("stopped while it was a primary: keys changed during the run"));
    assert!(
        losses(|group| crash(group, 60))
            .ends_with("b became the primary while it was 40 bytes behind the replication offset of a")
    );
}

#[test]
fn a_primary_that_was_stopped_before_the_run_only_counts_if_its_snapshot_is_newer() {
    let mut before = observed();
    before.members[0].status = Status::Stopped;
    before.members[0].data.history.clear();
    let after = |offset| {
        losses_from(before.clone(), None, |group| {
            write(group);
            crash(group, offset);
        })
    };
    // The snapshot of `a` is at offset 100, so a takeover at 99 lacks one byte of it.
    assert_eq!((after(100).len(), after(99).len()), (0, 1));
}

#[test]
fn what_was_not_seen_counts_as_a_loss() {
    let mut cut_off = observed();
    cut_off.members[0].status = Status::Unresponsive(String::new());
    let unseen =
        "became a primary in a failover that was not planned: the previous primary could not be read";
    assert!(losses_from(cut_off, None, |group| promote(group, 100))[0].contains(unseen));
    assert!(losses(|group| group.members[0].data.history.insert(0, "third".to_owned())).contains(unseen));
    assert_eq!(
        losses(restart),
        "cache/a stopped while it was a primary: a had keys, and no server was seen to take over with its data"
    );
    assert_eq!(losses(|group| group.members[0].status = Status::Stopped), losses(restart));
}

#[test]
fn only_unplanned_changes_of_a_primary_are_losses() {
    let plan = steps(&needing_restart(watched(replicated())));
    let switch_over_to_b = Some(&plan[2]);
    let restart_a = Some(&plan[3]);
    assert_eq!(losses_from(observed(), switch_over_to_b, |group| promote(group, 60)), [""; 0]);
    assert_eq!(losses_from(observed(), switch_over_to_b, |_| {}).len(), 2, "the switchover was undone");
    assert_eq!(losses_from(observed(), restart_a, restart), [""; 0]);
    // A replica that restarts loses nothing.
    assert_eq!(losses(|group| group.members[1].data.run_id = Some("new".to_owned())), "");
}
