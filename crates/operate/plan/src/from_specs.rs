//! Describes what `apply` would observe before an edit, if the servers were healthy and matched the old spec.
//!
//! This file decides nothing about steps or risks. It gives [`ObservedNode`]s to the code that `apply` uses, so `diff`
//! and `plan` only differ where the real servers do.

use std::collections::BTreeMap;

use cachewright_change::Change;
use cachewright_change::running::{DriftContext, compare_alone};
use cachewright_live::{Error, NodeState, healthy_states};
use cachewright_model::sizing::footprint::backup_memory;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, BackupPolicy, Checked, Deployment, Listeners, Model, NoSecrets};
use cachewright_render::{Artifact, NodeLayout, client_files, start_stamp};
use cachewright_servers::names::DBFILENAME;

use super::work::Work;
use super::{
    BackupTimer, Goal, ObservedNode, OnHost, Operation, Step, UnitState, groups, plan, same_servers,
};

/// A checked spec with its rendered files.
#[derive(Clone, Copy)]
pub struct DiffSide<'m> {
    pub model: &'m Checked<Model>,
    pub files: &'m [Artifact],
}

/// The steps that `apply` takes for an edit of the spec.
pub fn for_diff(old: DiffSide<'_>, new: DiffSide<'_>) -> Vec<Step> {
    let mut servers = before_edit(old, new);
    let steps = plan(&groups(new.model, &servers), &Goal::Everything);
    if add_successors(new.model, &mut servers, &steps) {
        plan(&groups(new.model, &servers), &Goal::Everything)
    } else {
        steps
    }
}

/// Compares each leaving server with the nodes that take over from it in these steps, which gives the risks of those
/// steps. Returns whether any comparison was missing. All pairs would take minutes for a large cluster.
fn add_successors<'m>(model: &'m Model, servers: &mut [ObservedNode<'m>], steps: &[Step]) -> bool {
    let mut has_added = false;
    for step in steps {
        if let Operation::SwitchOver { from, .. } | Operation::MoveSlots { from, .. } = &step.operation
            && let Some(server) =
                servers.iter_mut().find(|server| server.group == step.group && server.name == *from)
            && let Some(&(first, _)) = server.successors.first()
            && let Some(successor) = nodes(first.deployment).find(|node| node.id().0 == step.nodes[0])
            && server.successors.iter().all(|(known, _)| known.id() != successor.id())
        {
            add_successor(model, server, successor);
            has_added = true;
        }
    }
    has_added
}

fn add_successor<'m>(model: &Model, server: &mut ObservedNode<'m>, successor: AnyNode<'m>) {
    // With an error, the two are different kinds of servers, and nothing passes between them.
    server.successors.extend(compare(model, &server.state, &successor).map(|changes| (successor, changes)));
}

fn compare(model: &Model, state: &NodeState, node: &AnyNode<'_>) -> Result<Vec<Change>, Error> {
    // The time only matters for certificates, and the state has none.
    let context =
        DriftContext { secrets: &NoSecrets, certificates: None, now: time::OffsetDateTime::UNIX_EPOCH };
    compare_alone(model, node, state, &context)
}

pub(crate) fn before_edit<'m>(old: DiffSide<'m>, new: DiffSide<'m>) -> Vec<ObservedNode<'m>> {
    let edit =
        Edit { old: old.model, new: new.model, old_files: by_node(old.files), new_files: by_node(new.files) };
    // `apply` leaves out plain files, containers and managed services.
    edit.observe(|node| node.platform().has_units())
}

/// How many slots of a cluster move between two specs, on any platform. It plans the edit, and counts the slots in the
/// steps.
pub fn moved_slots(old: &Model, new: &Model, cluster: &str) -> usize {
    let edit = Edit { old, new, old_files: BTreeMap::new(), new_files: BTreeMap::new() };
    let mut groups = groups(new, &edit.observe(|node| node.group_dir() == cluster));
    // Other work moves no slots, but a manual step would end the plan before they move.
    for member in groups.iter_mut().flat_map(|group| group.members.iter_mut()) {
        member.work = Work::default();
    }
    let counts = plan(&groups, &Goal::Everything).into_iter().map(|step| match step.operation {
        Operation::MoveSlots { slots, .. } => usize::from(slots.count()),
        _ => 0,
    });
    counts.sum()
}

