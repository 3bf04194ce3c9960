//! Observes servers that are known only by address, and discovers their peers.

use std::collections::BTreeSet;
use std::time::Duration;

use cachewright_diagnostic::io_error_message;
use cachewright_model::hidden_directives;
use tokio::time::timeout;

use super::blocking::{BlockingConnection, runtime};
use super::query::{ConnectOptions, log_in_and_query};
use super::request::{HELLO_CHANNEL, Request};
use super::{
    Address, Error, InfoFields, NodeState, Protocol, RequestError, ServerState, Timeouts, cluster_nodes,
    observe_memcached, observe_sentinel, observe_server,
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
        let first = observe_server(server, &[], false, timeouts).await?;
        if first.identity.is_sentinel {
            return observe_sentinel_without_spec(server, timeouts).await;
        }
        let hidden = hidden_directives(&first.identity.target());
        let in_cluster = first.info.get("cluster_enabled").is_some_and(|enabled| enabled == "1");
        Ok(NodeState::Server(Box::new(observe_server(server, &hidden, in_cluster, timeouts).await?)))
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
    let monitored = observe_sentinel(server, &[], timeouts).await?.monitored.unwrap_or_default();
    let names: Vec<String> = monitored.into_keys().collect();
    Ok(NodeState::Sentinel(Box::new(observe_sentinel(server, &names, timeouts).await?)))
}

/// Finds the sentinels that monitor a server. Empty if the user may not subscribe to their channel.
pub fn discover_sentinels(server: &ConnectOptions) -> Vec<Address> {
    // Sentinels announce themselves every two seconds (`SENTINEL_PUBLISH_PERIOD` in sentinel.c).
    const LISTEN_TIMEOUT: Duration = Duration::from_secs(4);
    let mut found: Vec<Address> = Vec::new();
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
                    && !found.iter().any(|known| known.host == host && known.port == port)
                {
                    found.push(Address { protocol: Protocol::Redis, host: host.to_owned(), port });
                }
            }
            Ok(())
        };
        timeout(LISTEN_TIMEOUT, listen).await.unwrap_or(Ok(()))
    });
    found.sort_by_key(ToString::to_string);
    found
}

/// The peers that a server reports. The flag is true for peers of its own kind (server or sentinel), which share its
/// login.
pub fn reported_peers(state: &NodeState) -> Vec<(Address, bool)> {
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let mut add = |host: &str, port: &str, shares_login: bool| {
        let Ok(port) = port.parse() else { return };
        if port != 0 && !host.is_empty() && seen.insert((host.to_owned(), port)) {
            found.push((Address { protocol: Protocol::Redis, host: host.to_owned(), port }, shares_login));
        }
    };
    match state {
        NodeState::Server(state) => {
            for (host, port) in replication_peers(state) {
                add(host, port, true);
            }
            if let Some(Ok(text)) = &state.cluster_nodes {
                for node in cluster_nodes(text).unwrap_or_default() {
                    if !node.has_flag("myself") {
                        add(&node.host, &node.port.to_string(), true);
                    }
                }
            }
        }
        NodeState::Sentinel(state) => {
            let mut add_all = |list: &Result<Vec<InfoFields>, RequestError>, shares_login| {
                for fields in list.iter().flatten() {
                    if let (Some(host), Some(port)) = (fields.get("ip"), fields.get("port")) {
                        add(host, port, shares_login);
                    }
                }
            };
            let monitored = state.monitored.as_ref().map(|monitored| monitored.values().cloned().collect());
            add_all(&monitored.map_err(Clone::clone), false);
            for peers in state.peers.values() {
                add_all(&peers.replicas, false);
                add_all(&peers.sentinels, true);
            }
        }
        NodeState::Memcached(_) | NodeState::Unknown(_) => {}
    }
    found
}

/// Host and port of the server's primary and replicas, from `INFO replication`.
fn replication_peers(state: &ServerState) -> Vec<(&str, &str)> {
    let field = |name: &str| state.info.get(name).map(String::as_str);
    let mut found: Vec<(&str, &str)> = field("master_host").zip(field("master_port")).into_iter().collect();
    for value in (0..).map_while(|number| field(&format!("slave{number}"))) {
        let part = |name: &str| value.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        found.extend(part("ip").zip(part("port")));
    }
    found
}
