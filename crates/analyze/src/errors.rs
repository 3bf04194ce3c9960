//! Works out which commands got which errors between two readings.
//!
//! A server counts errors by code, and separately by command. Only if the two counts overlap by necessity is it certain
//! that a command got an error: a replica's PING may get NOAUTH while an application's SET gets OOM.

use cachewright_live::{CommandStats, Reading};
use cachewright_servers::catalog::acl;

use crate::MeasuredNode;

/// Probes, exporters and the handshakes of client libraries are often refused other commands, without harm.
const APPLICATION_CATEGORIES: [&str; 4] = ["read", "write", "scripting", "pubsub"];
/// `analyze` itself sends these, and may lack the permission.
const SAMPLING_COMMANDS: [&str; 5] = ["memory", "object", "scan", "ttl", "type"];

/// The calls of one kind, rejected or failed, that returned an error between the readings.
pub(crate) struct Failures<'n> {
    /// The commands of applications, the most frequent first.
    commands: Vec<(&'n str, f64)>,
    /// Of all commands.
    total: f64,
}

impl<'n> Failures<'n> {
    pub(crate) fn new(node: &'n MeasuredNode<'_>, counter: fn(&CommandStats) -> Option<u64>) -> Option<Self> {
        let engine = node.server()?.identity.engine;
        let is_of_application = |name: &str| {
            let (name, sub) = name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub)));
            // The catalog lacks the commands of modules.
            let facts = acl::command(engine, name, sub).and_then(|command| command.revisions.last());
            // A client that cannot select its database sends nothing else.
            name == "select"
                || !SAMPLING_COMMANDS.contains(&name)
                    && facts.is_none_or(|facts| {
                        facts.categories.iter().any(|category| APPLICATION_CATEGORIES.contains(category))
                    })
        };
        let mut failures = Failures { commands: Vec::new(), total: 0.0 };
        for name in node.observed()?.counters.commands.keys() {
            // A command is only listed once it has been called.
            let count = |reading: &Reading| match reading.state.observed()?.counters.commands.get(name) {
                Some(stats) => counter(stats).map(|calls| calls as f64),
                None => Some(0.0),
            };
            let growth = node.counter_delta(count).unwrap_or(0.0);
            failures.total += growth;
            if growth > 0.0 && is_of_application(name) {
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

    pub(crate) fn of_applications(&self) -> f64 {
        self.commands.iter().map(|(_, count)| count).sum()
    }

    /// Whether some of so many `calls` must have got a code that was returned `errors` times.
    pub(crate) fn must_overlap(&self, calls: f64, errors: f64) -> bool {
        calls > 0.0 && errors > 0.0 && calls + errors > self.total
    }
}
