//! What can go wrong with a change: each risk with its text. Other code says which one applies. Only the risks that
//! come from the steps themselves, such as a restart without a replica, are in `plan/`.
//!
//! A [`Risk`] is a category that the operator can accept, such as data loss. A [`Hazard`] is a warning with its
//! risks. A [`Harm`] names a hazard with a fixed text, and the functions below build those whose text varies.

mod settings;

use std::collections::BTreeSet;

use cachewright_model::access::Power;
use cachewright_model::{AnyNode, Deployment, NodeKind, Property, PropertyDifference, PropertyValue};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{
    CLUSTER_REPLICA_NO_FAILOVER, CLUSTER_REPLICA_VALIDITY_FACTOR, REPLICA_PRIORITY,
};

pub use self::settings::{DATA_SETTINGS, is_harmless, setting_hazard};
pub(crate) use self::settings::{effect_of_edit, later_hazard, possible_hazard, rules_out};
use super::types::{Hazard, Risk};

/// With `appendonly yes`, a server ignores its RDB file at startup.
pub const ENABLE_AOF_FIRST: &str = "run `CONFIG SET appendonly yes` before the restart, and wait until \
                                    `aof_rewrite_in_progress` in INFO persistence is 0: a server that restarts without \
                                    its append-only file starts without data";
pub const ONLY_SERVER_RESTARTS: &str =
    "clients get errors during the restart, because no other server takes over";

const NEW_ADDRESS: &str =
    "clients and servers that use the current address can no longer connect; see who is connected";
const NO_PASSWORD: &str =
    "anyone who reaches the port then gets in without a password; check who can reach it";
const OTHER_CODE: &str = "different code then runs with access to the server's data and passwords; make sure that you \
                          trust that code";
const OTHER_SYSTEM_USER: &str = "the server then runs with different permissions on its host; check them, and that the \
                                 server can still write its files";

/// The risks of turning TLS off, wherever the switch for it is.
const NO_TLS_RISKS: &[Risk] = &[Risk::Exposure, Risk::Lockout];
const NO_TLS: &str =
    "clients that use TLS can no longer connect, and the others send passwords and data in plain text";

/// A hazard whose text is always the same.
#[derive(Debug, Clone, Copy)]
pub enum Harm {
    // What cachewright cannot judge.
    NotAssessed,
    UnknownValue,
    UnknownVersion,
    UnknownData,
    UnknownSetting,
    OtherNamespace,
    OtherFacts,
    OtherTemplate,
    // Servers and their data.
    Replacement,
    LostInstance,
    UndeclaredServer,
    LeftBehindData,
    LostShard,
    PossiblyLostShard,
    LostModule,
    LostCompactionRules,
    EmptyStore,
    UnmountedData,
    MissingAof,
    EmptyPrimary,
    Unmonitored,
    OtherPurpose,
    OtherEndpoint,
    OtherQuorum,
    OtherPrimary,
    // A move to TLS, or back.
    ClosedPlainPort,
    PlaintextLinks,
    SentinelsNameTlsPort,
    SentinelsNamePlainPort,
    ClusterNamesTlsPort,
    ClusterNamesPlainPort,
    // Users.
    MorePermissions,
    NewPassword,
    NoPassword,
    FirstPassword,
    LostPassword,
    LostPermissions,
    LostUser,
    // The container or unit around a server.
    OtherCode,
    OtherSystemUser,
    SharedData,
    OtherMount,
    WritableRoot,
    LessMemory,
    FewerFiles,
    OtherVolume,
    TemporaryVolume,
    ReplacedClaim,
    OtherProject,
    OtherSecret,
    WiderReach,
    LostPort,
    LostName,
    LeftNetwork,
    OtherPolicy,
    // Keyspaces.
    MovedKeys,
    OtherFormat,
    MovedCache,
    OtherTags,
    SharedTags,
    NewQueue,
    ShorterTtl,
    // What only makes a later failure worse.
    LowerPromise,
    LowerLint,
    LostFact,
    NoAlerts,
    VolatileDir,
    NoStartScript,
    NoWait,
    RarerBackups,
    RenamedBackups,
    OtherBackupPassword,
    NoAccessKey,
}

