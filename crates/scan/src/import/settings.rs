//! Adds the settings and users in which the servers differ from the skeleton spec.

use std::collections::BTreeMap;

use cachewright_model::peers::Network;
use cachewright_model::spec::raw::{RawEntry, RawTable, RawValue};
use cachewright_model::{Derivation, SettingKey, UnknownScope};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Target;

use super::lines::LineKey;
use super::original::Original;
use super::rendered::Rendered;
use crate::{ConfigKind, ImportedInstance, SpecDraft, as_text, same_value, set_path, set_path_with_span};

const REPLICA_PASSWORD: [&str; 2] = ["masterauth", "primaryauth"];
const REPLICA_USER: [&str; 2] = ["masteruser", "primaryuser"];

/// The name of a node, and its settings.
type NodeSettings = (String, RawTable);

/// The nodes of one deployment or sentinel set.
#[derive(Default)]
struct RecordNodes {
    has_replicas: bool,
    nodes: Vec<NodeSettings>,
    /// The indexes of the primaries and of the replicas that declare users.
    primaries_with_users: Vec<usize>,
    replicas_with_users: Vec<usize>,
}

pub(super) fn add_settings(
    draft: &mut SpecDraft,
    instances: &[ImportedInstance<'_>],
    originals: &[Original<'_>],
    skeleton: &BTreeMap<usize, Rendered<'_>>,
) {
    let mut records: BTreeMap<[&str; 2], RecordNodes> = BTreeMap::new();
    for ((section, name, id), index) in &draft.nodes {
        let Some(node) = skeleton.get(index) else { continue };
        let record = records.entry([section, name]).or_default();
        record.nodes.push((id.clone(), differing_settings(&instances[*index], &originals[*index], node)));
        if node.node.deployment.is_server() {
            record.has_replicas = node.node.deployment.has_replicas();
            match (instances[*index].users.entries.is_empty(), node.is_primary()) {
                (true, _) => {}
                (false, true) => record.primaries_with_users.push(*index),
                (false, false) => record.replicas_with_users.push(*index),
            }
        }
    }
    for ([section, name], record) in records {
        let RecordNodes { has_replicas, mut nodes, primaries_with_users, replicas_with_users } = record;
        // A deployment has the same users on all nodes, so a user of a replica would be able to write.
        let with_users =
            if primaries_with_users.is_empty() { replicas_with_users } else { primaries_with_users };
        for (user, entry) in with_users.into_iter().flat_map(|index| &instances[index].users.entries) {
            let record = with_joined_rules(entry.value.value.clone());
            set_path_with_span(&mut draft.root, &[section, name, "users", user], record, entry.key_span);
        }
        if has_replicas {
            share_replica_login(&mut nodes);
            if let Some(password) = take_replication_password(&mut nodes) {
                set_path(&mut draft.root, &[section, name, "replication", "password"], password);
            }
        }
        write_settings(&mut draft.root, [section, name], &nodes);
    }
}

fn differing_settings(
    instance: &ImportedInstance<'_>,
    original: &Original<'_>,
    node: &Rendered<'_>,
) -> RawTable {
    let (server, mut settings) = (instance.server, RawTable::default());
    for (written, entry) in &instance.config.entries {
        let mut key = SettingKey::setting(&instance.target, written);
        if server.kind == ConfigKind::Sentinel && original.config.entry(&key).is_none() {
            key = SettingKey::sentinel(&instance.target, written, None);
        }
        let line = LineKey::Setting(key.clone());
        // Options of memcached change each other's defaults, so one that repeats a default is kept.
        let may_be_left_out = server.kind != ConfigKind::Memcached || node.has(&line);
        if !original.has(&line) || may_be_left_out && original.agrees_with(&node.config, &line) {
            continue;
        }
        let (mut value, span) = (entry.value.value.clone(), entry.value.span);
        match key.name() {
            "replicaof" => continue,
            // References to files stay only if we could not read them.
            "aclfile" if server.acl_file.is_some() => continue,
            "include" if server.unknowns.iter().all(|unknown| unknown.scope != UnknownScope::AnySetting) => {
                continue;
            }
            "dir" => {
                // A sentinel has no data, and its usual `dir /tmp` is no place for its working file.
                // Containers on the host's network become neighbors on one host, but each had a file system of its own.
                if server.kind != ConfigKind::Sentinel
                    && instance.endpoint.network != Network::DockerHost
                    && as_text(&value).is_some_and(|dir| dir.starts_with('/'))
                {
                    settings.set("data-dir", value, span);
                }
                continue;
            }
            _ => {}
        }
        // memcached reads `256M` as 256, and a spec has to say so.
        if server.kind == ConfigKind::Memcached
            && let RawValue::Text(_) = value
            && let Some(number) = original.value(written).and_then(|read| read.to_string().parse().ok())
        {
            value = RawValue::Integer(number);
        }
        // A spec can only change a derived setting with `{ override = … }`. A platform only has defaults.
        let is_derived = node.derivation(&key).is_some_and(|from| from != Derivation::Platform);
        if is_derived || key.name() == "cluster-enabled" {
            let mut table = RawTable::default();
            table.set("override", value, span);
            value = RawValue::Table(table);
        }
        let name = if server.kind == ConfigKind::Memcached {
            written
        } else {
            current_name(node.config.target, written)
        };
        settings.set(name, value, span);
    }
    settings
}

fn current_name(target: Target, name: &str) -> &str {
    let facts = catalog::directive(target, name).and_then(|directive| directive.at(target.versions.last));
    facts.map_or(name, |facts| facts.name)
}

/// Writes shared settings to the deployment, and the others to their nodes.
fn write_settings(root: &mut RawTable, record: [&str; 2], nodes: &[NodeSettings]) {
    let mut shared = shared_settings(nodes);
    // With a shared `data-dir`, nodes that are not named after their host would move into subdirectories of it.
    let hosts = root.get("hosts").map(|node| &node.value);
    let is_host = |id: &String| matches!(hosts, Some(RawValue::Table(hosts)) if hosts.get(id).is_some());
    if !nodes.iter().all(|(id, _)| is_host(id)) {
        shared.entries.remove("data-dir");
    }
    let mut write = |node: &[&str], key: &str, entry: &RawEntry| {
        let table: &[&str] = if key == "data-dir" { &[] } else { &["config"] };
        set_path_with_span(
            root,
            &[&record[..], node, table, &[key]].concat(),
            entry.value.value.clone(),
            entry.value.span,
        );
    };
    for (key, entry) in &shared.entries {
        write(&[], key, entry);
    }
    for (id, settings) in nodes {
        for (key, entry) in &settings.entries {
            if !shared.get(key).is_some_and(|common| same_value(&common.value, &entry.value.value)) {
                write(&["nodes", id], key, entry);
            }
        }
    }
}

/// The settings that every node has, with the value that most of them have.
fn shared_settings(nodes: &[NodeSettings]) -> RawTable {
    let mut shared = RawTable::default();
    for key in nodes.iter().take(1).flat_map(|(_, first)| first.entries.keys()) {
        let values: Option<Vec<_>> = nodes.iter().map(|(_, settings)| settings.get(key)).collect();
        let Some(values) = values else { continue };
        let count = |value: &RawValue| values.iter().filter(|other| same_value(value, &other.value)).count();
        if let Some(common) = values.iter().find(|node| count(&node.value) * 2 > nodes.len()) {
            shared.set(key, common.value.clone(), common.span);
        }
    }
    shared
}

/// In a spec, any node can become a replica, so the primary needs the replicas' login too.
fn share_replica_login(nodes: &mut [NodeSettings]) {
    let has_login = |settings: &RawTable| REPLICA_PASSWORD.iter().any(|name| settings.get(name).is_some());
    let Some((_, mut login)) = nodes.iter().find(|(_, settings)| has_login(settings)).cloned() else {
        return;
    };
    login.entries.retain(|name, _| REPLICA_PASSWORD.iter().chain(&REPLICA_USER).any(|known| known == name));
    for (_, settings) in nodes.iter_mut().filter(|(_, settings)| !has_login(settings)) {
        settings.entries.extend(login.entries.clone());
    }
}

/// Removes `requirepass` and `masterauth` if they are equal on all nodes, and returns the password.
fn take_replication_password(nodes: &mut [NodeSettings]) -> Option<RawValue> {
    let password = nodes.first()?.1.get("requirepass")?.value.clone();
    let is_shared = nodes.iter().all(|(_, settings)| {
        let is_same = |name: &str| settings.get(name).is_some_and(|node| same_value(&node.value, &password));
        is_same("requirepass")
            && REPLICA_PASSWORD.into_iter().any(is_same)
            && REPLICA_USER.iter().all(|name| settings.get(name).is_none())
    });
    if !is_shared {
        return None;
    }
    for (_, settings) in nodes {
        settings.entries.retain(|key, _| key != "requirepass" && !REPLICA_PASSWORD.contains(&key.as_str()));
    }
    Some(password)
}

/// Joins a user's rules into one string, without those that `enabled` and `passwords` already reflect.
fn with_joined_rules(mut user: RawValue) -> RawValue {
    if let RawValue::Table(record) = &mut user
        && let Some(rules) = record.entries.get_mut("rules")
        && let RawValue::List(items) = &rules.value.value
    {
        let words = items.iter().filter_map(|item| as_text(&item.value));
        let words: Vec<String> = words.filter(|word| !word.starts_with(['<', '!'])).collect();
        rules.value.value =
            RawValue::Text(words.rsplit(|word| word == "reset").next().unwrap_or_default().join(" "));
    }
    user
}
