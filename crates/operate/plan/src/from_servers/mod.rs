//! Builds the planner's input from what servers and hosts report.
//!
//! An [`ObservedNode`] has two sources: the server's own replies, and, with access to its host, its systemd unit and
//! files ([`OnHost`]). This file derives the status, the data and the work of one node from them. `groups.rs` then
//! relates the nodes to each other.
//!
//! - The *working file* is the copy of the config that `start.sh` makes, and that the server runs on and rewrites.
//! - The *stamp* is a hash of the startup options that a server does not report. Its unit records it at each start.
//! - A *successor* is a node of the spec that may take over from a server that has left the spec.
//! - A *takeover* replaces a *foreign* unit, which is any other unit that runs a server on the node's port.

mod groups;
mod unknown;

use std::path::Path;

use cachewright_change::compatibility::Obstacle;
use cachewright_change::running::certificate::{CertificateFault, TlsFiles};
use cachewright_change::tls_move::TlsMove;
use cachewright_change::{Change, Risk, Subject};
use cachewright_live::{
    ClusterNodes, Error, ErrorKind, Instance, ListedReplica, NodeState, Observed, ServerState, SetMember,
};
use cachewright_model::peers::{Address, Endpoint};
use cachewright_model::users::{DEFAULT_USER, User};
use cachewright_model::{
    AnyNode, Listeners, Model, NoSecrets, NodeKind, ServerConfig, is_loopback, sentinels_dir,
};
use cachewright_render::{NodeLayout, client_files};
use cachewright_servers::catalog::{Engine, Release, Version, VersionRange};
use cachewright_servers::names::{CLUSTER_DATABASES, DATABASES, DIR, ENABLE_SASL, REQUIREPASS, UNIX_SOCKET};

pub use self::groups::{for_drift, groups};
use super::combinations::ChangeKind;
use super::group::{Activity, Data, Saved, Status};
use super::step::{Blocker, Warning};
use super::work::{Circumstances, RestartReason, Work, changes_peer_login};
use super::{BackupTimer, DataFiles, SecretChange};
use crate::jobs::slot_moves::{Memory, has_keys_with_ttl};
use crate::jobs::takeover::Rival;

/// The first Redis that replicates each TTL as a deadline. Measured on 6.0, 6.2 and 7.0.
const FIRST_WITH_DEADLINES: Version = Version::new(7, 0, 0);

const UNREAD_MEMCACHED: &str = "the running memcached cannot be read with the TLS, login and socket settings of the \
                                spec, so it is unknown what changes. The changes may lock clients out, or let more in: \
                                `cachewright diff` shows them";

/// Everything that was observed about one server, or about a node of the spec where none runs.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct ObservedNode<'m> {
    pub group: String,
    pub name: String,
    /// `None` if it is not in the spec.
    pub node: Option<AnyNode<'m>>,
    pub is_selected: bool,
    /// See [`Member::is_absent`](super::Member::is_absent).
    pub is_absent: bool,
    /// The address of its host, as the spec or its peers have it.
    pub host: String,
    /// The TLS port if it has no plain one. `None` for an old unit that does not name its ports.
    pub port: Option<u16>,
    /// Set if it has a second port for TLS.
    pub tls_port: Option<u16>,
    /// All addresses that others may know it by.
    pub endpoint: Endpoint,
    pub state: NodeState,
    /// Only for `diff`: the versions that it may run, of which `state` has the last.
    pub versions: Option<VersionRange>,
    /// Only for `diff`: whether it has left the spec together with its host, so that `apply` will not find it.
    pub is_out_of_reach: bool,
    /// How it differs from its node in the spec.
    pub changes: Vec<Change>,
    /// If it is not in the spec: each node of its deployment that is, and how it differs from that node.
    pub successors: Vec<(AnyNode<'m>, Vec<Change>)>,
    /// Whether its default user already accepts the `requirepass` of the spec.
    pub accepts_requirepass: bool,
    /// Whether it is not in the spec, and would reject a login that the spec gives to replicas or sentinels.
    pub refuses_new_logins: bool,
    /// See [`Member::is_verified`](super::Member::is_verified).
    pub is_verified: bool,
    /// See [`Member::has_former_sentinels`](super::Member::has_former_sentinels).
    pub has_former_sentinels: bool,
    /// Its keys and commands that the server of the spec would refuse, or why those could not be read. Empty if nothing
    /// was read.
    pub obstacles: Result<Vec<Obstacle>, String>,
    /// Why its certificate files must not be loaded.
    pub certificate_fault: Option<CertificateFault>,
    /// `None` without access to its host.
    pub on_host: Option<OnHost>,
}

