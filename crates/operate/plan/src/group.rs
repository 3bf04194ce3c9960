//! What the planner knows about the servers: their state, and how it differs from the spec.
//!
//! A [`Group`] is a deployment or a sentinel set, and each of its servers is a [`Member`]. A member is *declared* if it
//! is in the spec, and *selected* if the command line includes it. A field named `wanted_*` has the value of the spec.
//! Each sentinel is a member of its own group, and also a [`Watcher`] of each deployment that it monitors.

use std::collections::BTreeMap;
use std::sync::Arc;

use cachewright_change::Risk;
use cachewright_change::memcached::is_one_cache_per_host;
use cachewright_change::risks::empty_promotion;
use cachewright_live::{Contender, Link, Role, choose_primary};
use cachewright_model::peers::Address;
use cachewright_model::spec::Survives;
use cachewright_model::{
    AnyNode, BackupPolicy, Deployment, Model, Monitor, Shard, Slots, Topology, sentinels_dir,
};
use cachewright_servers::names::{
    MAXMEMORY, MIN_REPLICAS_TO_WRITE, REPLICA_ANNOUNCED, REPLICA_PRIORITY, REPLICA_READ_ONLY,
};

use super::step::{Transfer, Warning};
use super::work::{Update, Work};
use super::{BackupTimer, DataFiles, Members};
use crate::jobs::slot_moves::{DataSize, Evictable, Memory};

