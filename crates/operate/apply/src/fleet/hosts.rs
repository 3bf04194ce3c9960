//! Opens and locks the hosts, and reads what it takes to connect to their servers: addresses, secrets and certificates.

use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;

use cachewright_model::AnyNode;

use super::Fleet;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::secrets::{self};
use crate::{Error, HostProblem};

/// Reads what each node has on its host and no step changes: its binary, its certificates and its secrets.
pub(crate) fn read_hosts(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    for index in 0..fleet.nodes.len() {
        let node = &mut fleet.nodes[index];
        let Some(host) = node.host.clone() else { continue };
        node.read_constants(&*host);
        let mut secrets = std::mem::take(&mut node.secrets);
        match secrets.read(node, &*host) {
            Ok(()) => node.secrets = secrets,
            Err(error) => return Err(fleet.host_error(&fleet.nodes[index], &error)),
        }
    }
    Ok(())
}

/// Chooses the value of each secret, and registers all known values for masking.
pub(crate) fn resolve_secrets(fleet: &mut Fleet<'_>) {
    for (index, text) in secrets::resolve(&mut fleet.nodes, fleet.access.secrets) {
        let node = &fleet.nodes[index];
        if node.is_selected {
            let problem = fleet.problem(node, text);
            fleet.secret_problems.push(problem);
        }
    }
    for node in &fleet.nodes {
        for secret in node.secrets.all() {
            fleet.known_secrets.add(secret);
        }
    }
}

/// Opens and locks the hosts. Every run does so in the order of their addresses, so that one of two concurrent
/// runs gets all locks.
pub(crate) fn open_hosts(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    let Some(connect) = fleet.connector else { return Ok(()) };
    let model = fleet.model;
    // A host without nodes may still run some that were removed from the spec.
    let has_whole_group = fleet.nodes.iter().any(|node| fleet.is_group_selected(&node.node.group_dir()));
    let mut hosts: Vec<_> = model.hosts.iter().collect();
    hosts.sort_by_key(|host| &host.address.value);
    hosts.dedup_by_key(|host| &host.address.value);
    let mut problems = Vec::new();
    for host in hosts {
        let name = &host.name.value;
        let address = &host.address.value;
        let is_here = |node: &AnyNode<'_>| model.host(node.host()).address.value == *address;
        let nodes: Vec<&mut DeclaredNode<'_>> =
            fleet.nodes.iter_mut().filter(|node| is_here(&node.node)).collect();
        if nodes.is_empty() && !has_whole_group {
            continue;
        }
        let is_required = nodes.iter().any(|node| node.is_selected);
        // A host that is only searched for old units is not worth a prompt of ssh.
        let may_prompt = !nodes.is_empty();
        let opened: Option<Arc<dyn Host>> = match connect(name, address, may_prompt, &fleet.known_secrets) {
            Ok(opened) => Some(opened.into()),
            Err(HostError::Locked(holder)) => return Err(Error::Locked(holder)),
            Err(error) => {
                // A host without selected nodes may be down. Its old units then stay where they are.
                if is_required {
                    problems.push(HostProblem { host: name.clone(), text: error.to_string() });
                }
                None
            }
        };
        for node in nodes {
            node.host.clone_from(&opened);
        }
        fleet.hosts.insert(address.clone(), opened);
    }
    if problems.is_empty() {
        Ok(())
    } else if fleet.nodes.iter().any(|node| node.is_selected && node.host.is_some()) {
        Err(Error::HostsDown(problems))
    } else {
        Err(Error::Unreachable(problems))
    }
}

/// Fills [`Fleet::addresses`], for pods from Kubernetes and otherwise by looking up the host names.
pub(crate) fn resolve_names(fleet: &mut Fleet<'_>) {
    let mut names = BTreeSet::new();
    for DeclaredNode { node, .. } in &fleet.nodes {
        let name = &fleet.model.host(node.host()).address.value;
        match fleet.access.kubectl_for(node).and_then(|kubectl| kubectl.pod(&node.id().0)) {
            Some(pod) => _ = fleet.addresses.insert(name.clone(), pod.ip.iter().cloned().collect()),
            None if name.parse::<IpAddr>().is_err() => _ = names.insert(name),
            None => {}
        }
    }
    for name in names {
        let found = look_up(fleet, name);
        fleet.addresses.insert(name.clone(), found);
    }
}

/// The IP addresses of a host name: as a host resolves it, or else as this machine does, or else from `--via`.
fn look_up(fleet: &Fleet<'_>, name: &str) -> Vec<String> {
    // Prefer to ask another host, because on Debian a host resolves its own name to 127.0.1.1.
    let open_hosts = fleet.hosts.iter().filter_map(|(address, host)| Some((address, host.as_ref()?)));
    if let Some((_, host)) = open_hosts.min_by_key(|(address, _)| *address == name) {
        let found = host.resolve(name);
        if !found.is_empty() {
            return found;
        }
    }

    let resolved_here = (name, 0).to_socket_addrs().into_iter().flatten();
    let mut found: Vec<String> = resolved_here.map(|address| address.ip().to_string()).collect();
    if !found.is_empty() {
        return found;
    }

    // Only a container's own network knows its name. A loopback address would be a tunnel.
    for (declared, via) in &fleet.access.address_overrides {
        if declared.rsplit_once(':').is_some_and(|(host, _)| host == name)
            && let Ok(address) = via.host.parse::<IpAddr>()
            && !address.is_loopback()
        {
            found.push(address.to_string());
        }
    }
    found
}
