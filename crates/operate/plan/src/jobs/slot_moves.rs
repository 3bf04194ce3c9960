//! Moves slots if their keys fit, and ends the moves that an earlier run has left. `cluster.rs` chooses the slots.
//!
//! - A slot is *open* while its move has begun but not ended: a node has marked it as migrating or importing.
//! - The *room* of a node is how many bytes of keys it can take before it reaches `maxmemory`.
//! - The planner does no I/O, so it first estimates the size of each slot. [`unmeasured_slots`] lists the slots that
//!   `apply` must *measure* before it plans again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::AddAssign;

use cachewright_change::Risk;
use cachewright_change::risks::Harm;
use cachewright_live::Observed;
use cachewright_model::{ServerConfig, Slots};
use cachewright_servers::names::{IMPORT_MODE, MAXMEMORY, MAXMEMORY_POLICY};

use crate::group::{Group, Member};
use crate::step::{Blocker, Operation, Step, Transfer, Warning};
use crate::{Condition, Goal, Planner, Unpredictable, report};

/// The memory that a new node needs for its connections once slots arrive. It notifies each peer of each slot, and
/// Redis 6.2 never shrinks those buffers. Measured on that version with seven peers.
const BUFFER_BYTES: u64 = 2 << 20;

/// The memory of a server, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Memory {
    /// What counts towards the limit, once its replication backlog is full.
    pub used: u64,
    /// `maxmemory`. 0 means no limit.
    pub limit: u64,
    /// The backlog that its first replica would add to `used`: 0 if it has one. `None` if it has not started yet.
    pub future_backlog: Option<u64>,
}

impl Memory {
    pub fn from_observed(observed: &Observed) -> Self {
        let bytes = |name| observed.counters.integer(name).unwrap_or(0);
        let mut used = bytes("used_memory").saturating_sub(bytes("mem_not_counted_for_evict"));
        let mut future_backlog = bytes("repl_backlog_size");
        // Since 7.0, the backlog only grows as it fills, and the keys of a move fill it.
        if bytes("repl_backlog_active") == 1 {
            used += bytes("repl_backlog_size").saturating_sub(bytes("mem_replication_backlog"));
            future_backlog = 0;
        }
        Memory { used, limit: bytes(MAXMEMORY), future_backlog: Some(future_backlog) }
    }

    /// How many bytes of keys it can still take. A tenth stays free, because the size of a key is an estimate.
    pub fn room(self) -> u64 {
        if self.limit == 0 { u64::MAX } else { self.limit.saturating_sub(self.used) / 10 * 9 }
    }
}

/// The keys that a `maxmemory-policy` lets a full server drop.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Evictable {
    #[default]
    Nothing,
    KeysWithTtl,
    AllKeys,
}

impl Evictable {
    pub(crate) fn from_config(config: &ServerConfig) -> Self {
        // Valkey then acts as with `noeviction` (`performEvictions` in evict.c).
        if config.bool_equals(IMPORT_MODE, true) {
            return Evictable::Nothing;
        }
        match config.enum_value(MAXMEMORY_POLICY).and_then(|policy| policy.split_once('-')) {
            Some(("allkeys", _)) => Evictable::AllKeys,
            Some(("volatile", _)) => Evictable::KeysWithTtl,
            _ => Evictable::Nothing,
        }
    }

    /// Whether a server may drop any of the keys that it has now.
    pub fn covers_keys_of(self, server: &Observed) -> bool {
        match self {
            Evictable::Nothing => false,
            Evictable::KeysWithTtl => has_keys_with_ttl(server),
            Evictable::AllKeys => true,
        }
    }

    /// How many bytes of these keys can be evicted.
    pub fn share_of(self, keys: DataSize) -> u64 {
        match self {
            Evictable::Nothing => 0,
            Evictable::KeysWithTtl => keys.bytes_with_ttl,
            Evictable::AllKeys => keys.bytes,
        }
    }
}

pub(crate) fn has_keys_with_ttl(observed: &Observed) -> bool {
    observed.counters.databases.values().any(|database| database.expiring_keys > Some(0))
}

/// The memory that some keys need.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DataSize {
    pub bytes: u64,
    /// The part of `bytes` that is in keys with a TTL. It does not follow from their number: one key can be most of the data.
    pub bytes_with_ttl: u64,
}

impl AddAssign for DataSize {
    fn add_assign(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.bytes_with_ttl += other.bytes_with_ttl;
    }
}

