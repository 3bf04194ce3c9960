//! Reads the servers that are not in the spec: leftovers, and trusted servers that ours report.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use cachewright_change::running::compare_alone;
use cachewright_live::{
    ClusterNode, ClusterNodes, ConnectOptions, Credentials, LoginOverride, NodeState, Observed, Tunnel,
};
use cachewright_model::{AnyNode, peers};
use cachewright_plan::{ObservedNode, UnitState};

use super::leftovers::{find_leftovers, note_shared_data_dirs};
use super::probe::{is_monitored, probe};
use crate::Error;
use crate::fleet::Fleet;
use crate::fleet::leftover::Leftover;
use crate::fleet::logins::refuses_peers_of;
use crate::host::HostError;

/// An address, as the server with this index in `Fleet::observed` reports it.
type Mention = (usize, peers::Address);

/// Reads the servers that have a unit of this spec, and those that the user has confirmed. Any other server that
/// ours report gets no connection, and neither does its host.
pub(super) fn observe_undeclared(
    fleet: &mut Fleet<'_>,
    is_due: &dyn Fn(&String) -> bool,
) -> Result<(), Error> {
    // Collect the addresses that our servers report. `members` (cluster nodes and primaries) always matter to the
    // plan. `listed` (replicas and sentinels) only matter if they run one of our units. Both map the group and
    // the address as seen from this machine to a `Mention`.
    let mut members = BTreeMap::new();
    let mut listed = BTreeMap::new();
    for (index, server) in fleet.observed.iter().enumerate().filter(|(_, server)| is_due(&server.group)) {
        let peers = server
            .cluster_nodes()
            .into_iter()
            .flat_map(ClusterNodes::all)
            .filter(|node| !node.host.is_empty())
            .map(ClusterNode::address);
        let in_cluster = server.server().is_some_and(|state| state.observed.cluster.is_some());
        // The primary in `replica-of` is never contacted.
        let may_be_primary = server.node.is_some_and(|node| node.deployment.replica_of.is_none());
        let upstream = if may_be_primary && !in_cluster { server.upstream() } else { None };
        // The loopback address of a server is on its host, not on ours.
        let entry = |address: peers::Address| {
            ((server.group.clone(), server.endpoint.seen_from_outside(address.clone())), (index, address))
        };
        members.extend(peers.chain(upstream).map(entry));
        listed.extend(server.listed_addresses().into_iter().map(entry));
    }

    // Open the trusted hosts among them. A host that has left the spec may still run our units.
    for ((_, address), mention) in members.iter().chain(&listed) {
        let host = &address.host;
        if !fleet.trusted.contains(host, address.port) {
            continue;
        }
        let is_open = fleet.hosts.contains_key(host)
            || fleet.addresses.values().any(|addresses| addresses.contains(host));
        if is_open || mentioned(fleet, mention, address).next().is_some() {
            continue;
        }
        if let Some(connect) = fleet.connector {
            let may_prompt = false;
            fleet.hosts.insert(
                host.clone(),
                connect(host, host, may_prompt, &fleet.known_secrets).ok().map(Arc::from),
            );
        }
    }

    // Read the leftovers on all open hosts.
    find_leftovers(fleet)?;
    for leftover in fleet.old_units.values().flatten().cloned().collect::<Vec<_>>() {
        observe_leftover(fleet, &leftover, is_due)
            .map_err(|error| Error::unreachable(&leftover.address, &error))?;
    }

    // Add the reported members that are neither declared nor leftovers.
    for ((group, address), mention) in members {
        if mentioned(fleet, &mention, &address).any(|server| server.group == group) {
            continue;
        }
        let reporter = &fleet.observed[mention.0].endpoint;
        let was_removed = fleet.former_leftovers.values().any(|former| former.is_at(reporter, &address));
        let name = address.to_string();
        let peers::Address { host, port } = address;
        let server = ObservedNode::undeclared(fleet.model, group, name.clone(), &host, vec![port]);
        if was_removed {
            // The others may not have noticed yet that it has stopped. They must still forget it.
            fleet.observed.push(server);
        } else if fleet.trusted.contains(&host, port) || pod_tunnel(fleet, &server).is_some() {
            observe_trusted(fleet, server, &mention.1).map_err(|error| Error::unreachable(&host, &error))?;
        }
        note_other_sentinels(fleet, mention.0, &name);
    }
    Ok(())
}