impl Harm {
    pub fn hazard(self) -> Hazard {
        Hazard::new(self.risk(), self.warning())
    }

    /// `None` if the change needs a look, but no `--accept`.
    fn risk(self) -> Option<Risk> {
        match self {
            Self::Replacement
            | Self::LostShard
            | Self::PossiblyLostShard
            | Self::LostModule
            | Self::LostCompactionRules
            | Self::EmptyStore
            | Self::UnmountedData
            | Self::MissingAof
            | Self::OtherVolume
            | Self::TemporaryVolume
            | Self::ReplacedClaim
            | Self::LeftBehindData
            | Self::OtherProject => Some(Risk::DataLoss),
            Self::NotAssessed
            | Self::UnknownValue
            | Self::UnknownVersion
            | Self::UnknownData
            | Self::LostInstance
            | Self::OtherNamespace
            | Self::OtherFacts
            | Self::OtherTemplate => Some(Risk::Unchecked),
            Self::NoPassword | Self::WiderReach | Self::PlaintextLinks => Some(Risk::Exposure),
            Self::UndeclaredServer => Some(Risk::Removal),
            Self::LessMemory | Self::UnknownSetting => Some(Risk::Downtime),
            Self::Unmonitored
            | Self::ClosedPlainPort
            | Self::SentinelsNameTlsPort
            | Self::SentinelsNamePlainPort
            | Self::ClusterNamesTlsPort
            | Self::ClusterNamesPlainPort
            | Self::FewerFiles
            | Self::FirstPassword
            | Self::LostPassword
            | Self::LostPermissions
            | Self::LostUser
            | Self::LostPort
            | Self::LostName => Some(Risk::Lockout),
            Self::EmptyPrimary
            | Self::OtherPurpose
            | Self::OtherEndpoint
            | Self::OtherQuorum
            | Self::OtherPrimary
            | Self::MorePermissions
            | Self::NewPassword
            | Self::OtherCode
            | Self::OtherSystemUser
            | Self::SharedData
            | Self::OtherMount
            | Self::OtherSecret
            | Self::WritableRoot
            | Self::LeftNetwork
            | Self::OtherPolicy
            | Self::MovedKeys
            | Self::OtherFormat
            | Self::MovedCache
            | Self::OtherTags
            | Self::SharedTags
            | Self::NewQueue
            | Self::ShorterTtl
            | Self::LowerPromise
            | Self::LowerLint
            | Self::LostFact
            | Self::NoAlerts
            | Self::VolatileDir
            | Self::NoStartScript
            | Self::NoWait
            | Self::RarerBackups
            | Self::RenamedBackups
            | Self::OtherBackupPassword
            | Self::NoAccessKey => None,
        }
    }

