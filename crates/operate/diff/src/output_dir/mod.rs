//! What rendering changes in an output directory: line diffs without secrets, and hazards for the next restart.

pub mod report;

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_change::risks::{DATA_SETTINGS, ENABLE_AOF_FIRST, setting_hazard};
use cachewright_model::{ConfigValue, Model, NodeKind, SettingKey};
use cachewright_render::output_dir::{ExistingFile, FileOrigin, OutputComparison};
use cachewright_render::{Artifact, conf_file_name};
use cachewright_scan::{read_edited, read_rendered};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::APPENDONLY;
use cachewright_servers::text::conf::ConfDoc;
use cachewright_servers::value::{Value, parse_config_get};
use similar::{ChangeTag, TextDiff};

const ENGINES: [Engine; 2] = [Engine::Redis, Engine::Valkey];

/// How a file in the output directory differs from what the spec renders.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileChange {
    /// The spec renders the file, but the directory does not have it.
    Missing,
    /// `render` wrote the file earlier, but the spec no longer has it.
    Obsolete,
    /// `render` did not write the file.
    Foreign,
    /// The file has the wrong permissions.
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
    // Files with line diffs are grouped by only their removed and added lines, because the context differs between
    // nodes. Each group shows the diff of its first file.
    let mut by_edits = BTreeMap::new();
    for file in &comparison.changed {
        let path = file.new.path.as_str();
        match &file.old {
            None => by_change.entry(FileChange::Missing).or_default().push(path),
            Some(old) if may_contain_secrets(old, file.new, model) => {
                by_change.entry(FileChange::Secret).or_default().push(path);
            }
            Some(old) => {
                let old_text = String::from_utf8_lossy(&old.bytes);
                let new_text = String::from_utf8_lossy(&file.new.bytes);
                let (_, paths) = by_edits.entry(edits(&old_text, &new_text)).or_insert_with(|| {
                    let lines = diff_lines(Path::new(path), &old_text, old.origin, &new_text);
                    (FileChange::Lines(lines), Vec::new())
                });
                paths.push(path);
            }
        }
    }
    for (file, old) in comparison.wrong_mode.iter().filter(|(file, old)| modes_differ(*old, file.mode)) {
        by_change.entry(FileChange::Mode { old: *old, new: file.mode }).or_default().push(&file.path);
    }
    for path in comparison.obsolete.iter().chain(&comparison.obsolete_but_edited) {
        by_change.entry(FileChange::Obsolete).or_default().push(path);
    }
    for path in &comparison.foreign {
        by_change.entry(FileChange::Foreign).or_default().push(path);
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
    Path::new(&file.path).ends_with(suffix)
}

/// Git only keeps the executable bit, so other bits are ignored, except that private files must be private.
fn modes_differ(old: u32, new: u32) -> bool {
    (old ^ new) & 0o100 != 0 || (is_private(new) && !is_private(old))
}

/// Whether neither the group nor others have any permission.
fn is_private(mode: u32) -> bool {
    (mode & 0o070, mode & 0o007) == (0, 0)
}

/// The removed and added lines. They are not masked, so they are only for telling changes apart.
fn edits(old: &str, new: &str) -> Vec<(ChangeTag, String)> {
    let diff = TextDiff::from_lines(old, new);
    let changes = diff.iter_all_changes().filter(|change| change.tag() != ChangeTag::Equal);
    changes.map(|change| (change.tag(), change.value().trim_end_matches('\n').to_owned())).collect()
}

/// A unified diff of two versions of a file, with secrets masked.
fn diff_lines(path: &Path, old: &str, origin: FileOrigin, new: &str) -> Vec<DiffLine> {
    // Both functions mark the secrets. A file that was edited by hand can contain anything, so more of it is hidden.
    let new = read_rendered(path, new);
    let old = if origin == FileOrigin::Rendered { read_rendered(path, old) } else { read_edited(old, &new) };
    let [old_lines, new_lines]: [Vec<&str>; 2] =
        [&old, &new].map(|file| file.split_inclusive('\n').collect());
    let diff = TextDiff::from_slices(&old_lines, &new_lines);
    let mut lines = Vec::new();
    for hunk in diff.unified_diff().iter_hunks() {
        lines.push(DiffLine::HunkHeader(hunk.header().to_string()));
        for change in hunk.iter_changes() {
            // Take an unchanged line from the new file: we render that line, so it need not be hidden.
            let (file, line) = match (change.new_index(), change.old_index()) {
                (Some(index), _) => (&new, new_lines[index]),
                (None, Some(index)) => (&old, old_lines[index]),
                (None, None) => continue,
            };
            lines.push(DiffLine::Text(change.tag(), file.slice_ref(line.trim_end_matches('\n')).masked()));
            if change.missing_newline() {
                lines.push(DiffLine::MissingNewline);
            }
        }
    }
    lines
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
    if setting == APPENDONLY && new == Value::Bool(true) {
        return Some(ENABLE_AOF_FIRST.to_owned());
    }
    let key = SettingKey::Setting(setting.to_owned());
    let old = ConfigValue::Known(old);
    let new = ConfigValue::Known(new);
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
}
