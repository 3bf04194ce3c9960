//! The summary of `diff` agrees with its steps, and names the worst risk. Resharding moves no more slots than necessary.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::collections::BTreeSet;
use std::fmt::Write as _;

use serde_json::Value;

use super::assert_partial_law;
use super::diffs::{Diff, list, risk};
use super::inputs::{Input, sample, specs};
use crate::support::cli::run_in;

/// Edits of a spec, as old and new text: of settings, ports, addresses, secrets and shards. Each edit
/// is applied to the specs that contain its old text.
const EDITS: [(&str, &str); 10] = [
    ("maxmemory = \"256mb\"", "maxmemory = \"128mb\"\ndatabases = 4"),
    ("maxmemory = \"256mb\"", "maxmemory = \"256mb\"\nreplica-priority = 50"),
    ("maxmemory = \"4gb\"", "maxmemory = \"2gb\""),
    ("\"allkeys-lru\"", "\"volatile-lru\""),
    ("port = 7000", "port = 7100"),
    ("10.0.1.11", "10.0.1.12"),
    ("10.0.2.11", "10.0.2.12"),
    ("_PASSWORD", "_NEW_PASSWORD"),
    ("shards = 3", "shards = 4"),
    ("shards = 3", "shards = 5"),
];
/// The most harmful first, as docs/apply.md has them.
const RISKS: [&str; 9] = [
    "data-loss",
    "irreversible",
    "exposure",
    "eviction",
    "removal",
    "lockout",
    "downtime",
    "takeover",
    "unchecked",
];
const SLOTS: usize = 16_384;

fn steps<'d>(diff: &'d Diff, operation: &'d str) -> impl Iterator<Item = &'d Value> {
    diff.steps().iter().filter(move |step| step["operation"] == operation)
}

/// How many slots the steps move. A step lists its slots as ranges, such as `0-99,200`.
fn moved_slots(diff: &Diff) -> usize {
    let mut count = 0;
    for range in steps(diff, "move-slots").flat_map(|step| step["slots"].as_str().unwrap().split(',')) {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        count += last.parse::<usize>().unwrap() + 1 - first.parse::<usize>().unwrap();
    }
    count
}

/// How many different nodes have a step with this operation.
fn count_nodes(diff: &Diff, operation: &str) -> usize {
    let mut nodes = BTreeSet::new();
    for step in steps(diff, operation) {
        nodes.extend(list(&step["nodes"]).iter().map(|node| format!("{}/{node}", step["deployment"])));
    }
    nodes.len()
}

/// The fields of the summary, each with the value that the steps imply.
fn counts_from_steps(diff: &Diff) -> Vec<(&'static str, usize)> {
    // After a manual step, `apply` plans again. Until then, the steps are only a part of the work.
    let manual = steps(diff, "manual").count();
    if manual > 0 {
        return vec![("manual", manual)];
    }
    vec![
        ("restarted", count_nodes(diff, "restart")),
        ("added", count_nodes(diff, "start")),
        ("removed", count_nodes(diff, "remove")),
        ("slots", moved_slots(diff)),
    ]
}

/// The most harmful risk among the steps, changes and nodes.
fn worst_risk(diff: &Diff) -> Option<&str> {
    let mut risks: Vec<&str> = diff.step_risks().chain(diff.changes().filter_map(risk)).collect();
    if diff.nodes().iter().any(|node| node["downtime"] == true) {
        risks.push("downtime");
    }
    risks.into_iter().min_by_key(|risk| RISKS.iter().position(|known| known == risk).unwrap())
}

/// Where the summary contradicts the rest of the diff. `on_hosts` says whether all deployments run on hosts.
fn disagreements(diff: &Diff, on_hosts: bool) -> Vec<String> {
    let summary = diff.summary();
    let mut found = Vec::new();
    // Other tools roll out containers and managed services, so those have no steps.
    if on_hosts {
        for (field, count) in counts_from_steps(diff) {
            if summary[field] != count {
                found.push(format!(
                    "`{field}` is {} in the summary, and {count} in the steps",
                    summary[field]
                ));
            }
        }
    }
    let worst = worst_risk(diff);
    if summary["risk"].as_str() != worst {
        found.push(format!("the worst risk is {worst:?}, but the summary names {}", summary["risk"]));
    }
    found
}

