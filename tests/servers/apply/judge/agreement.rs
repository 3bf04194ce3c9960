//! `diff` must show the plan that `plan` makes for healthy servers: the same steps, risks and refusals.
//!
//! Each test starts one fleet, and applies nothing. It compares the two commands for each of the [`EDITS`] that fits
//! the fleet, and for pairs of them.

use std::collections::BTreeMap;
use std::sync::Mutex;

use cachewright_test_servers::random::{self, Random};
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;
use serde_json::{Value, json};

use super::clients::{Clients, Fill};
use super::draft::{Draft, Login, Shape, remove};
use super::failover::query;
use super::fleet::{Fleet, Plan};
use super::{script, servers};
use crate::apply::changes::newest;
use crate::numbered::run_numbered;

/// Layers for [`script::edit`]. `check` rejects those that do not fit a topology. No edit may need two secrets to have
/// the same value, because only `plan` sees the values.
const EDITS: &str = r#"
servers = [
    { config.maxmemory = "16mb" },
    { config.tcp-backlog = 255 },
    { config.appendonly = true },
    { users.app.rules = "~* +@read +@connection" },
    { users.app.password = [{ env = "APP_2" }] },
    { replication.password.env = "REPLICA_2" },
    { server = "redis 8" },
    { server = "valkey 9" },
    { tls = { cert-file = "/c", key-file = "/k", ca-cert-file = "/a" } },
    { unset = ["tls"] },
    { data-dir = "/srv/other" },
    { port = 7100 },
    { hosts = ["h4", "h2", "h3", "h5"] },
    { initial-primary = "h4" },
    { replicas = ["h3"] },
    { replicas = ["h2", "h3"] },
    { replicas = 0 },
    { shards = 3 },
    { shards = 5 },
]
sentinels = [
    { sentinels.hosts = ["h1", "h2", "h4"] },
    { sentinels.port = 26400 },
    { sentinels.auth = { user = "sentinel", password.env = "SENTINEL_2" } },
    { sentinels.config.requirepass.env = "OF_SENTINELS" },
    { sentinel.master-name = "renamed" },
    { sentinel-set = "other" },
    { sentinels = false },
]
memcached = [
    { config.memory-limit = 16 },
    { config.threads = 2 },
    { hosts = ["h1", "h3"] },
    { port = 11300 },
]
"#;

fn edits_for(draft: &Draft) -> Vec<Value> {
    let mut lists: BTreeMap<String, Vec<Value>> = toml::from_str(EDITS).unwrap();
    let mut edits = lists.remove(if draft.is_memcached() { "memcached" } else { "servers" }).unwrap();
    if draft.sentinels().is_some() {
        edits.extend(lists.remove("sentinels").unwrap());
    }
    edits
}

/// Like [`script::edit`], but the sentinels get or lose TLS together with the servers.
fn edit(draft: &mut Draft, layer: &Value) {
    let had_tls = draft.cache().get("tls").is_some();
    script::edit(draft, layer);
    if draft.sentinels().is_some() && had_tls != draft.cache().get("tls").is_some() {
        script::edit(draft, &json!({ "sentinels": layer }));
    }
}

fn with_tls(mut draft: Draft) -> Draft {
    let layer = edits_for(&draft).into_iter().find(|layer| layer.get("tls").is_some()).unwrap();
    edit(&mut draft, &layer);
    draft
}

/// `None` if the layers change nothing, or `check` rejects the result.
fn edited(fleet: &mut Fleet, layers: &[&Value]) -> Option<Draft> {
    let mut draft = fleet.draft.clone();
    for layer in layers {
        edit(&mut draft, layer);
    }
    fleet.check(&mut draft)?;
    fleet.prepare_migration(&mut draft);
    (draft != fleet.draft).then_some(draft)
}

/// Returns a text for each edit on which the commands disagree. One edit in `one_in` is compared.
fn disagreements(draft: Draft, one_in: usize) -> Vec<String> {
    let mut fleet = Fleet::start(draft, None);
    let old = fleet.draft.clone();
    // `diff` assumes that the servers have keys.
    Clients::start(&fleet, &old, Fill::Light).unwrap().give_up();

    let mut edits = edits_for(&old);
    edits.retain(|edit| edited(&mut fleet, &[edit]).is_some());
    let mut cases: Vec<Vec<&Value>> = edits.iter().map(|edit| vec![edit]).collect();
    for (index, first) in edits.iter().enumerate() {
        cases.extend(edits[index + 1..].iter().map(|second| vec![first, second]));
    }
    let offset = Random::new(random::seed()).below(one_in);

    let mut found = Vec::new();
    let mut compared = 0;
    for layers in cases.iter().skip(offset).step_by(one_in) {
        let Some(new) = edited(&mut fleet, layers) else { continue };
        fleet.transcript.clear();
        let predicted = Plan::parse(&fleet.diff(&new)).map(|plan| plan.outline());
        let planned = fleet.plan(&new).map(|plan| plan.outline());
        compared += 1;
        if predicted != planned || planned.is_none() {
            let [predicted, planned] =
                [predicted, planned].map(|text| text.unwrap_or(fleet.transcript.clone()));
            let lines = similar::TextDiff::from_lines(&predicted, &planned);
            let edit = serde_json::to_string(layers).unwrap();
            let topology = &old.cache()["topology"];
            found.push(format!(
                "{} {topology} {edit}\n{}",
                old.server,
                lines.unified_diff().header("diff", "plan")
            ));
        }
    }
    println!("{} {}: {compared} edits compared, {} differ", old.server, old.cache()["topology"], found.len());
    assert!(compared > 0);
    found
}

