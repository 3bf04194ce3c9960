//! Edits in which several keys change together, and which random values for single keys would hardly ever make.
//!
//! A `Draft` is the spec as a JSON tree, and `draft.cache()` its only deployment. Each function in `EDITS` changes
//! what it is named after, or returns `None` if the spec has no such thing. Another edit is then drawn.

use cachewright_test_servers::random::Random;
use cachewright_test_servers::servers::Engine;
use serde_json::{Value, json};

use super::draft::{Draft, HOSTS, Login, remove, secret};
use super::servers;

/// `None` if the edit does not fit the spec.
type Edit = fn(&mut Draft, &mut Random) -> Option<()>;

/// Each edit with its weight: how often it is drawn, relative to the others.
const EDITS: [(Edit, usize); 13] = [
    (shards, 10),
    (hosts, 4),
    (replace_host, 6),
    (replicas, 2),
    (port, 1),
    (topology, 1),
    (login, 2),
    (password, 2),
    (user, 1),
    (sentinels, 4),
    (version, 1),
    (tls, 3),
    (certificates, 16),
];

pub(super) fn edit(draft: &mut Draft, random: &mut Random) {
    let edits: Vec<Edit> = EDITS.iter().flat_map(|(edit, weight)| vec![*edit; *weight]).collect();
    while random.pick(&edits)(draft, random).is_none() {}
}

/// Adds, replaces or removes one host of a list, or reorders the list.
fn edit_list(hosts: &mut Vec<Value>, random: &mut Random) -> Option<()> {
    let new = json!(random.pick(&HOSTS));
    let index = random.below(hosts.len().max(1));
    match random.below(4) {
        0 if !hosts.contains(&new) => hosts.push(new),
        1 if !hosts.contains(&new) => *hosts.get_mut(index)? = new,
        2 if hosts.len() > 1 => _ = hosts.remove(index),
        3 if hosts.len() > 1 => hosts.rotate_left(1),
        _ => return None,
    }
    Some(())
}

/// Edits the list of hosts. With an `initial-primary`, that list is the primary followed by its replicas.
fn hosts(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let cache = draft.cache_mut();
    let Some(primary) = cache.get("initial-primary") else {
        return edit_list(cache.get_mut("hosts")?.as_array_mut()?, random);
    };
    let mut all = vec![primary.clone()];
    all.extend(cache["replicas"].as_array()?.iter().cloned());
    edit_list(&mut all, random)?;
    cache["initial-primary"] = all.remove(0);
    cache["replicas"] = json!(all);
    Some(())
}

/// Replaces a host with an unused one, for the servers and their sentinels together.
fn replace_host(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let tables = json!([draft.cache(), draft.sentinels()]).to_string();
    let quoted = HOSTS.iter().map(|host| json!(host).to_string());
    let (used, unused): (Vec<_>, Vec<_>) = quoted.partition(|host| tables.contains(host));
    if used.is_empty() || unused.is_empty() {
        return None;
    }
    let replaced = tables.replace(random.pick(&used).as_str(), random.pick(&unused).as_str());
    let [cache, sentinels]: [Value; 2] = serde_json::from_str(&replaced).unwrap();
    *draft.cache_mut() = cache;
    if let Some(table) = draft.sentinels_mut() {
        *table = sentinels;
    }
    Some(())
}

/// Switches a cluster between three and four shards.
fn shards(draft: &mut Draft, _: &mut Random) -> Option<()> {
    let shards = draft.cache_mut().get_mut("shards")?;
    *shards = json!(if *shards == 3 { 4 } else { 3 });
    Some(())
}

/// Switches a cluster between no replica and one for each shard. In other topologies, `replicas` is no number.
fn replicas(draft: &mut Draft, _: &mut Random) -> Option<()> {
    let count = draft.cache()["replicas"].as_u64()?;
    draft.cache_mut()["replicas"] = json!(u8::from(count == 0));
    Some(())
}

fn port(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let table = if random.one_in(3) { draft.sentinels_mut()? } else { draft.cache_mut() };
    table["port"] = json!(8000 + 100 * random.below(10));
    // Pinned nodes would keep their ports.
    draft.pins.clear();
    Some(())
}

/// Moves one step along standalone, replicated and Sentinel, in either direction.
fn topology(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let login = draft.login();
    let cache = draft.cache_mut();
    match cache["topology"].as_str()? {
        "standalone" => {
            let primary = cache["hosts"][0].as_str()?.to_owned();
            remove(cache, "hosts");
            cache["topology"] = json!("replicated");
            cache["replicas"] = json!([HOSTS.iter().find(|host| **host != primary)]);
            cache["initial-primary"] = json!(primary);
        }
        "replicated" if random.one_in(3) => {
            cache["hosts"] = json!([remove(cache, "initial-primary")?]);
            cache["topology"] = json!("standalone");
            remove(cache, "replicas");
        }
        "replicated" => draft.add_sentinels(),
        "sentinel" => draft.remove_sentinels(),
        _ => return None,
    }
    // The new topology has other peers, which need their own logins.
    draft.set_login(login);
    Some(())
}

