//! Turns what was observed about single servers ([`ObservedNode`]) into the planner's [`Group`]s: their roles, and
//! what peers and sentinels see. [`for_drift`] also plans on the result.
//!
//! A server is *declared* if it is in the spec, so that its `node` is set. It is *leaving* if it has one of our
//! systemd units, but is no longer in the spec. It is *untrusted* if only other servers report it, so it was not
//! contacted. A *watcher* is a sentinel that monitors the group. The *working file* is the copy of redis.conf that a
//! server runs on and rewrites.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cachewright_change::running::NodeReport;
use cachewright_live::{
    ClusterNode, ClusterNodes, Instance, Link, ListedReplica, Monitored, NodeState, Observed, ObservedSet,
    Role,
};
use cachewright_model::peers::{Address, Endpoint};
use cachewright_model::{AnyNode, Deployment, Model, Monitor, SLOT_COUNT, ServerConfig, sentinels_dir};
use cachewright_render::NodeLayout;
use cachewright_servers::names::{
    CLIENT_RECONFIG_SCRIPT, CLUSTER_DATABASES, MIN_REPLICAS_TO_WRITE, RDB_DEL_SYNC_FILES, REPLICA_ANNOUNCED,
    REPLICA_PRIORITY, REPLICA_READ_ONLY,
};

use super::unknown::{untrusted_member, with_untrusted_members};
use super::{ObservedNode, UnitState};
use crate::group::{
    Activity, ClusterState, Group, Member, OpenSlot, PeerView, PrimaryLink, SentinelView, Status, Watcher,
    declared_monitor,
};
use crate::step::{Blocker, Operation, Step};
use crate::{Evictable, Goal, plan};

