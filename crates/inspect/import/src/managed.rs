//! Generates a spec from the caches of managed services.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_compile::compile;
use cachewright_diagnostic::{Diagnostics, Sources, Span, Spanned};
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::spec::{Date, ManagedSpec, MemoryFiles, SecretRef, TO_DO, UserSpec, is_name};
use cachewright_model::{
    ConfigValue, Deployment, ExistingCache, KeyEffect, Model, Origin, Property, Setting, UnknownScope,
    WrittenParameter, lower_cache,
};
use cachewright_scan::Stack;
use cachewright_servers::value::Value;

use super::{Note, Severity, format, notes};
use crate::to_spec::{password_value, set_path};

/// A spec for the caches of managed services.
pub struct ImportedCaches {
    pub text: String,
    /// The most severe last. The spec begins with the same notes.
    pub notes: Vec<Note>,
    /// The environment variables from which the spec reads passwords.
    pub variables: BTreeSet<String>,
}

/// Generates a spec called `name` for the managed caches in `stack`: one table for each cache. Values that could not be
/// read are listed under the key `to-do`.
pub fn import_caches(name: &str, stack: &Stack, today: Date) -> ImportedCaches {
    let mut root = RawTable::default();
    set_path(&mut root, &["format"], RawValue::Integer(1));
    set_path(&mut root, &["name"], text(if is_name(name) { name } else { "imported" }));

    let mut notes = notes::from_readers(stack);
    let mut names = BTreeSet::new();
    let mut to_do = Vec::new();
    // `is_server` is false for a resource that creates no cache, such as one that only holds users.
    for cache in stack.caches.iter().filter(|cache| cache.is_server) {
        // No service allows `_` in a name, but most Terraform labels have one.
        let name =
            if cache.is_name_a_label { cache.name.replace('_', "-") } else { cache.name.value.clone() };
        if !names.insert(name.clone()) {
            notes.push(Note::error(format!(
                "`{name}`: another cache has the same name, and only the first is in the spec"
            )));
            continue;
        }
        for (severity, message) in notes_about(cache) {
            notes.push(Note { severity, message: format!("`{name}`: {message}") });
        }
        let engine = cache.version.engine.name();
        set_path(&mut root, &[engine, &name], RawValue::Table(table(cache, &stack.sources)));
        let missing = missing_keys(cache);
        if !missing.is_empty() {
            to_do.push((engine, name, text(&Vec::from_iter(missing).join(", "))));
        }
    }

    // The spec is checked before it gets the `to-do` keys, which are errors on purpose.
    let body = format::to_toml(&root);
    let compiled = compile(Path::new("spec.toml"), &MemoryFiles::new(&[("spec.toml", &body)]), today);
    notes.extend(notes::from_check(&compiled));
    notes.sort();
    notes.dedup();
    for (engine, name, missing) in to_do {
        set_path(&mut root, &[engine, &name, TO_DO], missing);
    }

    let passwords = compiled.model.iter().flat_map(Model::servers).flat_map(Deployment::passwords);
    let variables = passwords.map(|(SecretRef::Env(name) | SecretRef::File(name))| name.clone()).collect();
    let comments: Vec<String> = notes.iter().map(|note| format!("# {note}\n")).collect();
    ImportedCaches { text: comments.concat() + &format::to_toml(&root), notes, variables }
}

/// What the user has to review about one cache.
fn notes_about(cache: &ExistingCache) -> Vec<(Severity, String)> {
    let mut notes = Vec::new();
    for unknown in cache.unknowns.iter().filter(|unknown| !unknown.reason.is_empty()) {
        notes.push((Severity::Unknown, unknown.reason.clone()));
    }
    if cache.fewest_replicas.is_some() {
        let message = "its shards have different numbers of replicas, which a spec cannot express: the spec adds \
                       replicas to the smaller shards";
        notes.push((Severity::Error, message.to_owned()));
    }
    if let Some(status) = cache.outage {
        notes.push((
            Severity::Error,
            format!("the status of this cache is `{status}`; `drift` will report that"),
        ));
    }
    if cache.is_name_a_label {
        let message = "this name is only the label of the Terraform resource: in the spec, rename the table to the \
                       name that the cache has in the managed service";
        notes.push((Severity::Unknown, message.to_owned()));
    }
    if !missing_keys(cache).is_empty() {
        let message = format!(
            "some values could not be read: the key `{TO_DO}` in the spec lists them. Fill them in, then remove `{TO_DO}`"
        );
        notes.push((Severity::Unknown, message));
    }
    if let Some(message) = left_out_keys_message(cache) {
        notes.push((Severity::Warning, message));
    }
    if !cache.platform.capabilities().reports_parameters {
        let message = "the service's API does not show settings that were changed with CONFIG SET, so the spec lacks them";
        notes.push((Severity::Warning, message.to_owned()));
    }
    notes
}