/// What a host reports about a node.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct OnHost {
    pub unit: UnitState,
    /// Whether its files, unit or secrets differ from the spec.
    pub needs_install: bool,
    pub changed_secrets: Vec<SecretChange>,
    /// Whether its data directory has neither a working file nor data.
    pub is_new: bool,
    /// Whether `start.sh` has made a working file in its data directory, which neither its unit nor any process uses.
    pub has_abandoned_files: bool,
    /// The data directory in which one of our units has run this server, if the spec has another one. That unit is its
    /// own, or has its port.
    pub other_data_dir: Option<String>,
    /// What `--local` has put before the data directories of the spec. Advice for the spec must leave it out.
    pub data_root: Option<String>,
    /// Whether it is stopped, and has data files or an installed unit with another working file.
    pub has_saved_data: bool,
    /// For a unit that is not in the spec: whether it runs a server, and not a sentinel or memcached. Unless that
    /// server answers, it counts as having keys.
    pub runs_server: bool,
    /// Why its data directory could not be listed. It then counts as having data.
    pub data_dir_error: Option<String>,
    /// Whether it is stopped, and `start.sh` has no record of a clean stop.
    pub has_unsaved_writes: bool,
    /// The replication offset of the snapshot that a stopped server will load.
    pub snapshot_offset: Option<u64>,
    /// The data files, if the node is stopped or has no working file.
    pub files: DataFiles,
    /// Whether it has data files, but no working file.
    pub lacks_role: bool,
    /// Whether it is new, apart from a snapshot without keys.
    pub has_empty_snapshot: bool,
    /// A data directory from before a takeover, which the Unix group can no longer read after the node's first start.
    pub dir_that_group_loses: Option<String>,
    /// The `replicaof` of its working file.
    pub saved_primary: Option<Address>,
    /// The ports and TLS switches in its working file.
    pub listeners: Option<Listeners>,
    /// See [`HostCertificates::loaded`](cachewright_change::running::certificate::HostCertificates::loaded).
    pub loaded_certificates: Option<TlsFiles>,
    /// Whether the stamp that its unit recorded at the last start differs from the spec's. See
    /// [`RestartReason::Startup`].
    pub has_old_stamp: bool,
    /// Whether its binary has been replaced or deleted since its process started.
    pub has_old_program: bool,
    pub is_restart_requested: bool,
    /// See [`Member::has_snapshot`](super::Member::has_snapshot).
    pub has_snapshot: bool,
    /// See [`Member::is_migrating`](super::Member::is_migrating).
    pub is_migrating: bool,
    pub open_files_limit: Option<u64>,
    /// The version of its installed binary.
    pub binary: Option<Release>,
    /// Whether its working file lacks a current secret.
    pub has_old_secrets: bool,
    /// The unit of the process that has its port, if that is not its own.
    pub foreign_unit: Option<String>,
    /// See [`Member::other_spec`](super::Member::other_spec).
    pub other_spec: Option<String>,
    /// While it is stopped: another stopped unit that would take its port at the next boot.
    pub stopped_rival: Option<String>,
    /// While it is stopped: the other units that load and save its snapshot file.
    pub units_with_snapshot: Vec<String>,
    /// The units that it has replaced, and that are enabled again.
    pub enabled_predecessors: Vec<String>,
    /// A unit that is no longer in the spec, and has the same data directory on another port.
    pub shares_data_dir_with: Option<String>,
    pub backup_timer: BackupTimer,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum UnitState {
    /// Also if it does not exist, has failed, or waits for an automatic restart.
    #[default]
    Stopped,
    Changing,
    Active,
}

impl OnHost {
    /// Why a server that answers must restart, as far as only its host shows that.
    fn restart_reason(&self) -> Option<RestartReason> {
        if self.unit == UnitState::Stopped {
            // The server answers although our unit is stopped, so another process has its port.
            self.foreign_unit.clone().map(RestartReason::Takeover)
        } else if self.is_restart_requested {
            Some(RestartReason::Requested)
        } else if self.has_old_stamp {
            Some(RestartReason::Startup)
        } else if self.has_old_secrets {
            Some(RestartReason::Secrets)
        } else if self.has_old_program {
            Some(RestartReason::Program)
        } else {
            None
        }
    }
}

