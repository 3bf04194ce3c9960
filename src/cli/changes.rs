//! What `render --check` prints: each change once, without secrets.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use similar::{ChangeTag, TextDiff};

use super::masked::masked;
use crate::diagnostic::counted;
use crate::model::Model;
use crate::render::tree::{Comparison, Difference, TreeError, compare};
use crate::render::{Artifact, MANIFEST, versions};

/// How many unchanged lines to show around a change.
const CONTEXT: usize = 3;
/// How many lines to show of a file's changes.
const LINES: usize = 100;
/// How many different changes to show.
const SHOWN: usize = 20;
/// How many files with the same change to name.
const NAMED: usize = 5;

/// The changes of one run.
#[derive(Debug)]
pub(super) struct Changes {
    folder: PathBuf,
    comparison: Comparison,
    files: BTreeMap<Change, Files>,
    manifest: bool,
    /// The paths of own artifacts below their folders.
    own: Vec<String>,
    /// Servers that need another version, a line each.
    upgrades: Vec<String>,
}

/// A change to a file. The nodes of a deployment often have the same ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    /// The removed and added lines.
    Lines(Vec<String>),
    /// A description.
    Text(String),
}

/// The files that have the same change.
#[derive(Debug, Default)]
struct Files {
    paths: Vec<String>,
    /// The hunks of the first file, line by line.
    hunks: Vec<String>,
}

/// The text to print.
pub(super) struct Report {
    pub(super) text: String,
    /// Whether nothing would change.
    pub(super) clean: bool,
}

impl Changes {
    /// Starts a comparison with the files in a folder.
    pub(super) fn of(folder: &Path, model: &Model) -> Result<Self, TreeError> {
        let comparison = compare(folder)?;
        comparison.is_for(&model.name)?;
        let own = model.own.artifacts.iter().map(|artifact| artifact.path.value.clone()).collect();
        let upgrades = comparison.upgrades(&versions(model));
        let folder = folder.to_owned();
        Ok(Changes { folder, comparison, files: BTreeMap::new(), manifest: false, own, upgrades })
    }

    /// Compares a rendered file.
    pub(super) fn compare(&mut self, artifact: &Artifact) -> Result<(), TreeError> {
        let Some(difference) = self.comparison.with(artifact)? else { return Ok(()) };
        if artifact.path == MANIFEST {
            self.manifest = true;
            return Ok(());
        }
        let (change, hunks) = match difference {
            Difference::Content { secret: false, .. } if self.is_own(&artifact.path) => {
                let why = "differs; not shown, because it may contain secrets";
                (Change::Text(why.to_owned()), Vec::new())
            }
            Difference::Content { old, secret: false } => hunks(&old, &artifact.bytes),
            other => (Change::Text(description(&other, artifact)), Vec::new()),
        };
        let files = self.files.entry(change).or_default();
        if files.paths.is_empty() {
            files.hunks = hunks;
        }
        files.paths.push(artifact.path.clone());
        Ok(())
    }

    /// Whether a file is an artifact that the spec declares.
    fn is_own(&self, path: &str) -> bool {
        let ends_with = |own: &String| {
            path.strip_suffix(own.as_str()).is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
        };
        self.own.iter().any(ends_with)
    }

    /// The report, ordered by the first file of each change.
    pub(super) fn report(mut self, color: bool) -> Report {
        for path in self.comparison.left() {
            let text =
                "no longer in the spec; `render` will delete it unless it was changed by hand".to_owned();
            self.files.entry(Change::Text(text)).or_default().paths.push(path);
        }
        let mut changes: Vec<(Change, Files)> = self.files.into_iter().collect();
        changes.sort_by(|a, b| a.1.paths.cmp(&b.1.paths));
        let files: usize = changes.iter().map(|(_, files)| files.paths.len()).sum();
        let paint = Paint { color };
        let mut text = String::new();
        for (change, files) in changes.iter().take(SHOWN) {
            write_change(&mut text, &self.folder, change, files, paint);
        }
        if let Some(more) = changes.len().checked_sub(SHOWN).filter(|more| *more > 0) {
            let _ = writeln!(text, "and {}", counted(more, "other change"));
        }
        for line in &self.upgrades {
            let _ = writeln!(text, "{line}");
        }
        let folder = self.folder.display();
        let clean = files == 0 && !self.manifest;
        let _ = match (clean, files) {
            (true, _) => writeln!(text, "{folder} is up to date"),
            (false, 0) => writeln!(text, "{folder}/{MANIFEST} is out of date: render again"),
            (false, _) => writeln!(text, "{folder} is out of date, {}: render again", counted(files, "file")),
        };
        Report { text, clean }
    }
}

