//! The room for slots, and the moves that an earlier run has left.

use super::*;

const MB: u64 = 1 << 20;

/// `a` has 100 MB, and is to give the slots from 8192 to `b`, which has room for 54 MB.
fn growing() -> Group {
    let mut group = cluster(&[
        ("a", slots(0..SLOT_COUNT - 1), slots(0..8192)),
        ("b", slots(SLOT_COUNT - 1..SLOT_COUNT), slots(8192..SLOT_COUNT)),
    ]);
    group.members[0].data.dataset_size = 100 * MB;
    group.members[1].wanted_memory_limit = 60 * MB;
    group.members[1].evictable = Evictable::AllKeys;
    group
}

fn open(group: &mut Group, name: &str, slot: u16, is_migrating: bool) {
    let peer = Some(if name == "a" { "b" } else { "a" }.to_owned());
    let member = group.members.iter_mut().find(|member| member.name == name).unwrap();
    member.cluster.as_mut().unwrap().open_slots.push(OpenSlot { slot, is_migrating, peer });
}

#[test]
fn one_heavy_slot_is_a_risk_or_blocks_the_plan() {
    let mut group = growing();
    assert_eq!(outline(&group), ["move-slots b"]);
    group.slot_sizes = slots(8192..SLOT_COUNT).iter().map(|slot| (slot, 0)).collect();
    group.slot_sizes.insert(9000, 90 * MB);
    assert_eq!(outline(&group), ["move-slots b !eviction"]);
    group.members[1].evictable = Evictable::KeysWithTtl;
    group.members[0].data.percent_with_ttl = 50;
    assert_eq!(outline(&group), ["move-slots b !eviction"]);
    group.members[0].data.percent_with_ttl = 10;
    group.members[1].data.run_id = Some("started".to_owned());
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::NoRoom { size: 90 * MB, room: 54 * MB }));
    // The same edit raises the limit.
    group.members[1].data.memory = Memory { used: MB, limit: 60 * MB };
    group.members[1].wanted_memory_limit = 200 * MB;
    assert_eq!(outline(&group), ["move-slots b"]);
}

#[test]
fn keys_are_only_measured_if_the_whole_source_would_not_fit() {
    let mut group = growing();
    let unweighed = |group: &Group| unweighed_slots(std::slice::from_ref(group), &steps(group));
    let expected = |is_tight| UnweighedSlots {
        group: "cache".to_owned(),
        owner: "a".to_owned(),
        slots: slots(8192..SLOT_COUNT - 1),
        is_tight,
    };
    assert_eq!(unweighed(&group), [expected(true)]);
    group.members[1].wanted_memory_limit = 200 * MB;
    assert_eq!(unweighed(&group), [expected(false)]);
    group.slot_sizes = slots(0..SLOT_COUNT).iter().map(|slot| (slot, 0)).collect();
    assert_eq!(unweighed(&group), []);
}

#[test]
fn an_unwanted_open_slot_is_finished_and_undone_or_else_returned() {
    let mut group = two_shards(["a", "b"]);
    open(&mut group, "a", 7, true);
    open(&mut group, "b", 7, false);
    assert_eq!(outline(&group), ["move-slots b", "move-slots a"]);
    group.slot_sizes.insert(7, 2 * MB);
    group.members[1].wanted_memory_limit = MB;
    assert_eq!(outline(&group), ["return-slots a !downtime"]);

    // That step was interrupted.
    let state = group.members[0].cluster.as_mut().unwrap();
    state.slots = state.slots.iter().filter(|slot| *slot != 7).collect();
    state.open_slots.clear();
    open(&mut group, "a", 7, false);
    assert_eq!(outline(&group), ["return-slots a !downtime"]);
}

#[test]
fn a_slot_that_has_its_owner_is_only_closed() {
    let mut group = two_shards(["a", "b"]);
    open(&mut group, "a", 9000, true);
    assert_eq!(outline(&group), ["close-slots a"]);
}

#[test]
fn an_open_slot_stays_open_while_two_nodes_claim_it() {
    let mut group = two_shards(["a", "b"]);
    open(&mut group, "b", 7, true);
    group.members[1].cluster.as_mut().unwrap().slots = slots(7..SLOT_COUNT);
    assert_eq!(outline(&group), ["wait a,b"]);
}

#[test]
fn a_migration_of_the_servers_is_cancelled_before_its_target_is_removed() {
    let mut group = cluster(&[("a", slots(0..SLOT_COUNT), slots(0..SLOT_COUNT))]);
    group = with_replica(group, "b", "a");
    let GroupKind::Cluster(shards) = &mut group.kind else { unreachable!() };
    shards[0].members.pop();
    let target = &mut group.members[1];
    target.is_declared = false;
    target.role = Role::Primary;
    target.cluster.as_mut().unwrap().is_migrating_atomically = true;
    assert_eq!(outline(&group)[..2], ["cancel-slot-migration b", "remove b !removal"]);
}