impl<'m> ObservedNode<'m> {
    pub fn new(model: &Model, node: AnyNode<'m>, state: NodeState, changes: Vec<Change>) -> Self {
        let mut endpoint = Endpoint::from_node(model.host(node.host()), &node);
        // During a move to or from TLS, its peers may still use a port that has left the spec.
        if let Some(listeners) = state.config().ok().and_then(Listeners::from_config)
            && node.deployment.is_server()
            && node.platform().has_hosts()
        {
            endpoint.announced_ports.extend([listeners.plain_port, listeners.tls_port].into_iter().flatten());
        }
        ObservedNode {
            group: node.group_dir(),
            name: node.id().to_string(),
            node: Some(node),
            is_selected: true,
            is_absent: false,
            host: model.host(node.host()).address.value.clone(),
            port: Some(node.first_port()),
            tls_port: node.ports().get(1).copied(),
            endpoint,
            state,
            changes,
            successors: Vec::new(),
            accepts_requirepass: false,
            refuses_new_logins: false,
            is_verified: false,
            is_out_of_reach: false,
            versions: None,
            has_former_sentinels: false,
            obstacles: Ok(Vec::new()),
            certificate_fault: None,
            on_host: None,
        }
    }

    /// A server that is not in the spec, before it is read.
    pub fn undeclared(model: &Model, group: String, name: String, host: &str, ports: Vec<u16>) -> Self {
        let deployment = model.deployments.iter().find(|deployment| deployment.dir_name() == group);
        let kind = deployment.map_or(NodeKind::Server, |deployment| deployment.kind);
        ObservedNode {
            group,
            name,
            node: None,
            is_selected: false,
            is_absent: false,
            host: host.to_owned(),
            // The label of a unit lists them in this order.
            port: ports.first().copied(),
            tls_port: ports.get(1).copied(),
            endpoint: Endpoint::at(kind, host, ports),
            state: NodeState::Unknown(Error::Unsupported("it is not in the spec".to_owned())),
            changes: Vec::new(),
            successors: Vec::new(),
            accepts_requirepass: false,
            refuses_new_logins: false,
            is_verified: false,
            is_out_of_reach: false,
            versions: None,
            has_former_sentinels: false,
            obstacles: Ok(Vec::new()),
            certificate_fault: None,
            on_host: None,
        }
    }

    /// Marks an undeclared server as one that an earlier spec has installed. Its name in that spec may now belong to one of
    /// the `others`, at another address. It then gets its address as its name, or else that of its unit.
    #[must_use]
    pub fn in_old_unit(mut self, unit: &str, state: UnitState, others: &[ObservedNode<'_>]) -> Self {
        for fallback in [format!("{}:{}", self.host, self.port.unwrap_or(0)), unit.to_owned()] {
            if others.iter().any(|other| other.name == self.name && other.group == self.group) {
                self.name = fallback;
            }
        }
        let is_server =
            !self.group.starts_with(&sentinels_dir("")) && !unit.starts_with(Engine::Memcached.name());
        let runs_server = is_server && state == UnitState::Active;
        ObservedNode { on_host: Some(OnHost { unit: state, runs_server, ..OnHost::default() }), ..self }
    }

    fn as_member(&self) -> SetMember<'_> {
        SetMember {
            name: self.name.clone(),
            endpoint: self.endpoint.clone(),
            observed: self.state.observed(),
            // Only `Group::primary` needs it, which also answers after simulated steps.
            is_initial_primary: false,
        }
    }

    /// Its port for connections with or without TLS.
    pub fn port_for(&self, uses_tls: bool) -> Option<u16> {
        if uses_tls { self.tls_port.or(self.port) } else { self.port }
    }

    pub fn server(&self) -> Option<&ServerState> {
        if let NodeState::Server(server) = &self.state { Some(server) } else { None }
    }

    /// Whether both have the same run ID. False unless both have answered.
    pub fn is_same_process(&self, other: &ObservedNode<'_>) -> bool {
        let both = self.state.observed().zip(other.state.observed());
        both.is_some_and(|(own, other)| own.run_id.is_some() && own.run_id == other.run_id)
    }

    pub fn config_file(&self) -> Option<&str> {
        self.state.observed()?.config_file.as_deref()
    }

