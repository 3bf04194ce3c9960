//! The counters of a server at one moment.

use std::time::Instant;

use super::discover::observe_unknown_sentinel;
use super::query::{ConnectOptions, RequestError, query};
use super::server_state::identify;
use super::{Error, LiveSettings, NodeState, Protocol, Request, ServerState, Timeouts, memcached};

/// What a server reported, and when.
#[derive(Debug, Clone)]
pub struct Reading {
    pub taken_at: Instant,
    pub state: NodeState,
}

impl From<NodeState> for Reading {
    fn from(state: NodeState) -> Self {
        Reading { taken_at: Instant::now(), state }
    }
}

/// Reads the counters and settings of any kind of server.
pub async fn read(server: &ConnectOptions, timeouts: Timeouts) -> Result<Reading, Error> {
    if server.address.protocol == Protocol::Memcached {
        return Ok(NodeState::Memcached(Box::new(memcached::counters(server, timeouts).await?)).into());
    }
    let mut replies = query(server, &[Request::Statistics, Request::Settings], timeouts).await?;
    let taken_at = Instant::now();
    let (identity, info) = identify(replies.fields())?;
    if identity.sentinel {
        return Ok(observe_unknown_sentinel(server, timeouts).await?.into());
    }
    let (mut cluster_nodes, mut cluster_info) = (None, None);
    if info.get("cluster_enabled").is_some_and(|enabled| enabled == "1") {
        let mut cluster = query(server, &[Request::ClusterNodes, Request::ClusterInfo], timeouts).await?;
        (cluster_nodes, cluster_info) = (Some(cluster.text()), Some(cluster.fields()));
    }
    let (settings, users) = (replies.next().map(LiveSettings), Err(RequestError::NotRequested));
    let state = ServerState {
        identity,
        info,
        settings,
        users,
        cluster_nodes,
        cluster_info,
        certificate: replies.certificate,
    };
    Ok(Reading { taken_at, state: NodeState::Server(Box::new(state)) })
}
