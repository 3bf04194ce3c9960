//! Observes servers that are known only by address, and discovers their peers.

use std::collections::BTreeSet;
use std::time::Duration;

use ::redis::Value;
use cachewright_diagnostic::io_error_message;
use cachewright_model::NodeKind;
use cachewright_model::peers::{self, Endpoint};
use cachewright_servers::catalog::{Target, acl};
use tokio::time::timeout;

use super::blocking::{BlockingConnection, runtime};
use super::query::{ConnectOptions, log_in_and_query};
use super::redis::RedisClient;
use super::request::{HELLO_CHANNEL, Request};
use super::{
    Address, ClientError, Error, NodeState, Protocol, Timeouts, observe_memcached, observe_sentinel,
    observe_server,
};

/// Detects the kind of server, then reads its full state.
pub fn detect_and_observe(
    server: &ConnectOptions,
    without_napi_ids: bool,
    timeouts: Timeouts,
) -> Result<NodeState, Error> {
    let runtime = runtime().map_err(|error| Error::NoConnection(io_error_message(&error)))?;
    let state = runtime.block_on(async {
        if server.address.protocol == Protocol::Memcached {
            let state = observe_memcached(server, without_napi_ids, timeouts).await?;
            return Ok(NodeState::Memcached(Box::new(state)));
        }
        // The first reply shows the version and the mode, which decide what the second query must ask for.
        let first = observe_server(server, None, false, timeouts).await?;
        if first.identity.is_sentinel {
            return observe_sentinel_without_spec(server, timeouts).await;
        }
        let target = first.identity.target();
        let in_cluster = first.observed.is_cluster_enabled;
        Ok(NodeState::Server(Box::new(observe_server(server, Some(&target), in_cluster, timeouts).await?)))
    });
    // Dropping the runtime would block on pending DNS lookups.
    runtime.shutdown_background();
    state
}

/// Reads a sentinel's state for all primaries that it monitors.
pub(super) async fn observe_sentinel_without_spec(
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<NodeState, Error> {
    let first = observe_sentinel(server, &[], timeouts).await?;
    let names: Vec<String> = first.observed.monitors().map(|(name, _)| name.clone()).collect();
    Ok(NodeState::Sentinel(Box::new(observe_sentinel(server, &names, timeouts).await?)))
}

/// The commands of its version that a server does not have. No server shows `rename-command`, but this is its effect.
pub fn missing_commands(server: &ConnectOptions, target: &Target) -> Result<Vec<&'static str>, ClientError> {
    let known = acl::commands(target).iter().filter(|command| command.at(target.versions.first).is_some());
    let names: Vec<&str> = known.map(|command| command.name).filter(|name| !name.contains('|')).collect();
    let request = [&["COMMAND", "INFO"], names.as_slice()].concat();
    match RedisClient::open(server.clone(), Timeouts::default())?.command(&request)? {
        Value::Array(found) if found.len() == names.len() => Ok(names
            .into_iter()
            .zip(found)
            .filter(|(_, info)| *info == Value::Nil)
            .map(|(name, _)| name)
            .collect()),
        _ => Err(ClientError::Malformed("COMMAND INFO")),
    }
}

