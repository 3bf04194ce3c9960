//! What must hold for every plan, on generated states: each topology, with each pair of edits, and one mishap.
//!
//! - Planning again after a step gives the rest of the plan, and no new risk.
//! - The plan ends, and then the fleet matches the spec.
//! - No step takes away the last copy of the keys without `data-loss`. [`Copies`] tracks them without the planner's help.

use std::collections::BTreeSet;

use cachewright_compile::example::compile_example;
use cachewright_model::{Checked, Model};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions};
use strum::IntoEnumIterator;

use super::*;
use crate::from_specs::before_edit;
use crate::simulate::simulate;
use crate::stages::Stage;

const SPEC: &str = r#"format = 1
name = "shop"
[hosts]
a.address = "10.0.0.1"
b.address = "10.0.0.2"
c.address = "10.0.0.3"
d.address = "10.0.0.4"
[redis.cache]
version = "7.2"
port = 7000
# The edit of the port changes this too.
data-dir = "/srv/7000"
users.admin = { password.env = "ADMIN", rules = "~* &* +@all" }
users.app = { password.env = "APP", rules = "~* +@read +@write" }
config.maxmemory = "1gb"
config.save = []
# more
# tls
"#;
const STANDALONE: &str = "topology = \"standalone\"\nhosts = [\"a\"]";
const REPLICATED: &str = r#"topology = "replicated"
initial-primary = "a"
replicas = ["b"]
replication = { user = "replica", password.env = "REPLICA" }
"#;
const SENTINELS: &str = r#"sentinel = { set = "main", quorum = 2 }
[sentinels.main]
version = "7.2"
hosts = ['a', 'b', 'c']
port = 26379
auth = { user = "sentinel", password.env = "SENTINEL" }
# tls
"#;
const CLUSTER: &str = r#"topology = "cluster"
hosts = ["a", "b", "c"]
shards = 3
replicas = 1
replication = { user = "replica", password.env = "REPLICA" }
"#;

