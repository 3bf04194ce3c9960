//! Finds the addresses of hosts in what their sentinels have learned. No file has the address of its own host, but each
//! sentinel has its ID, and lists the others with their IDs and addresses.

use std::collections::BTreeSet;

use cachewright_servers::names::{KNOWN_REPLICA, KNOWN_SENTINEL, KNOWN_SLAVE, MYID};

use crate::to_spec::ImportedInstance;

/// Gives an address to each sentinel that others know, and to the servers whose files are in its directory.
pub(super) fn add_from_sentinels(instances: &mut [ImportedInstance<'_>]) {
    for sentinel in 0..instances.len() {
        let Some(address) = address_of_sentinel(&instances[sentinel], instances) else { continue };
        for index in servers_beside(&instances[sentinel], &address, instances).into_iter().chain([sentinel]) {
            instances[index].address.get_or_insert_with(|| address.clone());
        }
    }
}

/// `None` unless all who know its ID agree.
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

/// For each replica that the sentinel knows at its own address, the only file in its directory with that port.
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
        let [_, host, port] = args else { continue };
        let Ok(port) = port.to_string_lossy().parse() else { continue };
        let is_candidate =
            |index: &usize| all[*index].server.path().parent() == dir && all[*index].endpoint.has_port(port);
        let candidates: Vec<usize> = (0..all.len()).filter(is_candidate).collect();
        if host.to_string_lossy() == address && candidates.len() == 1 {
            found.extend(candidates);
        }
    }
    found
}