/// A deployment or a sentinel set.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Group {
    /// Its directory in the rendered output: `sessions`, `sentinels-main`.
    pub name: String,
    pub kind: GroupKind,
    /// The declared nodes in the order of the spec, then servers that are not declared.
    pub members: Members,
    /// The name of the member that `replica-of` names. It is never contacted.
    pub replica_of: Option<String>,
    /// The name of the group of the sentinels that monitor this deployment.
    pub sentinel_group: Option<String>,
    /// The sentinels that should monitor it.
    pub watchers: Vec<Watcher>,
    /// Whether it has a proxy that its users install themselves.
    pub has_manual_proxy: bool,
    /// Whether its clients use a Kubernetes Service that leads to the initial primary, whatever the roles.
    pub has_fixed_service: bool,
    /// Whether it has memcached servers among which clients spread their keys.
    pub is_pool: bool,
    /// Whether its users install its files, and start its servers.
    pub has_plain_files: bool,
    /// The failure that the spec says it survives.
    pub survives: Option<Survives>,
    /// The address of an old primary that an interrupted cut-over has left unable to log in to its successor.
    pub stray_primary: Option<String>,
    /// The servers that its members or watchers report, and that we have not contacted.
    pub unknown: Vec<cachewright_live::Address>,
    /// The size of the keys in each slot that has been measured.
    pub slot_sizes: BTreeMap<u16, DataSize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupKind {
    Standalone,
    /// A primary with replicas. It has watchers if Sentinel does the failover.
    Replicated {
        initial_primary: String,
    },
    Cluster(Vec<DeclaredShard>),
    Sentinels,
    Memcached,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredShard {
    /// The initial primary comes first.
    pub members: Vec<String>,
    pub slots: Slots,
    pub has_pinned_slots: bool,
}

/// A server. Members refer to each other by name.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Member {
    /// The node's name in its group, or the address of a server that has none.
    pub name: String,
    /// The address of its host. Empty if it is unknown.
    pub host: String,
    /// The zone of its host in the spec.
    pub zone: Option<String>,
    /// Whether it is in the spec.
    pub is_declared: bool,
    /// Whether the command applies to it.
    pub is_selected: bool,
    /// Whether it does not answer, and `--without` names its host, or it is an unhealthy replica that a failover
    /// skips. Nothing waits for it, and nothing removes it.
    pub is_absent: bool,
    /// Whether it has a unit that cachewright rendered.
    pub has_unit: bool,
    /// The name of another spec that has installed its unit, or a unit with its port or its files.
    pub other_spec: Option<String>,
    /// Whether it has never run, and has no data.
    pub is_new: bool,
    /// Whether its data directory has old files from before the server was removed.
    pub has_abandoned_files: bool,
    pub status: Status,
    /// Whether it is unresponsive because it rejects our connection, certificate or login.
    pub refuses_us: bool,
    pub work: Work,
    /// For a stopped server, the role that it will start with.
    pub role: Role,
    /// The address under which its primary lists it.
    pub listed_address: Option<Address>,
    /// Whether a restart would give it another role than it has now.
    pub has_unsaved_role: bool,
    /// `replica-priority` on the server, and in the spec.
    pub priority: u32,
    pub wanted_priority: u32,
    /// `min-replicas-to-write`: as in the spec, or else as on the server.
    pub min_replicas: u32,
    /// `maxmemory` in bytes, and `maxmemory-policy`: as in the spec, or else as on the server. 0 means no limit.
    pub wanted_memory_limit: u64,
    pub evictable: Evictable,
    /// Whether it has `replica-announced no`, in the spec or on the server. Sentinels then do not list it, but can promote it.
    pub is_unlisted: bool,
    /// See [`empty_promotion`].
    pub empty_promotion: Option<&'static str>,
    /// Whether it has `replica-read-only no`, in the spec or on the server.
    pub takes_writes_as_replica: bool,
    /// Whether it is a replica that sentinels monitor, although the spec has none for it.
    pub has_former_sentinels: bool,
    /// Whether it has the `FAILOVER` command.
    pub has_failover_command: bool,
    /// Whether it has loaded the time series module.
    pub has_time_series: bool,
    pub data: Data,
    /// Whether this run has kept a snapshot of its data. One from an earlier run may be of any age.
    pub has_snapshot: bool,
    /// Whether it starts with the settings of a migration to another engine.
    pub is_migrating: bool,
    /// Whether this run has found its keys equal to its primary's.
    pub is_verified: bool,
    /// `None` outside a cluster, and before its first start.
    pub cluster: Option<ClusterState>,
    /// Set if its host is one of those that make the backups of the spec.
    pub wanted_backups: Option<BackupPolicy>,
    pub backup_timer: BackupTimer,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Running,
    Stopped,
    Busy(Activity),
    /// Holds the error.
    Unresponsive(String),
    /// Only other servers report it, so it was not contacted. Holds the address to pass to `--trust`.
    Untrusted(cachewright_live::Address),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum Activity {
    #[strum(to_string = "starting or stopping")]
    StartingOrStopping,
    #[strum(to_string = "loading its data")]
    Loading,
    #[strum(to_string = "in a failover")]
    FailingOver,
    #[strum(to_string = "in a slot migration")]
    MigratingSlots,
    #[strum(to_string = "cut off from the node that has taken over its slots")]
    Deposed,
}

/// The state of a server's keys, persistence and replication.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Data {
    /// For a stopped server: whether its files may have keys.
    pub has_keys: bool,
    /// Whether its keys survive a restart with the spec's settings. For a stopped server: whether those settings save
    /// data.
    pub survives_restart: bool,
    /// Whether it forgets its position in the replication stream when it restarts with the spec's settings. Only a snapshot
    /// has that, and a server with an AOF does not read its snapshot. Checked on Redis 6.0 to 8.8 and Valkey 8.0 to 9.1.
    pub loses_offset: bool,
    /// Whether it may resume replication from a snapshot after a restart. Unlike `loses_offset`, this also counts the file
    /// that a full sync has left on a server that saves nothing.
    pub may_resume: bool,
    /// For a stopped server, what it will load.
    pub saved: Saved,
    /// Whether it is a replica that only has what it loaded from its own files.
    pub is_restored: bool,
    /// The data files, if the server is stopped.
    pub files: DataFiles,
    /// Whether it has data files, but no working file that records its role.
    pub lacks_role: bool,
    pub is_rewriting_aof: bool,
    pub cannot_save: bool,
    /// How many commands of a primary it could not run, since its start.
    pub dropped_writes: u64,
    /// Changes at each start. `None` if the server does not answer.
    pub run_id: Option<String>,
    /// The current replication ID, then the previous one.
    pub history: Vec<String>,
    /// `None` if it is unknown. For a stopped server, that of its snapshot.
    pub offset: Option<u64>,
    /// The offset up to which it has the writes of its previous replication ID.
    pub takeover_offset: Option<u64>,
    /// The changes to its keys since its last snapshot. Unlike the offset, pings and published messages do not count.
    pub unsaved_changes: Option<u64>,
    /// The full syncs that it has begun to send since its start.
    pub full_syncs: u64,
    /// The clients and replicas that it has dropped for their output buffer. 0 in older versions, which do not count them.
    pub buffer_overflows: u64,
    /// In bytes.
    pub dataset_size: u64,
    pub has_keys_with_ttl: bool,
    /// Whether it may have TTLs, and replicates them as durations instead of deadlines.
    pub has_relative_ttls: bool,
    pub memory: Memory,
}

/// How many of a server's writes are in its files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Saved {
    Nothing,
    /// It has crashed, or has stopped without saving.
    #[default]
    Part,
    Everything,
}