/// The stage that an edit is mainly for, and the text that it replaces with another. [`Mishap`]s are for the repair.
const EDITS: [(Stage, &str, &str); 19] = [
    (Stage::Grant, "# more", "# more\nusers.jobs = { password.env = \"JOBS\", rules = \"~job:* +get\" }"),
    (Stage::Grant, "REPLICA", "REPLICA_2"),
    (Stage::Configure, "1gb", "2gb"),
    (Stage::Configure, "save = []", "appendonly = true"),
    (Stage::SwitchTls, "# tls", r#"tls = { cert-file = "/c", key-file = "/k", ca-cert-file = "/a" }"#),
    (Stage::Start, r#"["b"]"#, r#"["b", "c"]"#),
    (Stage::Start, "shards = 3", "shards = 4"),
    (Stage::Sentinels, "'c'", "'d'"),
    (Stage::Sentinels, "26379", "26380"),
    (Stage::Sentinels, "SENTINEL", "SENTINEL_2"),
    (Stage::Revoke, " +@write", ""),
    (Stage::Restart, "# more", "# more\nconfig.tcp-backlog = 255"),
    (Stage::Restart, "7.2", "8.0"),
    (Stage::Restart, "[redis.", "[valkey."),
    (Stage::Membership, "\"a\"", "\"d\""),
    (Stage::Membership, "\"b\"", "\"d\""),
    (Stage::Membership, "7000", "7100"),
    (Stage::Membership, "replicas = 1", "replicas = 0"),
    (Stage::Finish, "# more", "# more\nconfig.replica-priority = 50"),
];

/// What has happened to the servers since the old spec was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
enum Mishap {
    Nothing,
    Failover,
    StrayReplica,
    StoppedReplica,
    OpenSlot,
}

impl Mishap {
    /// `None` if it cannot happen to this deployment.
    fn strike(self, groups: &mut [Group]) -> Option<()> {
        let group = &mut groups[0];
        let replica = group.members.iter().position(|member| !member.is_primary());
        match self {
            Mishap::Nothing => {}
            Mishap::Failover => {
                let replica = &group.members[replica?];
                let operation =
                    Operation::SwitchOver { from: replica.primary()?.to_owned(), is_temporary: false };
                let step = Step::new(&group.name, vec![replica.name.clone()], operation);
                take(groups, &step);
            }
            Mishap::StrayReplica if group.is_cluster() => return None,
            Mishap::StrayReplica => {
                group.members[replica?].role = Role::Replica { primary: None, link: Link::Down }
            }
            Mishap::StoppedReplica => {
                let replica = &mut group.members[replica?];
                replica.status = Status::Stopped;
                replica.work = Work { needs_install: replica.work.needs_install, ..Work::default() };
            }
            Mishap::OpenSlot => {
                let mut owners = group.members.iter_mut().filter(|member| member.has_slots());
                let source = owners.next()?;
                let open = OpenSlot {
                    slot: source.slots().next()?,
                    is_migrating: false,
                    peer: Some(source.name.clone()),
                };
                owners.next()?.cluster.as_mut()?.open_slots.push(open);
            }
        }
        Some(())
    }
}

/// Which servers have the keys of a sample of slots. Outside a cluster, a server has all or none of them.
struct Copies {
    by_server: BTreeMap<String, BTreeSet<u16>>,
    /// The servers that load their keys again after a restart.
    persistent: BTreeSet<String>,
}

impl Copies {
    fn new(group: &Group, persistent: BTreeSet<String>) -> Self {
        let mut by_server = BTreeMap::new();
        for member in group.running().filter(|member| member.is_primary()) {
            let sample =
                (0..SLOT_COUNT).step_by(256).filter(|slot| !group.is_cluster() || member.has_slot(*slot));
            by_server.insert(member.name.clone(), sample.collect());
        }
        let mut copies = Copies { by_server, persistent };
        copies.replicate(group);
        copies
    }

    fn all(&self) -> BTreeSet<u16> {
        self.by_server.values().flatten().copied().collect()
    }

    /// A replica copies whatever its primary has, even if that is nothing.
    fn replicate(&mut self, group: &Group) {
        for member in group.running() {
            if let Some(primary) = group.primary_of(member).filter(|primary| primary.is_running()) {
                let keys = self.by_server.get(&primary.name).cloned().unwrap_or_default();
                self.by_server.insert(member.name.clone(), keys);
            }
        }
    }

    /// `before` is the deployment before the step. A full sync takes time, so it only counts once a step waits for it.
    fn take(&mut self, step: &Step, before: &Group) {
        if step.requires.contains(&Condition::Synchronized) {
            self.replicate(before);
        }
        for node in &step.nodes {
            match &step.operation {
                Operation::Restart(_) if self.persistent.contains(node) => {}
                Operation::Restart(_)
                | Operation::Remove
                | Operation::Forget
                | Operation::Detach
                | Operation::ResetNode
                | Operation::Replicate { .. } => _ = self.by_server.remove(node),
                Operation::MoveSlots { from, slots } => {
                    let source = self.by_server.entry(from.clone()).or_default();
                    let moved: Vec<u16> = source.extract_if(.., |slot| slots.contains(*slot)).collect();
                    self.by_server.entry(node.clone()).or_default().extend(moved);
                }
                _ => {}
            }
        }
    }

    /// What is left once all replicas have caught up.
    fn on_primaries(&self, group: &Group) -> BTreeSet<u16> {
        let primaries = group.running().filter(|member| member.is_primary());
        primaries.filter_map(|primary| self.by_server.get(&primary.name)).flatten().copied().collect()
    }
}

/// Between two steps, the sentinels discover the servers and each other.
fn let_sentinels_discover(group: &mut Group) {
    let replicas: BTreeMap<String, Address> =
        group.running().map(|member| (member.name.clone(), Address::new(&member.host, 0))).collect();
    let peers = group.watchers.len();
    for view in group.watchers.iter_mut().filter_map(|watcher| watcher.view.as_mut()) {
        view.replicas.clone_from(&replicas);
        view.peers = peers - 1;
    }
}

fn described(steps: &[Step]) -> Vec<String> {
    steps.iter().map(|step| format!("{}: {}", step.group, report::describe(step))).collect()
}

fn risks(steps: &[Step]) -> BTreeSet<Risk> {
    steps.iter().flat_map(|step| &step.risks).map(|warning| warning.risk).collect()
}

/// Carries out a plan as `apply` does. Returns false if it is refused before its first step.
fn run(mut groups: Vec<Group>, mut copies: Copies, case: &str) -> bool {
    const MAX_STEPS: usize = 200;
    let mut steps = plan(&groups, &Goal::Everything);
    if steps.first().is_some_and(|step| matches!(step.operation, Operation::Manual(_))) {
        return false;
    }
    let mut keys = copies.all();
    for _ in 0..MAX_STEPS {
        let Some(step) = steps.first() else {
            assert_matches_spec(&groups, case);
            return true;
        };
        assert!(
            !matches!(step.operation, Operation::Manual(_) | Operation::Wait),
            "{case}: stuck at {step:?}"
        );
        let is_for_servers = step.group == groups[0].name;
        if is_for_servers {
            copies.take(step, &groups[0]);
        }
        take(&mut groups, step);
        let_sentinels_discover(&mut groups[0]);

        let left = copies.on_primaries(&groups[0]);
        assert!(left == keys || step.has_risk(Risk::DataLoss), "{case}: keys are lost in {step:?}");
        keys = left;

        let next = plan(&groups, &Goal::Everything);
        // A plan ends early at the start of a server that has run before, and says so.
        if !(is_for_servers && step.operation == Operation::Start && !step.is_first_start) {
            assert_eq!(described(&next), described(&steps[1..]), "{case}, after {}", report::describe(step));
            assert!(risks(&next).is_subset(&risks(&steps)), "{case}: a new risk after {step:?}");
        }
        steps = next;
    }
    panic!("{case}: the plan does not end: {:#?}", described(&steps));
}

fn assert_matches_spec(groups: &[Group], case: &str) {
    for group in groups {
        assert_eq!(group.check(&[Condition::Synchronized], &[]), Ok(()), "{case}");
        for member in group.members.iter() {
            let work = &member.work;
            let is_done = if member.is_declared {
                !work.needs_install && work.updates.is_empty() && work.restart.is_empty()
            } else {
                !member.has_unit && member.cluster.is_none()
            };
            assert!(is_done, "{case}: {member:#?}");
        }
    }
}

struct Spec {
    model: Checked<Model>,
    files: Vec<Artifact>,
}

impl Spec {
    fn new(text: &str) -> Option<Self> {
        let model = compile_example(text, &[]).take_checked_model()?;
        Some(Spec { files: render_all(&model, &RenderOptions::default()).unwrap(), model })
    }

    fn side(&self) -> DiffSide<'_> {
        DiffSide { model: &self.model, files: &self.files }
    }
}

/// The names of the servers that stay, and save their keys.
fn persistent_servers(old: &Spec, new: &Spec) -> BTreeSet<String> {
    let mut pairs = same_servers(&old.model, &new.model);
    pairs.retain(|(_, node)| node.deployment.is_server() && node.config.saves_data());
    pairs.iter().map(|(_, node)| node.id().to_string()).collect()
}

/// Returns the pairs of stages that have shared a run.
fn run_all_pairs(topology: &str) -> Vec<[Stage; 2]> {
    let text = format!("{SPEC}{topology}");
    let old = Spec::new(&text).unwrap();
    let edits: Vec<_> = EDITS.into_iter().filter(|(_, from, _)| text.contains(from)).collect();
    let mut shared = Vec::new();
    for (index, first) in edits.iter().enumerate() {
        for second in &edits[index..] {
            let mut edited = text.replace(first.1, first.2);
            if second != first {
                edited = edited.replace(second.1, second.2);
            }
            let Some(new) = Spec::new(&edited) else { continue };
            let healthy = groups(&new.model, &before_edit(old.side(), new.side()));
            for mishap in Mishap::iter() {
                let mut groups = healthy.clone();
                if mishap.strike(&mut groups).is_none() {
                    continue;
                }
                let copies = Copies::new(&groups[0], persistent_servers(&old, &new));
                if run(groups, copies, &format!("{first:?}, {second:?}, {mishap:?}")) {
                    shared.push([first.0, second.0]);
                    if mishap == Mishap::StrayReplica {
                        shared.push([Stage::Repair, second.0]);
                    }
                }
            }
        }
    }
    assert!(shared.len() > edits.len(), "most edits are invalid or refused");
    shared
}

#[test]
fn standalone_servers() {
    run_all_pairs(STANDALONE);
}

#[test]
fn replicated_sets() {
    run_all_pairs(REPLICATED);
}

#[test]
#[ignore = "is slow: run scripts/test --gate"]
fn gate_clusters() {
    run_all_pairs(CLUSTER);
}

#[test]
fn sentinel_sets_with_every_pair_of_stages() {
    let shared = run_all_pairs(&(REPLICATED.replace("replicated", "sentinel") + SENTINELS));
    for (index, first) in Stage::iter().enumerate() {
        for second in Stage::iter().skip(index + 1) {
            assert!(shared.contains(&[first, second]), "no run had {first:?} and {second:?}");
        }
    }
}

fn take(groups: &mut [Group], step: &Step) {
    let index = groups.iter().position(|group| group.name == step.group).unwrap();
    simulate(groups, index, step);
}
