//! Builds the planner's input from two specs. It assumes healthy servers that match the old one, have keys, and still have
//! their initial roles.
//!
//! Nodes of the two specs are matched by host address and port, not by name. A node at a new address is thus a new
//! server, and the old one is removed. As in `apply`, a node that keeps one of its two ports is still the same server.

use std::collections::BTreeMap;

use cachewright_change::Change;
use cachewright_change::tls_move::TlsMove;
use cachewright_live::{Link, Role};
use cachewright_model::sizing::footprint::backup_memory;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, BackupPolicy, Model, Slots};
use cachewright_render::{NodeLayout, client_files, start_stamp};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::DIR;

use super::group::{ClusterState, Data, Group, Member, PeerView, SentinelView, Status, Watcher};
use super::step::Blocker;
use super::work::{Circumstances, RestartReason, Work};
use super::{BackupTimer, Goal, Operation, Step, plan};

/// The first version with `FAILOVER`.
const HANDOVER_SINCE: Version = Version::new(6, 2, 0);

/// For each node that an edit affects, by its name: what `drift` would report before the edit is applied. The list is
/// empty if only the node's files change.
pub type ChangesByNode<'a> = BTreeMap<String, &'a [Change]>;

/// The steps that `apply` takes for an edit of the spec.
pub fn for_diff(old: &Model, new: &Model, edits: &ChangesByNode<'_>) -> Vec<Step> {
    let specs = Specs::new(old, new);
    let mut groups: Vec<Group> = Vec::new();
    for node in nodes_on_hosts(new) {
        add_member(&mut groups, new, &node.group_dir(), specs.declared(&node, edits));
    }
    let mut removed: Vec<_> = nodes_on_hosts(old).filter(|node| specs.is_removed(node)).collect();
    removed.sort_by_key(AnyNode::id);
    for node in &removed {
        add_member(&mut groups, new, &node.group_dir(), specs.removed(node));
    }
    for index in 0..groups.len() {
        groups[index].watchers = specs.watchers(&groups[index], &groups);
    }
    plan(&groups, &Goal::Everything)
}

/// The nodes that `apply` manages, which leaves out plain files, containers and managed services.
fn nodes_on_hosts(model: &Model) -> impl Iterator<Item = AnyNode<'_>> {
    AnyNode::all(model).filter(|node| node.platform().has_units())
}

/// Adds a member to the group with this name, and creates that group if it is missing.
fn add_member(groups: &mut Vec<Group>, model: &Model, group_name: &str, member: Member) {
    match groups.iter_mut().find(|group| group.name == group_name) {
        Some(group) => group.members.push(member),
        None => groups.push(Group { members: vec![member], ..Group::new(model, group_name) }),
    }
}

/// How many slots of a cluster move between two specs, on any platform. It plans the edit, and counts the slots in the
/// steps.
pub fn moved_slots(old: &Model, new: &Model, cluster: &str) -> usize {
    let specs = Specs::new(old, new);
    let nodes = |model| AnyNode::all(model).filter(|node| node.group_dir() == cluster);
    let declared = nodes(new).map(|node| specs.declared(&node, &ChangesByNode::new()));
    let removed = nodes(old).filter(|node| specs.is_removed(node));
    // Other work moves no slots, but a manual step would end the plan before they move.
    let members = declared.chain(removed.map(|node| specs.running(&node)));
    let members = members.map(|member| Member { work: Work::default(), ..member }).collect();
    let steps = plan(&[Group { members, ..Group::new(new, cluster) }], &Goal::Everything);
    let counts = steps.iter().map(|step| match &step.operation {
        Operation::MoveSlots { slots, .. } => usize::from(slots.count()),
        _ => 0,
    });
    counts.sum()
}

type NodeAddress<'m> = (&'m str, u16);

fn address<'m>(model: &'m Model, node: &AnyNode<'m>) -> NodeAddress<'m> {
    (model.host(node.host()).address.as_str(), node.node.port)
}

fn by_address(model: &Model) -> BTreeMap<NodeAddress<'_>, AnyNode<'_>> {
    AnyNode::all(model).map(|node| (address(model, &node), node)).collect()
}

/// The one of `others` that is the same server as `node` of `model`: it has its address, or one of its ports on its host.
fn counterpart<'a, 'm>(
    model: &'m Model,
    node: &AnyNode<'m>,
    others: &'a BTreeMap<NodeAddress<'m>, AnyNode<'m>>,
) -> Option<&'a AnyNode<'m>> {
    let (host, port) = address(model, node);
    others.get(&(host, port)).or_else(|| {
        let ports = node.ports();
        let mut on_host = others.range((host, 0)..=(host, u16::MAX)).map(|(_, other)| other);
        on_host.find(|other| other.ports().iter().any(|port| ports.contains(port)))
    })
}

