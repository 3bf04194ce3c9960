//! The steps of a plan.

use cachewright_change::compatibility::Obstacle;
use cachewright_change::running::certificate::CertificateFault;
use cachewright_change::tls_move::Direction;
use cachewright_change::{Risk, Subject};
use cachewright_live::Address;
use cachewright_model::Slots;
use cachewright_servers::catalog::Release;

use super::DataFiles;
use super::condition::Condition;
use super::report;
use super::work::{RestartReason, Update};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub group: String,
    /// The members that it acts on. For [`Operation::Monitor`], [`Operation::ResetSentinel`] and
    /// [`Operation::StopSentinels`], the watchers.
    pub nodes: Vec<String>,
    pub operation: Operation,
    /// What must hold before it starts.
    pub requires: Vec<Condition>,
    /// What must hold before it is done.
    pub until: Vec<Condition>,
    pub risks: Vec<Warning>,
    /// An effect that needs no `--accept`, but may surprise.
    pub note: Option<&'static str>,
    /// The data that it copies from one server to another.
    pub transfer: Option<Transfer>,
    /// Whether `failover` is the way around it.
    pub is_avoided_by_failover: bool,
    /// Whether it starts servers that are new, and so have no data of their own.
    pub is_first_start: bool,
    pub(super) phase: Phase,
}

/// The sizes are estimates, in bytes of memory on the source. They are 0 in a plan that has not read the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Transfer {
    /// Replicas copy all data of their primary. The size is the sum for all nodes of the step.
    FullSync { bytes: u64 },
    /// The keys of slots move to another shard.
    Slots { bytes: u64 },
}

