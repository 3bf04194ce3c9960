//! Relates the servers of a deployment to each other: their roles, and what peers and sentinels see.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_live::{ClusterNode, InfoFields, NodeState};
use cachewright_model::{AnyNode, Model, Slots};
use cachewright_render::NodeLayout;

use super::{Observed, UnitState, address, has_flag};
use crate::change::NodeReport;
use crate::plan::group::{
    ClusterState, Group, Link, Member, OpenSlot, PeerView, Role, SentinelView, Status, Watcher,
};
use crate::plan::step::{Blocker, Operation, Step};
use crate::plan::work::saves_data;
use crate::plan::{Goal, plan};

/// Replicas acknowledge their offset every second (`replicationCron` in replication.c).
const MAX_LAG_SECONDS: u64 = 2;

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
            // `INFO` has this field in the versions that have `FAILOVER`.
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

        // A server that does not answer will start with the role in its working file.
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
        // It may know its primary by an address that we do not. A connected replica has the replication ID of
        // its primary.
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
        // After a network failure, a replica reports `up` until `repl-timeout`. So its primary must agree,
        // unless that did not answer.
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

        // Each remaining node is a server that did not answer, or else becomes a new member.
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
            // Without a unit to look at, only the cluster can say that it is down.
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
            // A cluster node saves its role in `nodes.conf` by itself.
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
                    .map(|open| OpenSlot {
                        slot: open.slot,
                        is_migrating: open.is_migrating,
                        peer: names.get(&open.peer_id).cloned(),
                    })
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
        // A replica is listed with the epoch of its primary.
        epoch: if node.primary_id.is_none() { node.epoch } else { 0 },
        is_reachable: is_reachable(node),
    }
}
