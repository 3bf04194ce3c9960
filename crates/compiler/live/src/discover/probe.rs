//! Asks one server that is known only by its address.

use std::time::Duration;

use ::redis::Value;
use cachewright_model::peers;
use cachewright_servers::catalog::{Target, acl};
use tokio::time::timeout;

use super::FoundServer;
use crate::blocking::BlockingConnection;
use crate::connection::Connection;
use crate::query::{ConnectOptions, log_in_and_query, query};
use crate::redis::RedisClient;
use crate::request::{HELLO_CHANNEL, Request};
use crate::server_state::identify;
use crate::{
    Address, ClientError, Error, NodeState, Protocol, Timeouts, observe_memcached, observe_sentinel,
    observe_server,
};

/// Sentinels announce themselves every two seconds (`SENTINEL_PUBLISH_PERIOD` in sentinel.c).
const LISTEN_TIMEOUT: Duration = Duration::from_secs(3);

/// Detects the kind of server, then reads its full state.
pub(super) async fn detect_and_observe(
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<NodeState, Error> {
    if server.address.protocol == Protocol::Memcached {
        let state = observe_memcached(server, timeouts).await?;
        return Ok(NodeState::Memcached(Box::new(state)));
    }
    // The version and the mode decide what the second query must ask for.
    let (identity, observed) = identify(query(server, &[Request::Info], timeouts).await?.next_rows())?;
    if identity.is_sentinel {
        return observe_sentinel_without_spec(server, timeouts).await;
    }
    let state =
        observe_server(server, Some(&identity.target()), observed.is_cluster_enabled, timeouts).await?;
    Ok(NodeState::Server(Box::new(state)))
}

/// Reads a sentinel's state for all primaries that it monitors.
pub(crate) async fn observe_sentinel_without_spec(
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<NodeState, Error> {
    // The first query finds the master names, which the second needs to ask for their replicas and sentinels.
    let is_observer = false;
    let first = observe_sentinel(server, &[], is_observer, timeouts).await?;
    let names: Vec<String> = first.observed.monitors().map(|(name, _)| name.clone()).collect();
    Ok(NodeState::Sentinel(Box::new(observe_sentinel(server, &names, is_observer, timeouts).await?)))
}

/// The commands of its version that a server does not have. No server shows `rename-command`, but this is its effect.
pub fn missing_commands(server: &ConnectOptions, target: &Target) -> Result<Vec<&'static str>, ClientError> {
    let known = acl::commands(target).iter().filter(|command| command.at(target.versions.first).is_some());
    // A name with `|` is a subcommand, which cannot be renamed by itself.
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

/// The addresses of the sentinels that announce themselves on a server.
///
/// Empty if the server has no more sentinels than the `known` number. `None` if they cannot be found out, as when our user
/// may not subscribe.
pub(super) fn listen_for_sentinels(
    server: &FoundServer,
    known: usize,
    timeouts: Timeouts,
) -> Option<Vec<Address>> {
    let mut connection = BlockingConnection::with_timeouts(&server.options, timeouts).ok()?;
    let result = connection.block_on(async |connection| {
        // Each sentinel subscribes to the channel, so the number of subscribers says how many to wait for.
        let reply = log_in_and_query(connection, &server.options, &[Request::HelloSubscribers]).await?.pop();
        let subscribers =
            reply.and_then(|reply| ::redis::from_redis_value::<(String, usize)>(reply.ok()?).ok());
        let Some((_channel, count)) = subscribers else { return Ok(None) };
        if count <= known {
            return Ok(Some(Vec::new()));
        }

        connection.send_lines(&[&format!("SUBSCRIBE {HELLO_CHANNEL}")]).await;
        let mut found = Vec::new();
        // After a timeout, the sentinels that were found so far still count.
        let _ = timeout(LISTEN_TIMEOUT, collect_senders(connection, server, count, &mut found)).await;
        found.sort_by_key(ToString::to_string);
        Ok(if found.is_empty() { None } else { Some(found) })
    });
    result.ok()?
}

/// Reads hello messages from a subscribed connection until `found` has `count` different sentinels.
async fn collect_senders(
    connection: &mut Connection,
    server: &FoundServer,
    count: usize,
    found: &mut Vec<Address>,
) {
    while found.len() < count
        && let Ok(line) = connection.read_line().await
        && !line.starts_with("-NOPERM")
    {
        connection.log.answered(None);
        let Some(sender) = hello_sender(&line) else { continue };
        // A sentinel announces the address of its connection to the server, which may be the server's loopback.
        let sentinel = server.endpoint.seen_from_outside(sender).into();
        if !found.contains(&sentinel) {
            found.push(sentinel);
        }
    }
}

/// A hello message has eight fields, and starts with the address of its sentinel. `None` for any other line.
fn hello_sender(line: &str) -> Option<peers::Address> {
    let [host, port, _, _, _, _, _, _] = line.split(',').collect::<Vec<_>>()[..] else { return None };
    let port: u16 = port.parse().ok()?;
    (port != 0 && peers::is_host(host)).then(|| peers::Address::new(host, port))
}
