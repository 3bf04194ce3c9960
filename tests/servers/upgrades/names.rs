//! A key, flag, rule, metric or JSON field of the release is only gone if CHANGELOG.md has a step for that.

use std::collections::BTreeSet;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::run_successfully;
use tempfile::TempDir;

use super::{RELEASE, recorded, script};
use crate::support::cli::BINARY;

/// The words in backticks in the heading of each entry that has a step, from the sections about later releases.
fn names_with_a_step(changelog: &str) -> Vec<Vec<&str>> {
    let (later, _) = changelog.split_once(&format!("\n## {RELEASE}")).expect("a section for the release");
    let entries = later.split("\n### ").skip(1).filter(|entry| entry.contains("**Step:**"));
    let spans = entries.flat_map(|entry| entry.lines().next().unwrap().split('`').skip(1).step_by(2));
    spans.map(|span| span.split(['.', ' ']).collect()).collect()
}

/// The lines of `old` that `new` lacks, unless the changelog names them, or the table or command that they were in.
fn gone_without_a_step<'a>(old: &'a str, new: &str, changelog: &str) -> Vec<&'a str> {
    let new: BTreeSet<&str> = new.lines().collect();
    let announced = names_with_a_step(changelog);
    let has_step = |line: &str| {
        let parts: Vec<&str> = line.split(' ').collect();
        (2..=parts.len()).any(|length| {
            let is_gone = !new.contains(parts[..length].join(" ").as_str());
            // A key that is left may have lost one of its forms. A single word that is left, such as `drift`, is in many
            // headings, and must not excuse all that is below it.
            announced.iter().any(|name| parts[1..length].ends_with(name) && (is_gone || name.len() > 1))
        })
    };
    old.lines().filter(|line| !new.contains(line) && !has_step(line)).collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn each_name_that_is_gone_has_its_step() {
    let dir = TempDir::new().unwrap();
    let servers = Servers::get(Engine::Redis, "7.4").binary.parent().unwrap();
    let new = run_successfully(
        script("names.py").arg(BINARY).current_dir(&dir).env("CACHEWRIGHT_SERVERS", servers),
    );
    let old = recorded("names.txt");
    let changelog = std::fs::read_to_string(repo_path("CHANGELOG.md")).unwrap();
    let gone = gone_without_a_step(&old, &new, &changelog);
    assert!(
        gone.is_empty(),
        "name these in the heading of an entry of CHANGELOG.md, with its step: {gone:#?}"
    );
}

#[test]
fn only_a_later_entry_with_a_step_counts() {
    let old =
        "key user\nkey user password\nkey user password env\nrule high-hz\nflag drift\nflag drift --all";
    let new = "key user\nflag drift";
    let gone = |entries: &str, earlier: &str| {
        gone_without_a_step(old, new, &format!("## Unreleased\n{entries}\n## {RELEASE}\n{earlier}"))
    };
    let complete = "\n### `user.password`, `high-hz` and `drift --all` are gone\n**Step:** delete them.";
    assert_eq!(gone(complete, ""), [""; 0]);
    assert_eq!(gone(&complete.replace("drift --all", "check --all"), ""), ["flag drift --all"]);
    assert_eq!(gone(&complete.replace("drift --all", "drift"), ""), ["flag drift --all"]);
    assert_eq!(gone(&complete.replace("**Step:**", ""), "").len(), 4);
    assert_eq!(gone("", complete).len(), 4);
}
