//! The steps of a plan.

use cachewright_change::compatibility::Obstacle;
use cachewright_change::running::certificate::CertificateFault;
use cachewright_change::tls_move::Direction;
use cachewright_change::{Risk, Subject};
use cachewright_live::Address;
use cachewright_model::{SecretOrigin, Slots};
use cachewright_servers::catalog::Release;

use super::DataFiles;
use super::combinations::TwoRuns;
use super::condition::Condition;
use super::report;
use super::work::{RestartReason, Update};

/// One thing that `apply` does to some nodes of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The name of the deployment or sentinel set.
    pub group: String,
    /// The names of the members that the step acts on. For [`Operation::Monitor`], [`Operation::ResetSentinel`] and
    /// [`Operation::StopSentinels`], these are the names of the sentinels.
    pub nodes: Vec<String>,
    pub operation: Operation,
    /// What must hold before it starts.
    pub requires: Vec<Condition>,
    /// What must hold before it is done.
    pub until: Vec<Condition>,
    pub risks: Vec<Warning>,
    /// An effect that needs no `--accept`, but may surprise.
    pub note: Option<&'static str>,
    pub remarks: Vec<Remark>,
    /// The data that it copies from one server to another.
    pub transfer: Option<Transfer>,
    /// Whether running `failover` first would avoid this step's blocker or risk.
    pub is_avoided_by_failover: bool,
    /// Whether it starts servers that are new, and so have no data of their own.
    pub is_first_start: bool,
}

/// Like [`Step::note`], but about certain nodes or secrets, and for the plan of a group as a whole.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Remark {
    #[error("after this run, `{group}` no longer fails over by itself if the host of {primary} fails")]
    SinglePointOfFailure { group: String, primary: String },
    #[error("the secret {name} changes to the value from {origin}")]
    ChangedSecret { name: String, origin: SecretOrigin },
    #[error(
        "on Redis 6, keys can expire late after this: a restarted replica replays the writes since its snapshot, and \
         their TTLs start again. Without `save`, that snapshot is from its last full sync"
    )]
    LongerTtls,
    #[error("the sentinels first get the login that the spec has for these servers")]
    SentinelLogin,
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

/// What a step does to its nodes.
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
    /// Stops all sentinels that monitor the group. A step of the sentinels' own group starts them again.
    StopSentinels,
    /// Makes the updates of `Work::switch_updates` on all nodes at once.
    SwitchTls(Direction),
    /// Sets `replica-priority` to the spec's value.
    SetPriority {
        priority: u32,
        /// Whether the current value only marks the node as a temporary primary.
        ends_temporary_role: bool,
    },
    Start,
    /// Saves the data, and keeps that file on the host so that an upgrade can be undone.
    Snapshot,
    Restart(Vec<RestartReason>),
    /// Compares the keys of a replica with those of its primary on the other engine.
    Verify {
        primary: String,
        /// Whether the replica can be promoted afterwards. False if its primary is not selected, because nothing checks
        /// the replica after the run.
        ends_trial: bool,
    },
    /// Replaces the data files that the old engine wrote, and drops the settings of the migration.
    EndMigration,
    /// Stops a server and removes its unit and its secrets, but not its data.
    Remove,
    /// Makes the node the primary in place of `from`. A temporary primary gives the role back after `from` has
    /// restarted.
    SwitchOver {
        from: String,
        is_temporary: bool,
    },
    /// Like `SwitchOver`, without a login on `from`: waits until its writes have stopped arriving.
    CutOver {
        from: String,
    },
    /// Tells the sentinels that the node is the primary, when they have it as a replica.
    Announce,
    /// Makes a replica the primary without the help of the old one. In a cluster, the other primaries vote on it.
    Promote,
    /// Like `Promote`, in a cluster that has lost most of its primaries and so cannot vote.
    PromoteWithoutVote,
    Replicate {
        primary: String,
    },
    /// Writes the current role to the working file.
    SaveRole,
    /// Gives a demoted primary outside the spec the login for `primary`, or makes it stop trying to connect.
    SettleOldPrimary {
        primary: String,
    },
    /// Makes the sentinels monitor `primary`.
    Monitor {
        primary: String,
    },
    /// Sends `SENTINEL RESET`, so that the sentinel forgets removed servers.
    ResetSentinel,
    /// Gives a node that its cluster has forgotten a new ID, so that it can join again.
    ResetNode,
    /// Adds the node to the cluster with `CLUSTER MEET`.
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
    /// Removes the node from the cluster with `CLUSTER FORGET`.
    Forget,
    /// Opens the repository from each host, and installs the timers for backups.
    ScheduleBackups {
        /// Whether a backup starts at once, because the repository has none yet.
        starts_one: bool,
    },
    /// Removes the timers for backups.
    StopBackups,
    /// A step of `restore`. That command plans its own steps, because they depend on the data.
    Restore(RestoreStep),
}

