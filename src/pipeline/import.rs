//! Writes a spec for servers that exist already. Their settings are compared with what a first version of the spec would
//! render, so it only has what makes a difference.

mod lines;
mod settle;

pub use lines::{LineReport, Outcome};

use std::collections::{BTreeMap, BTreeSet};

use super::existing::{check_existing, compile};
use super::{Compiled, compile_layers};
use crate::diagnostic::{Diagnostic, Diagnostics, Sources, Span};
use crate::import::{Files, Fleet, Instance, Kind, PLACES, Secrets, as_text, fleet, put_at};
use crate::model::{Deployment, Expected, Model, Node, readable};
use crate::servers::catalog::{self, Release, Target, Version};
use crate::spec::raw::{Entry, Raw, Table};
use crate::spec::{self, Date, Layers};

/// A spec for existing servers.
#[derive(Debug)]
pub struct Imported {
    /// Its text.
    pub text: String,
    /// The passwords that were found.
    pub secrets: Secrets,
    /// What became of every line.
    pub lines: Vec<LineReport>,
    /// What was guessed or lost. The spec begins with the same notes.
    pub notes: Vec<String>,
}

/// Writes a spec for the servers with these files. Their places must differ: see [`Files::read_after`].
///
/// # Errors
/// A version that is not supported.
pub fn import(name: &str, all: &[Files], wanted: Option<Release>, today: Date) -> Result<Imported, String> {
    let mut sources = Sources::default();
    for files in all {
        let known = sources.iter().len();
        for source in files.sources.iter().skip(known) {
            sources.add(source.name.clone(), source.text.clone());
        }
    }
    let mut secrets = Secrets::default();
    let mut errors = Vec::new();
    let target = |files: &Files| {
        let known = match &files.running {
            Some(running) => return Ok(running.target),
            None => check_existing(files, wanted, today),
        };
        let hard = known.findings.iter().filter(|finding| !finding.rule.is_lint());
        errors.extend(hard.filter_map(|finding| Some((finding.rule, finding.span()?))));
        let why = || known.findings.iter().next().map(|finding| finding.title.clone()).unwrap_or_default();
        target(&known).ok_or_else(|| format!("cannot import {}: {}", files.path().display(), why()))
    };
    let targets: Vec<Target> = all.iter().map(target).collect::<Result<_, _>>()?;
    let instances: Vec<Instance<'_>> = all
        .iter()
        .zip(&targets)
        .map(|(files, target)| Instance::read(files, *target, &mut secrets))
        .collect();
    let mut fleet = fleet(name, &instances);
    let mut used = BTreeSet::new();
    spans(&fleet.root, &mut used);
    if let Some(model) = compile_table(&fleet.root, &sources, today).model {
        settings(&mut fleet, &instances, &model, &mut used, today);
    }
    let is_lost_password =
        |span: &Span| sources.line(*span).to_lowercase().contains("pas") && !used.contains(span);
    let removed = settle::settle(
        &mut fleet,
        &sources,
        errors.iter().map(|(_, span)| span).any(is_lost_password),
        today,
    );
    let places = lines::Places { all, used, secrets: &secrets.places, errors, removed };
    let lines: Vec<LineReport> = all.iter().flat_map(|files| places.report(files)).collect();
    let notes = notes(&instances, wanted, &lines);
    fleet.comments.insert(
        "format".to_owned(),
        notes.join(
            "
",
        ),
    );
    Ok(Imported { text: spec::write(&fleet.root, &fleet.comments), secrets, lines, notes })
}

/// What to look at before the spec is rolled out.
fn notes(instances: &[Instance<'_>], wanted: Option<Release>, lines: &[LineReport]) -> Vec<String> {
    let mut notes = Vec::new();
    let all = || instances.iter().map(|one| one.files);
    if wanted.is_none() && all().any(|files| files.running.is_none() && files.release.is_none()) {
        notes.push("`version` is a guess: correct it, or import again with `--version`".to_owned());
    }
    let has_folder = |one: &Instance<'_>| {
        one.config.get("dir").and_then(|dir| as_text(&dir.value)).is_some_and(|dir| dir.starts_with('/'))
    };
    if instances.iter().any(|one| one.files.kind == Kind::Server && !has_folder(one)) {
        notes.push(
            "a server has no absolute `dir`: \
             set `data-dir` to what `CONFIG GET dir` shows, or it starts without its data"
                .to_owned(),
        );
    }
    let mut renames = all().flat_map(Files::lines).filter(|(_, line)| line.is("rename-command"));
    if renames.any(|(_, line)| line.args.get(1).is_some_and(|name| !name.value.is_empty())) {
        notes.push(
            "the new names in `rename-command` are in the spec: everyone who can read it knows them"
                .to_owned(),
        );
    }
    let lost = lines.iter().filter(|line| line.outcome.is_lost());
    notes.extend(lost.map(|line| format!("{}: `{}` is {}", line.place, line.name, line.outcome.text())));
    notes
}

