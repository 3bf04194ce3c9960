//! The lists of pages in the documentation site.

use std::fmt::Write as _;

use anyhow::Result;
use cachewright_diagnostic::Rule;
use cachewright_explain::errors::PAGES;

use super::GeneratedFile;
use crate::read;

/// In docs/SUMMARY.md, the lines that the lists of pages follow.
const RULES: &str = "- [Rules](rules/README.md)\n";
const ERRORS: &str = "- [Errors and log lines](errors/README.md)\n";

pub(super) fn generate() -> Result<[GeneratedFile; 2]> {
    Ok([
        GeneratedFile::new("docs/SUMMARY.md", summary()?),
        GeneratedFile::below_marker("docs/errors/README.md", &error_index()?)?,
    ])
}

/// docs/SUMMARY.md with new lists of pages. Its indented entries are generated, and all other lines are kept.
fn summary() -> Result<String> {
    let mut summary = String::new();
    let old = read("docs/SUMMARY.md")?;
    for line in old.split_inclusive('\n').filter(|line| !line.starts_with("  - ")) {
        summary.push_str(line);
        let (dir, names): (_, Vec<&str>) = match line {
            RULES => ("rules", Rule::all().map(|rule| rule.name).collect()),
            ERRORS => ("errors", PAGES.iter().map(|(name, _)| *name).collect()),
            _ => continue,
        };
        for name in names {
            writeln!(summary, "  - [{name}]({dir}/{name}.md)")?;
        }
    }
    Ok(summary)
}

fn error_index() -> Result<String> {
    let mut table = "| name | meaning |\n|---|---|\n".to_owned();
    for (name, page) in PAGES {
        // A page starts with its title, an empty line and its meaning.
        let meaning = page.lines().nth(2).unwrap_or_default();
        writeln!(table, "| [{name}]({name}.md) | {meaning} |")?;
    }
    Ok(table)
}
