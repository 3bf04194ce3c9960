//! Changes that come with another engine or version: whether the data still loads, and how to keep the old defaults.

use cachewright_change::compatibility::{Compatibility, DataFormat, can_share_cluster};
use cachewright_change::risks::{
    can_restart_without_files, foreign_data, incompatible_data, mixed_cluster, no_way_back, setting_hazard,
};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Hazard, Risk, Subject};
use cachewright_diagnostic::{Help, Literal, Suggestion, Syntax};
use cachewright_model::{ConfigValue, NodeKind, SettingKey};
use cachewright_servers::catalog::{Engine, MinorVersion, Target, directive, minor, supported_minors};
use cachewright_servers::names::{APPENDDIRNAME, LOCALE_COLLATE};
use cachewright_servers::value::{Defaults, Value};

use super::ServerPair;

/// The change to another engine or version, with its risk for the data and notes on how to roll it out. `None` if both
/// stay the same.
pub(super) fn version_change(servers: &ServerPair<'_, '_>) -> Option<Change> {
    let ServerPair { nodes: [_, new_node], targets: [old, new], configs: [running, wanted], .. } = servers;
    if (old.engine, old.versions) == (new.engine, new.versions) {
        return None;
    }
    let old_name = engine_and_version(old);
    let new_name = engine_and_version(new);
    let span = new_node.deployment.version_span;
    let mut change = Change::new(
        Subject::Version,
        ChangeClass::Changed,
        ComparedValue::Text(new_name.clone()),
        ComparedValue::Text(old_name.clone()),
    )
    .action(Action::Restart)
    .with_span(Some(span));

    let Some(before) = minor(old, old.versions.first) else { return Some(change) };
    let Some(after) = minor(new, new.versions.first) else { return Some(change) };
    // A patch release keeps the format of the data. Sentinels and memcached have no data files.
    if (old.engine, before.range) == (new.engine, after.range) || !new_node.deployment.is_server() {
        return Some(change);
    }

    // First the cases in which the new version cannot take over.
    let has_data_files = servers.has_data_files;
    if new_node.deployment.in_cluster() && !can_share_cluster(old.release(), new.release()) {
        return Some(change.risky(mixed_cluster(&old_name, &new_name)));
    }
    let compatibility = Compatibility::new(running, wanted);
    // Files in a foreign format do not matter if the data can move by replication.
    if has_data_files
        && compatibility.format == Some(DataFormat::Foreign)
        && !can_restart_without_files(new_node)
    {
        return Some(change.risky(foreign_data(&old_name, &new_name)));
    }
    if has_data_files && compatibility.format == Some(DataFormat::Unreadable) {
        // Older versions do not look for append-only files in a directory.
        let misses_aof = old.has_directive(APPENDDIRNAME) && !new.has_directive(APPENDDIRNAME);
        return Some(change.risky(incompatible_data(&old_name, &new_name, misses_aof)));
    }

    // The move works. What remains is whether it can be undone, and how to roll it out.
    let mut notes = Vec::new();
    if has_data_files && before.can_load_data_from(after) {
        notes.push(format!(
            "copy each data directory before the first start, to be able to go back: {old_name} can load the \
             files of {new_name}, unless they contain data types that {old_name} does not have"
        ));
    } else if has_data_files {
        change = change.risky(Hazard::new([Risk::Irreversible], no_way_back(old.release(), new.release())));
        notes.push(format!("only {} can load the data files of {new_name}", compatible_versions(after)));
    }
    let conditions = compatibility.conditions();
    if !conditions.is_empty() {
        notes.push(format!(
            "this only works if there are no {}; `plan` checks that",
            conditions.join(", no ")
        ));
    }
    // The check of the locale came with this setting.
    let starts_to_check_locale = !old.has_directive(LOCALE_COLLATE) && new.has_directive(LOCALE_COLLATE);
    if starts_to_check_locale
        && servers.inherits_locale
        && wanted.text(LOCALE_COLLATE).is_none_or(str::is_empty)
    {
        notes.push(format!(
            "{new_name} exits if `LANG` names a locale that is not installed: check the host with `locale -a`, or set \
             `locale-collate` to `C`"
        ));
    }
    if can_restart_without_files(new_node) && old.engine != new.engine {
        notes.push(
            "`apply` first moves one replica to the new engine, and compares its keys with the primary's"
                .to_owned(),
        );
    } else if new_node.deployment.has_replicas() {
        notes.push("restart replicas first: a replica on the old version may be unable to replicate from a primary on the new one".to_owned());
    }
    Some(if notes.is_empty() { change } else { change.note(notes.join("; ")) })
}

