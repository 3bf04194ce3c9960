//! The decisions of a run, on a fleet and a clock that follow a script. Nothing here behaves like a server: each test says
//! what is read at which time, and how each step ends.
//!
//! A [`Script`] is the fleet: a cluster with the primaries `a1` and `b1`, and their replicas `a2` and `b2`. The
//! [`Stage`] is the clock, and logs each event as a line that the tests check:
//!
//! - `confirm 2`: the operator is asked about a plan of two steps.
//! - `execute restart a2`: a step is carried out.
//! - `read a1+a2 Full`: these members are read, at this [`Depth`].

use std::assert_matches;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use cachewright_change::Risk;
use cachewright_live::{ClientError, Link, Role, SetProblem};
use cachewright_plan::{Activity, GroupKind, Member, RestartReason, Status, Warning};

use super::rollback::Rollback;
use super::*;
use crate::fleet::claim::Claim;
use crate::observe::progress::{Gauge, Sample};
use crate::{Job, Progress};

const GROUP: &str = "cache";
const WAIT_SECONDS: u64 = 60;

/// The clock, and all that has happened.
struct Stage {
    start: Instant,
    elapsed: Cell<Duration>,
    events: RefCell<Vec<String>>,
}

impl Stage {
    fn new() -> Self {
        Stage { start: Instant::now(), elapsed: Cell::default(), events: RefCell::default() }
    }

    fn seconds(&self) -> u64 {
        self.elapsed.get().as_secs()
    }

    fn note(&self, event: impl Into<String>) {
        let mut events = self.events.borrow_mut();
        events.push(event.into());
        assert!(events.len() < 100_000, "the run does not end");
    }

    /// The events that start with one of these words. Consecutive equal events count once.
    fn events(&self, kinds: &[&str]) -> Vec<String> {
        let mut events = self.events.borrow().clone();
        events.retain(|event| kinds.iter().any(|kind| event.starts_with(kind)));
        events.dedup();
        events
    }

    fn count(&self, kind: &str) -> usize {
        self.events.borrow().iter().filter(|event| event.starts_with(kind)).count()
    }
}

impl Clock for Stage {
    fn now(&self) -> Instant {
        self.start + self.elapsed.get()
    }

    fn sleep(&self, duration: Duration) {
        self.note("sleep");
        self.elapsed.set(self.elapsed.get() + duration);
    }
}

struct Operator<'s> {
    stage: &'s Stage,
    answers: VecDeque<bool>,
}

impl Console for Operator<'_> {
    fn confirm(&mut self, steps: &[Step]) -> bool {
        self.stage.note(format!("confirm {}", steps.len()));
        self.answers.pop_front().unwrap_or(true)
    }

    fn waiting(&mut self, _: &str, _: &Unmet, _: Duration) {}

    fn progress(&mut self, job: Job, progress: Progress) {
        self.stage.note(format!("progress {job:?} {}/{}", progress.done, progress.total));
    }

    fn warn(&mut self, message: &str) {
        self.stage.note(format!("warn {message}"));
    }

    fn started(&mut self, _: &Step) {}

    fn finished(&mut self, step: &Step, _: Duration) {
        self.stage.note(format!("finished {}", step.operation.name()));
    }
}

enum Ending {
    Done,
    /// It succeeds, and the plan still has it.
    NoEffect,
    Fails(StepError),
    /// It is done, and brings these steps to light.
    Reveals(Vec<Step>),
}

/// Changes a healthy member to what it reports at a second of the run, and after a number of steps.
type States = Box<dyn Fn(&mut Member, u64, usize)>;

struct Script<'s> {
    stage: &'s Stage,
    groups: Vec<Group>,
    steps: VecDeque<Step>,
    /// How each attempt ends, in order. Any further attempt ends with [`Ending::Done`].
    endings: VecDeque<Ending>,
    states: States,
    /// The progress of a job at each second of the run.
    samples: Box<dyn Fn(u64) -> Sample>,
    /// The result of each attempt to lock the group, in order. Any further attempt succeeds.
    claims: VecDeque<Result<Claim, Error>>,
    election_delay: Duration,
    accepted: Vec<Risk>,
    /// The operator's answer to each plan, in order. Any further plan is confirmed.
    answers: VecDeque<bool>,
}

/// A member of the shards `a` and `b`. Those with a 1 are the primaries.
fn healthy(name: &str) -> Member {
    let primary = name.replace('2', "1");
    let role = if name == primary {
        Role::Primary
    } else {
        Role::Replica { primary: Some(primary), link: Link::Up }
    };
    let mut member =
        Member { name: name.to_owned(), is_declared: true, is_selected: true, role, ..Member::default() };
    member.cluster.get_or_insert_default().is_ok = true;
    member
}

