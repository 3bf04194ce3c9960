//! The addresses and IDs by which servers know each other.

use std::net::IpAddr;

use cachewright_model::Listeners;
use cachewright_plan::Group;
use cachewright_render::meet_address;

use super::Fleet;
use super::error::StepError;

/// The host and port at which replicas and sentinels reach a server.
pub(crate) fn replication_address(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
) -> Result<(String, String), StepError> {
    let not_connected = || StepError::NotConnected(name.to_owned());
    let deployment = fleet.deployment(&group.name).ok_or_else(not_connected)?;
    if let Some(outside) = &deployment.replica_of
        && group.replica_of.as_deref() == Some(name)
    {
        return Ok((outside.host.clone(), outside.port.to_string()));
    }
    let server = fleet.observed(&group.name, name).ok_or_else(not_connected)?;
    let port = match server.node {
        // Until a move to TLS has switched the server, its peers use its old port.
        Some(node) => match server.listeners().and_then(Listeners::replication_port) {
            Some(port) if server.on_host.is_some() => port,
            _ => deployment.replication_port(node.node),
        },
        None => {
            let uses_tls = deployment.tls.is_some_and(|tls| tls.replication);
            server.port_for(uses_tls).ok_or_else(not_connected)?
        }
    };
    Ok((server.host.clone(), port.to_string()))
}

/// The [`replication_address`] of a group's current primary.
pub(crate) fn primary_address(fleet: &Fleet<'_>, group: &Group) -> Option<(String, String)> {
    let name = group.replica_of.as_ref().or_else(|| Some(&group.primary()?.name))?;
    replication_address(fleet, group, name).ok()
}

/// The IP address, port and bus port of a cluster node. `CLUSTER MEET` accepts no host name.
pub(crate) fn cluster_address(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
) -> Result<Vec<String>, StepError> {
    let server = fleet.observed(&group.name, name).ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
    let declared = server
        .node
        .zip(fleet.deployment(&group.name))
        .map(|(node, deployment)| meet_address(deployment, node.node));
    let announced = declared.as_ref().and_then(|declared| declared.address.as_ref());
    let ip = announced
        .into_iter()
        .chain(&server.endpoint.addresses)
        .chain(&server.endpoint.announced_hosts)
        .find(|host| host.parse::<IpAddr>().is_ok())
        .unwrap_or(&server.host);
    let (port, declared_bus_port) = match &declared {
        Some(declared) => (Some(declared.port), declared.bus_port),
        // It has left the spec. Prefer its TLS port.
        None => (server.port_for(true), None),
    };
    // After a move to TLS, the bus stays on its old port until the node restarts.
    let bus_port = server.cluster_nodes().and_then(|nodes| nodes.myself().bus_port).or(declared_bus_port);

    let mut address = vec![ip.clone()];
    address.extend([port, bus_port].iter().flatten().map(u16::to_string));
    Ok(address)
}

/// The ID of a member in its cluster.
pub(crate) fn node_id<'g>(group: &'g Group, name: &str) -> Result<&'g str, StepError> {
    let state = group.member(name).and_then(|member| member.cluster.as_ref());
    state.map(|state| state.id.as_str()).ok_or_else(|| StepError::NotConnected(name.to_owned()))
}
