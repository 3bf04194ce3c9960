//! Follows the advice of a plan that refuses an edit because it takes two runs.

use serde_json::{Value, json};

use super::draft::{Draft, remove};
use super::fleet::Fleet;

/// The spec to apply next in order to get to `target`. That is `target` itself, unless `plan` asks to put off a part of
/// the edit. `None` if `check` rejects the rest, as when it has a setting of the engine that was put off.
pub(super) fn next_spec(fleet: &mut Fleet, target: &Draft) -> Option<Draft> {
    let Some(advice) = fleet.plan(target).and_then(|plan| plan.advice_for_two_runs()) else {
        return Some(target.clone());
    };
    let (keys, caveats) = advice.split_once(". ").unwrap();
    let previous = fleet.draft.clone();
    let mut rest = target.clone();
    if caveats.contains("must stay standalone") {
        keep_standalone(&mut rest, &previous);
    }
    match keys {
        "`tls` settings" => keep_tls(&mut rest, &previous),
        "engine and version" => rest.set_server(previous.server),
        "list of servers (their number, hosts and ports)" => keep_servers(&mut rest, &previous),
        _ => panic!("unknown advice: {keys}"),
    }
    fleet.check(&mut rest)?;
    assert!(
        rest != *target && rest != previous,
        "keeping the {keys} does not split the edit\n{}",
        fleet.transcript
    );
    next_spec(fleet, &rest)
}

fn copy_key(from: &Value, to: &mut Value, key: &str) {
    match from.get(key) {
        Some(value) => to[key] = value.clone(),
        None => drop(remove(to, key)),
    }
}

/// Restores a key of the deployment, and of each of its nodes.
fn keep_key(draft: &mut Draft, previous: &Draft, key: &str) {
    copy_key(previous.cache(), draft.cache_mut(), key);
    let tables = [previous.cache(), draft.cache()].into_iter().filter_map(|cache| cache["nodes"].as_object());
    let with_key = tables.flatten().filter(|(_, node)| node.get(key).is_some());
    for name in with_key.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
        copy_key(&previous.cache()["nodes"][&name], &mut draft.cache_mut()["nodes"][&name], key);
    }
}

fn keep_standalone(draft: &mut Draft, previous: &Draft) {
    if draft.sentinels().is_some() {
        draft.remove_sentinels();
    }
    for key in ["topology", "hosts", "initial-primary", "replicas", "replication"] {
        copy_key(previous.cache(), draft.cache_mut(), key);
    }
}

fn keep_tls(draft: &mut Draft, previous: &Draft) {
    draft.certificates = previous.certificates;
    copy_key(previous.cache(), draft.cache_mut(), "tls");
    if let Some(sentinels) = draft.sentinels_mut() {
        copy_key(previous.sentinels().unwrap_or(previous.cache()), sentinels, "tls");
    }
}

fn keep_servers(draft: &mut Draft, previous: &Draft) {
    let server = draft.server;
    // The pins name the engine.
    let mut previous = previous.clone();
    previous.set_server(server);
    draft.pins.clone_from(&previous.pins);
    draft.root["hosts"] = previous.root["hosts"].clone();
    for key in ["hosts", "initial-primary", "replicas", "shards", "port"] {
        keep_key(draft, &previous, key);
    }
    // A standalone server becomes the primary.
    if !draft.is_cluster()
        && let Some(Value::Array(hosts)) = remove(draft.cache_mut(), "hosts")
    {
        draft.cache_mut()["initial-primary"] = hosts[0].clone();
        draft.cache_mut()["replicas"] = json!(hosts[1..]);
    }
}
