//! Builds the planner's input from what servers and hosts report.

use std::collections::{BTreeMap, BTreeSet};

use super::group::{
    Activity, ClusterState, Data, Group, Link, Member, PeerView, Role, SentinelView, Status, Watcher,
};
use super::step::{Blocker, Operation, Step};
use super::work::{Circumstances, RestartReason, Work, saves_data};
use super::{Goal, plan};
use crate::change::{Change, NodeReport, Subject, same_host};
use crate::live::{
    self, ClusterNode, ErrorKind, InfoFields, NodeState, SentinelState, ServerState, cluster_nodes,
};
use crate::model::{AnyNode, Model, Slots};
use crate::render::{NodeLayout, client_files};
use crate::servers::catalog::{Release, VersionRange};

/// Replicas acknowledge their offset every second (`replicationCron` in replication.c).
const MAX_LAG_SECONDS: u64 = 2;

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
pub(crate) enum UnitState {
    /// Also if it does not exist, has failed, or waits for an automatic restart.
    #[default]
    Stopped,
    Changing,
    Active,
}

impl<'m> Observed<'m> {
    pub(crate) fn new(model: &Model, node: AnyNode<'m>, state: NodeState, changes: Vec<Change>) -> Self {
        let announced = |name: &str| match node {
            AnyNode::Sentinel(set, sentinel) => {
                set.global_directives_for(sentinel).into_iter().find(|setting| name.ends_with(&setting.name))
            }
            _ => node.setting(name),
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
                (live::Error::Busy(reply), _) if reply.starts_with("LOADING") => {
                    Status::Busy(Activity::Loading)
                }
                // A memcached that only speaks the binary protocol.
                (live::Error::Unsupported(_), Some(UnitState::Active)) => Status::Running,
                (live::Error::Unsupported(_), Some(UnitState::Stopped)) => Status::Stopped,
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
            loads_data: self.server().is_some()
                && (self.saves_data()
                    || matches!(node, AnyNode::Server(deployment, _) if deployment.has_replicas())),
            ..Circumstances::default()
        };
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
                (UnitState::Stopped, Some(unit)) => known.restart.push(RestartReason::Takeover(unit.clone())),
                (UnitState::Stopped, None) => blockers.push(Blocker::UnmanagedProcess),
                _ if host.has_old_stamp => known.restart.push(RestartReason::Startup),
                _ if host.has_old_secrets => known.restart.push(RestartReason::Secrets),
                _ => {}
            }
        }
        if let Some(server) = self.server() {
            blockers.extend(
                server.settings.is_err().then(|| Blocker::Unreadable(Subject::Setting("*".to_owned()))),
            );
            blockers
                .extend(server.users.is_err().then(|| Blocker::Unreadable(Subject::User("*".to_owned()))));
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

fn is_down(fields: &InfoFields) -> bool {
    has_flag(fields, "s_down") || has_flag(fields, "disconnected")
}

/// The steps for the groups whose servers have all answered. It cannot know which files the hosts lack.
pub(crate) fn for_drift<'m>(
    model: &'m Model,
    states: &[(AnyNode<'m>, NodeState)],
    reports: &[NodeReport<'m>],
) -> Vec<Step> {
    if !reports.iter().flat_map(NodeReport::differences).any(|change| change.class.is_drift()) {
        return Vec::new();
    }
    let answered: BTreeSet<String> =
        reports.iter().filter(|report| report.outcome.is_ok()).map(|report| report.node.name()).collect();
    let mut unknown: BTreeSet<String> = AnyNode::all(model)
        .filter(|node| !answered.contains(&node.name()))
        .map(|node| node.group_dir())
        .collect();
    let is_unwatched =
        |name: &&String| Group::monitor(model, name).is_some_and(|(set, _)| unknown.contains(&set));
    let unwatched: Vec<String> = model
        .deployments
        .iter()
        .map(|deployment| &deployment.name.value)
        .filter(is_unwatched)
        .cloned()
        .collect();
    unknown.extend(unwatched);
    let known = states.iter().zip(reports).filter(|((node, _), _)| !unknown.contains(&node.group_dir()));
    let all: Vec<Observed<'_>> = known
        .map(|((node, state), report)| {
            Observed::new(model, *node, state.clone(), report.differences().to_vec())
        })
        .collect();
    let mut steps = plan(&groups(model, &all), &Goal::Everything);
    // `drift` may log in as a user who can see less than that of `apply`.
    steps.retain(|step| {
        !matches!(step.operation, Operation::Wait | Operation::Manual(Blocker::Unreadable(_)))
    });
    steps
}

/// One group for each that has a server in `all`.
pub(crate) fn groups(model: &Model, all: &[Observed<'_>]) -> Vec<Group> {
    let mut names: Vec<&String> = Vec::new();
    for server in all {
        if !names.contains(&&server.group) {
            names.push(&server.group);
        }
    }
    let group = |name: &String| {
        let (servers, mut group) = (Servers::of(all, name), Group::new(model, name));
        group.members = servers.0.iter().map(|server| servers.member(model, server)).collect();
        if group.is_cluster() {
            servers.add_cluster_states(&mut group);
        }
        if let Some((set, master_name)) = Group::monitor(model, name) {
            let sentinels = Servers::of(all, &set);
            let declared = sentinels.0.iter().filter(|sentinel| sentinel.node.is_some());
            group.watchers =
                declared.map(|sentinel| servers.watcher(sentinel, master_name, &sentinels)).collect();
        }
        group
    };
    names.into_iter().map(group).collect()
}

/// The servers of one group.
struct Servers<'a, 'm>(Vec<&'a Observed<'m>>);

impl<'a, 'm> Servers<'a, 'm> {
    fn of(all: &'a [Observed<'m>], group: &str) -> Self {
        Servers(all.iter().filter(|server| server.group == group).collect())
    }

    fn at(&self, (host, port): &(String, u16)) -> Option<&'a Observed<'m>> {
        self.0.iter().copied().find(|server| server.is_at(host, *port))
    }

    /// The server that a sentinel's record stands for. Its run ID also matches behind NAT or a host name.
    fn known_as(&self, fields: &InfoFields) -> Option<&'a Observed<'m>> {
        let has_run_id = |server: &&Observed<'m>| {
            server.field("run_id").is_some_and(|id| fields.get("runid").is_some_and(|known| known == id))
        };
        self.at(&address(fields)?).or_else(|| self.0.iter().copied().find(has_run_id))
    }

    /// Whether the plan removes this server.
    fn is_leaving(&self, server: &Observed<'_>) -> bool {
        let mut declared = self.0.iter().filter(|other| other.node.is_some());
        server.node.is_none() && server.on_host.is_some() && declared.all(|other| other.is_selected)
    }

    fn member(&self, model: &Model, server: &Observed<'_>) -> Member {
        let (status, host) = (server.status(), server.on_host.as_ref());
        let mut member = Member {
            name: server.name.clone(),
            is_selected: server.is_selected,
            has_unit: host.is_some(),
            is_new: status == Status::Stopped && host.is_some_and(|host| host.is_new),
            can_hand_over: server.field("master_failover_state").is_some() || server.server().is_none(),
            data: server.data(),
            ..server.node.as_ref().map(Member::declared).unwrap_or_default()
        };
        member.priority = server
            .setting("replica-priority")
            .and_then(|text| text.parse().ok())
            .unwrap_or(member.wanted_priority);
        if let Some(node) = &server.node {
            member.work = server.work(model, node, &status);
            let keeps_dir = server.setting("dir") == NodeLayout::new(model, node).data_dir.as_deref();
            member.data.survives_restart =
                keeps_dir && saves_data(node) && (server.saves_data() || member.work.changes_persistence());
        }
        let saved = host.and_then(|host| host.saved_primary.clone());
        let upstream = if server.server().is_some() { server.upstream() } else { saved.clone() };
        member.has_unsaved_role = server.node.is_some()
            && status == Status::Running
            && host.is_some_and(|host| host.unit == UnitState::Active)
            && saved != upstream;
        if let Some(upstream) = upstream {
            self.add_replica_role(server, &upstream, &mut member);
        }
        Member { status, ..member }
    }

    fn add_replica_role(&self, server: &Observed<'_>, upstream: &(String, u16), member: &mut Member) {
        let is_up = server.field("master_link_status") == Some("up");
        let has_same_history = |other: &&Observed<'m>| {
            is_up
                && other.upstream().is_none()
                && other.field("master_replid") == server.field("master_replid")
        };
        let primary = self.at(upstream).or_else(|| self.0.iter().copied().find(has_same_history));
        // A replica that announces nothing is listed with the address that its connection comes from.
        let rank = |fields: &InfoFields| {
            let address = address(fields).filter(|(_, port)| server.ports.contains(port))?;
            self.at(&address).map_or(Some(1), |listed| (listed.name == server.name).then_some(0))
        };
        let listed = primary
            .into_iter()
            .flat_map(Observed::listed_replicas)
            .filter(|fields| rank(fields).is_some())
            .min_by_key(rank);
        let is_current = |fields: &InfoFields| {
            let lag = fields.get("lag").and_then(|lag| lag.parse().ok());
            fields.get("state").is_some_and(|state| state == "online")
                && lag.is_some_and(|lag: u64| lag <= MAX_LAG_SECONDS)
        };
        let link = match &listed {
            Some(fields) if is_up && is_current(fields) => Link::Up,
            None if is_up && primary.is_some_and(|primary| primary.server().is_none()) => Link::Up,
            None if server.field("master_sync_in_progress") != Some("1") => Link::Down,
            _ => Link::Syncing,
        };
        member.listed_address = listed.as_ref().and_then(address);
        member.role = Role::Replica { primary: primary.map(|primary| primary.name.clone()), link };
    }

    /// Also adds a member for each node that only the cluster knows.
    fn add_cluster_states(&self, group: &mut Group) {
        let views: Vec<Vec<ClusterNode>> = self.0.iter().map(|server| server.cluster_nodes()).collect();
        let declared_views = views.iter().zip(&self.0).filter(|(_, server)| server.node.is_some());
        let known: BTreeMap<&str, &ClusterNode> =
            declared_views.flat_map(|(view, _)| view).map(|node| (node.id.as_str(), node)).collect();
        // Each member's own line, or else what the others know about it.
        let mut lines: Vec<Option<&ClusterNode>> = views
            .iter()
            .map(|view| {
                view.iter().find(|node| node.has_flag("myself") && known.contains_key(node.id.as_str()))
            })
            .collect();
        for node in known.into_values() {
            if lines.iter().flatten().any(|line| line.id == node.id) {
                continue;
            }
            let is_silent = |index: &usize| {
                lines[*index].is_none()
                    && views[*index].is_empty()
                    && self.0[*index].is_at(&node.host, node.port)
            };
            let index = (0..self.0.len()).find(is_silent).unwrap_or_else(|| {
                let name = format!("{}:{}", node.host, node.port);
                let is_usable = !node.host.is_empty() && group.member(&name).is_none();
                group.members.push(Member {
                    name: if is_usable { name } else { node.id.clone() },
                    ..Member::default()
                });
                lines.push(None);
                lines.len() - 1
            });
            lines[index] = Some(node);
            if !is_reachable(node) && !group.members[index].is_declared && !group.members[index].has_unit {
                group.members[index].status = Status::Stopped;
            }
        }
        let names: BTreeMap<String, String> = lines
            .iter()
            .zip(&group.members)
            .filter_map(|(line, member)| Some((line.as_ref()?.id.clone(), member.name.clone())))
            .collect();
        for (index, member) in group.members.iter_mut().enumerate() {
            member.has_unsaved_role = false;
            let Some(line) = lines[index] else { continue };
            let link = if let Role::Replica { link, .. } = member.role { link } else { Link::Down };
            member.role = line
                .primary_id
                .as_ref()
                .map_or(Role::Primary, |id| Role::Replica { primary: names.get(id).cloned(), link });
            let info =
                self.0.get(index).and_then(|server| server.server()?.cluster_info.as_ref()?.as_ref().ok());
            member.cluster = Some(ClusterState {
                id: line.id.clone(),
                is_ok: info.and_then(|info| info.get("cluster_state")).is_some_and(|state| state == "ok"),
                slots: Slots(line.slots.clone()),
                open_slots: line
                    .open_slots
                    .iter()
                    .map(|open| (open.slot, open.is_migrating, names.get(&open.peer_id).cloned()))
                    .collect(),
                view: views
                    .get(index)
                    .into_iter()
                    .flatten()
                    .map(|node| (node.id.clone(), peer_view(node)))
                    .collect(),
            });
        }
    }

    fn watcher(&self, sentinel: &Observed<'_>, master_name: &str, sentinels: &Servers<'_, '_>) -> Watcher {
        let view = sentinel.sentinel().and_then(|state| {
            let (fields, peers) =
                (state.monitored.as_ref().ok()?.get(master_name)?, state.peers.get(master_name)?);
            let mut view = SentinelView {
                primary: self.known_as(fields).map(|server| server.name.clone()),
                reaches_primary: !is_down(fields),
                has_quorum: peers.quorum_check.is_ok(),
                ..SentinelView::default()
            };
            let mut note_if_stale = |servers: &Servers<'_, '_>, fields: &InfoFields| {
                let is_stale = match servers.known_as(fields) {
                    Some(server) if server.node.is_some() => false,
                    server => is_down(fields) || server.is_some_and(|server| servers.is_leaving(server)),
                };
                view.has_stale |= is_stale;
            };
            peers.replicas.iter().flatten().for_each(|fields| note_if_stale(self, fields));
            peers.sentinels.iter().flatten().for_each(|fields| note_if_stale(sentinels, fields));
            let replica = |fields: &InfoFields| {
                Some((self.known_as(fields)?.name.clone(), fields.get("slave-priority")?.parse().ok()?))
            };
            view.replicas = peers
                .replicas
                .iter()
                .flatten()
                .filter(|fields| !is_down(fields))
                .filter_map(replica)
                .collect();
            view.peers = peers.sentinels.iter().flatten().filter(|fields| !is_down(fields)).count();
            Some(view)
        });
        Watcher {
            name: sentinel.name.clone(),
            is_selected: sentinel.is_selected,
            status: sentinel.status(),
            view,
        }
    }
}

fn is_reachable(node: &ClusterNode) -> bool {
    node.is_connected && !["fail", "fail?", "noaddr"].iter().any(|flag| node.has_flag(flag))
}

fn peer_view(node: &ClusterNode) -> PeerView {
    PeerView {
        primary_id: node.primary_id.clone(),
        slots: Slots(node.slots.clone()),
        epoch: if node.primary_id.is_none() { node.epoch } else { 0 },
        is_reachable: is_reachable(node),
    }
}