    #[expect(clippy::too_many_lines, reason = "it is a table")]
    fn warning(self) -> &'static str {
        match self {
            Self::NotAssessed => "not assessed: cachewright does not know the effects of this change",
            Self::UnknownValue => "not assessed: the old or new value could not be read",
            Self::UnknownSetting => "the server does not start, because it does not know the setting",
            Self::UnknownData => {
                "not assessed: if the server keeps data, this change can lose it, or make it unreadable for the old version"
            }
            Self::UnknownVersion => {
                "not assessed: a version is not stated or not known; make sure that the new server can load the old data"
            }
            Self::OtherNamespace => {
                "not assessed: if the server currently runs in a different namespace, the new server starts empty, \
                 under another name"
            }
            Self::OtherFacts => {
                "not assessed: this comparison trusts the edited facts file; to verify the facts, learn them again \
                 from a server"
            }
            Self::OtherTemplate => {
                "not assessed: a template can put anything into the rendered files; review the rendered files"
            }
            Self::OtherPurpose => {
                "the lint rules and the safeguards against data loss depend on the purpose; make sure that the new \
                 purpose is right"
            }
            Self::OtherEndpoint => {
                "clients and `drift` then log in at the new endpoint; make sure that it belongs to the same cache"
            }
            Self::OtherQuorum => {
                "a higher quorum can prevent a failover, and a lower one can start one too soon; compare the quorum \
                 with the number of sentinels"
            }
            Self::OtherPrimary => {
                "the sentinel logs in at this address, and sends clients there; make sure that it is the primary"
            }
            Self::MorePermissions => {
                "the user's clients can do more than before; make sure that they need these permissions"
            }
            Self::NewPassword => {
                "anyone who has the new password can log in; check where the password comes from"
            }
            Self::OtherCode => OTHER_CODE,
            Self::OtherSystemUser => OTHER_SYSTEM_USER,
            Self::SharedData => {
                "members of the server's Unix group can then read its data files; check who is in that group"
            }
            Self::OtherMount => "the server then sees different files; check what is mounted",
            Self::WritableRoot => {
                "a compromised server can then change its own binaries; make sure that it needs a writable root file \
                 system"
            }
            Self::LessMemory => {
                "a server that needs more memory than the new limit is killed; compare `used_memory_rss` in INFO \
                 memory, and leave room for a fork"
            }
            Self::FewerFiles => {
                "the server then accepts fewer clients; compare `connected_clients` in INFO clients"
            }
            Self::Replacement => {
                "the new servers start without data, at another address; create them under another name, copy the data, \
                 and move the clients"
            }
            Self::LostInstance => {
                "not assessed: any cache instance that this key no longer creates is deleted with its data; read the plan of Terraform"
            }
            Self::UndeclaredServer => "make sure that no client still uses this server, or needs its data",
            Self::LostShard => {
                "the keys of a removed shard are lost: move its slots away first, with `apply --no-ssh`"
            }
            Self::PossiblyLostShard => {
                "if this is the last node of its shard, the shard's keys are lost: see CLUSTER NODES, and move the \
                 node's slots away first"
            }
            // `rdbLoadObject` in rdb.c fails on a key whose module is not loaded.
            Self::LostModule => {
                "a server does not start if its data files have keys of a module that it lacks, and the module's \
                 commands fail; make sure that nothing uses the module"
            }
            // Seen with v8.8.0 of the module, both in an atomic move and key by key.
            Self::LostCompactionRules => {
                "time series lose their compaction rules when their slot moves, so downsampling stops: list the rules \
                 with `TS.INFO` first, and create them again afterwards"
            }
            Self::EmptyStore => "this store or queue saves nothing, so its data is lost in the restart",
            Self::UnmountedData => {
                "the server saves its data inside its container, so a new container starts empty: copy the data into a \
                 volume first"
            }
            Self::MissingAof => {
                "a server that restarts with `appendonly yes` ignores its snapshot, and starts empty: turn the setting on \
                 with CONFIG SET first"
            }
            Self::EmptyPrimary => {
                "the replicas of a primary that restarts empty become empty too: fail over first"
            }
            Self::Unmonitored => "clients that ask the sentinels for this name no longer find a primary",
            Self::ClosedPlainPort => {
                "clients without TLS are disconnected, and can no longer connect; see who is connected"
            }
            Self::PlaintextLinks => "the servers then send each other passwords and data in plain text",
            Self::SentinelsNameTlsPort => {
                "the sentinels then give clients only the primary's TLS port, even clients that query them without \
                 TLS. Clients that use the sentinels must use TLS from then on"
            }
            Self::SentinelsNamePlainPort => {
                "the sentinels then give clients only the primary's plain port. Clients that use the sentinels must \
                 not use TLS from then on"
            }
            Self::ClusterNamesTlsPort => {
                "this version then redirects all clients to the TLS ports. Clients must use TLS from then on"
            }
            Self::ClusterNamesPlainPort => {
                "this version then redirects all clients to the plain ports. Clients must not use TLS from then on"
            }
            Self::NoPassword => NO_PASSWORD,
            Self::FirstPassword => "clients that send no password can then no longer connect",
            Self::LostPassword => {
                "clients with other passwords can then no longer log in. Give them the new one first"
            }
            Self::LostPermissions => "clients that log in as this user may lose their login or permissions",
            Self::LostUser => "deleting the user disconnects its clients",
            Self::LeftBehindData => {
                "its data stays behind: if the newly declared server replaces it, that server starts without this data"
            }
            Self::TemporaryVolume => {
                "a persistent volume becomes temporary: if the server keeps its data there, it starts empty, and loses its data whenever its pod or container is replaced"
            }
            Self::ReplacedClaim => {
                "Kubernetes refuses this edit of a bound claim, and a new claim may get an empty volume: copy the data first"
            }
            Self::OtherVolume => {
                "the server then loads what is in the new place, or starts empty; check that the right data is there"
            }
            Self::OtherProject => {
                "the project's volumes get new names, so the server starts empty: copy the data first"
            }
            Self::OtherSecret => "if this changes a password, make sure that all clients have the new one",
            Self::WiderReach => {
                "more clients can reach the server; check who can, and that it needs a password"
            }
            Self::LostPort => {
                "clients that use the old port or address can no longer connect; see who is connected"
            }
            Self::LostName => NEW_ADDRESS,
            Self::LeftNetwork => {
                "clients on a network that the server leaves can no longer connect; check which networks they are on"
            }
            Self::OtherPolicy => {
                "new clients may get access, or current ones may lose it; check which clients the policy allows"
            }
            Self::MovedKeys => "the application no longer finds the existing keys: copy those that it needs",
            Self::OtherFormat => "the existing keys have the old format: give the keyspace a new prefix",
            Self::MovedCache => {
                "the keyspace starts empty, and old and new application processes do not see each other's \
                 invalidations: replace all processes at once, or accept stale values until `ttl` ends"
            }
            Self::OtherTags => {
                "old and new application processes use different tags, and miss each other's invalidations: replace \
                 all processes at once, or accept stale values until `ttl` ends"
            }
            Self::SharedTags => {
                "application processes with the old client change this keyspace's tags without taking the keyspace \
                 into account: replace all of them before you use the keyspace"
            }
            Self::ShorterTtl => {
                "the keyspace's keys expire sooner, and nothing reloads them; check that the application no longer \
                 needs them by then"
            }
            Self::NewQueue => {
                "application processes with the old client do not see queued writes: replace all of them before the \
                 first `put`"
            }
            Self::LowerPromise => "`check` then accepts a layout that survives fewer failures",
            Self::LowerLint => "`check` then lets these findings pass in later edits",
            Self::LostFact => "without it, `check` can no longer test what depends on it",
            Self::NoAlerts => "alerts that depend on it no longer report a failure",
            Self::VolatileDir => "a reboot empties this directory, so the nodes then lose their files",
            Self::NoStartScript => {
                "plain files have no start script that keeps roles and guards data at a restart"
            }
            Self::NoWait => "writes no longer wait for a replica, so a failover can lose them",
            Self::RarerBackups => "backups are made less often, so a restore loses more writes",
            Self::RenamedBackups => {
                "the backups get another name, so `restore` no longer finds the old ones by itself"
            }
            Self::OtherBackupPassword => {
                "backups fail until the repository accepts the new password: see `cachewright explain \
                 backup#change-the-password`"
            }
            Self::NoAccessKey => "backups fail unless the role of the machine may use the bucket",
        }
    }
}

