//! Runs the `console` blocks of README.md and the tutorial as they are printed, and compares their output.

use std::process::Command;

use cachewright_test_servers::files::{repo_path, tree, write};
use cachewright_test_servers::servers::{Engine, Servers};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};
use regex::Regex;

use crate::support::cli::{BINARY, capture};

const SEPARATOR: &str = "--- next command";

/// The commands of a page, each with its printed output. A `toml` block becomes the default spec.
fn commands(page: &str) -> Vec<(String, String)> {
    let (mut commands, mut language) = (Vec::<(String, String)>::new(), None);
    for event in Parser::new(page) {
        match (event, language.as_deref()) {
            (Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))), _) => language = Some(name),
            (Event::End(TagEnd::CodeBlock), _) => language = None,
            (Event::Text(text), Some("toml")) => {
                commands.push((format!("cat >cachewright.toml <<'END'\n{text}END"), String::new()));
            }
            (Event::Text(text), Some("console")) => {
                for line in text.split_inclusive('\n') {
                    match line.strip_prefix("$ ") {
                        Some(command) => commands.push((command.trim().to_owned(), String::new())),
                        None => commands.last_mut().unwrap().1.push_str(line),
                    }
                }
            }
            _ => {}
        }
    }
    commands
}

/// `…` stands for any text, and times may differ.
fn pattern(printed: &str) -> Regex {
    let escaped = regex::escape(printed).replace("\n…\n", "\n…").replace("…\n", "…").replace('…', "(?s:.*)");
    let times = Regex::new(r"[0-9]+(\\\.[0-9])?s(\\\)|\n)").unwrap();
    Regex::new(&format!("^{}$", times.replace_all(&escaped, "[0-9.]+s$2"))).unwrap()
}

fn follow(page: &str, version: &str) {
    let (dir, server) = (tempfile::tempdir().unwrap(), Servers::get(Engine::Redis, version));
    for (path, bytes) in tree(&repo_path("examples/existing")) {
        write(&dir.path().join("examples/existing").join(path), &bytes, 0o644);
    }
    let commands = commands(&std::fs::read_to_string(repo_path(page)).unwrap());
    let lines: Vec<String> =
        commands.iter().map(|(command, _)| format!("{command}\necho '{SEPARATOR}'")).collect();
    let script = format!("exec 2>&1; trap 'cachewright down >/dev/null' EXIT\n{}", lines.join("\n"));
    let bin = |binary: &std::path::Path| binary.parent().unwrap().display().to_string();
    let path = format!("{}:{}:/usr/bin:/bin", bin(BINARY.as_ref()), bin(&server.binary));
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(&dir).env_clear().env("PATH", path).env("HOME", dir.path());
    let output = capture(&mut shell).out;
    let results: Vec<&str> = output.split(&format!("{SEPARATOR}\n")).collect();
    assert!(commands.len() > 8 && results.len() > commands.len(), "{output}");
    // The pages say that the servers may have another version than the spec.
    let version_warning = Regex::new(r"(?m)^warning: Redis [0-9.]+ (stands in for|on) .*\n").unwrap();
    for ((command, printed), result) in commands.iter().zip(results) {
        let result = version_warning.replace_all(result, "");
        assert!(pattern(printed).is_match(&result), "$ {command}\n{result}\n{page} shows:\n{printed}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_readme_works_as_printed() {
    // What Debian 12 installs.
    follow("README.md", "7.0");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_tutorial_works_as_printed() {
    follow("docs/tutorial.md", "8.8");
}
