//! The judge of `analyze` and `check`. A trial starts a healthy set (`lab`), makes one or two random `changes` or `operations`, asks
//! both commands (`claims`), and then finds out what is true (`experiment`): it writes, logs in without a password, kills
//! a primary, and restarts. If a finding has commands, a twin of the set gets those first. `trial` has the laws:
//!
//! - No experiment refutes a yes or a no.
//! - `analyze` does not exit with 0 for a set that refuses writes, or has lost its failover.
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

mod changes;
mod claims;
mod experiment;
mod lab;
mod operations;
mod tally;
mod trial;

use std::sync::Mutex;

use cachewright_test_servers::random;

use self::tally::Tally;
use crate::numbered::run_numbered;

const TRIALS_PER_PROCESSOR: usize = 7;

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