    pub fn config(&self) -> Option<&ServerConfig> {
        Some(&self.server()?.config)
    }

    /// The ports and TLS switches of the server, if it has answered.
    pub fn listeners(&self) -> Option<Listeners> {
        Listeners::from_config(self.config()?)
    }

    /// Whether `port` is the one that replication used before a move to or from TLS: the server now replicates as the
    /// spec says, and `port` is its other port.
    fn has_left_port(&self, port: u16) -> bool {
        let Some(node) = self.node else { return false };
        let Some(listeners) = self.listeners() else { return false };
        listeners.replication_port() == Some(node.deployment.replication_port(node.node))
            && listeners.port(!listeners.tls_replication) == Some(port)
    }

    /// The address that it replicates from.
    pub fn upstream(&self) -> Option<Address> {
        Some(self.state.observed()?.upstream()?.address())
    }

    pub fn cluster_nodes(&self) -> Option<&ClusterNodes> {
        self.state.observed()?.cluster_nodes()
    }

    /// The addresses of its replicas, and of all that it knows as a sentinel.
    pub fn listed_addresses(&self) -> Vec<Address> {
        let Some(observed) = self.state.observed() else { return Vec::new() };
        let known = observed.monitors().flat_map(|(_, monitored)| {
            monitored.replicas().chain(monitored.sentinels()).chain([&monitored.primary])
        });
        observed.replicas().iter().map(ListedReplica::address).chain(known.map(Instance::address)).collect()
    }

    /// Why the planner lacks the state of a server that has answered, if it does.
    fn unknown_state(&self) -> Option<String> {
        let observed = self.state.observed()?;
        if self.server().is_some() && observed.replication.is_none() {
            return Some("INFO has no role".to_owned());
        }
        // With cluster mode off, the command fails, and the settings show why.
        if observed.is_cluster_enabled
            && let Some(Err(error)) = observed.cluster.as_ref().map(|view| &view.nodes)
        {
            return Some(format!("CLUSTER NODES: {error}"));
        }
        let error = observed.monitored.as_ref()?.as_ref().err()?;
        Some(format!("SENTINEL MASTERS: {error}"))
    }

    /// Whether another unit runs a sentinel on its port that only watches its own host, and knows no other sentinel.
    /// Debian's package starts one. Taken over, it would bring its idea of the primary along.
    fn is_idle_sentinel(&self) -> bool {
        let Some(observed) = self.state.observed() else { return false };
        let has_peers = self.node.is_some_and(|node| {
            node.deployment.is_sentinel()
                && node.deployment.nodes.iter().any(|other| other.host != node.node.host)
        });
        has_peers
            && !is_loopback(&self.host)
            && self.on_host.as_ref().is_some_and(|host| host.foreign_unit.is_some())
            && observed.monitors().next().is_some()
            && observed.monitors().all(|(_, monitored)| {
                is_loopback(&monitored.primary.host) && monitored.other_sentinels == Some(0)
            })
    }

    /// The other units that want the port or the snapshot of this node, and that only need to be disabled.
    fn rivals(&self, host: &OnHost, status: &Status) -> Vec<Rival> {
        // A predecessor that has the port right now is handled below, or by a takeover.
        let enabled =
            host.enabled_predecessors.iter().filter(|unit| host.foreign_unit.as_ref() != Some(unit));
        let mut rivals: Vec<Rival> = enabled.cloned().map(Rival::Enabled).collect();
        let stopped = host.stopped_rival.iter().filter(|unit| !host.enabled_predecessors.contains(unit));
        rivals.extend(stopped.cloned().map(Rival::Stopped));
        // The node counts as stopped although another unit has its port. So that unit runs an idle sentinel, or a
        // server that does not listen at the address of the node.
        if *status == Status::Stopped
            && let Some(unit) = host.foreign_unit.clone()
        {
            rivals.push(if self.is_idle_sentinel() {
                Rival::IdleSentinel(unit)
            } else {
                Rival::OnLoopback(unit)
            });
        }
        for unit in &host.units_with_snapshot {
            if *status == Status::Stopped && rivals.iter().all(|rival| rival.unit() != unit) {
                rivals.push(Rival::SameSnapshot(unit.clone()));
            }
        }
        rivals
    }

