//! The pages in `docs/rules/` are written by hand, except the output of the program: a rule's level and group, the
//! messages of its example, and the list of rules. `UPDATE_DOCS=1 cargo test --test offline rules` updates these.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use cachewright::diagnostic::{Enabled, Level, Needs, Rule, RuleGroup};
use cachewright::pipeline::example::{level, messages};

#[test]
fn pages_match_the_program() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/rules");
    let update = std::env::var_os("UPDATE_DOCS").is_some();
    let mut names = BTreeSet::from(["README.md".to_owned()]);
    let check = |name: &str, wanted: String| {
        let path = folder.join(name);
        if std::fs::read_to_string(&path).unwrap() != wanted {
            assert!(
                update,
                "docs/rules/{name} is old; UPDATE_DOCS=1 cargo test --test offline rules writes it anew"
            );
            std::fs::write(path, wanted).unwrap();
        }
    };
    for rule in Rule::all() {
        let name = format!("{}.md", rule.name);
        check(&name, page(rule));
        names.insert(name);
    }
    check("README.md", contents(&std::fs::read_to_string(folder.join("README.md")).unwrap()));
    let files = std::fs::read_dir(&folder).unwrap();
    let files: BTreeSet<String> =
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(files, names, "a page without a rule");
}

/// A rule's page with its current level, group and messages.
fn page(rule: &Rule) -> String {
    let name = rule.name;
    let level = match (rule.enabled, rule.level) {
        (Enabled::Always, Level::Error) if rule.needs != Needs::Measurements => "Always an error",
        (Enabled::Always, level) => &format!("Level {}, which `[lints]` cannot change", level.name()),
        (Enabled::ByDefault, level @ (Level::Info | Level::Hint)) => {
            &format!("Level {}, unless `[lints]` says otherwise", level.name())
        }
        (Enabled::ByDefault, Level::Error) => "An error, unless `[lints]` says otherwise",
        (Enabled::ByDefault, _) => "A warning, unless `[lints]` says otherwise",
        (Enabled::OptIn, _) => "Off, until `[lints]` asks for it",
    };
    let parts: Vec<&str> = rule.page.splitn(4, "\n\n").collect();
    let [title, summary, old, rest] = parts[..] else { panic!("{name}: the page has too few paragraphs") };
    assert!(
        title == format!("# {name}") && old.starts_with('*'),
        "{name}: title, summary, *level and group*"
    );
    if rule.needs == Needs::Measurements {
        return format!("{title}\n\n{summary}\n\n*{level}; group {}.*\n\n{rest}", rule.group.name());
    }
    let (before, after) = rest.rsplit_once("```text\n").expect(name);
    let (_, after) = after.split_once("```\n").expect(name);
    format!(
        "{title}\n\n{summary}\n\n*{level}; group {}.*\n\n{before}```text\n{}```\n{after}",
        rule.group.name(),
        messages(&rule.failing()),
    )
}

/// The page that lists the rules by group, below its introduction.
fn contents(old: &str) -> String {
    let mut out = old.split_once("\n## ").map_or(old, |(words, _)| words).to_owned();
    for group in RuleGroup::iter() {
        // Writing to a String cannot fail.
        let _ = writeln!(out, "\n## {}\n\n| rule | level | finds |\n|---|---|---|", group.name());
        for rule in Rule::all().filter(|rule| rule.group == group) {
            let name = rule.name;
            let _ = writeln!(out, "| [{name}]({name}.md) | {} | {} |", level(rule), rule.summary());
        }
    }
    out
}