#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    pub id: String,
    pub is_ok: bool,
    pub slots: Slots,
    pub open_slots: Vec<OpenSlot>,
    /// Whether it takes part in an atomic slot migration, which opens no slots.
    pub is_migrating_atomically: bool,
    /// What it knows about each node, including itself, by ID. Empty if it was not asked.
    /// Nodes share equal views, because a copy for each would grow with the square of their number.
    pub view: Arc<BTreeMap<String, PeerView>>,
}

/// A slot whose move has begun, as one of the two nodes reports it.
#[derive(Debug, Clone)]
pub struct OpenSlot {
    pub slot: u16,
    /// True if the slot is migrating away, false if it is being imported.
    pub is_migrating: bool,
    /// The name of the other node of the move. `None` if that node is not a member.
    pub peer: Option<String>,
}

/// What a cluster node knows about one node: a line of `CLUSTER NODES`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerView {
    pub primary_id: Option<String>,
    pub slots: Slots,
    /// The configuration epoch of a primary.
    pub epoch: u64,
    pub is_reachable: bool,
    pub has_hostname: bool,
}

/// A sentinel, from the point of view of one deployment.
#[derive(Debug, Clone, Default)]
pub struct Watcher {
    pub name: String,
    pub is_selected: bool,
    pub status: Status,
    /// Whether it has never run.
    pub is_new: bool,
    /// The quorum that it has for the deployment, and that of the spec.
    pub quorum: usize,
    pub wanted_quorum: usize,
    /// Whether the spec gives it a `client-reconfig-script` for the deployment.
    pub has_reconfig_script: bool,
    /// `None` if it does not run, or does not monitor the deployment.
    pub view: Option<SentinelView>,
}

impl Watcher {
    /// Whether it reports the member `name` as the primary.
    pub fn names(&self, name: &str) -> bool {
        self.view.as_ref().is_some_and(|view| view.primary.as_deref() == Some(name))
    }
}

/// What one sentinel knows about one deployment.
#[derive(Debug, Clone, Default)]
pub struct SentinelView {
    /// The name of the server that the sentinel monitors as the primary. `None` if that server is not a member.
    pub primary: Option<String>,
    pub link: PrimaryLink,
    /// The replicas that it reaches, with the addresses by which it knows them.
    pub replicas: BTreeMap<String, Address>,
    /// The epoch of its configuration. `None` if it is unknown.
    pub epoch: Option<u64>,
    /// The number of other sentinels that it reaches.
    pub peers: usize,
    pub has_quorum: bool,
    /// Whether it remembers a server or sentinel that is not in the spec, and that it does not reach.
    pub has_stale: bool,
}

/// Whether a sentinel reaches the primary.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PrimaryLink {
    Up,
    #[default]
    Down,
    /// Down, because it still tries the port that replication used before a move to or from TLS.
    OnOldPort,
}

impl Member {
    pub(super) fn declared(node: &AnyNode<'_>) -> Self {
        let number = |name| node.directives()?.number(name)?.try_into().ok();
        let is_off = |name| node.directives().is_some_and(|config| config.bool_equals(name, false));
        Member {
            name: node.id().to_string(),
            is_declared: true,
            wanted_backups: node.deployment.backup_policy_of(node.node).cloned(),
            is_unlisted: is_off(REPLICA_ANNOUNCED),
            empty_promotion: empty_promotion(node),
            takes_writes_as_replica: is_off(REPLICA_READ_ONLY),
            wanted_priority: number(REPLICA_PRIORITY).unwrap_or_default(),
            min_replicas: number(MIN_REPLICAS_TO_WRITE).unwrap_or_default(),
            wanted_memory_limit: node.directives().and_then(|config| config.bytes(MAXMEMORY)).unwrap_or(0),
            evictable: node.directives().map_or(Evictable::Nothing, Evictable::from_config),
            ..Member::default()
        }
    }

    pub fn is_running(&self) -> bool {
        self.status == Status::Running
    }

    /// Whether it still runs in one of our units, but is no longer in the spec.
    pub(crate) fn is_leaving(&self) -> bool {
        !self.is_declared && self.has_unit && self.status != Status::Stopped
    }

    pub(crate) fn is_untrusted(&self) -> bool {
        matches!(self.status, Status::Untrusted(_))
    }

    pub fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    pub fn primary(&self) -> Option<&str> {
        self.role.primary()
    }