    /// Combines the state of the unit with the answer of the server. The first arm that matches wins.
    fn status(&self) -> Status {
        let unit = self.on_host.as_ref().map(|host| host.unit);
        let observed = self.state.observed();
        match &self.state {
            _ if unit == Some(UnitState::Changing) => Status::Busy(Activity::StartingOrStopping),
            // Another unit answers on the port. The sentinel of the spec has yet to start.
            _ if self.is_idle_sentinel() => Status::Stopped,
            NodeState::Unknown(error) => match (error, unit) {
                (Error::Loading(_), _) => Status::Busy(Activity::Loading),
                _ if self.is_checked_by_stamp() => Status::Running,
                // The server cannot be read at all, so only its unit counts.
                (Error::Unsupported(_), Some(UnitState::Stopped)) => Status::Stopped,
                // A closed port alone is no proof: it may be the network. The unit must be stopped too.
                (_, Some(UnitState::Stopped)) if error.kind() == ErrorKind::Unreachable => Status::Stopped,
                _ => Status::Unresponsive(error.to_string()),
            },
            _ if observed.is_some_and(|observed| observed.is_loading) => Status::Busy(Activity::Loading),
            _ if observed.is_some_and(is_failing_over) => Status::Busy(Activity::FailingOver),
            // It has answered, but counts as unresponsive if the planner lacks a part of its state.
            _ => self.unknown_state().map_or(Status::Running, Status::Unresponsive),
        }
    }

    /// Whether it is a running memcached that we cannot expect to read. The stamp of its unit still shows whether it
    /// has started with the options of the spec.
    pub fn is_checked_by_stamp(&self) -> bool {
        let ObservedNode { node: Some(node), on_host: Some(host), state: NodeState::Unknown(error), .. } =
            self
        else {
            return false;
        };
        if !node.deployment.is_memcached() || host.unit != UnitState::Active {
            return false;
        }
        match error {
            // Such as a memcached that only speaks the binary protocol.
            Error::Unsupported(_) => true,
            Error::NoAuth if node.setting(ENABLE_SASL).is_some() => true,
            // The user of ssh may not be allowed to use the socket.
            Error::ConnectionLost(_) if node.option_word(UNIX_SOCKET).is_some() => true,
            Error::Timeout => false,
            // It may still have a certificate, a login or a socket that has left the spec.
            _ => host.has_old_stamp,
        }
    }

    /// Whether the server is up, but rejects our connection, certificate or login.
    fn refuses_us(&self) -> bool {
        matches!(
            self.state,
            NodeState::Unknown(
                Error::ProtectedMode(_)
                    | Error::NoAuth
                    | Error::WrongPass(_)
                    | Error::Tls(_)
                    | Error::UntrustedAuthority
                    | Error::ClientCertificateRequired
                    | Error::ClientCertificateRefused(_)
                    | Error::CertificateExpired(_)
                    | Error::InvalidCertificate(_)
                    | Error::NameMismatch { .. }
            )
        )
    }

    /// Whether the running server keeps its keys across a clean restart. Its node in the spec may differ.
    fn is_saving_data(&self) -> bool {
        self.config().is_some_and(ServerConfig::saves_data)
    }

    /// The data directory that the server has now, if the spec gives it another one. Sentinels have no data, and take
    /// their working file along.
    fn other_data_dir(&self, model: &Model, node: &AnyNode<'_>) -> Option<String> {
        if !node.deployment.is_server() {
            return None;
        }
        // The server knows best, because it has resolved symbolic links.
        let current = match self.config().and_then(|config| config.text(DIR)) {
            Some(reported) => reported,
            None => self.on_host.as_ref()?.other_data_dir.as_ref()?,
        };
        let wanted = if node.platform().has_plain_files() {
            node.directives()?.text(DIR)?.to_owned()
        } else {
            NodeLayout::new(model, node).data_dir?
        };
        // A plain file may have a relative path, which says nothing.
        (current.starts_with('/') && wanted.starts_with('/') && Path::new(&current) != Path::new(&wanted))
            .then(|| current.to_owned())
    }

    /// Whether it is someone else's server that leaves nothing behind in its directory, such as the empty one that an
    /// OS package starts, and would find no old files in the new directory. A cluster node has its identity there.
    fn may_leave_data_dir(&self, node: &AnyNode<'_>) -> bool {
        let Some(host) = &self.on_host else { return false };
        let is_foreign = host.foreign_unit.is_some() && host.other_data_dir.is_none();
        // Without a `dir`, a server runs in `/`, where it cannot save.
        let can_save = self.config().and_then(|config| config.text(DIR)).is_some_and(|dir| dir != "/");
        let has_saved_keys = self.data().has_keys && self.is_saving_data() && can_save;
        is_foreign && !has_saved_keys && !host.has_abandoned_files && !node.deployment.in_cluster()
    }

