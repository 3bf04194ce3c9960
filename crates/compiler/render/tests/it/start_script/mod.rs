//! start.sh on real servers: after any operations in any order, a roll-out gives the server the state of the new
//! rendering, except its role. Without a roll-out, it keeps the changes of its operators.
//!
//! A *roll-out* installs newly rendered files on the host. The one test here runs sequences of operations, with the
//! help of `operation`, `sequences`, `fleet`, `testbed` and `verify`. The other modules test one topic each, with
//! `script`.

mod credentials;
mod data_files;
mod fleet;
mod foreign_files;
mod operation;
mod options;
mod roles;
mod script;
mod secrets;
mod sentinels;
mod sequences;
mod shared_dir;
mod testbed;
mod verify;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use cachewright_test_servers::servers::{Server, Servers};

use self::fleet::Fleet;
use self::sequences::Batch;
use self::testbed::Testbed;

/// The results of the tested sequences.
#[derive(Default)]
struct Stats {
    tried: usize,
    failed: Vec<String>,
}

/// Long random sequences of operations; in long runs also every ordered pair (see `sequences::batches`). `SEQUENCES_ON`
/// selects the servers by a part of their names (`redis 7`).
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_every_sequence_converges_to_the_rendered_state() {
    let wanted = std::env::var("SEQUENCES_ON").unwrap_or_default();
    // A server's number goes into its random seed, so it is assigned before the filter.
    let tasks: Vec<(&'static Server, Batch)> = (0..)
        .zip(Servers::redis_and_valkey())
        .filter(|(_, server)| server.to_string().contains(&wanted))
        .flat_map(|(number, server)| sequences::batches(number).into_iter().map(move |batch| (server, batch)))
        .collect();
    assert!(!tasks.is_empty(), "SEQUENCES_ON matches no server");
    let next = AtomicUsize::new(0);
    let stats_by_server = Mutex::new(BTreeMap::new());
    let started = Instant::now();
    let work = || {
        while let Some((server, batch)) = tasks.get(next.fetch_add(1, Ordering::Relaxed)) {
            let stats = try_batch(server, batch);
            let mut stats_by_server = stats_by_server.lock().unwrap();
            let sum: &mut Stats = stats_by_server.entry(server.to_string()).or_default();
            sum.tried += stats.tried;
            sum.failed.extend(stats.failed);
        }
    };
    // Most of the time is spent waiting for servers.
    let workers = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
    let mut failures = 0;
    for (server, stats) in stats_by_server.into_inner().unwrap() {
        println!("{server}: {} sequences tried, {} failed", stats.tried, stats.failed.len());
        failures += stats.failed.len();
        stats.failed.iter().take(5).for_each(|reason| println!("    {reason}"));
    }
    println!("all in {} s", started.elapsed().as_secs());
    assert_eq!(failures, 0);
}

/// Tests sequences on one testbed, each beginning with a first start.
fn try_batch(server: &'static Server, batch: &Batch) -> Stats {
    let mut stats = Stats::default();
    let mut testbed = Testbed::new(server, batch.auth);
    for sequence in &batch.sequences {
        // Add the sequence to the message of a panic.
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            Fleet::new(&mut testbed).and_then(|mut fleet| fleet.run(&sequence.operations))
        }));
        let reason = match outcome {
            Ok(Ok(())) => None,
            Ok(Err(reason)) => Some(reason),
            Err(panic) => Some(panic_message(&*panic)),
        };
        stats.failed.extend(reason.map(|reason| format!("{sequence}: {reason}")));
        stats.tried += 1;
    }
    stats
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}
