//! Whether a fleet would survive the loss of any one host, going by the roles that its servers report. A run must not
//! change that for the worse, unless its plan says so.

use std::collections::BTreeMap;

use redis::InfoDict;

use super::failover::query;
use super::fleet::Fleet;
use super::laws::Violation;

/// The words with which a plan says so.
const ANNOUNCEMENT: &str = "no longer fails over by itself if the host of";

pub(super) fn is_survived(fleet: &Fleet) -> bool {
    fatal_hosts(fleet).is_some_and(|hosts| hosts.is_empty())
}

/// Checks a fleet for which [`is_survived`] held before the commands in its transcript.
pub(super) fn check(fleet: &Fleet) -> Option<Violation> {
    let host = fatal_hosts(fleet)?.pop()?;
    let printed = fleet.transcript.split_whitespace().collect::<Vec<_>>().join(" ");
    (!printed.contains(ANNOUNCEMENT)).then_some(Violation::SinglePointOfFailure(host))
}

/// The hosts with a primary that would not be replaced. `None` without automatic failover, or if a server does not answer.
fn fatal_hosts(fleet: &Fleet) -> Option<Vec<String>> {
    let is_cluster = fleet.draft.is_cluster();
    let quorum = if is_cluster { 0 } else { quorum(fleet)? };
    let access = fleet.admin_access();
    // Each with its host and its replication ID, which a replica shares with its primary.
    let mut primaries = Vec::new();
    let mut successors = Vec::new();
    for address in fleet.servers.values() {
        let info: InfoDict = query(&access, address, &["INFO", "replication"])?;
        let server = (host_of(address), info.get::<String>("master_replid")?);
        if info.get::<String>("role")? == "master" {
            primaries.push(server);
        } else if is_cluster || info.get::<u64>("slave_priority")? > 0 {
            successors.push(server);
        }
    }
    let voters: Vec<&str> = if is_cluster {
        primaries.iter().map(|(host, _)| *host).collect()
    } else {
        fleet.sentinels.iter().map(|address| host_of(address)).collect()
    };
    let mut fatal = Vec::new();
    for (host, id) in primaries {
        let votes = voters.iter().filter(|voter| **voter != host).count();
        let has_successor =
            successors.iter().any(|(other_host, other_id)| *other_host != host && *other_id == id);
        if !has_successor || votes < quorum || 2 * votes <= voters.len() {
            fatal.push(host.to_owned());
        }
    }
    Some(fatal)
}

fn quorum(fleet: &Fleet) -> Option<usize> {
    let access = fleet.sentinel_access()?;
    let primary: BTreeMap<String, String> =
        query(&access, fleet.sentinels.first()?, &["SENTINEL", "MASTER", fleet.draft.master_name()])?;
    primary["quorum"].parse().ok()
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
