//! The size of the manual, and what its pages name. `tests/servers/tour.rs` runs the commands that need no real hosts.

use std::fs;

use cachewright_test_servers::files::repo_path;
use regex::Regex;

use crate::support::cli::{cachewright, capture};

/// The name and text of each file directly in `docs/`.
fn pages() -> Vec<(String, String)> {
    let entries = fs::read_dir(repo_path("docs")).unwrap().map(|entry| entry.unwrap());
    let files = entries.filter(|entry| entry.path().is_file());
    files
        .map(|file| (file.file_name().into_string().unwrap(), fs::read_to_string(file.path()).unwrap()))
        .collect()
}

#[test]
fn it_can_be_read_in_an_evening() {
    let pages = pages();
    let words: usize = pages.iter().map(|(_, text)| text.split_whitespace().count()).sum();
    assert!(
        pages.len() <= 26 && words <= 42_000,
        "{} files have {words} words: remove something",
        pages.len()
    );
}

#[test]
fn the_readme_lists_every_page() {
    let readme = fs::read_to_string(repo_path("README.md")).unwrap();
    for (name, _) in pages().iter().filter(|(name, _)| name != "SUMMARY.md") {
        assert!(readme.contains(&format!("](docs/{name}) |")), "{name}");
    }
}

#[test]
fn every_command_has_options_that_exist() {
    // A command is at the start of a line or a code span, after a variable or after a pipe.
    let command = Regex::new(r"(?m)(?:^ *|`|\| |=\S+ )cachewright ([a-z][^`#>|;\n]*)").unwrap();
    let substitution = Regex::new(r#""\$\(.*\)""#).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut count = 0;
    for (name, text) in pages().iter().filter(|(name, _)| name != "commands.md") {
        // Outside of code, a line can also start with the name of the program.
        let parts = text.split("```").enumerate();
        for (index, part) in parts {
            let is_prose = index % 2 == 0;
            for found in command.captures_iter(part).filter(|found| !is_prose || found[0].starts_with('`')) {
                let line = substitution.replace_all(&found[1], "VALUE");
                let words = line.split_whitespace().take_while(|word| *word != "--");
                let run = capture(cachewright().args(words).arg("--help").current_dir(&dir));
                assert_eq!(run.code, Some(0), "{name}: {}\n{}", &found[0], run.combined_output());
                count += 1;
            }
        }
    }
    assert!(count > 40, "{count}");
}

#[test]
fn every_named_file_of_the_repository_exists() {
    let path = Regex::new(r"\b(?:examples|packaging|benches|templates/clients)/[\w./-]*\w").unwrap();
    for (name, text) in pages() {
        for found in path.find_iter(&text) {
            assert!(repo_path(found.as_str()).exists(), "{name}: {}", found.as_str());
        }
    }
}
