//! What each step does to the groups, as far as later steps depend on it. `cachewright-apply` does the same to the
//! servers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cachewright_live::{Link, Role};
use cachewright_model::Slots;

use crate::BackupTimer;
use crate::group::{
    ClusterState, Data, Group, GroupKind, Member, PeerView, PrimaryLink, SentinelView, Status,
};
use crate::stages::Stage;
use crate::step::{Blocker, Operation, Step};

/// Changes the groups as a step of the group at `index` will change the servers.
pub(crate) fn simulate(groups: &mut [Group], index: usize, step: &Step) {
    if matches!(step.operation, Operation::Meet) {
        groups[index].meet(&step.nodes);
    }
    for node in &step.nodes {
        update_sentinel(groups, index, node, &step.operation);
        groups[index].apply(node, &step.operation);
    }
}

/// A sentinel is a member of its own group, and a watcher in each group that it monitors. Passes an operation of the group
/// at `index` on to the others.
fn update_sentinel(groups: &mut [Group], index: usize, name: &str, operation: &Operation) {
    let own = &groups[index];
    let set = match operation {
        Operation::StopSentinels => own.sentinel_group.clone(),
        _ if own.kind == GroupKind::Sentinels => Some(own.name.clone()),
        _ => None,
    };
    let Some(set) = set else { return };
    let was_stopped = own.member(name).is_some_and(|member| member.status == Status::Stopped);
    // Until a reset, the removed sentinels still count towards the majority.
    let keeps_majority = 2 * own.declared().count() > own.members.len();

    for group in groups {
        let is_monitored = group.sentinel_group.as_ref() == Some(&set);
        match operation {
            Operation::StopSentinels if group.name == set => {
                group.update(name, |member| member.status = Status::Stopped);
            }
            Operation::StopSentinels if is_monitored => group.set_watcher_status(name, Status::Stopped),
            Operation::Start if is_monitored => group.set_watcher_status(name, Status::Running),
            Operation::Restart(_) | Operation::Configure(_) if is_monitored => {
                for watcher in group.watchers.iter_mut().filter(|watcher| watcher.name == name) {
                    watcher.quorum = watcher.wanted_quorum;
                }
            }
            Operation::Remove if is_monitored && !was_stopped => {
                for view in group.views_mut() {
                    view.has_stale = true;
                    view.has_quorum &= keeps_majority;
                }
            }
            _ => {}
        }
    }
}

impl Group {
    /// The effect of an operation on one of its nodes, and on the peers of that node.
    fn apply(&mut self, name: &str, operation: &Operation) {
        match operation {
            Operation::Install => self.update(name, |member| member.work.needs_install = false),
            Operation::SetAside => self.update(name, set_files_aside),
            Operation::Retire(unit) => {
                self.update(name, |member| member.work.rivals.retain(|rival| rival.unit() != unit));
            }
            Operation::Configure(done) => {
                self.update(name, |member| member.work.updates.retain(|update| !done.contains(update)));
            }
            Operation::SwitchTls(_) => self.update(name, |member| {
                member.work.updates.retain(|update| update.stage != Stage::SwitchTls);
                member.work.tls_switch = None;
            }),
            Operation::SetPriority { priority, .. } => {
                self.update(name, |member| member.priority = *priority);
            }
            Operation::ScheduleBackups { .. } | Operation::StopBackups => self.update(name, |member| {
                member.backup_timer =
                    BackupTimer { policy: member.wanted_backups.clone(), is_outdated: false };
            }),

            Operation::Start => self.start(name),
            Operation::Snapshot => self.update(name, |member| member.has_snapshot = true),
            Operation::Restart(_) => self.update(name, run_as_declared),
            Operation::Verify { ends_trial, .. } => self.update(name, |member| {
                member.is_verified = true;
                member.data.dropped_writes = 0;
                if *ends_trial {
                    member.priority = member.wanted_priority;
                }
            }),
            Operation::EndMigration => self.update(name, |member| member.is_migrating = false),
            Operation::Remove => self.remove(name),

            Operation::SwitchOver { from, is_temporary } => self.switch_over(from, name, *is_temporary),
            Operation::CutOver { from } => {
                let siblings: Vec<String> =
                    self.replicas_of(from).map(|member| member.name.clone()).collect();
                for sibling in siblings {
                    self.replicate(&sibling, name);
                }
                self.set_role(name, Role::Primary);
            }
            Operation::Promote | Operation::PromoteWithoutVote => self.set_role(name, Role::Primary),
            // The manual step asks for the same.
            Operation::Replicate { primary } | Operation::Manual(Blocker::TwoPrimaries(primary)) => {
                self.replicate(name, primary);
            }
            Operation::SettleOldPrimary { .. } => self.stray_primary = None,
            Operation::SaveRole => self.update(name, |member| member.has_unsaved_role = false),
            Operation::Announce => self.announce(name),
            Operation::Monitor { .. } | Operation::ResetSentinel => self.renew_view(name),

            Operation::ResetNode | Operation::Detach | Operation::Forget => self.update(name, leave_cluster),
            Operation::AssignSlots(slots) | Operation::ReturnSlots { slots, .. } => {
                self.assign_slots(name, slots);
            }
            Operation::MoveSlots { from, slots } => self.move_slots(from, name, slots),
            Operation::CloseSlots(slots) => self.close_slots(slots),
            Operation::CancelSlotMigration => self.update(name, |member| {
                member.cluster.get_or_insert_default().is_migrating_atomically = false;
            }),

            // All nodes of a step meet at once.
            Operation::Meet
            | Operation::Manual(_)
            | Operation::Wait
            | Operation::Restore(_)
            | Operation::StopSentinels => {}
        }
    }

