//! Waits until the conditions of a step hold, and gives up after `--wait`. The planner chooses the conditions.

use std::time::{Duration, Instant};

use cachewright_plan::{Condition, Operation, Problem, Step, Unmet};

use crate::{Error, Run};

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many times longer than `--wait` a server may take to copy, load or save its data.
pub(crate) const DATA_WAIT_FACTOR: u32 = 10;

/// The time spent on the current wait. The two parts have separate limits, so a long sync does not use up `--wait`.
#[derive(Default)]
pub(crate) struct Waited {
    pub(crate) general: Duration,
    /// While servers copy, load or save their data.
    for_data: Duration,
}

impl Run<'_, '_> {
    pub(crate) fn check(&self, step: &Step, conditions: &[Condition]) -> Result<(), Unmet> {
        self.fleet.group(&step.group).map_or(Ok(()), |group| group.check(conditions, &step.nodes))
    }

    /// Waits a moment and observes the group again, unless the time is up.
    pub(crate) fn pause(&mut self, group: &str, reason: Unmet) -> Result<(), Error> {
        let (start, is_for_data) = (Instant::now(), reason.problem.depends_on_data_size());
        let is_overdue = if is_for_data {
            self.waited.for_data > self.options.wait * DATA_WAIT_FACTOR
        } else {
            self.waited.general > self.options.wait
        };
        if is_overdue {
            return Err(Error::TimedOut { group: group.to_owned(), reason });
        }
        let elapsed = self.waited.general + self.waited.for_data;
        self.console.waiting(group, &reason, elapsed);
        // This sends commands, so it must wait until the operator has approved a plan.
        if let (Problem::Disagrees(node), Some(_)) = (&reason.problem, &self.approved) {
            // It only saves time.
            let _ = self.fleet.hasten_gossip(group, node);
        }
        // Every observation costs the servers a connection and a few commands.
        std::thread::sleep((elapsed / 10).clamp(POLL_INTERVAL, 5 * POLL_INTERVAL));
        self.fleet.observe(Some(group))?;
        if is_for_data {
            self.waited.for_data += start.elapsed();
        } else {
            self.waited.general += start.elapsed();
        }
        Ok(())
    }

    /// The servers do not show when they are ready for another election, so this can only sleep.
    pub(crate) fn await_election(&mut self, step: &Step, delay: Duration, reason: &str) -> Result<(), Error> {
        self.console.warn(&format!("{}: waiting for {}s, because {reason}", step.group, delay.as_secs()));
        std::thread::sleep(delay);
        self.fleet.observe(Some(&step.group))
    }

    pub(crate) fn await_result(&mut self, step: &Step) -> Result<(), Error> {
        while let Err(reason) = self.check(step, &step.until) {
            if reason.problem == Problem::Stopped
                && matches!(step.operation, Operation::Start | Operation::Restart(_))
            {
                return Err(self.roll_back(step, &reason.node));
            }
            self.pause(&step.group, reason)?;
        }
        Ok(())
    }
}
