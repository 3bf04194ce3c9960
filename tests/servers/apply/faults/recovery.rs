//! Finishes a job after a fault, as an operator would: runs it again, and does what the output says.

use regex::Regex;

use super::scenario::Fault;
use super::testbed::{Task, Testbed};
use crate::support::cli::capture;

/// For one command.
const MAX_RUNS: usize = 4;

pub(super) struct Recovery<'t> {
    testbed: &'t Testbed,
    /// Each command with its output.
    pub(super) transcript: String,
    /// The ways out that were followed.
    pub(super) ways_out: Vec<String>,
}

impl<'t> Recovery<'t> {
    pub(super) fn new(testbed: &'t Testbed) -> Self {
        Recovery { testbed, transcript: String::new(), ways_out: Vec::new() }
    }

    /// Returns what is wrong, unless the job is done and the servers match the spec.
    pub(super) fn finish(&mut self, task: &Task, fault: Fault) -> Result<(), &'static str> {
        let is_failover = task.args[0] == "failover";
        // `failover` starts no server.
        if is_failover && matches!(fault, Fault::Killed(_)) {
            self.repeat(vec!["apply".to_owned()])?;
        }
        self.repeat(task.args.clone())?;
        if is_failover && !self.testbed.is_primary(&task.to) {
            return Err("the target is not the primary");
        }
        self.run(&["drift"]).map_err(|_| "there is drift")
    }

    fn repeat(&mut self, mut args: Vec<String>) -> Result<(), &'static str> {
        args.push("--yes".to_owned());
        for _ in 0..MAX_RUNS {
            let Err(output) = self.run(&args) else { return Ok(()) };
            // The job is done, but the servers have failed over meanwhile.
            if output.contains("\ndone: ") {
                return Ok(());
            }
            // Messages are wrapped.
            let message = output.split_whitespace().collect::<Vec<_>>().join(" ");
            let way_out = self.follow(&message, &mut args).ok_or("a run failed, and printed no way out")?;
            self.transcript += &format!("followed: {way_out}\n");
            self.ways_out.push(way_out);
        }
        Err("the ways out do not end")
    }

    /// Returns the output of a run that fails.
    fn run(&mut self, args: &[impl AsRef<str>]) -> Result<(), String> {
        let args: Vec<&str> = args.iter().map(AsRef::as_ref).collect();
        let run = capture(&mut self.testbed.site.command(&args));
        self.transcript += &format!("$ cachewright {}\n{}", args.join(" "), run.combined_output());
        if run.code == Some(0) { Ok(()) } else { Err(run.combined_output()) }
    }

    /// Takes the way out that keeps the most data, and returns it. It may add to the arguments of the next run.
    fn follow(&mut self, message: &str, args: &mut Vec<String>) -> Option<String> {
        let find = |pattern: &str| Regex::new(pattern).unwrap().captures(message);
        if let Some(found) = find("`cachewright (failover [^`]+)`") {
            // The site adds the spec, and how to reach it.
            let words = found[1].split(' ').filter(|word| !["site.toml", "--local"].contains(word));
            self.repeat(words.map(str::to_owned).collect()).ok()?;
            return Some("failover".to_owned());
        }
        if let Some(found) = find(r"send `([A-Z ]+)` to (h[\d-]+)") {
            self.testbed.site.query::<()>(&found[2], &found[1]);
            return Some(found[1].to_owned());
        }
        let risks = find("add `--accept ([a-z,-]+)`")?;
        args.push(format!("--accept={}", &risks[1]));
        Some(format!("--accept {}", &risks[1]))
    }
}