/// Slots whose size a plan depends on, but has only estimated.
#[derive(Debug, PartialEq, Eq)]
pub struct UnmeasuredSlots {
    pub group: String,
    /// The primary that has them now.
    pub owner: String,
    pub slots: Slots,
    /// Whether a few large keys could fill the target. Otherwise it is enough to count the keys.
    pub is_tight: bool,
}

/// The slots that must be measured, and entered in [`Group::slot_sizes`], before these steps can be trusted.
pub fn unmeasured_slots(groups: &[Group], steps: &[Step]) -> Vec<UnmeasuredSlots> {
    let mut found = Vec::new();
    for group in groups {
        // For each target, the bytes that earlier steps move there.
        let mut received: BTreeMap<&str, u64> = BTreeMap::new();
        for step in steps.iter().filter(|step| step.group == group.name) {
            let (Operation::MoveSlots { slots, .. } | Operation::ReturnSlots { slots, .. }) = &step.operation
            else {
                continue;
            };
            let Some(target) = group.member(&step.nodes[0]) else { continue };
            let received = received.entry(&target.name).or_default();
            // Look at the current owners of the slots: the step's source may only get them in an earlier step.
            for owner in group.running() {
                let moving = owner.own_slots().intersection(slots);
                if moving.count() == 0 {
                    continue;
                }
                let is_open = owner.cluster.as_ref().is_some_and(|state| !state.open_slots.is_empty());
                let may_fill_target = *received + owner.data.dataset_size > target.room(owner);
                found.extend(group.unmeasured(owner, &moving, is_open || may_fill_target));

                *received += group.size_of(owner, &moving).bytes;
                // If the keys do not fit, it matters how much the target can evict. Under a `volatile-*` policy, only
                // measuring its own keys shows that.
                let must_evict_by_ttl =
                    *received > target.room(owner) && target.evictable == Evictable::KeysWithTtl;
                // The target may still be a replica that takes over in an earlier step, so measure its primary.
                if must_evict_by_ttl
                    && let Some(primary) = group.member(target.primary().unwrap_or(&target.name))
                    && let Some(unmeasured) = group.unmeasured(primary, &primary.own_slots(), true)
                    && !found.contains(&unmeasured)
                {
                    found.push(unmeasured);
                }
            }
        }
    }
    found
}

impl Member {
    /// This member's [`Memory::room`] under the `maxmemory` of the spec, which it gets before any slot moves. `source`
    /// is the node that the keys come from.
    fn room(&self, source: &Member) -> u64 {
        self.room_after_evicting(0, source)
    }

    fn room_after_evicting(&self, evicted_bytes: u64, source: &Member) -> u64 {
        let mut used = self.data.memory.used.saturating_sub(evicted_bytes);
        // It has not started yet. Without keys, it will need as much as the source does.
        if self.data.run_id.is_none() {
            used += source.data.memory.used.saturating_sub(source.data.dataset_size) + BUFFER_BYTES;
        }
        Memory { used, limit: self.wanted_memory_limit, ..self.data.memory }.room()
    }

    fn is_migrating_slot(&self, slot: u16) -> bool {
        let mut open_slots = self.cluster.iter().flat_map(|state| &state.open_slots);
        open_slots.any(|open| open.slot == slot && open.is_migrating)
    }
}

impl Group {
    /// The keys in some slots of a primary. A slot that was not measured counts as an average one.
    pub fn size_of(&self, owner: &Member, slots: &Slots) -> DataSize {
        let count = owner.cluster.as_ref().map_or(0, |state| state.slots.count());
        let bytes = owner.data.dataset_size / u64::from(count.max(1));
        // Assume that every key has a TTL if any has: `drift` measures nothing, and should not show a refusal that
        // `apply` may not make.
        let average =
            DataSize { bytes, bytes_with_ttl: if owner.data.has_keys_with_ttl { bytes } else { 0 } };
        let mut size = DataSize::default();
        let mut unmeasured = u64::from(slots.count());
        for (_, measured) in slots.0.iter().flat_map(|range| self.slot_sizes.range(range.first..=range.last))
        {
            size += *measured;
            unmeasured -= 1;
        }
        size += DataSize {
            bytes: unmeasured * average.bytes,
            bytes_with_ttl: unmeasured * average.bytes_with_ttl,
        };
        size
    }

