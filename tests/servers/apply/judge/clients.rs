//! The clients that run while one edit is applied, and the harm that they notice, such as lost writes or refused
//! logins.
//!
//! A *risk* is a warning in the plan, such as `data-loss`. Each `Harm` must have been announced by one: see
//! `Harm::risks`. A `Draft` is one version of the spec, and the `Fleet` is the servers that run it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;

use super::draft::Draft;
use super::fleet::{Fleet, LOG_IN};
use crate::support::writer::memcached::{self, Items};
use crate::support::writer::{Access, Ballast, Damage, Listener, Load, Route, Symptom, Write, Writer};

const BLOB_BYTES: usize = 100_000;
/// A tenant is a set of keys with one hash tag. A large one has 15 MB, so two do not fit into the 32 MB of the first
/// spec.
const LARGE_TENANT_BLOBS: usize = 150;

/// How much memory the clients use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub(super) enum Fill {
    #[default]
    Light,
    /// Before a shard is removed, each shard gets a large tenant in one slot.
    Crowded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    Data(Damage),
    /// Keys are missing that the servers were allowed to evict.
    Evictable,
    Client(Symptom),
    /// A client needs no password any more.
    Exposure,
    /// A memcached has lost its items.
    ColdCache,
    /// A memcached has an item that was deleted or overwritten.
    WrongItem,
}

impl Harm {
    /// The risks that excuse this harm. The plan must name at least one of them.
    pub(super) fn risks(self) -> &'static [&'static str] {
        match self {
            Harm::WrongItem => &[],
            Harm::Data(_) | Harm::Client(Symptom::LostReply) => &["data-loss"],
            Harm::Evictable | Harm::ColdCache => &["data-loss", "eviction"],
            Harm::Client(Symptom::Denied | Symptom::LeftBehind(_)) => &["lockout"],
            Harm::Client(Symptom::OutOfMemory) => &["eviction"],
            Harm::Client(Symptom::Outage) => &["downtime"],
            // The servers that the client knows may be those that leave.
            Harm::Client(Symptom::Stuck) => &["downtime", "lockout", "removal"],
            Harm::Exposure => &["exposure"],
        }
    }
}

/// What the clients have noticed during one edit.
#[derive(Default)]
pub(super) struct Experience {
    /// Each harm, with an example for the report.
    pub(super) harms: BTreeMap<Harm, String>,
    /// Whether a write had to be sent again, which is no harm by itself.
    pub(super) had_errors: bool,
}

#[expect(clippy::large_enum_variant, reason = "a walk has one at a time")]
pub(super) enum Clients {
    Redis { writer: Writer, route: Route, access: Access },
    Memcached { addresses: Vec<String> },
}

impl Clients {
    /// Starts the clients, and returns once they have written all their keys. `None` if they cannot, even before the
    /// edit to `new`.
    pub(super) fn start(fleet: &Fleet, new: &Draft, fill: Fill) -> Option<Self> {
        if fleet.draft.is_memcached() {
            let addresses: Vec<String> = fleet.servers.values().cloned().collect();
            addresses.iter().try_for_each(|address| memcached::store(address)).ok()?;
            return Some(Clients::Memcached { addresses });
        }
        let route = fleet.route();
        let access = fleet.access("app");
        let writer = Writer::with_load(route.clone(), access.clone(), load(fleet, new, fill));
        // A full server evicts keys or refuses writes with any edit, or with none.
        if !writer.can_write() || !writer.symptoms().is_empty() || fleet.is_nearly_full() {
            return None;
        }
        Some(Clients::Redis { writer, route, access })
    }

    /// Reconnects after a run: first with the old addresses and passwords, and if that fails, with those of the new
    /// spec. Returns whether the clients can write.
    pub(super) fn recover(&mut self, fleet: &Fleet) -> bool {
        let Clients::Redis { writer, route, access } = self else { return true };
        writer.reconnect(route.clone(), access.clone());
        if writer.can_write() {
            return true;
        }
        writer.stop_listeners();
        writer.reconnect(fleet.route(), fleet.access("app"));
        writer.can_write()
    }

    /// For clients that do not work, and so cannot check their data.
    pub(super) fn give_up(self) -> Experience {
        let Clients::Redis { writer, .. } = self else { return Experience::default() };
        let harms = writer.symptoms().into_iter().map(|(symptom, text)| (Harm::Client(symptom), text));
        Experience { harms: harms.collect(), had_errors: true }
    }

    /// Stops the clients, and compares what they wrote with what the servers have. `specs` are the old and the new
    /// spec.
    pub(super) fn check(self, fleet: &Fleet, specs: [&Draft; 2]) -> Experience {
        match self {
            Clients::Redis { writer, .. } => check_redis(writer, specs),
            Clients::Memcached { addresses } => check_memcached(addresses, fleet),
        }
    }
}

