//! The read-only commands that [`super::observe`] may send. It sends no others.

use std::borrow::Cow;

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
    CommandInfo(Vec<&'static str>),
}

impl Request {
    /// The command and its arguments.
    pub fn args(&self) -> Vec<Cow<'_, str>> {
        let fixed = |words: &'static [&'static str]| words.iter().map(|word| Cow::Borrowed(*word)).collect();
        let sentinel =
            |subcommand: &'static str, name| vec!["SENTINEL".into(), subcommand.into(), Cow::Borrowed(name)];
        match self {
            Request::Info => fixed(&["INFO"]),
            Request::InfoAll => fixed(&["INFO", "all"]),
            Request::ConfigGetAll => fixed(&["CONFIG", "GET", "*"]),
            Request::ConfigGet(name) => vec!["CONFIG".into(), "GET".into(), Cow::Borrowed(name)],
            Request::AclList => fixed(&["ACL", "LIST"]),
            Request::ModuleList => fixed(&["MODULE", "LIST"]),
            Request::ClusterNodes => fixed(&["CLUSTER", "NODES"]),
            Request::ClusterInfo => fixed(&["CLUSTER", "INFO"]),
            Request::SentinelMasters => fixed(&["SENTINEL", "MASTERS"]),
            Request::ReplicasOf(name) => sentinel("SLAVES", name),
            Request::SentinelsOf(name) => sentinel("SENTINELS", name),
            Request::CheckQuorum(name) => sentinel("CKQUORUM", name),
            Request::HelloSubscribers => fixed(&["PUBSUB", "NUMSUB", HELLO_CHANNEL]),
            Request::ClientList => fixed(&["CLIENT", "LIST"]),
            Request::Subscribers => fixed(&["CLIENT", "LIST", "TYPE", "pubsub"]),
            Request::CommandInfo(names) => {
                ["COMMAND", "INFO"].iter().chain(names).map(|word| Cow::Borrowed(*word)).collect()
            }
            Request::SentinelConfigGetAll => fixed(&["SENTINEL", "CONFIG", "GET", "*"]),
        }
    }
}