/// The keys whose values could not be read. A default in their place would change the cache, so the user must fill
/// them in.
fn missing_keys(cache: &ExistingCache) -> BTreeSet<&str> {
    let mut missing = BTreeSet::new();
    for unknown in &cache.unknowns {
        missing.insert(match &unknown.scope {
            UnknownScope::Setting(name) => name.as_str(),
            UnknownScope::Property(property) => property.name(),
            UnknownScope::AnySetting => "parameters",
            _ => continue,
        });
    }
    if cache.is_name_a_label {
        missing.insert("name");
    }
    missing
}

/// Names the keys of the cache's resource that a spec cannot have. `None` if there are none.
fn left_out_keys_message(cache: &ExistingCache) -> Option<String> {
    let mut left_out = Vec::new();
    let mut replacing_the_cache = Vec::new();
    for (name, key) in cache.resource.as_ref()?.other_keys.iter().filter(|(_, key)| !key.is_name) {
        left_out.push(format!("`{}`", name.escape_debug()));
        if key.effect == KeyEffect::NewCache {
            replacing_the_cache.push(format!("`{name}`"));
        }
    }
    if left_out.is_empty() {
        return None;
    }
    let risk = if replacing_the_cache.is_empty() {
        String::new()
    } else {
        format!("; a change of {} replaces the cache and loses its data", replacing_the_cache.join(" or "))
    };
    Some(format!(
        "the spec leaves out {}, so compare them with what `render` writes{risk}",
        left_out.join(", ")
    ))
}

/// The table of a cache in a spec.
fn table(cache: &ExistingCache, sources: &Sources) -> RawTable {
    // These diagnostics are dropped, because checking the finished spec finds the same mistakes.
    let model = lower_cache(cache, sources, &mut Diagnostics::default());
    let mut table = RawTable::default();
    let Some(deployment) = model.deployments.first() else { return table };
    let mut set = |path: &[&str], value: Option<RawValue>| {
        if let Some(value) = value {
            set_path(&mut table, path, value);
        }
    };
    set(&["platform"], Some(text(cache.platform.name())));
    // An unknown version is left out, because a guessed one could upgrade the cache.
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
    // `own` are the parameters that only the service has, and `settings` those that are settings of the server.
    for WrittenParameter { name, value } in &parameters.own {
        set(&["managed", "parameters", name], Some(text(value)));
    }
    // Parameters are first copied as they are written. The next loop replaces the valid ones with their typed values.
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

/// `{ env = … }` or `{ file = … }`.
fn reference(secret: &SecretRef) -> RawValue {
    let (key, name) = match secret {
        SecretRef::Env(name) => ("env", name),
        SecretRef::File(path) => ("file", path),
    };
    let mut table = RawTable::default();
    set_path(&mut table, &[key], text(name));
    RawValue::Table(table)
}

/// The keys of the `managed` table, apart from `parameters`.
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

/// The keys of a user's table.
fn user_fields(user: &UserSpec) -> [(&'static str, Option<RawValue>); 3] {
    let password =
        user.password.as_ref().and_then(|passwords| password_value(passwords.0.iter().map(Spanned::as_ref)));
    [
        ("rules", user.rules.as_ref().and_then(|rules| Some(text(rules.0.first()?)))),
        ("enabled", user.enabled.map(|enabled| RawValue::Bool(enabled.value))),
        ("password", password),
    ]
}

/// `None` for the settings with several lines, which no service has as parameters.
fn setting_value(deployment: &Deployment, setting: &Setting) -> Option<RawValue> {
    if !setting.words.is_empty() {
        return None;
    }
    Some(match &setting.value {
        ConfigValue::Secret { reference: Some(secret), .. } => reference(secret),
        ConfigValue::Known(Value::Bool(flag)) => RawValue::Bool(*flag),
        ConfigValue::Known(Value::Integer(number)) => RawValue::Integer(i64::try_from(*number).ok()?),
        ConfigValue::Known(bytes @ Value::Bytes(_)) => text(&bytes.to_string()),
        ConfigValue::Known(Value::Save(points)) => list(points.iter().map(|point| text(&point.to_string()))),
        ConfigValue::Known(value) => text(&String::from_utf8_lossy(
            &value.to_config_get(setting.directive?, deployment.target.versions.last),
        )),
        _ => return None,
    })
}
