//! The rules for running servers. Each is a file here and a page in `docs/health/`.

mod big_keys;
mod busy_script;
mod cannot_evict;
mod certificate_expiring;
mod clients_near_limit;
mod clients_refused;
mod cluster_down;
mod connection_churn;
mod evicted_unread;
mod fragmented_memory;
mod hot_keys;
mod keys_without_ttl;
mod no_primary;
mod no_quorum;
mod no_replica;
mod outgrown_encoding;
mod primary_down;
mod replica_lagging;
mod replication_broken;
mod save_failed;
mod several_primaries;
mod slow_commands;
mod still_loading;
mod unused_memory;
mod wasted_slabs;
mod writes_refused;

use std::fmt::Display;

use super::Node;

/// Every rule, worst first.
pub const RULES: &[&Rule] = &[
    &several_primaries::RULE,
    &no_primary::RULE,
    &clients_refused::RULE,
    &writes_refused::RULE,
    &still_loading::RULE,
    &busy_script::RULE,
    &cluster_down::RULE,
    &primary_down::RULE,
    &no_quorum::RULE,
    &replication_broken::RULE,
    &replica_lagging::RULE,
    &no_replica::RULE,
    &save_failed::RULE,
    &clients_near_limit::RULE,
    &certificate_expiring::RULE,
    &cannot_evict::RULE,
    &fragmented_memory::RULE,
    &slow_commands::RULE,
    &connection_churn::RULE,
    &big_keys::RULE,
    &hot_keys::RULE,
    &wasted_slabs::RULE,
    &evicted_unread::RULE,
    &unused_memory::RULE,
    &keys_without_ttl::RULE,
    &outgrown_encoding::RULE,
];

const MB: f64 = 1024.0 * 1024.0;

/// A rule for running servers.
#[derive(Debug)]
pub struct Rule {
    /// Its name.
    pub name: &'static str,
    /// How urgent its findings are.
    pub level: Level,
    /// What it is about.
    pub category: &'static str,
    /// Its page, in Markdown.
    pub page: &'static str,
    /// Gets a node, and all nodes of its deployment.
    run: fn(&Node<'_>, &[Node<'_>]) -> Option<Finding>,
}

macro_rules! rule {
    ($name:literal, $level:ident, $category:literal, $run:ident) => {
        rule!($name, $level, $category, with peers |node, _| $run(node))
    };
    ($name:literal, $level:ident, $category:literal, with peers $run:expr) => {
        Rule {
            name: $name,
            level: super::Level::$level,
            category: $category,
            page: include_str!(concat!("../../../docs/health/", $name, ".md")),
            run: $run,
        }
    };
}
use rule;

/// How urgent a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Clients get errors now.
    Critical,
    /// Something is broken, and clients will notice after the next failure.
    Warning,
    /// A recommendation that prevents errors.
    High,
    /// A recommendation for speed or cost.
    Medium,
    /// A recommendation that can wait.
    Low,
}

impl Level {
    /// Whether something is wrong now.
    pub fn is_problem(self) -> bool {
        self <= Level::Warning
    }

    /// Its name in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Level::Critical => "critical",
            Level::Warning => "warning",
            Level::High => "high",
            Level::Medium => "medium",
            Level::Low => "low",
        }
    }
}

/// What a rule found on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// What is wrong, and its consequence.
    pub issue: String,
    /// A safe next step.
    pub action: String,
    /// The setting that it is about.
    pub setting: Option<String>,
}

impl Finding {
    fn new(issue: impl Into<String>, action: impl Into<String>) -> Self {
        Finding { issue: issue.into(), action: action.into(), setting: None }
    }

    fn at(self, setting: &str) -> Self {
        Finding { setting: Some(setting.to_owned()), ..self }
    }

    /// Adds the value to write, in TOML.
    fn write(self, setting: &str, value: impl Display) -> Self {
        Finding { action: format!("{}: `{setting} = {value}`", self.action), ..self.at(setting) }
    }
}

/// A size for a spec, rounded up.
fn megabytes(bytes: f64) -> String {
    format!("\"{}mb\"", (bytes / MB).ceil())
}

pub(super) fn run(node: &Node<'_>, all: &[Node<'_>]) -> Vec<(&'static Rule, Finding)> {
    RULES.iter().filter_map(|rule| Some((*rule, (rule.run)(node, all)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::RULES;

    #[test]
    fn rules_are_sorted_and_listed_in_the_docs() {
        assert!(RULES.is_sorted_by_key(|rule| rule.level));
        for rule in RULES {
            let (name, summary) = (rule.name, rule.page.lines().nth(2).unwrap().trim_end_matches('.'));
            let row = format!("| [{name}]({name}.md) | {} | {summary} |", rule.level.name());
            assert!(include_str!("../../../docs/health/README.md").contains(&row), "{row}");
            assert!(crate::diagnostic::Rule::from_name(name).is_none(), "{name}");
        }
    }
}
