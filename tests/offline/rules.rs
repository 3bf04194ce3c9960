//! The rules register themselves in several crates, so only the whole program knows them all.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_diagnostic::{Enabled, Rule, RuleGroup};
use cachewright_test_servers::files::repo_path;

use crate::support::cli::run_in;

/// The linker drops a crate that nothing refers to, and its rules with it.
#[test]
fn the_binary_has_a_rule_for_every_page() {
    let pages = std::fs::read_dir(repo_path("docs/rules")).unwrap();
    let mut pages: BTreeSet<String> =
        pages.map(|page| page.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    pages.remove("README");

    let list = run_in(Path::new("."), &["explain"]).out;
    let table = list.lines().skip(1).take_while(|line| !line.is_empty());
    let listed: BTreeSet<String> = table.map(|row| row.split(' ').next().unwrap().to_owned()).collect();
    assert_eq!(listed, pages);
    assert_eq!(Rule::all().count(), pages.len());
}

#[test]
fn names_of_rules_and_groups_are_unique() {
    assert!(Rule::all().is_sorted_by(|a, b| a < b));
    assert!(Rule::all().all(|rule| RuleGroup::from_name(rule.name).is_none()));
}

#[test]
fn opinions_are_opt_in() {
    assert!(Rule::all().all(|rule| rule.group != RuleGroup::Opinion || rule.enabled == Enabled::OptIn));
}