/// Looks for the old primary of an interrupted cut-over. None of our servers reports it, because it cannot log in, so
/// only `--trust` names it. With several deployments in the run, it is unknown whose password it may get.
pub(super) fn find_stray_primary(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    let [group] = &fleet.groups[..] else { return Ok(()) };
    let Some(primary) = group.sole_primary() else { return Ok(()) };
    let Some(primary) = fleet.observed(&group.name, &primary.name).filter(|server| server.node.is_some())
    else {
        return Ok(());
    };
    let (name, primary) = (group.name.clone(), primary.endpoint.clone());
    for address in fleet.trusted.addresses() {
        let server = ObservedNode::undeclared(
            fleet.model,
            name.clone(),
            address.to_string(),
            &address.host,
            vec![address.port],
        );
        if fleet.observed.iter().any(|known| {
            known.endpoint.is_at(&server.endpoint, &peers::Address::new(&address.host, address.port))
        }) {
            continue;
        }
        let server = read_undeclared(fleet, server, None, None)
            .map_err(|error| Error::unreachable(&address.host, &error))?;
        let upstream = server.state.observed().and_then(Observed::upstream);
        if upstream.is_some_and(|link| {
            !link.is_up && !link.is_syncing && primary.is_at(&server.endpoint, &link.address())
        }) {
            fleet.groups[0].stray_primary = Some(server.name.clone());
            fleet.stray_primary = Some((name, server.name));
            break;
        }
    }
    Ok(())
}

/// Notes whether sentinels outside the spec monitor the replica with this index in `Fleet::observed`, or its primary.
fn note_other_sentinels(fleet: &mut Fleet<'_>, replica: usize, primary: &str) {
    let server = &fleet.observed[replica];
    if server.node.is_some_and(|node| node.deployment.is_monitored() || node.deployment.in_cluster()) {
        return;
    }
    let has_sentinels = [&server.name, primary].into_iter().any(|name| {
        fleet.options(&server.group, name).is_ok_and(|options| is_monitored(options, probe(fleet).timeouts))
    });
    fleet.observed[replica].has_former_sentinels |= has_sentinels;
}

/// The way to a server outside the spec, if it is a pod that has the labels of its deployment, as in a removed shard.
/// Kubernetes vouches for it: whoever can create such a pod can also read the Secret.
fn pod_tunnel(fleet: &Fleet<'_>, server: &ObservedNode<'_>) -> Option<Tunnel> {
    let peer = fleet.nodes.iter().find(|node| node.node.group_dir() == server.group)?;
    let kubectl = fleet.access.kubectl_for(&peer.node)?;
    let pod = kubectl.pods().iter().find(|pod| {
        let has_name = server.host.split('.').next() == Some(&pod.name);
        pod.group == server.group && (has_name || pod.ip.as_ref() == Some(&server.host))
    })?;
    Some(Tunnel::Pod(Arc::clone(kubectl), pod.name.clone()))
}

/// The name that the certificate of a server outside the spec must have. A cluster reports its nodes by IP address, but
/// where the spec has names, so do the certificates.
///
/// Only the certificate is checked against this name. We never connect to it, because only the address is trusted.
fn certified_name(fleet: &Fleet<'_>, server: &ObservedNode<'_>, peer: &AnyNode<'_>) -> String {
    // Kubernetes knows the name of a pod, even if the pod does not announce it.
    if let Some(Tunnel::Pod(_, pod)) = pod_tunnel(fleet, server) {
        return fleet.model.host(peer.host()).address.replacen(&peer.id().0, &pod, 1);
    }
    let has_names = peer.deployment.nodes.iter().any(|node| fleet.model.host(node.host).ip().is_none());
    if !has_names || server.host.parse::<IpAddr>().is_err() {
        return server.host.clone();
    }
    let mut declared =
        fleet.observed.iter().filter(|other| other.node.is_some() && other.group == server.group);
    let announced = declared.find_map(|reporter| {
        let mut lines = reporter.cluster_nodes()?.others();
        lines.find(|line| server.endpoint.is_at(&reporter.endpoint, &line.address()))?.hostname.clone()
    });
    announced.unwrap_or_else(|| server.host.clone())
}

