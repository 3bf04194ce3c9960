//! Generates a spec from the caches of managed services.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_compile::compile;
use cachewright_diagnostic::{Diagnostics, Sources, Span, Spanned};
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::spec::{Date, ManagedSpec, MemoryFiles, SecretRef, UserSpec, is_name};
use cachewright_model::{
    Deployment, ExistingCache, KeyEffect, Model, Origin, Property, Setting, SettingValue, UnknownScope,
    WrittenParameter, lower_cache,
};
use cachewright_scan::Stack;
use cachewright_servers::value::Value;

use super::{Note, Severity, format, notes};
use crate::to_spec::set_path;

/// Not a key of the language.
const TO_DO: &str = "to-do";

pub struct ImportedCaches {
    pub text: String,
    /// The most severe last. The spec begins with the same notes.
    pub notes: Vec<Note>,
    /// Those that the spec expects its passwords in.
    pub variables: BTreeSet<String>,
}

pub fn import_caches(name: &str, stack: &Stack, today: Date) -> ImportedCaches {
    let (mut root, mut names, mut notes) = (RawTable::default(), BTreeSet::new(), notes::from_readers(stack));
    set_path(&mut root, &["format"], RawValue::Integer(1));
    set_path(&mut root, &["name"], RawValue::Text(if is_name(name) { name } else { "imported" }.to_owned()));
    let mut to_do = Vec::new();
    for cache in stack.caches.iter().filter(|cache| cache.is_server) {
        // No service allows `_` in a name, but most labels have one.
        let name =
            if cache.is_name_a_label { cache.name.replace('_', "-") } else { cache.name.value.clone() };
        let mut note =
            |severity, message: &str| notes.push(Note { severity, message: format!("`{name}`: {message}") });
        if !names.insert(name.clone()) {
            note(Severity::Error, "another cache has the same name, and only the first is in the spec");
            continue;
        }
        for unknown in cache.unknowns.iter().filter(|unknown| !unknown.reason.is_empty()) {
            note(Severity::Unknown, &unknown.reason);
        }
        if cache.fewest_replicas.is_some() {
            note(
                Severity::Error,
                "its shards differ in size, which a spec cannot express: it adds replicas to the smaller ones",
            );
        }
        if let Some(status) = cache.outage {
            note(Severity::Error, &format!("its status is `{status}`; `drift` will report that"));
        }
        // A default in its place would change the cache, so the spec must not pass `check` as it is.
        let mut missing: BTreeSet<&str> = cache
            .unknowns
            .iter()
            .filter_map(|unknown| match &unknown.scope {
                UnknownScope::Setting(name) => Some(name.as_str()),
                UnknownScope::Property(property) => Some(property.name()),
                UnknownScope::AnySetting => Some("parameters"),
                _ => None,
            })
            .collect();
        if cache.is_name_a_label {
            note(
                Severity::Unknown,
                "this is only the label in Terraform: rename the table to the name in the service",
            );
            missing.insert("name");
        }
        if !missing.is_empty() {
            note(Severity::Unknown, &format!("fill in what `{TO_DO}` lists, and then remove that key"));
            let missing = RawValue::Text(missing.into_iter().collect::<Vec<_>>().join(", "));
            to_do.push((cache.version.engine.name(), name.clone(), missing));
        }
        if let Some(message) = left_out(cache) {
            note(Severity::Warning, &message);
        }
        if !cache.platform.capabilities().reports_parameters {
            note(Severity::Warning, "the API does not show what was set with CONFIG SET");
        }
        set_path(
            &mut root,
            &[cache.version.engine.name(), &name],
            RawValue::Table(table(cache, &stack.sources)),
        );
    }
    let body = format::to_toml(&root);
    let compiled = compile(Path::new("spec.toml"), &MemoryFiles::new(&[("spec.toml", &body)]), today);
    notes.extend(notes::from_check(&compiled));
    notes.sort();
    notes.dedup();
    let passwords = compiled.model.iter().flat_map(Model::servers).flat_map(Deployment::passwords);
    let variables = passwords.map(|(SecretRef::Env(name) | SecretRef::File(name))| name.clone()).collect();
    let comments: String =
        notes.iter().flat_map(|note| ["# ".to_owned(), note.to_string(), "\n".to_owned()]).collect();
    for (engine, name, missing) in to_do {
        set_path(&mut root, &[engine, &name, TO_DO], missing);
    }
    ImportedCaches { text: comments + &format::to_toml(&root), notes, variables }
}

/// Names the keys of its declaration that a spec does not have. `None` if there are none.
fn left_out(cache: &ExistingCache) -> Option<String> {
    let (mut all, mut replacing) = (Vec::new(), Vec::new());
    for (name, key) in cache.resource.as_ref()?.other_keys.iter().filter(|(_, key)| !key.is_name) {
        all.push(format!("`{}`", name.escape_debug()));
        if key.effect == KeyEffect::NewCache {
            replacing.push(format!("`{name}`"));
        }
    }
    if all.is_empty() {
        return None;
    }
    let risk = if replacing.is_empty() {
        String::new()
    } else {
        format!("; a change of {} replaces the cache and loses its data", replacing.join(" or "))
    };
    Some(format!("the spec leaves out {}, so compare them with what `render` writes{risk}", all.join(", ")))
}

