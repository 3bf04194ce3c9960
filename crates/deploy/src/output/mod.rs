//! What rendering changes in an output directory: line diffs without secrets, and hazards for the next restart.

pub mod report;

use std::collections::BTreeMap;

use cachewright_diagnostic::MASK;
use cachewright_model::spec::secrets::may_take_secret;
use cachewright_model::{ConfigValue, Model, NodeKind, SettingKey};
use cachewright_render::tree::{ExistingFile, FileOrigin, OutputComparison};
use cachewright_render::{Artifact, conf_file_name};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::conf::ConfDoc;
use cachewright_servers::value::{Value, parse_config_get};
use similar::{ChangeTag, TextDiff};

use crate::change::hazards::{DATA_SETTINGS, ENABLE_AOF_FIRST, setting_hazard};

const ENGINES: [Engine; 2] = [Engine::Redis, Engine::Valkey];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileChange {
    Missing,
    Obsolete,
    Mode {
        old: u32,
        new: u32,
    },
    /// The content differs, and must not be shown.
    Secret,
    Lines(Vec<DiffLine>),
}

/// A line of a unified diff.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiffLine {
    HunkHeader(String),
    Text(ChangeTag, String),
    MissingNewline,
}

/// Each distinct change with the paths of its files, ordered by path. The nodes of a deployment often share a change.
pub fn file_changes<'c>(
    comparison: &'c OutputComparison<'_>,
    model: &Model,
) -> Vec<(FileChange, Vec<&'c str>)> {
    let mut by_change = BTreeMap::<FileChange, Vec<&str>>::new();
    // Keyed by removed and added lines, because the context differs between nodes.
    let mut by_edits = BTreeMap::new();
    for file in &comparison.changed {
        let path = file.new.path.as_str();
        match &file.old {
            None => by_change.entry(FileChange::Missing).or_default().push(path),
            Some(old) if may_contain_secrets(old, file.new, model) => {
                by_change.entry(FileChange::Secret).or_default().push(path);
            }
            Some(old) => {
                let (edits, lines) = diff_lines(old, file.new);
                by_edits.entry(edits).or_insert((FileChange::Lines(lines), Vec::new())).1.push(path);
            }
        }
    }
    for (file, old) in comparison.wrong_mode.iter().filter(|(file, old)| modes_differ(*old, file.mode)) {
        by_change.entry(FileChange::Mode { old: *old, new: file.mode }).or_default().push(&file.path);
    }
    for path in comparison.obsolete.iter().chain(&comparison.obsolete_but_edited) {
        by_change.entry(FileChange::Obsolete).or_default().push(path);
    }
    let mut changes: Vec<_> = by_change.into_iter().chain(by_edits.into_values()).collect();
    changes.sort_by(|a, b| a.1.cmp(&b.1));
    changes
}

/// Whether the old or the new file may contain secrets. Custom artifacts always may, because their format is unknown.
fn may_contain_secrets(old: &ExistingFile, new: &Artifact, model: &Model) -> bool {
    old.has_secrets
        || is_private(old.mode)
        || new.secrets.iter().any(|slot| slot.filled)
        || model.templates.artifacts.iter().any(|custom| path_ends_with(new, &custom.path.value))
}

fn path_ends_with(file: &Artifact, suffix: &str) -> bool {
    std::path::Path::new(&file.path).ends_with(suffix)
}

/// Git only keeps the executable bit, so other bits are ignored, except that private files must be private.
fn modes_differ(old: u32, new: u32) -> bool {
    (old ^ new) & 0o100 != 0 || (is_private(new) && !is_private(old))
}

fn is_private(mode: u32) -> bool {
    (mode & 0o070, mode & 0o007) == (0, 0)
}

/// Returns the removed and added lines, which are not redacted, and the redacted diff.
fn diff_lines(old: &ExistingFile, new: &Artifact) -> (Vec<(ChangeTag, String)>, Vec<DiffLine>) {
    let has_directives = ["redis.conf", "valkey.conf", "sentinel.conf", "users.acl"]
        .iter()
        .any(|name| path_ends_with(new, name));
    let (old_text, new_text) = (String::from_utf8_lossy(&old.bytes), String::from_utf8_lossy(&new.bytes));
    let diff = TextDiff::from_lines(&*old_text, &*new_text);
    let (mut edits, mut lines) = (Vec::new(), Vec::new());
    for hunk in diff.unified_diff().iter_hunks() {
        lines.push(DiffLine::HunkHeader(hunk.header().to_string()));
        for change in hunk.iter_changes() {
            let (tag, line) = (change.tag(), change.value().trim_end_matches('\n'));
            let text = if tag == ChangeTag::Delete && old.origin != FileOrigin::Rendered {
                redact_handwritten(line)
            } else if has_directives {
                redact_rendered(line)
            } else {
                line.to_owned()
            };
            lines.push(DiffLine::Text(tag, text));
            if change.missing_newline() {
                lines.push(DiffLine::MissingNewline);
            }
            if tag != ChangeTag::Equal {
                edits.push((tag, line.to_owned()));
            }
        }
    }
    (edits, lines)
}

/// A handwritten line can contain anything. It is only shown if it sets a known, non-secret directive to one word.
fn redact_handwritten(line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    let Some(name) = words.first() else { return String::new() };
    let is_plain = words.len() == 2 && !line.contains("://");
    match find_directive(name.trim_matches(['"', '\''])) {
        Some(directive) if is_plain && !may_take_secret(directive) => line.to_owned(),
        Some(directive) => format!("{} {MASK}", directive.name),
        None => MASK.to_owned(),
    }
}