/// Reads a server outside the spec that we may log in to, and adds it to the observation. `reported` is its address as
/// one of our servers has it.
fn observe_trusted<'a>(
    fleet: &mut Fleet<'a>,
    server: ObservedNode<'a>,
    reported: &peers::Address,
) -> Result<(), HostError> {
    // It may listen only on the loopback address of its host, as Debian's package does.
    let has_tunnel = matches!(fleet.hosts.get(&server.host), Some(Some(_)));
    let loopback = (has_tunnel && reported.is_loopback()).then_some(reported);
    let server = read_undeclared(fleet, server, None, loopback)?;
    // It may be another name of a server that we have. As a member, it would be a second primary.
    if fleet.observed.iter().any(|known| known.group == server.group && known.is_same_process(&server)) {
        fleet.connections.remove(&(server.group, server.name));
    } else {
        fleet.observed.push(server);
    }
    Ok(())
}

/// The observed servers that a reported address may refer to. `outside` is that address as seen from this
/// machine.
fn mentioned<'f, 'a>(
    fleet: &'f Fleet<'a>,
    (reporter, address): &Mention,
    outside: &peers::Address,
) -> impl Iterator<Item = &'f ObservedNode<'a>> {
    let reporter = &fleet.observed[*reporter].endpoint;
    fleet.observed.iter().filter(move |server| {
        server.endpoint.is_at(reporter, address) || server.endpoint.is_at(reporter, outside)
    })
}

/// Adds the server of an old unit to the observation, so that the plan can remove it.
fn observe_leftover(
    fleet: &mut Fleet<'_>,
    leftover: &Leftover,
    is_due: &dyn Fn(&String) -> bool,
) -> Result<(), HostError> {
    let is_taken_over = AnyNode::all(fleet.model).any(|node| leftover.has_port_of(fleet.model, &node));
    let Leftover { host, address, unit, text, spec, group, node, ports, .. } = leftover.clone();
    let state = host.unit(&unit)?.state;
    if state != UnitState::Stopped {
        // It answers on the port of a declared node, so it has already been read as that node.
        if is_taken_over {
            return Ok(());
        }
        note_shared_data_dirs(fleet, &host, &unit, &text);
    }

    let is_declared_group = fleet.nodes.iter().any(|node| node.node.group_dir() == group);
    let is_selected = fleet.is_group_selected(&group);
    if !is_due(&group) || !(is_declared_group || is_selected) {
        return Ok(());
    }
    let mut server = ObservedNode::undeclared(fleet.model, group, node, &address, ports).in_old_unit(
        &unit,
        state,
        &fleet.observed,
    );
    server.is_selected = is_selected;
    if spec != fleet.model.name
        && let Some(on_host) = &mut server.on_host
    {
        on_host.other_spec = Some(spec);
    }
    let resolved = fleet.addresses.get(&address).cloned().unwrap_or_else(|| host.resolve(&address));
    server.endpoint.addresses.extend(resolved);
    let key = (server.group.clone(), server.name.clone());
    fleet.former_leftovers.insert(key.clone(), server.endpoint.clone());
    fleet.leftovers.insert(key, (host, unit));
    if state == UnitState::Active {
        server = read_undeclared(fleet, server, Some(leftover), None)?;
    }
    fleet.observed.push(server);
    Ok(())
}

