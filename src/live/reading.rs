//! The counters of a server at one moment.

use std::time::Instant;

use super::discover::observe_unknown_sentinel;
use super::query::{Refusal, Server, query};
use super::server_state::identify;
use super::{Error, Limits, Protocol, Question, ServerState, Settings, State, memcached};

/// What a server reported, and when.
#[derive(Debug, Clone)]
pub struct Reading {
    pub at: Instant,
    pub state: State,
}

impl From<State> for Reading {
    fn from(state: State) -> Self {
        Reading { at: Instant::now(), state }
    }
}

/// Reads the counters and settings of any kind of server.
pub async fn read(server: &Server, limits: Limits) -> Result<Reading, Error> {
    if server.address.protocol == Protocol::Memcached {
        return Ok(State::Memcached(Box::new(memcached::counters(server, limits).await?)).into());
    }
    let mut replies = query(server, &[Question::Statistics, Question::Settings], limits).await?;
    let at = Instant::now();
    let (identity, info) = identify(replies.fields())?;
    if identity.sentinel {
        return Ok(observe_unknown_sentinel(server, limits).await?.into());
    }
    let (mut cluster_nodes, mut cluster_state) = (None, None);
    if info.get("cluster_enabled").is_some_and(|enabled| enabled == "1") {
        let mut cluster = query(server, &[Question::ClusterNodes, Question::ClusterState], limits).await?;
        (cluster_nodes, cluster_state) = (Some(cluster.text()), Some(cluster.fields()));
    }
    let (settings, users) = (replies.next().map(Settings), Err(Refusal::NotAsked));
    let state =
        ServerState { identity, info, settings, users, cluster_nodes, cluster_state, served: replies.served };
    Ok(Reading { at, state: State::Server(Box::new(state)) })
}