/// The steps of `restore`, in their order. Numbers are counts of keys, unless a variant says otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoreStep {
    /// Gives the servers of `up` the `maxmemory` of the spec, in bytes.
    RaiseMemoryLimit(u64),
    /// Holds the names of the libraries.
    LoadFunctions(Vec<String>),
    DeleteKeys(u64),
    /// `bytes` is an estimate of their memory.
    CopyKeys {
        count: u64,
        bytes: u64,
    },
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
    #[error(
        "cannot read {0} of this server: declare a user with `~* +@all`, and do not disable CONFIG or ACL"
    )]
    Unreadable(Subject),
    #[error(
        "{to} cannot load the data of {from}: set up a new deployment, and copy the keys. To undo an upgrade, follow \
         `cachewright explain upgrade#go-back`"
    )]
    IncompatibleData { from: Release, to: Release },
    #[error(
        "{to} may be unable to load the data of {from}, so `apply` tests that on a replica, but there is none: first \
         add a replica that runs {from}, and run `apply`"
    )]
    MigrationNeedsReplica { from: Release, to: Release },
    #[error(
        "{from} and {to} cannot be in one cluster, because Valkey misreads the messages of Redis 8: set up a new \
         deployment, and copy the keys with `cachewright restore --from`"
    )]
    MixedCluster { from: Release, to: Release },
    #[error(
        "this server is not running, and the spec switches between Redis and Valkey: start its old systemd unit. If \
         the server is new, add it and change the engine in two separate runs of `apply`"
    )]
    StoppedInMigration,
    #[error("the spec asks for {0}, which {1}")]
    Obstacle(Release, Obstacle),
    #[error(
        "cannot check that the server in the spec can load this server's data, because its key types and used \
         commands could not be read: {0}"
    )]
    UnknownContents(String),
    #[error(
        "this server failed to apply some replicated writes just before it became the primary; its log lists them \
         after `== CRITICAL ==`. {0} still has these writes: copy what you need from there, and then send `CONFIG \
         RESETSTAT` to the primary"
    )]
    DroppedWrites(String),
    #[error(
        "this server has keys in database {0}, but the spec allows fewer databases, so the data could not be loaded: \
         keep that database in the spec, or first move or delete its keys"
    )]
    DatabaseInUse(u32),
    #[error(
        "cluster mode cannot be turned on or off for an existing deployment: set up a new deployment, and copy the \
         keys with `cachewright restore --from`"
    )]
    ClusterMode,
    /// Holds the directory that each node of the step has now.
    #[error(
        "a server that exists cannot get another data directory, because it would start without its keys: keep the old \
         one with `data-dir`, and with another engine also keep `service.user`. For another disk or path, see \
         `cachewright explain reboots#another-disk`"
    )]
    NewDataDir(Vec<String>),
    #[error("{0}")]
    Certificate(CertificateFault),
    #[error("{0}")]
    TwoRuns(TwoRuns),
    #[error(
        "this server cannot open a new port without a restart, but the other servers need that port when TLS is \
         turned on or off: first apply a spec that has both ports, and keeps the current `tls.replication` and \
         `tls.cluster-bus`. See `cachewright explain tls#turn-tls-on`"
    )]
    TlsPortFirst,
    #[error(
        "`apply` must set `cluster-announce-bus-port` itself to turn TLS on or off in a running cluster, but the spec \
         sets it: remove the setting from the spec until TLS is switched, or set up a new cluster"
    )]
    AnnouncedBusPort,
    #[error(
        "all servers and sentinels of a deployment must turn TLS on or off together: apply the spec without a \
         selector, and without `--without`"
    )]
    PartialTlsSwitch,
    #[error(
        "the spec changes how the servers and sentinels log in to each other: apply it to all of them, without a selector"
    )]
    PartialLoginChange,
    #[error(
        "the spec changes how the servers and sentinels log in to each other, which would lock out this node, because \
         `--without` leaves it out: wait until its host is back, or replace the host in the spec"
    )]
    AbsentDuringLoginChange,
    #[error(
        "this server leaves the spec and may have the only copy of the keys, but cannot be read: {0}. If its login \
         has changed, name it with `--trust`, or apply the change of the login first, and the change of the hosts or \
         ports in a second run. If its certificate is for another name, add `--no-verify-name`. To give up its keys, \
         stop its unit or container"
    )]
    UnreadPredecessor(String),
    #[error(
        "sentinels that the spec does not have for this server monitor it or its primary, and would undo its promotion. If \
         they were in this spec, first apply one with the topology `replicated` and without them. Otherwise, stop them"
    )]
    FormerSentinels,
    #[error(
        "cannot read the old primary: {0}. Put its admin's password in REDISCLI_AUTH, and the user in `--user`. If it \
         has another address from here, add `--via`. Or stop its writers, and leave out `--trust`. If it is \
         down, promote a replica with `failover`"
    )]
    UnreadOutsidePrimary(String),
    #[error(
        "this primary is left out by `--without`, but its replicas are still connected to it, so it may be running: \
         fix the connection to its host. If the host is really down, the replicas notice within `repl-timeout`"
    )]
    AbsentPrimary,
    #[error(
        "this server stays the primary, because no replica on another host can take over: add such a replica to the spec"
    )]
    NoReplicaElsewhere,
    #[error(
        "a process that systemd does not manage is using this node's port. Stopping that process loses the keys that \
         only it has. Run it from a systemd unit instead, one server at a time and replicas first; `apply` can then \
         take it over"
    )]
    UnmanagedProcess,
    #[error(
        "{0} uses the same data directory as this server, but on another port: follow `cachewright explain \
         apply#change-a-port`"
    )]
    SharedDataDir(String),
    #[error(
        "this server is a replica, but the spec has it standalone: send it `REPLICAOF NO ONE` once it has the data \
         that you want"
    )]
    UnexpectedReplica,
    #[error(
        "both this server and {0} are primaries with keys: save what you need from one of them, then make it a \
         replica of the other"
    )]
    TwoPrimaries(String),
    #[error(
        "cannot promote this replica, because its primary is running, or replicas are still connected to the primary. \
         If the primary hangs, kill it (under systemd: `systemctl kill -s KILL UNIT`) or wait for `repl-timeout`, \
         and run this command again"
    )]
    PrimaryMayRun,
    #[error("{} has data files, but it is unknown whether a primary or a replica wrote them. {}", files.dir, others.advice())]
    UnknownData { files: DataFiles, others: OtherServers },
    #[error(
        "{0} has the files of several servers: set `data-dir-shared = true`, and the names of this server's files, in \
         the spec"
    )]
    UndeclaredSharing(String),
    #[error(
        "after the upgrade of this primary, replicas on the old version could not load its data: select its replicas too"
    )]
    ReplicasFirst,
    #[error(
        "`apply` cannot find and stop this server, because its host is no longer in the spec: keep the host in \
         `[hosts]` until the next `apply` has finished"
    )]
    HostRemoved,
    #[error(
        "this server has slots or replicas of this deployment, but is not in the spec. If it is yours, add `--trust {}`",
        .0.shell_word()
    )]
    Untrusted(Address),
    #[error("no server is the primary: start the old primary, or promote a replica with `failover`")]
    NoPrimary,
    #[error(
        "this server and its primary replicate from each other, and its replication offset is unknown: send \
         `REPLICAOF NO ONE` to the one with the newer data"
    )]
    UnknownOffset,
    #[error("no replica can take over from this primary: give a replica a `replica-priority` above 0")]
    NoSuccessor,
    #[error(
        "this node cannot join, because it has keys, slots or peers of another cluster: give it another port and data \
         directory in the spec. If it is a stopped node of this cluster, start its unit or container instead"
    )]
    ForeignCluster,
    #[error(
        "this node is down, and no replica has its slots: start the node. If its data is gone, replace its host in \
         the spec, and run `apply` without a selector"
    )]
    ShardDown,
    #[error("this node is down and still has slots: start it, or promote a replica with `failover`")]
    SlotsOnStoppedNode,
    #[error(
        "about {} of keys would move to this node, but it has room for {}, and cannot evict enough: raise its \
         `maxmemory`, or keep the shards that the spec had before",
        report::size(*size),
        report::size(*room)
    )]
    NoRoom { size: u64, room: u64 },
}