/// Hides what `check` lets a spec contain, but may still be secret: password hashes, URLs, and anything for modules.
fn redact_rendered(line: &str) -> String {
    match line.split(' ').next().unwrap_or_default() {
        "" | "#" | "sentinel" => line.to_owned(),
        "user" => {
            let is_password = |rule: &str| rule.trim_start_matches('"').starts_with(['>', '<', '#', '!']);
            line.split(' ')
                .map(|rule| if is_password(rule) { MASK } else { rule })
                .collect::<Vec<_>>()
                .join(" ")
        }
        name => match find_directive(name) {
            Some(directive) if !directive.secret && name != "loadmodule" && !line.contains("://") => {
                line.to_owned()
            }
            _ => format!("{name} {MASK}"),
        },
    }
}

fn find_directive(name: &str) -> Option<&'static catalog::Directive> {
    ENGINES.into_iter().find_map(|engine| catalog::directive(engine, name))
}

/// A changed setting that affects which data a server loads at its next start.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DataHazard {
    pub setting: &'static str,
    pub warning: String,
}

/// Each hazard with the paths of the configuration files that have it.
pub(crate) fn data_hazards<'a>(comparison: &OutputComparison<'a>) -> BTreeMap<DataHazard, Vec<&'a str>> {
    let mut hazards = BTreeMap::<DataHazard, Vec<&str>>::new();
    for file in &comparison.changed {
        let Some(engine) =
            ENGINES.into_iter().find(|engine| path_ends_with(file.new, conf_file_name(*engine)))
        else {
            continue;
        };
        let Some(old) = &file.old else { continue };
        let confs = [&old.bytes, &file.new.bytes].map(|bytes| ConfDoc::parse(&bytes[..]));
        for setting in DATA_SETTINGS {
            if let [Some(old), Some(new)] =
                confs.each_ref().map(|conf| effective_value(conf, engine, setting))
                && let Some(warning) = restart_warning(setting, old, new)
            {
                hazards.entry(DataHazard { setting, warning }).or_default().push(&file.new.path);
            }
        }
    }
    hazards
}

/// What to check before a server restarts with another value.
fn restart_warning(setting: &str, old: Value, new: Value) -> Option<String> {
    if old == new {
        return None;
    }
    if setting == "appendonly" && new == Value::Bool(true) {
        return Some(ENABLE_AOF_FIRST.to_owned());
    }
    let (key, [old, new]) = (SettingKey::Setting(setting.to_owned()), [old, new].map(ConfigValue::Known));
    setting_hazard(NodeKind::Server, &key, &old, &new).map(|hazard| hazard.warning)
}

/// The last value in the file, or the default. The version that reads the file is not known, but these settings have one
/// argument in all of them. `None` for the default of `dir`, which is the working directory of the process.
fn effective_value(conf: &ConfDoc, engine: Engine, setting: &str) -> Option<Value> {
    let directive = catalog::directive(engine, setting)?;
    let facts = directive.revisions.last()?;
    let text = match conf.directives().filter(|(_, line)| line.has_name(setting)).last() {
        Some((_, line)) => line.args.first()?.value.as_slice(),
        None => facts.default?.as_bytes(),
    };
    parse_config_get(directive, engine, facts.since, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_that_git_does_not_keep_are_ignored() {
        assert!(!modes_differ(0o644, 0o640));
        assert!(!modes_differ(0o664, 0o644));
        assert!(modes_differ(0o644, 0o755));
        assert!(modes_differ(0o755, 0o640));
        assert!(modes_differ(0o644, 0o600));
        assert!(!modes_differ(0o600, 0o600));
    }

    #[test]
    fn handwritten_lines_are_hidden_unless_known_to_be_safe() {
        for line in [
            "requirepass hunter2",
            "  MASTERAUTH \"hunter2 x\"\r",
            "\"req\\x75irepass\" hunter2",
            "requirepass \"hunter2",
            "# requirepass hunter2",
            "primaryauth hunter2",
            "tls-key-file-pass hunter2",
            "user app on >hunter2 ~*",
            "user >hunter2",
            "sentinel hunter2",
            "sentinel auth-pass mymaster hunter2",
            "sentinel sentinel-pass hunter2",
            "export X=\"hunter2\"",
            "ExecStart=/bin/redis-server --requirepass hunter2",
            "logfile redis://:hunter2@h",
            "rename-command CONFIG hunter2",
            "port 6379 # hunter2",
            "hunter2",
        ] {
            assert!(!redact_handwritten(line).contains("hunter"), "{line}");
        }
        assert_eq!(redact_handwritten("maxclients 7"), "maxclients 7");
    }

    #[test]
    fn rendered_lines_hide_hashes_and_module_settings() {
        for (line, redacted) in [
            ("user app on #abc ~*", "user app on ••• ~*"),
            ("loadmodule /m.so key hunter2", "loadmodule •••"),
            ("ldap.bind_passwd hunter2", "ldap.bind_passwd •••"),
        ] {
            assert_eq!(redact_rendered(line), redacted);
        }
        for line in
            ["save 900 1", "sentinel monitor m 10.0.0.1 6379 2", "# requirepass: secret env:P, left out", ""]
        {
            assert_eq!(redact_rendered(line), line);
        }
    }
}
