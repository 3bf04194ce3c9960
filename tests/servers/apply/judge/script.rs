//! Reads `regressions.toml`, which has walks with fixed edits. In each of them, `apply` once broke a law.
//!
//! A walk applies one edit of the spec after another to real servers. A *layer* is a partial table that is merged into
//! the spec, and a *law* is a promise of `apply`: see the parent module.

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use serde::Deserialize;
use serde_json::Value;

use super::clients::Fill;
use super::draft::{Draft, Login, Shape, remove};
use super::walk::{Edits, Finale, Walk};

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Script {
    /// Such as `redis 7.4`.
    server: String,
    shape: Shape,
    pub(super) login: Login,
    #[serde(default)]
    pub(super) fill: Fill,
    /// Each is a layer for [`edit`], the word `failover`, or the word `back` for the spec before the last layer.
    pub(super) edits: Vec<Value>,
}

#[derive(Deserialize)]
struct File {
    walk: Vec<Script>,
}

pub(super) fn regressions() -> Vec<Walk> {
    let text = std::fs::read_to_string(repo_path("tests/servers/apply/judge/regressions.toml")).unwrap();
    let mut walks = Vec::new();
    for script in toml::from_str::<File>(&text).unwrap().walk {
        // A machine may lack memcached.
        let Some(server) = find_server(&script.server) else { continue };
        walks.push(Walk {
            server,
            shape: script.shape,
            edits: Edits::Given(script),
            finale: Finale::Nothing,
            uses_ssh: false,
        });
    }
    walks
}

fn find_server(text: &str) -> Option<&'static Server> {
    let (name, version) = text.split_once(' ').unwrap();
    let mut engines = [Engine::Redis, Engine::Valkey, Engine::Memcached].into_iter();
    Servers::find(engines.find(|engine| engine.name() == name).unwrap(), version)
}

/// Merges a table into the deployment. These keys have a meaning of their own:
///
/// - `unset` removes keys, as in a layer.
/// - `server` changes the engine and the version.
/// - `sentinel-set` renames the set of sentinels.
/// - `sentinels` is merged into that set, or removes it if it is `false`.
pub(super) fn edit(draft: &mut Draft, layer: &Value) {
    let mut layer = layer.clone();
    if let Some(server) = remove(&mut layer, "server") {
        draft.set_server(find_server(server.as_str().unwrap()).unwrap());
    }
    if let Some(name) = remove(&mut layer, "sentinel-set") {
        draft.rename_sentinel_set(name.as_str().unwrap());
    }
    match remove(&mut layer, "sentinels") {
        Some(Value::Bool(false)) => draft.remove_sentinels(),
        Some(sentinels) => merge(draft.sentinels_mut().unwrap(), &sentinels),
        None => {}
    }
    // Pinned nodes would keep their ports.
    if layer.get("port").is_some() {
        draft.pins.clear();
    }
    merge(draft.cache_mut(), &layer);
}

fn merge(table: &mut Value, layer: &Value) {
    for (key, value) in layer.as_object().unwrap() {
        if key == "unset" {
            for name in value.as_array().unwrap() {
                remove(table, name.as_str().unwrap());
            }
        } else if value.is_object() {
            merge(&mut table[key], value);
        } else {
            table[key] = value.clone();
        }
    }
}
