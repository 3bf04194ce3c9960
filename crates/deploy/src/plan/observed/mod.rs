//! Builds the planner's input from what servers and hosts report.

mod groups;

use cachewright_live::{
    ClusterNode, Error, ErrorKind, InfoFields, NodeState, SentinelState, ServerState, cluster_nodes,
};
use cachewright_model::{AnyNode, Model};
use cachewright_render::client_files;
use cachewright_servers::catalog::{Release, VersionRange};

pub(crate) use self::groups::{for_drift, groups};
use super::group::{Activity, Data, Status};
use super::step::Blocker;
use super::work::{Circumstances, RestartReason, Work};
use crate::change::{Change, Subject, same_host};

/// A server, or the place where one should be.
#[derive(Debug, Clone)]
pub(crate) struct Observed<'m> {
    pub group: String,
    pub name: String,
    /// `None` if it is not in the spec.
    pub node: Option<AnyNode<'m>>,
    pub is_selected: bool,
    /// The names, addresses and ports that others may know it by.
    pub hosts: Vec<String>,
    pub ports: Vec<u16>,
    pub state: NodeState,
    pub changes: Vec<Change>,
    /// Whether its default user already accepts the `requirepass` of the spec.
    pub accepts_requirepass: bool,
    /// `None` without access to its host.
    pub on_host: Option<OnHost>,
}

/// What a host reports about a node.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct OnHost {
    pub unit: UnitState,
    /// Whether its files, unit or secrets differ from the spec.
    pub needs_install: bool,
    /// Whether its data directory has neither a working file nor data.
    pub is_new: bool,
    /// Whether it is stopped, and has data files or an installed unit with another data directory.
    pub has_saved_data: bool,
    /// The `replicaof` of its working file.
    pub saved_primary: Option<(String, u16)>,
    /// Whether its unit recorded another stamp at the last start than the spec has.
    pub has_old_stamp: bool,
    pub open_files_limit: Option<u64>,
    /// The version of its program.
    pub binary: Option<Release>,
    /// Whether its working file lacks a current secret.
    pub has_old_secrets: bool,
    /// The unit of the process that has its port, if that is not its own.
    pub foreign_unit: Option<String>,
    /// A unit that is no longer in the spec, and has the same data directory on another port.
    pub shares_data_dir_with: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum UnitState {
    /// Also if it does not exist, has failed, or waits for an automatic restart.
    #[default]
    Stopped,
    Changing,
    Active,
}

impl<'m> Observed<'m> {
    pub(crate) fn new(model: &Model, node: AnyNode<'m>, state: NodeState, changes: Vec<Change>) -> Self {
        let announced = |name: &str| {
            if node.deployment.is_sentinel() {
                node.deployment
                    .global_directives_for(node.node)
                    .into_iter()
                    .find(|setting| name.ends_with(&setting.name))
            } else {
                node.setting(name)
            }
        };
        let text = |name| Some(announced(name)?.value.to_string());
        let hosts = ["replica-announce-ip", "cluster-announce-ip"].into_iter().filter_map(text);
        let ports = ["replica-announce-port", "cluster-announce-port", "cluster-announce-tls-port"];
        Observed {
            group: node.group_dir(),
            name: node.id().to_string(),
            node: Some(node),
            is_selected: true,
            hosts: [model.host(node.host()).address.value.clone()].into_iter().chain(hosts).collect(),
            ports: node
                .ports()
                .into_iter()
                .chain(ports.into_iter().filter_map(|name| text(name)?.parse().ok()))
                .collect(),
            state,
            changes,
            accepts_requirepass: false,
            on_host: None,
        }
    }

    pub(crate) fn is_at(&self, host: &str, port: u16) -> bool {
        self.ports.contains(&port) && self.hosts.iter().any(|own| same_host(own, host))
    }

    pub(crate) fn server(&self) -> Option<&ServerState> {
        if let NodeState::Server(server) = &self.state { Some(server) } else { None }
    }