impl<'s> Script<'s> {
    fn new(stage: &'s Stage, steps: impl Into<VecDeque<Step>>) -> Self {
        let group = Group {
            has_manual_proxy: false,
            has_fixed_service: false,
            is_pool: false,
            has_plain_files: false,
            survives: None,
            stray_primary: None,
            slot_sizes: std::collections::BTreeMap::new(),
            name: GROUP.to_owned(),
            kind: GroupKind::Cluster(Vec::new()),
            members: ["a1", "a2", "b1", "b2"].map(healthy).into(),
            replica_of: None,
            sentinel_group: None,
            watchers: Vec::new(),
            unknown: Vec::new(),
        };
        Script {
            stage,
            groups: vec![group],
            steps: steps.into(),
            endings: VecDeque::new(),
            states: Box::new(|_, _, _| {}),
            samples: Box::new(|_| Sample::default()),
            claims: VecDeque::new(),
            election_delay: Duration::ZERO,
            accepted: Vec::new(),
            answers: VecDeque::new(),
        }
    }

    fn update(&mut self, is_read: impl Fn(&String) -> bool) {
        for member in self.groups[0].members.iter_mut().filter(|member| is_read(&member.name)) {
            *member = healthy(&member.name);
            (self.states)(member, self.stage.seconds(), self.stage.count("execute"));
        }
    }

    fn run(mut self) -> Result<(), Error> {
        self.update(|_| true);
        let stage = self.stage;
        let wait = Duration::from_secs(WAIT_SECONDS);
        let options = Options { goal: Goal::Everything, accepted: self.accepted.clone(), wait };
        let mut operator = Operator { stage, answers: self.answers.clone() };
        Run::new(&mut self, stage, &options, &mut operator).take_steps()
    }
}

impl Backend for Script<'_> {
    fn groups(&self) -> &[Group] {
        &self.groups
    }

    fn plan(&mut self, _: &Goal) -> Vec<Step> {
        self.steps.clone().into()
    }

    fn read(&mut self, scope: &Scope) -> Result<(), Error> {
        self.stage.note(match scope {
            Scope::Everything => "read everything".to_owned(),
            Scope::Group { depth, .. } => format!("read group {depth:?}"),
            Scope::Members { names, depth, .. } => {
                format!("read {} {depth:?}", Vec::from_iter(names.clone()).join("+"))
            }
        });
        self.update(|name| !matches!(scope, Scope::Members { names, .. } if !names.contains(name)));
        Ok(())
    }

    fn measure(&mut self, _: &str, _: &Unmet) -> Sample {
        self.stage.note("measure");
        (self.samples)(self.stage.seconds())
    }

    fn election_delay(&self, _: &Step, _: &[Step]) -> Duration {
        self.election_delay
    }

    fn check_hosts(&self, _: &[Step]) -> Result<(), Error> {
        Ok(())
    }

    fn note_approval(&mut self) {}

    fn lock(&mut self, _: &str) -> Result<Claim, Error> {
        self.claims.pop_front().unwrap_or_else(|| Ok(Claim::default()))
    }

    fn speed_up_gossip(&self, _: &str) {}

    fn prepare(&mut self, _: &Step, _: &mut dyn Console) -> Result<(), Error> {
        Ok(())
    }

    fn carry_out(&mut self, step: &Step, _: &mut dyn Console) -> Result<(), StepError> {
        self.stage.note(format!("execute {} {}", step.operation.name(), step.nodes.join("+")));
        match self.endings.pop_front().unwrap_or(Ending::Done) {
            Ending::Done => _ = self.steps.pop_front(),
            Ending::NoEffect => {}
            Ending::Fails(error) => return Err(error),
            Ending::Reveals(steps) => self.steps = steps.into(),
        }
        Ok(())
    }

    fn clean_up(&mut self, _: &Step, _: &mut dyn Console) -> Result<(), Error> {
        Ok(())
    }

    fn undo_start(&mut self, _: &Step, name: &str) -> Rollback {
        self.stage.note(format!("undo {name}"));
        Rollback { is_started: true, ..Rollback::default() }
    }
}

fn harmless() -> Step {
    Step::new(GROUP, vec!["a2".to_owned()], Operation::SaveRole)
}

