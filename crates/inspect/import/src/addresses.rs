//! Finds the addresses of hosts in the state that sentinels save in sentinel.conf.
//!
//! A configuration file rarely has the address of its own host. But each sentinel.conf has the ID of its sentinel, and
//! lists the other sentinels with their IDs and addresses.

use std::collections::BTreeSet;

use cachewright_servers::names::{KNOWN_REPLICA, KNOWN_SENTINEL, KNOWN_SLAVE, MYID};

use crate::to_spec::ImportedInstance;

/// Gives an address to each sentinel that other sentinels list, and to the servers whose files are in its directory.
pub(super) fn add_from_sentinels(instances: &mut [ImportedInstance<'_>]) {
    for sentinel in 0..instances.len() {
        let Some(address) = address_of_sentinel(&instances[sentinel], instances) else { continue };
        for index in servers_beside(&instances[sentinel], &address, instances).into_iter().chain([sentinel]) {
            instances[index].address.get_or_insert_with(|| address.clone());
        }
    }
}

/// The address that the other sentinels list for this sentinel's ID. `None` if they list no address, or several.
fn address_of_sentinel(sentinel: &ImportedInstance<'_>, all: &[ImportedInstance<'_>]) -> Option<String> {
    let id = own_id(sentinel)?;
    // A container gets a new address, and copies of one file have the same ID.
    if sentinel.server.is_named_container()
        || all.iter().filter(|other| own_id(other) == Some(id)).count() > 1
    {
        return None;
    }
    let mut hosts = BTreeSet::new();
    for (_, args) in all.iter().flat_map(|other| other.server.sentinel_lines(KNOWN_SENTINEL)) {
        // `sentinel known-sentinel MASTER-NAME HOST PORT ID`
        if let [_, host, _, known_id] = args
            && known_id.value == id
        {
            hosts.insert(host.to_string_lossy().into_owned());
        }
    }
    if hosts.len() == 1 { hosts.pop_first() } else { None }
}

fn own_id<'i>(sentinel: &'i ImportedInstance<'_>) -> Option<&'i [u8]> {
    let (_, args) = sentinel.server.sentinel_lines(MYID).last()?;
    Some(&args.first()?.value)
}

/// The indexes of the replicas that run on the sentinel's own host, which has `address`.
///
/// If the sentinel lists a replica at that address, and exactly one file in the sentinel's directory has the replica's
/// port, that file belongs to the replica.
fn servers_beside(
    sentinel: &ImportedInstance<'_>,
    address: &str,
    all: &[ImportedInstance<'_>],
) -> Vec<usize> {
    let dir = sentinel.server.path().parent();
    let mut found = Vec::new();
    for (_, args) in
        [KNOWN_REPLICA, KNOWN_SLAVE].into_iter().flat_map(|name| sentinel.server.sentinel_lines(name))
    {
        // `sentinel known-replica MASTER-NAME HOST PORT`
        let [_, host, port] = args else { continue };
        let Ok(port) = port.to_string_lossy().parse() else { continue };
        let mut candidates = Vec::new();
        for (index, instance) in all.iter().enumerate() {
            if instance.server.path().parent() == dir && instance.endpoint.has_port(port) {
                candidates.push(index);
            }
        }
        if host.to_string_lossy() == address && candidates.len() == 1 {
            found.extend(candidates);
        }
    }
    found
}
