//! Moves the keys of open slots back to their owner, when the target has no room to finish the move.
//!
//! No version can reverse a move. The owner redirects `RESTORE` for a key that it lacks, and it deletes its keys if the target
//! claims the slot. So the owner disowns the slots and imports them, while the target keeps importing too. Each then sends
//! clients to the other, so that no client sees half of the keys. `tests/servers/apply/slots.rs` tries this on each version.

use ::redis::Value;
use cachewright_model::Slots;
use cachewright_plan::Group;

use super::by_keys::{MAX_KEYS, set_slots};
use super::sizes::imported_bytes;
use super::stalls::delete_imported;
use super::{databases, list_keys, room};
use crate::execute::{StepError, words};
use crate::fleet::Fleet;

/// Few, because this rare step does not sort out the large ones.
const KEYS_PER_MIGRATE: usize = 50;

impl Fleet<'_> {
    pub(crate) fn return_slots(
        &self,
        group: &Group,
        from: &str,
        to: &str,
        slots: &Slots,
    ) -> Result<(), StepError> {
        let mut keys = self.connect_for_keys(group, [from, to], 1)?;
        set_slots(&mut keys.source, slots, &["IMPORTING", &keys.target_id])?;
        // Before the owner gives up the slots: if it refused their keys later, no node would serve them.
        let bytes = imported_bytes(keys.source.client(), slots)?;
        if bytes > room(&keys.target.client().info()?, self.evictable_on(group, to)) {
            return Err(StepError::NoRoom(to.to_owned()));
        }
        keys.renew()?;
        let owned = keys.target.client().cluster_nodes()?.myself().slots.intersection(slots);
        let mut commands = Vec::new();
        for slot in owned.iter().map(|slot| slot.to_string()) {
            commands.push(words(&["CLUSTER", "DELSLOTS", &slot]));
            for state in [&["NODE", &keys.source_id][..], &["STABLE"], &["IMPORTING", &keys.source_id]] {
                commands.push(words(&[&["CLUSTER", "SETSLOT", &slot], state].concat()));
            }
        }
        // In one pipeline, because a slot without an owner takes the whole node down.
        keys.target.client().pipeline(commands)?;

        let timeout = keys.failure_timeout * 3 / 4;
        for database in databases(keys.source.client())? {
            keys.source.client().command(&["SELECT", &database])?;
            keys.target.client().command(&["SELECT", &database])?;
            for slot in slots.iter() {
                loop {
                    let names = list_keys(keys.source.client(), [(slot, MAX_KEYS)])?.concat();
                    if names.is_empty() {
                        break;
                    }
                    // If both have a key, clients have been using that of the owner.
                    let exists =
                        |name: &Vec<u8>| [words(&["ASKING"]), vec![b"EXISTS".to_vec(), name.clone()]];
                    let replies = keys.target.client().pipeline(names.iter().flat_map(exists))?;
                    let found = names.iter().zip(replies.into_iter().skip(1).step_by(2));
                    let copies: Vec<_> =
                        found.filter(|(_, reply)| *reply == Value::Int(1)).map(|(name, _)| name).collect();
                    delete_imported(keys.source.client(), &copies)?;
                    for names in names.chunks(KEYS_PER_MIGRATE) {
                        keys.renew()?;
                        let command = keys.migrate_command(&database, names, timeout);
                        keys.source.client().command(&command)?;
                    }
                }
            }
        }
        keys.renew()?;
        set_slots(&mut keys.target, slots, &["NODE", &keys.target_id])?;
        set_slots(&mut keys.source, slots, &["STABLE"])?;
        self.hasten_gossip(&group.name, to)
    }
}