    /// Whether its replication offset may include writes that it has skipped.
    pub(super) fn may_lack_writes(&self) -> bool {
        // A replica on the other engine has priority 0 until its keys have been compared; see `migration.rs`.
        let is_unverified = self.is_migrating && self.priority == 0 && self.wanted_priority != 0;
        is_unverified || self.data.dropped_writes > 0
    }

    pub fn has_link(&self, state: Link) -> bool {
        self.role.link() == Some(state)
    }

    pub fn slots(&self) -> impl Iterator<Item = u16> {
        self.cluster.iter().flat_map(|cluster| cluster.slots.iter())
    }

    pub(super) fn own_slots(&self) -> Slots {
        self.cluster.as_ref().map_or_default(|cluster| cluster.slots.clone())
    }

    pub(super) fn has_slots(&self) -> bool {
        self.slots().next().is_some()
    }

    /// Whether it serves this slot.
    pub(super) fn has_slot(&self, slot: u16) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.slots.contains(slot))
    }

    /// How many nodes its `CLUSTER NODES` lists, including itself.
    pub(super) fn known_nodes(&self) -> usize {
        self.cluster.as_ref().map_or(0, |cluster| cluster.view.len())
    }

    /// Whether its `CLUSTER NODES` lists the other node.
    pub fn knows(&self, other: &Member) -> bool {
        let states = self.cluster.as_ref().zip(other.cluster.as_ref());
        states.is_some_and(|(own, other)| own.view.contains_key(&other.id))
    }
}

impl GroupKind {
    fn from_deployment(deployment: &Deployment) -> Self {
        if deployment.is_sentinel() {
            return GroupKind::Sentinels;
        }
        if deployment.is_memcached() {
            return GroupKind::Memcached;
        }
        match &deployment.topology {
            Topology::Standalone => GroupKind::Standalone,
            Topology::Cluster { shards } => {
                GroupKind::Cluster(shards.iter().map(|shard| DeclaredShard::new(deployment, shard)).collect())
            }
            Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
                GroupKind::Replicated { initial_primary: deployment.nodes[*primary].id.to_string() }
            }
        }
    }
}

pub(super) fn declared_monitor(deployment: &Deployment) -> Option<&Monitor> {
    match &deployment.topology {
        Topology::Sentinel { monitor, .. } => Some(monitor),
        _ => None,
    }
}

impl DeclaredShard {
    fn new(deployment: &Deployment, shard: &Shard) -> Self {
        DeclaredShard {
            members: shard.nodes().map(|index| deployment.nodes[index].id.to_string()).collect(),
            slots: shard.slots.clone(),
            has_pinned_slots: shard.has_pinned_slots,
        }
    }
}

impl Group {
    /// A group without members yet. A group that is not in the spec counts as standalone.
    pub(super) fn new(model: &Model, name: &str, deployment: Option<&Deployment>) -> Self {
        Group {
            name: name.to_owned(),
            kind: deployment.map_or(GroupKind::Standalone, GroupKind::from_deployment),
            members: Members::default(),
            replica_of: deployment.and_then(|deployment| Some(deployment.replica_of.as_ref()?.to_string())),
            sentinel_group: deployment
                .and_then(declared_monitor)
                .map(|monitor| sentinels_dir(&monitor.sentinel_set)),
            watchers: Vec::new(),
            has_manual_proxy: deployment
                .is_some_and(|deployment| deployment.proxy().is_some() && deployment.platform.has_hosts()),
            has_fixed_service: deployment.is_some_and(|deployment| deployment.pod_for_writers().is_some()),
            is_pool: deployment.is_some_and(|deployment| {
                deployment.is_memcached() && !is_one_cache_per_host(model, deployment)
            }),
            has_plain_files: deployment.is_some_and(|deployment| deployment.platform.has_plain_files()),
            survives: deployment.and_then(|deployment| Some(deployment.spec.survives?.value)),
            stray_primary: None,
            unknown: Vec::new(),
            slot_sizes: BTreeMap::new(),
        }
    }

