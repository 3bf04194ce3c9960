//! Generates a spec from existing servers. Their settings are compared with what a skeleton spec (hosts and topology,
//! but no `config`) would render, and only the differences are written.

mod format;
mod lines;
mod repair;

pub(crate) use lines::LineReport;

use std::collections::{BTreeMap, BTreeSet};

use super::existing::{check_config_files, compile_for_release};
use super::{Compiled, compile_layers};
use crate::diagnostic::{Diagnostic, Diagnostics, Sources, Span};
use crate::import::{
    ConfigKind, ExistingServer, ImportedInstance, ImportedSecrets, LAYOUT_DIRECTIVES, SpecDraft, Stack,
    as_text, build_skeleton, set_path_with_span,
};
use crate::model::{Deployment, ExpectedValue, Model, Node, readable_config};
use crate::servers::catalog::{self, Release, Target, Version};
use crate::spec::raw::{RawEntry, RawTable, RawValue};
use crate::spec::{self, Date, Layers};

/// A spec for existing servers.
#[derive(Debug)]
pub struct ImportedSpec {
    pub text: String,
    pub secrets: ImportedSecrets,
    /// How each input line was handled.
    pub lines: Vec<LineReport>,
    /// What was guessed or lost. The spec begins with the same notes.
    pub notes: Vec<String>,
}

/// Generates the spec. The servers must have distinct source IDs.
///
/// # Errors
/// A version that is not supported.
pub fn import(
    name: &str,
    stack: &Stack,
    release: Option<Release>,
    today: Date,
) -> Result<ImportedSpec, String> {
    let Stack { sources, servers, .. } = stack;
    let mut secrets = ImportedSecrets::default();
    let mut errors = Vec::new();
    let target = |files: &ExistingServer| {
        let checked = match &files.live {
            Some(running) => return Ok(running.target),
            None => check_config_files(sources, files, release, today),
        };
        let hard_errors = checked.diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint());
        errors.extend(hard_errors.filter_map(|diagnostic| Some((diagnostic.rule, diagnostic.span()?))));
        let first_error = || {
            checked.diagnostics.iter().next().map(|diagnostic| diagnostic.title.clone()).unwrap_or_default()
        };
        first_target(&checked)
            .ok_or_else(|| format!("cannot import {}: {}", files.path().display(), first_error()))
    };
    let targets: Vec<Target> = servers.iter().map(target).collect::<Result<_, _>>()?;
    let instances: Vec<ImportedInstance<'_>> = servers
        .iter()
        .zip(&targets)
        .map(|(files, target)| ImportedInstance::read(files, *target, &mut secrets))
        .collect();
    let mut draft = build_skeleton(name, &instances);
    let mut used = BTreeSet::new();
    collect_spans(&draft.root, &mut used);
    if let Some(model) = compile_table(&draft.root, sources, today).model {
        add_settings(&mut draft, &instances, &model, sources, &mut used, today);
    }
    let is_lost_password =
        |span: &Span| sources.line(*span).to_lowercase().contains("pas") && !used.contains(span);
    let removed = repair::make_valid(
        &mut draft,
        sources,
        errors.iter().map(|(_, span)| span).any(is_lost_password),
        today,
    );
    let classifier = lines::LineClassifier {
        sources,
        servers,
        used_spans: used,
        secret_spans: &secrets.spans,
        errors,
        removed_spans: removed,
    };
    let lines: Vec<LineReport> = servers.iter().flat_map(|files| classifier.report(files)).collect();
    let notes = review_notes(&instances, release, &lines);
    draft.comments.insert("format".to_owned(), notes.join("\n"));
    Ok(ImportedSpec { text: format::to_toml(&draft.root, &draft.comments), secrets, lines, notes })
}

