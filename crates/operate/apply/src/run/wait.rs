//! Waits until the conditions of a step hold, and gives up after `--wait` without progress. The planner chooses the
//! conditions.

use std::time::Duration;

use cachewright_plan::{Condition, Operation, Problem, ResyncWatch, Step, Unmet};

use super::Run;
use super::backend::Backend;
use super::rollback::Rollback;
use crate::Error;
use crate::observe::progress::{MEASURE_AFTER, Sample, Timer, poll_interval};
use crate::observe::scope::{Depth, Scope};

/// The time for a message between two nodes of a cluster.
const GOSSIP_DELAY: Duration = Duration::from_millis(10);
/// How often a wait for one server looks at the others. That notices a failover, and shows other runs that this one is alive.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);
/// How long a server may seem stopped after a rollback. After a failed takeover it runs in its old unit, which we do
/// not watch, so it seems stopped until it answers.
const FOREIGN_START_TIMEOUT: Duration = Duration::from_secs(5);

impl<B: Backend> Run<'_, B> {
    /// Waits a little for `reason` to go away, and returns after reading fresh state. The caller then checks again,
    /// so one *wait* consists of many pauses, which share [`Run::timer`]. Fails with [`Error::TimedOut`] once the
    /// wait has gone too long without progress.
    pub(super) fn pause(&mut self, group: &str, reason: Unmet) -> Result<(), Error> {
        let scope = self.scope(group, |group| Scope::for_problem(group, &reason));
        // The reason may come from an old observation, so confirm it before sleeping.
        if !self.is_current(&scope) {
            return self.read(scope);
        }
        // If a replica keeps restarting its full sync, report that instead of "syncing".
        let state = self.fleet.groups().iter().find(|state| state.name == group);
        let reason = state.and_then(|state| self.resyncs.find_loop(state, &reason)).unwrap_or(reason);
        // Cluster nodes that disagree can be made to gossip sooner. That sends commands, so it needs an approved plan.
        if matches!(reason.problem, Problem::Disagrees(_)) && self.is_approved() {
            self.fleet.speed_up_gossip(group);
            // The nodes usually agree right away, so the first poll comes early.
            if self.timer.is_none() {
                self.track(group, &reason);
                self.sleep(GOSSIP_DELAY);
                return self.read(scope);
            }
        }
        loop {
            let is_job_running = self.track(group, &reason);
            if self.timer.as_ref().is_some_and(Timer::is_expired) {
                // The cause may have been fixed in a place that the polls left out.
                if !self.is_current(&Scope::Everything) {
                    return self.read(Scope::Everything);
                }
                return Err(Error::TimedOut { group: group.to_owned(), reason });
            }
            self.sleep(poll_interval(self.waited()));
            if self.clock.now() - self.surveyed_at >= SURVEY_INTERVAL {
                return self.read(Scope::group(group, Depth::State));
            }
            // While a job runs the problem remains, so it is enough to measure the job, without reading the state.
            if !is_job_running {
                return self.read(scope);
            }
        }
    }

    /// Updates the timer and the console. Returns whether a job on the node's data is under way.
    fn track(&mut self, group: &str, reason: &Unmet) -> bool {
        let now = self.clock.now();
        let timer = self.timer.get_or_insert_with(|| Timer::new(self.options.wait, now));
        let is_long = timer.age(now) >= MEASURE_AFTER.min(self.options.wait);
        let sample = if is_long && reason.problem.depends_on_data_size() {
            self.fleet.measure(group, reason)
        } else {
            Sample::default()
        };
        let shown = timer.record(self.clock.now(), &format!("{group}/{}", reason.node), &sample);
        self.console.waiting(group, reason, timer.age(now));
        if let Some((job, progress)) = shown {
            self.console.progress(job, progress);
        }
        sample.is_running && !sample.gauges.is_empty()
    }

    fn waited(&self) -> Duration {
        self.timer.as_ref().map_or(Duration::ZERO, |timer| timer.age(self.clock.now()))
    }

    /// Makes the next pause the first of a new wait.
    pub(super) fn begin_wait(&mut self) {
        self.reads.clear();
        self.timer = None;
        self.resyncs = ResyncWatch::default();
    }

    /// The servers do not show when they are ready for another election, so this can only sleep.
    pub(super) fn await_election(&mut self, step: &Step, delay: Duration, reason: &str) -> Result<(), Error> {
        self.console.warn(&format!("{}: waiting for {}s, because {reason}", step.group, delay.as_secs()));
        self.sleep(delay);
        self.timer = None;
        self.read(Scope::group(&step.group, Depth::Full))
    }

    /// Waits until `step.until` holds. Rolls back a start that has failed.
    pub(super) fn await_result(&mut self, step: &Step) -> Result<(), Error> {
        let is_start = matches!(step.operation, Operation::Start | Operation::Restart(_));
        loop {
            let scope = self.scope(&step.group, |group| Scope::for_result(group, step));
            match self.check(step, &step.until) {
                Ok(()) if self.is_current(&scope) => return Ok(()),
                Ok(()) => self.read(scope)?,
                Err(Unmet { node, problem: Problem::Stopped }) if is_start => {
                    return Err(self.roll_back(step, &node, None));
                }
                Err(reason) => match self.pause(&step.group, reason) {
                    // The server runs, but has refused our login since its start. No open connection could undo that, so
                    // only its previous files can.
                    Err(Error::TimedOut {
                        reason: Unmet { node, problem: Problem::Unresponsive(refusal) },
                        ..
                    }) if self.refuses_since_start(step, &node) => {
                        return Err(self.roll_back(step, &node, Some(refusal)));
                    }
                    result => result?,
                },
            }
        }
    }

    /// Whether the node refuses our login after a start that can be undone.
    fn refuses_since_start(&self, step: &Step, name: &str) -> bool {
        let member = self.group(&step.group).and_then(|group| group.member(name));
        let can_undo = matches!(step.operation, Operation::Restart(_)) || step.is_first_start;
        can_undo && member.is_some_and(|member| member.refuses_us)
    }

    /// Restores the previous files after a failed start, and returns the error to report. `refusal` is the error with
    /// which the node refuses connections, or `None` if it has exited.
    fn roll_back(&mut self, step: &Step, name: &str, refusal: Option<String>) -> Error {
        // Which files go back depends on the processes of the other nodes.
        let scope = Scope::group(&step.group, Depth::State);
        if !self.is_current(&scope)
            && let Err(error) = self.read(scope)
        {
            return error;
        }
        let Rollback { log, restored, problems, is_started } = self.fleet.undo_start(step, name);
        let is_running = is_started && self.comes_back(&step.group, name);
        Error::DidNotStart {
            node: format!("{}/{name}", step.group),
            refusal: refusal.map(String::into_boxed_str),
            log,
            is_running,
            restored,
            problems,
        }
    }

    /// Waits for a node that was started with its previous files. Returns whether it answers.
    fn comes_back(&mut self, group: &str, name: &str) -> bool {
        self.begin_wait();
        if self.read(Scope::group(group, Depth::Full)).is_err() {
            return false;
        }
        let nodes = [name.to_owned()];
        while let Some(Err(reason)) =
            self.group(group).map(|group| group.check(&[Condition::Responds], &nodes))
        {
            let is_down = reason.problem == Problem::Stopped && self.waited() > FOREIGN_START_TIMEOUT;
            if is_down || self.pause(group, reason).is_err() {
                return false;
            }
        }
        true
    }
}