/// The risk of changing a property of a managed cache. The settings that the property implies have risks of their own.
pub(super) fn property_hazard(
    difference: &PropertyDifference<'_>,
    old: &Deployment,
    new: &Deployment,
) -> Option<Hazard> {
    let from = old.managed.as_ref()?;
    let to = new.managed.as_ref()?;
    let is_lowered = to.replicas < from.replicas || difference.new.value == PropertyValue::Switch(false);
    let (risks, warning): (&[Risk], _) = match difference.property {
        Property::Version => (&[Risk::Irreversible], "an upgrade cannot be undone"),
        Property::Size | Property::Shards if new.total_memory() < old.total_memory() => (
            &[Risk::Eviction],
            "the cache then has less memory: keys are evicted, or the change fails if they do not fit",
        ),
        Property::Tls if new.tls.is_none() => (NO_TLS_RISKS, NO_TLS),
        Property::Tls | Property::Topology => {
            (&[Risk::Lockout], "clients must be reconfigured for this change, or they can no longer connect")
        }
        Property::Snapshots if to.snapshot_days < from.snapshot_days => {
            (&[Risk::DataLoss], "older snapshots are deleted")
        }
        Property::Replicas if to.replicas == 0 => {
            (&[Risk::Removal], "without replicas, only the primary has the data")
        }
        Property::Failover | Property::MultiAz | Property::Replicas if is_lowered => (
            &[],
            "the cache then survives fewer failures; make sure that the application can cope with a longer outage",
        ),
        Property::Port => (&[Risk::Lockout], NEW_ADDRESS),
        Property::EncryptionAtRest | Property::Plan | Property::Subscription | Property::Database => {
            return Some(Harm::NotAssessed.hazard());
        }
        // The harmless direction of those above, and what has its risks as settings or users.
        Property::Size
        | Property::Shards
        | Property::Snapshots
        | Property::Replicas
        | Property::Failover
        | Property::MultiAz
        | Property::NodeType
        | Property::Persistence
        | Property::Password
        | Property::Users => return None,
    };
    Some(Hazard::new(risks.iter().copied(), warning))
}