/// Warnings to review before the spec is rolled out.
fn review_notes(
    instances: &[ImportedInstance<'_>],
    release: Option<Release>,
    lines: &[LineReport],
) -> Vec<String> {
    let mut notes = Vec::new();
    let all_files = || instances.iter().map(|instance| instance.files);
    if release.is_none() && all_files().any(|files| files.live.is_none() && files.release.is_none()) {
        notes.push("`version` is a guess: correct it, or import again with `--version`".to_owned());
    }
    let has_absolute_dir = |instance: &ImportedInstance<'_>| {
        instance.config.get("dir").and_then(|dir| as_text(&dir.value)).is_some_and(|dir| dir.starts_with('/'))
    };
    if instances
        .iter()
        .any(|instance| instance.files.kind == ConfigKind::Server && !has_absolute_dir(instance))
    {
        notes.push(
            "a server has no absolute `dir`: \
             set `data-dir` to what `CONFIG GET dir` shows, or it starts without its data"
                .to_owned(),
        );
    }
    let mut renames =
        all_files().flat_map(ExistingServer::lines).filter(|(_, line)| line.has_name("rename-command"));
    if renames.any(|(_, line)| line.args.get(1).is_some_and(|name| !name.value.is_empty())) {
        notes.push(
            "the new names in `rename-command` are in the spec: everyone who can read it knows them"
                .to_owned(),
        );
    }
    let lost = lines.iter().filter(|line| line.outcome.is_lost());
    notes.extend(lost.map(|line| format!("{}: `{}` is {}", line.location, line.name, line.outcome)));
    notes
}

fn collect_spans(table: &RawTable, found: &mut BTreeSet<Span>) {
    for entry in table.entries.values() {
        found.insert(entry.value.span);
        match &entry.value.value {
            RawValue::Table(inner) => collect_spans(inner, found),
            RawValue::List(items) => found.extend(items.iter().map(|item| item.span)),
            _ => {}
        }
    }
}

fn first_target(compiled: &Compiled) -> Option<Target> {
    let model = compiled.model.as_ref()?;
    let sentinels = model.sentinels.iter().map(|set| set.target);
    let memcached = model.memcached.iter().map(|deployment| deployment.target);
    sentinels.chain(model.deployments.iter().map(|deployment| deployment.target)).chain(memcached).next()
}

/// Compiles a spec that has no text yet.
fn compile_table(root: &RawTable, sources: &Sources, today: Date) -> Compiled {
    let main = Some(Span::default());
    let layers =
        Layers { sources: sources.clone(), root: root.clone(), main_file_span: main, ..Layers::default() };
    compile_layers(layers, Diagnostics::default(), None, today, |_| ())
}