/// For the name of each node, the contents of its files by their paths.
type NodeFiles<'m> = BTreeMap<String, BTreeMap<&'m str, &'m [u8]>>;

fn by_node(files: &[Artifact]) -> NodeFiles<'_> {
    let mut all = NodeFiles::new();
    for file in files {
        if let Some(node) = &file.node {
            all.entry(format!("{}/{node}", file.deployment)).or_default().insert(&file.path, &file.bytes);
        }
    }
    all
}

struct Edit<'m> {
    old: &'m Model,
    new: &'m Model,
    old_files: NodeFiles<'m>,
    new_files: NodeFiles<'m>,
}

impl<'m> Edit<'m> {
    /// The included nodes of the new spec, and then those that have left it.
    fn observe(&self, is_included: impl Fn(&AnyNode<'_>) -> bool) -> Vec<ObservedNode<'m>> {
        let mut leaving: BTreeMap<String, AnyNode<'m>> =
            AnyNode::all(self.old).filter(&is_included).map(|node| (node.name(), node)).collect();
        let mut predecessors = BTreeMap::new();
        for (old, new) in same_servers(self.old, self.new) {
            leaving.remove(&old.name());
            predecessors.insert(new.name(), old);
        }

        let mut states = States { model: self.old, by_node: BTreeMap::new() };
        let mut all = Vec::new();
        for node in AnyNode::all(self.new).filter(&is_included) {
            let mut server = match predecessors.get(&node.name()) {
                Some(old) => self.running(old, node, states.take(old)),
                None => self.not_started(node),
            };
            if let Some(on_host) = &mut server.on_host {
                let rival = leaving.values().find(|old| self.has_same_data_files(old, &node));
                on_host.shares_data_dir_with = rival.map(|old| NodeLayout::new(self.old, old).unit);
            }
            all.push(server);
        }
        let declared = all.len();
        for old in leaving.values() {
            all.push(self.leaving(old, states.take(old), &all));
        }
        all[declared..].sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    fn not_started(&self, node: AnyNode<'m>) -> ObservedNode<'m> {
        let on_host = OnHost {
            needs_install: true,
            is_new: true,
            backup_timer: backup_timer(None, &node),
            ..OnHost::default()
        };
        let state = NodeState::Unknown(Error::NoConnection("it has not started yet".to_owned()));
        ObservedNode { on_host: Some(on_host), ..ObservedNode::new(self.new, node, state, Vec::new()) }
    }

    /// A node of the new spec whose server still runs as the node `old`.
    fn running(&self, old: &AnyNode<'m>, node: AnyNode<'m>, state: NodeState) -> ObservedNode<'m> {
        let old_unit = if old.platform().has_plain_files() {
            "its current unit".to_owned()
        } else {
            NodeLayout::new(self.old, old).unit
        };
        let mut on_host = OnHost {
            needs_install: self.old_files.get(&old.name()) != self.new_files.get(&node.name()),
            listeners: old.directives().and_then(Listeners::from_config),
            ..OnHost::default()
        };
        let old_dir = NodeLayout::new(self.old, old).data_dir;
        if old.platform().has_units() && old_dir != NodeLayout::new(self.new, &node).data_dir {
            on_host.other_data_dir = old_dir;
        }
        if self.old.name != self.new.name && old.platform().has_units() {
            on_host.other_spec = Some(self.old.name.clone());
        }
        if old_unit == NodeLayout::new(self.new, &node).unit {
            on_host.unit = UnitState::Active;
            on_host.has_old_stamp = start_stamp(self.old, old) != start_stamp(self.new, &node);
            on_host.open_files_limit = Some(client_files(old));
            on_host.backup_timer = backup_timer(BackupJob::new(old), &node);
        } else {
            on_host.foreign_unit = Some(old_unit);
            // The old timer is removed with the old unit.
            on_host.backup_timer = backup_timer(None, &node);
        }
        let server = match compare(self.new, &state, &node) {
            Ok(changes) => ObservedNode::new(self.new, node, state, changes),
            Err(error) => ObservedNode::new(self.new, node, NodeState::Unknown(error), Vec::new()),
        };
        ObservedNode {
            versions: Some(old.target().versions),
            has_former_sentinels: old.deployment.is_monitored(),
            on_host: Some(on_host),
            ..server
        }
    }

    /// A node that only the old spec has. `others` are the servers that have their names already.
    fn leaving(&self, old: &AnyNode<'m>, state: NodeState, others: &[ObservedNode<'m>]) -> ObservedNode<'m> {
        let host = &self.old.host(old.host()).address;
        let mut server =
            ObservedNode::undeclared(self.new, old.group_dir(), old.id().to_string(), host, old.ports())
                .in_old_unit(&NodeLayout::new(self.old, old).unit, UnitState::Active, others);
        server.is_selected = true;
        server.is_out_of_reach = !self.can_be_found(old);

        // `apply` can only read it with the logins of a server that is still in its deployment.
        if let Some(deployment) = self.new.servers().find(|deployment| deployment.dir_name() == server.group)
        {
            server.versions = Some(old.target().versions);
            server.state = state;
            // For a cluster, `add_successors` has the others.
            let count = if deployment.in_cluster() { 1 } else { deployment.nodes.len() };
            for successor in nodes(deployment).take(count) {
                add_successor(self.new, &mut server, successor);
            }
        }
        server
    }

    /// `apply` finds a removed node on the hosts of the spec, or with `--trust` through the servers that know it.
    fn can_be_found(&self, old: &AnyNode<'m>) -> bool {
        let keeps_host = |node: AnyNode<'_>| {
            self.new.hosts.iter().any(|host| host.address.value == self.old.host(node.host()).address.value)
        };
        keeps_host(*old) || (old.deployment.has_peers() && nodes(old.deployment).any(keeps_host))
    }

