//! Builds the [`ServerConfig`] with which an existing server is compared or imported, and marks the settings in it that
//! may be secret or are only known at run time.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Provenance, Sources};
use cachewright_model::spec::secrets::{is_number_or_boolean, is_tuning, may_hold_secret};
use cachewright_model::{
    ConfigValue, NodeKind, Origin, ServerConfig, Setting, SettingKey, UnknownScope, UnknownValue,
};
use cachewright_servers::catalog::{Modules, Target};
use cachewright_servers::names::{DIR, INCLUDE, LOADMODULE, RENAME_COMMAND, SAVE};
use cachewright_servers::value::{SavePoint, Value};

use super::lower::read_server;
use super::{DecidingLines, LineKey, ReadLines};
use crate::ExistingServer;
use crate::existing::ImportedSecrets;

/// Why the lines of a setting or user must not be shown or copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restriction {
    /// A part of them is only known at run time.
    Unreadable,
    /// A part of them is from an env file or a Secret.
    Confidential,
    /// They may have a password in a place where we cannot recognize one.
    MayBeSecret,
}

/// The configuration for comparing a server with another version of itself: with the lines of its included files, and its
/// data directory as an absolute path.
pub(super) fn server_config(sources: &Sources, server: &ExistingServer, target: Target) -> ServerConfig {
    let mut secrets = ImportedSecrets::default().for_sources(sources);
    let lowered = read_server(server, server.kind, &target, sources, &mut secrets);
    let mut config = lowered.config();
    let restrictions = restrict(&mut config, &lowered.lines, sources);
    remove_secret_references(&mut config, sources);

    // If all included files were read, their lines replace the `include` lines.
    if server.unknowns.iter().all(|unknown| unknown.scope != UnknownScope::AnySetting) {
        config.remove(&SettingKey::setting(&target, INCLUDE));
    }
    if keeps_builtin_save_points(server, &config) {
        // As (seconds, changes): the same as `save 3600 1 300 100 60 10000`.
        let points =
            [(3600, 1), (300, 100), (60, 10_000)].map(|(seconds, changes)| SavePoint { seconds, changes });
        config.set(&SettingKey::setting(&target, SAVE), vec![Value::Save(points.into())], Origin::Default);
    }

    let key = SettingKey::setting(&target, DIR);
    if config.kind == NodeKind::Server
        && !restrictions.contains_key(&LineKey::Setting(key.clone()))
        && let Some(dir) = absolute_dir(server, &config)
    {
        let is_public = server.is_public(&dir);
        let span = config.get(&key).place();
        config.set(&key, vec![Value::Text(dir.into())], Origin::Written(span));
        if !is_public {
            config.mark_confidential(&key);
        }
    }
    config
}

/// Removes the references that `read_server` has given to the passwords. They name the variables of an imported spec,
/// which the user's files do not have. Also notes which passwords are only placeholders.
fn remove_secret_references(config: &mut ServerConfig, sources: &Sources) {
    for (key, entry) in config.clone().entries() {
        if let ConfigValue::Secret { value, .. } = &entry.value {
            let is_placeholder = entry
                .origin
                .span()
                .is_some_and(|span| sources.mapped(sources.line_span(span)).has(Provenance::Unknown));
            let value = ConfigValue::Secret { reference: None, value: value.clone() };
            config.insert(&key, Setting { value, is_placeholder, ..entry.clone() });
        }
    }
    config.users = config.users.map(|user| {
        let mut user = user.clone();
        user.passwords.iter_mut().for_each(|password| password.reference = None);
        user
    });
}

/// Redis 6.0 only keeps its built-in save points if it starts without any file or argument (`main`, server.c).
fn keeps_builtin_save_points(server: &ExistingServer, config: &ServerConfig) -> bool {
    let has_no_arguments = server.runtime.as_ref().is_some_and(|runtime| {
        // There is no file, and all lines are defaults of the image.
        runtime.files.config_file.is_none() && runtime.image.directives.len() == server.lines().count()
    });
    has_no_arguments
        && config.kind == NodeKind::Server
        && config.saves_snapshots() == Some(false)
        && config.in_effect(SAVE).origin == Origin::Default
}

/// The absolute path of a data directory that is written as a relative one. A server changes its working directory at
/// each `dir` line, so all of them count. `None` if `dir` is absolute already, or if the path is unknown or is `/`.
pub fn absolute_dir(server: &ExistingServer, config: &ServerConfig) -> Option<String> {
    let dir = match config.entry(&SettingKey::setting(&config.target, DIR)) {
        Some(entry) => entry.value.known()?.to_string(),
        None => String::new(),
    };
    let mut path =
        server.runtime.as_ref().and_then(|runtime| runtime.files.working_dir.clone()).unwrap_or_default();
    for (_, line) in server.lines().filter(|(_, line)| line.has_name(DIR)) {
        path.push(&*line.args.first()?.to_string_lossy());
    }
    let absolute: PathBuf = path.components().collect();
    if !Path::new(&dir).is_relative() || !absolute.has_root() || absolute.parent().is_none() {
        return None;
    }
    absolute.to_str().filter(|path| !path.contains('$')).map(str::to_owned)
}

