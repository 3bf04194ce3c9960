//! Where a value came from.

use cachewright_diagnostic::Span;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Origin {
    /// The default of the version, or of the managed service.
    Default,
    /// A profile's `config`, at the setting's key.
    Profile(Span),
    /// The deployment's own table, at the setting's key.
    Deployment(Span),
    /// The table of one node, at the setting's key.
    Node(Span),
    /// Derived from the part of the spec at the span.
    Derived(Derivation, Span),
    /// A line of the server's own files or a flag, at the setting's name, or a parameter of a managed service.
    Written(Option<Span>),
    /// A running server reports it.
    Reported,
    /// A running server reports it, and would need a line for it. The span names the server and the setting.
    Running(Span),
}

impl Origin {
    pub fn span(self) -> Option<Span> {
        match self {
            Origin::Default | Origin::Reported => None,
            Origin::Written(span) => span,
            Origin::Profile(span)
            | Origin::Running(span)
            | Origin::Deployment(span)
            | Origin::Node(span)
            | Origin::Derived(_, span) => Some(span),
        }
    }

    /// Whether the server's files have a line for it.
    pub fn is_configured(self) -> bool {
        !matches!(self, Origin::Default | Origin::Reported)
    }
}

/// The source of a derived value. Its `Display` text completes "derived from ...".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display)]
pub enum Derivation {
    #[strum(to_string = "the host's address")]
    HostAddress,
    /// Where a server listens. Unlike the address that it announces, this need not be the one that others dial.
    #[strum(to_string = "the host's address")]
    ListenAddress,
    /// The deployment's base port plus the node's index on its host.
    #[strum(to_string = "the deployment's port")]
    Port,
    #[strum(to_string = "the topology")]
    Topology,
    #[strum(to_string = "the data directory")]
    DataDir,
    #[strum(to_string = "the node's name")]
    NodeName,
    #[strum(to_string = "the users")]
    Users,
    #[strum(to_string = "the replication credentials")]
    Replication,
    #[strum(to_string = "the sentinels' credentials")]
    SentinelAuth,
    #[strum(to_string = "the observer's credentials")]
    Observer,
    #[strum(to_string = "the backup table")]
    Backup,
    #[strum(to_string = "the proxy table")]
    Proxy,
    #[strum(to_string = "`replica-of`")]
    ReplicaOf,
    #[strum(to_string = "the TLS table")]
    Tls,
    #[strum(to_string = "`modules`")]
    Modules,
    #[strum(to_string = "the platform")]
    Platform,
    #[strum(to_string = "its use as a cache, which must not serve old values after a crash")]
    Cache,
    #[strum(to_string = "the default for all but a cache, so that a crash keeps the keys")]
    Durability,
    #[strum(to_string = "its automatic failover, to limit the writes that a network partition loses")]
    Partitions,
}

impl Derivation {
    /// Whether a setting from this source is only a default, which a plain value under `config` replaces.
    pub fn is_replaceable(self) -> bool {
        matches!(
            self,
            Derivation::ListenAddress
                | Derivation::NodeName
                | Derivation::Backup
                | Derivation::ReplicaOf
                | Derivation::Platform
                | Derivation::Cache
                | Derivation::Durability
                | Derivation::Partitions
        )
    }
}