/// The risk of removing a node from this deployment, which still has nodes afterwards if `has_successors`. The loss of a
/// whole shard is [`Harm::LostShard`].
pub fn removal_hazard(deployment: &Deployment, has_successors: bool) -> Hazard {
    if deployment.managed.is_some() {
        return Hazard::new(
            [Risk::DataLoss],
            "the cache is deleted with its data; a cache with a new name starts empty",
        );
    }
    let warning = match deployment.kind {
        NodeKind::Server if deployment.is_standalone() || !has_successors => {
            let warning = "no remaining server has this server's data, and any new one starts empty; make sure that no \
                           client still uses the server";
            return Hazard::new([Risk::DataLoss, Risk::Removal], warning);
        }
        NodeKind::Server if deployment.platform.has_plain_files() => {
            "a failover may have made this node a primary: before you stop it, make sure that it is a replica, and that no \
             client depends on its address"
        }
        NodeKind::Server | NodeKind::Sentinel => "make sure that no client depends on this node's address",
        NodeKind::Memcached => {
            "this server's items are lost; remove the server from the clients' server lists first"
        }
    };
    Hazard::new([Risk::Removal], warning)
}

/// Whether a node keeps its keys without its data files, as with a new engine: `apply` restarts it as a
/// replica, which copies the keys from its primary.
pub fn can_restart_without_files(node: &AnyNode<'_>) -> bool {
    node.platform().has_units() && node.deployment.has_replicas()
}

