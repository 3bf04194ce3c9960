//! Decides which slots the shards of a running cluster should have.
//!
//! A shard with *pinned* slots must have exactly those. For any other shard, the spec only fixes how many slots it has,
//! its *share*: the *declared* ranges are just those that a new cluster would get. So a cluster grows and shrinks by
//! moving no more slots than it must.

use super::slots::SLOT_COUNT;
use crate::Slots;

/// A shard in the spec, and on the servers.
#[derive(Debug, Clone, Copy)]
pub struct ShardSlots<'a> {
    pub declared: &'a Slots,
    pub is_pinned: bool,
    /// The slots that its primary has now.
    pub current: &'a Slots,
}

/// The slots that each shard should have, in the order of `shards`. It only takes slots from a shard that has too
/// many, so the number of moves stays the same if it is asked again halfway.
pub fn wanted_slots(shards: &[ShardSlots<'_>]) -> Vec<Slots> {
    // Both have a shard index for each slot. `owner` starts as the current state, and is edited into the wanted one.
    let declared = owners(shards.iter().map(|shard| shard.declared));
    let mut owner = owners(shards.iter().map(|shard| shard.current));
    let is_pinned = |shard: Option<usize>| shard.is_some_and(|index| shards[index].is_pinned);

    // Pinned shards get exactly their slots, and give up all others.
    let mut held = vec![0_i32; shards.len()];
    for (owner, declared) in owner.iter_mut().zip(&declared) {
        if is_pinned(*declared) {
            *owner = *declared;
        } else if is_pinned(*owner) {
            *owner = None;
        }
        if let Some(index) = *owner {
            held[index] += 1;
        }
    }
    // How many slots each shard has too many, or too few if it is negative.
    let mut surplus: Vec<i32> =
        held.iter().zip(shares(shards, &held)).map(|(held, share)| held - share).collect();

    // Slots go back to their declared shard if that lacks any, so that a move by hand is undone exactly. Only what is
    // left then goes to other shards.
    for may_go_anywhere in [false, true] {
        for (owner, declared) in owner.iter_mut().zip(&declared) {
            // A slot stays if it is already in its declared shard, or if its shard has none to spare.
            if owner == declared || owner.is_some_and(|index| surplus[index] <= 0) {
                continue;
            }
            let target =
                if may_go_anywhere { surplus.iter().position(|count| *count < 0) } else { *declared };
            let Some(target) = target.filter(|index| surplus[*index] < 0) else { continue };
            if let Some(source) = owner.replace(target) {
                surplus[source] -= 1;
            }
            surplus[target] += 1;
        }
    }

    let mut wanted = vec![Vec::new(); shards.len()];
    for (slot, owner) in (0..SLOT_COUNT).zip(owner) {
        if let Some(index) = owner {
            wanted[index].push(slot);
        }
    }
    wanted.into_iter().map(Slots::from_iter).collect()
}

/// How many slots each shard should have. If they do not divide evenly, the larger shares go to shards that already have
/// that many, so that no slot moves just for the rounding.
fn shares(shards: &[ShardSlots<'_>], held: &[i32]) -> Vec<i32> {
    let mut shares: Vec<i32> = shards.iter().map(|shard| i32::from(shard.declared.count())).collect();
    let mut unpinned: Vec<usize> = (0..shards.len()).filter(|index| !shards[*index].is_pinned).collect();
    let mut sizes: Vec<i32> = unpinned.iter().map(|index| shares[*index]).collect();
    sizes.sort_unstable();
    let Some(&largest) = sizes.last() else { return shares };
    // Hand out the sizes in ascending order, with the shards that already hold the largest size last.
    unpinned.sort_by_key(|index| (held[*index] >= largest, shares[*index]));
    for (index, size) in unpinned.into_iter().zip(sizes) {
        shares[index] = size;
    }
    shares
}

/// For each slot, the index of the shard that has it.
fn owners<'a>(shards: impl Iterator<Item = &'a Slots>) -> Vec<Option<usize>> {
    let mut owners = vec![None; SLOT_COUNT.into()];
    for (index, slots) in shards.enumerate() {
        for slot in slots.iter() {
            if let Some(owner) = owners.get_mut(usize::from(slot)) {
                *owner = Some(index);
            }
        }
    }
    owners
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::slots::even_slots;

    /// [`wanted_slots`] for shards with these slots, of which the first `pinned` are pinned. Shards beyond the end of
    /// `current` are new and have no slots.
    fn wanted(declared: &[Slots], current: &[Slots], pinned: usize) -> Vec<Slots> {
        let none = Slots::default();
        let shards = declared.iter().enumerate().map(|(index, declared)| ShardSlots {
            declared,
            is_pinned: index < pinned,
            current: current.get(index).unwrap_or(&none),
        });
        wanted_slots(&shards.collect::<Vec<_>>())
    }

    #[test]
    fn a_shard_only_gives_or_only_takes() {
        let mut current = Vec::new();
        // Grow and shrink the cluster to each of these numbers of shards in turn.
        for count in [3, 4, 7, 2, 3] {
            let declared = even_slots(count);
            let next = wanted(&declared, &current, 0);
            let is_fair = |slots: &Slots| slots.count().abs_diff(SLOT_COUNT / count) <= 1;
            assert!(next.iter().all(is_fair), "{count}");
            assert_eq!(next.iter().map(Slots::count).sum::<u16>(), SLOT_COUNT, "{count}");
            for (before, after) in current.iter().zip(&next) {
                assert_eq!(after.intersection(before).count(), after.count().min(before.count()), "{count}");
            }
            assert_eq!(wanted(&declared, &next, 0), next, "{count}");
            current = next;
        }
    }

    #[test]
    fn a_new_cluster_and_a_stray_slot_get_the_declared_ranges() {
        let declared = even_slots(2);
        assert_eq!(wanted(&declared, &[], 0), declared);
        let current: [Slots; 2] = ["0-99,101-8191", "100,8192-16383"].map(|text| text.parse().unwrap());
        assert_eq!(wanted(&declared, &current, 0), declared);
    }

    #[test]
    fn no_slot_moves_for_the_rounding() {
        let declared = even_slots(3);
        let mut current = declared.clone();
        current.rotate_left(1);
        assert_eq!(wanted(&declared, &current, 0), current);
    }

    #[test]
    fn pinned_slots_are_exact() {
        let declared = even_slots(2);
        let swapped = [declared[1].clone(), declared[0].clone()];
        assert_eq!(wanted(&declared, &swapped, 0), swapped);
        assert_eq!(wanted(&declared, &swapped, 1), declared);
    }
}
