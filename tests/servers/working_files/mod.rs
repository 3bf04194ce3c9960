//! start.sh on real servers: after any operations in any order, a roll-out gives the server the state of the new
//! rendering, except its role. Without a roll-out, it keeps the changes of its operators.

mod credentials;
mod data_files;
mod fleet;
mod ground;
mod operation;
mod options;
mod orders;
mod roles;
mod script;
mod secrets;
mod sentinels;
mod site;
mod verify;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::support::servers::{Server, Servers};
use fleet::Fleet;
use orders::Batch;
use site::Site;

/// The results of the tested orders.
#[derive(Default)]
struct Tally {
    tried: usize,
    failed: Vec<String>,
}

/// Long random orders of operations; in long runs also every ordered pair (see `orders::batches`). `ORDERS_ON`
/// selects the servers by a part of their names (`redis 7`).
#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_order_ends_in_the_rendering() {
    let wanted = std::env::var("ORDERS_ON").unwrap_or_default();
    let tasks: Vec<(&'static Server, Batch)> = (0..)
        .zip(Servers::redis_and_valkey())
        .filter(|(_, server)| server.to_string().contains(&wanted))
        .flat_map(|(number, server)| orders::batches(number).into_iter().map(move |batch| (server, batch)))
        .collect();
    assert!(!tasks.is_empty(), "ORDERS_ON matches no server");
    let (next, tallies, started) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()), Instant::now());
    let work = || {
        while let Some((server, batch)) = tasks.get(next.fetch_add(1, Ordering::Relaxed)) {
            let tally = try_batch(server, batch);
            let mut tallies = tallies.lock().unwrap();
            let sum: &mut Tally = tallies.entry(server.to_string()).or_default();
            sum.tried += tally.tried;
            sum.failed.extend(tally.failed);
        }
    };
    // Most of the time is spent waiting for servers.
    let workers = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
    let mut failures = 0;
    for (server, tally) in tallies.into_inner().unwrap() {
        println!("{server}: {} orders tried, {} failed", tally.tried, tally.failed.len());
        failures += tally.failed.len();
        tally.failed.iter().take(5).for_each(|why| println!("    {why}"));
    }
    println!("all in {} s", started.elapsed().as_secs());
    assert_eq!(failures, 0);
}

/// Tests orders in one place, each beginning with a first start.
fn try_batch(server: &'static Server, batch: &Batch) -> Tally {
    let (mut tally, mut site) = (Tally::default(), Site::new(server, batch.shape));
    for order in &batch.orders {
        // Add the order to the message of a panic.
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            Fleet::new(&mut site).and_then(|mut fleet| fleet.run(&order.operations))
        }));
        let why = match outcome {
            Ok(Ok(())) => None,
            Ok(Err(why)) => Some(why),
            Err(panic) => Some(message(&*panic)),
        };
        tally.failed.extend(why.map(|why| format!("{order}: {why}")));
        tally.tried += 1;
    }
    tally
}

fn message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}
