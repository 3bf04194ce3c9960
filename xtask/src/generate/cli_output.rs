//! The pages and pictures that are made from the real output of a command.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::GeneratedFile;
use crate::{CLI_NAME, repo_path};

pub(super) fn generate() -> Result<[GeneratedFile; 2]> {
    Ok([graph_picture()?, command_reference()?])
}

/// An option that this many commands have is described only once.
const MIN_SHARING_COMMANDS: usize = 3;
/// In `--help`, the description of an option or argument is indented at least this far.
const DESCRIPTION_INDENT: &str = "        ";

/// docs/commands.md: the `--help` of every command, without its examples.
fn command_reference() -> Result<GeneratedFile> {
    let dir = tempfile::tempdir()?;
    // The names of the commands come from their manual pages, `cachewright-NAME.1`.
    run_cli(dir.path(), "man -o .")?;
    let mut commands = BTreeMap::new();
    for page in fs::read_dir(&dir)? {
        let file_name = page?.file_name().to_string_lossy().into_owned();
        if let Some(name) = file_name.trim_end_matches(".1").strip_prefix("cachewright-") {
            commands.insert(name.to_owned(), help_entries(&run_cli(dir.path(), &format!("{name} --help"))?));
        }
    }
    let mut shared = BTreeSet::new();
    for entry in commands.values().flatten().filter(|entry| option_name(entry).is_some()) {
        if commands.values().filter(|entries| entries.contains(entry)).count() >= MIN_SHARING_COMMANDS {
            shared.insert(entry.as_str());
        }
    }

    let mut page = String::new();
    for (name, entries) in &commands {
        let (common, own): (Vec<&str>, Vec<&str>) =
            entries.iter().map(String::as_str).partition(|entry| shared.contains(entry));
        let names: Vec<String> =
            common.into_iter().filter_map(option_name).map(|name| format!("`{name}`")).collect();
        writeln!(
            page,
            "## {name}\n\n```text\n{}```\n\nShared options: {}.\n",
            own.concat(),
            names.join(", ")
        )?;
    }
    writeln!(page, "## Shared options\n\n```text\n{}```", String::from_iter(shared))?;
    GeneratedFile::below_marker("docs/commands.md", &page)
}

/// Splits a help text into its lines of prose, and its options and arguments with their descriptions. Leaves out empty
/// lines, headings such as `Options:`, and the examples.
fn help_entries(help: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines().map(str::trim_end).take_while(|line| *line != "Examples:") {
        let is_heading = line.ends_with(':') && !line.contains(' ');
        if line.is_empty() || is_heading {
            continue;
        }
        match entries.last_mut() {
            Some(entry) if line.starts_with(DESCRIPTION_INDENT) => entry.extend([line, "\n"]),
            _ => entries.push(format!("{line}\n")),
        }
    }
    entries
}

/// The long name of the option that an entry of [`help_entries`] describes. `None` for other entries.
fn option_name(entry: &str) -> Option<&str> {
    let first_line = entry.strip_prefix("  ")?.lines().next()?;
    first_line.split([' ', '.', '[']).find(|word| word.starts_with("--"))
}

fn graph_picture() -> Result<GeneratedFile> {
    let svg = run_cli(&repo_path("examples/shop"), "graph production.toml --format svg")?;
    Ok(GeneratedFile::new("docs/picture/graph.svg", svg))
}

/// Runs cachewright, which must succeed, and returns its standard output. `args` are separated by spaces.
fn run_cli(dir: &Path, args: &str) -> Result<String> {
    // xtask acts as cachewright when it is started under that name: see `main`.
    let output = Command::new(std::env::current_exe()?)
        .arg0(CLI_NAME)
        .args(args.split(' '))
        .current_dir(dir)
        .env_clear()
        .output()?;
    let stdout = String::from_utf8(output.stdout)?;
    let stderr = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "`{CLI_NAME} {args}` failed ({})\n{stdout}{stderr}", output.status);
    Ok(stdout)
}