fn assert_agreement(drafts: &[Draft], one_in: usize) {
    let found = Mutex::new(Vec::new());
    run_numbered(drafts.len(), 1, |number| {
        let texts = disagreements(drafts[number].clone(), one_in);
        found.lock().unwrap().extend(texts);
    });
    let found = found.into_inner().unwrap();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_diff_and_plan_agree_on_some_edits() {
    assert_agreement(&[Draft::new(Servers::get(Engine::Redis, "7.4"), Shape::Sentinel, Login::Users)], 16);
}

/// Both commands must refuse each edit, and neither once the spec has the lines that they print.
fn assert_keeps_data_dirs(old: &Draft, edits: &[Draft]) {
    const REFUSAL: &str = "cannot get another data directory";
    let mut fleet = Fleet::start(old.clone(), None);
    Clients::start(&fleet, old, Fill::Light).unwrap().give_up();
    for edit in edits {
        let mut corrected = edit.clone();
        fleet.keep_data_dirs(&mut corrected);
        for (new, is_refused) in [(edit, true), (&corrected, false)] {
            let planned = fleet.plan(new).unwrap_or_else(|| panic!("{}", fleet.transcript)).outline();
            assert_eq!(Plan::parse(&fleet.diff(new)).unwrap().outline(), planned, "{}", new.text());
            assert_eq!(planned.contains(REFUSAL), is_refused, "{}{planned}", new.text());
            assert!(!planned.contains("data-loss"), "{}{planned}", new.text());
        }
    }

    // Stopped servers cannot report their directories.
    let access = fleet.admin_access();
    for address in fleet.servers.values() {
        query::<()>(&access, address, &["SHUTDOWN"]);
    }
    until("the units have stopped", || {
        fleet.plan(old).is_some_and(|plan| plan.has("start") && !plan.has("wait"))
    });
    for edit in edits {
        let planned = fleet.plan(edit).unwrap_or_else(|| panic!("{}", fleet.transcript)).outline();
        assert!(planned.contains(REFUSAL), "{}{planned}", edit.text());
    }
}

fn with_layer(draft: &Draft, layer: &Value) -> Draft {
    let mut new = draft.clone();
    script::edit(&mut new, layer);
    new
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_no_edit_moves_a_server_out_of_its_data_directory() {
    let plain = Draft::new(Servers::get(Engine::Redis, "7.4"), Shape::Replicated, Login::Users);

    // With a TLS port, they stay the same servers under a new `port`.
    let old = with_layer(&with_tls(plain.clone()), &json!({ "tls": { "port": 9500 } }));
    let mut renamed = old.clone();
    renamed.root["redis"]["renamed"] = remove(&mut renamed.root["redis"], "cache").unwrap();
    let layers = [
        json!({ "data-dir": "/srv/other" }),
        json!({ "nodes": { "h2": { "data-dir": "/srv/other" } } }),
        json!({ "server": "valkey 9" }),
        json!({ "port": 6400 }),
    ];
    let mut edits = layers.map(|layer| with_layer(&old, &layer)).to_vec();
    edits.push(renamed);
    assert_keeps_data_dirs(&old, &edits);

    // A second server on a host renames the first, and gives each a subdirectory.
    let old = with_layer(&plain, &json!({ "data-dir": "/srv/cache" }));
    let layers = [json!({ "unset": ["data-dir"] }), json!({ "replicas": ["h2", "h2"] })];
    assert_keeps_data_dirs(&old, &layers.map(|layer| with_layer(&old, &layer)));
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_diff_and_plan_on_all_pairs() {
    let [oldest, middle, ..] = servers();
    let drafts = [
        Draft::new(oldest, Shape::Sentinel, Login::Users),
        Draft::new(oldest, Shape::Cluster, Login::Users),
        Draft::new(middle, Shape::Replicated, Login::Users),
        Draft::new(middle, Shape::Shards, Login::Users),
        Draft::new(middle, Shape::Standalone, Login::Users),
        Draft::new(newest(Engine::Memcached), Shape::Memcached, Login::Open),
        with_tls(Draft::new(oldest, Shape::Sentinel, Login::Users)),
        with_tls(Draft::new(oldest, Shape::Cluster, Login::Users)),
        with_tls(Draft::new(oldest, Shape::Replicated, Login::Users)),
        with_tls(Draft::new(oldest, Shape::Standalone, Login::Users)),
        Draft::new(oldest, Shape::Sentinel, Login::OnePassword),
        Draft::new(oldest, Shape::Sentinel, Login::Open),
        Draft::new(middle, Shape::Shards, Login::OnePassword),
    ];
    assert_agreement(&drafts, 1);
}
