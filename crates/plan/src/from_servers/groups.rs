//! Relates the servers of a deployment to each other: their roles, and what peers and sentinels see.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::running::NodeReport;
use cachewright_live::{
    ClusterNode, ClusterNodes, Instance, Link, ListedReplica, NodeState, Observed, ObservedSet, Role,
};
use cachewright_model::peers::Endpoint;
use cachewright_model::{AnyNode, Model, ReadConfig, SLOT_COUNT};
use cachewright_render::NodeLayout;
use cachewright_servers::names::{
    CLUSTER_DATABASES, DIR, MIN_REPLICAS_TO_WRITE, REPLICA_ANNOUNCED, REPLICA_PRIORITY, REPLICA_READ_ONLY,
};

use super::unknown::{untrusted_member, with_untrusted_members};
use super::{ObservedNode, UnitState};
use crate::group::{
    ClusterState, Group, Member, OpenSlot, PeerView, PrimaryLink, SentinelView, Status, Watcher,
};
use crate::step::{Blocker, Operation, Step};
use crate::{Evictable, Goal, plan};

/// The steps for the groups whose servers have all answered. It cannot know which files the hosts lack.
pub fn for_drift<'m>(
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
        .filter(|node| !answered.contains(&node.name()) || !node.platform().has_hosts())
        .map(|node| node.group_dir())
        .collect();
    // The plan of a deployment also depends on what its sentinels see.
    let is_unwatched =
        |name: &&String| Group::monitor(model, name).is_some_and(|(set, _)| unknown.contains(&set));
    let unwatched: Vec<String> =
        model.servers().map(|deployment| &deployment.name.value).filter(is_unwatched).cloned().collect();
    unknown.extend(unwatched);

    let known = states.iter().zip(reports).filter(|((node, _), _)| !unknown.contains(&node.group_dir()));
    let all: Vec<ObservedNode<'_>> = known
        .map(|((node, state), report)| {
            ObservedNode::new(model, *node, state.clone(), report.differences().to_vec())
        })
        .collect();
    let mut groups = groups(model, &all);
    // `apply` may find their units on the hosts, and then needs no `--trust`.
    for member in groups.iter_mut().flat_map(|group| &mut group.members) {
        if member.is_untrusted() && member.cluster.is_some() {
            member.status = Status::Running;
        }
    }
    let mut steps = plan(&groups, &Goal::Everything);
    // `drift` may log in as a user who can see less than that of `apply`.
    steps.retain(|step| {
        !matches!(
            step.operation,
            Operation::Wait | Operation::Manual(Blocker::Unreadable(_) | Blocker::Untrusted(_))
        )
    });
    steps
}

