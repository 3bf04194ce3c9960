//! Checks on the set of all rules, and on how the source code refers to them. Rules register themselves in several
//! crates, so only a test of the whole program sees them all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cachewright_diagnostic::{Rule, RuleGroup};
use cachewright_test_servers::files::repo_path;

use crate::sources::production_code;
use crate::support::cli::run_in;

/// The linker drops a crate that nothing refers to, and its rules with it.
#[test]
fn the_binary_has_a_rule_for_every_page() {
    let pages = std::fs::read_dir(repo_path("docs/rules")).unwrap();
    let mut pages: BTreeSet<String> =
        pages.map(|page| page.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    pages.remove("README");

    let list = run_in(Path::new("."), &["explain"]).out;
    let table = list
        .lines()
        .skip_while(|line| !line.starts_with("RULE "))
        .skip(1)
        .take_while(|line| !line.is_empty());
    let listed: BTreeSet<String> = table.map(|row| row.split(' ').next().unwrap().to_owned()).collect();
    assert_eq!(listed, pages);
    assert_eq!(Rule::all().count(), pages.len());
}

#[test]
fn names_of_rules_and_groups_are_unique() {
    assert!(Rule::all().is_sorted_by(|a, b| a < b));
    assert!(Rule::all().all(|rule| RuleGroup::from_name(rule.name).is_none()));
}

fn ends_identifier(c: char) -> bool {
    !c.is_alphanumeric() && c != '_'
}

/// Everything in the code that could name a rule: the pieces between quotes, and `low-hz` for each `low_hz::RULE`.
fn possible_rule_names(code: &str) -> Vec<String> {
    let mut names: Vec<String> = code.split('"').map(str::to_owned).collect();
    for (end, _) in code.match_indices("::RULE") {
        let module = code[..end].rsplit(ends_identifier).next().unwrap();
        names.push(module.replace('_', "-"));
    }
    names
}

/// No code needs to name a rule: where it applies follows from its `needs`, and how commands treat it follows from its
/// group and tags. The rules in `builtin` are exempt, because they have no file of their own and any stage may report them.
#[test]
fn only_its_own_file_names_a_rule() {
    // The help text has an example of `explain` with the name of a rule.
    const HELP: &str = "src/cli/help.rs";
    let files = production_code();
    // For each rule, the files that name it.
    let mut mentions: BTreeMap<String, BTreeSet<&str>> =
        Rule::all().map(|rule| (rule.name.to_owned(), BTreeSet::new())).collect();
    for (path, code) in files.iter().filter(|(path, _)| path != HELP && !path.ends_with("/testing.rs")) {
        for name in possible_rule_names(code) {
            if let Some(paths) = mentions.get_mut(&name) {
                paths.insert(path);
            }
        }
    }

    // A rule that has a file of its own may be named only there.
    let mut own_files = 0;
    let mut others = Vec::new();
    for (name, paths) in &mentions {
        let own_path = format!("/src/rules/{}", name.replace('-', "_"));
        if paths.iter().any(|path| path.contains(&own_path)) {
            own_files += 1;
            let elsewhere = paths.iter().filter(|path| !path.contains(&own_path));
            others.extend(elsewhere.map(|path| format!("{path} names {name}")));
        }
    }
    assert!(own_files > 100, "only {own_files} rules were found");
    assert_eq!(others, [""; 0]);
}

/// The name that a text starts with, without its module: `SYNTAX` for `builtin::SYNTAX && other`.
fn first_name(text: &str) -> &str {
    let path = text.split(|c| ends_identifier(c) && c != ':').next().unwrap();
    path.rsplit(':').next().unwrap()
}

/// The name that a text ends with, without its module: `SYNTAX` for `if builtin::SYNTAX`.
fn last_name(text: &str) -> &str {
    text.rsplit(ends_identifier).next().unwrap()
}

/// Whether a line of code compares something with one of the rules' `statics`, has one in a list, or inspects a rule's name.
fn tells_rules_apart(line: &str, statics: &BTreeSet<String>) -> bool {
    let is_right_operand = ["== ", "!= ", "[", "contains(&"]
        .iter()
        .any(|operator| line.split(operator).skip(1).any(|after| statics.contains(first_name(after))));
    let is_left_operand = [" ==", " !=", "]"]
        .iter()
        .any(|operator| line.rsplit(operator).skip(1).any(|before| statics.contains(last_name(before))));
    let inspects_name = [" == \"", " != \"", " {", ".starts_with(", ".ends_with(", ".contains("]
        .iter()
        .any(|test| line.contains(&format!("rule.name{test}")));
    is_right_operand || is_left_operand || inspects_name
}

/// Any stage may report a rule of `builtin`, but no code may branch on which rule a finding belongs to.
#[test]
fn no_decision_depends_on_which_rule_it_is() {
    // The names of the statics that hold the rules: `MISSING_KEY` for `missing-key`.
    let statics = Rule::all().map(|rule| rule.name.to_uppercase().replace('-', "_")).collect();
    // First make sure that the search finds what it should.
    for planted in [
        "diagnostic.rule == builtin::SYNTAX",
        "NOT_CHECKED != message.rule",
        "let fatal = [builtin::MISSING_KEY, other];",
        "if rule.name.starts_with(prefix) {",
        "match finding.rule.name {",
    ] {
        assert!(tells_rules_apart(planted, &statics), "{planted}");
    }

    let mut found = Vec::new();
    for (path, code) in production_code() {
        let lines = code.lines().filter(|line| tells_rules_apart(line, &statics));
        found.extend(lines.map(|line| format!("{path}: {}", line.trim())));
    }
    assert_eq!(found, [""; 0]);
}

#[test]
fn no_rule_asks_whether_there_is_a_spec() {
    let mut files = production_code();
    files.retain(|(path, _)| path.starts_with("crates/compiler/lint/src/rules/"));
    assert_ne!(files.len(), 0);
    files.retain(|(_, code)| {
        // `peers.links` and `peers.clusters` would be signs of a rule with one function for each kind of input.
        ["Fact::Spec", "Syntax::Spec", "Audience", "peers.links(", "peers.clusters("]
            .iter()
            .any(|word| code.contains(word))
    });
    assert_eq!(files.iter().map(|(path, _)| path.as_str()).collect::<Vec<_>>(), [""; 0]);
}
