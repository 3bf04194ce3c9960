//! All messages on one page: the failing example of each rule with its message, to read from top to bottom. Rules are
//! sorted by group, so that contradictions and repetitions are easy to notice.

use std::fmt::Write as _;

use cachewright_check::example_output;
use cachewright_diagnostic::{Rule, RuleGroup};
use cachewright_lint::example::Example;

#[test]
fn every_rule_message() {
    let mut page = String::new();
    let mut shown = 0;
    for group in RuleGroup::iter().filter(|group| Rule::offline().any(|rule| rule.group == *group)) {
        writeln!(page, "\n================ {} ================\n", group.name()).unwrap();
        for rule in Rule::offline().filter(|rule| rule.group == group) {
            let text = example_output(&Example::failing(rule));
            assert!(text.contains(&format!("[{}]", rule.name)), "{}", rule.name);
            writeln!(page, "{text}").unwrap();
            shown += 1;
        }
    }
    assert_eq!(shown, Rule::offline().count());
    insta::assert_snapshot!(page);
}
