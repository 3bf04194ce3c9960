//! Reads the state of a server together with the time, so that `analyze` can compute rates from two readings.

use std::time::Instant;

use super::discover::observe_sentinel_without_spec;
use super::query::{ConnectOptions, query};
use super::server_state::{identify, observe_server};
use super::{Error, NodeState, Observed, Protocol, Request, ServerState, Timeouts, memcached};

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

/// Reads the counters, settings and users of any kind of server. Reading settings is most of the work, so they are copied from
/// the `recent` state, unless the server has restarted since.
pub async fn read(
    server: &ConnectOptions,
    recent: Option<&ServerState>,
    timeouts: Timeouts,
) -> Result<Reading, Error> {
    if let Some(recent) = recent
        && let Some(reading) = read_counters(server, recent, timeouts).await?
    {
        return Ok(reading);
    }
    if server.address.protocol == Protocol::Memcached {
        return Ok(NodeState::Memcached(Box::new(memcached::read_counters(server, timeouts).await?)).into());
    }
    let mut replies = query(server, &[Request::InfoAll], timeouts).await?;
    // Rates are computed from this time, so it must not include the further queries below.
    let taken_at = Instant::now();
    let (identity, observed) = identify(replies.next_rows())?;
    if identity.is_sentinel {
        return Ok(observe_sentinel_without_spec(server, timeouts).await?.into());
    }
    let mut state =
        observe_server(server, Some(&identity.target()), observed.is_cluster_enabled, timeouts).await?;
    // Keep the counters of the first query: they belong to `taken_at`, and include the command statistics.
    state.observed = Observed { cluster: state.observed.cluster.take(), ..observed };
    Ok(Reading { taken_at, state: NodeState::Server(Box::new(state)) })
}

/// Reads only the counters, and takes everything else from `recent`. `None` if the server has restarted since.
async fn read_counters(
    server: &ConnectOptions,
    recent: &ServerState,
    timeouts: Timeouts,
) -> Result<Option<Reading>, Error> {
    let replies = query(server, &recent.state_requests(Request::InfoAll), timeouts).await?;
    let taken_at = Instant::now();
    Ok(recent
        .with_state(replies)?
        .map(|state| Reading { taken_at, state: NodeState::Server(Box::new(state)) }))
}