/// Reads a server that is not in the spec. A sentinel or memcached is not read, because only its unit matters.
///
/// A trusted server gets the logins of its deployment's declared servers. But root on any host can write a unit that claims
/// to be a `leftover` of any deployment. So that only gets the logins which its host has anyway. And it is only read if one
/// of those is also the deployment's: the plan may make the other servers replicate from it, and they would log in.
fn read_undeclared<'a>(
    fleet: &mut Fleet<'a>,
    mut server: ObservedNode<'a>,
    leftover: Option<&Leftover>,
    loopback: Option<&peers::Address>,
) -> Result<ObservedNode<'a>, HostError> {
    let peers = fleet
        .nodes
        .iter()
        .zip(&fleet.logins)
        .filter(|(node, _)| node.node.group_dir() == server.group && node.node.deployment.is_server());
    let Some((peer, _)) = peers.clone().find(|(_, ways)| ways.is_ok()) else { return Ok(server) };
    let mut logins = Vec::new();
    // The nodes differ in the logins that they try: only a new one tries its password without a user.
    for (node, ways) in peers.clone() {
        let is_entitled = leftover.is_none_or(|old| {
            node.is_on(&old.host) || old.ports.iter().any(|port| fleet.trusted.contains(&old.address, *port))
        });
        if is_entitled {
            logins.extend(ways.iter().flatten().map(|way| way.login.clone()));
        }
    }
    logins.extend(leftover.iter().flat_map(|old| &old.logins).cloned().map(Some));
    let own_logins: Vec<&Credentials> = peers
        .clone()
        .flat_map(|(_, ways)| ways.iter().flatten())
        .filter_map(|way| way.login.as_ref())
        .collect();
    if !own_logins.is_empty() && !logins.iter().flatten().any(|login| own_logins.contains(&login)) {
        server.state = NodeState::Unknown(cachewright_live::Error::NoAuth);
        return Ok(server);
    }
    logins.push(None);

    // Keep one way for each login, with and without TLS, and point it at this server.
    let name = certified_name(fleet, &server, &peer.node);
    let mut ways: Vec<ConnectOptions> = Vec::new();
    let of_peers = peers.clone().flat_map(|(_, ways)| ways.iter().flatten());
    for way in of_peers
        .flat_map(|way| logins.iter().map(|login| ConnectOptions { login: login.clone(), ..way.clone() }))
    {
        if !ways.iter().any(|known| known.login == way.login && known.tls.is_some() == way.tls.is_some()) {
            let port = server.port_for(way.tls.is_some()).unwrap_or_default();
            let tls = way.tls.clone().map(|client| client.with_default_name(&name));
            ways.push(ConnectOptions {
                tls,
                tunnel: pod_tunnel(fleet, &server),
                ..way.at(&server.host, port)
            });
        }
    }
    // Only its own files name the certificates if the spec has dropped TLS, and all declared servers are new.
    if let Some(client) = leftover.and_then(|old| old.transport.clone()?.tls)
        && ways.iter().all(|way| way.tls.is_none())
    {
        let tls = Some(client.with_default_name(&name));
        let port = server.port_for(true).unwrap_or_default();
        for way in ways.clone() {
            ways.push(ConnectOptions { tls: tls.clone(), ..way.at(&server.host, port) });
        }
    }
    // Our servers have TLS, but replicate from a plain port of this one. Only the password from the command line goes there.
    let mut probe = probe(fleet);
    if leftover.is_none()
        && !peer.node.deployment.in_cluster()
        && peer.node.deployment.tls.is_some_and(|tls| !tls.replication)
        && let Some(LoginOverride { user, password: Some(password), .. }) = fleet.access.login.clone()
    {
        ways.truncate(1);
        ways[0].tls = None;
        ways[0].login = Some(Credentials { user, password });
        probe.allows_plain_text = true;
    }
    let via = fleet.access.address_overrides.get(&server.name);
    if let Some(address) = via.cloned().or_else(|| Some(loopback?.clone().into())) {
        for way in &mut ways {
            way.address = address.clone();
        }
    }
    // An address from `--via` is meant for this machine, so it is not reached through the host.
    let host = if via.is_some() { None } else { fleet.hosts.get(&server.host).and_then(Option::as_deref) };
    let (state, options) = probe.read(&peer.node, &ways, host)?;
    for (successor, _) in peers {
        // With an error, the server is unknown, and its status says so.
        let changes = compare_alone(fleet.model, &successor.node, &state, &successor.drift_context(None));
        server.successors.push((successor.node, changes.unwrap_or_default()));
    }
    server.state = state;
    server.refuses_new_logins = server.config().is_some_and(|config| refuses_peers_of(fleet, peer, config));
    fleet.connections.extend(options.map(|options| ((server.group.clone(), server.name.clone()), options)));
    Ok(server)
}