/// The warning of [`Risk::DataLoss`] for a replica that starts without keys, if it can be promoted before its first sync.
/// Behind Sentinel, our scripts prevent that. A cluster does so itself, by the age of the replica's data: checked on
/// Redis 6.2, 7.4 and 8.0, and Valkey 9.1.
pub fn empty_promotion(node: &AnyNode<'_>) -> Option<&'static str> {
    let config = node.directives()?;
    if node.deployment.in_cluster() {
        let is_eligible = node.deployment.has_replicas()
            && config.number(CLUSTER_REPLICA_VALIDITY_FACTOR) == Some(0)
            && !config.bool_equals(CLUSTER_REPLICA_NO_FAILOVER, true);
        return is_eligible.then_some(
            "with `cluster-replica-validity-factor` 0, the replica takes over without any keys if its primary fails \
             before the first sync has ended: raise that setting for this change",
        );
    }
    let is_eligible = node.deployment.is_monitored()
        && node.platform().has_plain_files()
        && config.number(REPLICA_PRIORITY) != Some(0);
    is_eligible.then_some(
        "Sentinel promotes the replica without any keys if its primary fails before the first sync has ended: give \
         it `replica-priority` 0 until then",
    )
}

/// The warning of [`Risk::Irreversible`] for an upgrade of a server of our own.
pub fn no_way_back(from: Release, to: Release) -> String {
    format!("{from} cannot load what {to} writes: to be able to go back, copy the data first")
}

/// A new version that cannot load the data files of the old one. With `misses_aof`, it does not even find them.
pub fn incompatible_data(old_name: &str, new_name: &str, misses_aof: bool) -> Hazard {
    let outcome =
        if misses_aof { "starts empty (with `appendonly yes`) or not at all" } else { "does not start" };
    let warning = format!(
        "{new_name} {outcome} with the data files of {old_name}. Set up new servers beside these, and copy the keys with a \
         migration tool"
    );
    Hazard::new([Risk::DataLoss], warning)
}

/// A new engine that may load the data of the old one, where `apply` cannot try that on a replica.
pub fn foreign_data(old_name: &str, new_name: &str) -> Hazard {
    let warning = format!(
        "{new_name} does not start with the data files of {old_name}, unless it has `rdb-version-check relaxed` and \
         knows all their types. See `cachewright explain upgrade#between-redis-and-valkey`"
    );
    Hazard::new([Risk::DataLoss], warning)
}

/// See [`can_share_cluster`](super::compatibility::can_share_cluster).
pub fn mixed_cluster(old_name: &str, new_name: &str) -> Hazard {
    let warning = format!(
        "{old_name} and {new_name} cannot be in one cluster: Valkey then gives clients wrong addresses, and damages \
         its cluster file. Set up a new cluster beside this one, and copy the keys with `cachewright restore --from`"
    );
    Hazard::new([Risk::Downtime], warning)
}

/// The risk of a user who can do more than before.
pub(super) fn new_powers(powers: &BTreeSet<Power>) -> Hazard {
    let powers: Vec<String> = powers.iter().map(ToString::to_string).collect();
    Hazard::new(
        [Risk::Exposure],
        format!(
            "anyone who logs in as this user can then {}; make sure that the user needs this",
            powers.join(", ")
        ),
    )
}

/// A new version that reads a user's rules in another way. `losses` is such as `loses &*`.
pub(super) fn reinterpreted_rules(losses: &str) -> Hazard {
    Hazard::new([Risk::Lockout], format!("with the new version, the user {losses}"))
}

/// `outage` is such as "does not survive the failure of the zone `a`: …".
pub(super) fn new_outage(outage: &str) -> Hazard {
    Hazard::new([], format!("the deployment then {outage}"))
}

/// A secret that `owner` uses, and that now reaches other servers too.
pub(super) fn shared_secret(owner: &Deployment) -> Hazard {
    Hazard::new([], format!("a break-in at these servers then also reveals this secret of {owner}"))
}

/// A write-behind queue, by its key, that no client flushes any more.
pub fn lost_queue(queue: &str) -> Hazard {
    let warning = format!(
        "drain the queue first, or its acknowledged writes are never saved: stop the calls of `put`, and run `flush` \
         with the old client until `HLEN {queue}`, sent as an admin, is 0"
    );
    Hazard::new([Risk::DataLoss], warning)
}
