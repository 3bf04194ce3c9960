//! The pages and pictures that are made from the real output of a command.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::GeneratedFile;
use crate::{CLI_NAME, repo_path};

pub(super) fn generate() -> Result<[GeneratedFile; 2]> {
    Ok([graph_picture()?, command_reference()?])
}

/// An option that this many commands have is described only once.
const MIN_SHARING_COMMANDS: usize = 3;
/// In a help text, a line that continues a description is indented at least this far.
const DESCRIPTION_INDENT: &str = "        ";

/// An option or an argument of a command.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Parameter {
    /// As the help shows it, such as `-o, --out <PATH>`.
    syntax: String,
    description: String,
}

impl Parameter {
    /// `None` for an argument.
    fn long_name(&self) -> Option<&str> {
        self.syntax.split([' ', '.', '[']).find(|word| word.starts_with("--"))
    }

    fn list_item(&self) -> String {
        format!("- `{}`: {}\n", self.syntax, self.description)
    }
}

/// docs/commands.md: the short help of every command, without its examples.
fn command_reference() -> Result<GeneratedFile> {
    let dir = tempfile::tempdir()?;
    // The names of the commands come from their manual pages, `cachewright-NAME.1`.
    run_cli(dir.path(), "man -o .")?;
    let mut commands = BTreeMap::new();
    for page in fs::read_dir(&dir)? {
        let file_name = page?.file_name().to_string_lossy().into_owned();
        if let Some(name) = file_name.trim_end_matches(".1").strip_prefix("cachewright-") {
            let help = run_cli(dir.path(), &format!("{name} -h"))?;
            let (summary, _) = help.split_once("\n\n").context("a help text starts with a summary")?;
            commands.insert(name.to_owned(), (summary.to_owned(), parameters(&help)));
        }
    }
    let all = || commands.values().flat_map(|(_, parameters)| parameters);
    let is_shared = |option: &&Parameter| {
        option.long_name().is_some() && all().filter(|other| other == option).count() >= MIN_SHARING_COMMANDS
    };

    let mut page = String::new();
    for (name, (summary, parameters)) in &commands {
        let (shared, own): (Vec<&Parameter>, Vec<&Parameter>) = parameters.iter().partition(is_shared);
        let items: String = own.into_iter().map(Parameter::list_item).collect();
        let names: Vec<&str> = shared.into_iter().filter_map(Parameter::long_name).collect();
        writeln!(page, "## {name}\n\n{summary}.\n\n{items}- Shared: `{}`\n", names.join("`, `"))?;
    }
    page.push_str("## Shared options\n\n");
    let shared: BTreeSet<&Parameter> = all().filter(is_shared).collect();
    page.extend(shared.into_iter().map(Parameter::list_item));
    GeneratedFile::below_marker("docs/commands.md", &page)
}

/// The options and arguments in a help text, which are its indented lines before the examples.
fn parameters(help: &str) -> Vec<Parameter> {
    let mut parameters: Vec<Parameter> = Vec::new();
    for line in help.lines().take_while(|line| *line != "Examples:").filter(|line| line.starts_with("  ")) {
        let text = line.trim();
        match parameters.last_mut() {
            Some(last) if line.starts_with(DESCRIPTION_INDENT) => {
                if !last.description.is_empty() {
                    last.description.push(' ');
                }
                last.description.push_str(text);
            }
            _ => {
                // The description starts in this line or in the next.
                let (syntax, description) = text.split_once("  ").unwrap_or((text, ""));
                parameters.push(Parameter {
                    syntax: syntax.to_owned(),
                    description: description.trim().to_owned(),
                });
            }
        }
    }
    parameters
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