/// Everything that the backup units of a node and their secrets depend on.
#[derive(PartialEq)]
struct BackupJob<'m> {
    policy: &'m BackupPolicy,
    secrets: Vec<(&'static str, &'m SecretRef)>,
    /// Its place among the hosts that take turns, and their number.
    turn: (usize, usize),
    memory: Option<u64>,
}

impl<'m> BackupJob<'m> {
    fn new(node: &AnyNode<'m>) -> Option<Self> {
        let backup = node.deployment.backup.as_ref()?;
        let nodes = node.deployment.backup_nodes();
        Some(BackupJob {
            policy: &backup.policy,
            secrets: backup.secrets(),
            turn: (nodes.iter().position(|other| other.id == *node.id())?, nodes.len()),
            memory: backup_memory(node.deployment),
        })
    }
}

/// The spec before and after an edit, with the nodes of each by address.
struct Specs<'m> {
    old: &'m Model,
    new: &'m Model,
    old_nodes: BTreeMap<NodeAddress<'m>, AnyNode<'m>>,
    new_nodes: BTreeMap<NodeAddress<'m>, AnyNode<'m>>,
}

impl<'m> Specs<'m> {
    fn new(old: &'m Model, new: &'m Model) -> Self {
        Specs { old, new, old_nodes: by_address(old), new_nodes: by_address(new) }
    }

    /// Whether the new spec has no node at the address of an old node.
    fn is_removed(&self, old: &AnyNode<'m>) -> bool {
        counterpart(self.old, old, &self.new_nodes).is_none()
    }

    /// Whether the new spec still has the host of an old node.
    fn keeps_host_of(&self, old: &AnyNode<'m>) -> bool {
        let (old_host, _) = address(self.old, old);
        self.new.hosts.iter().any(|host| host.address.as_str() == old_host)
    }

    /// The name that an old node has as a member of its group.
    fn name(&self, old: &AnyNode<'m>) -> String {
        let (host, _) = address(self.old, old);
        match counterpart(self.old, old, &self.new_nodes) {
            // A server is identified by its address, so it takes the name that the new spec has for that.
            Some(new) => new.id().to_string(),
            // Its name now belongs to a node at another address.
            None if AnyNode::find(self.new, &old.name()).is_ok() => format!("{host}:{}", old.first_port()),
            None => old.id().to_string(),
        }
    }

    /// The member for an old node that runs as the old spec says. It is not marked as declared.
    fn running(&self, old: &AnyNode<'m>) -> Member {
        let mut member = Member {
            name: self.name(old),
            is_selected: true,
            has_unit: true,
            priority: Member::declared(old).wanted_priority,
            min_replicas: Member::declared(old).min_replicas,
            has_failover_command: old.target().versions.last >= HANDOVER_SINCE,
            data: Data { has_keys: !old.deployment.is_sentinel(), ..Data::default() },
            ..Member::default()
        };
        let AnyNode { deployment, node } = *old;
        let name_of = |index: usize| self.name(&AnyNode::new(deployment, &deployment.nodes[index]));
        let index = deployment.nodes.iter().position(|other| other.id == node.id).unwrap_or_default();
        let (primary, shard) = deployment.topology.primary_and_shard(index);
        if primary != index {
            member.role = Role::Replica { primary: Some(name_of(primary)), link: Link::Up };
        }
        member.cluster = shard.map(|shard| ClusterState {
            id: member.name.clone(),
            slots: if primary == index { shard.slots.clone() } else { Slots::default() },
            view: (0..deployment.nodes.len()).map(|index| (name_of(index), PeerView::default())).collect(),
            ..ClusterState::default()
        });
        member
    }

    /// The member for an old node that has left the spec.
    fn removed(&self, old: &AnyNode<'m>) -> Member {
        let mut member = self.running(old);
        // The items of a removed memcached do not count as lost data.
        member.data.has_keys = old.deployment.is_server();
        if let Some(heir) = self.new_nodes.values().find(|node| node.group_dir() == old.group_dir()) {
            member.work = Work::for_leaving(old.target().release(), heir);
        }
        // `apply` finds a removed node on the hosts of the spec, or with `--trust` through the servers that know it.
        let has_peers = old.deployment.is_sentinel() || !old.deployment.is_standalone();
        let mut peers = self.old_nodes.values().filter(|node| node.group_dir() == old.group_dir());
        let can_be_found =
            self.keeps_host_of(old) || (has_peers && peers.any(|peer| self.keeps_host_of(peer)));
        if !can_be_found {
            member.work.blockers.push(Blocker::HostRemoved);
        }
        member
    }