/// The state of the other running servers in a deployment where one server has data files of unknown origin.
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
                "The replicas may have newer keys, and would drop them if this server starts as their primary"
            }
            _ => "If the server that wrote them is only stopped, start it, so that `apply` can take it over",
        }
    }
}

impl Blocker {
    /// The shell commands that resolve this blocker on the node's host, as pairs of purpose and command.
    pub(super) fn commands(&self) -> Vec<(&'static str, String)> {
        let Blocker::UnknownData { files, others } = self else { return Vec::new() };
        let mut commands = Vec::new();
        if let Some(command) = files.set_aside_command() {
            commands.push(("To set the data files aside and start the server empty", command));
        }
        if *others != OtherServers::HavePrimary
            && let Some(command) = files.mark_as_primary_command()
        {
            commands.push(("To start the server as the primary with this data", command));
        }
        commands
    }
}

impl Step {
    /// A step without conditions or risks.
    pub fn new(group: &str, nodes: Vec<String>, operation: Operation) -> Self {
        Step {
            group: group.to_owned(),
            nodes,
            operation,
            requires: Vec::new(),
            until: Vec::new(),
            risks: Vec::new(),
            note: None,
            remarks: Vec::new(),
            transfer: None,
            is_avoided_by_failover: false,
            is_first_start: false,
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

    /// Whether it refuses an edit that must be split. Unlike other manual steps, it asks for no work on the servers.
    pub fn asks_for_two_runs(&self) -> bool {
        matches!(self.operation, Operation::Manual(Blocker::TwoRuns(_)))
    }

    /// Whether it restarts or stops a server, changes a primary or its links, or moves data.
    pub fn is_disruptive(&self) -> bool {
        use Operation::{
            CutOver, Detach, MoveSlots, Remove, Restart, ReturnSlots, StopSentinels, SwitchOver, SwitchTls,
        };
        matches!(
            self.operation,
            Restart(_)
                | Remove
                | SwitchOver { .. }
                | CutOver { .. }
                | MoveSlots { .. }
                | ReturnSlots { .. }
                | Detach
                | StopSentinels
                | SwitchTls(_)
        )
    }
}
