//! Queries a Sentinel for its settings, its users and the primaries that it monitors.

use std::collections::BTreeMap;

use cachewright_model::ServerConfig;

use super::certificate::Certificate;
use super::config::sentinel_config;
use super::connection::Timeouts;
use super::observed::{Instance, Monitored, MonitoredPeers, Observed};
use super::query::{ConnectOptions, RequestError, query};
use super::request::Request;
use super::server_state::identify;
use super::{Error, Identity};

/// What a Sentinel reports about itself and the primaries it monitors.
#[derive(Debug, Clone)]
pub struct SentinelState {
    pub identity: Identity,
    pub observed: Observed,
    /// Only 6.2 and later show their own settings and their users.
    pub config: ServerConfig,
    /// Whether it refuses a client without a password. Only set before 6.2, where no user shows that.
    pub requires_login: Option<bool>,
    pub certificate: Option<Certificate>,
}

/// Reads the state that `drift` compares. `names` are the primaries that it should monitor. The observer of a
/// spec does not ask for the settings, because the refusal would fill `ACL LOG`.
pub(crate) async fn observe_sentinel(
    server: &ConnectOptions,
    names: &[String],
    is_observer: bool,
    timeouts: Timeouts,
) -> Result<SentinelState, Error> {
    let mut requests = vec![Request::Info, Request::SentinelMasters, Request::AclList];
    if !is_observer {
        requests.push(Request::SentinelConfigGetAll);
    }
    for name in names {
        requests.extend([
            Request::ReplicasOf(name.clone()),
            Request::SentinelsOf(name.clone()),
            Request::CheckQuorum(name.clone()),
        ]);
    }

    let mut replies = query(server, &requests, timeouts).await?;
    let (identity, mut observed) = identify(replies.next_rows())?;
    let primaries = replies.next::<Vec<BTreeMap<String, String>>>();
    let users = replies.next();
    let settings = if is_observer { Err(RequestError::NotRequested) } else { replies.next() };
    let lacks_users = users.as_ref().is_err_and(RequestError::is_unknown_command);
    let config = sentinel_config(&identity, primaries.as_deref().unwrap_or_default(), settings, users);

    let mut monitored = Monitored::parse_all(primaries);
    for name in names {
        let peers = MonitoredPeers {
            replicas: Instance::parse_all(replies.next()),
            sentinels: Instance::parse_all(replies.next()),
            quorum_check: replies.next(),
        };
        if let Some(primary) = monitored.as_mut().ok().and_then(|all| all.get_mut(name)) {
            primary.peers = Some(peers);
        }
    }
    observed.monitored = Some(monitored);
    let mut requires_login = None;
    if lacks_users {
        let anonymous = ConnectOptions { login: None, ..server.clone() };
        requires_login = match query(&anonymous, &[Request::Info], timeouts).await {
            Ok(_) => Some(false),
            Err(Error::NoAuth) => Some(true),
            Err(_) => None,
        };
    }
    Ok(SentinelState { identity, observed, config, requires_login, certificate: replies.certificate })
}
