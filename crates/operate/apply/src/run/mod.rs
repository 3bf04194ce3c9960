//! The loop of `apply`: what to do next, what to read and check before it, and when to try again, to roll back or to give
//! up. What a step does is in `steps/`.
//!
//! The loop does no I/O of its own, and only works through [`Backend`], [`Clock`] and [`Console`].
//!
//! Each round plans from the last observation, and makes a [`Decision`] about the first step. Before acting on it,
//! the run reads the servers that the decision depends on, unless they are *current*: read since the last sleep, step
//! or question. After a read it decides again, because the state may have changed.

pub(crate) mod backend;
mod failed_trial;
pub(crate) mod plan;
pub(crate) mod preflight;
mod records;
mod rollback;
#[cfg(test)]
mod tests;
mod wait;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cachewright_plan::{
    Condition, Goal, Group, Loss, LossDetector, Operation, Problem, ResyncWatch, Step, Unmet,
};

use self::backend::{Backend, Clock};
use crate::fleet::error::StepError;
use crate::observe::first_unhealthy;
use crate::observe::progress::Timer;
use crate::observe::scope::{Depth, Scope};
use crate::{Console, Error, Options};

/// How often a step may fail or have no effect. Servers refuse some commands while gossip is under way.
const MAX_ATTEMPTS: usize = 3;
/// How often a step may turn out to be planned for a state that no longer holds.
const MAX_POSTPONEMENTS: usize = 5;
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Run<'r, B> {
    pub(crate) fleet: &'r mut B,
    clock: &'r dyn Clock,
    options: &'r Options,
    console: &'r mut dyn Console,
    /// The steps that were started, including those that failed.
    pub(crate) attempted: Vec<Step>,
    /// The attempted steps that do not count as an attempt, because the state had changed.
    postponed: Vec<Step>,
    /// The steps that have waited for an earlier election.
    delayed: Vec<Step>,
    /// The steps whose replica has lost a cluster election, and that have used their one retry.
    lost_elections: Vec<Step>,
    /// The groups and kinds of the steps that the operator has seen. `None` before the first plan.
    approved: Option<BTreeSet<(String, &'static str)>>,
    /// What was read since the last sleep, step or question. Only that counts as current.
    reads: Vec<Scope>,
    /// When a whole group was last read.
    surveyed_at: Instant,
    /// The timeout of the current wait. `None` between waits.
    timer: Option<Timer>,
    resyncs: ResyncWatch,
    /// Only fed from the first approval on, because an earlier loss did not happen during a change.
    detector: LossDetector,
}