/// Finds the sentinels that monitor a server. Empty if the user may not subscribe to their channel.
pub fn discover_sentinels(server: &ConnectOptions) -> Vec<Address> {
    // Sentinels announce themselves every two seconds (`SENTINEL_PUBLISH_PERIOD` in sentinel.c).
    const LISTEN_TIMEOUT: Duration = Duration::from_secs(4);
    let mut found: Vec<Address> = Vec::new();
    // A sentinel announces the address of its connection to the server, which may be the server's loopback.
    let reporter = Endpoint::at(NodeKind::Server, &server.address.host, vec![server.address.port]);
    let Ok(mut connection) = BlockingConnection::open(server) else { return found };
    // On an error, keep the sentinels found so far.
    let _ = connection.block_on(async |connection| {
        let reply = log_in_and_query(connection, server, &[Request::HelloSubscribers]).await?.pop();
        let count = reply.and_then(|reply| ::redis::from_redis_value::<(String, usize)>(reply.ok()?).ok());
        // Each sentinel subscribes to the channel, so the number of subscribers says how many to wait for.
        let Some((_, count @ 1..)) = count else { return Ok(()) };
        connection.send_lines(&[&format!("SUBSCRIBE {HELLO_CHANNEL}")]).await;
        let listen = async {
            while found.len() < count {
                let line = connection.read_line().await?;
                connection.log.answered(None);
                // A hello message has eight fields, and starts with the address of its sentinel.
                if let [host, port, _, _, _, _, _, _] = line.split(',').collect::<Vec<_>>()[..]
                    && let Ok(port) = port.parse()
                {
                    let host = reporter.seen_from_outside(peers::Address::new(host, port)).host;
                    let sentinel = Address { protocol: Protocol::Redis, host, port };
                    if !found.contains(&sentinel) {
                        found.push(sentinel);
                    }
                }
            }
            Ok(())
        };
        timeout(LISTEN_TIMEOUT, listen).await.unwrap_or(Ok(()))
    });
    found.sort_by_key(ToString::to_string);
    found
}

/// Where a server without a spec can be reached: at the address that we read it at, and at those that it reports.
pub fn running_endpoint(address: &Address, state: &NodeState) -> Endpoint {
    let kind = match state {
        NodeState::Server(_) | NodeState::Unknown(_) => NodeKind::Server,
        NodeState::Sentinel(_) => NodeKind::Sentinel,
        NodeState::Memcached(_) => NodeKind::Memcached,
    };
    let mut endpoint = Endpoint::at(kind, &address.host, vec![address.port]);
    if let NodeState::Server(server) = state {
        endpoint.add_announced(|name| {
            server
                .config
                .text(name)
                .or_else(|| server.config.number::<u16>(name).map(|port| port.to_string()))
        });
        // Our address may lead through a tunnel, and only the server knows its own ports.
        let plain = server.observed.counters.integer("tcp_port").and_then(|port| u16::try_from(port).ok());
        let own = [plain, server.config.number("tls-port")];
        endpoint.announced_ports.extend(own.into_iter().flatten().filter(|port| *port != 0));
    }
    endpoint
}

/// The peers that the server at `address` reports. The flag is true for peers of its own kind (server or sentinel),
/// which share its login.
pub fn reported_peers(address: &Address, state: &NodeState) -> Vec<(Address, bool)> {
    let Some(observed) = state.observed() else { return Vec::new() };
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let reporter = running_endpoint(address, state);
    let mut add = |host: &str, port: u16, shares_login: bool| {
        let peer = reporter.seen_from_outside(peers::Address::new(host, port));
        if port != 0 && !host.is_empty() && seen.insert(peer.clone()) {
            found.push((Address { protocol: Protocol::Redis, host: peer.host, port }, shares_login));
        }
    };
    if let Some(nodes) = observed.cluster_nodes() {
        // `INFO` lists the same replicas by the address that they connect from, which may be that of a gateway.
        for node in nodes.others() {
            add(&node.host, node.port, true);
        }
    } else {
        if let Some(upstream) = observed.upstream() {
            add(&upstream.host, upstream.port, true);
        }
        for replica in observed.replicas() {
            add(&replica.host, replica.port, true);
        }
    }
    for (_, monitored) in observed.monitors() {
        add(&monitored.primary.host, monitored.primary.port, false);
    }
    for (_, monitored) in observed.monitors() {
        for replica in monitored.replicas() {
            add(&replica.host, replica.port, false);
        }
        for sentinel in monitored.sentinels() {
            add(&sentinel.host, sentinel.port, true);
        }
    }
    found
}
