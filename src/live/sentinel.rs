//! The state of a Sentinel.

use std::collections::BTreeMap;

use super::connection::Limits;
use super::query::{Refusal, Server, query};
use super::request::Question;
use super::server_state::{Fields, Settings, identify};
use super::tls::Served;
use super::{Error, Identity};
use crate::servers::text::acl::Sensitive;

/// What a Sentinel reports about itself and the primaries it watches.
#[derive(Debug, Clone)]
pub struct SentinelState {
    pub identity: Identity,
    /// `INFO`.
    pub info: Fields,
    /// `SENTINEL MASTERS`, keyed by master name.
    pub watched: Result<BTreeMap<String, Fields>, Refusal>,
    /// Details of the requested primaries, keyed by master name.
    pub around: BTreeMap<String, Around>,
    /// Its own settings, as `SENTINEL CONFIG GET` prints them (6.2 and later). May hold a password.
    pub settings: Result<Settings, Refusal>,
    /// Its users, each as a line of an ACL file (6.2 and later).
    pub users: Result<Sensitive<Vec<Vec<u8>>>, Refusal>,
    pub served: Option<Served>,
}

/// A sentinel's view of the replicas and other sentinels of one primary.
#[derive(Debug, Clone)]
pub struct Around {
    /// Its replicas: `SENTINEL SLAVES`.
    pub replicas: Result<Vec<Fields>, Refusal>,
    /// The other sentinels: `SENTINEL SENTINELS`.
    pub sentinels: Result<Vec<Fields>, Refusal>,
    /// `SENTINEL CKQUORUM`, which replies with a `NOQUORUM` error if a failover is impossible.
    pub quorum: Result<String, Refusal>,
}

/// Reads the state that `drift` compares. `names` are the primaries that it should monitor.
pub async fn observe_sentinel(
    server: &Server,
    names: &[String],
    limits: Limits,
) -> Result<SentinelState, Error> {
    let mut requests = vec![Question::Info, Question::Watched, Question::SentinelSettings, Question::Users];
    for name in names {
        requests.extend([
            Question::ReplicasOf(name.clone()),
            Question::SentinelsOf(name.clone()),
            Question::Quorum(name.clone()),
        ]);
    }
    let mut replies = query(server, &requests, limits).await?;
    let (identity, info) = identify(replies.fields())?;
    let watched = replies.next::<Vec<Fields>>();
    let by_name = |fields: Fields| Some((fields.get("name")?.clone(), fields));
    let watched = watched.map(|list| list.into_iter().filter_map(by_name).collect());
    let settings = replies.next().map(Settings);
    let users = replies.next().map(Sensitive);
    let around = names
        .iter()
        .map(|name| {
            let around =
                Around { replicas: replies.next(), sentinels: replies.next(), quorum: replies.next() };
            (name.clone(), around)
        })
        .collect();
    Ok(SentinelState { identity, info, watched, around, settings, users, served: replies.served })
}