/// The versions that load the data files of a minor: `redis 8.10 and later`.
fn compatible_versions(writer: &MinorVersion) -> String {
    let mut readers = Vec::new();
    for engine in [Engine::Redis, Engine::Valkey] {
        let minors = supported_minors(engine);
        let Some(first) = minors.iter().position(|minor| minor.can_load_data_from(writer)) else { continue };
        let Some(last) = minors.iter().rposition(|minor| minor.can_load_data_from(writer)) else { continue };
        readers.push(if last + 1 == minors.len() {
            format!("{engine} {} and later", minors[first].range)
        } else {
            format!("{engine} {} to {}", minors[first].range, minors[last].range)
        });
    }
    readers.join(", ")
}

fn engine_and_version(target: &Target) -> String {
    format!("{} {}", target.engine, target.versions)
}

/// Suggests the setting that keeps the old value of a default.
pub(super) fn keep_default(name: &str, [old, new]: [&Target; 2]) -> Option<Action> {
    Some(Action::Edit(Help::new("to keep it", old_default(name, old, new)?), Syntax::Spec))
}

/// The line for `config` that sets the old default. `None` for derived defaults, for settings that
/// some patch releases lack, and if changing back to the old default is risky.
fn old_default(name: &str, old: &Target, new: &Target) -> Option<Suggestion> {
    let value = |target: &Target| {
        let directive = directive(target, name)?;
        directive.at(target.versions.first)?;
        Defaults::for_versions(*target, target.versions).get(directive)
    };
    let key = SettingKey::setting(new, name);
    let old_value = value(old)?;
    let new_value = value(new)?;
    // The suggested line changes the setting from the new default back to the old one.
    let [from, to] = [new_value, old_value].map(|value| ConfigValue::Known(value.clone()));
    if old_value == new_value || setting_hazard(NodeKind::Server, &key, &from, &to).is_some() {
        return None;
    }
    let decode =
        |args: &Vec<Vec<u8>>| args.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect();
    let value = match old_value {
        Value::Bool(on) => Literal::Bool(*on),
        Value::Integer(number) => Literal::Integer(*number),
        _ => Literal::Lines(old_value.to_lines().iter().map(decode).collect()),
    };
    Some(Suggestion::set(name, value))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use cachewright_compile::example::compile_example;

    use super::*;
    use crate::{DiffSide, diff};

    fn spec((engine, minor): &(Engine, &MinorVersion), config: &str) -> String {
        let version = minor.range;
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\n[{engine}.s]\nversion = \"{version}\"\n\
             topology = \"standalone\"\nhosts = [\"a\"]\n[{engine}.s.config]\n{config}"
        )
    }

    /// The `config` lines that a diff of these two specs suggests, to keep the old defaults.
    fn suggested_lines(old: &str, new: &str) -> String {
        let models = [old, new].map(|text| {
            let compiled = compile_example(text, &[]);
            compiled.checked_model().unwrap_or_else(|| panic!("{:#?}\n{text}", compiled.diagnostics))
        });
        let [old, new] = models.each_ref().map(|model| DiffSide { model, files: &[] });
        let mut lines = String::new();
        for change in diff(old, new).nodes.into_iter().flat_map(|node| node.changes) {
            if let Some(Action::Edit(help, _)) = change.action
                && let Some(Suggestion::Set { name, value }) = help.suggestion
            {
                writeln!(lines, "{name} = {}", value.to_toml()).unwrap();
            }
        }
        lines
    }

    #[test]
    fn old_defaults_can_be_kept() {
        let all: Vec<(Engine, &MinorVersion)> = [Engine::Redis, Engine::Valkey]
            .into_iter()
            .flat_map(|engine| supported_minors(engine).iter().map(move |minor| (engine, minor)))
            .collect();
        // Adjacent versions in both directions, including the last Redis and the first Valkey.
        for pair in all.windows(2) {
            for (old, new) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
                let lines = suggested_lines(&spec(old, ""), &spec(new, ""));
                // With those lines in the new spec, nothing is left to suggest.
                assert_eq!(suggested_lines(&spec(old, ""), &spec(new, &lines)), "", "{lines}");
            }
        }
    }
}
