//! Adds the settings and users in which the servers differ from the skeleton spec.
//!
//! The *skeleton* is the spec with only hosts and topology. A *record* is the table of one deployment or sentinel set, at the
//! path `[section, name]`, such as `["redis", "sessions"]`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::Span;
use cachewright_model::peers::Network;
use cachewright_model::spec::raw::{RawEntry, RawNode, RawTable, RawValue};
use cachewright_model::{Derivation, SettingKey, UnknownScope};
use cachewright_scan::ConfigKind;
use cachewright_scan::existing::LineKey;
use cachewright_servers::names::{
    ACLFILE, APPENDONLY, CLUSTER_ENABLED, CLUSTER_NODE_TIMEOUT, CLUSTER_PING_INTERVAL, DBFILENAME, DIR,
    INCLUDE, MASTERAUTH, MASTERUSER, MAXMEMORY, MAXMEMORY_POLICY, MIN_REPLICAS_MAX_LAG,
    MIN_REPLICAS_TO_WRITE, PRIMARYAUTH, PRIMARYUSER, RDB_DEL_SYNC_FILES, REPLICAOF, REQUIREPASS, SAVE,
};

use super::rendered::Rendered;
use crate::to_spec::{
    ImportedInstance, SpecDraft, lines_value, same_value, set_path, set_path_with_span, user_record,
};

const REPLICA_PASSWORD: [&str; 2] = [MASTERAUTH, PRIMARYAUTH];
const REPLICA_USER: [&str; 2] = [MASTERUSER, PRIMARYUSER];

/// The name of a node, and its settings.
type NodeSettings = (String, RawTable);

/// The nodes of one deployment or sentinel set.
#[derive(Default)]
struct RecordNodes {
    has_replicas: bool,
    nodes: Vec<NodeSettings>,
    /// The names of the nodes that start as primaries.
    primaries: BTreeSet<String>,
    /// The indexes of the primaries and of the replicas that declare users.
    primaries_with_users: Vec<usize>,
    replicas_with_users: Vec<usize>,
}

