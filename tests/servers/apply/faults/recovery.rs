//! Finishes a job after a fault, as an operator would: runs it again, and does what the output says.
//!
//! A *way out* is what a failed run suggests: a `failover` command, or an `--accept` flag.

use regex::Regex;

use super::scenario::Fault;
use super::testbed::{Task, Testbed};
use crate::support::site::suggested_failover;

/// How often one command is tried.
const MAX_RUNS: usize = 4;

pub(super) struct Recovery<'t> {
    testbed: &'t Testbed,
    /// Each command with its output.
    pub(super) transcript: String,
    /// The suggestions in the output that were followed, such as `failover` or `--accept data-loss`.
    pub(super) ways_out: Vec<String>,
}

impl<'t> Recovery<'t> {
    pub(super) fn new(testbed: &'t Testbed) -> Self {
        Recovery { testbed, transcript: String::new(), ways_out: Vec::new() }
    }

    /// Runs the command of `task` again until it succeeds. Returns what is wrong, unless the job is then done and the
    /// servers match the spec.
    pub(super) fn finish(&mut self, task: &Task, fault: Fault) -> Result<(), &'static str> {
        let is_failover = task.args[0] == "failover";
        // `failover` starts no server, so `apply` must first bring back the one that was killed.
        if is_failover && matches!(fault, Fault::Killed(_)) {
            self.repeat(self.command_line(&["apply"]))?;
        }
        self.repeat(self.command_line(&task.args))?;
        if is_failover && !self.testbed.is_primary(&task.to) {
            return Err("the target is not the primary");
        }
        self.run(&self.command_line(&["drift"])).map_err(|_| "there is drift")
    }

    /// What the operator types. No word needs quotes.
    fn command_line(&self, args: &[impl AsRef<str>]) -> String {
        let command = self.testbed.site.command(&args.iter().map(AsRef::as_ref).collect::<Vec<_>>());
        // The words before the subcommand are those of the shell that sets the umask.
        let words = command.get_args().skip_while(|word| *word != args[0].as_ref());
        let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
        format!("cachewright {}", words.join(" "))
    }

    /// Runs a command until it succeeds, and follows the suggestion of each run that fails.
    fn repeat(&mut self, mut line: String) -> Result<(), &'static str> {
        line += " --yes";
        for _ in 0..MAX_RUNS {
            let Err(output) = self.run(&line) else { return Ok(()) };
            // The job is done, but the servers have failed over meanwhile.
            if output.contains("\ndone: ") {
                return Ok(());
            }
            let way_out = self.follow(&output, &mut line).ok_or("a run failed, and printed no way out")?;
            self.transcript += &format!("followed: {way_out}\n");
            self.ways_out.push(way_out);
        }
        Err("the ways out do not end")
    }

    /// Returns the output of a run that fails.
    fn run(&mut self, line: &str) -> Result<(), String> {
        let run = self.testbed.site.paste(line);
        self.transcript += &format!("$ {line}\n{}", run.combined_output());
        if run.code == Some(0) { Ok(()) } else { Err(run.combined_output()) }
    }

    /// Follows the suggestion in `output` that keeps the most data, and returns its name. That is either a `failover`,
    /// or an `--accept` that is appended to `line` for the next run.
    fn follow(&mut self, output: &str, line: &mut String) -> Option<String> {
        if let Some(command) = suggested_failover(output) {
            self.repeat(command.to_owned()).ok()?;
            return Some("failover".to_owned());
        }
        // Messages are wrapped.
        let message = output.split_whitespace().collect::<Vec<_>>().join(" ");
        let risks = Regex::new("add `--accept ([a-z,-]+)`").unwrap().captures(&message)?;
        line.extend([" --accept ", &risks[1]]);
        Some(format!("--accept {}", &risks[1]))
    }
}