    /// How many writes a server that does not answer has in its files. Without access to its host, some may be missing.
    fn saved(&self) -> Saved {
        match &self.on_host {
            // The snapshot of a server that saves nothing is left over from a sync.
            Some(host)
                if !host.has_saved_data
                    || !self.node.as_ref().is_some_and(|node| node.config.saves_data()) =>
            {
                Saved::Nothing
            }
            Some(host) if !host.has_unsaved_writes => Saved::Everything,
            _ => Saved::Part,
        }
    }

    /// The state of its keys, persistence and replication. The fields that depend on the spec are left at their
    /// defaults.
    fn data(&self) -> Data {
        let Some(observed) = self.state.observed() else {
            // For a server that does not answer, only its files are left to go by.
            let Some(host) = &self.on_host else { return Data::default() };
            return Data {
                has_keys: host.has_saved_data || host.runs_server,
                files: host.files.clone(),
                lacks_role: host.lacks_role,
                saved: self.saved(),
                offset: host.snapshot_offset,
                ..Data::default()
            };
        };
        let persistence = observed.persistence;
        let replication = observed.replication.as_ref();
        let snapshot_fails = self.is_saving_data() && persistence.has_failed_snapshot;
        let aof_fails = persistence.is_aof_enabled
            && (persistence.has_failed_aof_write || persistence.has_failed_aof_rewrite);
        // Sentinels, memcached and older versions lack some of these counters.
        let count = |name| observed.counters.integer(name).unwrap_or(0);
        // `diff` does not know the number.
        let may_have_ttls =
            observed.counters.databases.values().any(|database| database.expiring_keys != Some(0));
        let is_before_deadlines = self.release().is_some_and(|release| {
            release.engine == Engine::Redis && release.versions.first < FIRST_WITH_DEADLINES
        });
        Data {
            has_keys: observed.has_keys(),
            survives_restart: false,
            loses_offset: false,
            may_resume: false,
            saved: Saved::default(),
            is_restored: observed.is_restored(),
            files: DataFiles::default(),
            lacks_role: false,
            is_rewriting_aof: persistence.is_rewriting_aof,
            cannot_save: snapshot_fails || aof_fails,
            dropped_writes: count("unexpected_error_replies"),
            run_id: observed.run_id.clone(),
            history: replication.map_or_default(|replication| replication.history.clone()),
            offset: replication.and_then(|replication| replication.offset),
            takeover_offset: replication.and_then(|replication| replication.takeover_offset),
            full_syncs: count("sync_full"),
            buffer_overflows: count("client_output_buffer_limit_disconnections"),
            unsaved_changes: observed.counters.integer("rdb_changes_since_last_save"),
            dataset_size: count("used_memory")
                .saturating_sub(count("used_memory_startup"))
                .saturating_sub(count("mem_replication_backlog")),
            has_keys_with_ttl: has_keys_with_ttl(observed),
            has_relative_ttls: may_have_ttls && is_before_deadlines,
            memory: Memory::from_observed(observed),
        }
    }

    /// The number of a database that has keys, but that `node` does not have. A server exits when it finds such a
    /// database in its files or in a full sync (`rdbLoadRio` in rdb.c).
    fn lost_database(&self, node: &AnyNode<'_>) -> Option<u32> {
        let (&last, _) = self.state.observed()?.counters.databases.last_key_value()?;
        // A server without files or replicas restarts empty, and so loads no database. That does not hold for a server
        // that leaves the spec: its keys are copied, whether or not they are saved.
        if self.node.is_some() && !node.config.saves_data() && !node.deployment.has_replicas() {
            return None;
        }
        let count: u32 = if node.deployment.in_cluster() {
            node.directives()?.number_as(CLUSTER_DATABASES).unwrap_or(1)
        } else {
            node.directives()?.number_as(DATABASES)?
        };
        (last >= count).then_some(last)
    }

