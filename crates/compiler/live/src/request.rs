//! The read-only commands that [`super::observe`] may send. It sends no others.

use std::borrow::Cow;

use cachewright_model::StatusKey;

/// The channel on which sentinels announce themselves.
pub const HELLO_CHANNEL: &str = "__sentinel__:hello";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Info,
    /// INFO including command statistics.
    InfoAll,
    ConfigGetAll,
    /// A hidden setting, which `CONFIG GET *` omits.
    ConfigGet(&'static str),
    AclList,
    ModuleList,
    ClusterNodes,
    ClusterInfo,
    SentinelMasters,
    ReplicasOf(String),
    SentinelsOf(String),
    /// Whether enough sentinels are reachable for a failover.
    CheckQuorum(String),
    SentinelConfigGetAll,
    /// How many sentinels subscribe to a server's hello channel.
    HelloSubscribers,
    ClientList,
    /// The part of `CLIENT LIST` that subscribes to a channel.
    Subscribers,
    CommandInfo(Vec<String>),
    GetStatus(StatusKey),
    /// Shows whether the key exists. Unlike `EXISTS`, it counts as neither a hit nor a miss.
    SizeOfStatus(StatusKey),
}

impl Request {
    /// The command and its arguments.
    pub fn args(&self) -> Vec<Cow<'_, str>> {
        let words = match self {
            Request::Info => vec!["INFO"],
            Request::InfoAll => vec!["INFO", "all"],
            Request::ConfigGetAll => vec!["CONFIG", "GET", "*"],
            Request::ConfigGet(name) => vec!["CONFIG", "GET", name],
            Request::AclList => vec!["ACL", "LIST"],
            Request::ModuleList => vec!["MODULE", "LIST"],
            Request::ClusterNodes => vec!["CLUSTER", "NODES"],
            Request::ClusterInfo => vec!["CLUSTER", "INFO"],
            Request::SentinelMasters => vec!["SENTINEL", "MASTERS"],
            Request::ReplicasOf(name) => vec!["SENTINEL", "SLAVES", name],
            Request::SentinelsOf(name) => vec!["SENTINEL", "SENTINELS", name],
            Request::CheckQuorum(name) => vec!["SENTINEL", "CKQUORUM", name],
            Request::SentinelConfigGetAll => vec!["SENTINEL", "CONFIG", "GET", "*"],
            Request::HelloSubscribers => vec!["PUBSUB", "NUMSUB", HELLO_CHANNEL],
            Request::ClientList => vec!["CLIENT", "LIST"],
            Request::Subscribers => vec!["CLIENT", "LIST", "TYPE", "pubsub"],
            Request::CommandInfo(names) => {
                ["COMMAND", "INFO"].into_iter().chain(names.iter().map(String::as_str)).collect()
            }
            Request::GetStatus(key) => vec!["GET", key.name()],
            Request::SizeOfStatus(key) => vec!["MEMORY", "USAGE", key.name()],
        };
        words.into_iter().map(Cow::Borrowed).collect()
    }
}
