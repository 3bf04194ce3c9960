//! Whether the servers would replace a dead primary. After each edit, the judge asks them. At the end of a walk, it kills a
//! primary to see whether their answer was true.

use std::collections::BTreeMap;
use std::time::Duration;

use cachewright_test_servers::wait::{self, try_until};
use redis::{FromRedisValue, InfoDict};

use super::fleet::{Fleet, LOG_IN};
use crate::support::writer::Access;

/// The rules of `check` that warn of a set that does not fail over.
pub(super) const WARNINGS: [&str; 6] = [
    "endless-failover",
    "few-sentinels",
    "no-promotable-replica",
    "no-replica",
    "peers-lack-permissions",
    "too-few-shards",
];
/// An edit may have removed the short timeouts of the first spec, and an election may have to be repeated.
const TIMEOUT: Duration = Duration::from_mins(3);

pub(super) fn query<T: FromRedisValue>(access: &Access, address: &str, words: &[&str]) -> Option<T> {
    redis::Cmd::new().arg(words).query(&mut access.connect(address, LOG_IN).ok()?).ok()
}

/// Whether all sentinels, or all nodes of a cluster, report that a replica could take over. `false` for other
/// topologies.
pub(super) fn is_possible(fleet: &Fleet) -> bool {
    if let Some(access) = fleet.sentinel_access() {
        let name = fleet.draft.master_name();
        return fleet.sentinels.iter().all(|address| sentinel_is_ready(&access, address, name));
    }
    let access = fleet.admin_access();
    fleet.draft.is_cluster() && fleet.servers.values().all(|address| cluster_node_is_ready(&access, address))
}

/// The conditions are those of `sentinelSelectSlave` in sentinel.c.
fn sentinel_is_ready(access: &Access, address: &str, name: &str) -> bool {
    let replicas: Vec<BTreeMap<String, String>> =
        query(access, address, &["SENTINEL", "SLAVES", name]).unwrap_or_default();
    // With `replica-announced no`, a sentinel counts a replica and can promote it, but does not list it.
    let primary: Option<BTreeMap<String, String>> = query(access, address, &["SENTINEL", "MASTER", name]);
    let has_unlisted = primary.is_some_and(|primary| primary["num-slaves"] != replicas.len().to_string());
    let has_quorum = query::<String>(access, address, &["SENTINEL", "CKQUORUM", name]).is_some();
    has_quorum && (has_unlisted || replicas.iter().any(can_be_promoted))
}

/// `replica` is an entry of `SENTINEL SLAVES`.
fn can_be_promoted(replica: &BTreeMap<String, String>) -> bool {
    replica["flags"] == "slave" && replica["slave-priority"] != "0" && replica["master-link-status"] == "ok"
}

/// Whether this node knows at least three primaries, each with a replica that could take over.
fn cluster_node_is_ready(access: &Access, address: &str) -> bool {
    // The columns of `CLUSTER NODES`.
    const ID: usize = 0;
    const FLAGS: usize = 2;
    const PRIMARY: usize = 3;
    const FIRST_SLOT: usize = 8;

    let Some(reply) = query::<String>(access, address, &["CLUSTER", "NODES"]) else { return false };
    let nodes: Vec<Vec<&str>> = reply.lines().map(|line| line.split(' ').collect()).collect();
    let primaries: Vec<&str> =
        nodes.iter().filter(|node| node.len() > FIRST_SLOT).map(|node| node[ID]).collect();
    // The flags `fail` and `nofailover` rule a replica out.
    let has_candidate =
        |id: &&str| nodes.iter().any(|node| node[PRIMARY] == *id && !node[FLAGS].contains("fail"));
    primaries.len() >= 3 && primaries.iter().all(has_candidate)
}

/// The address of a replica that does not reach the offset that its primary has now. Its link may look healthy.
pub(super) fn stuck_replica(fleet: &Fleet) -> Option<String> {
    if fleet.draft.is_memcached() {
        return None;
    }
    let access = fleet.admin_access();
    let position = |address: &str| {
        let info: InfoDict = query(&access, address, &["INFO", "replication"])?;
        Some((info.get::<String>("master_replid")?, info.get::<u64>("master_repl_offset")?))
    };
    let positions: Vec<_> = fleet.servers.values().filter_map(|address| position(address)).collect();
    let is_behind = |address: &str| {
        position(address).is_some_and(|(own_id, own_offset)| {
            positions.iter().any(|(id, offset)| *id == own_id && *offset > own_offset)
        })
    };
    let mut addresses = fleet.servers.values();
    addresses
        .find(|address| try_until(wait::TIMEOUT, || (!is_behind(address)).then_some(())).is_none())
        .cloned()
}

/// The process ID of each server that answers and is a primary, by its address.
fn primaries<'f>(fleet: &'f Fleet, access: &Access) -> BTreeMap<&'f String, i32> {
    fleet
        .servers
        .values()
        .filter_map(|address| Some((address, query::<InfoDict>(access, address, &["INFO"])?)))
        .filter(|(_, info)| info.get::<String>("role").as_deref() == Some("master"))
        .map(|(address, info)| (address, info.get("process_id").unwrap()))
        .collect()
}

/// Kills a primary, and returns whether a replica takes its place.
pub(super) fn happens(fleet: &Fleet) -> bool {
    let access = fleet.admin_access();
    let before = primaries(fleet, &access);
    // An edit may have taken the admin's permissions, so that no primary is found.
    let Some((address, pid)) = before.first_key_value() else { return true };
    fleet.kill(address, *pid);
    try_until(TIMEOUT, || primaries(fleet, &access).into_keys().find(|address| !before.contains_key(address)))
        .is_some()
}
