//! The read-only commands that [`super::observe`] may send. It sends no others.

use std::borrow::Cow;

/// The channel on which sentinels announce themselves.
pub(super) const HELLO_CHANNEL: &str = "__sentinel__:hello";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    Info,
    /// INFO including command statistics.
    Statistics,
    Settings,
    /// A hidden setting, which `CONFIG GET *` omits.
    Setting(&'static str),
    Users,
    ClusterNodes,
    ClusterState,
    Watched,
    ReplicasOf(String),
    SentinelsOf(String),
    /// Whether enough sentinels are reachable for a failover.
    Quorum(String),
    SentinelSettings,
    /// How many sentinels subscribe to a server's hello channel.
    Listeners,
}

impl Question {
    /// The command and its arguments.
    pub fn words(&self) -> Vec<Cow<'_, str>> {
        let fixed = |words: &'static [&'static str]| words.iter().map(|word| Cow::Borrowed(*word)).collect();
        let sentinel =
            |subcommand: &'static str, name| vec!["SENTINEL".into(), subcommand.into(), Cow::Borrowed(name)];
        match self {
            Question::Info => fixed(&["INFO"]),
            Question::Statistics => fixed(&["INFO", "all"]),
            Question::Settings => fixed(&["CONFIG", "GET", "*"]),
            Question::Setting(name) => vec!["CONFIG".into(), "GET".into(), Cow::Borrowed(name)],
            Question::Users => fixed(&["ACL", "LIST"]),
            Question::ClusterNodes => fixed(&["CLUSTER", "NODES"]),
            Question::ClusterState => fixed(&["CLUSTER", "INFO"]),
            Question::Watched => fixed(&["SENTINEL", "MASTERS"]),
            Question::ReplicasOf(name) => sentinel("SLAVES", name),
            Question::SentinelsOf(name) => sentinel("SENTINELS", name),
            Question::Quorum(name) => sentinel("CKQUORUM", name),
            Question::Listeners => fixed(&["PUBSUB", "NUMSUB", HELLO_CHANNEL]),
            Question::SentinelSettings => fixed(&["SENTINEL", "CONFIG", "GET", "*"]),
        }
    }
}
