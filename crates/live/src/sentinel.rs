//! The state of a Sentinel.

use cachewright_servers::text::acl::Sensitive;

use super::connection::Timeouts;
use super::observed::{Instance, Monitored, MonitoredPeers, Observed};
use super::query::{ConnectOptions, RequestError, query};
use super::request::Request;
use super::server_state::{LiveSettings, identify};
use super::tls::PeerCertificate;
use super::{Error, Identity};

/// What a Sentinel reports about itself and the primaries it monitors.
#[derive(Debug, Clone)]
pub struct SentinelState {
    pub identity: Identity,
    pub observed: Observed,
    /// Its own settings, as `SENTINEL CONFIG GET` prints them (6.2 and later). May hold a password.
    pub settings: Result<LiveSettings, RequestError>,
    /// Its users, each as a line of an ACL file (6.2 and later).
    pub users: Result<Sensitive<Vec<Vec<u8>>>, RequestError>,
    pub certificate: Option<PeerCertificate>,
}

/// Reads the state that `drift` compares. `names` are the primaries that it should monitor.
pub(crate) async fn observe_sentinel(
    server: &ConnectOptions,
    names: &[String],
    timeouts: Timeouts,
) -> Result<SentinelState, Error> {
    let mut requests =
        vec![Request::Info, Request::SentinelMasters, Request::SentinelConfigGetAll, Request::AclList];
    for name in names {
        requests.extend([
            Request::ReplicasOf(name.clone()),
            Request::SentinelsOf(name.clone()),
            Request::CheckQuorum(name.clone()),
        ]);
    }
    let mut replies = query(server, &requests, timeouts).await?;
    let (identity, mut observed) = identify(replies.next_rows())?;
    let mut monitored = Monitored::parse_all(replies.next());
    let settings = replies.next().map(LiveSettings);
    let users = replies.next().map(Sensitive);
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
    Ok(SentinelState { identity, observed, settings, users, certificate: replies.certificate })
}