    /// Those of `slots` that were not measured yet, if any. For `is_tight`, see [`UnmeasuredSlots::is_tight`].
    fn unmeasured(&self, owner: &Member, slots: &Slots, is_tight: bool) -> Option<UnmeasuredSlots> {
        let slots: Slots = slots.iter().filter(|slot| !self.slot_sizes.contains_key(slot)).collect();
        if slots.count() == 0 {
            return None;
        }
        Some(UnmeasuredSlots { group: self.name.clone(), owner: owner.name.clone(), slots, is_tight })
    }

    /// The bytes that a primary can free by evicting its own keys.
    fn evictable_bytes(&self, primary: &Member) -> u64 {
        let keys = self.size_of(primary, &primary.own_slots());
        let now = primary.data.dataset_size;
        // Slots are measured once in a run, and a lower `maxmemory` may have evicted keys since. Those without a TTL stay.
        let bytes_with_ttl = keys.bytes_with_ttl.min(now.saturating_sub(keys.bytes - keys.bytes_with_ttl));
        primary.evictable.share_of(DataSize { bytes: now, bytes_with_ttl })
    }

    /// The open slots, grouped by how far their move has got.
    fn open_slots(&self) -> BTreeMap<OpenState, BTreeSet<u16>> {
        // By slot, the primaries that have it open, and those that they name as its target.
        let mut involved: BTreeMap<u16, BTreeSet<&str>> = BTreeMap::new();
        for member in self.running().filter(|member| member.is_primary()) {
            for open in member.cluster.iter().flat_map(|state| &state.open_slots) {
                let names = involved.entry(open.slot).or_default();
                names.insert(&member.name);
                // The target may have failed over since, and on Redis its successor has the keys without knowing why.
                if open.is_migrating
                    && let Some(peer) = open.peer.as_ref().and_then(|peer| self.member(peer))
                {
                    names.insert(peer.primary().unwrap_or(&peer.name));
                }
            }
        }

        let mut found: BTreeMap<OpenState, BTreeSet<u16>> = BTreeMap::new();
        for (slot, names) in involved {
            if let Some(state) = self.open_state(slot, &names) {
                found.entry(state).or_default().insert(slot);
            }
        }
        found
    }

    /// `involved` are the names of the nodes that take part in the slot's move. `None` if the slot needs no step of its own.
    fn open_state(&self, slot: u16, involved: &BTreeSet<&str>) -> Option<OpenState> {
        let owner = self.running().find(|member| member.has_slot(slot)).map(|owner| owner.name.as_str());
        let mut others: Vec<&Member> = involved
            .iter()
            .filter(|name| Some(**name) != owner)
            .filter_map(|name| self.member(name))
            .collect();
        // A node that migrates a slot which it does not own has given it away already.
        if let Some(former_owner) = others.iter().find(|member| member.is_migrating_slot(slot)) {
            return Some(OpenState::Ended { node: former_owner.name.clone() });
        }

        others.retain(|member| member.is_running());
        match (owner, &others[..]) {
            (Some(owner), []) => Some(OpenState::Ended { node: owner.to_owned() }),
            (Some(owner), [target, ..]) => {
                Some(OpenState::Moving { from: owner.to_owned(), to: target.name.clone() })
            }
            (None, [first, second, ..]) => {
                Some(OpenState::Unowned([first.name.clone(), second.name.clone()]))
            }
            // The slot gets an owner like any other slot without one, which also closes it.
            (None, _) => None,
        }
    }
}

/// How far the move of an open slot has got.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum OpenState {
    /// Its owner has all keys. Only this node still has it open.
    Ended { node: String },
    /// Both nodes may have keys.
    Moving { from: String, to: String },
    /// An interrupted [`Operation::ReturnSlots`]: both nodes import it, and may have keys.
    Unowned([String; 2]),
}