/// Describes a difference without showing its lines.
fn description(difference: &Difference, artifact: &Artifact) -> String {
    match difference {
        Difference::Missing => "missing".to_owned(),
        Difference::Mode { old } => format!("mode {old:04o} instead of {}", artifact.mode_text()),
        Difference::Content { .. } => "differs; not shown, because it contains secrets".to_owned(),
    }
}

fn write_change(out: &mut String, folder: &Path, change: &Change, files: &Files, paint: Paint) {
    let Files { paths, hunks } = files;
    let Some(first) = paths.first() else { return };
    let first = folder.join(first);
    // Writing to a String cannot fail.
    match change {
        Change::Lines(_) => {
            let _ = writeln!(out, "{}", paint.bold(&format!("--- {}", first.display())));
            let _ = writeln!(out, "{}", paint.bold(&format!("+++ {} (rendered)", first.display())));
            for line in hunks.iter().take(LINES) {
                let _ = writeln!(out, "{}", paint.line(line));
            }
            if hunks.len() > LINES {
                let _ = writeln!(out, "({})", counted(hunks.len() - LINES, "more line"));
            }
        }
        Change::Text(text) => {
            let _ = writeln!(out, "{}: {text}", first.display());
        }
    }
    for path in paths.iter().skip(1).take(NAMED) {
        let _ = writeln!(out, "  the same: {}", folder.join(path).display());
    }
    if let Some(more) = paths.len().checked_sub(NAMED + 1).filter(|more| *more > 0) {
        let _ = writeln!(out, "  and {}", counted(more, "more file"));
    }
    out.push('\n');
}

/// The lines that differ, and the hunks of a unified diff.
fn hunks(old: &[u8], new: &[u8]) -> (Change, Vec<String>) {
    let (old, new) = (masked(&String::from_utf8_lossy(old)), masked(&String::from_utf8_lossy(new)));
    if old == new {
        return (Change::Text("a secret differs; not shown".to_owned()), Vec::new());
    }
    let diff = TextDiff::from_lines(&old, &new);
    let (mut changed, mut lines) = (Vec::new(), Vec::new());
    for hunk in diff.unified_diff().context_radius(CONTEXT).iter_hunks() {
        lines.push(hunk.header().to_string());
        for change in hunk.iter_changes() {
            let sign = match change.tag() {
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
                ChangeTag::Equal => ' ',
            };
            let value = change.value();
            let line = format!("{sign}{}", visible(value.trim_end_matches('\n')));
            if sign != ' ' {
                changed.push(line.clone());
            }
            lines.push(line);
            if !value.ends_with('\n') {
                lines.push("\\ No newline at end of file".to_owned());
            }
        }
    }
    (Change::Lines(changed), lines)
}

/// Escapes characters that could control a terminal.
fn visible(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    for c in line.chars() {
        if c.is_control() && c != '\t' { text.extend(c.escape_debug()) } else { text.push(c) }
    }
    text
}

/// Adds colours if they are wanted.
#[derive(Clone, Copy)]
struct Paint {
    color: bool,
}

impl Paint {
    fn with(self, code: &str, text: &str) -> String {
        if self.color { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text.to_owned() }
    }

    fn bold(self, text: &str) -> String {
        self.with("1", text)
    }

    fn line(self, line: &str) -> String {
        match line.as_bytes().first() {
            Some(b'-') => self.with("31", line),
            Some(b'+') => self.with("32", line),
            Some(b'@') => self.with("36", line),
            _ => line.to_owned(),
        }
    }
}
