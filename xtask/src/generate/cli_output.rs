//! Pictures and examples that show the real output of a command.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::GeneratedFile;
use crate::{CLI_NAME, read, repo_path};

const EXIT_CLEAN: i32 = 0;
const EXIT_FINDINGS: i32 = 1;

pub(super) fn generate() -> Result<[GeneratedFile; 4]> {
    Ok([graph_picture()?, json_example()?, upgrade_example()?, command_reference()?])
}

/// docs/commands.md: the `--help` of every command.
fn command_reference() -> Result<GeneratedFile> {
    let dir = tempfile::tempdir()?;
    // The names of the commands come from their manual pages, `cachewright-NAME.1`.
    run_cli(dir.path(), "man -o .", EXIT_CLEAN)?;
    let mut sections = BTreeSet::new();
    for page in fs::read_dir(&dir)? {
        let file_name = page?.file_name().to_string_lossy().into_owned();
        if let Some(name) = file_name.trim_end_matches(".1").strip_prefix("cachewright-") {
            let help = output_as_code_block(dir.path(), &format!("{name} --help"))?;
            sections.insert(format!("\n## {name}\n\n{help}"));
        }
    }
    let overview = output_as_code_block(dir.path(), "--help")?;
    let sections = describe_shared_options_once(&String::from_iter(sections));
    GeneratedFile::below_marker("docs/commands.md", &(overview + &sections))
}

/// Moves the descriptions that several commands share to a last section. The commands keep the option's name.
fn describe_shared_options_once(sections: &str) -> String {
    const MIN_COMMANDS: usize = 3;
    let paragraphs: Vec<&str> = sections.split("\n\n").collect();
    let mut kept = Vec::new();
    let mut shared = BTreeSet::new();
    for &paragraph in &paragraphs {
        let name = paragraph.lines().next().unwrap_or_default();
        // The last option of a command may have the end of the code block in its paragraph.
        let is_option = name.trim_start().starts_with('-') && !paragraph.contains("```");
        if is_option && paragraphs.iter().filter(|other| **other == paragraph).count() >= MIN_COMMANDS {
            kept.push(name);
            shared.insert(paragraph);
        } else {
            kept.push(paragraph);
        }
    }
    let shared = Vec::from_iter(shared).join("\n\n");
    format!("{}\n## Shared options\n\n```text\n{shared}\n```\n", kept.join("\n\n"))
}

/// What a successful command prints, as a Markdown code block without trailing spaces.
fn output_as_code_block(dir: &Path, args: &str) -> Result<String> {
    let text = run_cli(dir, args, EXIT_CLEAN)?;
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    Ok(format!("```text\n{}\n```\n", lines.join("\n")))
}

fn graph_picture() -> Result<GeneratedFile> {
    let svg = run_cli(&repo_path("examples/shop"), "graph production.toml --format svg", EXIT_CLEAN)?;
    Ok(GeneratedFile::new("docs/picture/graph.svg", svg))
}

/// Checks the page's TOML block, and puts the result into its JSON block.
fn json_example() -> Result<GeneratedFile> {
    let path = "docs/json.md";
    let mut page = read(path)?;
    let dir = tempfile::tempdir()?;
    fs::create_dir(dir.path().join("prod"))?;
    fs::write(dir.path().join("prod/shop.toml"), &page[code_block(&page, "toml").context(path)?])?;
    let json = run_cli(dir.path(), "check --format json prod/shop.toml", EXIT_FINDINGS)?;
    page.replace_range(code_block(&page, "json").context(path)?, &json);
    Ok(GeneratedFile::new(path, page))
}

fn upgrade_example() -> Result<GeneratedFile> {
    let path = "docs/upgrade.md";
    let mut page = read(path)?;
    let plan = run_cli(&repo_path("xtask/data/upgrade"), "upgrade shop.toml --to 8.12", EXIT_FINDINGS)?;
    page.replace_range(code_block(&page, "text").context(path)?, &plan);
    Ok(GeneratedFile::new(path, page))
}

/// Runs cachewright, which must exit with `exit_code`, and returns its standard output. `args` are separated by spaces.
fn run_cli(dir: &Path, args: &str, exit_code: i32) -> Result<String> {
    // xtask acts as cachewright when it is started under that name: see `main`.
    let output = Command::new(std::env::current_exe()?)
        .arg0(CLI_NAME)
        .args(args.split(' '))
        .current_dir(dir)
        .env_clear()
        .output()?;
    let stdout = String::from_utf8(output.stdout)?;
    let stderr = String::from_utf8(output.stderr)?;
    ensure!(
        output.status.code() == Some(exit_code),
        "`{CLI_NAME} {args}` should exit with {exit_code} ({})\n{stdout}{stderr}",
        output.status
    );
    Ok(stdout)
}

/// The byte range of the content of the first fenced code block in `language`.
fn code_block(page: &str, language: &str) -> Result<Range<usize>> {
    let fence = format!("```{language}\n");
    let start = page.find(&fence).with_context(|| format!("no `{language}` code block"))? + fence.len();
    let length = page[start..].find("```\n").context("unclosed code block")?;
    Ok(start..start + length)
}
