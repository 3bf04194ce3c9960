//! The state of a Sentinel.

use std::collections::BTreeMap;

use cachewright_servers::text::acl::Sensitive;

use super::connection::Timeouts;
use super::query::{ConnectOptions, RequestError, query};
use super::request::Request;
use super::server_state::{InfoFields, LiveSettings, identify};
use super::tls::PeerCertificate;
use super::{Error, Identity};

/// What a Sentinel reports about itself and the primaries it monitors.
#[derive(Debug, Clone)]
pub struct SentinelState {
    pub identity: Identity,
    pub info: InfoFields,
    /// `SENTINEL MASTERS`, keyed by master name.
    pub monitored: Result<BTreeMap<String, InfoFields>, RequestError>,
    /// Details of the requested primaries, keyed by master name.
    pub peers: BTreeMap<String, PrimaryPeers>,
    /// Its own settings, as `SENTINEL CONFIG GET` prints them (6.2 and later). May hold a password.
    pub settings: Result<LiveSettings, RequestError>,
    /// Its users, each as a line of an ACL file (6.2 and later).
    pub users: Result<Sensitive<Vec<Vec<u8>>>, RequestError>,
    pub certificate: Option<PeerCertificate>,
}

/// A sentinel's view of the replicas and other sentinels of one primary.
#[derive(Debug, Clone)]
pub struct PrimaryPeers {
    /// Its replicas: `SENTINEL SLAVES`.
    pub replicas: Result<Vec<InfoFields>, RequestError>,
    /// The other sentinels: `SENTINEL SENTINELS`.
    pub sentinels: Result<Vec<InfoFields>, RequestError>,
    /// `SENTINEL CKQUORUM`, which replies with a `NOQUORUM` error if a failover is impossible.
    pub quorum_check: Result<String, RequestError>,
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
    let (identity, info) = identify(replies.next_info_fields())?;
    let monitored = replies.next::<Vec<InfoFields>>();
    let by_name = |fields: InfoFields| Some((fields.get("name")?.clone(), fields));
    let monitored = monitored.map(|list| list.into_iter().filter_map(by_name).collect());
    let settings = replies.next().map(LiveSettings);
    let users = replies.next().map(Sensitive);
    let peers = names
        .iter()
        .map(|name| {
            let primary_peers = PrimaryPeers {
                replicas: replies.next(),
                sentinels: replies.next(),
                quorum_check: replies.next(),
            };
            (name.clone(), primary_peers)
        })
        .collect();
    Ok(SentinelState { identity, info, monitored, peers, settings, users, certificate: replies.certificate })
}