#[test]
#[ignore = "is slow: run scripts/test --gate"]
fn gate_a_summary_agrees_with_its_steps() {
    // Only hosts have steps, so the other platforms are sampled.
    let (mut inputs, others): (Vec<Input>, Vec<Input>) =
        specs().into_iter().partition(|input| input.name.ends_with("-hosts"));
    inputs.extend(sample(others, 6));
    assert_partial_law(50, &inputs, &[], |input| {
        let model = cachewright::compile_file(&input.path).checked_model()?;
        let on_hosts = model.deployments.iter().all(|deployment| deployment.platform.has_units());
        let mut found = Vec::new();
        let mut has_changes = false;
        for (from, to) in EDITS {
            let Some(edited) = input.replaced(from, to) else { continue };
            // An edit can give a spec errors.
            let Ok(diff) = Diff::run(input, &edited, &[]) else { continue };
            has_changes |= !diff.is_empty();
            found.extend(disagreements(&diff, on_hosts).into_iter().map(|text| format!("{to}: {text}")));
        }
        has_changes.then_some(found)
    });
}

/// Where the nodes of a cluster run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// On this many hosts, whatever the number of nodes.
    Hosts(usize),
    HostForEachNode,
    /// In containers, on the platform with this name.
    Platform(&'static str),
}

/// A cluster whose number of shards changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Resharding {
    place: Place,
    replicas: usize,
    /// Before and after.
    shards: [usize; 2],
}

impl Resharding {
    /// The spec of the cluster with this many shards. `first_line` is for a top-level key, such as `extends`.
    fn spec(self, shards: usize, first_line: &str) -> String {
        let mut text = format!("{first_line}\nformat = 1\nname = 'grow'\n");
        let hosts = match self.place {
            Place::Hosts(count) => count,
            Place::HostForEachNode => shards * (1 + self.replicas),
            Place::Platform(name) => {
                writeln!(text, "platform = '{name}'").unwrap();
                0
            }
        };
        for host in 1..=hosts {
            writeln!(text, "hosts.h{host} = {{ address = '10.0.0.{host}', zone = 'z{}' }}", host % 3)
                .unwrap();
        }
        text.push_str("[valkey.cache]\nversion = '8.1'\ntopology = 'cluster'\nconfig.maxmemory = '1gb'\n");
        text.push_str("lints.open-cluster-bus = 'allow'\n");
        writeln!(text, "replication.password.env = 'P'\nshards = {shards}\nreplicas = {}", self.replicas)
            .unwrap();
        if hosts > 0 {
            writeln!(text, "hosts = {:?}", (1..=hosts).map(|host| format!("h{host}")).collect::<Vec<_>>())
                .unwrap();
        }
        text
    }

    /// Runs `place`, which pins the placement of the nodes in `pins.toml` beside the spec.
    fn write_pins(self, spec: &Input) {
        let args = ["place", spec.file_name(), "-o", "pins.toml"];
        let run = run_in(spec.path.parent().unwrap(), &args);
        assert_eq!(run.code, Some(0), "{self:?}: {}", run.combined_output());
    }

    /// Follows docs/apply.md: pin the placement, edit the spec, and update the pins.
    fn diff_with_pins(self) -> Diff {
        let unpinned = Input::generated(String::new(), "spec.toml", &self.spec(self.shards[0], ""));
        self.write_pins(&unpinned);
        let [old, new] =
            self.shards.map(|shards| unpinned.with_text(&self.spec(shards, "extends = ['pins.toml']")));
        self.write_pins(&new);
        Diff::run(&old, &new, &[]).unwrap()
    }

    /// Whether the diff moves only the slots that must move. Slots do not divide evenly, so each shard may be off by one.
    fn is_minimal(self, diff: &Diff) -> bool {
        let [before, after] = self.shards;
        let needed = SLOTS * before.abs_diff(after) / before.max(after);
        let moved = usize::try_from(diff.summary()["slots"].as_u64().unwrap()).unwrap();
        let has_steps = !matches!(self.place, Place::Platform(_));
        moved.abs_diff(needed) < before.max(after) && (!has_steps || moved == moved_slots(diff))
    }
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn only_the_slots_of_new_or_removed_shards_move() {
    let containers = ["compose", "kubernetes"].map(Place::Platform);
    let mut all = Vec::new();
    for place in [Place::HostForEachNode, Place::Hosts(3)].into_iter().chain(containers) {
        for replicas in 0..=2 {
            for shards in [[3, 4], [4, 3], [3, 5], [5, 3], [4, 8], [6, 7], [7, 6]] {
                all.push(Resharding { place, replicas, shards });
            }
        }
    }
    for resharding in sample(all, 11) {
        let [old, new] = resharding.shards.map(|shards| resharding.spec(shards, ""));
        let diff = Diff::of_texts("spec.toml", [&old, &new], &[]);
        assert!(resharding.is_minimal(&diff), "{resharding:?}: {}", diff.summary());
        if resharding.place == Place::HostForEachNode {
            let diff = resharding.diff_with_pins();
            assert!(resharding.is_minimal(&diff), "with pins, {resharding:?}: {}", diff.summary());
        }
    }
}