    /// The member for a node of the new spec: stopped and new, or else running as the old spec says, with the work that
    /// the edit causes.
    fn declared(&self, node: &AnyNode<'m>, edits: &ChangesByNode<'_>) -> Member {
        let declared = Member {
            is_selected: true,
            has_unit: true,
            has_failover_command: true,
            ..Member::declared(node)
        };
        let Some(old) = counterpart(self.new, node, &self.old_nodes) else {
            let work = Work { needs_install: true, ..Work::default() };
            return Member {
                is_new: true,
                status: Status::Stopped,
                priority: declared.wanted_priority,
                work,
                backup_timer: BackupTimer { policy: None, is_outdated: declared.wanted_backups.is_some() },
                ..declared
            };
        };
        let work = self.work(old, node, edits);
        let mut member = Member {
            is_declared: true,
            backup_timer: self.backup_timer(old, node),
            wanted_backups: declared.wanted_backups,
            wanted_priority: declared.wanted_priority,
            min_replicas: declared.min_replicas,
            has_former_sentinels: self.old.sentinels_of(old.deployment).is_some(),
            takes_writes_as_replica: declared.takes_writes_as_replica
                || Member::declared(old).takes_writes_as_replica,
            work,
            ..self.running(old)
        };
        member.keeps_data_dir =
            NodeLayout::new(self.old, old).data_dir == NodeLayout::new(self.new, node).data_dir;
        // The old server must have saved its keys, or get the new persistence live before its restart.
        member.data.survives_restart = member.keeps_data_dir
            && node.saves_data()
            && (old.saves_data() || member.work.changes_persistence());
        member
    }

    /// What it takes to turn a server that matches the node `old` into the node `new`.
    fn work(&self, old: &AnyNode<'m>, new: &AnyNode<'m>, edits: &ChangesByNode<'_>) -> Work {
        let from = old.target().release();
        let to = new.target().release();
        let mut restart = Vec::new();
        if from != to {
            restart.push(RestartReason::Version { from, to });
        }
        let old_unit = NodeLayout::new(self.old, old).unit;
        if old.platform().has_plain_files() {
            restart.push(RestartReason::Takeover("its current unit".to_owned()));
        } else if old_unit != NodeLayout::new(self.new, new).unit {
            restart.push(RestartReason::Takeover(old_unit));
        }
        // Last, because `Work` drops this reason if there is another.
        if start_stamp(self.old, old) != start_stamp(self.new, new) {
            restart.push(RestartReason::Startup);
        }
        let known = Circumstances {
            restart,
            lacks_open_files: client_files(old) < client_files(new),
            accepts_requirepass: false,
            loads_data: old.deployment.has_replicas() || old.saves_data() || new.saves_data(),
            is_migrating: false,
            tls_move: old.config().and_then(|config| TlsMove::new(&config, old.target(), new)),
        };

        let edit = edits.get(&new.name());
        let mut changes = edit.map(|changes| changes.to_vec()).unwrap_or_default();
        // A migration copies the data to the new directory.
        if from.engine != to.engine && new.deployment.has_replicas() {
            changes.retain(|change| !change.is_setting(DIR));
        }
        Work { needs_install: edit.is_some(), ..Work::new(self.new, new, &changes, known) }
    }

    /// The timer that the old spec has left on the host of a node that stays.
    fn backup_timer(&self, old: &AnyNode<'m>, new: &AnyNode<'m>) -> BackupTimer {
        // The units of a server that gets another unit are removed with it.
        let keeps_units = NodeLayout::new(self.old, old).unit == NodeLayout::new(self.new, new).unit;
        let installed = if keeps_units { BackupJob::new(old) } else { None };
        let is_outdated = installed != BackupJob::new(new);
        BackupTimer { policy: installed.map(|job| job.policy.clone()), is_outdated }
    }

    /// The sentinels that should monitor `group`, with what a healthy sentinel of the old spec would know about it.
    fn watchers(&self, group: &Group, all: &[Group]) -> Vec<Watcher> {
        let Some((set, master_name)) = Group::monitor(self.new, &group.name) else { return Vec::new() };
        let sentinels: Vec<&Member> =
            all.iter().filter(|other| other.name == set).flat_map(|other| &other.members).collect();
        // With another sentinel set or another `master-name`, no sentinel monitors the deployment yet.
        let is_monitored = Group::monitor(self.old, &group.name) == Some((set, master_name));
        let view = is_monitored.then(|| SentinelView {
            primary: group.primary().map(|primary| primary.name.clone()),
            has_quorum: true,
            has_stale: sentinels.iter().copied().chain(&group.members).any(|member| !member.is_declared),
            ..SentinelView::default()
        });
        sentinels
            .iter()
            .filter(|sentinel| sentinel.is_declared)
            .map(|sentinel| Watcher {
                name: sentinel.name.clone(),
                is_selected: true,
                status: sentinel.status.clone(),
                is_new: sentinel.is_new,
                view: if sentinel.is_new { None } else { view.clone() },
            })
            .collect()
    }
}
