//! What `analyze` says about the servers of a lab, and `check` about their files.
//!
//! A *claim* is the answer of `analyze` to one question in the `established` part of its JSON report, such as "does
//! this set take writes?". A trial compares each claim with the result of an experiment.

use std::collections::BTreeSet;

use serde_json::Value;

use super::lab::{ADMIN, CERTIFICATES, Lab, Node, PASSWORD};
use crate::support::cli::{cachewright, capture};

/// An answer such as `yes`, with its reason.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub(super) answer: String,
    pub(super) reason: String,
}

impl Claim {
    fn from_json(value: &Value) -> Self {
        Claim {
            answer: value["answer"].as_str().unwrap_or("unknown").to_owned(),
            reason: value["reason"].as_str().unwrap_or_default().to_owned(),
        }
    }
}

/// The JSON report of `analyze`.
pub(super) struct Report {
    pub(super) exit_code: i32,
    /// The report's `deployments`: the groups of nodes that `analyze` found to belong together.
    sets: Vec<Value>,
}

/// A problem that has commands to paste.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fix {
    pub(super) rule: String,
    pub(super) issue: String,
    pub(super) commands: Vec<String>,
}

/// The items of a JSON array. Empty for any other value.
fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

impl Report {
    /// Runs `analyze` with the URLs of all nodes.
    pub(super) fn new(lab: &Lab) -> Self {
        let scheme = if lab.has_tls { "rediss" } else { "redis" };
        let mut target: Vec<String> =
            lab.nodes.iter().map(|node| format!("--url={scheme}://{}", node.address())).collect();
        if lab.has_tls {
            let files = [
                ("cacert", CERTIFICATES.ca_cert()),
                ("cert", CERTIFICATES.cert()),
                ("key", CERTIFICATES.key()),
            ];
            target.extend(files.map(|(option, path)| format!("--{option}={path}")));
        }
        Self::with_arguments(target)
    }

    /// `target` has the options that lead to the servers.
    pub(super) fn with_arguments(target: Vec<String>) -> Self {
        let options = ["analyze", "--format=json", "--for=200ms", "--timeout=2s", "--user", ADMIN];
        let run = capture(cachewright().args(options).args(target).env("REDISCLI_AUTH", PASSWORD));
        let document: Value = serde_json::from_str(&run.out).unwrap_or_else(|_| panic!("{}", run.err));
        Report { exit_code: run.code.unwrap(), sets: list(&document["deployments"]).cloned().collect() }
    }

    /// The answer to a question, such as `takesWrites`, for the set that has this node.
    pub(super) fn claim(&self, node: &Node, question: &str) -> Claim {
        Claim::from_json(&self.set_of(node)["established"][question])
    }

    /// The answers to a question, for each set to which it applies.
    pub(super) fn claims(&self, question: &str) -> Vec<Claim> {
        let answers = self.sets.iter().map(|set| &set["established"][question]);
        answers.filter(|answer| !answer.is_null()).map(Claim::from_json).collect()
    }

    pub(super) fn unknown_claims(&self) -> Vec<Claim> {
        let all =
            ["takesWrites", "failsOver", "restartKeeps", "whoGetsIn"].map(|question| self.claims(question));
        all.into_iter().flatten().filter(|claim| claim.answer == "unknown").collect()
    }

    /// The answer for the primary at this address.
    pub(super) fn failover_at(&self, address: &str) -> Claim {
        let mut answers =
            self.sets.iter().flat_map(|set| list(&set["established"]["failsOver"]["primaries"]));
        Claim::from_json(answers.find(|answer| answer["node"] == address).unwrap_or(&Value::Null))
    }

    /// Whether this primary would be replaced, and after how many seconds.
    pub(super) fn failover(&self, primary: &Node) -> (Claim, f64) {
        let answers = &self.set_of(primary)["established"]["failsOver"]["primaries"];
        let Some(answer) = list(answers).find(|answer| answer["node"] == primary.address()) else {
            let reason = "it is not listed as a primary".to_owned();
            return (Claim { answer: "unknown".to_owned(), reason }, 0.0);
        };
        (Claim::from_json(answer), answer["delaySeconds"].as_f64().unwrap_or(0.0))
    }

    /// The addresses of the servers in the same set as this node, including its own.
    pub(super) fn peers_of(&self, node: &Node) -> Vec<&str> {
        list(&self.set_of(node)["nodes"]).filter_map(|node| node["name"].as_str()).collect()
    }

    /// The set that has this node, or `null`.
    fn set_of(&self, node: &Node) -> &Value {
        let has_node = |set: &&Value| list(&set["nodes"]).any(|other| other["name"] == node.address());
        self.sets.iter().find(has_node).unwrap_or(&Value::Null)
    }

    fn problems(&self) -> impl Iterator<Item = &Value> {
        self.sets.iter().flat_map(|set| list(&set["problems"]))
    }

    pub(super) fn rules(&self) -> BTreeSet<&str> {
        self.problems().filter_map(|problem| problem["rule"].as_str()).collect()
    }

    pub(super) fn fixes(&self) -> Vec<Fix> {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let fixes = self.problems().map(|problem| Fix {
            rule: text(&problem["rule"]),
            issue: text(&problem["issue"]),
            commands: list(&problem["commands"]).map(text).collect(),
        });
        fixes.filter(|fix| !fix.commands.is_empty()).collect()
    }
}

/// The rules of the errors and warnings that `check` reports for the files of all nodes.
pub(super) fn check_files(lab: &Lab) -> BTreeSet<String> {
    let server = lab.nodes[0].server;
    let version = format!("--version={}-{}", server.engine.name(), server.version);
    let files = lab.nodes.iter().map(|node| node.file().strip_prefix(lab.root.path()).unwrap().to_owned());
    let run = capture(
        cachewright().args(["check", "--format=json", &version]).args(files).current_dir(lab.root.path()),
    );
    let document: Value = serde_json::from_str(&run.out).unwrap_or_else(|_| panic!("{}", run.err));
    let findings = document["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| ["error", "warning"].iter().any(|level| finding["level"] == *level));
    findings.map(|finding| finding["rule"].as_str().unwrap().to_owned()).collect()
}
