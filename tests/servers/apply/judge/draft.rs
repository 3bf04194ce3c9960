//! The spec that the judge edits, as an untyped JSON tree, so that an edit can set any key.
//!
//! The judge is a randomized test that applies one edit after another to real servers. A *walk* is one such series of
//! edits. `Draft::new` builds the spec that it starts with.

use std::collections::BTreeMap;

use cachewright_test_servers::servers::{Engine, Server};
use serde::Deserialize;
use serde_json::{Value, json};

use super::certificates::Files;

/// The kind of deployment that a walk starts with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(super) enum Shape {
    Standalone,
    Replicated,
    Sentinel,
    Cluster,
    /// Four shards without replicas.
    Shards,
    Memcached,
}

/// How clients and servers log in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(super) enum Login {
    /// ACL users: `admin` and `app`, and one each for replicas and sentinels.
    Users,
    /// `requirepass`, which all share.
    OnePassword,
    /// No password.
    Open,
}

impl Login {
    /// The table with which replicas or sentinels log in to a server, if they need one.
    fn peer_credentials(self, user: &str) -> Option<Value> {
        match self {
            Login::Users => Some(json!({ "user": user, "password": secret(&user.to_uppercase()) })),
            Login::OnePassword => Some(json!({ "password": secret("PASSWORD") })),
            Login::Open => None,
        }
    }
}

/// Much less would cause failovers on a busy machine. Much more would make a cluster wait long between switchovers.
const FAILURE_TIMEOUT_MS: u32 = 5000;
/// The spec has all hosts from the start, so that `apply` can find a server that an edit has removed.
pub(super) const HOSTS: [&str; 5] = ["h1", "h2", "h3", "h4", "h5"];

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Draft {
    pub(super) server: &'static Server,
    /// The whole spec. It has one deployment, `cache`, and perhaps one set of sentinels.
    pub(super) root: Value,
    /// The text of `pins.toml`. Only a cluster has one.
    pub(super) pins: String,
    /// Only used with TLS.
    pub(super) certificates: Files,
}

pub(super) fn secret(name: &str) -> Value {
    json!({ "env": name })
}

/// Removes a key, if `table` is a table and has it.
pub(super) fn remove(table: &mut Value, key: &str) -> Option<Value> {
    table.as_object_mut()?.shift_remove(key)
}

impl Draft {
    pub(super) fn new(server: &'static Server, shape: Shape, login: Login) -> Self {
        let mut root = json!({ "format": 1, "name": "site" });
        for (number, host) in (1..).zip(HOSTS) {
            root["hosts"][host] = json!({ "address": format!("10.0.0.{number}") });
        }

        let mut cache = match shape {
            Shape::Standalone => json!({ "topology": "standalone", "hosts": ["h1"] }),
            Shape::Replicated | Shape::Sentinel => {
                json!({ "topology": "replicated", "initial-primary": "h1", "replicas": ["h2"] })
            }
            Shape::Cluster => {
                json!({ "topology": "cluster", "hosts": HOSTS[..3], "shards": 3, "replicas": 1 })
            }
            Shape::Shards => {
                json!({ "topology": "cluster", "hosts": HOSTS[..4], "shards": 4, "replicas": 0 })
            }
            Shape::Memcached => {
                json!({ "hosts": ["h1", "h2"], "config": { "memory-limit": 32 }, "lints": { "open-memcached": "allow" } })
            }
        };
        cache["version"] = json!(server.version.to_string());
        root[server.engine.name()]["cache"] = cache;
        let mut draft = Draft { server, root, pins: String::new(), certificates: Files::default() };
        if shape == Shape::Memcached {
            return draft;
        }

        let is_cluster = draft.is_cluster();
        let cache = draft.cache_mut();
        cache["config"] = json!({
            "maxmemory": "32mb",
            "maxmemory-policy": "volatile-lru",
            "appendonly": false,
            "save": ["3600 1"],
            "repl-diskless-sync-delay": 0,
        });
        if is_cluster {
            cache["port"] = json!(7000);
            cache["lints"] = json!({ "open-cluster-bus": "allow" });
            cache["config"]["cluster-node-timeout"] = json!(FAILURE_TIMEOUT_MS);
            // Valkey only migrates slots atomically if it has one database, so `Shape::Cluster` keeps the default.
            if server.engine == Engine::Valkey && shape == Shape::Shards {
                cache["config"]["cluster-databases"] = json!(4);
            }
        }
        if shape == Shape::Sentinel {
            draft.add_sentinels();
        }
        draft.set_login(login);
        draft
    }

    /// The table of the deployment, such as `[redis.cache]`.
    pub(super) fn cache(&self) -> &Value {
        &self.root[self.server.engine.name()]["cache"]
    }

    pub(super) fn cache_mut(&mut self) -> &mut Value {
        &mut self.root[self.server.engine.name()]["cache"]
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.cache()["topology"] == "cluster"
    }

    pub(super) fn is_memcached(&self) -> bool {
        self.server.engine == Engine::Memcached
    }

    pub(super) fn has_tls(&self) -> bool {
        self.cache().get("tls").is_some()
            || self.sentinels().is_some_and(|sentinels| sentinels.get("tls").is_some())
    }

    /// The name of the set of sentinels.
    pub(super) fn sentinel_set(&self) -> Option<&str> {
        self.cache()["sentinel"]["set"].as_str()
    }

    pub(super) fn sentinels(&self) -> Option<&Value> {
        self.root["sentinels"].get(self.sentinel_set()?)
    }