fn restart(node: &str) -> Step {
    let mut step =
        Step::new(GROUP, vec![node.to_owned()], Operation::Restart(vec![RestartReason::Requested]));
    step.requires = vec![Condition::Synchronized];
    step.until = vec![Condition::Responds];
    step
}

fn switchover() -> Step {
    Step::new(
        GROUP,
        vec!["a2".to_owned()],
        Operation::SwitchOver { from: "a1".to_owned(), is_temporary: false },
    )
}

fn risky(mut step: Step) -> Step {
    step.risks.push(Warning { risk: Risk::Downtime, reason: String::new() });
    step
}

fn refused(reply: &str) -> Ending {
    Ending::Fails(ClientError::Rejected(reply.to_owned()).into())
}

fn outdated() -> Ending {
    Ending::Fails(StepError::Outdated("a1 has restarted".to_owned()))
}

fn not_elected() -> Ending {
    Ending::Fails(StepError::NotElected { name: "a2".to_owned(), delay: Duration::from_secs(20) })
}

/// Runs one step whose attempts end like this. Returns the number of attempts, and why the run has failed.
fn attempt(stage: &Stage, step: Step, endings: impl IntoIterator<Item = Ending>) -> (usize, Option<String>) {
    let mut script = Script::new(stage, [step]);
    script.endings = endings.into_iter().collect();
    let reason = match script.run() {
        Ok(()) => None,
        Err(Error::Failed { reason, .. }) => Some(reason),
        Err(other) => panic!("{other:?}"),
    };
    (stage.count("execute"), reason)
}

/// After its restart, `a2` is in a full sync until the second `end`.
fn sync_until(stage: &Stage, end: u64, samples: impl Fn(u64) -> Sample + 'static) -> Result<(), Error> {
    let mut script = Script::new(stage, [restart("a2"), restart("b2")]);
    script.states = Box::new(move |member, second, steps| {
        if member.name == "a2" && steps > 0 && second < end {
            member.role = Role::Replica { primary: Some("a1".to_owned()), link: Link::Syncing };
        }
    });
    script.samples = Box::new(samples);
    script.run()
}

/// The sample of a job that is under way, with one gauge.
fn running(gauge: Gauge, value: u64) -> Sample {
    Sample { gauges: vec![(gauge, value)], is_running: true, progress: None }
}

/// Checks that the wait for an endless full sync times out at about this second. `samples` gives its progress at each
/// second.
#[track_caller]
fn assert_gives_up_at(second: u64, samples: impl Fn(u64) -> Sample + 'static) {
    let stage = Stage::new();
    let result = sync_until(&stage, u64::MAX, samples);
    assert_matches!(result, Err(Error::TimedOut { reason, .. }) if reason.problem == Problem::Set(SetProblem::Syncing));
    // The clock is scripted. The slack is for the time between two polls.
    assert!(stage.seconds().abs_diff(second) <= second / 50 + 1, "it gave up at {}s", stage.seconds());
    assert_eq!(stage.events(&["execute"]), ["execute restart a2"]);
}

#[test]
fn nothing_is_asked_or_read_if_there_is_nothing_to_do() {
    let stage = Stage::new();
    Script::new(&stage, []).run().unwrap();
    assert!(stage.events.borrow().is_empty());
}

#[test]
fn nothing_runs_without_approval() {
    let stage = Stage::new();
    let mut script = Script::new(&stage, [harmless()]);
    script.answers = [false].into();
    assert_matches!(script.run(), Err(Error::Declined));
    // The risk of a later step stops the first one, before the question.
    assert_matches!(
        Script::new(&stage, [harmless(), risky(restart("a2"))]).run(),
        Err(Error::NotAccepted(_))
    );
    assert_eq!(stage.events(&["confirm", "execute"]), ["confirm 1"]);
}

#[test]
fn a_plan_that_grows_is_confirmed_again_if_clients_would_notice() {
    let stage = Stage::new();
    let mut script = Script::new(&stage, [restart("a2")]);
    script.endings = [Ending::Reveals(vec![harmless(), restart("b2"), switchover()])].into();
    script.answers = [true, false].into();
    assert_matches!(script.run(), Err(Error::Declined));
    assert_eq!(
        stage.events(&["confirm", "execute"]),
        ["confirm 1", "execute restart a2", "execute save-role a2", "execute restart b2", "confirm 1"]
    );
}