/// Adds the settings that the skeleton does not derive: shared ones to the deployment, the others to their nodes.
fn add_settings(
    draft: &mut SpecDraft,
    instances: &[ImportedInstance<'_>],
    model: &Model,
    sources: &Sources,
    used: &mut BTreeSet<Span>,
    today: Date,
) {
    // By deployment: the settings of each node.
    let mut by_deployment: BTreeMap<(&str, String), Vec<(String, RawTable)>> = BTreeMap::new();
    for ((engine, name, id), index) in &draft.nodes {
        let instance = &instances[*index];
        let deployment = model
            .deployments
            .iter()
            .find(|deployment| deployment.name.value == *name && deployment.target.engine.name() == *engine);
        let settings = match deployment
            .and_then(|deployment| Some((deployment, deployment.nodes.iter().find(|node| node.id.0 == *id)?)))
        {
            Some((deployment, node)) => differing_settings(sources, instance, deployment, node, today),
            None => non_server_settings(instance),
        };
        collect_spans(&settings, used);
        by_deployment.entry((engine, name.clone())).or_default().push((id.clone(), settings));
    }
    for ((engine, name), mut nodes) in by_deployment {
        if model
            .deployments
            .iter()
            .any(|deployment| deployment.name.value == name && deployment.has_replicas())
        {
            merge_replication_password(&mut nodes);
        }
        let mut shared = shared_settings(&nodes);
        // With a shared `data-dir`, nodes on the same host would move into subdirectories of it.
        let data_dir = |settings: &RawTable| settings.get("data-dir").map(|node| node.value.clone());
        let hosts = draft.root.get("hosts").map(|node| &node.value);
        let is_host = |id: &String| matches!(hosts, Some(RawValue::Table(hosts)) if hosts.get(id).is_some());
        if nodes.iter().any(|(id, settings)| !is_host(id) || data_dir(settings) != data_dir(&shared)) {
            shared.entries.remove("data-dir");
        }
        for (key, value) in &shared.entries {
            let path: &[&str] = match key.as_str() {
                "users" | "data-dir" | "replication" => &[engine, &name, key],
                _ => &[engine, &name, "config", key],
            };
            set_path_with_span(&mut draft.root, path, value.value.value.clone(), value.value.span);
        }
        for (id, settings) in &nodes {
            for (key, entry) in &settings.entries {
                if shared.get(key).is_some_and(|common| same_value(&common.value, &entry.value.value)) {
                    continue;
                }
                if let ("users", RawValue::Table(users)) = (key.as_str(), &entry.value.value) {
                    // A deployment has the same users on all nodes.
                    for (user, entry) in &users.entries {
                        let path = [engine, &name, "users", user.as_str()];
                        set_path_with_span(
                            &mut draft.root,
                            &path,
                            entry.value.value.clone(),
                            entry.value.span,
                        );
                    }
                    let comment = "the servers have different users: these are the users of all of them";
                    draft.comments.insert(format!("{engine}.{name}.users"), comment.to_owned());
                    continue;
                }
                let path: &[&str] = match key.as_str() {
                    "data-dir" => &[engine, &name, "nodes", id, key],
                    _ => &[engine, &name, "nodes", id, "config", key],
                };
                set_path_with_span(&mut draft.root, path, entry.value.value.clone(), entry.value.span);
            }
        }
    }
}

/// Replaces `requirepass` and `masterauth` with `replication.password` if they are equal on all nodes.
fn merge_replication_password(nodes: &mut [(String, RawTable)]) {
    const REPLICA_AUTH: [&str; 2] = ["masterauth", "primaryauth"];
    let password = |settings: &RawTable| settings.get("requirepass").map(|node| node.value.clone());
    let replica_password = |settings: &RawTable| {
        REPLICA_AUTH.iter().find_map(|name| settings.get(name)).map(|node| node.value.clone())
    };
    let Some(RawValue::Table(reference)) = nodes.first().and_then(|(_, settings)| password(settings)) else {
        return;
    };
    let is_same = |value: Option<RawValue>| {
        value.is_some_and(|value| same_value(&value, &RawValue::Table(reference.clone())))
    };
    if nodes.iter().all(|(_, settings)| is_same(password(settings)) && is_same(replica_password(settings))) {
        for (_, settings) in nodes {
            settings.entries.retain(|key, _| key != "requirepass" && !REPLICA_AUTH.contains(&key.as_str()));
            let mut replication = RawTable::default();
            replication.set("password", RawValue::Table(reference.clone()), Span::default());
            settings.set("replication", RawValue::Table(replication), Span::default());
        }
    }
}

/// The settings that every node has, with the value that most of them have.
fn shared_settings(nodes: &[(String, RawTable)]) -> RawTable {
    let mut shared = RawTable::default();
    let Some((_, first)) = nodes.first() else { return shared };
    for key in first.entries.keys() {
        let values: Option<Vec<&RawEntry>> =
            nodes.iter().map(|(_, settings)| settings.entries.get(key).map(AsRef::as_ref)).collect();
        let count = |entry: &RawEntry| {
            let same = |other: &&&RawEntry| same_value(&entry.value.value, &other.value.value);
            values.iter().flatten().filter(same).count()
        };
        let most_common = values.iter().flatten().rev().max_by_key(|entry| count(entry));
        if let Some(most_common) = most_common {
            shared.entries.insert(key.clone(), Box::new((*most_common).clone()));
        }
    }
    shared
}

fn same_value(a: &RawValue, b: &RawValue) -> bool {
    match (a, b) {
        (RawValue::List(a), RawValue::List(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_value(&a.value, &b.value))
        }
        (RawValue::Table(a), RawValue::Table(b)) => {
            a.entries.len() == b.entries.len()
                && a.entries
                    .iter()
                    .zip(&b.entries)
                    .all(|((key, a), (other, b))| key == other && same_value(&a.value.value, &b.value.value))
        }
        (a, b) => a == b,
    }
}

/// Wraps a value in `{ override = … }`, which replaces a derived setting.
fn as_override(value: spec::raw::RawNode) -> RawValue {
    let mut table = RawTable::default();
    table.set("override", value.value, value.span);
    RawValue::Table(table)
}

/// The settings of a sentinel or memcached node. Unlike those of a server, they are not compared with the skeleton.
fn non_server_settings(instance: &ImportedInstance<'_>) -> RawTable {
    let mut settings = instance.config.clone();
    settings.entries.retain(|key, _| !LAYOUT_DIRECTIVES.contains(&key.as_str()));
    // The spec would derive `announce-ip` from the host. Keep the running sentinel's value, which may be empty, as an
    // override.
    if instance.files.live.is_some()
        && let Some(entry) = settings.entries.get_mut("announce-ip")
    {
        entry.value.value = as_override(entry.value.clone());
    }
    keep_wildcard_bind(instance, &mut settings);
    if instance.files.kind == ConfigKind::Memcached
        && let Some(entry) = settings.entries.get_mut("listen")
    {
        // For a local server, the spec derives the same address.
        let is_local = instance.files.address().is_none_or(|address| address == "127.0.0.1");
        if is_local && as_text(&entry.value.value).as_deref() == Some("127.0.0.1") {
            settings.entries.remove("listen");
        } else if !matches!(entry.value.value, RawValue::Table(_)) {
            entry.value.value = as_override(entry.value.clone());
        }
    }
    settings
}

/// A server without `bind` listens on all addresses. Keep that: the address that a spec derives could lock clients out.
fn keep_wildcard_bind(instance: &ImportedInstance<'_>, settings: &mut RawTable) {
    const BIND_KEEPS_PROTECTED_MODE: Version = Version::new(7, 0, 0);
    let version = instance.target.versions.first;
    let (name, wildcard) = match instance.files.kind {
        ConfigKind::Memcached => ("listen", "*"),
        _ if version < Version::new(6, 2, 0) => ("bind", "0.0.0.0"),
        _ => ("bind", "* -::*"),
    };
    // Before 7.0, `bind` turns off the protected mode that refuses other hosts if there is no password.
    let has = |name: &str| {
        instance.config.get(name).is_some_and(|node| node.value != RawValue::Text(String::new()))
    };
    let protected_mode_off =
        instance.config.get("protected-mode").is_some_and(|node| node.value == RawValue::Bool(false));
    let has_password = has("requirepass") || !instance.users.entries.is_empty();
    let is_protected = instance.files.kind == ConfigKind::Server
        && version < BIND_KEEPS_PROTECTED_MODE
        && !protected_mode_off
        && !has_password;
    if !has(name) && !is_protected {
        let value = spec::raw::RawNode { value: RawValue::Text(wildcard.to_owned()), span: Span::default() };
        settings.set(name, as_override(value), Span::default());
    }
}

/// The settings of a server that differ from those that the spec already gives it.
fn differing_settings(
    sources: &Sources,
    instance: &ImportedInstance<'_>,
    deployment: &Deployment,
    node: &Node,
    today: Date,
) -> RawTable {
    let version = deployment.target.versions.last;
    let release = Release { engine: deployment.target.engine, versions: deployment.target.versions };
    let existing = compile_for_release(sources, instance.files, release, today);
    let original: BTreeMap<&str, ExpectedValue> = existing
        .model
        .iter()
        .flat_map(|model| &model.deployments)
        .flat_map(|deployment| {
            deployment.nodes.iter().flat_map(move |node| readable_config(deployment, node, version))
        })
        .map(|row| (row.directive.name, row.expected))
        .collect();
    let rendered: BTreeMap<&str, (ExpectedValue, bool)> = readable_config(deployment, node, version)
        .map(|row| (row.directive.name, (row.expected, row.setting.is_some())))
        .collect();
    let errors = existing.diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint());
    let rejected: Vec<Span> = errors.filter_map(Diagnostic::span).collect();
    let mut settings = RawTable::default();
    for (key, entry) in &instance.config.entries {
        let Some(directive) = catalog::directive(deployment.target, key) else {
            settings.entries.insert(key.clone(), entry.clone());
            continue;
        };
        let name = directive.at(version).map_or(key.as_str(), |facts| facts.name);
        if name == "dir" {
            if matches!(&entry.value.value, RawValue::Text(path) if path.starts_with('/')) {
                settings.set("data-dir", entry.value.value.clone(), entry.value.span);
            }
            continue;
        }
        // A server that only listens on a Unix socket.
        let has_no_port =
            name == "port" && matches!(entry.value.value, RawValue::Integer(0)) && deployment.tls.is_none();
        // Keep a running server's `*-announce-ip`: it may be empty, whereas the spec would derive it from the host.
        let is_live_announce_ip = instance.files.live.is_some() && name.ends_with("-announce-ip");
        // Keep references to files that we could not read.
        let is_unread = (name == "aclfile" && instance.files.acl_file.is_none())
            || (name == "include" && !instance.files.unknowns.is_empty());
        let is_layout = LAYOUT_DIRECTIVES.contains(&name)
            && name != "bind"
            && !has_no_port
            && !is_live_announce_ip
            && !is_unread;
        let (is_needed, derived) = match rendered.get(directive.name) {
            Some((expected, derived)) => (original.get(directive.name) != Some(expected), *derived),
            None => (true, false),
        };
        // Keep rejected values for now: `make_valid` replaces them with an explanatory comment.
        let is_needed = is_needed || rejected.contains(&entry.value.span);
        let is_default = || match rendered.get(directive.name) {
            Some((ExpectedValue::Value(value), false)) => as_text(&entry.value.value)
                .is_some_and(|text| text.as_bytes() == value.to_config_get(directive, version)),
            _ => false,
        };
        if is_layout || !is_needed || (instance.files.live.is_some() && is_default()) {
            continue;
        }
        let mut entry = entry.clone();
        if derived {
            entry.value.value = as_override(entry.value.clone());
        }
        settings.entries.insert(name.to_owned(), entry);
    }
    keep_wildcard_bind(instance, &mut settings);
    if !instance.users.entries.is_empty() {
        settings.set("users", RawValue::Table(join_user_rules(&instance.users)), Span::default());
    }
    settings
}

/// Joins each user's list of rules into one string.
fn join_user_rules(found: &RawTable) -> RawTable {
    let mut users = found.clone();
    for user in users.entries.values_mut() {
        let RawValue::Table(user) = &mut user.value.value else { continue };
        let Some(rules) = user.entries.get_mut("rules") else { continue };
        if let RawValue::List(items) = &rules.value.value {
            let text = |item: &spec::raw::RawNode| match &item.value {
                RawValue::Text(text) => text.clone(),
                _ => String::new(),
            };
            rules.value.value = RawValue::Text(items.iter().map(text).collect::<Vec<_>>().join(" "));
        }
    }
    users
}

#[cfg(test)]
mod tests;
