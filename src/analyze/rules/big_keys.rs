//! The rule `big-keys`.

use super::{Finding, MB, Rule, rule};
use crate::analyze::{Node, size};
use crate::diagnostic::counted;

pub(super) static RULE: Rule = rule!("big-keys", Medium, "keys", run);

fn run(node: &Node<'_>) -> Option<Finding> {
    let big = || node.sampled().iter().filter(|key| key.bytes >= MB);
    let largest = big().max_by(|a, b| a.bytes.total_cmp(&b.bytes))?;
    let issue = format!(
        "{} of 1MB or more among {} sampled, up to {} (`{}`): other clients wait while one is read or freed",
        counted(big().count(), "key"),
        node.sampled().len(),
        size(largest.bytes),
        largest.name
    );
    Some(Finding::new(issue, "split them, or read them in parts"))
}