#[test]
fn a_risk_that_appears_later_needs_to_be_accepted() {
    for (accepted, steps_taken) in [(vec![], 1), (vec![Risk::Downtime], 2)] {
        let stage = Stage::new();
        let mut script = Script::new(&stage, [restart("a2")]);
        script.endings = [Ending::Reveals(vec![risky(restart("b2"))])].into();
        script.accepted = accepted;
        assert_eq!(matches!(script.run(), Err(Error::NotAccepted(_))), steps_taken == 1);
        assert_eq!(stage.count("execute"), steps_taken);
    }
}

#[test]
fn a_step_gets_three_attempts_and_each_error_is_shown() {
    let stage = Stage::new();
    let outcome = attempt(&stage, harmless(), ["one", "two", "three"].map(refused));
    assert_eq!(outcome, (3, Some("the server refuses: three".to_owned())));
    assert_eq!(
        stage.events(&["warn"]),
        [
            "warn trying again after an error: the server refuses: one",
            "warn trying again after an error: the server refuses: two"
        ]
    );
    assert_eq!(attempt(&Stage::new(), harmless(), ["one", "two"].map(refused)), (3, None));
}

#[test]
fn what_clients_notice_is_never_repeated() {
    for step in [restart("a2"), switchover()] {
        assert_matches!(attempt(&Stage::new(), step.clone(), [refused("no")]), (1, Some(_)));
        assert_matches!(attempt(&Stage::new(), step, [Ending::NoEffect]), (1, Some(_)));
    }
}

#[test]
fn a_step_without_effect_ends_the_run() {
    let (attempts, reason) =
        attempt(&Stage::new(), harmless(), std::iter::repeat_with(|| Ending::NoEffect).take(9));
    assert_eq!(attempts, MAX_ATTEMPTS);
    assert!(reason.unwrap().contains("no lasting effect"));
}

#[test]
fn a_failed_trial_is_not_repeated() {
    let failure = Ending::Fails(StepError::FailedTrial("it differs".to_owned()));
    assert_eq!(attempt(&Stage::new(), harmless(), [failure]), (1, Some("it differs".to_owned())));
}

#[test]
fn an_outdated_step_is_put_off_a_few_times() {
    let stage = Stage::new();
    let endings = |count| std::iter::repeat_with(outdated).take(count);
    assert_eq!(attempt(&stage, restart("a2"), endings(MAX_POSTPONEMENTS)), (MAX_POSTPONEMENTS + 1, None));
    assert_eq!(stage.count("warn planning again"), MAX_POSTPONEMENTS);
    let outcome = attempt(&Stage::new(), restart("a2"), endings(99));
    assert_eq!(outcome, (MAX_POSTPONEMENTS + 1, Some("a1 has restarted".to_owned())));
}

#[test]
fn a_lost_election_is_repeated_once_after_its_delay() {
    let stage = Stage::new();
    assert_eq!(attempt(&stage, switchover(), [not_elected()]), (2, None));
    assert_eq!(
        stage.events(&["warn"]),
        ["warn cache: waiting for 20s, because the other primaries did not elect a2"]
    );
    assert_eq!(stage.seconds(), 20);
    assert_matches!(attempt(&Stage::new(), switchover(), [not_elected(), not_elected()]), (2, Some(_)));
}

#[test]
fn a_step_waits_once_for_an_earlier_election_and_then_reads_again() {
    let stage = Stage::new();
    let mut script = Script::new(&stage, [switchover()]);
    script.election_delay = Duration::from_secs(100);
    script.run().unwrap();
    assert_eq!(stage.seconds(), 100);
    let events = stage.events(&["sleep", "read group", "execute"]);
    assert_eq!(events, ["sleep", "read group Full", "execute switch-over a2"]);
}

#[test]
fn another_run_stops_this_one_and_a_dead_one_makes_it_read_again() {
    let stage = Stage::new();
    let mut script = Script::new(&stage, [harmless()]);
    script.claims =
        [Ok(Claim { has_taken_over: true, unknown: Vec::new() }), Err(Error::Locked(String::new()))].into();
    assert_matches!(script.run(), Err(Error::Locked(_)));
    assert_eq!(stage.events(&["read", "execute"]), ["read everything", "read group Full"]);
}

