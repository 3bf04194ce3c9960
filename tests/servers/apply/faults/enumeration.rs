//! Finds the scenarios in runs without a fault, and carries them out on many testbeds at a time.
//!
//! A *job* is a switchover, a restart or a slot move. A *point* is a change that the binary makes during a job, such
//! as a command that it sends. A *scenario* injects one fault at one point. A *testbed* is a running deployment, of
//! the kind that a *setup* describes.

use std::sync::Mutex;

use cachewright_test_servers::wait;
use regex::Regex;

use super::gate::Point;
use super::report;
use super::scenario::{Job, Scenario, Setup};
use super::testbed::Testbed;
use super::trial::{self, Verdict};

/// A regular expression for the names of the scenarios to run.
const FILTER_VARIABLE: &str = "CACHEWRIGHT_FAULTS";
/// A new testbed costs more than a scenario.
const MIN_SCENARIOS_PER_TESTBED: usize = 3;

/// Runs the selected scenarios of all setups at once, each on at most `max_testbeds`. Panics if one of them fails.
pub(super) fn enumerate(
    setups: &[Setup],
    max_testbeds: usize,
    is_selected: impl Fn(&Scenario) -> bool + Sync,
) -> Vec<(Scenario, Verdict)> {
    let filter = Regex::new(&std::env::var(FILTER_VARIABLE).unwrap_or_default()).unwrap();
    let results = map_in_parallel(setups, setups.len(), |setup| {
        let mut testbed = Testbed::new(*setup);
        let mut scenarios = record(&mut testbed);
        scenarios.retain(&is_selected);
        assert!(!scenarios.is_empty(), "no scenario is selected for {}", setup.kind());
        scenarios.retain(|scenario| filter.is_match(&scenario.to_string()));
        // Faults of servers take longest, so they start first.
        scenarios.sort_by_key(|scenario| std::cmp::Reverse(scenario.fault));
        run_all(&scenarios, testbed, max_testbeds)
    });
    let results: Vec<(Scenario, Verdict)> = results.into_iter().flatten().collect();
    println!("\n{}", report::table(&results));

    let failed = results.iter().filter(|(_, verdict)| !verdict.failures.is_empty());
    let failed: String = failed.map(|(scenario, verdict)| report::line(scenario, verdict) + "\n").collect();
    assert!(failed.is_empty(), "to repeat a scenario, put its name into {FILTER_VARIABLE}:\n{failed}");
    results
}

/// Runs the scenarios of one setup in parallel. `first` is the testbed on which they were recorded, and more are
/// started as needed. A testbed serves one scenario after another, until one fails on it.
fn run_all(scenarios: &[Scenario], first: Testbed, max_testbeds: usize) -> Vec<(Scenario, Verdict)> {
    let idle = Mutex::new(vec![first]);
    let concurrency = scenarios.len().div_ceil(MIN_SCENARIOS_PER_TESTBED).min(max_testbeds);
    map_in_parallel(scenarios, concurrency, |scenario| {
        let reused = idle.lock().unwrap().pop();
        let (verdict, testbed) = trial::run(reused, scenario);
        println!("{}", report::line(scenario, &verdict));
        if verdict.failures.is_empty() {
            idle.lock().unwrap().extend(testbed);
        } else {
            eprintln!("=== {scenario}\n{}", verdict.details);
        }
        (scenario.clone(), verdict)
    })
}

/// Does each job once without a fault. Returns a scenario for each fault at each kind of change, in the first job that
/// makes that change.
fn record(testbed: &mut Testbed) -> Vec<Scenario> {
    let setup = testbed.setup;
    let writer = testbed.writer();
    let mut points: Vec<(Job, Point)> = Vec::new();
    for &job in setup.jobs {
        let task = testbed.prepare(job);
        let mut run = testbed.start(&task, wait::TIMEOUT, None);
        assert_eq!(run.wait(), Some(0), "{}", run.output());
        let trace: Vec<Point> = run.trace().into_iter().map(|(_, point)| point).collect();
        check_trace(setup, job, &trace);
        for point in trace {
            if !is_recorded(&points, job, &point) {
                points.push((job, point));
            }
        }
    }
    writer.finish();

    let mut scenarios = Vec::new();
    for (job, point) in points {
        for fault in setup.faults() {
            scenarios.push(Scenario { setup, job, point: point.clone(), fault });
        }
    }
    scenarios
}

/// Checks that a run without a fault has the operations that its job needs, and leaves no clients paused.
fn check_trace(setup: Setup, job: Job, trace: &[Point]) {
    // The gate would be blind if the binary used another way to send, signal or write.
    let expected: &[&str] = match job {
        Job::Switchover => &["FAILOVER"],
        Job::Restart if setup.is_on_hosts => &["ssh write_files", "ssh start"],
        Job::Restart => &["rename", "signal", "run sh"],
        // Matches `MIGRATE`, `CLUSTER MIGRATION` and `CLUSTER MIGRATESLOTS`.
        Job::SlotMove => &["MIGRAT"],
    };
    for operation in expected {
        assert!(trace.iter().any(|point| point.operation.contains(operation)), "{job:?}: {trace:#?}");
    }

    // A `CLIENT PAUSE` goes on after a fault of the run, until it expires. So the very next change must end it.
    // Behind a `MIGRATE`, it only begins if the `MIGRATE` has failed.
    for (index, point) in trace.iter().enumerate() {
        if point.operation.contains("CLIENT PAUSE") && !point.moves_keys() {
            let ends_pause = |next: &Point| next.operation.starts_with("CLIENT UNPAUSE") || next.is_stop();
            assert!(trace.get(index + 1).is_some_and(ends_pause), "{job:?}: {trace:#?}");
        }
    }
}

/// Whether `points` already has this kind of change.
fn is_recorded(points: &[(Job, Point)], job: Job, point: &Point) -> bool {
    points.iter().any(|(other_job, other)| {
        let is_same_command = other.step == point.step
            && other.operation == point.operation
            && other.is_after == point.is_after;
        // Within one job, the same command to another receiver is a new point. A restart is the exception: its second
        // switchover goes the other way, with the same commands.
        let has_new_receiver = *other_job == job && job != Job::Restart && other.receiver != point.receiver;
        is_same_command && !has_new_receiver
    })
}

/// Runs `work` for all items on `concurrency` threads. The results are in no particular order.
fn map_in_parallel<'i, I: Sync, T: Send>(
    items: &'i [I],
    concurrency: usize,
    work: impl Fn(&'i I) -> T + Sync,
) -> Vec<T> {
    let queue = Mutex::new(items.iter());
    let next = || queue.lock().unwrap().next();
    std::thread::scope(|scope| {
        let mut workers = Vec::new();
        for _ in 0..concurrency {
            workers.push(scope.spawn(|| std::iter::from_fn(&next).map(&work).collect::<Vec<_>>()));
        }
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    })
}
