//! Logs the commands that are sent to a server, each with the time until its reply.
//!
//! Arguments can be passwords, and the name of a key can be a session token. So an argument is only shown if its command
//! is known to take neither at that position.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use ::redis::{Arg, Pipeline};
use cachewright_diagnostic::MASK;
use cachewright_diagnostic::output::table::truncate;
use cachewright_model::spec::secrets::{is_secret_directive, mentions_secret};
use cachewright_servers::names::{RENAME_COMMAND, REPLICAOF, SLAVEOF};
use tracing::Level;

use crate::{Address, ConnectOptions, HELLO_CHANNEL};

/// `CLUSTER ADDSLOTS` has thousands of arguments.
const MAX_COMMAND_WIDTH: usize = 200;

/// The commands of one connection that wait for their reply.
pub(crate) struct CommandLog {
    address: Address,
    /// The original name of each renamed command. The new name is a secret: that is the point of renaming it.
    original_names: BTreeMap<String, String>,
    pending: VecDeque<String>,
    /// How many commands with each description have been answered but not logged.
    repeats: BTreeMap<String, usize>,
    sent_at: Instant,
}

impl CommandLog {
    pub(crate) fn new(server: &ConnectOptions) -> Self {
        let renames = server.renamed_commands.iter();
        CommandLog {
            address: server.address.clone(),
            original_names: renames
                .map(|(original, new)| (new.clone(), original.to_ascii_uppercase()))
                .collect(),
            pending: VecDeque::new(),
            repeats: BTreeMap::new(),
            sent_at: Instant::now(),
        }
    }

    /// Records commands that were just sent. They are logged as they are, so they must have no secrets.
    pub(crate) fn sent(&mut self, commands: impl IntoIterator<Item = String>) {
        if tracing::enabled!(Level::DEBUG) {
            self.log_unanswered();
            self.pending.extend(commands);
            self.sent_at = Instant::now();
        }
    }

    pub(crate) fn sent_pipeline(&mut self, pipeline: &Pipeline) {
        if !tracing::enabled!(Level::DEBUG) {
            return;
        }
        let mut commands = Vec::new();
        for command in pipeline.cmd_iter() {
            let mut words: Vec<String> = Vec::new();
            for argument in command.args_iter() {
                if let Arg::Simple(bytes) = argument {
                    words.push(String::from_utf8_lossy(bytes).into_owned());
                }
            }
            if let Some(name) = words.first_mut()
                && let Some(original) = self.original_names.get(name)
            {
                name.clone_from(original);
            }
            commands.push(describe(&words));
        }
        self.sent(commands);
    }

    /// Logs the oldest pending command. `error` is the code of an error reply, such as `NOPERM`.
    pub(crate) fn answered(&mut self, error: Option<&str>) {
        let Some(command) = self.pending.pop_front() else { return };
        // A sample of keys repeats a few commands thousands of times, so they share a line.
        if error.is_none() && self.pending.contains(&command) {
            *self.repeats.entry(command).or_default() += 1;
            return;
        }
        let count = self.repeats.remove(&command).map(|earlier| earlier + 1);
        tracing::debug!(count, error, elapsed = ?self.sent_at.elapsed(), "{}: {command}", self.address);
    }

    /// Logs all pending commands as unanswered. A command without a reply may still have run.
    fn log_unanswered(&mut self) {
        while !self.pending.is_empty() {
            self.answered(Some("no reply"));
        }
    }
}

impl Drop for CommandLog {
    fn drop(&mut self) {
        self.log_unanswered();
    }
}

/// Formats a command for the log, and masks all arguments from the first one that may be a secret.
fn describe(words: &[String]) -> String {
    let lowercase: Vec<String> = words.iter().map(|word| word.to_ascii_lowercase()).collect();
    let lowercase: Vec<&str> = lowercase.iter().map(String::as_str).collect();
    // How many words are safe to show, counting the name of the command.
    let visible_words = match lowercase.as_slice() {
        // One setting that is no secret: show its value too.
        ["config", "set", name, _]
        | ["sentinel", "set", _, name, _]
        | ["sentinel", "config", "set", name, _]
            if !is_secret_setting(name) =>
        {
            words.len()
        }
        // Stop before the first value, ACL rule or key.
        ["sentinel", "set" | "config", ..] => 4,
        ["config", "set", ..] | ["acl", "setuser" | "deluser", ..] | ["migrate", ..] => 3,
        // These take neither passwords nor keys.
        [
            "client" | "cluster" | "command" | "config" | "failover" | "info" | "pubsub" | REPLICAOF | "scan"
            | "select" | "sentinel" | SLAVEOF | "slowlog" | "wait",
            ..,
        ]
        | ["publish", HELLO_CHANNEL, _] => words.len(),
        // Only the subcommand.
        ["acl" | "function" | "hotkeys" | "latency" | "memory" | "module" | "object" | "script", ..] => 2,
        _ => 1,
    };
    let (shown, hidden) = words.split_at(visible_words.min(words.len()));
    let text = truncate(&shown.join(" "), MAX_COMMAND_WIDTH);
    if hidden.is_empty() { text } else { format!("{text} {MASK}") }
}

fn is_secret_setting(name: &str) -> bool {
    is_secret_directive(name) || mentions_secret(name) || name == RENAME_COMMAND
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What follows `|` must be masked.
    #[test]
    fn only_arguments_that_cannot_be_secrets_are_shown() {
        for pattern in [
            "INFO all",
            "CONFIG GET *",
            "CONFIG SET maxmemory 1gb",
            "SENTINEL SET shop quorum 2",
            "SENTINEL CONFIG GET *",
            "CLUSTER SETSLOT 1 NODE abc",
            "ACL LIST",
            "AUTH | app hunter2",
            "CONFIG SET masterauth | hunter2",
            "config set TLS-KEY-FILE-PASS | hunter2",
            "CONFIG SET hz | 10 requirepass hunter2",
            "SENTINEL SET shop auth-pass | hunter2",
            "SENTINEL SET shop rename-command | CONFIG hunter2",
            "SENTINEL CONFIG SET sentinel-pass | hunter2",
            "ACL SETUSER app | >hunter2",
            "MIGRATE 10.0.0.1 6379 | key 0 5000 AUTH2 app hunter2",
            "MEMORY USAGE | session:hunter2",
            "FUTURE-COMMAND | hunter2",
        ] {
            let words: Vec<String> =
                pattern.split(' ').filter(|word| *word != "|").map(str::to_owned).collect();
            let expected =
                pattern.split_once('|').map_or(pattern.to_owned(), |(shown, _)| format!("{shown}{MASK}"));
            assert_eq!(describe(&words), expected);
        }
    }
}
