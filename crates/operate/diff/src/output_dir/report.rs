//! The output of `render` and `render --check`.

use std::fmt::Write as _;
use std::path::Path;

use anstyle::{AnsiColor, Style};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::{closest_match, first_of, pluralize};
use cachewright_render::output_dir::{FileOrigin, OutputComparison, VersionChange};
use cachewright_render::{Artifact, MANIFEST};
use similar::ChangeTag;

use crate::output_dir::{DiffLine, FileChange, data_hazards};

// These limits keep the output readable for a large fleet.
const MAX_CHANGES: usize = 20;
const MAX_LINES_PER_CHANGE: usize = 100;
const MAX_PATHS_PER_CHANGE: usize = 5;
const MAX_SUGGESTED_PATHS: usize = 20;

/// What `render` would change in `dir`.
pub fn pending_changes(
    dir: &Path,
    comparison: &OutputComparison<'_>,
    changes: &[(FileChange, Vec<&str>)],
    color: bool,
) -> String {
    let mut out = String::new();
    for (change, paths) in changes.iter().take(MAX_CHANGES) {
        let Some((first, others)) = paths.split_first() else { continue };
        out += &describe(&dir.join(first), change, color);
        for path in others.iter().take(MAX_PATHS_PER_CHANGE) {
            let _ = writeln!(out, "  also in {}", dir.join(path).display());
        }
        if others.len() > MAX_PATHS_PER_CHANGE {
            let _ = writeln!(out, "  and {}", pluralize(others.len() - MAX_PATHS_PER_CHANGE, "more file"));
        }
        out.push('\n');
    }
    if changes.len() > MAX_CHANGES {
        let _ = writeln!(out, "and {}", pluralize(changes.len() - MAX_CHANGES, "other change"));
    }
    out.extend(comparison.version_changes.iter().map(version_change));
    let dir = dir.display();
    let _ = match changes.iter().map(|(_, paths)| paths.len()).sum::<usize>() {
        0 if comparison.manifest_changed => writeln!(out, "{dir}/{MANIFEST} is out of date: render again"),
        0 => writeln!(out, "{dir} is up to date"),
        files if files == comparison.foreign.len() => {
            writeln!(out, "{dir} has {} that `render` did not write", pluralize(files, "file"))
        }
        files => writeln!(out, "{dir} is out of date, {}: render again", pluralize(files, "file")),
    };
    out
}

fn describe(path: &Path, change: &FileChange, color: bool) -> String {
    let text = match change {
        FileChange::Missing => "missing",
        FileChange::Obsolete => {
            "no longer in the spec; `render` will delete it unless it was changed by hand"
        }
        FileChange::Foreign => {
            "`render` did not write it, and will not delete it: move it out of this directory"
        }
        FileChange::Mode { old, new } => &format!("mode {old:04o} instead of {new:04o}"),
        FileChange::Secret => "differs; not shown, because it may contain secrets",
        FileChange::Lines(lines) => return unified_diff(path, lines, color),
    };
    format!("{}: {text}\n", path.display())
}

fn unified_diff(path: &Path, lines: &[DiffLine], color: bool) -> String {
    let mut out = String::new();
    let mut push = |style: Style, prefix: &str, text: &str| {
        let style = if color { style } else { Style::new() };
        let _ = writeln!(out, "{style}{prefix}{}{style:#}", escape_controls_inline(text));
    };
    push(Style::new().bold(), "--- ", &path.to_string_lossy());
    push(Style::new().bold(), "+++ ", &format!("{} (rendered)", path.display()));
    for line in lines.iter().take(MAX_LINES_PER_CHANGE) {
        match line {
            DiffLine::HunkHeader(header) => push(AnsiColor::Cyan.on_default(), "", header),
            DiffLine::Text(ChangeTag::Delete, text) => push(AnsiColor::Red.on_default(), "-", text),
            DiffLine::Text(ChangeTag::Insert, text) => push(AnsiColor::Green.on_default(), "+", text),
            DiffLine::Text(ChangeTag::Equal, text) => push(Style::new(), " ", text),
            DiffLine::MissingNewline => push(Style::new(), "\\ ", "No newline at end of file"),
        }
    }
    if lines.len() > MAX_LINES_PER_CHANGE {
        let _ = writeln!(out, "({})", pluralize(lines.len() - MAX_LINES_PER_CHANGE, "more line"));
    }
    out
}