#[test]
fn a_step_rests_on_its_shard_in_full_and_on_the_state_of_all_and_success_on_everything() {
    let stage = Stage::new();
    sync_until(&stage, 1, |_| Sample::default()).unwrap();
    let mut events = stage.events(&["read", "execute", "confirm"]).into_iter();
    let mut next = |count| events.by_ref().take(count).collect::<Vec<_>>();
    // The approval, and the first step.
    assert_eq!(next(3), ["confirm 2", "read everything", "execute restart a2"]);
    // Its result, and the wait for the replica's sync.
    assert_eq!(next(2), ["read a1+a2 Full", "read a1+a2 State"]);
    // The second step.
    assert_eq!(next(3), ["read b1+b2 Full", "read group State", "execute restart b2"]);
    // Its result, and the final check.
    assert_eq!(next(usize::MAX), ["read b1+b2 Full", "read everything"]);
}

#[test]
fn a_server_that_fails_while_another_is_polled_holds_up_the_next_step() {
    let stage = Stage::new();
    let mut script = Script::new(&stage, [restart("a2"), restart("a1")]);
    script.states = Box::new(|member, second, _| match (member.name.as_str(), second) {
        ("a2", 0) => member.status = Status::Busy(Activity::Loading),
        ("b1", 1..) => member.status = Status::Stopped,
        _ => {}
    });
    assert_matches!(script.run(), Err(Error::TimedOut { reason, .. }) if reason.node == "b1");
    assert_eq!(stage.count("execute"), 0);
    assert_eq!(stage.events(&["read"]).last().unwrap(), "read everything");
}

#[test]
fn a_wait_lasts_as_long_as_there_is_progress_and_shows_it() {
    let stage = Stage::new();
    // The gauge advances just before each timeout. The progress that is shown advances every 1000 seconds.
    let sample = |second| Sample {
        progress: Some((Job::Loading, Progress { done: second / 1000, total: 3 })),
        ..running(Gauge::LoadedBytes, second / (WAIT_SECONDS - 1))
    };
    sync_until(&stage, 3000, sample).unwrap();
    assert_eq!(stage.events(&["progress"])[..3], [0, 1, 2].map(|done| format!("progress Loading {done}/3")));
    // Apart from a look at the group now and then, measuring is all that it does.
    assert!(stage.count("read") * 9 < stage.count("measure"));
}

#[test]
fn a_wait_ends_when_progress_stops() {
    // The gauge stops rising at second 500.
    assert_gives_up_at(500 + WAIT_SECONDS, |second| running(Gauge::ReceivedBytes, second.min(500)));
    assert_gives_up_at(WAIT_SECONDS, |_| Sample::default());
}

#[test]
fn a_loop_of_full_syncs_is_no_progress_even_if_each_gets_further() {
    // The sync starts over every 100 seconds. Only its first three passes count as progress.
    assert_gives_up_at(300 + WAIT_SECONDS, |second| running(Gauge::SavedKeys, second % 100 + second / 100));
}

#[test]
fn a_replica_only_catches_up_while_its_lag_shrinks() {
    // The lag falls to 0 at second 200, and then rises and falls again without a new low.
    assert_gives_up_at(200 + WAIT_SECONDS, |second| running(Gauge::LagBytes, (second % 400).abs_diff(200)));
}

#[test]
fn a_job_that_nothing_measures_gets_ten_times_as_long() {
    // Measuring begins after one second. That second counts in full, and so takes the place of ten.
    assert_gives_up_at(10 * WAIT_SECONDS - 9, |_| Sample { is_running: true, ..Sample::default() });
}

#[test]
fn each_step_has_the_whole_time() {
    let stage = Stage::new();
    let mut script = Script::new(&stage, [restart("a2"), restart("b2")]);
    // After its restart, each replica does not answer for almost the whole timeout.
    script.states = Box::new(|member, second, steps| {
        let last_restarted = ["", "a2", "b2"][steps];
        if last_restarted == member.name && second < (WAIT_SECONDS - 5) * steps as u64 {
            member.status = Status::Unresponsive(String::new());
        }
    });
    script.run().unwrap();
    assert!(stage.seconds() > WAIT_SECONDS);
}

#[test]
fn a_server_that_stops_after_its_restart_is_rolled_back_and_ends_the_run() {
    // With its previous files, the server is back at second 2, or never.
    for (back_at, comes_back) in [(2, true), (u64::MAX, false)] {
        let stage = Stage::new();
        let mut script = Script::new(&stage, [restart("a2"), restart("b2")]);
        script.states = Box::new(move |member, second, steps| {
            if member.name == "a2" && steps > 0 && second < back_at {
                member.status = Status::Stopped;
            }
        });
        assert_matches!(script.run(), Err(Error::DidNotStart { is_running, .. }) if is_running == comes_back);
        assert_eq!(stage.events(&["execute", "undo", "finished"]), ["execute restart a2", "undo a2"]);
    }
}