impl Transfer {
    pub fn bytes(self) -> u64 {
        match self {
            Transfer::FullSync { bytes } | Transfer::Slots { bytes } => bytes,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Operation {
    /// Something that a person must do first.
    Manual(Blocker),
    /// Nothing can be planned until the conditions hold.
    Wait,
    /// Installs the rendered files, the unit and the secrets.
    Install,
    /// Moves the data files and the working file of a stopped server into a new directory, so that it starts as a new one.
    SetAside,
    /// Stops and disables another unit that wants the node's port, and keeps it from starting again.
    Retire(String),
    /// Changes running servers, in a way that survives a restart.
    Configure(Vec<Update>),
    /// Stops all watchers. A step of their own group starts them again.
    StopSentinels,
    /// Makes the updates of `Work::switch_updates` on all nodes at once.
    SwitchTls(Direction),
    /// Sets `replica-priority` to the spec's value.
    SetPriority {
        priority: u32,
        /// Whether the current value only marks the node as a temporary primary.
        ends_stand_in: bool,
    },
    Start,
    /// Saves the data, and keeps that file on the host as the way back from an upgrade.
    Snapshot,
    Restart(Vec<RestartReason>),
    /// Compares the keys of a replica with those of its primary on the other engine.
    Verify {
        primary: String,
        /// Whether it can be promoted afterwards. Not if its primary stays, because nothing watches it after the run.
        ends_trial: bool,
    },
    /// Replaces the data files that the old engine wrote, and drops the settings of the migration.
    EndMigration,
    /// Stops a server and removes its unit and rendered files, but not its data.
    Remove,
    /// Makes the node the primary. A temporary one hands the role back after `from` has restarted.
    SwitchOver {
        from: String,
        is_temporary: bool,
    },
    /// Tells the sentinels that the node is the primary, when they have it as a replica.
    Announce,
    /// Makes a replica the primary without the help of the old one. In a cluster, the other primaries vote on it.
    Promote,
    /// The same in a cluster that has lost most of its primaries.
    PromoteWithoutVote,
    Replicate {
        primary: String,
    },
    /// Writes the current role to the working file.
    SaveRole,
    Monitor {
        primary: String,
    },
    ResetSentinel,
    /// Gives a node that its cluster has forgotten a new ID, so that it can join again.
    ResetNode,
    Meet,
    AssignSlots(Slots),
    /// Moves slots to the node, with their keys.
    MoveSlots {
        from: String,
        slots: Slots,
    },
    /// Gives the node back the keys that an unfinished move has taken from its slots.
    ReturnSlots {
        from: String,
        slots: Slots,
    },
    /// Ends the move of slots that already have their owner.
    CloseSlots(Slots),
    /// Cancels an atomic slot migration that the servers have continued by themselves.
    CancelSlotMigration,
    /// Turns a replica into an empty primary outside the cluster.
    Detach,
    Forget,
    /// Opens the repository from each host, and installs the timers for backups.
    ScheduleBackups {
        /// Whether a backup starts at once, because the repository has none yet.
        starts_one: bool,
    },
    /// Removes those timers.
    StopBackups,
    /// `restore` plans these itself, because they follow from the data.
    Restore(RestoreStep),
}

/// The steps of `restore`, in their order. Each counts keys, except where it says otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoreStep {
    /// Gives the servers of `up` the `maxmemory` of the spec, in bytes.
    RaiseMemoryLimit(u64),
    DeleteKeys(u64),
    /// `bytes` is an estimate of their memory.
    CopyKeys {
        count: u64,
        bytes: u64,
    },
    /// Holds the names of the libraries.
    LoadFunctions(Vec<String>),
    CompareKeys,
    /// Waits for the replicas, and makes the servers that only have snapshots take one.
    Persist,
}

impl Operation {
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

/// A harm that a step may do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub risk: Risk,
    pub reason: String,
}

impl Warning {
    pub(super) fn new(risk: Risk, reason: impl Into<String>) -> Self {
        Warning { risk, reason: reason.into() }
    }
}

/// Why `apply` cannot go on by itself, and the way out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Blocker {
    #[error("cannot read its {0}: declare a user with `~* +@all`, and do not disable CONFIG or ACL")]
    Unreadable(Subject),
    #[error(
        "{to} cannot load the data of {from}: set up a new deployment, and copy the keys. To undo an upgrade, follow `cachewright explain upgrade#go-back`"
    )]
    IncompatibleData { from: Release, to: Release },
    #[error(
        "{to} can only try the data of {from} as a replica: first add a replica on {from}, and apply that"
    )]
    MigrationNeedsReplica { from: Release, to: Release },
    #[error(
        "{from} and {to} cannot be in one cluster, because Valkey misreads the messages of Redis 8: set up a new deployment, and copy the keys with `cachewright restore --from`"
    )]
    MixedCluster { from: Release, to: Release },
    #[error(
        "it is not running, and the spec changes the engine: start its old unit. If it is new, apply one of the two edits first"
    )]
    StoppedInMigration,
    #[error("{0}, as the spec has it, {1}")]
    Obstacle(Release, Obstacle),
    #[error("cannot read which types and commands it uses: {0}")]
    UnknownContents(String),
    #[error(
        "it dropped writes just before it became the primary, and its log names them after `== CRITICAL ==`. {0} still has \
         them: copy what you need, and send `CONFIG RESETSTAT` to the primary"
    )]
    DroppedWrites(String),
    #[error(
        "it has keys in database {0}, which the spec no longer has, so it could not load its data: keep that database, or \
         first move or delete its keys"
    )]
    DatabaseInUse(u32),
    #[error(
        "cluster mode cannot be turned on or off: set up a new deployment, and copy the keys with `cachewright restore --from`"
    )]
    ClusterMode,
    #[error("{0}")]
    Certificate(CertificateFault),
    #[error(
        "the spec turns TLS on or off between the servers, and also removes, renames or upgrades servers or sentinels, or changes their \
         `port`: apply the two edits one after the other"
    )]
    TlsWithOtherChange,
    #[error(
        "it cannot open a port while it runs, but its peers need that port for the move: first apply a spec with both ports, \
         and with the current `tls.replication` and `tls.cluster-bus`. See `cachewright explain tls#turn-tls-on`"
    )]
    TlsPortFirst,
    #[error(
        "`apply` needs `cluster-announce-bus-port` to turn TLS on or off in a running cluster, but the spec sets it: remove it \
         until the move is done, or set up a new cluster"
    )]
    AnnouncedBusPort,
    #[error(
        "all servers and sentinels of a deployment must turn TLS on or off together: apply the spec without a selector, and \
         without `--without`"
    )]
    PartialTlsSwitch,
    #[error(
        "the spec changes how the servers and sentinels log in to each other: apply it to all of them, without a selector"
    )]
    PartialLoginChange,
    #[error(
        "the spec changes how the servers and sentinels log in to each other, which would lock it out: wait for its host, or replace that in the spec"
    )]
    AbsentDuringLoginChange,
    #[error(
        "it leaves the spec, so it would not get the new login with which its successors copy its keys: apply the change of the \
         login first, and then that of the hosts or ports"
    )]
    LeavesDuringLoginChange,
    #[error(
        "it leaves the spec, and a server with the other engine could not copy its keys: apply the change of the engine \
         first, and then that of the hosts, ports or shards"
    )]
    LeavesDuringMigration,
    #[error(
        "it leaves the spec and may have the only copy of the keys, but cannot be read: {0}. If its login has changed, apply \
         that first, and then the change of the hosts or ports. To give up its keys, stop its unit"
    )]
    UnreadPredecessor(String),
    #[error(
        "the spec has it standalone, but sentinels still monitor it, and would make it a replica again: first apply the \
         topology `replicated` without those sentinels"
    )]
    FormerSentinels,
    #[error(
        "it is the primary, and its replicas report a link to it: fix the connection to its host. If that is down, they notice within `repl-timeout`"
    )]
    AbsentPrimary,
    #[error("it stays the primary, because no replica on another host can take over: add one to the spec")]
    NoReplicaElsewhere,
    #[error(
        "a process that systemd does not manage has its port. Stopping it loses the keys that only it has, so run it from a systemd \
         unit instead, one server at a time and replicas first. `apply` can then take it over"
    )]
    UnmanagedProcess,
    #[error(
        "{0} uses the same data directory on another port: follow `cachewright explain rollout#changing-addresses-or-ports`"
    )]
    SharedDataDir(String),
    #[error(
        "it is a replica, but the spec has it standalone: send it `REPLICAOF NO ONE` once it has the data that you want"
    )]
    UnexpectedReplica,
    #[error(
        "both it and {0} are primaries with keys: save what you need from one of them, then make it a replica of the other"
    )]
    TwoPrimaries(String),
    #[error(
        "its primary runs, or its replicas are still connected to it: if it hangs, end it with `systemctl kill -s KILL UNIT` or wait for `repl-timeout`, and run this again"
    )]
    PrimaryMayRun,
    #[error("{} has data, but the role of the server that wrote it is unknown. {}", files.dir, others.advice())]
    UnknownData { files: DataFiles, others: OtherServers },
    #[error(
        "{0} has the files of several servers: set `data-dir-shared = true`, and the names of this server's files, in the spec"
    )]
    UndeclaredSharing(String),
    #[error("its replicas could not copy the data of the new version: select them too")]
    ReplicasFirst,
    #[error(
        "`apply` cannot find it, because its host has left the spec: keep that in `[hosts]` for one more run"
    )]
    HostRemoved,
    #[error(
        "it has slots or replicas of this deployment, but is not in the spec. If it is yours, add `--trust {}`",
        .0.shell_word()
    )]
    Untrusted(Address),
    #[error("no server is the primary: start the old one, or promote a replica with `failover`")]
    NoPrimary,
    #[error(
        "it and its primary replicate from each other, and its offset is unknown: send `REPLICAOF NO ONE` to the one with the newer data"
    )]
    UnknownOffset,
    #[error("no replica can take over: give one a `replica-priority` above 0")]
    NoSuccessor,
    #[error(
        "it has keys, slots or peers of another cluster: use another port and data directory for this node"
    )]
    ForeignCluster,
    #[error(
        "it is down, and no replica has its slots: start it. If its data is gone, replace its host in the spec, and apply all of it"
    )]
    ShardDown,
    #[error("it is down and still has slots: start it, or promote a replica with `failover`")]
    SlotsOnStoppedNode,
    #[error(
        "about {} of keys would move to it, but it has room for {}, and cannot evict enough: raise its `maxmemory`, or keep \
         the shards that the spec had before",
        report::size(*size),
        report::size(*room)
    )]
    NoRoom { size: u64, room: u64 },
}