    fn update(&mut self, name: &str, change: impl FnOnce(&mut Member)) {
        if let Some(position) = self.members.position(name) {
            change(&mut self.members[position]);
        }
    }

    fn start(&mut self, name: &str) {
        // `start.sh` makes a new server a replica of the current primary, or else gives it its role in the spec.
        let is_new = self.member(name).is_some_and(|member| member.is_new);
        if is_new && let Some(primary) = self.replica_of.clone() {
            self.replicate(name, &primary);
        } else if is_new && let GroupKind::Replicated { initial_primary } = &self.kind {
            let primary = self.primary().map_or(initial_primary, |primary| &primary.name).clone();
            if primary != name {
                self.replicate(name, &primary);
            }
        }
        self.update(name, run_as_declared);
    }

    fn remove(&mut self, name: &str) {
        if self.member(name).is_some_and(|member| member.status != Status::Stopped && !member.is_unlisted) {
            self.views_mut().for_each(|view| view.has_stale = true);
        }
        self.update(name, |member| {
            member.status = Status::Stopped;
            member.has_unit = false;
        });
    }

    /// Each step that changes a role also saves it.
    fn set_role(&mut self, name: &str, role: Role) {
        self.update(name, |member| {
            member.role = role;
            member.has_unsaved_role = false;
        });
    }

    fn replicate(&mut self, name: &str, primary: &str) {
        self.set_role(name, Role::Replica { primary: Some(primary.to_owned()), link: Link::Up });
    }

    fn switch_over(&mut self, from: &str, to: &str, is_temporary: bool) {
        let Some(old) = self.member(from).cloned() else { return };
        let followers =
            self.members.iter().filter(|member| member.primary() == Some(from) || member.name == from);
        for name in followers.map(|member| member.name.clone()).collect::<Vec<_>>() {
            self.replicate(&name, to);
        }
        self.set_role(to, Role::Primary);
        self.announce(to);
        if let Some(cluster) = &old.cluster {
            self.assign_slots(to, &cluster.slots);
        }
        let marker = self.temporary_primary_priority(from);
        self.update(to, |member| {
            member.data = old.data;
            if is_temporary {
                member.priority = marker;
            }
        });
    }

    fn views_mut(&mut self) -> impl Iterator<Item = &mut SentinelView> {
        self.watchers.iter_mut().filter_map(|watcher| watcher.view.as_mut())
    }

    fn announce(&mut self, primary: &str) {
        self.views_mut().for_each(|view| view.primary = Some(primary.to_owned()));
    }

    fn set_watcher_status(&mut self, name: &str, status: Status) {
        let Some(watcher) = self.watchers.iter_mut().find(|watcher| watcher.name == name) else { return };
        watcher.status = status;
        // A sentinel starts with the current primary.
        if watcher.status == Status::Running && watcher.view.is_none() {
            self.renew_view(name);
        }
    }

    /// Makes a sentinel know the current primary, and no removed server.
    fn renew_view(&mut self, sentinel: &str) {
        let primary = self.primary().map(|primary| primary.name.clone());
        if let Some(watcher) = self.watchers.iter_mut().find(|watcher| watcher.name == sentinel) {
            watcher.view = Some(SentinelView {
                primary,
                link: PrimaryLink::Up,
                has_quorum: true,
                ..SentinelView::default()
            });
        }
    }

