//! The connections to both sides of a move with `MIGRATE`, and the commands for them.

use std::time::Duration;

use cachewright_live::ClientError;
use cachewright_model::Slots;
use cachewright_model::users::DEFAULT_USER;
use cachewright_plan::Group;
use cachewright_servers::catalog::Version;

use crate::fleet::Fleet;
use crate::fleet::addresses::{cluster_address, node_id};
use crate::fleet::command::{Words, words};
use crate::fleet::error::StepError;
use crate::fleet::fence::Leased;
use crate::fleet::parallel::in_parallel;

/// From 8.0, Valkey runs one `CLUSTER SETSLOT` per connection at a time: it waits for its replicas, and saves `nodes.conf`.
/// Redis runs a whole pipeline at once.
const VALKEY_CONNECTIONS: usize = 16;

/// The connections and the facts for moving keys from one primary to another.
pub(super) struct KeyMove {
    pub(super) source: Leased,
    pub(super) target: Leased,
    pub(super) source_id: String,
    pub(super) target_id: String,
    /// The IP address and the port of the target.
    address: Vec<String>,
    /// `AUTH2 user password`, or empty.
    login: Words,
    /// `cluster-node-timeout`.
    pub(super) failure_timeout: Duration,
    /// Whether the source has `CLIENT PAUSE WRITE`, which came with 6.2.
    pub(super) can_pause: bool,
    /// Whether the replicas of the source know its open slots.
    pub(super) replicates_open_slots: bool,
}

/// Sends `CLUSTER SETSLOT SLOT STATE...` for each slot, spread over all connections of `node`.
pub(super) fn set_slots(node: &mut Leased, slots: &Slots, state: &[&str]) -> Result<(), ClientError> {
    let slots: Vec<String> = slots.iter().map(|slot| slot.to_string()).collect();
    let shares = slots.chunks(slots.len().div_ceil(node.clients.len()).max(1));
    let jobs: Vec<_> = node.clients.iter_mut().zip(shares).collect();
    let results = in_parallel(jobs, VALKEY_CONNECTIONS, |(client, slots)| {
        client.pipeline(slots.iter().map(|slot| [&["CLUSTER", "SETSLOT", slot], state].concat())).map(drop)
    });
    results.into_iter().collect()
}

impl KeyMove {
    pub(super) fn renew(&mut self) -> Result<(), ClientError> {
        self.target.renew()?;
        self.source.renew()
    }

    /// Builds a `MIGRATE`. It has `REPLACE`, because an earlier run may have left a copy on the target. `timeout`
    /// applies to each read and write.
    pub(super) fn migrate_command(&self, database: &str, keys: &[Vec<u8>], timeout: Duration) -> Words {
        let timeout = timeout.as_millis().to_string();
        let options =
            words(&["MIGRATE", &self.address[0], &self.address[1], "", database, &timeout, "REPLACE"]);
        [options, self.login.clone(), words(&["KEYS"]), keys.to_vec()].concat()
    }
}

/// Connects to both primaries. `slot_count` is how many slots are going to move, which limits the useful number
/// of connections.
pub(super) fn connect_for_keys(
    fleet: &Fleet<'_>,
    group: &Group,
    [from, to]: [&str; 2],
    slot_count: usize,
) -> Result<KeyMove, StepError> {
    let server = fleet.observed(&group.name, from).and_then(|source| source.server());
    let identity = &server.ok_or_else(|| StepError::NotConnected(from.to_owned()))?.identity;
    let replicates_open_slots = identity.replicates_open_slots();
    // Only the versions that replicate open slots gain from several connections: see `VALKEY_CONNECTIONS`.
    let connections = if replicates_open_slots { slot_count.clamp(1, VALKEY_CONNECTIONS) } else { 1 };
    let [source, target] = fleet.lease(group, [from, to], connections)?;
    let login = match &fleet.options(&group.name, to)?.login {
        Some(login) => {
            let user = login.user.as_deref().unwrap_or(DEFAULT_USER);
            [words(&["AUTH2", user]), vec![login.password.0.clone()]].concat()
        }
        None => Vec::new(),
    };
    Ok(KeyMove {
        // Without a lease, `CLIENT` may be disabled.
        can_pause: identity.version >= Version::new(6, 2, 0) && source.has_lease(),
        source,
        target,
        source_id: node_id(group, from)?.to_owned(),
        target_id: node_id(group, to)?.to_owned(),
        address: cluster_address(fleet, group, to)?,
        login,
        failure_timeout: fleet.failure_timeout(group),
        replicates_open_slots,
    })
}
