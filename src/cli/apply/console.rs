//! Asks for confirmation, and prints a line for each step.
//!
//! A step prints `GROUP: DESCRIPTION ...` when it starts, and appends `done` to that line when it ends. Anything that
//! comes in between (a reason for waiting, a warning, a progress bar) ends the line first, and `done` gets its own.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use cachewright_apply::{Console, Job, Progress};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::pluralize;
use cachewright_plan::{Remaining, Step, Unmet, report};

use crate::cli::logging;
use crate::cli::output::Output;
use crate::cli::progress::{DataProgress, SHOW_AFTER};

/// Shorter waits are normal, and not worth a line.
const REPORT_WAIT_AFTER: Duration = Duration::from_secs(3);
/// The time between two lines about the same job, where no bar can be shown.
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(10);

/// The [`Console`] of `apply`, `failover`, `restore` and `up`.
pub(super) struct Terminal<'o> {
    output: &'o mut Output,
    /// Set by `--yes`: every plan counts as confirmed.
    yes: bool,
    /// Whether the cursor is still on the line of a step, where its result will be appended.
    is_line_open: bool,
    /// Whether a step has started and not yet finished.
    is_in_step: bool,
    /// The reasons for waiting that were shown since the last step.
    reported: Vec<Unmet>,
    /// Dropping it removes its bar from the screen.
    job: Option<ShownJob>,
    finished_steps: usize,
    start: Instant,
}

/// The long job that is running, such as saving or copying data.
struct ShownJob {
    job: Job,
    bar: DataProgress,
    /// When to show the bar or, without a bar, when to print the next line.
    due: Instant,
}

impl<'o> Terminal<'o> {
    pub(super) fn new(output: &'o mut Output, yes: bool) -> Self {
        Terminal {
            output,
            yes,
            is_line_open: false,
            is_in_step: false,
            reported: Vec::new(),
            job: None,
            finished_steps: 0,
            start: Instant::now(),
        }
    }

    /// Removes the progress bar and ends an open line, so that the next output starts on a line of its own.
    pub(super) fn end_line(&mut self) {
        self.job.take_if(|shown| shown.bar.is_shown());
        if std::mem::take(&mut self.is_line_open) {
            self.output.print("\n");
        }
    }

    /// Returns the summary for a successful run. `has_losses` says whether the servers may have lost writes.
    pub(super) fn finish(mut self, remaining: &Remaining<'_>, has_losses: bool) -> String {
        self.end_line();
        if self.finished_steps == 0 && !has_losses {
            return report::no_steps(remaining);
        }
        let steps = pluralize(self.finished_steps, "step");
        let seconds = self.start.elapsed().as_secs();
        let mut caveats = report::caveats(remaining);
        if has_losses {
            caveats.push("writes may have been lost".to_owned());
        }
        let caveat =
            if caveats.is_empty() { String::new() } else { format!(", but {}", caveats.join(", and ")) };
        format!("\ndone: {steps} in {seconds}s{caveat}\n")
    }
}

impl Console for Terminal<'_> {
    fn confirm(&mut self, steps: &[Step]) -> bool {
        self.end_line();
        let title = if self.finished_steps == 0 {
            "Plan"
        } else {
            "\nThe plan now has steps that were not shown before"
        };
        self.output.print(report::human(title, steps, self.output.human_options()));
        // Without a terminal there is no user to ask, so only `--yes` confirms.
        if self.yes || !std::io::stdin().is_terminal() {
            return self.yes;
        }
        self.output.eprint("Carry out this plan? [y/N] ");
        let answer = std::io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
        matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
    }

    fn waiting(&mut self, group: &str, reason: &Unmet, elapsed: Duration) {
        // Only a wait for data has progress to show, so any other reason removes the bar.
        if !reason.problem.depends_on_data_size() {
            self.job = None;
        }
        if elapsed >= REPORT_WAIT_AFTER && !self.reported.contains(reason) {
            self.end_line();
            let prefix = if self.is_in_step { "  ".to_owned() } else { format!("{group}: ") };
            self.output.print(format!("{prefix}waiting, because {reason}\n"));
            self.reported.push(reason.clone());
        }
    }

    /// Shows a bar in a terminal, and otherwise prints a line now and then. A short job shows neither.
    fn progress(&mut self, job: Job, Progress { done, total }: Progress) {
        let now = Instant::now();
        let label = match job {
            Job::Saving => "saving",
            Job::Copying => "copying",
            Job::Loading => "loading",
            Job::CatchingUp => "catching up",
            Job::MovingSlots => "moving keys",
            Job::Checking => "checking",
        };
        // The bar and the log would overwrite each other.
        let has_bar = std::io::stderr().is_terminal() && !logging::is_enabled();

        // Another job starts with a new bar.
        self.job.take_if(|shown| shown.job != job);
        let due = now + if has_bar { SHOW_AFTER } else { REPORT_WAIT_AFTER };
        // The job stays out of `self.job` until the end, because `end_line` would remove its bar.
        let mut shown =
            self.job.take().unwrap_or_else(|| ShownJob { job, bar: DataProgress::new(label), due });
        shown.bar.update(done, total);

        if now >= shown.due {
            self.end_line();
            if has_bar {
                shown.bar.show();
            } else {
                self.output.print(format!("  {}\n", shown.bar.line()));
                shown.due = now + PROGRESS_LINE_INTERVAL;
            }
        }
        self.job = Some(shown);
    }

    fn warn(&mut self, message: &str) {
        self.end_line();
        self.output.eprint(format!("warning: {}\n", escape_controls_inline(message)));
    }

    fn started(&mut self, step: &Step) {
        self.end_line();
        self.output.print(format!("{}: {} ...", step.group, report::describe(step)));
        self.is_line_open = true;
        self.is_in_step = true;
        self.reported.clear();
        self.job = None;
        // The log would continue this line.
        if logging::is_enabled() {
            self.end_line();
        }
    }

    fn finished(&mut self, _: &Step, elapsed: Duration) {
        self.job = None;
        let indent = if std::mem::take(&mut self.is_line_open) { " " } else { "  " };
        self.output.print(format!("{indent}done ({:.1}s)\n", elapsed.as_secs_f32()));
        self.is_in_step = false;
        self.finished_steps += 1;
    }
}
