//! The generated parts of `docs/rules/`: the index, and each page's level, group and example output.

use std::fmt::Write as _;
use std::fs;

use anyhow::{Context, Result, bail, ensure};
use cachewright_check::example_output;
use cachewright_diagnostic::{Enabled, Level, Rule, RuleGroup};
use cachewright_explain::rules::level_label;
use cachewright_lint::example::Example;

use super::GeneratedFile;
use crate::repo_path;

pub(super) fn generate() -> Result<Vec<GeneratedFile>> {
    let mut files = vec![GeneratedFile::below_marker("docs/rules/README.md", &index()?)?];
    for rule in Rule::all() {
        let path = format!("docs/rules/{}.md", rule.name);
        files.push(GeneratedFile::new(&path, page(rule).with_context(|| path.clone())?));
    }
    for entry in fs::read_dir(repo_path("docs/rules"))? {
        let path = format!("docs/rules/{}", entry?.file_name().display());
        ensure!(files.iter().any(|file| file.path == path), "{path} belongs to no rule");
    }
    Ok(files)
}

fn index() -> Result<String> {
    let mut text = String::new();
    for group in RuleGroup::iter() {
        writeln!(text, "\n## {}\n\n| rule | level | finds |\n|---|---|---|", group.name())?;
        for rule in Rule::all().filter(|rule| rule.group == group) {
            writeln!(text, "| [{0}]({0}.md) | {1} | {2} |", rule.name, level_label(rule), rule.summary())?;
        }
    }
    Ok(text)
}

/// The rule's page, with a new level line below its summary and the real output of its example.
fn page(rule: &'static Rule) -> Result<String> {
    let [title, summary, mut body] = rule.page.splitn(3, "\n\n").collect::<Vec<_>>()[..] else {
        bail!("expected a title, a summary and a description");
    };
    ensure!(title == format!("# {}", rule.name), "the title must be the rule's name");
    // Drop the old level line. A new page has none yet.
    if let Some((first, rest)) = body.split_once("\n\n")
        && first.starts_with('*')
        && first.contains("; group ")
    {
        body = rest;
    }
    let header = format!("{title}\n\n{summary}\n\n*{}; group {}.*", describe_level(rule), rule.group.name());
    // `check` does not run these rules, so they have no example spec.
    if !rule.is_offline() {
        return Ok(format!("{header}\n\n{body}"));
    }
    // The last `text` block of a page has the output of its example.
    let (before, rest) =
        body.rsplit_once("```text\n").context("no `text` code block for the example's output")?;
    let (_, after) = rest.split_once("```\n").context("unclosed code block")?;
    Ok(format!("{header}\n\n{before}```text\n{}```\n{after}", example_output(&Example::failing(rule))))
}

fn describe_level(rule: &Rule) -> String {
    match (rule.enabled, rule.level) {
        (Enabled::Always, Level::Error) if rule.is_offline() => "Always an error".into(),
        (Enabled::Always, level) => format!("Level {}, which `[lints]` cannot change", level.name()),
        (Enabled::ByDefault, Level::Error) => "An error by default".into(),
        (Enabled::ByDefault, Level::Warning) => "A warning by default".into(),
        (Enabled::ByDefault, level) => format!("Level {} by default", level.name()),
    }
}