    pub(super) fn sentinels_mut(&mut self) -> Option<&mut Value> {
        let set = self.sentinel_set()?.to_owned();
        self.root.get_mut("sentinels")?.get_mut(set)
    }

    pub(super) fn master_name(&self) -> &str {
        self.cache()["sentinel"]["master-name"].as_str().unwrap_or("cache")
    }

    pub(super) fn add_sentinels(&mut self) {
        self.root["sentinels"] =
            json!({ "main": { "version": self.cache()["version"], "hosts": HOSTS[..3] } });
        let cache = self.cache_mut();
        cache["topology"] = json!("sentinel");
        cache["sentinel"] = json!({
            "set": "main",
            "quorum": 2,
            "down-after-milliseconds": FAILURE_TIMEOUT_MS,
            "failover-timeout": 2 * FAILURE_TIMEOUT_MS,
        });
    }

    pub(super) fn remove_sentinels(&mut self) {
        let cache = self.cache_mut();
        cache["topology"] = json!("replicated");
        remove(cache, "sentinel");
        remove(&mut self.root, "sentinels");
    }

    pub(super) fn rename_sentinel_set(&mut self, name: &str) {
        self.root["sentinels"] = json!({ name: self.sentinels().unwrap() });
        self.cache_mut()["sentinel"]["set"] = json!(name);
    }

    /// Changes the engine and the version, also of the sentinels.
    pub(super) fn set_server(&mut self, new: &'static Server) {
        let old_engine = self.server.engine.name();
        self.root[new.engine.name()] = remove(&mut self.root, old_engine).unwrap();
        self.pins = self.pins.replace(&format!("[{old_engine}."), &format!("[{}.", new.engine.name()));
        self.server = new;
        self.cache_mut()["version"] = json!(new.version.to_string());
        if let Some(sentinels) = self.sentinels_mut() {
            sentinels["version"] = json!(new.version.to_string());
        }
    }

    pub(super) fn login(&self) -> Login {
        match self.cache() {
            cache if cache.get("users").is_some() => Login::Users,
            cache if cache["config"].get("requirepass").is_some() => Login::OnePassword,
            _ => Login::Open,
        }
    }

    /// Replaces all users and passwords of the servers.
    pub(super) fn set_login(&mut self, login: Login) {
        if let Some(sentinels) = self.sentinels_mut() {
            remove(sentinels, "auth");
            if let Some(auth) = login.peer_credentials("sentinel") {
                sentinels["auth"] = auth;
            }
        }
        let cache = self.cache_mut();
        for key in ["users", "replication", "observer"] {
            remove(cache, key);
        }
        for key in ["requirepass", "protected-mode"] {
            remove(&mut cache["config"], key);
        }
        if let Some(replication) = login.peer_credentials("replica")
            && cache["topology"] != "standalone"
        {
            cache["replication"] = replication;
        }
        match login {
            Login::Users => {
                cache["users"] = json!({
                    "admin": { "password": [secret("ADMIN")], "rules": "~* &* +@all" },
                    "app": { "password": [secret("APP")], "rules": "~* &* +@all -@admin" },
                });
            }
            Login::OnePassword => cache["config"]["requirepass"] = secret("PASSWORD"),
            Login::Open => cache["config"]["protected-mode"] = json!(false),
        }
    }

    /// The user `preferred` if the spec has it, and otherwise `default`. Also returns the name of that user's secret.
    pub(super) fn credentials<'d>(&'d self, preferred: &'d str) -> (&'d str, Option<&'d str>) {
        let cache = self.cache();
        let user = if cache["users"].get(preferred).is_some() { preferred } else { "default" };
        let table = &cache["users"][user];
        // Where the secret can be, in order: in a list of references, or as a single one.
        let mut places = vec![&table["password"][0], &table["password"]];
        if user == "default" {
            places.push(&cache["config"]["requirepass"]);
            // Without a user, the password of the replicas is that of the server.
            if cache["replication"].get("user").is_none() {
                places.push(&cache["replication"]["password"]);
            }
        }
        (user, places.into_iter().find_map(|place| place["env"].as_str()))
    }

    /// The name in each reference to a secret, which is written as `{"env":"NAME"}`.
    pub(super) fn secret_names(&self) -> Vec<String> {
        let text = self.root.to_string();
        text.split("{\"env\":\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
            .map(str::to_owned)
            .collect()
    }

    /// The lowest number of databases that any server has.
    pub(super) fn databases(&self) -> u64 {
        let (name, default) = if self.is_cluster() { ("cluster-databases", 1) } else { ("databases", 16) };
        let nodes = self.cache()["nodes"].as_object().into_iter().flat_map(|nodes| nodes.values());
        let common = self.cache()["config"][name].as_u64().unwrap_or(default);
        nodes.filter_map(|node| node["config"][name].as_u64()).fold(common, u64::min)
    }

    /// Each value of the spec by its dotted path, such as `redis.cache.shards`.
    pub(super) fn keys(&self) -> BTreeMap<String, String> {
        let mut keys = BTreeMap::new();
        flatten(&self.root, "", &mut keys);
        keys
    }

    pub(super) fn text(&self) -> String {
        toml::to_string(&self.root).unwrap()
    }
}

/// Adds each value below `path` to `keys`. `path` starts with a dot, which the keys leave out.
fn flatten(value: &Value, path: &str, keys: &mut BTreeMap<String, String>) {
    match value.as_object() {
        Some(table) => table.iter().for_each(|(key, value)| flatten(value, &format!("{path}.{key}"), keys)),
        None => _ = keys.insert(path[1..].to_owned(), value.to_string()),
    }
}