/// The table of a cache in a spec.
fn table(cache: &ExistingCache, sources: &Sources) -> RawTable {
    // The check of the spec finds the same mistakes.
    let model = lower_cache(cache, sources, &mut Diagnostics::default());
    let mut table = RawTable::default();
    let Some(deployment) = model.deployments.first() else { return table };
    let mut set = |path: &[&str], value: Option<RawValue>| {
        if let Some(value) = value {
            set_path(&mut table, path, value);
        }
    };
    set(&["platform"], Some(text(cache.platform.name())));
    // With a guess, the spec would upgrade the cache.
    if !cache.is_unknown(Property::Version) {
        set(&["version"], Some(text(&cache.version.version.to_string())));
    }
    set(&["topology"], Some(text(deployment.topology.name())));
    set(&["shards"], cache.shards.map(integer));
    if cache.replicas.value > 0 {
        set(&["replicas"], Some(integer(cache.replicas)));
    }
    if !cache.modules.is_empty() {
        set(&["modules"], Some(list(BTreeSet::from_iter(&cache.modules).into_iter().map(|name| text(name)))));
    }
    set(&["survives"], cache.survives.map(|survives| text(survives.name())));
    set(&["port"], cache.port.map(integer));
    for (key, value) in details(&cache.details) {
        set(&["managed", key], value);
    }

    let parameters = cache.stated_parameters(&deployment.target);
    for WrittenParameter { name, value } in &parameters.own {
        set(&["managed", "parameters", name], Some(text(value)));
    }
    // A value that no server accepts has no setting, and stays as it is written.
    for WrittenParameter { name, value } in &parameters.settings {
        if deployment.lookup_directive(name).is_some_and(|(directive, _)| !directive.secret) {
            set(&["config", name], Some(text(value)));
        }
    }
    for setting in
        deployment.shared_settings.list().filter(|setting| !matches!(setting.origin, Origin::Derived(..)))
    {
        set(&["config", &setting.name], setting_value(deployment, setting));
    }
    for (name, user) in cache.users.iter() {
        for (key, value) in user_fields(user) {
            set(&["users", name, key], value);
        }
    }
    table
}

fn text(text: &str) -> RawValue {
    RawValue::Text(text.to_owned())
}

fn integer(number: Spanned<impl Into<i64>>) -> RawValue {
    RawValue::Integer(number.value.into())
}

fn list(items: impl Iterator<Item = RawValue>) -> RawValue {
    RawValue::List(items.map(|value| RawNode { value, span: Span::default() }).collect())
}

fn reference(secret: &SecretRef) -> RawValue {
    let (key, name) = match secret {
        SecretRef::Env(name) => ("env", name),
        SecretRef::File(path) => ("file", path),
    };
    let mut table = RawTable::default();
    set_path(&mut table, &[key], text(name));
    RawValue::Table(table)
}

fn details(details: &ManagedSpec) -> [(&'static str, Option<RawValue>); 9] {
    // Without `..`, so that a new key cannot be left out.
    let ManagedSpec {
        endpoint,
        tls,
        node_type,
        snapshot_days,
        encryption_at_rest,
        kms_key,
        parameters: _,
        subscription,
        database,
        essentials,
    } = details;
    let name = |name: &Spanned<String>| text(name);
    let flag = |flag: Spanned<bool>| RawValue::Bool(flag.value);
    [
        ("endpoint", endpoint.as_ref().map(name)),
        ("tls", tls.map(flag)),
        ("node-type", node_type.as_ref().map(name)),
        ("snapshot-days", snapshot_days.map(integer)),
        ("encryption-at-rest", encryption_at_rest.map(flag)),
        ("kms-key", kms_key.as_ref().map(name)),
        ("subscription", subscription.map(integer)),
        ("database", database.map(integer)),
        ("essentials", essentials.map(flag)),
    ]
}

fn user_fields(user: &UserSpec) -> [(&'static str, Option<RawValue>); 3] {
    let passwords =
        user.passwords.as_ref().map(|all| list(all.0.iter().map(|password| reference(&password.secret))));
    [
        ("rules", user.rules.as_ref().and_then(|rules| Some(text(rules.0.first()?)))),
        ("enabled", user.enabled.map(|enabled| RawValue::Bool(enabled.value))),
        ("passwords", passwords),
    ]
}

/// `None` for the settings with several lines, which no service has as parameters.
fn setting_value(deployment: &Deployment, setting: &Setting) -> Option<RawValue> {
    Some(match &setting.value {
        SettingValue::Secret(secret) => reference(secret),
        SettingValue::Value(Value::Bool(flag)) => RawValue::Bool(*flag),
        SettingValue::Value(Value::Integer(number)) => RawValue::Integer(i64::try_from(*number).ok()?),
        SettingValue::Value(bytes @ Value::Bytes(_)) => text(&bytes.to_string()),
        SettingValue::Value(Value::Save(points)) => list(points.iter().map(|point| text(&point.to_string()))),
        SettingValue::Value(value) => text(&String::from_utf8_lossy(
            &value.to_config_get(setting.directive?, deployment.target.versions.last),
        )),
        SettingValue::Values(_) | SettingValue::Lines(_) => return None,
    })
}
