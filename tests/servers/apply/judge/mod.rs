//! A randomized test of `apply`, called the judge. It starts a fleet, makes a random edit of the spec, applies it while
//! clients write, and goes on from there. One such series of edits is a *walk*. The idea is from Acto (SOSP 2023).
//!
//! Edits come from the spec's JSON Schema (`schema`), from the catalog of settings (`settings`), and from a list of
//! structural changes (`structure`). After each edit, `laws` checks that:
//!
//! - `apply` refused before it changed anything, or it finished without drift.
//! - Each harm that the `clients` saw was a risk in the plan.
//! - If more `logins` get through, or fewer, `diff` has named that risk.
//! - `diff` names those risks of the plan that need no live data, and only risks that `schemas/spec-risks.toml` declares
//!   for the edited keys.
//! - Each replica has applied the writes of its primary.
//! - A set that could fail over still can, unless `check` warns of that or the edit asks for it.
//! - A fleet that survived the loss of any one host still does, unless the plan said so (`host_loss`).
//! - The previous spec can be applied again, unless the plan said `irreversible`.
//! - If an edit takes two runs, `diff` says so too, and the advised edits lead there (`two_runs`).
//! - An empty `diff` means no drift, and `diff` predicts a restart if the plan has one.
//!
//! A failure prints its seed and the number of its walk. To run only that walk of the same test:
//!
//! ```sh
//! PROPTEST_RNG_SEED=7 CACHEWRIGHT_WALK=12 scripts/test --faults --long long_run_of_random_edits
//! ```

mod agreement;
mod certificates;
mod clients;
mod draft;
mod failover;
mod fleet;
mod host_loss;
mod laws;
mod logins;
mod remote;
mod schema;
mod script;
mod settings;
mod structure;
mod tally;
mod two_runs;
mod walk;

use std::process::Command;
use std::sync::Mutex;

use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::{is_root, random};

use self::draft::Shape;
use self::tally::Tally;
use self::walk::{Edits, Finale, Walk};
use super::changes::newest;
use crate::numbered::run_numbered;

/// Set in the copy of the test process that runs in a network namespace.
const NAMESPACE_VARIABLE: &str = "CACHEWRIGHT_IN_NAMESPACE";
/// Walks mostly wait, so more of them run at a time than there are processors.
const WALKS_PER_PROCESSOR: usize = 3;
/// The number of shapes is odd, so that each of the four servers gets each shape in turn.
const SHAPES: [Shape; 7] = [
    Shape::Cluster,
    Shape::Sentinel,
    Shape::Shards,
    Shape::Replicated,
    Shape::Sentinel,
    Shape::Shards,
    Shape::Standalone,
];

fn servers() -> [&'static Server; 4] {
    [
        Servers::get(Engine::Redis, "6.2"),
        Servers::get(Engine::Redis, "7.4"),
        Servers::get(Engine::Redis, "8"),
        Servers::get(Engine::Valkey, "9"),
    ]
}

/// `count` walks with `edits` random edits each. The seed decides which server gets which shape first.
fn walks(count: usize, edits: usize, finale: Finale) -> Vec<Walk> {
    let first = usize::try_from(random::seed() % 4).unwrap();
    (0..count)
        .map(|number| Walk {
            server: servers()[(first + number) % 4],
            shape: SHAPES[number % SHAPES.len()],
            edits: Edits::Random(edits),
            finale,
            uses_ssh: false,
        })
        .collect()
}

fn memcached_walk(edits: usize) -> Walk {
    Walk {
        server: newest(Engine::Memcached),
        shape: Shape::Memcached,
        edits: Edits::Random(edits),
        finale: Finale::Nothing,
        uses_ssh: false,
    }
}

/// Runs all walks, and then fails if any of them has.
fn judge(walks: &[Walk]) {
    let seed = random::seed();
    let tally = Mutex::new(Tally::default());
    // Five hosts with systemd and sshd keep a processor busy.
    let per_processor = if walks.iter().any(|walk| walk.uses_ssh) { 1 } else { WALKS_PER_PROCESSOR };
    run_numbered(walks.len(), per_processor, |number| walks[number].run(seed, number, &tally));
    let tally = tally.into_inner().unwrap();
    println!("{tally}");
    assert!(tally.failures.is_empty(), "see above");
    if walks.iter().all(|walk| matches!(walk.edits, Edits::Random(_))) {
        tally.assert_bounds();
    }
}

/// Like [`judge`], but connections do not come from a loopback address, because protected mode lets those in. For
/// that, the current test runs again in a network namespace.
fn judge_from_another_address(walks: &[Walk]) {
    const SETUP: &str = "ip link set lo up && ip address add 192.0.2.1/32 dev lo \
        && ip route replace local 127.0.0.0/8 dev lo src 192.0.2.1 table local && exec \"$@\"";
    if std::env::var_os(NAMESPACE_VARIABLE).is_some() {
        return judge(walks);
    }
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", SETUP, "sh"]).arg(std::env::current_exe().unwrap());
    command.args(["--ignored", "--nocapture", "--exact", std::thread::current().name().unwrap()]);
    assert!(command.env(NAMESPACE_VARIABLE, "1").status().unwrap().success());
}

fn judge_from_another_address_if_root(walks: &[Walk]) {
    if is_root() { judge_from_another_address(walks) } else { judge(walks) }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_few_random_edits() {
    // A cluster with replicas takes too long here.
    let mut all = walks(5, 2, Finale::Nothing).split_off(1);
    if !is_exhaustive() {
        // One Sentinel set, and one replicated set.
        all = all.into_iter().step_by(2).collect();
    }
    judge(&all);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn random_edits_of_memcached() {
    judge(&[memcached_walk(6)]);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_random_edits() {
    judge(&walks(7, 4, Finale::KillPrimary));
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn random_edits_from_another_address_as_root() {
    judge_from_another_address(&walks(4, 5, Finale::Nothing));
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_edits_that_once_did_harm() {
    judge_from_another_address_if_root(&script::regressions());
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_random_edits() {
    let mut all = walks(50, 6, Finale::KillPrimary);
    all.extend(vec![memcached_walk(10); 3]);
    judge_from_another_address_if_root(&all);
}

#[test]
#[ignore = "needs root, Docker and minutes: run scripts/test --faults --long"]
fn long_run_over_ssh_as_root() {
    let all = walks(10, 6, Finale::KillPrimary).into_iter();
    judge(&all.map(|walk| Walk { server: remote::stand_in(), uses_ssh: true, ..walk }).collect::<Vec<_>>());
}