/// Collects the differing settings of each node by record. Then writes each record's users, replication password and
/// settings into the draft.
///
/// `skeleton` has the node of each instance in the compiled skeleton, by the index of the instance.
pub(super) fn add_settings(
    draft: &mut SpecDraft,
    instances: &[ImportedInstance<'_>],
    skeleton: &BTreeMap<usize, Rendered<'_>>,
) {
    let mut records: BTreeMap<[&str; 2], RecordNodes> = BTreeMap::new();
    for ((section, name, id), index) in &draft.nodes {
        let Some(node) = skeleton.get(index) else { continue };
        let record = records.entry([section, name]).or_default();
        record.nodes.push((id.clone(), differing_settings(&instances[*index], node)));
        if node.node.deployment.is_server() {
            record.has_replicas = node.node.deployment.has_replicas();
            if node.is_primary() {
                record.primaries.insert(id.clone());
            }
            let has_users = instances[*index].users().next().is_some();
            if has_users && node.is_primary() {
                record.primaries_with_users.push(*index);
            } else if has_users {
                record.replicas_with_users.push(*index);
            }
        }
    }

    for ([section, name], record) in records {
        let RecordNodes { has_replicas, mut nodes, primaries, primaries_with_users, replicas_with_users } =
            record;
        // A deployment has the same users on all nodes, so a user that only replicas have would gain access to the
        // primary. Such users are only imported if no primary has users.
        let with_users =
            if primaries_with_users.is_empty() { replicas_with_users } else { primaries_with_users };
        let has_users = !with_users.is_empty();
        for user in with_users.into_iter().flat_map(|index| instances[index].users()) {
            let path = [section, name, "users", user.name.as_str()];
            set_path_with_span(&mut draft.root, &path, RawValue::Table(user_record(user)), user.name.span);
        }
        if has_replicas {
            share_replica_login(&mut nodes, &primaries, has_users);
            if let Some(password) = take_replication_password(&mut nodes) {
                set_path(&mut draft.root, &[section, name, "replication", "password"], password);
            }
        }
        write_settings(&mut draft.root, [section, name], &nodes);
    }
}

/// The settings in which a server differs from its node in the skeleton, under their keys in a spec.
fn differing_settings(instance: &ImportedInstance<'_>, node: &Rendered<'_>) -> RawTable {
    let server = instance.server;
    let is_plain = instance.platform.has_plain_files();
    let mut settings = RawTable::default();
    // The settings for a monitored primary are in the table of its deployment.
    for (key, _) in instance.config.entries().filter(|(key, _)| key.primary().is_none()) {
        let line = LineKey::Setting(key.clone());
        // Options of memcached change each other's defaults, so one that repeats a default is kept.
        let may_be_left_out = server.kind != ConfigKind::Memcached || node.has(&line);
        if may_be_left_out && instance.agrees_with(&node.config, &line) {
            continue;
        }
        let Some(RawNode { mut value, span }) = instance.spec_value(&key) else { continue };
        match key.name() {
            // The topology replaces this setting.
            REPLICAOF => continue,
            // The content of a file that we could read is in the spec, so `aclfile` and `include` are not copied.
            ACLFILE if instance.config.users.incomplete_reason().is_none() => {
                if !is_plain && let Some(path) = acl_file_to_keep(instance) {
                    settings.set(ACLFILE, overriding(RawValue::Text(path), span), span);
                }
                continue;
            }
            INCLUDE if server.unknowns.iter().all(|unknown| unknown.scope != UnknownScope::AnySetting) => {
                continue;
            }
            DIR => {
                // A sentinel has no data, and its usual `dir /tmp` is no place for its working file.
                // Containers on the host's network become neighbors on one host, but each had a file system of its own.
                if server.kind != ConfigKind::Sentinel
                    && instance.endpoint.network != Network::DockerHost
                    && (instance.data_dir().is_some() || (is_plain && !instance.has_default_dir()))
                {
                    settings.set("data-dir", value, span);
                }
                continue;
            }
            _ => {}
        }
        // A spec can only change a derived setting with `{ override = … }`. Some are only defaults, and
        // need no override.
        let is_derived = node.derivation(&key).is_some_and(|from| !from.is_replaceable());
        // The topology decides `cluster-enabled`, even where the skeleton has no line for it.
        if is_derived || key.name() == CLUSTER_ENABLED {
            value = overriding(value, span);
        }
        settings.set(key.name_in(&node.config.target), value, span);
    }
    // A spec gives new names to the data files of nodes that may share a directory. This server would then start empty.
    // It also makes a cluster with TLS announce names, which the clients of this one may be unable to resolve.
    for (key, _) in node.config.entries().filter(|(key, _)| instance.config.entry(key).is_none()) {
        if instance.platform.has_hosts() && node.derivation(&key) == Some(Derivation::NodeName) {
            let Some(default) = instance.config.value(key.name()) else { continue };
            settings.set(key.name(), RawValue::Text(default.to_string()), Span::default());
        }
    }
    if node.node.deployment.is_server() {
        state_choices(&mut settings, instance, node);
    }
    settings
}

/// Adds the server's own value of each setting that a spec would otherwise choose, or ask for.
fn state_choices(settings: &mut RawTable, instance: &ImportedInstance<'_>, node: &Rendered<'_>) {
    let config = &instance.config;
    // Either one turns the default persistence off, whatever the eviction policy is.
    let persistence = if config.bool_equals(APPENDONLY, true) { APPENDONLY } else { SAVE };
    let limits = [CLUSTER_NODE_TIMEOUT, CLUSTER_PING_INTERVAL, MIN_REPLICAS_TO_WRITE, MIN_REPLICAS_MAX_LAG];
    let mut choices = vec![persistence, MAXMEMORY];
    // With these, a spec keeps a cache that saves nothing from loading an old snapshot.
    let evicts_any_key =
        config.enum_value(MAXMEMORY_POLICY).is_some_and(|policy| policy.starts_with("allkeys-"));
    if evicts_any_key && config.persists() == Some(false) {
        choices.push(RDB_DEL_SYNC_FILES);
        choices.extend(instance.platform.has_plain_files().then_some(DBFILENAME));
    }
    for name in choices.into_iter().chain(limits) {
        let key = SettingKey::setting(&instance.target, name);
        let has_no_effect = match name {
            CLUSTER_PING_INTERVAL => config.number(name) == Some(0),
            MIN_REPLICAS_MAX_LAG => config.number(MIN_REPLICAS_TO_WRITE) == Some(0),
            _ => false,
        };
        let is_needed = !limits.contains(&name)
            || (node.derivation(&key) == Some(Derivation::Partitions) && !has_no_effect);
        if is_needed
            && settings.get(name).is_none()
            && !instance.is_withheld(&key)
            && let Some(value) = config.value(name)
        {
            settings.set(
                name,
                lines_value(&instance.target, &key, std::slice::from_ref(value)),
                Span::default(),
            );
        }
    }
    // A spec for another machine must name the directory, even if it is the one in which the server is started.
    let is_remote = !node.host().is_loopback();
    if instance.platform.has_plain_files() && is_remote && instance.has_default_dir() {
        settings.set(DIR, RawValue::Text("./".to_owned()), Span::default());
    }
}

/// `{ override = value }`.
fn overriding(value: RawValue, span: Span) -> RawValue {
    let mut table = RawTable::default();
    table.set("override", value, span);
    RawValue::Table(table)
}

/// The path of an ACL file that can stay where it is. `start.sh` writes that file as the server's user, so it must be
/// in the data directory: elsewhere, it may be read-only, or shared with other servers.
fn acl_file_to_keep(instance: &ImportedInstance<'_>) -> Option<String> {
    let server = instance.server;
    if server.kind != ConfigKind::Server || server.is_named_container() || instance.users().next().is_none() {
        return None;
    }
    let path: PathBuf = instance.config.acl_path()?.components().collect();
    let is_in_data_dir = path.parent() == Some(Path::new(&instance.data_dir()?));
    if !is_in_data_dir {
        return None;
    }
    path.to_str().map(str::to_owned)
}

/// Writes shared settings to the deployment, and the others to their nodes.
fn write_settings(root: &mut RawTable, record: [&str; 2], nodes: &[NodeSettings]) {
    // Another server or a backup job may use an existing directory, and no file shows that. So assume that it is shared.
    if nodes.iter().all(|(_, settings)| settings.get("data-dir").is_some()) {
        set_path(root, &[record[0], record[1], "data-dir-shared"], RawValue::Bool(true));
    }
    let mut shared = shared_settings(nodes);
    // With one `data-dir` for the whole deployment, nodes that are not named after their host would move into
    // subdirectories of it.
    let hosts = root.get("hosts").map(|node| &node.value);
    let is_host = |id: &String| matches!(hosts, Some(RawValue::Table(hosts)) if hosts.get(id).is_some());
    if !nodes.iter().all(|(id, _)| is_host(id)) {
        shared.entries.remove("data-dir");
    }
    for (key, entry) in &shared.entries {
        write_setting(root, &record, key, entry);
    }
    for (id, settings) in nodes {
        for (key, entry) in &settings.entries {
            if !shared.get(key).is_some_and(|common| same_value(&common.value, &entry.value.value)) {
                write_setting(root, &[record[0], record[1], "nodes", id], key, entry);
            }
        }
    }
}

/// `owner` is the path of a deployment or a node. `data-dir` goes directly into that table, and all else into `config`.
fn write_setting(root: &mut RawTable, owner: &[&str], key: &str, entry: &RawEntry) {
    let mut path = owner.to_vec();
    if key != "data-dir" {
        path.push("config");
    }
    path.push(key);
    set_path_with_span(root, &path, entry.value.value.clone(), entry.value.span);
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

/// Copies `masterauth` and `masteruser` from the replicas to the primary.
///
/// `apply` and `failover` make the primary a replica, so it needs the replicas' login too. Nothing is copied from
/// replicas that disagree, or that send a password which no server asks for: that would spread their mistake.
fn share_replica_login(nodes: &mut [NodeSettings], primaries: &BTreeSet<String>, has_users: bool) {
    let mut logins =
        nodes.iter().filter(|(id, _)| !primaries.contains(id)).map(|(_, settings)| replica_login(settings));
    let Some(shared) = logins.next() else { return };
    let needs_login = has_users || nodes.iter().all(|(_, settings)| settings.get(REQUIREPASS).is_some());
    if !needs_login || !logins.all(|other| same_value(&other, &shared)) {
        return;
    }
    let RawValue::Table(shared) = shared else { return };
    for (_, settings) in nodes {
        if REPLICA_PASSWORD.iter().all(|name| settings.get(name).is_none()) {
            settings.entries.extend(shared.entries.clone());
        }
    }
}

/// A table with only the settings with which a replica logs in to its primary.
fn replica_login(settings: &RawTable) -> RawValue {
    let mut login = settings.clone();
    login.entries.retain(|name, _| REPLICA_PASSWORD.iter().chain(&REPLICA_USER).any(|known| known == name));
    RawValue::Table(login)
}

/// Removes `requirepass` and `masterauth` if they are equal on all nodes, and returns the password. The spec derives both
/// from `replication.password`.
fn take_replication_password(nodes: &mut [NodeSettings]) -> Option<RawValue> {
    let password = nodes.first()?.1.get(REQUIREPASS)?.value.clone();
    // With a `masteruser`, the replicas log in as another user, so that password is not the one of `requirepass`.
    let is_shared = nodes.iter().all(|(_, settings)| {
        let is_same = |name: &str| settings.get(name).is_some_and(|node| same_value(&node.value, &password));
        is_same(REQUIREPASS)
            && REPLICA_PASSWORD.into_iter().any(is_same)
            && REPLICA_USER.iter().all(|name| settings.get(name).is_none())
    });
    if !is_shared {
        return None;
    }
    for (_, settings) in nodes {
        settings.entries.retain(|key, _| key != REQUIREPASS && !REPLICA_PASSWORD.contains(&key.as_str()));
    }
    Some(password)
}
