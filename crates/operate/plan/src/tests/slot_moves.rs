//! The room for slots, and the moves that an earlier run has left.
//!
//! The helpers in `tests.rs` build the clusters. `two_shards` gives the slots below 8192 to its first node, and the
//! others to the second. `with_replica` takes the names of the replica and of its primary. `outline` has a line for
//! each step: the operation, the nodes, and each risk after a `!`.

use super::*;

const MB: u64 = 1 << 20;

/// `a` has 100 MB, and is to give the slots from 8192 to `b`. `b` only has the last slot, and a limit of 60 MB. A tenth
/// of that stays free, which leaves room for 54 MB.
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

/// The keys of a slot: all their bytes, and the part that has a TTL.
fn size(bytes: u64, bytes_with_ttl: u64) -> DataSize {
    DataSize { bytes, bytes_with_ttl }
}

fn measure_as_empty(group: &mut Group, slots: &Slots) {
    group.slot_sizes.extend(slots.iter().map(|slot| (slot, DataSize::default())));
}

#[derive(Clone, Copy, PartialEq)]
enum SlotState {
    Migrating,
    Importing,
}

/// Opens a slot on `a` or `b`, with the other one as its peer.
fn open(group: &mut Group, name: &str, slot: u16, state: SlotState) {
    let is_migrating = state == SlotState::Migrating;
    let peer = Some(if name == "a" { "b" } else { "a" }.to_owned());
    let member = group.members.iter_mut().find(|member| member.name == name).unwrap();
    member.cluster.as_mut().unwrap().open_slots.push(OpenSlot { slot, is_migrating, peer });
}

#[test]
fn one_heavy_slot_is_a_risk_or_blocks_the_plan() {
    let mut group = growing();
    assert_eq!(outline(&group), ["move-slots b"]);
    measure_as_empty(&mut group, &slots(8192..SLOT_COUNT));
    group.slot_sizes.insert(9000, size(90 * MB, 0));
    assert_eq!(outline(&group), ["move-slots b !eviction"]);
    // Now `b` can only evict keys with a TTL. 45 MB without one still fit, but 81 MB do not.
    group.members[1].evictable = Evictable::KeysWithTtl;
    group.slot_sizes.insert(9000, size(90 * MB, 45 * MB));
    assert_eq!(outline(&group), ["move-slots b !eviction"]);
    group.slot_sizes.insert(9000, size(90 * MB, 9 * MB));
    // A node that has started needs no reserve for its buffers, so the room is exact.
    group.members[1].data.run_id = Some("started".to_owned());
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::NoRoom { size: 90 * MB, room: 54 * MB }));
    // The same edit raises the limit.
    group.members[1].data.memory = Memory { used: MB, limit: 60 * MB, ..Memory::default() };
    group.members[1].wanted_memory_limit = 200 * MB;
    assert_eq!(outline(&group), ["move-slots b"]);
}

#[test]
fn a_lower_limit_is_refused_at_once_if_the_target_cannot_evict_enough_for_it() {
    let mut group = growing();
    measure_as_empty(&mut group, &slots(8192..SLOT_COUNT - 1));
    group.slot_sizes.insert(9000, size(10 * MB, 0));
    // `b` has 100 MB, and the spec lowers its limit from 200 MB to 60 MB.
    let target = &mut group.members[1];
    target.evictable = Evictable::KeysWithTtl;
    target.data.run_id = Some("started".to_owned());
    target.data.dataset_size = 100 * MB;
    target.data.memory = Memory { used: 100 * MB, limit: 200 * MB, ..Memory::default() };
    let unmeasured = unmeasured_slots(std::slice::from_ref(&group), &steps(&group));
    assert_eq!(unmeasured.iter().map(|slots| &slots.owner).collect::<Vec<_>>(), ["b"]);

    // The 10 MB that move only fit if `b` can evict enough of its own keys.
    for (bytes_with_ttl, expected) in [(60 * MB, "move-slots b !eviction"), (45 * MB, "manual b")] {
        group.slot_sizes.insert(SLOT_COUNT - 1, size(100 * MB, bytes_with_ttl));
        // The plan is the same before and after the limit has evicted keys.
        for used in [100 * MB, 60 * MB] {
            group.members[1].data.dataset_size = used;
            group.members[1].data.memory.used = used;
            assert_eq!(outline(&group)[0], expected);
        }
    }
}

#[test]
fn keys_are_only_measured_if_the_whole_source_would_not_fit() {
    let mut group = growing();
    let unmeasured = |group: &Group| unmeasured_slots(std::slice::from_ref(group), &steps(group));
    let expected = |is_tight| UnmeasuredSlots {
        group: "cache".to_owned(),
        owner: "a".to_owned(),
        slots: slots(8192..SLOT_COUNT - 1),
        is_tight,
    };
    // `is_tight`: the 100 MB of `a` exceed the room of `b`. With a higher limit, it is enough to count the keys.
    assert_eq!(unmeasured(&group), [expected(true)]);
    group.members[1].wanted_memory_limit = 200 * MB;
    assert_eq!(unmeasured(&group), [expected(false)]);
    measure_as_empty(&mut group, &slots(0..SLOT_COUNT));
    assert_eq!(unmeasured(&group), []);
}

#[test]
fn an_unwanted_open_slot_is_finished_and_undone_or_else_returned() {
    let mut group = two_shards(["a", "b"]);
    open(&mut group, "a", 7, SlotState::Migrating);
    open(&mut group, "b", 7, SlotState::Importing);
    assert_eq!(outline(&group), ["move-slots b", "move-slots a"]);
    // The slot no longer fits on `b`, so its move cannot be finished.
    group.slot_sizes.insert(7, size(2 * MB, 0));
    group.members[1].wanted_memory_limit = MB;
    assert_eq!(outline(&group), ["return-slots a !downtime"]);

    // That step was interrupted.
    let state = group.members[0].cluster.as_mut().unwrap();
    state.slots = state.slots.iter().filter(|slot| *slot != 7).collect();
    state.open_slots.clear();
    open(&mut group, "a", 7, SlotState::Importing);
    assert_eq!(outline(&group), ["return-slots a !downtime"]);
}

#[test]
fn a_slot_that_has_its_owner_is_only_closed() {
    let mut group = two_shards(["a", "b"]);
    open(&mut group, "a", 9000, SlotState::Migrating);
    assert_eq!(outline(&group), ["close-slots a"]);
}

#[test]
fn an_open_slot_stays_open_while_two_nodes_claim_it() {
    let mut group = two_shards(["a", "b"]);
    open(&mut group, "b", 7, SlotState::Migrating);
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