    /// The work for a server that has left the spec: what keeps others from copying its keys, and the risks of removing
    /// it. `successor` is a node of the same deployment that is in the spec.
    fn work_for_leaving(&self, model: &Model, successor: &AnyNode<'_>) -> Work {
        let mut work = Work::default();
        if let Some(from) = self.release() {
            work = Work::for_leaving(from, successor);
            // We cannot migrate someone else's server, so there it is enough that its data loads.
            if self.on_host.is_some() && from.engine != successor.target().engine {
                work.kinds.push(ChangeKind::Engine);
            }
        }

        // Someone else's server may have any users, as long as it lets ours in.
        let has_other_logins = match self.successors.first() {
            Some((successor, changes)) if self.on_host.is_some() => {
                changes.iter().any(|change| changes_peer_login(model, successor, change))
            }
            _ => self.refuses_new_logins,
        };
        if has_other_logins {
            work.kinds.push(ChangeKind::PeerLogins);
        }

        if let Some(old) = self.listeners()
            && let Some(new) = successor.directives().and_then(Listeners::from_config)
            && (old.tls_replication != new.tls_replication || old.tls_cluster != new.tls_cluster)
        {
            work.kinds.push(ChangeKind::Tls);
        }

        // Check every successor, because single nodes can have settings of their own.
        for (successor, changes) in &self.successors {
            if let Some(database) = self.lost_database(successor) {
                work.copy_blocker.get_or_insert(Blocker::DatabaseInUse(database));
            }
            work.add_handover_risks(model, successor, changes);
            if self.server().is_some_and(|server| server.settings_error.is_some()) {
                let reason = "the settings of the old primary cannot be read, so it is unknown what changes for its \
                              clients, and whether it refuses their writes as a replica";
                let risks = work.handover_risks.entry(successor.id().to_string()).or_default();
                risks.push(Warning::new(Risk::Unchecked, reason));
            }
        }

        // Its password has left the spec together with it, so it could not be compared.
        if matches!(self.state, NodeState::Unknown(Error::NoAuth)) && needs_no_password(model, successor) {
            let reason = "the removed server requires a password, but the servers in the spec let clients in without one";
            work.removal_risks.push(Warning::new(Risk::Exposure, reason));
        }
        work
    }

    /// The release that the server runs. `None` if it has not answered, or is a fork.
    fn release(&self) -> Option<Release> {
        let identity = self.state.identity().filter(|identity| identity.fork.is_none())?;
        let versions = self.versions.unwrap_or(VersionRange::exactly(identity.version));
        Some(Release { engine: identity.engine, versions })
    }

    /// The release that the server runs after a restart. The spec may name only a minor version, while the installed
    /// binary also shows a new patch release.
    fn wanted_release(&self, node: &AnyNode<'_>) -> Release {
        self.on_host.as_ref().and_then(|host| host.binary).unwrap_or_else(|| node.target().release())
    }

    /// The facts that [`Work::new`] needs besides the list of changes.
    fn circumstances(&self, node: &AnyNode<'_>, status: &Status) -> Circumstances {
        let mut known = Circumstances {
            accepts_requirepass: self.accepts_requirepass,
            // A server gets the persistence of the spec before it restarts.
            loads_data: self.server().is_some()
                && (self.is_saving_data() || node.config.saves_data() || node.deployment.has_replicas()),
            is_migrating: self.on_host.as_ref().is_some_and(|host| host.is_migrating),
            tls_move: self.config().and_then(|config| TlsMove::new(config, &config.target, node)),
            ..Circumstances::default()
        };
        let wanted = self.wanted_release(node);
        if let Some(from) = self.release()
            && (from.engine != wanted.engine || !wanted.versions.contains(from.versions.last))
        {
            known.restart.push(RestartReason::Version { from, to: wanted });
        }
        if let Some(host) = &self.on_host {
            known.lacks_open_files = host.open_files_limit.is_some_and(|limit| limit < client_files(node));
            if *status == Status::Running {
                known.restart.extend(host.restart_reason());
            }
        }
        known
    }