/// What `render` has changed in `dir`, with warnings first.
pub fn summary(dir: &Path, comparison: &OutputComparison<'_>) -> String {
    let mut out = String::new();
    for path in &comparison.obsolete_but_edited {
        let _ = writeln!(
            out,
            "warning: {} is no longer in the spec, but was changed by hand: it is kept, and no longer managed by `render`",
            dir.join(path).display()
        );
    }
    // An emergency fix must not get lost unnoticed.
    let edited: Vec<&str> = comparison.overwritten_paths(FileOrigin::Edited).collect();
    if !edited.is_empty() {
        let files = pluralize(edited.len(), "file");
        let paths = first_of(&edited, MAX_PATHS_PER_CHANGE);
        let _ = writeln!(
            out,
            "warning: {files} had been changed by hand, and these changes were overwritten: {paths}"
        );
    }
    out += &hazard_warnings(dir, comparison);

    let mut details = Vec::new();
    if comparison.unchanged > 0 {
        details.push(format!("{} unchanged", comparison.unchanged));
    }
    if !comparison.wrong_mode.is_empty() {
        details.push(format!("the mode of {} corrected", pluralize(comparison.wrong_mode.len(), "file")));
    }
    if !comparison.obsolete.is_empty() {
        details.push(format!("{} removed", comparison.obsolete.len()));
    }
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join(", ")) };
    let _ = writeln!(
        out,
        "{} written to {}{details}",
        pluralize(comparison.changed.len(), "file"),
        dir.display()
    );
    out.extend(comparison.version_changes.iter().map(version_change));
    out
}

/// A warning for each changed setting that affects which data a server loads at its next start.
pub fn hazard_warnings(dir: &Path, comparison: &OutputComparison<'_>) -> String {
    let mut out = String::new();
    for (hazard, paths) in data_hazards(comparison) {
        let paths = dir.join(first_of(&paths, 1));
        let _ =
            writeln!(out, "warning: {}: `{}` changed: {}", paths.display(), hazard.setting, hazard.warning);
    }
    if !out.is_empty() {
        out += "before you restart these servers, make sure that they find their data; where there is a start.sh, run `start.sh --check`\n";
    }
    out
}

fn version_change(VersionChange { deployment, old, new, needs_install }: &VersionChange) -> String {
    if !needs_install {
        return format!("{deployment}: {old} becomes {new}\n");
    }
    format!(
        "{deployment}: {old} becomes {new}: install {new} on the hosts, because the rendered files do not change the binary\n"
    )
}

/// The error message for a path that is not among the rendered files.
pub fn unknown_file(path: &str, files: &[Artifact]) -> String {
    let paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
    let hint = match closest_match(path, paths.iter().copied()) {
        Some(similar) => format!("did you mean `{similar}`?"),
        None if paths.len() <= MAX_SUGGESTED_PATHS => format!("its files are:\n  {}", paths.join("\n  ")),
        None => format!(
            "its files are:\n  {}\n  and {} more, which `-o DIR` writes out",
            paths[..MAX_SUGGESTED_PATHS].join("\n  "),
            paths.len() - MAX_SUGGESTED_PATHS
        ),
    };
    format!("the spec renders no file `{path}`; {hint}")
}

/// The error message for a name that several rendered files have.
pub fn ambiguous_file(name: &str, paths: &[&str]) -> String {
    format!("the spec renders several `{name}`: choose one of {}", first_of(paths, MAX_PATHS_PER_CHANGE))
}