/// The places of all values in a table.
fn spans(table: &Table, found: &mut BTreeSet<Span>) {
    for entry in table.entries.values() {
        found.insert(entry.value.span);
        match &entry.value.value {
            Raw::Table(inner) => spans(inner, found),
            Raw::List(items) => found.extend(items.iter().map(|item| item.span)),
            _ => {}
        }
    }
}

fn target(compiled: &Compiled) -> Option<Target> {
    let model = compiled.model.as_ref()?;
    let sentinels = model.sentinels.iter().map(|set| set.target);
    let memcached = model.memcached.iter().map(|deployment| deployment.target);
    sentinels.chain(model.deployments.iter().map(|deployment| deployment.target)).chain(memcached).next()
}

/// Compiles a spec that has no text yet.
fn compile_table(root: &Table, sources: &Sources, today: Date) -> Compiled {
    let main = Some(Span::default());
    let layers = Layers { sources: sources.clone(), root: root.clone(), main, ..Layers::default() };
    compile_layers(layers, Diagnostics::default(), None, today, |_| ())
}

/// Adds the settings that the spec does not have from elsewhere.
fn settings(
    fleet: &mut Fleet,
    instances: &[Instance<'_>],
    model: &Model,
    used: &mut BTreeSet<Span>,
    today: Date,
) {
    // By deployment: the settings of each node.
    let mut found: BTreeMap<(&str, String), Vec<(String, Table)>> = BTreeMap::new();
    for ((engine, name, id), at) in &fleet.nodes {
        let instance = &instances[*at];
        let deployment = model
            .deployments
            .iter()
            .find(|one| one.name.value == *name && one.target.engine.name() == *engine);
        let own =
            match deployment.and_then(|one| Some((one, one.nodes.iter().find(|node| node.id.0 == *id)?))) {
                Some((deployment, node)) => differences(instance, deployment, node, today),
                None => rest(instance),
            };
        spans(&own, used);
        found.entry((engine, name.clone())).or_default().push((id.clone(), own));
    }
    for ((engine, name), mut nodes) in found {
        if model.deployments.iter().any(|one| one.name.value == name && one.has_replicas()) {
            one_password(&mut nodes);
        }
        let mut shared = shared(&nodes);
        // Nodes on one host would get folders below a common one.
        let folder = |own: &Table| own.get("data-dir").map(|node| node.value.clone());
        let hosts = fleet.root.get("hosts").map(|node| &node.value);
        let is_host = |id: &String| matches!(hosts, Some(Raw::Table(hosts)) if hosts.get(id).is_some());
        if nodes.iter().any(|(id, own)| !is_host(id) || folder(own) != folder(&shared)) {
            shared.entries.remove("data-dir");
        }
        for (key, value) in &shared.entries {
            let path: &[&str] = match key.as_str() {
                "users" | "data-dir" | "replication" => &[engine, &name, key],
                _ => &[engine, &name, "config", key],
            };
            put_at(&mut fleet.root, path, value.value.value.clone(), value.value.span);
        }
        for (id, own) in &nodes {
            for (key, entry) in &own.entries {
                if shared.get(key).is_some_and(|common| same_value(&common.value, &entry.value.value)) {
                    continue;
                }
                if let ("users", Raw::Table(users)) = (key.as_str(), &entry.value.value) {
                    // A deployment has the same users on all nodes.
                    for (user, entry) in &users.entries {
                        let path = [engine, &name, "users", user.as_str()];
                        put_at(&mut fleet.root, &path, entry.value.value.clone(), entry.value.span);
                    }
                    let comment = "the servers have different users: these are the users of all of them";
                    fleet.comments.insert(format!("{engine}.{name}.users"), comment.to_owned());
                    continue;
                }
                let path: &[&str] = match key.as_str() {
                    "data-dir" => &[engine, &name, "nodes", id, key],
                    _ => &[engine, &name, "nodes", id, "config", key],
                };
                put_at(&mut fleet.root, path, entry.value.value.clone(), entry.value.span);
            }
        }
    }
}

/// Servers that log in to each other with the password of their clients: the spec has it once.
fn one_password(nodes: &mut [(String, Table)]) {
    const PEERS: [&str; 2] = ["masterauth", "primaryauth"];
    let password = |own: &Table| own.get("requirepass").map(|node| node.value.clone());
    let peers = |own: &Table| PEERS.iter().find_map(|name| own.get(name)).map(|node| node.value.clone());
    let Some(Raw::Table(all)) = nodes.first().and_then(|(_, own)| password(own)) else { return };
    let is_it = |value: Option<Raw>| value.is_some_and(|value| same_value(&value, &Raw::Table(all.clone())));
    if nodes.iter().all(|(_, own)| is_it(password(own)) && is_it(peers(own))) {
        for (_, own) in nodes {
            own.entries.retain(|key, _| key != "requirepass" && !PEERS.contains(&key.as_str()));
            let mut replication = Table::default();
            replication.set("password", Raw::Table(all.clone()), Span::default());
            own.set("replication", Raw::Table(replication), Span::default());
        }
    }
}

/// The settings that every node has, with the value that most of them have.
fn shared(nodes: &[(String, Table)]) -> Table {
    let mut shared = Table::default();
    let Some((_, first)) = nodes.first() else { return shared };
    for key in first.entries.keys() {
        let values: Option<Vec<&Entry>> =
            nodes.iter().map(|(_, own)| own.entries.get(key).map(AsRef::as_ref)).collect();
        let count = |one: &Entry| {
            let same = |other: &&&Entry| same_value(&one.value.value, &other.value.value);
            values.iter().flatten().filter(same).count()
        };
        let most = values.iter().flatten().rev().max_by_key(|one| count(one));
        if let Some(most) = most {
            shared.entries.insert(key.clone(), Box::new((*most).clone()));
        }
    }
    shared
}

fn same_value(a: &Raw, b: &Raw) -> bool {
    match (a, b) {
        (Raw::List(a), Raw::List(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_value(&a.value, &b.value))
        }
        (Raw::Table(a), Raw::Table(b)) => {
            a.entries.len() == b.entries.len()
                && a.entries
                    .iter()
                    .zip(&b.entries)
                    .all(|((key, a), (other, b))| key == other && same_value(&a.value.value, &b.value.value))
        }
        (a, b) => a == b,
    }
}

/// A value that replaces a derived one.
fn overriding(value: spec::raw::Node) -> Raw {
    let mut table = Table::default();
    table.set("override", value.value, value.span);
    Raw::Table(table)
}

/// The settings of a sentinel or a memcached, which are compared by `check`.
fn rest(instance: &Instance<'_>) -> Table {
    let mut own = instance.config.clone();
    own.entries.retain(|key, _| !PLACES.contains(&key.as_str()));
    // The spec derives it; a running sentinel may announce nothing.
    if instance.files.running.is_some()
        && let Some(entry) = own.entries.get_mut("announce-ip")
    {
        entry.value.value = overriding(entry.value.clone());
    }
    listen(instance, &mut own);
    if instance.files.kind == Kind::Memcached
        && let Some(entry) = own.entries.get_mut("listen")
    {
        // On its own machine, the spec says the same.
        let is_local = instance.files.address.as_deref().is_none_or(|address| address == "127.0.0.1");
        if is_local && as_text(&entry.value.value).as_deref() == Some("127.0.0.1") {
            own.entries.remove("listen");
        } else if !matches!(entry.value.value, Raw::Table(_)) {
            entry.value.value = overriding(entry.value.clone());
        }
    }
    own
}

/// Without an address in its files, a server listens on all of them. The spec would choose one, and lock clients out.
fn listen(instance: &Instance<'_>, own: &mut Table) {
    const PROTECTED: Version = Version::new(7, 0, 0);
    let version = instance.target.versions.first;
    let (name, all) = match instance.files.kind {
        Kind::Memcached => ("listen", "*"),
        _ if version < Version::new(6, 2, 0) => ("bind", "0.0.0.0"),
        _ => ("bind", "* -::*"),
    };
    // Before 7.0, `bind` turns off the protected mode that refuses other hosts if there is no password.
    let has =
        |name: &str| instance.config.get(name).is_some_and(|node| node.value != Raw::Text(String::new()));
    let is_off = instance.config.get("protected-mode").is_some_and(|node| node.value == Raw::Bool(false));
    let has_password = has("requirepass") || !instance.users.entries.is_empty();
    let is_protected = instance.files.kind == Kind::Server && version < PROTECTED && !is_off && !has_password;
    if !has(name) && !is_protected {
        let value = spec::raw::Node { value: Raw::Text(all.to_owned()), span: Span::default() };
        own.set(name, overriding(value), Span::default());
    }
}

/// The settings of a server that differ from those that the spec already gives it.
fn differences(instance: &Instance<'_>, deployment: &Deployment, node: &Node, today: Date) -> Table {
    let version = deployment.target.versions.last;
    let release = Release { engine: deployment.target.engine, versions: deployment.target.versions };
    let existing = compile(instance.files, release, today);
    let before: BTreeMap<&str, Expected> = existing
        .model
        .iter()
        .flat_map(|model| &model.deployments)
        .flat_map(|one| one.nodes.iter().flat_map(move |node| readable(one, node, version)))
        .map(|row| (row.directive.name, row.expected))
        .collect();
    let rendered: BTreeMap<&str, (Expected, bool)> = readable(deployment, node, version)
        .map(|row| (row.directive.name, (row.expected, row.setting.is_some())))
        .collect();
    let errors = existing.findings.iter().filter(|finding| !finding.rule.is_lint());
    let refused: Vec<Span> = errors.filter_map(Diagnostic::span).collect();
    let mut own = Table::default();
    for (key, entry) in &instance.config.entries {
        let Some(directive) = catalog::directive(deployment.target, key) else {
            own.entries.insert(key.clone(), entry.clone());
            continue;
        };
        let name = directive.at(version).map_or(key.as_str(), |facts| facts.name);
        if name == "dir" {
            if matches!(&entry.value.value, Raw::Text(path) if path.starts_with('/')) {
                own.set("data-dir", entry.value.value.clone(), entry.value.span);
            }
            continue;
        }
        // A server that only listens on a socket.
        let has_no_port =
            name == "port" && matches!(entry.value.value, Raw::Integer(0)) && deployment.tls.is_none();
        // A running server may announce nothing, though the spec knows its address.
        let announces = instance.files.running.is_some() && name.ends_with("-announce-ip");
        // What could not be read stays where it is.
        let is_unread = (name == "aclfile" && instance.files.users.is_none())
            || (name == "include" && !instance.files.missing.is_empty());
        let is_place = PLACES.contains(&name) && name != "bind" && !has_no_port && !announces && !is_unread;
        let (wanted, derived) = match rendered.get(directive.name) {
            Some((expected, derived)) => (before.get(directive.name) != Some(expected), *derived),
            None => (true, false),
        };
        // A comment will say why the spec does not have it.
        let wanted = wanted || refused.contains(&entry.value.span);
        let is_default = || match rendered.get(directive.name) {
            Some((Expected::Value(value), false)) => as_text(&entry.value.value)
                .is_some_and(|text| text.as_bytes() == value.printed(directive, version)),
            _ => false,
        };
        if is_place || !wanted || (instance.files.running.is_some() && is_default()) {
            continue;
        }
        let mut entry = entry.clone();
        if derived {
            entry.value.value = overriding(entry.value.clone());
        }
        own.entries.insert(name.to_owned(), entry);
    }
    listen(instance, &mut own);
    if !instance.users.entries.is_empty() {
        own.set("users", Raw::Table(users(&instance.users)), Span::default());
    }
    own
}

/// Users whose rules are one text.
fn users(found: &Table) -> Table {
    let mut users = found.clone();
    for user in users.entries.values_mut() {
        let Raw::Table(user) = &mut user.value.value else { continue };
        let Some(rules) = user.entries.get_mut("rules") else { continue };
        if let Raw::List(items) = &rules.value.value {
            let text = |item: &spec::raw::Node| match &item.value {
                Raw::Text(text) => text.clone(),
                _ => String::new(),
            };
            rules.value.value = Raw::Text(items.iter().map(text).collect::<Vec<_>>().join(" "));
        }
    }
    users
}

#[cfg(test)]
mod tests;