    /// The blockers that follow from the state of the server and its host, and not from its changes.
    fn blockers(&self, node: &AnyNode<'_>, status: &Status) -> Vec<Blocker> {
        let mut blockers = Vec::new();
        match &self.obstacles {
            Ok(obstacles) => {
                let wanted = self.wanted_release(node);
                blockers.extend(obstacles.iter().map(|obstacle| Blocker::Obstacle(wanted, obstacle.clone())));
            }
            Err(error) => blockers.push(Blocker::UnknownContents(error.clone())),
        }
        blockers.extend(self.certificate_fault.clone().map(Blocker::Certificate));
        blockers.extend(self.lost_database(node).map(Blocker::DatabaseInUse));
        if let Some(host) = &self.on_host {
            blockers.extend(host.shares_data_dir_with.clone().map(Blocker::SharedDataDir));
            // It answers, although neither our unit nor any other one runs it.
            if *status == Status::Running && host.unit == UnitState::Stopped && host.foreign_unit.is_none() {
                blockers.push(Blocker::UnmanagedProcess);
            }
        }
        if let Some(server) = self.server() {
            // What cannot be read cannot be compared, and must not count as matching the spec.
            if server.settings_error.is_some() {
                blockers.push(Blocker::Unreadable(Subject::AllSettings));
            }
            if server.config.users.incomplete_reason().is_some() {
                blockers.push(Blocker::Unreadable(Subject::AllUsers));
            }
        }
        blockers
    }

    /// What this server needs in order to match `node`.
    fn work(&self, model: &Model, node: &AnyNode<'_>, status: &Status) -> Work {
        // An idle sentinel is stopped and not changed, so it does not matter how it differs from the spec.
        let mut work = if self.is_idle_sentinel() {
            Work::default()
        } else {
            Work::new(model, node, &self.changes, self.circumstances(node, status))
        };
        work.needs_install = self.on_host.as_ref().is_some_and(|host| host.needs_install);
        work.blockers.extend(self.blockers(node, status));
        // Add the risks that only the host shows.
        if let Some(host) = &self.on_host {
            work.secrets.clone_from(&host.changed_secrets);
            work.rivals = self.rivals(host, status);
            if node.deployment.is_sentinel() && !work.restart.is_empty() {
                // We lack the working file of someone else's unit, but a reply without a certificate shows a plain port.
                let plain = Listeners { plain_port: Some(node.node.port), ..Listeners::default() };
                let old = host.listeners.or(self.state.certificate().is_none().then_some(plain));
                work.restart_risks.extend(sentinel_port_risks(old, node));
            }
            if self.is_checked_by_stamp() && host.has_old_stamp {
                work.restart_risks.push(Warning::new(Risk::Unchecked, UNREAD_MEMCACHED));
            }
            if host.foreign_unit.is_some()
                && let Some(dir) = &host.dir_that_group_loses
            {
                let reason = format!(
                    "other members of the server's Unix group can no longer read {dir}. If a backup job needs that, \
                     set `data-dir-shared = true`"
                );
                work.restart_risks.push(Warning::new(Risk::Takeover, reason));
            }
        }
        work
    }
}

/// Whether a server is in a `FAILOVER`, or a sentinel is failing over one of its primaries.
fn is_failing_over(observed: &Observed) -> bool {
    observed.replication.as_ref().is_some_and(|replication| replication.is_running_failover == Some(true))
        || observed.monitors().any(|(_, monitored)| monitored.primary.is_failing_over)
}

/// Whether the spec lets clients use a server without a password.
fn needs_no_password(model: &Model, node: &AnyNode<'_>) -> bool {
    if !node.deployment.is_server() || node.setting(REQUIREPASS).is_some() {
        return false;
    }
    let users = ServerConfig::from_node(model, node, *node.target(), &NoSecrets).users;
    users.get(DEFAULT_USER).is_some_and(User::is_open)
}

/// The risks of changing the ports of a sentinel. A sentinel does not report its ports, so they are not among its
/// changes.
fn sentinel_port_risks(old: Option<Listeners>, node: &AnyNode<'_>) -> Vec<Warning> {
    let Some(old) = old else { return Vec::new() };
    let Some(new) = node.directives().and_then(Listeners::from_config) else {
        return Vec::new();
    };
    let mut risks = Vec::new();
    for (uses_tls, clients) in [(false, "without TLS"), (true, "with TLS")] {
        if let Some(port) = old.port(uses_tls).filter(|port| new.port(uses_tls) != Some(*port)) {
            let reason = format!("clients can no longer connect to the sentinels {clients} on port {port}");
            risks.push(Warning::new(Risk::Lockout, reason));
        }
    }
    if old.plain_port.is_none() && new.plain_port.is_some() {
        risks.push(Warning::new(
            Risk::Exposure,
            "clients can connect to the sentinels without TLS or a certificate",
        ));
    }
    risks
}
