//! Works out which commands got which errors between two readings.
//!
//! A server counts errors by code, and separately by command, but never by both. A replica's PING may get NOAUTH
//! while an application's SET gets OOM. So a code is only attributed to a command if the counts leave no other
//! explanation: see [`Failures::must_overlap`].

use cachewright_live::{CommandStats, Reading};
use cachewright_servers::catalog::{Engine, acl};

use crate::MeasuredNode;

/// The ACL categories of the commands that applications depend on. Probes, exporters and the handshakes of client
/// libraries are often refused other commands, without harm.
const APPLICATION_CATEGORIES: [&str; 4] = ["read", "write", "scripting", "pubsub"];
/// `analyze` itself sends these, and may lack the permission.
const SAMPLING_COMMANDS: [&str; 5] = ["memory", "object", "scan", "ttl", "type"];

/// The calls of one kind, rejected or failed, that returned an error between the readings.
pub(crate) struct Failures<'n> {
    /// The commands of applications, each with its number of errors, the most frequent first.
    commands: Vec<(&'n str, f64)>,
    /// The number of errors of all commands, including those that applications do not send.
    total: f64,
}

impl<'n> Failures<'n> {
    /// `counter` selects the rejected or the failed calls. `None` unless the node is a Redis or Valkey server.
    pub(crate) fn new(node: &'n MeasuredNode<'_>, counter: fn(&CommandStats) -> Option<u64>) -> Option<Self> {
        let engine = node.server()?.identity.engine;
        let mut failures = Failures { commands: Vec::new(), total: 0.0 };
        for name in node.observed()?.counters.commands.keys() {
            // A command is only listed once it has been called.
            let count = |reading: &Reading| match reading.state.observed()?.counters.commands.get(name) {
                Some(stats) => counter(stats).map(|calls| calls as f64),
                None => Some(0.0),
            };
            let growth = node.counter_delta(count).unwrap_or(0.0);
            failures.total += growth;
            if growth > 0.0 && is_application_command(engine, name) {
                failures.commands.push((name, growth));
            }
        }
        failures.commands.sort_by(|a, b| b.1.total_cmp(&a.1));
        Some(failures)
    }

    /// The commands of applications, each with its number of errors, the most frequent first.
    pub(crate) fn commands(&self) -> &[(&'n str, f64)] {
        &self.commands
    }

    /// The number of errors that the commands of applications got.
    pub(crate) fn application_errors(&self) -> f64 {
        self.commands.iter().map(|(_, count)| count).sum()
    }

    /// Whether at least one of `calls` failed calls must have got a code that was returned `errors` times. That is
    /// so if the two counts together exceed the total.
    pub(crate) fn must_overlap(&self, calls: f64, errors: f64) -> bool {
        calls > 0.0 && errors > 0.0 && calls + errors > self.total
    }
}

/// Whether applications depend on a command, named as in `INFO commandstats`: `get`, or `xgroup|create`.
fn is_application_command(engine: Engine, full_name: &str) -> bool {
    let (name, subcommand) = match full_name.split_once('|') {
        Some((name, subcommand)) => (name, Some(subcommand)),
        None => (full_name, None),
    };
    // A client that cannot select its database sends nothing else.
    if name == "select" {
        return true;
    }
    if SAMPLING_COMMANDS.contains(&name) {
        return false;
    }
    match acl::command(engine, name, subcommand).and_then(|command| command.revisions.last()) {
        Some(facts) => facts.categories.iter().any(|category| APPLICATION_CATEGORIES.contains(category)),
        // The catalog lacks the commands of modules.
        None => true,
    }
}
