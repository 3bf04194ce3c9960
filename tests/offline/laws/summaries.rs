//! The summary of `diff` agrees with its steps, and names the worst risk. No more slots move than must.

use std::collections::BTreeSet;
use std::fs;

use cachewright_deploy::diff::diff;
use cachewright_deploy::diff::report::{DiffFormat, DiffReport, emit};
use cachewright_deploy::diff::sides::RenderedSpec;
use cachewright_deploy::plan::{Operation, Step, for_diff};
use cachewright_test_servers::sampling::is_exhaustive;
use serde_json::Value;

use super::assert_law;
use super::inputs::{Input, generated_specs, specs};

/// Each replaces a text in the specs that have it.
const EDITS: [(&str, &str); 8] = [
    ("maxmemory = \"256mb\"", "maxmemory = \"128mb\"\ndatabases = 4"),
    ("maxmemory = \"256mb\"", "maxmemory = \"256mb\"\nreplica-priority = 50"),
    ("port = 7000", "port = 7100"),
    ("10.0.1.11", "10.0.1.12"),
    ("10.0.2.11", "10.0.2.12"),
    ("REPLICA_PASSWORD", "NEW_REPLICA_PASSWORD"),
    ("shards = 3", "shards = 4"),
    ("shards = 3", "shards = 5"),
];
/// The most harmful first, as docs/diff.md has them.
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

fn rendered(text: &str) -> Option<RenderedSpec> {
    let input = Input::generated(String::new(), "spec.toml", text);
    RenderedSpec::ignoring_rules(cachewright::compile_file(&input.path)).ok()
}

/// The steps, and the summary in JSON.
fn compare(old: &RenderedSpec, new: &RenderedSpec) -> (Vec<Step>, Value) {
    let diff = diff(old.as_diff_side(), new.as_diff_side());
    let steps = for_diff(&old.model, &new.model, &diff);
    let report = DiffReport {
        diff: &diff,
        steps: &steps,
        model: &new.model,
        sources: &new.sources,
        default_span: new.model.span,
    };
    let document: Value = serde_json::from_str(&emit(
        &report,
        DiffFormat::Json,
        cachewright_diagnostic::output::HumanOptions::default(),
    ))
    .unwrap();
    (steps, document["summary"].clone())
}

fn disagreements(steps: &[Step], summary: &Value) -> Vec<String> {
    let nodes = |operation: &str| {
        let steps = steps.iter().filter(|step| step.operation.name() == operation);
        steps
            .flat_map(|step| step.nodes.iter().map(|node| (&step.group, node)))
            .collect::<BTreeSet<_>>()
            .len()
    };
    let slots = steps.iter().map(|step| match &step.operation {
        Operation::MoveSlots { slots, .. } => slots.iter().count(),
        _ => 0,
    });
    // After a manual step, `apply` plans again. Until then, the steps are only a part of the work.
    let counts = if nodes("manual") > 0 {
        vec![("manual", steps.iter().filter(|step| step.operation.name() == "manual").count())]
    } else {
        vec![
            ("restarted", nodes("restart")),
            ("added", nodes("start")),
            ("removed", nodes("remove")),
            ("slots", slots.sum()),
        ]
    };
    let mut found = Vec::new();
    for (field, count) in counts {
        if summary[field] != count {
            found.push(format!("`{field}` is {} in the summary, and {count} in the steps", summary[field]));
        }
    }
    let rank =
        |risk: Option<&str>| RISKS.iter().position(|known| Some(*known) == risk).unwrap_or(RISKS.len());
    for warning in steps.iter().flat_map(|step| &step.risks) {
        if rank(Some(&warning.risk.to_string())) < rank(summary["risk"].as_str()) {
            found.push(format!("a step risks {}, but the summary names {}", warning.risk, summary["risk"]));
        }
    }
    found
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn a_summary_agrees_with_its_steps() {
    let mut inputs = if is_exhaustive() { specs() } else { generated_specs() };
    // Only hosts have steps.
    inputs.retain(|input| {
        let model = cachewright::compile_file(&input.path).model;
        model
            .is_some_and(|model| model.deployments.iter().all(|deployment| deployment.platform().has_hosts()))
    });
    assert_law(&inputs, &[], |input| {
        let text = fs::read_to_string(&input.path).unwrap();
        let Some(old) = rendered(&text) else { return Vec::new() };
        let mut found = Vec::new();
        for (from, to) in EDITS.into_iter().filter(|(from, _)| text.contains(from)) {
            let Some(new) = rendered(&text.replace(from, to)) else { continue };
            let (steps, summary) = compare(&old, &new);
            found.extend(disagreements(&steps, &summary).into_iter().map(|text| format!("{to}: {text}")));
        }
        found
    });
}

/// As long as the old primaries stay in shards of their own. Otherwise `diff` advises pins.
#[test]
fn only_the_slots_of_new_or_removed_shards_move() {
    for (platform, nodes) in [("hosts", "hosts = [\"a\"]"), ("compose", ""), ("kubernetes", "")] {
        let cluster = |shards: usize| {
            let hosts = if nodes.is_empty() { "" } else { "hosts.a.address = \"10.0.0.1\"" };
            let text = format!(
                "format = 1\nname = \"grow\"\nplatform = \"{platform}\"\n{hosts}\n[valkey.cache]\nversion = \"8.1\"\n\
                 topology = \"cluster\"\n{nodes}\nshards = {shards}\nreplicas = 0\nconfig.maxmemory = \"1gb\"\n"
            );
            rendered(&text).unwrap()
        };
        for (before, after, needed) in [(3, 4, 4096), (4, 3, 4096), (4, 8, 8192)] {
            let (_, summary) = compare(&cluster(before), &cluster(after));
            assert_eq!(summary["slots"], needed, "{platform}: {before} to {after} shards");
        }
    }
}