    fn has_same_data_files(&self, old: &AnyNode<'_>, new: &AnyNode<'_>) -> bool {
        if self.old.host(old.host()).address.value != self.new.host(new.host()).address.value {
            return false;
        }
        let dir = NodeLayout::new(self.old, old).data_dir;
        let snapshot = |node: &AnyNode<'_>| Some(node.directives()?.text(DBFILENAME)?.to_string());
        dir.is_some()
            && dir == NodeLayout::new(self.new, new).data_dir
            && (!old.deployment.spec.shares_data_dir() || snapshot(old) == snapshot(new))
    }
}

fn nodes(deployment: &Deployment) -> impl Iterator<Item = AnyNode<'_>> {
    deployment.nodes.iter().map(|node| AnyNode::new(deployment, node))
}

/// The states of the old nodes. They are made for a whole deployment at once, when the first one is needed.
struct States<'m> {
    model: &'m Model,
    by_node: BTreeMap<String, NodeState>,
}

impl States<'_> {
    fn take(&mut self, node: &AnyNode<'_>) -> NodeState {
        if !self.by_node.contains_key(&node.name()) {
            let names = nodes(node.deployment).map(|node| node.name());
            self.by_node.extend(names.zip(healthy_states(self.model, node.deployment)));
        }
        self.by_node.remove(&node.name()).expect("a node is in its deployment")
    }
}

fn backup_timer(installed: Option<BackupJob<'_>>, node: &AnyNode<'_>) -> BackupTimer {
    let is_outdated = installed != BackupJob::new(node);
    BackupTimer { policy: installed.map(|job| job.policy.clone()), is_outdated }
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