    /// The name of the sentinel group that monitors a deployment, and the master name under which it does.
    pub fn monitor<'m>(model: &'m Model, deployment: &str) -> Option<(String, &'m str)> {
        let monitor = declared_monitor(model.servers().find(|other| other.name.value == deployment)?)?;
        Some((sentinels_dir(&monitor.sentinel_set), &monitor.master_name))
    }

    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members.get(self.members.position(name)?)
    }

    /// The member that `replica` replicates from. `None` for a primary, or if that server is not a member.
    pub(super) fn primary_of(&self, replica: &Member) -> Option<&Member> {
        self.member(replica.primary()?)
    }

    /// What each sentinel that monitors the deployment knows about it.
    pub(super) fn views(&self) -> impl Iterator<Item = &SentinelView> {
        self.watchers.iter().filter_map(|watcher| watcher.view.as_ref())
    }

    /// The nodes of the spec, except for those that are absent.
    pub fn declared(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_declared && !member.is_absent)
    }

    pub fn running(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_running())
    }

    pub fn replicas_of<'g>(&'g self, primary: &'g str) -> impl Iterator<Item = &'g Member> {
        self.running().filter(move |member| member.primary() == Some(primary))
    }

    /// The data that `replicas` servers copy from a primary in a full sync. `None` if the primary has no keys, or their
    /// size is unknown.
    pub(super) fn full_sync(&self, primary: &str, replicas: usize) -> Option<Transfer> {
        let data = &self.member(primary)?.data;
        let bytes = data.dataset_size.saturating_mul(replicas as u64);
        (data.has_keys && bytes > 0).then_some(Transfer::FullSync { bytes })
    }

    /// The risk of a step after which `replica` lacks the keys of `primary` until it has synced.
    pub(super) fn risk_of_empty_replica(&self, replica: &str, primary: &str) -> Option<Warning> {
        let reason = self.member(replica)?.empty_promotion?;
        self.member(primary)?.data.has_keys.then(|| Warning::new(Risk::DataLoss, reason))
    }

    /// Whether the running servers have the data: a primary with keys, or in a cluster an owner for each slot.
    pub(super) fn serves_all_keys(&self) -> bool {
        if self.is_cluster() {
            let owned = self.running().filter_map(|member| Some(&member.cluster.as_ref()?.slots));
            return Slots::uncovered(owned).0.is_empty();
        }
        self.running().any(|member| member.is_primary() && member.data.has_keys)
    }

    /// Whether the servers of the spec must get the keys of this member before it can leave.
    pub(crate) fn needs_keys_of(&self, member: &Member) -> bool {
        match self.kind {
            GroupKind::Replicated { .. } => member.is_primary(),
            GroupKind::Cluster(_) => member.has_slots(),
            GroupKind::Standalone | GroupKind::Sentinels | GroupKind::Memcached => false,
        }
    }

    /// Whether the command applies to all of its nodes.
    pub(crate) fn is_fully_selected(&self) -> bool {
        self.members.iter().all(|member| member.is_selected || !member.is_declared)
    }

    /// Whether its servers share their keys, as primaries and replicas or as shards.
    pub(super) fn has_roles(&self) -> bool {
        matches!(self.kind, GroupKind::Replicated { .. } | GroupKind::Cluster(_))
    }

    /// Whether it is a set of sentinels that has left the spec. Only its name shows that.
    pub fn is_former_sentinel_set(&self) -> bool {
        self.declared().next().is_none() && self.name.starts_with(&sentinels_dir(""))
    }

    /// Nothing shows which deployments a set that has left the spec monitors, so it counts for all replicated ones.
    pub(crate) fn may_be_monitored_by(&self, set: &Group) -> bool {
        matches!(self.kind, GroupKind::Replicated { .. })
            && (self.sentinel_group.as_ref() == Some(&set.name) || set.is_former_sentinel_set())
    }

    /// Whether the sentinels must get their login again before these updates. They do not show it, so it is no step of their
    /// own. Our units restart them instead.
    pub fn renews_sentinel_login(&self, updates: &[Update]) -> bool {
        self.has_plain_files
            && !self.watchers.is_empty()
            && updates.iter().any(|update| update.affects_access && update.is_revocation())
    }

    pub fn is_cluster(&self) -> bool {
        matches!(self.kind, GroupKind::Cluster(_))
    }

    /// The primary of a replicated deployment, after the steps that have been simulated. `None` unless it runs.
    pub fn primary(&self) -> Option<&Member> {
        let GroupKind::Replicated { initial_primary } = &self.kind else { return None };
        // A server that is down and has left the spec will not come back, so do not wait for it.
        let members = self.members.iter().filter(|member| member.is_declared || member.is_running());
        let contenders = members.map(|member| Contender {
            name: &member.name,
            role: member.is_running().then(|| member.role.clone()),
            has_keys: member.data.has_keys,
            votes: self.views().filter(|view| view.primary.as_ref() == Some(&member.name)).count(),
            is_initial_primary: member.name == *initial_primary,
        });
        self.member(choose_primary(&contenders.collect::<Vec<_>>())?).filter(|primary| primary.is_running())
    }
}