    fn sentinel(&self) -> Option<&SentinelState> {
        if let NodeState::Sentinel(sentinel) = &self.state { Some(sentinel) } else { None }
    }

    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.state.info_fields()?.get(name).map(String::as_str)
    }

    fn number(&self, name: &str) -> u64 {
        self.field(name).and_then(|text| text.parse().ok()).unwrap_or_default()
    }

    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.server()?.settings.as_ref().ok()?.get(name)?).ok()
    }

    /// The address that it replicates from.
    pub(crate) fn upstream(&self) -> Option<(String, u16)> {
        Some((self.field("master_host")?.to_owned(), self.field("master_port")?.parse().ok()?))
    }

    pub(crate) fn cluster_nodes(&self) -> Vec<ClusterNode> {
        let text = self.server().and_then(|server| server.cluster_nodes.as_ref()?.as_ref().ok());
        let mut nodes = text.and_then(|text| cluster_nodes(text)).unwrap_or_default();
        // Until the handshake is done, a node is listed under a random ID.
        nodes.retain(|node| !node.has_flag("handshake"));
        nodes
    }

    /// The replicas that a primary lists: `slave0:ip=10.0.1.12,port=6379,state=online,offset=0,lag=0`.
    fn listed_replicas(&self) -> impl Iterator<Item = InfoFields> {
        let lines =
            self.state.info_fields().into_iter().flatten().filter(|(name, _)| name.starts_with("slave"));
        let pair = |part: &str| part.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        lines.map(move |(_, line)| line.split(',').filter_map(pair).collect())
    }

    /// The addresses of the replicas and sentinels that it knows. Anyone can claim to be one.
    pub(crate) fn follower_addresses(&self) -> Vec<(String, u16)> {
        let peers = self.sentinel().into_iter().flat_map(|sentinel| sentinel.peers.values());
        let known = peers.flat_map(|peers| peers.replicas.iter().chain(&peers.sentinels)).flatten().cloned();
        self.listed_replicas().chain(known).filter_map(|fields| address(&fields)).collect()
    }

    fn status(&self) -> Status {
        let unit = self.on_host.as_ref().map(|host| host.unit);
        let is_failing_over = |fields: &InfoFields| has_flag(fields, "failover_in_progress");
        let masters = self.sentinel().into_iter().flat_map(|sentinel| sentinel.monitored.iter().flatten());
        match &self.state {
            _ if unit == Some(UnitState::Changing) => Status::Busy(Activity::StartingOrStopping),
            NodeState::Unknown(error) => match (error, unit) {
                (Error::Busy(reply), _) if reply.starts_with("LOADING") => Status::Busy(Activity::Loading),
                // A memcached that only speaks the binary protocol.
                (Error::Unsupported(_), Some(UnitState::Active)) => Status::Running,
                (Error::Unsupported(_), Some(UnitState::Stopped)) => Status::Stopped,
                // A closed port alone is no proof: it may be the network. The unit must be stopped too.
                (_, Some(UnitState::Stopped)) if error.kind() == ErrorKind::Unreachable => Status::Stopped,
                _ => Status::Unresponsive(error.to_string()),
            },
            _ if self.field("loading") == Some("1") => Status::Busy(Activity::Loading),
            _ if self.field("master_failover_state").is_some_and(|state| state != "no-failover")
                || masters.map(|(_, fields)| fields).any(is_failing_over) =>
            {
                Status::Busy(Activity::FailingOver)
            }
            _ => Status::Running,
        }
    }

    fn saves_data(&self) -> bool {
        let saves_at_exit = self.setting("save").is_some_and(|save| !save.is_empty())
            && !self.setting("shutdown-on-sigterm").is_some_and(|flags| flags.contains("nosave"));
        saves_at_exit || self.setting("appendonly") == Some("yes")
    }

    fn data(&self) -> Data {
        let fields = || self.state.info_fields().into_iter().flatten();
        let is_database =
            |name: &str| name.strip_prefix("db").is_some_and(|number| number.parse::<u32>().is_ok());
        let failed = |name| self.field(name) == Some("err");
        let history = ["master_replid", "master_replid2"].into_iter().filter_map(|name| self.field(name));
        Data {
            // `INFO keyspace` lists only databases with keys, and `curr_items` is from memcached. For a
            // server that does not answer, only its files are left to go by.
            has_keys: fields().any(|(name, _)| is_database(name))
                || self.number("curr_items") > 0
                || self.state.info_fields().is_none()
                    && self.on_host.as_ref().is_some_and(|host| host.has_saved_data),
            survives_restart: false,
            is_rewriting_aof: self.number("aof_rewrite_in_progress") + self.number("aof_rewrite_scheduled")
                > 0,
            cannot_save: self.saves_data() && failed("rdb_last_bgsave_status")
                || self.number("aof_enabled") == 1
                    && (failed("aof_last_write_status") || failed("aof_last_bgrewrite_status")),
            history: history.map(str::to_owned).collect(),
            offset: self.number("master_repl_offset"),
            dataset_size: self
                .number("used_memory")
                .saturating_sub(self.number("used_memory_startup") + self.number("mem_replication_backlog")),
            used_memory: self.number("used_memory"),
            memory_limit: self.number("maxmemory"),
        }
    }

    fn work(&self, model: &Model, node: &AnyNode<'_>, status: &Status) -> Work {
        let mut known = Circumstances {
            accepts_requirepass: self.accepts_requirepass,
            loads_data: self.server().is_some() && (self.saves_data() || node.deployment.has_replicas()),
            ..Circumstances::default()
        };
        // The spec may name only a minor version. The installed binary also shows a new patch release.
        let wanted =
            self.on_host.as_ref().and_then(|host| host.binary).unwrap_or_else(|| node.target().release());
        if let Some(identity) = self.state.identity().filter(|identity| identity.fork.is_none())
            && (identity.engine != wanted.engine || !wanted.versions.contains(identity.version))
        {
            let from = Release { engine: identity.engine, versions: VersionRange::exactly(identity.version) };
            known.restart.push(RestartReason::Version { from, to: wanted });
        }
        let mut blockers = Vec::new();
        if let Some(host) = &self.on_host {
            blockers.extend(host.shares_data_dir_with.clone().map(Blocker::SharedDataDir));
            known.lacks_open_files = host.open_files_limit.is_some_and(|limit| limit < client_files(node));
            match (host.unit, &host.foreign_unit) {
                _ if *status != Status::Running => {}
                // It answers although our unit is stopped, so another process has its port.
                (UnitState::Stopped, Some(unit)) => known.restart.push(RestartReason::Takeover(unit.clone())),
                (UnitState::Stopped, None) => blockers.push(Blocker::UnmanagedProcess),
                _ if host.has_old_stamp => known.restart.push(RestartReason::Startup),
                _ if host.has_old_secrets => known.restart.push(RestartReason::Secrets),
                _ => {}
            }
        }
        if let Some(server) = self.server() {
            // What cannot be read cannot be compared, and must not count as matching the spec.
            if server.settings.is_err() {
                blockers.push(Blocker::Unreadable(Subject::Setting("*".to_owned())));
            }
            if server.users.is_err() {
                blockers.push(Blocker::Unreadable(Subject::User("*".to_owned())));
            }
        }
        let mut work = Work::new(model, node, &self.changes, known);
        work.needs_install = self.on_host.as_ref().is_some_and(|host| host.needs_install);
        work.blockers.extend(blockers);
        work
    }
}

fn address(fields: &InfoFields) -> Option<(String, u16)> {
    Some((fields.get("ip")?.clone(), fields.get("port")?.parse().ok()?))
}

fn has_flag(fields: &InfoFields, flag: &str) -> bool {
    fields.get("flags").is_some_and(|flags| flags.split(',').any(|set| set == flag))
}
