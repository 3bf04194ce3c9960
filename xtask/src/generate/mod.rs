//! `cargo xtask generate`: every committed file that is derived from the code. Test snapshots belong to `cargo insta`.

mod cli_output;
mod contents;
mod language;
mod rules;
mod templates;

use anyhow::{Context, Result, ensure};
use similar::TextDiff;

use crate::{read, write};

/// In a page, everything below this line is generated.
const MARKER: &str = "<!-- Generated from here on: run `cargo xtask generate`. -->\n";

struct GeneratedFile {
    /// Relative to the repository root.
    path: String,
    text: String,
}

impl GeneratedFile {
    fn new(path: &str, text: String) -> Self {
        GeneratedFile { path: path.to_owned(), text }
    }

    /// Keeps the hand-written part of a page, and replaces what follows [`MARKER`].
    fn below_marker(path: &str, generated: &str) -> Result<Self> {
        let page = read(path)?;
        let (prose, _) =
            page.split_once(MARKER).with_context(|| format!("{path} needs the line {MARKER}"))?;
        Ok(Self::new(path, format!("{prose}{MARKER}\n{}", generated.trim_start())))
    }
}

pub(crate) fn run(check: bool) -> Result<()> {
    let mut files = vec![
        GeneratedFile::new("schemas/spec.schema.json", cachewright_explain::schema::schema(&[])),
        GeneratedFile::below_marker("docs/language.md", &language::markdown())?,
        GeneratedFile::below_marker("docs/templates.md", &templates::markdown())?,
    ];
    files.extend(rules::generate()?);
    files.extend(contents::generate()?);
    files.extend(cli_output::generate()?);

    let mut stale = Vec::new();
    for GeneratedFile { path, text } in files {
        let current = read(&path).unwrap_or_default();
        if current == text {
            continue;
        }
        if check {
            eprint!("{}", TextDiff::from_lines(&current, &text).unified_diff().header(&path, "generated"));
            stale.push(path);
        } else {
            write(&path, &text)?;
        }
    }
    ensure!(stale.is_empty(), "out of date: {}; run `cargo xtask generate`", stale.join(", "));
    Ok(())
}
