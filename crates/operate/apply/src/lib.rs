//! The commands `apply` and `failover`. Only this crate and `cachewright-restore` change a host or a server.
//!
//! `cachewright-plan` chooses the steps. A [`run()`] takes only the first one, observes the fleet, and plans again. So there
//! is no state file, and a run after an interruption is an ordinary run. Within a step, this crate decides when to
//! wait, to retry and to abort.
//!
//! [`Host`](host::Host) has two implementations: `host/ssh.rs` with systemd, and `host/process.rs` for `up`, which runs the
//! commands of the same rendered units.
//!
//! # Terms
//!
//! - A *node* is a server or sentinel in the spec. A *group* is a deployment or a set of sentinels, and its *members*
//!   also include servers that are no longer in the spec.
//! - A *watcher* is a sentinel, seen from the deployment that it monitors.
//! - The *working file* is the copy of the configuration that a server runs on and rewrites. `start.sh` creates it.
//! - The *stamp* of a unit identifies what it was started with. An outdated stamp means that a restart is due.
//!
//! # Where to change what
//!
//! Each directory only uses those above it in this table.
//!
//! | to change | edit |
//! |---|---|
//! | what runs on a host, over ssh or on this machine | `host/` |
//! | the files, secrets, certificates and data directory of a node | `node/` |
//! | which password is sent for which user; how commands are sent, and why a late one is harmless | `fleet/` |
//! | what is read for a decision, and how; what counts as progress; what a finished run leaves | `observe/` |
//! | what a step does | its file in `steps/`; `steps/mod.rs` leads there |
//! | checks before a run, approval, waits, retries and rollbacks | `run/`, tested with a script in `run/tests.rs` |
//! | what Ctrl-C does | `interrupt.rs` |
//! | the text of errors, and their advice | `report.rs` |

mod client_name;
mod fleet;
pub mod host;
pub mod interrupt;
pub mod node;
mod observe;
pub mod report;
mod run;
mod steps;

use std::time::Duration;

use cachewright_change::Risk;
use cachewright_live::Masked;
use cachewright_live::redis::RedisClient;
use cachewright_plan::{Goal, Group, Loss, Step, Unmet};

pub use self::fleet::Fleet;
pub use self::fleet::claim::Claim;
pub use self::fleet::error::{Lockout, StepError};
pub use self::observe::progress::{Job, Progress};
pub use self::observe::warnings::MissingPermissions;
use self::run::Run;
use self::run::backend::SystemClock;
pub use self::steps::save::SaveKind;
pub use self::steps::snapshot::UndoInstructions;

/// What a [`run()`] should achieve, and within which limits.
pub struct Options {
    pub goal: Goal,
    /// The risks that the operator has allowed with `--accept`.
    pub accepted: Vec<Risk>,
    /// How long a wait may go without progress.
    pub wait: Duration,
}

/// The run's interface to the operator: asks for approval, and shows progress and warnings.
pub trait Console {
    /// Shows a plan, and returns whether to carry it out.
    fn confirm(&mut self, steps: &[Step]) -> bool;
    fn waiting(&mut self, group: &str, reason: &Unmet, elapsed: Duration);
    /// How far the current step or wait has got. It may be called many times a second.
    fn progress(&mut self, job: Job, progress: Progress);
    fn warn(&mut self, message: &str);
    fn started(&mut self, step: &Step);
    fn finished(&mut self, step: &Step, elapsed: Duration);
}

/// A message about one host, printed as `HOST: TEXT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostProblem {
    pub host: String,
    pub text: String,
}