    /// Makes some nodes and all nodes of the cluster know each other.
    fn meet(&mut self, names: &[String]) {
        let joining: BTreeSet<&String> = names.iter().collect();
        let others =
            self.members.iter_mut().filter(|member| member.is_running() && !joining.contains(&member.name));
        let known = others.min_by_key(|member| Reverse((member.known_nodes().max(1), member.has_slots())));
        let (Some(known), [_, ..]) = (known, names) else { return };
        let view = Arc::clone(&cluster_state(known).view);
        // The servers see to it that each primary has an epoch of its own.
        let last_epoch = view.values().map(|peer| peer.epoch).max().unwrap_or(0);
        let mut new_peers = BTreeMap::new();
        for (name, epoch) in names.iter().zip(last_epoch + 1..) {
            self.update(name, |member| {
                let own = cluster_state(member);
                own.view = Arc::clone(&view);
                new_peers
                    .insert(own.id.clone(), PeerView { epoch, is_reachable: true, ..PeerView::default() });
            });
        }
        let mut joined = Arc::clone(&view);
        Arc::make_mut(&mut joined).extend(new_peers.clone());
        for state in self.members.iter_mut().filter_map(|member| member.cluster.as_mut()) {
            if Arc::ptr_eq(&state.view, &view) {
                state.view = Arc::clone(&joined);
            } else if view.contains_key(&state.id) {
                Arc::make_mut(&mut state.view).extend(new_peers.clone());
            }
        }
    }

    /// Makes a node the only owner of some slots.
    fn assign_slots(&mut self, owner: &str, slots: &Slots) {
        for state in self.members.iter_mut().filter_map(|member| member.cluster.as_mut()) {
            if state.slots.overlaps(slots) {
                state.slots = state.slots.difference(slots);
            }
        }
        self.update(owner, |member| {
            let own = &mut cluster_state(member).slots;
            *own = own.union(slots);
        });
        self.close_slots(slots);
    }

    fn close_slots(&mut self, slots: &Slots) {
        for state in self.members.iter_mut().filter_map(|member| member.cluster.as_mut()) {
            state.open_slots.retain(|open| !slots.contains(open.slot));
        }
    }

    fn move_slots(&mut self, from: &str, to: &str, slots: &Slots) {
        let Some(source) = self.member(from) else { return };
        let keys = self.size_of(source, slots);
        let is_drained = source.own_slots().difference(slots).count() == 0;
        let source_backlog = source.data.memory.future_backlog;
        self.assign_slots(to, slots);
        self.update(from, |Member { data, .. }| {
            data.dataset_size = data.dataset_size.saturating_sub(keys.bytes);
            data.memory.used = data.memory.used.saturating_sub(keys.bytes);
        });
        self.update(to, |Member { data, .. }| {
            data.dataset_size += keys.bytes;
            data.has_keys_with_ttl |= keys.bytes_with_ttl > 0;
            data.memory.used += keys.bytes;
            // A primary that loses its last slot becomes a replica of the target, which may not have had one before.
            if is_drained {
                data.memory.used += data.memory.future_backlog.or(source_backlog).unwrap_or(0);
                data.memory.future_backlog = Some(0);
            }
        });
    }
}

/// A start or a restart gives a server everything that its files say.
fn run_as_declared(member: &mut Member) {
    member.status = Status::Running;
    member.priority = member.wanted_priority;
    // Only the oldest version lacks it.
    member.has_failover_command |= member.work.changes_minor_version();
    member.work.restart.clear();
    member.work.restart_risks.clear();
    if std::mem::take(&mut member.work.migrates) {
        member.is_migrating = true;
        member.is_verified = false;
    }
}

fn set_files_aside(member: &mut Member) {
    member.has_abandoned_files = false;
    if !member.is_running() {
        member.is_new = true;
        member.role = Role::Primary;
        member.data = Data::default();
    }
}

/// A node that has just started, or was reset, is a cluster of its own. Its name stands in for its ID.
fn cluster_state(member: &mut Member) -> &mut ClusterState {
    let id = &member.name;
    member.cluster.get_or_insert_with(|| {
        let view = [(id.clone(), PeerView { is_reachable: true, ..PeerView::default() })].into();
        ClusterState { id: id.clone(), view: Arc::new(view), ..ClusterState::default() }
    })
}

/// `CLUSTER RESET` makes a node an empty primary that knows no other.
fn leave_cluster(Member { role, data, cluster, .. }: &mut Member) {
    *role = Role::Primary;
    *cluster = None;
    data.has_keys = false;
    data.memory.used = data.memory.used.saturating_sub(std::mem::take(&mut data.dataset_size));
}