/// What to do next. The run only acts on it once the state in [`Run::basis`] has been read afresh.
enum Decision<'s> {
    Finish,
    Wait { group: String, reason: Unmet },
    Approve(&'s Step),
    Take(&'s Step),
    Refuse(Error),
}

impl<'r, B: Backend> Run<'r, B> {
    /// All of `fleet` must just have been read.
    pub(crate) fn new(
        fleet: &'r mut B,
        clock: &'r dyn Clock,
        options: &'r Options,
        console: &'r mut dyn Console,
    ) -> Self {
        Run {
            fleet,
            clock,
            options,
            console,
            attempted: Vec::new(),
            postponed: Vec::new(),
            delayed: Vec::new(),
            lost_elections: Vec::new(),
            approved: None,
            reads: vec![Scope::Everything],
            surveyed_at: clock.now(),
            timer: None,
            resyncs: ResyncWatch::default(),
            detector: LossDetector::default(),
        }
    }

    /// Takes steps until there are none left, and the selected groups are healthy.
    pub(crate) fn take_steps(&mut self) -> Result<(), Error> {
        loop {
            self.look_for_losses();
            let steps = self.fleet.plan(&self.options.goal);
            let decision = self.decide(&steps);
            if let Some(scope) = self.basis(&decision).into_iter().find(|scope| !self.is_current(scope)) {
                self.read(scope)?;
                continue;
            }
            match decision {
                Decision::Finish => return Ok(()),
                Decision::Wait { group, reason } => self.pause(&group, reason)?,
                Decision::Approve(_) => self.approve(&steps)?,
                Decision::Take(step) => self.take(step)?,
                Decision::Refuse(error) => return Err(error),
            }
        }
    }

    fn decide<'s>(&self, steps: &'s [Step]) -> Decision<'s> {
        let Some(step) = steps.first() else {
            // The old primary is still down after a promotion, so its group cannot be healthy.
            let expects_health = !matches!(self.options.goal, Goal::Promote { .. });
            return match first_unhealthy(self.fleet.groups()) {
                Some((group, reason)) if expects_health => Decision::Wait { group, reason },
                _ => Decision::Finish,
            };
        };
        let wait = |reason| Decision::Wait { group: step.group.clone(), reason };
        if matches!(step.operation, Operation::Manual(_)) {
            Decision::Refuse(Error::Blocked(steps.to_vec()))
        } else if step.operation == Operation::Wait {
            // If the conditions already hold, the plan still asks to wait, so report a generic reason.
            let unmet = self.check(step, &step.until).err();
            wait(unmet.unwrap_or_else(|| Unmet { node: step.nodes.join(", "), problem: Problem::NotPrimary }))
        } else if self.needs_approval(step) {
            Decision::Approve(step)
        } else if let Err(reason) = self.check(step, &step.requires) {
            wait(reason)
        } else if self.is_accepted(step) {
            Decision::Take(step)
        } else {
            // A new plan can have risks that the approved one did not.
            Decision::Refuse(Error::NotAccepted(steps.to_vec()))
        }
    }

    /// What must be current before a decision is acted on.
    fn basis(&self, decision: &Decision<'_>) -> Vec<Scope> {
        match decision {
            Decision::Finish | Decision::Refuse(_) => vec![Scope::Everything],
            // Waiting does no harm, and `pause` reads what it needs.
            Decision::Wait { .. } => Vec::new(),
            Decision::Approve(step) => vec![Scope::group(&step.group, Depth::Full)],
            Decision::Take(step) => vec![self.step_scope(step), Scope::group(&step.group, Depth::State)],
        }
    }

    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.fleet.groups().iter().find(|group| group.name == name)
    }

    /// The scope that `choose` picks in a group. Falls back to the whole group if it has no state, as after its last
    /// server was removed.
    fn scope(&self, group: &str, choose: impl FnOnce(&Group) -> Scope) -> Scope {
        self.group(group).map_or_else(|| Scope::group(group, Depth::Full), choose)
    }

    fn step_scope(&self, step: &Step) -> Scope {
        self.scope(&step.group, |group| Scope::for_step(group, step))
    }

    fn check(&self, step: &Step, conditions: &[Condition]) -> Result<(), Unmet> {
        self.group(&step.group).map_or(Ok(()), |group| group.check(conditions, &step.nodes))
    }

    fn is_current(&self, scope: &Scope) -> bool {
        scope.is_covered_by(&self.reads)
    }

    fn read(&mut self, scope: Scope) -> Result<(), Error> {
        self.fleet.read(&scope)?;
        if !matches!(scope, Scope::Members { .. }) {
            self.surveyed_at = self.clock.now();
        }
        self.reads.push(scope);
        Ok(())
    }

    fn sleep(&mut self, duration: Duration) {
        self.reads.clear();
        self.clock.sleep(duration);
    }

    /// The events so far in which the servers may have lost writes.
    pub(crate) fn losses(&mut self) -> Vec<Loss> {
        self.look_for_losses();
        self.detector.losses()
    }

    fn look_for_losses(&mut self) {
        if self.is_approved() {
            self.detector.observe(self.fleet.groups());
        }
    }

    fn is_approved(&self) -> bool {
        self.approved.is_some()
    }

    fn is_accepted(&self, step: &Step) -> bool {
        step.risks.iter().all(|warning| self.options.accepted.contains(&warning.risk))
    }

    /// Whether to ask the operator before this step. A plan can gain disruptive steps after its approval, for example
    /// once stopped servers have started and show their state.
    fn needs_approval(&self, step: &Step) -> bool {
        let key = (step.group.clone(), step.operation.name());
        self.approved.as_ref().is_none_or(|approved| step.is_disruptive() && !approved.contains(&key))
    }

    fn approve(&mut self, steps: &[Step]) -> Result<(), Error> {
        self.fleet.check_hosts(steps)?;
        if !steps.iter().all(|step| self.is_accepted(step)) {
            return Err(Error::NotAccepted(steps.to_vec()));
        }
        if !self.console.confirm(steps) {
            return Err(Error::Declined);
        }
        self.approved
            .get_or_insert_default()
            .extend(steps.iter().map(|step| (step.group.clone(), step.operation.name())));
        self.fleet.note_approval();
        self.begin_wait();
        self.read(Scope::Everything)
    }

    /// Carries out a step, and waits for its result. Also returns `Ok` if the step was postponed or is to be retried:
    /// the next plan contains the step again if it is still needed.
    fn take(&mut self, step: &Step) -> Result<(), Error> {
        if self.attempts_left(step) == 0 {
            return Err(failed(
                step,
                "this run already carried out the step, but the step had no lasting \
                effect. `drift` shows what still differs from the spec",
            ));
        }
        let claim = self.fleet.lock(&step.group)?;
        for server in &claim.unknown {
            self.console.warn(&format!("cannot tell whether another run is changing {server}"));
        }
        // An abandoned run may have changed the servers since they were read, so plan again.
        if claim.has_taken_over {
            self.reads.clear();
            return self.read(Scope::group(&step.group, Depth::Full));
        }
        // Wait only once per step: the delay would start over each time that a replica loses its link.
        let delay = self.fleet.election_delay(step, &self.attempted);
        if !delay.is_zero() && !self.delayed.contains(step) {
            self.delayed.push(step.clone());
            return self.await_election(
                step,
                delay,
                "the shard has just had a failover election, and the \
                cluster does not allow another one yet",
            );
        }

        self.attempted.push(step.clone());
        self.fleet.prepare(step, self.console)?;
        self.console.started(step);
        let start = self.clock.now();
        let involved = self.step_scope(step);
        self.begin_wait();
        match self.fleet.carry_out(step, self.console) {
            Ok(()) => {}
            // Another attempt would lock clients out again.
            Err(StepError::LockedOut(lockout)) => {
                return Err(Error::LockedOut { step: Box::new(step.clone()), lockout });
            }
            Err(error) => return self.recover(step, &error),
        }
        self.detector.expect(step);
        self.read(involved)?;
        self.await_result(step)?;
        self.fleet.clean_up(step, self.console)?;
        self.console.finished(step, self.clock.now() - start);
        self.timer = None;
        Ok(())
    }

    /// Decides whether a step that has failed gets another chance, and says why.
    fn recover(&mut self, step: &Step, error: &StepError) -> Result<(), Error> {
        if matches!(error, StepError::TargetUnreachable { .. }) {
            self.detector.expect_abort(step);
        }
        match error {
            // The cause may be the cooldown after an earlier election. Clients notice each attempt, so retry only
            // once.
            StepError::NotElected { delay, .. } if !self.lost_elections.contains(step) => {
                self.lost_elections.push(step.clone());
                self.postponed.push(step.clone());
                return self.await_election(step, RETRY_DELAY.max(*delay), &error.to_string());
            }
            StepError::Outdated(_) if count_same(&self.postponed, step) < MAX_POSTPONEMENTS => {
                self.postponed.push(step.clone());
                self.console.warn(&format!("planning again, because {error}"));
            }
            StepError::FailedTrial(_) => return Err(failed(step, error)),
            _ if self.attempts_left(step) == 0 => return Err(failed(step, error)),
            _ => self.console.warn(&format!("trying again after an error: {error}")),
        }
        self.sleep(RETRY_DELAY);
        self.read(Scope::group(&step.group, Depth::Full))
    }

    fn attempts_left(&self, step: &Step) -> usize {
        // Clients notice every restart and change of the primary, so these are never repeated.
        let is_noticed = matches!(
            step.operation,
            Operation::Restart(_) | Operation::SwitchOver { .. } | Operation::CutOver { .. }
        );
        let allowed = if is_noticed { 1 } else { MAX_ATTEMPTS };
        (allowed + count_same(&self.postponed, step)).saturating_sub(count_same(&self.attempted, step))
    }
}

/// How often `step` occurs in `steps`. Two restarts of the same nodes count as equal even if their reasons differ.
fn count_same(steps: &[Step], step: &Step) -> usize {
    steps.iter().filter(|other| is_same_step(other, step)).count()
}

fn is_same_step(first: &Step, second: &Step) -> bool {
    let is_same_operation = match (&first.operation, &second.operation) {
        (Operation::Restart(_), Operation::Restart(_)) => true,
        _ => first.operation == second.operation,
    };
    first.group == second.group && first.nodes == second.nodes && is_same_operation
}

fn failed(step: &Step, reason: impl std::fmt::Display) -> Error {
    Error::Failed { step: Box::new(step.clone()), reason: reason.to_string() }
}