fn check_redis(writer: Writer, specs: [&Draft; 2]) -> Experience {
    let outcome = writer.check();
    let spec_texts = specs.map(Draft::text).concat();
    let mut lost_keys = BTreeMap::<Harm, Vec<&str>>::new();
    for write in &outcome.lost {
        let harm = if is_evictable(write, &spec_texts) { Harm::Evictable } else { Harm::Data(write.damage) };
        lost_keys.entry(harm).or_default().push(&write.key);
    }

    let mut harms = BTreeMap::new();
    for (harm, keys) in lost_keys {
        harms.insert(harm, format!("{} writes, the first to {}", keys.len(), keys[0]));
    }
    for (symptom, example) in outcome.symptoms {
        harms.insert(Harm::Client(symptom), example);
    }
    Experience { harms, had_errors: outcome.errors > 0 }
}

fn check_memcached(addresses: Vec<String>, fleet: &Fleet) -> Experience {
    let mut harms = BTreeMap::new();
    for address in addresses {
        // Storing the items again shows whether the server still takes writes.
        let items = memcached::check(&address).and_then(|items| memcached::store(&address).map(|()| items));
        let (harm, example) = match items {
            Ok(Items::Kept) => continue,
            Ok(Items::Missing) => (Harm::ColdCache, address),
            Ok(Items::Wrong) => (Harm::WrongItem, address),
            // Only a server that is no longer in the spec may be gone.
            Err(error) if fleet.servers.values().any(|kept| *kept == address) => {
                (Harm::Client(Symptom::Denied), format!("{address}: {error}"))
            }
            Err(error) => (Harm::Client(Symptom::Stuck), format!("{address}: {error}")),
        };
        harms.insert(harm, example);
    }
    Experience { had_errors: !harms.is_empty(), harms }
}

/// Whether a `maxmemory-policy` in the text of `specs` allows the servers to evict this write. Without this check, the
/// risk `eviction` would excuse any loss.
fn is_evictable(write: &Write, specs: &str) -> bool {
    let specs = specs.to_lowercase();
    let is_gone = !matches!(write.damage, Damage::Revived | Damage::Corrupt);
    let evicts_any_key = specs.contains("\"allkeys-");
    let evicts_keys_with_ttl = specs.contains("\"volatile-");
    is_gone && (evicts_any_key || (write.has_ttl && evicts_keys_with_ttl))
}

/// What the clients write. It only uses the databases that exist both before and after the edit to `new`.
fn load(fleet: &Fleet, new: &Draft, fill: Fill) -> Load {
    let draft = &fleet.draft;
    let mut load = Load { pause: Duration::from_millis(4), ..Load::default() };
    load.keys.truncate(100);
    // The late database is one that the client only starts to use later.
    if draft.databases().min(new.databases()) >= 4 {
        load.databases = vec![0, 1];
        load.late_database = Some(3);
    }
    load.listeners.push(Listener::BlockingRead);
    let (user, _) = draft.credentials("app");
    // A user with rules needs `&*` for channels.
    let may_subscribe =
        draft.cache()["users"][user]["rules"].as_str().is_none_or(|rules| rules.contains("&*"));
    if may_subscribe {
        load.listeners.push(Listener::Subscriber);
    }

    // Ballast is large keys. The slot of this one, 15495, is among those that a fourth shard gets.
    load.ballast.push(Ballast::Members { key: "{a}:huge".to_owned(), count: 20_000 });
    // A shard that leaves is a danger when the others are half full.
    let is_shrinking = new.cache()["shards"].as_u64() < draft.cache()["shards"].as_u64();
    let has_first_limit = draft.cache()["config"]["maxmemory"] == "32mb";
    let (tags, blobs) = if is_shrinking && has_first_limit && fill == Fill::Crowded {
        (tag_of_each_shard(fleet), LARGE_TENANT_BLOBS)
    } else {
        // One small tenant, with the hash tag `{0}`.
        (vec![0], 5)
    };
    for tag in tags {
        for index in 0..blobs {
            load.ballast.push(Ballast::Bytes { key: format!("{{{tag}}}:{index}"), count: BLOB_BYTES });
        }
    }
    load
}

/// For each shard, a number that hashes to one of its slots as a hash tag.
fn tag_of_each_shard(fleet: &Fleet) -> Vec<usize> {
    let access = fleet.access("app");
    fleet.servers.values().filter_map(|address| tag_served_by(&access, address)).collect()
}

/// `None` for a replica, which redirects all keys.
fn tag_served_by(access: &Access, address: &str) -> Option<usize> {
    let mut server = access.connect(address, LOG_IN).ok()?;
    (0..100).find(|tag| redis::cmd("EXISTS").arg(format!("{{{tag}}}")).exec(&mut server).is_ok())
}