/// The running servers of a set, next to one with unknown data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherServers {
    HavePrimary,
    ReplicasWithKeys,
    Empty,
}

impl OtherServers {
    fn advice(self) -> &'static str {
        match self {
            OtherServers::ReplicasWithKeys => {
                "The replicas may have newer keys, and would drop them if it starts as their primary"
            }
            _ => "If that server is only stopped, start it, so that it can be taken over",
        }
    }
}

impl Blocker {
    /// The ways out that are shell commands for the node's host, each after its purpose.
    pub(super) fn commands(&self) -> Vec<(&'static str, String)> {
        let Blocker::UnknownData { files, others } = self else { return Vec::new() };
        let mut commands = Vec::new();
        commands
            .extend(files.set_aside().map(|command| ("To set its files aside and start it empty", command)));
        if *others != OtherServers::HavePrimary {
            commands.extend(
                files.mark_as_primary().map(|command| ("To start it as the primary with this data", command)),
            );
        }
        commands
    }
}

/// All groups finish one phase before any starts the next. Servers thus accept a new password before their replicas and
/// sentinels use it, and refuse the old one only afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Blocked,
    Settle,
    Repair,
    /// Whatever lets more clients in. Before `Install`, which overwrites the passwords that we can still log in with.
    Grant,
    Install,
    Configure,
    StopSentinels,
    /// Before `Start`, because a server that starts has the new settings.
    SwitchTls,
    Start,
    Join,
    StartSentinels,
    /// After all starts, because a failover needs the replicas and the sentinels.
    AwaitFailover,
    Monitor,
    RestartSentinels,
    /// Only those that leave and cannot wait for `Remove`; see `remove_sentinels_in_time`.
    RemoveSentinels,
    /// Whatever keeps clients out, such as a first password and then protected mode.
    Revoke,
    /// For a primary whose replica is being replaced.
    InstallWhenSynchronized,
    /// Only if sentinels that leave keep the others from a majority, for which the next phases would wait.
    ForgetSentinels,
    /// Before `Reshape`, because an old version may be unable to load keys from a new one.
    Restart,
    Reshape,
    Remove,
    Forget,
    /// Once no peer uses them any more.
    ClosePorts,
    Finish,
    /// Manual steps that nothing else has to wait for.
    LeftOver,
}