fn login(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let login = *random.pick(&[Login::Users, Login::OnePassword, Login::Open]);
    if draft.is_memcached() || login == draft.login() {
        return None;
    }
    draft.set_login(login);
    Some(())
}

/// Takes the next step of a rotation, or replaces a secret wherever it is used.
fn password(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let new = format!("NEW_{}", random.below(1000));
    if random.one_in(2) {
        let user = random.pick(&["admin", "app"]);
        let passwords = draft.cache_mut().pointer_mut(&format!("/users/{user}/password"))?.as_array_mut()?;
        if passwords.len() > 1 {
            passwords.remove(0);
        } else {
            passwords.push(secret(&new));
        }
        return Some(());
    }

    // Each secret is written as `{"env":"NAME"}`, so the JSON text shows all uses of one.
    let text = draft.root.to_string();
    let names = draft.secret_names();
    let old = names.get(random.below(names.len().max(1)))?;
    draft.root =
        serde_json::from_str(&text.replace(&secret(old).to_string(), &secret(&new).to_string())).unwrap();
    Some(())
}

/// Adds the user `jobs`, or removes it again.
fn user(draft: &mut Draft, _: &mut Random) -> Option<()> {
    let users = draft.cache_mut().get_mut("users")?;
    if remove(users, "jobs").is_none() {
        users["jobs"] = json!({ "password": [secret("JOBS")], "rules": "~job:* +@write -@dangerous" });
    }
    Some(())
}

/// Renames the set of sentinels or their primary, adds or removes their password, or edits their hosts.
fn sentinels(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let other_name = if draft.sentinel_set()? == "main" { "other" } else { "main" };
    match random.below(5) {
        0 => draft.rename_sentinel_set(other_name),
        1 => draft.cache_mut()["sentinel"]["master-name"] = json!(random.pick(&["cache", "renamed"])),
        2 => {
            let sentinels = draft.sentinels_mut()?;
            if sentinels.get_mut("config").and_then(|config| remove(config, "requirepass")).is_none() {
                sentinels["config"]["requirepass"] = secret("OF_SENTINELS");
            }
        }
        _ => edit_list(draft.sentinels_mut()?.get_mut("hosts")?.as_array_mut()?, random)?,
    }
    Some(())
}

/// Upgrades, downgrades, or changes the engine.
fn version(draft: &mut Draft, random: &mut Random) -> Option<()> {
    let new = *random.pick(&servers());
    if new == draft.server || draft.server.engine == Engine::Memcached {
        return None;
    }
    draft.set_server(new);
    Some(())
}

/// Turns TLS on or off, or gives it other ports, for the servers and their sentinels together.
pub(super) fn tls(draft: &mut Draft, random: &mut Random) -> Option<()> {
    if draft.is_memcached() {
        return None;
    }
    let ports = match random.below(if draft.has_tls() { 5 } else { 3 }) {
        0 => Ports::OnlyPortHasTls,
        1 => Ports::PlainAndTls,
        2 => Ports::PlainClosed,
        // Only drawn if TLS is on.
        _ => Ports::NoTls,
    };
    set_tls(draft.cache_mut(), ports, 9500);
    if let Some(sentinels) = draft.sentinels_mut() {
        set_tls(sentinels, ports, 29_500);
    }
    Some(())
}

/// Which ports of a node use TLS.
#[derive(Clone, Copy)]
enum Ports {
    OnlyPortHasTls,
    /// TLS is on a second port.
    PlainAndTls,
    /// TLS is on a second port, and the plain port is closed.
    PlainClosed,
    NoTls,
}

fn set_tls(table: &mut Value, ports: Ports, second_port: u16) {
    let mut tls = json!({ "cert-file": "/tls/cert", "key-file": "/tls/key", "ca-cert-file": "/tls/ca" });
    match ports {
        Ports::OnlyPortHasTls => {}
        Ports::PlainAndTls => tls["port"] = json!(second_port),
        Ports::PlainClosed => {
            tls["port"] = json!(second_port);
            tls["plain-port"] = json!(false);
        }
        Ports::NoTls => {
            remove(table, "tls");
            return;
        }
    }
    table["tls"] = tls;
}

fn certificates(draft: &mut Draft, random: &mut Random) -> Option<()> {
    if !draft.has_tls() {
        return None;
    }
    draft.certificates.edit(random);
    Some(())
}
