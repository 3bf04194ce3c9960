//! Whether the servers would replace a dead primary. After each edit, the judge asks them. At the end of a walk, it kills a
//! primary to see whether their answer was true.

use std::collections::BTreeMap;
use std::time::Duration;

use cachewright_test_servers::wait::try_until;
use redis::{FromRedisValue, InfoDict};
use rustix::process::{Pid, Signal, kill_process};

use super::fleet::Fleet;
use crate::support::writer::Access;

/// The rules of `check` that warn of a set that does not fail over.
pub(super) const WARNINGS: [&str; 7] = [
    "endless-failover",
    "few-sentinels",
    "no-promotable-replica",
    "no-replica",
    "peers-lack-rights",
    "shard-without-replica",
    "too-few-masters",
];
/// An edit may have removed the short timeouts of the first spec, and an election may have to be repeated.
const TIMEOUT: Duration = Duration::from_mins(3);

fn query<T: FromRedisValue>(access: &Access, address: &str, words: &[&str]) -> Option<T> {
    redis::Cmd::new().arg(words).query(&mut access.connect(address, true).ok()?).ok()
}

pub(super) fn is_possible(fleet: &Fleet) -> bool {
    if let Some(access) = fleet.sentinel_access() {
        let name = fleet.draft.master_name();
        return fleet.sentinels.iter().all(|address| sentinel_is_ready(&access, address, name));
    }
    let access = fleet.admin_access();
    let is_ready = |address: &String| {
        query::<String>(&access, address, &["CLUSTER", "NODES"]).is_some_and(|nodes| cluster_is_ready(&nodes))
    };
    fleet.draft.is_cluster() && fleet.servers.values().all(is_ready)
}

/// The conditions are those of `sentinelSelectSlave` in sentinel.c.
fn sentinel_is_ready(access: &Access, address: &str, name: &str) -> bool {
    let replicas: Option<Vec<BTreeMap<String, String>>> =
        query(access, address, &["SENTINEL", "SLAVES", name]);
    let is_candidate = |replica: &BTreeMap<String, String>| {
        replica["flags"] == "slave"
            && replica["slave-priority"] != "0"
            && replica["master-link-status"] == "ok"
    };
    let replicas = replicas.unwrap_or_default();
    // With `replica-announced no`, a sentinel counts a replica and can promote it, but does not list it.
    let primary: Option<BTreeMap<String, String>> = query(access, address, &["SENTINEL", "MASTER", name]);
    let has_unlisted = primary.is_some_and(|primary| primary["num-slaves"] != replicas.len().to_string());
    query::<String>(access, address, &["SENTINEL", "CKQUORUM", name]).is_some()
        && (has_unlisted || replicas.iter().any(is_candidate))
}

/// `nodes` is the reply to `CLUSTER NODES`: ID, address, flags, primary, three numbers, link and slots.
fn cluster_is_ready(nodes: &str) -> bool {
    let nodes: Vec<Vec<&str>> = nodes.lines().map(|line| line.split(' ').collect()).collect();
    let primaries: Vec<&str> = nodes.iter().filter(|node| node.len() > 8).map(|node| node[0]).collect();
    // The flags `fail` and `nofailover` rule a replica out.
    let has_candidate = |id: &&str| nodes.iter().any(|node| node[3] == *id && !node[2].contains("fail"));
    primaries.len() >= 3 && primaries.iter().all(has_candidate)
}

/// Kills a primary, and returns whether a replica takes its place.
pub(super) fn happens(fleet: &Fleet) -> bool {
    let access = fleet.admin_access();
    let primaries = || -> Vec<i32> {
        let infos =
            fleet.servers.values().filter_map(|address| query::<InfoDict>(&access, address, &["INFO"]));
        let primaries = infos.filter(|info| info.get::<String>("role").as_deref() == Some("master"));
        primaries.map(|info| info.get("process_id").unwrap()).collect()
    };
    let before = primaries();
    // An edit may have taken the admin's rights.
    let Some(victim) = before.first() else { return true };
    kill_process(Pid::from_raw(*victim).unwrap(), Signal::KILL).unwrap();
    try_until(TIMEOUT, || primaries().into_iter().find(|pid| !before.contains(pid))).is_some()
}