impl Step {
    /// A step without conditions or risks, in the last phase.
    pub fn new(group: &str, nodes: Vec<String>, operation: Operation) -> Self {
        Step {
            group: group.to_owned(),
            nodes,
            operation,
            requires: Vec::new(),
            until: Vec::new(),
            risks: Vec::new(),
            note: None,
            transfer: None,
            is_avoided_by_failover: false,
            is_first_start: false,
            phase: Phase::LeftOver,
        }
    }

    pub(super) fn requires(&mut self, conditions: &[Condition]) -> &mut Self {
        self.requires.extend(conditions);
        self
    }

    pub(super) fn until(&mut self, conditions: &[Condition]) -> &mut Self {
        self.until.extend(conditions);
        self
    }

    pub(super) fn risks(&mut self, warnings: impl IntoIterator<Item = Warning>) -> &mut Self {
        for warning in warnings {
            if !self.risks.contains(&warning) {
                self.risks.push(warning);
            }
        }
        self
    }

    pub fn has_risk(&self, risk: Risk) -> bool {
        self.risks.iter().any(|warning| warning.risk == risk)
    }

    /// Whether it restarts or stops a server, changes a primary or its links, or moves data.
    pub fn is_disruptive(&self) -> bool {
        use Operation::{
            Detach, MoveSlots, Remove, Restart, ReturnSlots, StopSentinels, SwitchOver, SwitchTls,
        };
        matches!(
            self.operation,
            Restart(_)
                | Remove
                | SwitchOver { .. }
                | MoveSlots { .. }
                | ReturnSlots { .. }
                | Detach
                | StopSentinels
                | SwitchTls(_)
        )
    }
}
