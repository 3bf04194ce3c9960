//! A randomized test that compares what `analyze` and `check` claim with what real servers then do. Each trial:
//!
//! 1. starts a healthy Sentinel set or cluster (`lab`),
//! 2. makes one or two random changes to it (`changes`, `operations`),
//! 3. runs both commands (`claims`),
//! 4. finds out what is true (`experiment`): it writes, logs in with a wrong password, kills a primary, and restarts.
//!
//! If a finding prints commands that fix it, the trial is repeated on an identical set, the twin, which gets those
//! commands first. `trial` checks these laws:
//!
//! - No experiment contradicts an answer of yes or no.
//! - `analyze` does not exit with 0 for a set that refuses writes, or has lost its failover, or with an unknown answer.
//! - No answer about a healthy set is unknown.
//! - `check` has a new finding if the files show why there is no failover.
//! - The commands of a finding remove it.
//!
//! A failure prints its seed and the number of its trial. To run only that trial of the same test:
//!
//! ```sh
//! PROPTEST_RNG_SEED=7 CACHEWRIGHT_WALK=12 scripts/test --faults --long long_run_of_random_faults
//! ```
//!
//! `CACHEWRIGHT_CHANGE=NAME,NAME` makes each trial start with a change of these kinds.
//!
//! `hosts` has trials of its own, with several machines and a stock client.

mod changes;
mod claims;
mod experiment;
mod hosts;
mod lab;
mod operations;
mod tally;
mod trial;

use std::sync::Mutex;

use cachewright_test_servers::random;

use self::tally::Tally;
use crate::numbered::run_numbered;

const TRIALS_PER_PROCESSOR: usize = 7;

/// Runs the trials in parallel, prints each outcome and the totals, and fails if a law was violated.
fn judge(trials: usize) {
    let seed = random::seed();
    let tally = Mutex::new(Tally::default());
    run_numbered(trials, TRIALS_PER_PROCESSOR, |number| {
        let outcome = trial::run(seed, number);
        println!("{seed}/{number}: {outcome}");
        tally.lock().unwrap().add(number, &outcome);
    });
    let tally = tally.into_inner().unwrap();
    println!("{tally}");
    tally.assert_passed();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_few_random_faults() {
    judge(4);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_random_faults() {
    judge(42);
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_random_faults() {
    judge(300);
}