/// One group for each that has a server in `all`.
pub fn groups(model: &Model, all: &[ObservedNode<'_>]) -> Vec<Group> {
    let mut names: Vec<&String> = Vec::new();
    for server in all {
        if !names.contains(&&server.group) {
            names.push(&server.group);
        }
    }
    let group = |name: &String| {
        let (known, mut group) = (Servers::of(all, name), Group::new(model, name));
        let upstreams = known.unknown_upstreams(model, &group);
        let servers = Servers::new(known.nodes.iter().copied().chain(&upstreams).collect());
        group.members = known.nodes.iter().map(|server| servers.member(model, server)).collect();
        group.members.extend(upstreams.iter().map(untrusted_member));
        let mut unknown = servers.unknown_replicas();
        if group.is_cluster() {
            servers.add_cluster_states(&mut group);
        }
        if let Some((set, master_name)) = Group::monitor(model, name) {
            let sentinels = Servers::of(all, &set);
            let mut declared: Vec<_> =
                sentinels.nodes.iter().filter(|sentinel| sentinel.node.is_some()).collect();
            // Without any watcher, the group would count as one that Sentinel does not manage.
            if !declared.iter().all(|sentinel| sentinel.is_absent) {
                declared.retain(|sentinel| !sentinel.is_absent);
            }
            group.watchers =
                declared.iter().map(|sentinel| servers.watcher(sentinel, master_name, &sentinels)).collect();
            unknown.extend(servers.unknown_to_sentinels(&sentinels, master_name));
        }
        group.unknown = with_untrusted_members(unknown, &group);
        // Of the servers that leave, only those that others copy need the new logins.
        for index in 0..group.members.len() {
            let member = &group.members[index];
            if !member.is_declared && !group.is_copied(member) {
                group.members[index].work.updates.clear();
            }
        }
        group
    };
    names.into_iter().map(group).collect()
}

/// The servers of one group.
pub(super) struct Servers<'a, 'm> {
    pub(super) nodes: Vec<&'a ObservedNode<'m>>,
    pub(super) set: ObservedSet<'a>,
}

impl<'a, 'm> Servers<'a, 'm> {
    fn of(all: &'a [ObservedNode<'m>], group: &str) -> Self {
        Servers::new(all.iter().filter(|server| server.group == group).collect())
    }

    fn new(nodes: Vec<&'a ObservedNode<'m>>) -> Self {
        let members = nodes.iter().copied().map(ObservedNode::as_member).collect();
        Servers { nodes, set: ObservedSet::new(members) }
    }

    /// The server that a sentinel's record stands for.
    fn known_as(&self, sentinel: &ObservedNode<'_>, instance: &Instance) -> Option<&'a ObservedNode<'m>> {
        let member = self.set.known_as(&sentinel.endpoint, instance)?;
        self.nodes.iter().copied().find(|server| server.name == member.name)
    }

    /// Whether the plan removes this server.
    fn is_leaving(&self, server: &ObservedNode<'_>) -> bool {
        let mut declared = self.nodes.iter().filter(|other| other.node.is_some());
        server.node.is_none() && server.on_host.is_some() && declared.all(|other| other.is_selected)
    }

    fn member(&self, model: &Model, server: &ObservedNode<'_>) -> Member {
        let (status, host) = (server.status(), server.on_host.as_ref());
        let replication = server.state.observed().and_then(|observed| observed.replication.as_ref());
        let mut member = Member {
            name: server.name.clone(),
            host: server.host.clone(),
            is_selected: server.is_selected,
            is_absent: server.is_absent,
            refuses_us: server.refuses_us(),
            has_snapshot: host.is_some_and(|host| host.has_snapshot),
            is_migrating: host.is_some_and(|host| host.is_migrating),
            is_verified: server.is_verified,
            has_former_sentinels: server.has_former_sentinels,
            has_unit: host.is_some(),
            backup_timer: host.map(|host| host.backup_timer.clone()).unwrap_or_default(),
            is_new: status == Status::Stopped && host.is_some_and(|host| host.is_new),
            can_hand_over: replication.is_some_and(|state| state.is_handing_over.is_some())
                || server.server().is_none(),
            data: server.data(),
            ..server.node.as_ref().map(Member::declared).unwrap_or_default()
        };
        if server.node.is_none()
            && let Some(heir) = self.nodes.iter().find_map(|other| other.node)
        {
            member.work = server.work_for_leaving(model, &heir);
        }
        if server.node.is_none() && server.state.observed().is_some() {
            member.min_replicas =
                server.config().and_then(|config| config.number_as(MIN_REPLICAS_TO_WRITE)).unwrap_or(0);
            member.wanted_memory_limit = member.data.memory.limit;
            member.evictable = server.config().map_or(Evictable::Nothing, Evictable::from_config);
        }
        let is_off = |name| server.config().is_some_and(|config| config.bool_equals(name, false));
        member.is_unlisted |= is_off(REPLICA_ANNOUNCED);
        member.takes_writes_as_replica |= is_off(REPLICA_READ_ONLY);
        member.priority = server
            .config()
            .and_then(|config| config.number_as(REPLICA_PRIORITY))
            .unwrap_or(member.wanted_priority);
        if let Some(node) = &server.node {
            member.work = server.work(model, node, &status);
            member.keeps_data_dir =
                server.config().and_then(|config| config.text(DIR)) == NodeLayout::new(model, node).data_dir;
            let runs_elsewhere =
                status == Status::Running && server.server().is_some() && !member.keeps_data_dir;
            let is_stopped =
                status == Status::Stopped && host.is_some_and(|host| host.foreign_unit.is_none());
            member.has_abandoned_files =
                (is_stopped || runs_elsewhere) && host.is_some_and(|host| host.has_abandoned_files);
            let keeps_files =
                member.keeps_data_dir && (server.is_saving_data() || member.work.changes_persistence());
            member.data.survives_restart = node.saves_data() && (keeps_files || status == Status::Stopped);
            let resumes = node.config().is_some_and(|config| {
                // See `skip_snapshot_of_replica` in `start.sh`.
                let databases: u32 = config.number_as(CLUSTER_DATABASES).unwrap_or(1);
                config.is_rdb_only() && !(node.deployment.in_cluster() && databases > 1)
            });
            member.data.loses_offset = !member.data.survives_restart || !resumes;
        }

        // A server that does not answer will start with the role in its working file.
        let saved = host.and_then(|host| host.saved_primary.clone());
        let upstream = if server.server().is_some() { server.upstream() } else { saved.clone() };
        member.has_saved_primary = saved.is_some();
        member.has_unsaved_role = server.node.is_some()
            && status == Status::Running
            && host.is_some_and(|host| host.unit == UnitState::Active)
            // On another file, `CONFIG REWRITE` would not help. Its restart gives it the role.
            && server.node.and_then(|node| NodeLayout::new(model, &node).working_file()).as_deref() == server.config_file()
            && saved != upstream;
        member.role = match (self.set.role(&server.name), upstream) {
            (Some(role), _) => role,
            (None, Some(address)) => {
                let primary = self.set.at(&server.endpoint, &address).map(|primary| primary.name.clone());
                Role::Replica { primary, link: Link::Down }
            }
            (None, None) => Role::Primary,
        };
        member.listed_address = self.set.listing(&server.name).map(ListedReplica::address);
        Member { status, ..member }
    }

    /// Also adds a member for each node that only the cluster knows.
    fn add_cluster_states(&self, group: &mut Group) {
        let views: Vec<Option<&ClusterNodes>> =
            self.nodes.iter().map(|server| server.cluster_nodes()).collect();
        let declared = self.nodes.iter().filter(|server| server.node.is_some());
        // By ID, with the server that lists it.
        let mut known: BTreeMap<&str, (&Endpoint, &ClusterNode)> = BTreeMap::new();
        for server in declared {
            let nodes = server.cluster_nodes().into_iter().flat_map(ClusterNodes::all);
            known.extend(nodes.map(|node| (node.id.as_str(), (&server.endpoint, node))));
        }
        // If all nodes get new addresses, only those that leave know the cluster.
        let known_slots: usize = known.values().map(|(_, node)| usize::from(node.slots.count())).sum();
        if known_slots < usize::from(SLOT_COUNT) {
            for server in self.nodes.iter().filter(|server| server.node.is_none() && server.on_host.is_some())
            {
                let Some(nodes) = server.cluster_nodes().filter(|nodes| nodes.myself().slots.count() > 0)
                else {
                    continue;
                };
                for node in nodes.all() {
                    known.entry(node.id.as_str()).or_insert((&server.endpoint, node));
                }
            }
        }
        // Each member's own line, or else what the others know about it.
        let mut lines: Vec<Option<&ClusterNode>> = views
            .iter()
            .map(|view| view.map(ClusterNodes::myself).filter(|node| known.contains_key(node.id.as_str())))
            .collect();

        // Each remaining node is a server that did not answer, or else becomes a new member.
        for (reporter, node) in known.into_values() {
            if lines.iter().flatten().any(|line| line.id == node.id) {
                continue;
            }
            let member = self.set.cluster_member(reporter, node);
            let is_silent = |index: &usize| {
                lines[*index].is_none() && member.is_some_and(|member| member.name == self.nodes[*index].name)
            };
            let index = (0..self.nodes.len()).find(is_silent).unwrap_or_else(|| {
                let name = format!("{}:{}", node.host, node.port);
                let is_usable = !node.host.is_empty() && group.member(&name).is_none();
                group.members.push(Member {
                    name: if is_usable { name } else { node.id.clone() },
                    status: Status::Untrusted(reporter.seen_from_outside(node.address()).into()),
                    ..Member::default()
                });
                lines.push(None);
                lines.len() - 1
            });
            lines[index] = Some(node);
            // Without a unit to look at, only the cluster can say that it is down.
            // It may not have noticed yet that a server with another ID has taken its address.
            let is_replaced = self
                .set
                .at(reporter, &node.address())
                .and_then(|server| server.observed?.cluster_nodes())
                .is_some();
            let is_down = !node.is_reachable() || is_replaced && member.is_none();
            if is_down && !group.members[index].is_declared && !group.members[index].has_unit {
                group.members[index].status = Status::Stopped;
            }
        }

        let names: BTreeMap<String, String> = lines
            .iter()
            .zip(&group.members)
            .filter_map(|(line, member)| Some((line.as_ref()?.id.clone(), member.name.clone())))
            .collect();
        for (index, member) in group.members.iter_mut().enumerate() {
            // A cluster node saves its role in `nodes.conf` by itself.
            member.has_unsaved_role = false;
            let Some(line) = lines[index] else { continue };
            let link = match member.role {
                // Nothing confirms a link to a node that only the cluster knows.
                Role::Primary | Role::Replica { primary: None, link: Link::Up } => Link::Down,
                Role::Replica { link, .. } => link,
            };
            member.role = line
                .primary_id
                .as_ref()
                .map_or(Role::Primary, |id| Role::Replica { primary: names.get(id).cloned(), link });
            let observed = self.nodes.get(index).and_then(|server| server.state.observed());
            let view = observed.and_then(|observed| observed.cluster.as_ref());
            member.cluster = Some(ClusterState {
                id: line.id.clone(),
                is_ok: view.is_some_and(|view| view.health.as_ref().is_ok_and(|health| health.is_ok)),
                slots: line.slots.clone(),
                is_migrating_atomically: observed.is_some_and(Observed::is_migrating_atomically),
                open_slots: line
                    .open_slots
                    .iter()
                    .map(|open| OpenSlot {
                        slot: open.slot,
                        is_migrating: open.is_migrating,
                        peer: names.get(&open.peer_id).cloned(),
                    })
                    .collect(),
                view: views
                    .get(index)
                    .copied()
                    .flatten()
                    .into_iter()
                    .flat_map(ClusterNodes::all)
                    .map(|node| (node.id.clone(), peer_view(node)))
                    .collect(),
            });
        }
    }

    /// Whether a sentinel's record is of a server that is not in the spec, and is stopped or about to be.
    fn is_stale(&self, sentinel: &ObservedNode<'_>, instance: &Instance) -> bool {
        match self.known_as(sentinel, instance) {
            Some(server) if server.node.is_some() => false,
            server => !instance.is_reachable() || server.is_some_and(|server| self.is_leaving(server)),
        }
    }

    fn watcher(
        &self,
        sentinel: &ObservedNode<'_>,
        master_name: &str,
        sentinels: &Servers<'_, '_>,
    ) -> Watcher {
        let observed = if sentinel.is_idle_sentinel() { None } else { sentinel.state.observed() };
        let monitored = observed.and_then(|observed| observed.monitor(master_name));
        let view = monitored.map(|monitored| {
            let replica = |instance: &Instance| {
                Some((self.known_as(sentinel, instance)?.name.clone(), instance.address()))
            };
            let primary = self.known_as(sentinel, &monitored.primary);
            let link = match primary {
                _ if monitored.primary.is_reachable() => PrimaryLink::Up,
                Some(server) if server.has_left_port(monitored.primary.port) => PrimaryLink::OnOldPort,
                _ => PrimaryLink::Down,
            };
            SentinelView {
                primary: primary.map(|server| server.name.clone()),
                link,
                replicas: monitored
                    .replicas()
                    .filter(|instance| instance.is_reachable())
                    .filter_map(replica)
                    .collect(),
                epoch: monitored.epoch,
                peers: monitored.sentinels().filter(|instance| instance.is_reachable()).count(),
                has_quorum: monitored.has_quorum(),
                has_stale: monitored.replicas().any(|instance| self.is_stale(sentinel, instance))
                    || monitored.sentinels().any(|instance| sentinels.is_stale(sentinel, instance)),
            }
        });
        Watcher {
            name: sentinel.name.clone(),
            is_selected: sentinel.is_selected,
            status: sentinel.status(),
            is_new: sentinel.on_host.as_ref().is_some_and(|host| host.is_new),
            view,
        }
    }
}

fn peer_view(node: &ClusterNode) -> PeerView {
    PeerView {
        primary_id: node.primary_id.clone(),
        slots: node.slots.clone(),
        // A replica is listed with the epoch of its primary.
        epoch: if node.primary_id.is_none() { node.epoch } else { 0 },
        is_reachable: node.is_reachable(),
    }
}
