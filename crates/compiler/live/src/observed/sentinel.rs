//! Parses what a sentinel knows about primaries, replicas and other sentinels (`addReplySentinelRedisInstance` in
//! sentinel.c).

use std::collections::BTreeMap;

use cachewright_model::peers::Address;
use cachewright_servers::names::{CONFIG_EPOCH, DOWN_AFTER_MILLISECONDS};

use super::{Rows, SetProblem};
use crate::RequestError;

/// Two periods of hello messages (`SENTINEL_PUBLISH_PERIOD`).
const MAX_HELLO_AGE_MILLISECONDS: u64 = 4000;

/// A primary that a sentinel monitors.
#[derive(Debug, Clone, Default)]
pub struct Monitored {
    pub primary: Instance,
    pub quorum: Option<usize>,
    /// How many other sentinels it knows, reachable or not.
    pub other_sentinels: Option<usize>,
    /// How many replicas it knows. It does not list those with `replica-announced no`.
    pub replica_count: Option<usize>,
    /// The version of this configuration. Of two sentinels that disagree, the one with the higher epoch wins.
    pub epoch: Option<u64>,
    pub down_after_milliseconds: Option<u64>,
    /// `None` if they were not requested.
    pub peers: Option<MonitoredPeers>,
}

/// A sentinel's view of the replicas and other sentinels of one primary.
#[derive(Debug, Clone)]
pub struct MonitoredPeers {
    /// `SENTINEL SLAVES`.
    pub replicas: Result<Vec<Instance>, RequestError>,
    /// `SENTINEL SENTINELS`.
    pub sentinels: Result<Vec<Instance>, RequestError>,
    /// `SENTINEL CKQUORUM`, which replies with a `NOQUORUM` error if a failover is impossible.
    pub quorum_check: Result<String, RequestError>,
}

/// A server or another sentinel, as a sentinel sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub struct Instance {
    pub host: String,
    pub port: u16,
    /// The `run_id` of a server, or the ID of a sentinel. `None` until it has answered once.
    pub run_id: Option<String>,
    /// `s_down`: it has not answered this sentinel for `down-after-milliseconds`.
    pub is_down: bool,
    /// `o_down`: a quorum agrees.
    pub is_agreed_down: bool,
    pub is_disconnected: bool,
    pub is_failing_over: bool,
    /// Whether it is a replica that reports to the sentinel that it has no link to its primary.
    pub has_broken_link: bool,
    /// Whether it is a sentinel whose hello messages still arrive, through the servers.
    pub sends_hellos: bool,
}

/// A reply with one map for each instance.
type InstanceRows = Result<Vec<BTreeMap<String, String>>, RequestError>;

impl Monitored {
    /// Parses `SENTINEL MASTERS` into the primaries by master name, without their peers.
    pub(crate) fn parse_all(reply: InstanceRows) -> Result<BTreeMap<String, Self>, RequestError> {
        reply?.into_iter().map(|rows| Monitored::parse(&Rows(rows)).ok_or(RequestError::Malformed)).collect()
    }

    /// Parses one primary, and returns it with its master name.
    fn parse(rows: &Rows) -> Option<(String, Self)> {
        let name = rows.text("name")?.to_owned();
        let monitored = Monitored {
            primary: Instance::parse(rows)?,
            quorum: rows.parse("quorum"),
            other_sentinels: rows.parse("num-other-sentinels"),
            replica_count: rows.parse("num-slaves"),
            // The epoch is unsigned, but a sentinel prints it with a sign.
            epoch: rows.parse(CONFIG_EPOCH).map(i64::cast_unsigned),
            down_after_milliseconds: rows.parse(DOWN_AFTER_MILLISECONDS),
            peers: None,
        };
        Some((name, monitored))
    }

    /// The replicas that the sentinel lists. Empty if they were not requested, or the request failed.
    pub fn replicas(&self) -> impl Iterator<Item = &Instance> {
        self.peers.iter().flat_map(|peers| peers.replicas.iter().flatten())
    }

    /// The other sentinels that the sentinel lists. Empty if they were not requested, or the request failed.
    pub fn sentinels(&self) -> impl Iterator<Item = &Instance> {
        self.peers.iter().flat_map(|peers| peers.sentinels.iter().flatten())
    }

    /// Whether it reaches enough sentinels for a failover. `SENTINEL CKQUORUM` still counts one that has just stopped, until
    /// `down-after-milliseconds` have passed (`sentinelIsQuorumReachable` in sentinel.c).
    pub fn has_quorum(&self) -> bool {
        let voters = 1 + self.sentinels().count();
        let reachable = 1 + self.sentinels().filter(|sentinel| sentinel.is_reachable()).count();
        self.peers.as_ref().is_some_and(|peers| peers.quorum_check.is_ok()) && reachable > voters / 2
    }

    /// Why `SENTINEL CKQUORUM` failed, if it did.
    pub fn quorum_error(&self) -> Option<&RequestError> {
        self.peers.as_ref()?.quorum_check.as_ref().err()
    }
}

impl Instance {
    /// Parses `SENTINEL SLAVES` or `SENTINEL SENTINELS`.
    pub(crate) fn parse_all(reply: InstanceRows) -> Result<Vec<Self>, RequestError> {
        reply?.into_iter().map(|rows| Instance::parse(&Rows(rows)).ok_or(RequestError::Malformed)).collect()
    }

    fn parse(rows: &Rows) -> Option<Self> {
        let flags: Vec<&str> = rows.text("flags")?.split(',').collect();
        Some(Instance {
            host: rows.text("ip")?.to_owned(),
            port: rows.parse("port")?,
            run_id: rows.text("runid").filter(|id| !id.is_empty()).map(str::to_owned),
            is_down: flags.contains(&"s_down"),
            is_agreed_down: flags.contains(&"o_down"),
            is_disconnected: flags.contains(&"disconnected"),
            is_failing_over: flags.contains(&"failover_in_progress"),
            // Until the first INFO, the status is `err`, and the host `?`.
            has_broken_link: rows.text("master-link-status") == Some("err")
                && rows.text("master-host") != Some("?"),
            sends_hellos: rows
                .parse("last-hello-message")
                .is_some_and(|age: u64| age <= MAX_HELLO_AGE_MILLISECONDS),
        })
    }

    pub fn is_reachable(&self) -> bool {
        SetProblem::from_instance(self).is_none()
    }

    pub fn address(&self) -> Address {
        Address::new(&self.host, self.port)
    }
}