/// The steps that `drift` shows, for the groups whose servers have all answered. They never install files, because
/// `drift` cannot see the hosts.
///
/// `states` and `reports` have the same nodes in the same order.
pub fn for_drift<'m>(
    model: &'m Model,
    states: &[(AnyNode<'m>, NodeState)],
    reports: &[NodeReport<'m>],
) -> Vec<Step> {
    if !reports.iter().flat_map(NodeReport::differences).any(|change| change.class.is_drift()) {
        return Vec::new();
    }
    let skipped = unplannable_groups(model, reports);
    let known = states.iter().zip(reports).filter(|((node, _), _)| !skipped.contains(&node.group_dir()));
    let all: Vec<ObservedNode<'_>> = known
        .map(|((node, state), report)| {
            ObservedNode::new(model, *node, state.clone(), report.differences().to_vec())
        })
        .collect();
    let mut groups = groups(model, &all);
    // Assume that untrusted cluster nodes are running: `apply` may find their units on the hosts, and then needs no
    // `--trust`.
    for member in groups.iter_mut().flat_map(|group| group.members.iter_mut()) {
        if member.is_untrusted() && member.cluster.is_some() {
            member.status = Status::Running;
        }
    }
    let mut steps = plan(&groups, &Goal::Everything);
    // Drop waits, and the blockers that may only exist for `drift`: it may log in as a user who can see less than
    // that of `apply`.
    steps.retain(|step| {
        !matches!(
            step.operation,
            Operation::Wait | Operation::Manual(Blocker::Unreadable(_) | Blocker::Untrusted(_))
        )
    });
    steps
}

/// The names of the groups that `drift` cannot plan for: a server or one of its sentinels has not answered, or does not
/// run under our units.
fn unplannable_groups(model: &Model, reports: &[NodeReport<'_>]) -> BTreeSet<String> {
    let answered: BTreeSet<String> =
        reports.iter().filter(|report| report.outcome.is_ok()).map(|report| report.node.name()).collect();
    let mut skipped: BTreeSet<String> = AnyNode::all(model)
        .filter(|node| !answered.contains(&node.name()) || !node.platform().has_units())
        .map(|node| node.group_dir())
        .collect();
    // The plan of a deployment also depends on what its sentinels see.
    let with_skipped_sentinels: Vec<String> = model
        .servers()
        .map(|deployment| deployment.name.value.clone())
        .filter(|name| Group::monitor(model, name).is_some_and(|(set, _)| skipped.contains(&set)))
        .collect();
    skipped.extend(with_skipped_sentinels);
    skipped
}

/// Builds the group of each deployment or sentinel set that has a server in `all`.
pub fn groups(model: &Model, all: &[ObservedNode<'_>]) -> Vec<Group> {
    let mut names: Vec<&str> = Vec::new();
    let mut by_group = ByGroup::new();
    for server in all {
        let servers = by_group.entry(&server.group).or_default();
        if servers.is_empty() {
            names.push(&server.group);
        }
        servers.push(server);
    }
    let deployments: BTreeMap<String, &Deployment> =
        model.deployments.iter().map(|deployment| (deployment.dir_name(), deployment)).collect();
    names
        .into_iter()
        .map(|name| build_group(model, &by_group, name, deployments.get(name).copied()))
        .collect()
}

/// The servers of each group, by its name.
type ByGroup<'a, 'm> = BTreeMap<&'a str, Vec<&'a ObservedNode<'m>>>;

/// Builds one group: its members, their cluster states, its watchers, and the servers that were reported but not
/// contacted.
fn build_group(model: &Model, all: &ByGroup<'_, '_>, name: &str, deployment: Option<&Deployment>) -> Group {
    let mut group = Group::new(model, name, deployment);
    let observed = Servers::in_group(all, name);
    // Primaries that replicas name, but that were not observed. They become members, so that roles can refer to them.
    let outside_primary = deployment.and_then(|deployment| deployment.replica_of.as_ref());
    let upstreams = match outside_primary {
        Some(Address { host, port }) => {
            let member = Address::new(host, *port).to_string();
            vec![ObservedNode::undeclared(model, name.to_owned(), member, host, vec![*port])]
        }
        None => observed.unknown_upstreams(model, &group),
    };
    let servers = Servers::new(observed.nodes.iter().copied().chain(&upstreams).collect());
    group.members = observed.nodes.iter().map(|server| servers.member(model, server)).collect();
    group.members.extend(upstreams.iter().map(untrusted_member));
    if group.is_cluster() {
        servers.add_cluster_states(&mut group);
        // It gives up its slots once it reaches the others. A plan before that could move the slots back to it.
        for (deposed, _) in servers.set.deposed_in_cluster() {
            for member in group.members.iter_mut().filter(|member| member.name == deposed.name) {
                member.status = Status::Busy(Activity::Deposed);
            }
        }
    }

    let mut unknown = servers.unknown_replicas();
    if let Some(monitor) = deployment.and_then(declared_monitor) {
        let sentinels = Servers::in_group(all, &sentinels_dir(&monitor.sentinel_set));
        let mut declared: Vec<_> =
            sentinels.nodes.iter().filter(|sentinel| sentinel.node.is_some()).collect();
        // Leave out the sentinels on hosts that `--without` names, unless that is all of them. Without any watcher,
        // the group would count as one that Sentinel does not manage.
        if !declared.iter().all(|sentinel| sentinel.is_absent) {
            declared.retain(|sentinel| !sentinel.is_absent);
        }
        group.watchers =
            declared.iter().map(|sentinel| servers.watcher(sentinel, monitor, &sentinels)).collect();
        unknown.extend(servers.unknown_to_sentinels(&sentinels, &monitor.master_name));
    }
    group.unknown = with_untrusted_members(unknown, &group);

    group
}

/// The servers of one group.
pub(super) struct Servers<'a, 'm> {
    pub(super) nodes: Vec<&'a ObservedNode<'m>>,
    pub(super) set: ObservedSet<'a>,
}

impl<'a, 'm> Servers<'a, 'm> {
    fn in_group(all: &ByGroup<'a, 'm>, group: &str) -> Self {
        Servers::new(all.get(group).cloned().unwrap_or_default())
    }

    fn new(nodes: Vec<&'a ObservedNode<'m>>) -> Self {
        let members = nodes.iter().copied().map(ObservedNode::as_member).collect();
        Servers { nodes, set: ObservedSet::new(members) }
    }

    /// The server that a sentinel's record refers to.
    fn known_as(&self, sentinel: &ObservedNode<'_>, instance: &Instance) -> Option<&'a ObservedNode<'m>> {
        let member = self.set.known_as(&sentinel.endpoint, instance)?;
        self.nodes.iter().copied().find(|server| server.name == member.name)
    }

    /// The planner's record of one server: what was observed, what the spec wants of it, and its role.
    fn member(&self, model: &Model, server: &ObservedNode<'_>) -> Member {
        let host = server.on_host.as_ref();
        let status = server.status();
        let replication = server.state.observed().and_then(|observed| observed.replication.as_ref());
        let mut member = Member {
            name: server.name.clone(),
            host: server.host.clone(),
            zone: server
                .node
                .and_then(|node| Some(model.host(node.host()).spec.zone.as_ref()?.value.clone())),
            is_selected: server.is_selected,
            is_absent: server.is_absent,
            refuses_us: server.refuses_us(),
            has_snapshot: host.is_some_and(|host| host.has_snapshot),
            is_migrating: host.is_some_and(|host| host.is_migrating),
            is_verified: server.is_verified,
            has_former_sentinels: server.has_former_sentinels,
            has_unit: host.is_some(),
            other_spec: host.and_then(|host| host.other_spec.clone()),
            backup_timer: host.map_or_default(|host| host.backup_timer.clone()),
            is_new: status == Status::Stopped && host.is_some_and(|host| host.is_new),
            // Only versions with `FAILOVER` report a failover state. A server that did not answer is assumed to have
            // it.
            has_failover_command: replication.is_some_and(|state| state.is_running_failover.is_some())
                || server.server().is_none(),
            has_time_series: server.config().is_some_and(ServerConfig::has_time_series),
            data: server.data(),
            status,
            ..server.node.as_ref().map_or_default(Member::declared)
        };

        // A server that is not in the spec is judged against its successor: a declared node, which takes over its data.
        if server.node.is_none()
            && let Some(successor) = self.nodes.iter().find_map(|other| other.node)
        {
            member.work = server.work_for_leaving(model, &successor);
        }
        if server.is_out_of_reach {
            member.work.blockers.push(Blocker::HostRemoved);
        }
        // Such a server keeps its own settings until it is removed.
        if server.node.is_none() && server.state.observed().is_some() {
            member.min_replicas =
                server.config().and_then(|config| config.number_as(MIN_REPLICAS_TO_WRITE)).unwrap_or(0);
            member.wanted_memory_limit = member.data.memory.limit;
            member.evictable = server.config().map_or(Evictable::Nothing, Evictable::from_config);
        }

        // These two count if they are off in the spec, which `Member::declared` has read, or on the server.
        let is_off = |name| server.config().is_some_and(|config| config.bool_equals(name, false));
        member.is_unlisted |= is_off(REPLICA_ANNOUNCED);
        member.takes_writes_as_replica |= is_off(REPLICA_READ_ONLY);
        member.priority = server
            .config()
            .and_then(|config| config.number_as(REPLICA_PRIORITY))
            .unwrap_or(member.wanted_priority);
        if let Some(node) = &server.node {
            compare_with_spec(&mut member, model, server, node);
        }
        self.set_role(&mut member, model, server);
        member
    }

    /// Fills in the member's current role, and the role that it would restart with.
    fn set_role(&self, member: &mut Member, model: &Model, server: &ObservedNode<'_>) {
        let host = server.on_host.as_ref();
        // A server that does not answer will start with the role in its working file.
        let saved = host.and_then(|host| host.saved_primary.clone());
        let upstream = if server.server().is_some() { server.upstream() } else { saved.clone() };
        let runs_in_our_unit = member.is_running() && host.is_some_and(|host| host.unit == UnitState::Active);
        member.has_unsaved_role = server.node.is_some()
            && runs_in_our_unit
            // `CONFIG REWRITE` only saves the role if the server runs on its working file. If not, its restart sets the role.
            && server.node.and_then(|node| NodeLayout::new(model, &node).working_file()).as_deref() == server.config_file()
            && saved != upstream;
        // Use the role that the server has reported. Without one, its upstream decides.
        member.role = match (self.set.role(&server.name), &upstream) {
            (Some(role), _) => role,
            (None, Some(address)) => {
                let primary = self.set.at(&server.endpoint, address).map(|primary| primary.name.clone());
                Role::Replica { primary, link: Link::Down }
            }
            (None, None) => Role::Primary,
        };
        // The spec has this address as the servers dial it, which may be on their own loopback interface.
        if let Some(outside) = server.node.and_then(|node| node.deployment.replica_of.as_ref())
            && let Role::Replica { primary, .. } = &mut member.role
            && upstream.is_some_and(|upstream| upstream.canonical() == outside.canonical())
        {
            *primary = Some(outside.to_string());
        }
        member.listed_address = self.set.listing(&server.name).map(ListedReplica::address);
    }

    /// Fills in the role and the cluster state of each member. Also adds a member for each node that only the cluster knows.
    fn add_cluster_states(&self, group: &mut Group) {
        let lines = self.assign_cluster_lines(group);
        let names_by_id: BTreeMap<String, String> = lines
            .iter()
            .zip(group.members.iter())
            .filter_map(|(line, member)| Some((line.as_ref()?.id.clone(), member.name.clone())))
            .collect();
        let views = self.views();
        for (index, member) in group.members.iter_mut().enumerate() {
            // A cluster node saves its role in `nodes.conf` by itself.
            member.has_unsaved_role = false;
            let Some(line) = lines[index] else { continue };
            // The cluster's line decides the role, but only the server itself knows the state of its link.
            let link = match member.role {
                // Nothing confirms a link to a node that only the cluster knows.
                Role::Primary | Role::Replica { primary: None, link: Link::Up } => Link::Down,
                Role::Replica { link, .. } => link,
            };
            member.role = match &line.primary_id {
                Some(id) => Role::Replica { primary: names_by_id.get(id).cloned(), link },
                None => Role::Primary,
            };
            // The members are in the order of `self.nodes`, followed by those that only the cluster knows.
            let observed = self.nodes.get(index).and_then(|server| server.state.observed());
            let view = views.get(index).cloned().unwrap_or_default();
            member.cluster = Some(ClusterState { view, ..cluster_state(line, observed, &names_by_id) });
        }
    }

    /// The [`ClusterState::view`] of each server.
    fn views(&self) -> Vec<Arc<BTreeMap<String, PeerView>>> {
        let mut last: Option<(&ClusterNodes, Arc<_>)> = None;
        let views = self.nodes.iter().map(|server| {
            let Some(nodes) = server.cluster_nodes() else { return Arc::default() };
            last.take_if(|(other, _)| !other.shares_lines(nodes));
            let view = || nodes.all().iter().map(|line| (line.id.clone(), peer_view(line))).collect();
            Arc::clone(&last.get_or_insert_with(|| (nodes, Arc::new(view()))).1)
        });
        views.collect()
    }

    /// The nodes of the cluster by ID, each with the endpoint of a server that lists it.
    ///
    /// The declared servers define what the cluster is. Leaving servers only count if slots are missing otherwise.
    fn known_cluster_nodes(&self) -> BTreeMap<&'a str, (&'a Endpoint, &'a ClusterNode)> {
        let mut known = BTreeMap::new();
        let declared: Vec<_> = self
            .nodes
            .iter()
            .copied()
            .filter(|server| server.node.is_some() && server.cluster_nodes().is_some())
            .collect();
        for &server in declared.chunk_by(|a, b| share_cluster_lines(a, b)).filter_map(<[_]>::last) {
            let nodes = server.cluster_nodes().into_iter().flat_map(ClusterNodes::all);
            known.extend(nodes.map(|node| (node.id.as_str(), (&server.endpoint, node))));
        }
        let known_slots: usize = known.values().map(|(_, node)| usize::from(node.slots.count())).sum();
        if known_slots >= usize::from(SLOT_COUNT) {
            return known;
        }

        // If all nodes get new addresses, only those that leave know the cluster.
        let leaving =
            self.nodes.iter().copied().filter(|server| server.node.is_none() && server.on_host.is_some());
        for server in leaving {
            if let Some(nodes) = server.cluster_nodes()
                && nodes.myself().slots.count() > 0
            {
                for node in nodes.all() {
                    known.entry(node.id.as_str()).or_insert((&server.endpoint, node));
                }
            }
        }
        known
    }

    /// The line of `CLUSTER NODES` for each member of the group, in their order: the member's own line, or else what
    /// another node lists about it. Adds a member for each line that belongs to none.
    fn assign_cluster_lines(&self, group: &mut Group) -> Vec<Option<&'a ClusterNode>> {
        let known = self.known_cluster_nodes();
        let mut lines: Vec<Option<&ClusterNode>> = Vec::new();
        for &server in &self.nodes {
            let own_line = server.cluster_nodes().map(ClusterNodes::myself);
            // A server that the cluster does not know is not part of it, and gets no line.
            lines.push(own_line.filter(|line| known.contains_key(line.id.as_str())));
        }

        // Each remaining node is a server that did not answer, or else becomes a new member.
        let answered: BTreeSet<&str> = lines.iter().flatten().map(|line| line.id.as_str()).collect();
        for (reporter, node) in known.into_values().filter(|(_, node)| !answered.contains(node.id.as_str())) {
            let matching = self.set.cluster_member(reporter, node);
            let silent_server = (0..self.nodes.len()).find(|&index| {
                lines[index].is_none() && matching.is_some_and(|member| member.name == self.nodes[index].name)
            });
            let index = if let Some(index) = silent_server {
                lines[index] = Some(node);
                index
            } else {
                group.members.push(untrusted_cluster_member(group, reporter, node));
                lines.push(Some(node));
                lines.len() - 1
            };

            // Without a unit to look at, only the cluster can say that a node is down. The cluster may not have noticed
            // yet that a server with another ID has taken the node's address.
            let at_same_address = self.set.at(reporter, &node.address());
            let is_replaced = matching.is_none()
                && at_same_address.and_then(|server| server.observed?.cluster_nodes()).is_some();
            let member = &mut group.members[index];
            if (!node.is_reachable() || is_replaced) && !member.is_declared && !member.has_unit {
                member.status = Status::Stopped;
            }
        }
        lines
    }

    /// Whether a sentinel's record is of a server that is not in the spec, and that it does not reach.
    fn is_stale(&self, sentinel: &ObservedNode<'_>, instance: &Instance) -> bool {
        !instance.is_reachable()
            && self.known_as(sentinel, instance).is_none_or(|server| server.node.is_none())
    }

    /// Whether a sentinel that connects with TLS lists a peer at its plain port, or the reverse. After a move to or from
    /// TLS, it does so until the peer's next hello message. It may have a connection there, but never gets a reply.
    fn is_on_wrong_port(&self, sentinel: &ObservedNode<'_>, peer: &Instance) -> bool {
        // Sentinels do not report their ports, but their working files have them.
        let listeners = |node: &ObservedNode<'_>| node.on_host.as_ref()?.listeners;
        let Some(own) = listeners(sentinel) else { return false };
        let Some(other) = self.known_as(sentinel, peer).and_then(listeners) else { return false };
        other.port(!own.tls_replication) == Some(peer.port)
    }

    fn watcher(
        &self,
        sentinel: &ObservedNode<'_>,
        declared: &Monitor,
        sentinels: &Servers<'_, '_>,
    ) -> Watcher {
        let wanted_quorum = usize::try_from(declared.quorum.value).unwrap_or(0);
        // An idle sentinel, such as the one that Debian's package starts, only watches its own host. Its view is
        // ignored.
        let observed = if sentinel.is_idle_sentinel() { None } else { sentinel.state.observed() };
        let monitored = observed.and_then(|observed| observed.monitor(&declared.master_name));
        Watcher {
            name: sentinel.name.clone(),
            is_selected: sentinel.is_selected,
            status: sentinel.status(),
            is_new: sentinel.on_host.as_ref().is_some_and(|host| host.is_new),
            quorum: monitored.and_then(|monitored| monitored.quorum).unwrap_or(wanted_quorum),
            wanted_quorum,
            has_reconfig_script: declared.settings.get(CLIENT_RECONFIG_SCRIPT).is_some(),
            view: monitored.map(|monitored| self.sentinel_view(sentinel, monitored, sentinels)),
        }
    }

    fn sentinel_view(
        &self,
        sentinel: &ObservedNode<'_>,
        monitored: &Monitored,
        sentinels: &Servers<'_, '_>,
    ) -> SentinelView {
        let primary = self.known_as(sentinel, &monitored.primary);
        let link = match primary {
            _ if monitored.primary.is_reachable() => PrimaryLink::Up,
            Some(server) if server.has_left_port(monitored.primary.port) => PrimaryLink::OnOldPort,
            _ => PrimaryLink::Down,
        };
        let mut replicas = BTreeMap::new();
        for instance in monitored.replicas().filter(|instance| instance.is_reachable()) {
            if let Some(server) = self.known_as(sentinel, instance) {
                replicas.insert(server.name.clone(), instance.address());
            }
        }
        SentinelView {
            primary: primary.map(|server| server.name.clone()),
            link,
            replicas,
            epoch: monitored.epoch,
            peers: monitored
                .sentinels()
                .filter(|peer| peer.is_reachable() && !sentinels.is_on_wrong_port(sentinel, peer))
                .count(),
            has_quorum: monitored.has_quorum(),
            has_stale: monitored.replicas().any(|instance| self.is_stale(sentinel, instance))
                || monitored.sentinels().any(|instance| sentinels.is_stale(sentinel, instance)),
        }
    }
}

/// Fills in the work that a declared server needs, and what a restart with the spec's settings would do to its data.
fn compare_with_spec(member: &mut Member, model: &Model, server: &ObservedNode<'_>, node: &AnyNode<'_>) {
    let host = server.on_host.as_ref();
    let is_stopped = member.status == Status::Stopped;
    member.work = server.work(model, node, &member.status);
    let other_dir = server.other_data_dir(model, node);
    let keeps_data_dir = other_dir.is_none();
    if !server.may_leave_data_dir(node) {
        let root = host.and_then(|host| host.data_root.as_deref()).unwrap_or_default();
        member.work.dir_to_keep = other_dir.map(|dir| dir.trim_prefix(root).to_owned());
    }

    // Old files in the data directory matter if the server is about to start on them: it is stopped, and no other unit
    // has its port.
    member.has_abandoned_files =
        is_stopped && host.is_some_and(|host| host.foreign_unit.is_none() && host.has_abandoned_files);

    // A running server keeps its keys over a restart if it stays in its directory, and saves already or will be made
    // to before the restart.
    let keeps_files = keeps_data_dir && (server.is_saving_data() || member.work.changes_persistence());
    member.data.survives_restart = node.config.saves_data() && (keeps_files || is_stopped);
    // Only a snapshot has the replication offset, and a server with an AOF does not load its snapshot.
    let loads_snapshot = node.directives().is_some_and(|config| {
        // Nor does a cluster replica with several databases: see `skip_snapshot_of_replica` in data-files.sh.
        let databases: u32 = config.number_as(CLUSTER_DATABASES).unwrap_or(1);
        config.is_rdb_only() && !(node.deployment.in_cluster() && databases > 1)
    });
    member.data.loses_offset = !member.data.survives_restart || !loads_snapshot;
    let keeps_sync_file = node.directives().is_some_and(|config| {
        config.persists() == Some(false) && !config.bool_equals(RDB_DEL_SYNC_FILES, true)
    });
    member.data.may_resume = !member.data.loses_offset || (keeps_data_dir && keeps_sync_file);
}

/// The member for a node that only the cluster knows. It is named by its address if that is unique, or else by its ID.
fn untrusted_cluster_member(group: &Group, reporter: &Endpoint, node: &ClusterNode) -> Member {
    let address = format!("{}:{}", node.host, node.port);
    let is_unique = !node.host.is_empty() && group.member(&address).is_none();
    Member {
        name: if is_unique { address } else { node.id.clone() },
        status: Status::Untrusted(reporter.seen_from_outside(node.address()).into()),
        ..Member::default()
    }
}

/// The state of a node, without its view. `observed` is what the node of `line` has reported itself, if it has answered.
fn cluster_state(
    line: &ClusterNode,
    observed: Option<&Observed>,
    names_by_id: &BTreeMap<String, String>,
) -> ClusterState {
    let cluster = observed.and_then(|observed| observed.cluster.as_ref());
    let open_slots = line.open_slots.iter().map(|open| OpenSlot {
        slot: open.slot,
        is_migrating: open.is_migrating,
        peer: names_by_id.get(&open.peer_id).cloned(),
    });
    ClusterState {
        id: line.id.clone(),
        is_ok: cluster.is_some_and(|cluster| cluster.health.as_ref().is_ok_and(|health| health.is_ok)),
        slots: line.slots.clone(),
        is_migrating_atomically: observed.is_some_and(Observed::is_migrating_atomically),
        open_slots: open_slots.collect(),
        view: Arc::default(),
    }
}

fn share_cluster_lines(a: &ObservedNode<'_>, b: &ObservedNode<'_>) -> bool {
    a.cluster_nodes().zip(b.cluster_nodes()).is_some_and(|(a, b)| a.shares_lines(b))
}

fn peer_view(node: &ClusterNode) -> PeerView {
    PeerView {
        primary_id: node.primary_id.clone(),
        slots: node.slots.clone(),
        // A replica is listed with the epoch of its primary.
        epoch: if node.primary_id.is_none() { node.epoch } else { 0 },
        is_reachable: node.is_reachable(),
        has_hostname: node.hostname.is_some(),
    }
}
