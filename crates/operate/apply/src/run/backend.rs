//! The interfaces through which a [`Run`](crate::run::Run) does all of its I/O. [`Fleet`] and [`SystemClock`] are the
//! real implementations, and the tests use scripted ones.

use std::time::{Duration, Instant};

use cachewright_plan::{Goal, Group, Operation, Step, Unmet};

use super::plan::plan;
use super::preflight::preflight;
use super::records::{after_step, before_step};
use super::rollback::{Rollback, roll_back};
use crate::fleet::Fleet;
use crate::fleet::claim::Claim;
use crate::fleet::disconnect::report_slow_readers;
use crate::fleet::error::StepError;
use crate::observe::progress::{Sample, measure_job};
use crate::observe::scope::Scope;
use crate::steps::election::time_until_election;
use crate::steps::execute;
use crate::steps::gossip::resolve_disagreements;
use crate::{Console, Error};

pub(crate) trait Clock {
    fn now(&self) -> Instant;
    fn sleep(&self, duration: Duration);
}

pub(crate) struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn sleep(&self, duration: Duration) {
        std::thread::sleep(duration);
    }
}

pub(crate) trait Backend {
    /// The state as it was last read.
    fn groups(&self) -> &[Group];
    fn plan(&mut self, goal: &Goal) -> Vec<Step>;
    fn read(&mut self, scope: &Scope) -> Result<(), Error>;
    /// Measures the progress of the save, sync or load that keeps `reason` unmet.
    fn measure(&mut self, group: &str, reason: &Unmet) -> Sample;
    /// How long a step must wait until its shard can hold an election. `earlier` are the steps of this run so far.
    fn election_delay(&self, step: &Step, earlier: &[Step]) -> Duration;
    /// Checks that the hosts have what these steps need.
    fn check_hosts(&self, steps: &[Step]) -> Result<(), Error>;

    // The methods below change something, so they need an approved plan.

    /// Called each time that the operator has approved a plan.
    fn note_approval(&mut self);
    /// Keeps other runs away from a group.
    fn lock(&mut self, group: &str) -> Result<Claim, Error>;
    /// Makes the nodes of a cluster agree sooner. It only saves time, so it cannot fail.
    fn speed_up_gossip(&self, group: &str);
    /// Does the bookkeeping before a step, such as its journal entry.
    fn prepare(&mut self, step: &Step, console: &mut dyn Console) -> Result<(), Error>;
    fn carry_out(&mut self, step: &Step, console: &mut dyn Console) -> Result<(), StepError>;
    /// Does the bookkeeping after a step has succeeded.
    fn clean_up(&mut self, step: &Step, console: &mut dyn Console) -> Result<(), Error>;
    /// Restores the previous files after the node `name` has failed to start.
    fn undo_start(&mut self, step: &Step, name: &str) -> Rollback;
}

impl Backend for Fleet<'_> {
    fn groups(&self) -> &[Group] {
        &self.groups
    }

    fn plan(&mut self, goal: &Goal) -> Vec<Step> {
        plan(self, goal)
    }

    fn read(&mut self, scope: &Scope) -> Result<(), Error> {
        self.observe(scope)
    }

    fn measure(&mut self, group: &str, reason: &Unmet) -> Sample {
        measure_job(self, group, reason)
    }

    fn election_delay(&self, step: &Step, earlier: &[Step]) -> Duration {
        time_until_election(self, step, earlier)
    }

    fn check_hosts(&self, steps: &[Step]) -> Result<(), Error> {
        preflight(self, steps)
    }

    fn note_approval(&mut self) {
        // The prompt may have been open for a long time, so the hosts may have changed.
        self.forget_inspections(|_| true);
    }

    fn lock(&mut self, group: &str) -> Result<Claim, Error> {
        self.claim(group)
    }

    fn speed_up_gossip(&self, group: &str) {
        let _ = resolve_disagreements(self, group);
    }

    fn prepare(&mut self, step: &Step, console: &mut dyn Console) -> Result<(), Error> {
        if let Some(reason) = self.lease_refusal(step) {
            console.warn(&format!("this step can lose writes if a primary freezes, because {reason}"));
        }
        before_step(self, step)
    }

    fn carry_out(&mut self, step: &Step, console: &mut dyn Console) -> Result<(), StepError> {
        // Files do no harm when they arrive late, and a step on many hosts takes long to prepare.
        let in_time = if step.operation == Operation::Install { Ok(()) } else { self.check_age(&step.group) };
        let result = in_time.and_then(|()| execute(self, step, console));
        report_slow_readers(self, &step.group, console);

        // Even a step that failed may have changed a host.
        let scope = self.group(&step.group).map(|group| Scope::for_step(group, step));
        self.forget_inspections(|server| {
            server.group == step.group && may_change_host(step, scope.as_ref(), &server.name)
        });
        if step.operation == Operation::Remove {
            self.old_units.clear();
        }
        result
    }

    fn clean_up(&mut self, step: &Step, console: &mut dyn Console) -> Result<(), Error> {
        after_step(self, step, console)
    }

    fn undo_start(&mut self, step: &Step, name: &str) -> Rollback {
        roll_back(self, step, name)
    }
}

/// Whether a step may change files on the host of the member `name`. `scope` has the servers that the step involves.
fn may_change_host(step: &Step, scope: Option<&Scope>, name: &String) -> bool {
    // A switchover also rewrites the working files of the other servers of its shard, which are not among the nodes
    // of the step.
    let changes_peers = matches!(step.operation, Operation::SwitchOver { .. } | Operation::Announce);
    let is_involved = match scope {
        Some(Scope::Members { names, .. }) => names.contains(name),
        _ => true,
    };
    step.nodes.contains(name) || (changes_peers && is_involved)
}