/// Why a run has stopped. [`report::error`] formats it for the operator.
#[derive(Debug)]
pub enum Error {
    /// Commands cannot be run on these hosts.
    Unreachable(Vec<HostProblem>),
    /// Some hosts of the spec could not be opened, and others could.
    HostsDown(Vec<HostProblem>),
    /// Another run holds the lock. The string describes that run, such as `process 42 on laptop`.
    Locked(String),
    /// The hosts lack something that the plan needs, such as a binary, a directory or a secret.
    NotReady(Vec<HostProblem>),
    /// The plan has manual steps.
    Blocked(Vec<Step>),
    /// The plan has risks that were not accepted.
    NotAccepted(Vec<Step>),
    /// The operator did not confirm the plan.
    Declined,
    /// A wait made no progress for [`Options::wait`].
    TimedOut {
        group: String,
        reason: Unmet,
    },
    Failed {
        step: Box<Step>,
        reason: String,
    },
    /// A server exited right after its start, or has refused our connections since then.
    DidNotStart {
        node: String,
        /// The error with which the server refuses connections. `None` if the server has exited.
        refusal: Option<Box<str>>,
        log: Masked,
        /// Whether the server is running again with its previous files.
        is_running: bool,
        /// The other nodes that got their previous files back.
        restored: Vec<String>,
        /// The hosts on which restoring the previous files failed.
        problems: Vec<HostProblem>,
    },
    /// A server refused new connections after this step had changed it.
    LockedOut {
        step: Box<Step>,
        lockout: Box<Lockout>,
    },
    /// A replica failed its trial with another engine, so the replicas on trial were switched back.
    Returned {
        cause: Box<Error>,
        /// The replicas that run their old engine again.
        nodes: Vec<String>,
        /// The servers that are still on the new engine, and why.
        problems: Vec<HostProblem>,
    },
}

impl Error {
    pub fn unreachable(host: &str, error: &host::HostError) -> Self {
        Error::Unreachable(vec![HostProblem { host: host.to_owned(), text: error.to_string() }])
    }
}

/// How a run has ended.
#[derive(Debug)]
pub struct Outcome {
    pub result: Result<(), Error>,
    /// The steps that were started, including those that failed.
    pub attempted: Vec<Step>,
    /// The events in which the servers may have lost writes.
    pub losses: Vec<Loss>,
    /// Whether the fleet was read again after a run that has failed halfway.
    pub is_current: bool,
}

/// Takes steps until there are none left, and the selected groups are healthy.
pub fn run(fleet: &mut Fleet<'_>, options: &Options, console: &mut dyn Console) -> Outcome {
    fleet.wait = options.wait;
    fleet.accepts_eviction = options.accepted.contains(&Risk::Eviction);
    let mut run = Run::new(fleet, &SystemClock, options, console);
    let result = run.take_steps().map_err(|error| run.return_replicas(error));
    // Also so that a failover that made the run fail is among the losses.
    let is_current = result.is_err() && !run.attempted.is_empty() && run.fleet.refresh();
    Outcome { result, losses: run.losses(), attempted: run.attempted, is_current }
}

/// The parts of `steps/` and `run/` that other crates call outside a run.
impl Fleet<'_> {
    /// Checks the hosts of all nodes that get files or are started, and returns all problems at once.
    pub fn preflight(&self, steps: &[Step]) -> Result<(), Error> {
        run::preflight::preflight(self, steps)
    }

    /// The steps towards a goal, from the last observation.
    pub fn plan(&mut self, goal: &Goal) -> Vec<Step> {
        run::plan::plan(self, goal)
    }

    /// Makes a server save a snapshot or rewrite its AOF, and waits for as long as that makes progress.
    pub fn save(
        &self,
        client: &mut RedisClient,
        group: &Group,
        name: &str,
        kind: SaveKind,
        console: &mut dyn Console,
    ) -> Result<(), StepError> {
        steps::save::save(self, client, group, name, kind, console)
    }

    /// The way back for each deployment in which one of these steps was irreversible. It includes the servers that earlier
    /// runs have upgraded.
    pub fn undo_instructions(&self, attempted: &[Step]) -> Vec<UndoInstructions> {
        steps::snapshot::undo_instructions(self, attempted)
    }
}