impl Planner<'_> {
    /// Cancels atomic slot migrations, which the servers continue when the run that started them is killed. Such a
    /// migration could end in the middle of any later step, and leave slots on a node that this plan removes.
    pub(crate) fn cancel_atomic_migrations(&mut self) {
        let migrating =
            self.names(|member| member.cluster.as_ref().is_some_and(|state| state.is_migrating_atomically));
        self.add(migrating, Operation::CancelSlotMigration);
    }

    /// Finishes or undoes interrupted slot moves. This comes before all other moves, because commands with several keys
    /// fail in open slots.
    pub(crate) fn close_open_slots(&mut self) -> Result<(), Unpredictable> {
        // A frozen primary that wakes up after its failover still claims its slots. If it counted as their owner, the
        // move of its successor would seem to be over, and closing the slot would hide the keys that are on the target.
        // So wait until each open slot has one owner.
        let open = self.group().open_slots();
        for &slot in open.values().flatten() {
            let owners = self.names(|member| member.is_running() && member.has_slot(slot));
            if owners.len() > 1 {
                return self.wait(owners, &[Condition::Agreed]);
            }
        }

        for (state, slots) in open {
            let slots: Slots = slots.into_iter().collect();
            match state {
                OpenState::Ended { node } => _ = self.add([node], Operation::CloseSlots(slots)),
                // Clients notice nothing if the move is finished, even if a later step has to undo it.
                OpenState::Moving { from, to }
                    if self.fits(&from, &to, &slots) || self.wants_slots(&to, &slots) =>
                {
                    self.add_move(&from, &to, &slots, &[Condition::Agreed]);
                }
                OpenState::Moving { from, to } => self.return_slots(&to, &from, slots),
                OpenState::Unowned([first, second]) => {
                    // The keys go to the node with more room.
                    let room = |name: &str| self.group().member(name).map(|member| member.room(member));
                    if room(&first) < room(&second) {
                        self.return_slots(&first, &second, slots);
                    } else {
                        self.return_slots(&second, &first, slots);
                    }
                }
            }
        }
        Ok(())
    }

    /// Undoes an unfinished move: the keys that have reached `from` go back to `to`.
    fn return_slots(&mut self, from: &str, to: &str, slots: Slots) {
        let reason = format!(
            "{from} has too little memory to finish importing these slots. Clients get errors for the keys in these \
             slots until the keys are moved back"
        );
        self.add([to], Operation::ReturnSlots { from: from.to_owned(), slots })
            .requires(&[Condition::AllRespond])
            .until(&[Condition::Agreed])
            .risks([Warning::new(Risk::Downtime, reason)]);
    }

    pub(crate) fn move_slots(&mut self, from: &str, to: &str, slots: &Slots) {
        self.add_move(from, to, slots, self.group().health());
    }

    fn fits(&self, from: &str, to: &str, slots: &Slots) -> bool {
        let members = self.group().member(from).zip(self.group().member(to));
        members
            .is_none_or(|(source, target)| self.group().size_of(source, slots).bytes <= target.room(source))
    }

    /// Adds a move of slots. Keys that only fit after evictions are a risk. If they do not fit even
    /// then, the plan is blocked.
    fn add_move(&mut self, from: &str, to: &str, slots: &Slots, requires: &[Condition]) {
        let Some((source, target)) = self.group().member(from).zip(self.group().member(to)) else { return };
        let keys = self.group().size_of(source, slots);
        let size = keys.bytes;
        let room = target.room(source);
        let mut risks = Vec::new();
        if *self.goal == Goal::Everything {
            // The clients of a server that leaves follow its slots.
            risks.extend(source.work.handover_risks.get(to).cloned().unwrap_or_default());
        }
        // Pausing only writes came in the same version as `FAILOVER`. See `stalls.rs` in `apply`.
        if !source.has_failover_command && source.data.has_keys {
            let reason = "Redis 6.0 cannot pause writes, so if the target stalls during the move, a key that a client \
                          deletes can come back. To avoid that, upgrade first";
            risks.push(Warning::new(Risk::DataLoss, reason));
        }
        if source.has_time_series && source.data.has_keys {
            risks.push(Warning::new(Risk::DataLoss, Harm::LostCompactionRules.hazard().warning));
        }
        let unevictable = size - target.evictable.share_of(keys);
        if unevictable > target.room_after_evicting(self.group().evictable_bytes(target), source) {
            // The plan goes on, so that it names every target that is too small.
            self.block(to, Blocker::NoRoom { size, room });
        } else if size > room {
            let reason = format!(
                "about {} of keys move to {to}, but its `maxmemory` leaves room for {}",
                report::size(size),
                report::size(room)
            );
            risks.push(Warning::new(Risk::Eviction, reason));
        }
        self.add([to], Operation::MoveSlots { from: from.to_owned(), slots: slots.clone() })
            .requires(requires)
            .until(&[Condition::Agreed])
            .risks(risks)
            .transfer = Some(Transfer::Slots { bytes: size });
    }
}
