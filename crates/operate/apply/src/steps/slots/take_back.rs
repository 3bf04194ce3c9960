//! Moves the keys of open slots back to their owner, when the target has no room to finish the move.
//!
//! No version can reverse a move. The owner redirects `RESTORE` for a key that it lacks, and it deletes its keys if the target
//! claims the slot. So the owner disowns the slots and imports them, while the target keeps importing too. Each then sends
//! clients to the other, so that no client sees half of the keys. `tests/servers/apply/slots.rs` tries this on each version.

use ::redis::Value;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::Slots;
use cachewright_plan::Group;

use super::by_keys::MAX_KEYS;
use super::key_move::{connect_for_keys, set_slots};
use super::keys::{databases, list_keys};
use super::sizes::imported_bytes;
use super::slot_move::{evictable_on, room};
use super::stalls::delete_imported;
use crate::fleet::Fleet;
use crate::fleet::command::words;
use crate::fleet::error::StepError;
use crate::steps::gossip::hasten_gossip;

/// A small number, because this rare step does not send large keys separately.
const KEYS_PER_MIGRATE: usize = 50;

/// Moves the keys of open slots from `from`, which was importing them, back to their owner `to`. So the *source*
/// in here is the target of the original move.
pub(crate) fn return_slots(
    fleet: &Fleet<'_>,
    group: &Group,
    from: &str,
    to: &str,
    slots: &Slots,
) -> Result<(), StepError> {
    // One connection to each side is enough.
    let mut key_move = connect_for_keys(fleet, group, [from, to], 1)?;
    set_slots(&mut key_move.source, slots, &["IMPORTING", &key_move.target_id])?;
    // Before the owner gives up the slots: if it refused their keys later, no node would serve them.
    let bytes = imported_bytes(key_move.source.client(), slots)?;
    if bytes > room(&key_move.target.client().info()?, evictable_on(fleet, group, to)) {
        return Err(StepError::NoRoom(to.to_owned()));
    }
    key_move.renew()?;
    // Make the owner disown the slots and import them: it drops each slot, assigns it to the other server, clears
    // its `MIGRATING` state, and sets `IMPORTING`.
    let owned = key_move.target.client().cluster_nodes()?.myself().slots.intersection(slots);
    let mut commands = Vec::new();
    for slot in owned.iter().map(|slot| slot.to_string()) {
        commands.push(words(&["CLUSTER", "DELSLOTS", &slot]));
        for state in [&["NODE", &key_move.source_id][..], &["STABLE"], &["IMPORTING", &key_move.source_id]] {
            commands.push(words(&[&["CLUSTER", "SETSLOT", &slot], state].concat()));
        }
    }
    // In one pipeline, because a slot without an owner takes the whole node down.
    key_move.target.client().pipeline(commands)?;

    // Move the keys back. The source is blocked during a `MIGRATE`, which must end before it is marked as failed.
    let timeout = key_move.failure_timeout * 3 / 4;
    for database in databases(key_move.source.client())? {
        key_move.source.client().command(&["SELECT", &database])?;
        key_move.target.client().command(&["SELECT", &database])?;
        for slot in slots.iter() {
            loop {
                let names = list_keys(key_move.source.client(), [(slot, MAX_KEYS)])?.concat();
                if names.is_empty() {
                    break;
                }
                // If both servers have a key, clients have been using the owner's, so drop the other copy.
                let copies = existing_keys(key_move.target.client(), &names)?;
                delete_imported(key_move.source.client(), &copies)?;
                for names in names.chunks(KEYS_PER_MIGRATE) {
                    key_move.renew()?;
                    let command = key_move.migrate_command(&database, names, timeout);
                    key_move.source.client().command(&command)?;
                }
            }
        }
    }

    // Give the slots back to the owner, and close them on both sides.
    key_move.renew()?;
    set_slots(&mut key_move.target, slots, &["NODE", &key_move.target_id])?;
    set_slots(&mut key_move.source, slots, &["STABLE"])?;
    hasten_gossip(fleet, &group.name, to)
}

/// The keys among `names` that exist on a server which is importing their slot.
fn existing_keys<'k>(node: &mut RedisClient, names: &'k [Vec<u8>]) -> Result<Vec<&'k Vec<u8>>, ClientError> {
    let commands = names.iter().flat_map(|name| [words(&["ASKING"]), vec![b"EXISTS".to_vec(), name.clone()]]);
    // Every other reply is that of `ASKING`.
    let replies = node.pipeline(commands)?.into_iter().skip(1).step_by(2);
    Ok(names.iter().zip(replies).filter(|(_, reply)| *reply == Value::Int(1)).map(|(name, _)| name).collect())
}