/// Marks the settings of `config` as unknown or confidential, by where the text of their lines comes from. Returns the
/// settings and users that must not be shown or copied.
pub fn restrict(
    config: &mut ServerConfig,
    lines: &ReadLines,
    sources: &Sources,
) -> BTreeMap<LineKey, Restriction> {
    let mut restrictions = BTreeMap::new();
    for (line_key, lines) in &lines.deciding {
        // The least readable part of the lines decides. Their passwords do not count: they are not in `literal_spans`.
        let provenance = lines.literal_spans.iter().map(|span| sources.mapped(*span).provenance()).max();
        let restriction = match (provenance, line_key) {
            (Some(Provenance::Unknown), _) => Some(Restriction::Unreadable),
            (Some(Provenance::Confidential), _) => Some(Restriction::Confidential),
            (_, LineKey::Setting(key))
                if may_have_password(config, key) || has_misplaced_password(key, lines, sources) =>
            {
                Some(Restriction::MayBeSecret)
            }
            _ => None,
        };
        if let LineKey::Setting(key) = line_key {
            mark(config, key, lines, restriction, sources);
        }
        restrictions.extend(restriction.map(|restriction| (line_key.clone(), restriction)));
    }
    restrictions
}

/// Applies a restriction to the entry of one setting: makes its value unknown if it cannot be interpreted, and decides
/// whether reports must hide it.
fn mark(
    config: &mut ServerConfig,
    key: &SettingKey,
    lines: &DecidingLines,
    restriction: Option<Restriction>,
    sources: &Sources,
) {
    let Some(mut entry) = config.entry(key).cloned() else { return };
    let is_in_catalog = key.is_known(&config.target);
    let is_opaque = match restriction {
        // A placeholder may be a valid value, but it is not the one that the server gets.
        Some(Restriction::Unreadable) => true,
        Some(Restriction::Confidential | Restriction::MayBeSecret) => !is_in_catalog,
        None => false,
    };
    if is_opaque && lines.refusal.is_none() {
        let words = entry.value.lines().iter().flat_map(Value::to_lines).map(Value::Args).collect();
        entry.value = ConfigValue::Unknown(UnknownValue::NotUnderstood(words));
    }
    let has_confidential_text =
        lines.literal_spans.iter().any(|span| sources.mapped(*span).has(Provenance::Confidential));
    entry.is_confidential = match key.name() {
        // The new name of a command is a kind of password. A server refuses `sentinel` lines, which may have one.
        RENAME_COMMAND | "sentinel" => true,
        // Reports only show the names of modules, and of the settings that are not in the catalog.
        name if name == LOADMODULE || !is_in_catalog => has_confidential_text,
        _ => matches!(restriction, Some(Restriction::Confidential | Restriction::MayBeSecret)),
    };
    config.insert(key, entry);
}

/// Whether a setting that takes no secret has text that was marked as one, as in `save 1 1 requirepass X`.
fn has_misplaced_password(key: &SettingKey, lines: &DecidingLines, sources: &Sources) -> bool {
    // The arguments of these two are always marked, but a spec can only have them as they are.
    let expects_marks = key.is_secret() || matches!(key.name(), RENAME_COMMAND | LOADMODULE);
    !expects_marks && lines.literal_spans.iter().any(|span| sources.mapped(*span).is_secret())
}

/// Whether the value of a setting may have a password in it. That is so for a URL with credentials, and for the
/// arguments and settings of a module, unless they are numbers as in `THREADS 4`.
fn may_have_password(config: &ServerConfig, key: &SettingKey) -> bool {
    let target = &config.target;
    let mut values = config.entry(key).map(|entry| entry.value.lines()).into_iter().flatten();
    if !key.is_known(target) {
        // A setting that the catalog lacks may still be real, if a module or a newer release defines it.
        let may_exist = target.build.modules != Modules::NONE || target.is_newer_than_catalog();
        let has_text = values.flat_map(Value::to_args).any(|word| !is_number_or_boolean(&word));
        return has_text || (may_exist && may_hold_secret(key.name()));
    }
    values.any(|value| match value {
        Value::Args(args) if key.name() == LOADMODULE => !is_tuning(args.get(1..).unwrap_or_default()),
        // As in `redis://user:password@host`.
        _ => value.to_string().split_once(':').is_some_and(|(_, rest)| rest.contains('@')),
    })
}
