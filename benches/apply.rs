//! How long clients stall during a rolling restart and after a fault, and how many commands a restart sends.
//! Needs the servers and clients of `scripts/fetch --faults`. docs/performance.md has the numbers.
//!
//!     cargo bench --bench apply | grep RESULT
//!     cargo bench --bench apply -- faults     # or `stall`, `stock` or `commands`
//!     cargo bench --bench apply -- reboot     # only runs if named: it needs root, Docker and `scripts/fetch --hosts`
//!
//! It fails if clients stall for too long. The tests have no such limit, because a busy machine can miss it.

// Benchmarks print, and panic on errors.
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, missing_docs)]
// As in the tests, whose modules this shares.
#![allow(clippy::format_push_string, clippy::format_collect)]

#[path = "../tests/support/mod.rs"]
mod support;

/// The fault injection of `tests/servers/apply/faults`, without its tests.
#[path = "../tests/servers/apply/faults"]
mod faults {
    mod enumeration;
    mod gate;
    mod operation;
    mod recovery;
    mod report;
    mod scenario;
    mod testbed;
    mod trial;

    use super::{Duration, Server, Topology};

    /// How many deployments run at the same time: few enough that they do not slow each other down.
    const TESTBEDS: usize = 3;

    /// The longest stall of a client after any fault of `apply` or of one sentinel, at any point.
    pub(super) fn longest_stall(server: &'static Server, topology: Topology) -> Duration {
        let setup = scenario::Setup::local(server, topology);
        let results = enumeration::enumerate(&[setup], TESTBEDS, |scenario| scenario.fault.spares_servers());
        let outcomes = results.into_iter().filter_map(|(_, verdict)| verdict.outcome);
        outcomes.map(|outcome| outcome.longest_stall).max().unwrap_or(Duration::ZERO)
    }
}

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::Background;
use cachewright_test_servers::wait::until;
use support::cli::capture;
use support::hosts::TestHosts;
use support::site::{Site, Spec, Topology};
use support::stock::{StockClient, Target};

const RESTARTS: usize = 2;
/// While all servers with data run, clients must hardly notice `apply`, even if it or a sentinel fails.
const MAX_STALL: Duration = Duration::from_secs(5);
/// The same for a stock client, while the host of a primary reboots.
const MAX_REBOOT_STALL: Duration = Duration::from_secs(3);
/// Long enough for the other nodes to declare the host down.
const REBOOT_TIME: Duration = Duration::from_secs(20);
/// The shards of the large cluster, with one replica each. Its 48 servers need the whole machine.
const LARGE_CLUSTER_SHARDS: usize = 24;
/// The limit for a rolling restart of the large cluster. Reading all of each server before each step takes five times as many.
const MAX_COMMANDS: usize = 51_000;

fn main() {
    let versions =
        [(Engine::Redis, "6.2"), (Engine::Redis, "8.8"), (Engine::Valkey, "8.0"), (Engine::Valkey, "9.1")];
    // Without an argument, this is empty, and so selects every part.
    let only = std::env::args().skip(1).find(|arg| arg != "--bench").unwrap_or_default();
    let mut stalls = Vec::new();
    for server in Servers::get_each(&versions) {
        if "stall".contains(&only) {
            stalls.extend(measure_stalls(server, "in a rolling restart", longest_stall));
        }
    }
    if "stock".contains(&only) {
        for topology in [Topology::Sentinel, Topology::Replicated, Topology::Cluster] {
            let site = || Site::local(stock_spec(Servers::get(Engine::Redis, "8.8"), topology));
            measure_stock_clients(&site(), "apply", |site| {
                site.succeed(&["apply", "--restart", "--yes", "--accept=downtime"]);
            });
            measure_stock_clients(&site(), "by hand", replace_primary_by_hand);
        }
    }
    if only == "reboot" {
        let stalls = [Topology::Sentinel, Topology::Cluster].map(measure_reboots);
        assert!(stalls.iter().all(|stall| *stall <= MAX_REBOOT_STALL), "clients stalled for {stalls:.2?}");
    }
    if "faults".contains(&only) {
        for server in Servers::get_each(&[(Engine::Redis, "8.8"), (Engine::Valkey, "9.1")]) {
            stalls.extend(measure_stalls(server, "after a fault", faults::longest_stall));
        }
    }
    if "commands".contains(&only) {
        let server = Servers::get(Engine::Redis, "8.8");
        count_commands(server, 3);
        let count = count_commands(server, LARGE_CLUSTER_SHARDS);
        assert!(count <= MAX_COMMANDS, "a rolling restart sent more than {MAX_COMMANDS} commands");
    }
    assert!(stalls.iter().all(|stall| *stall <= MAX_STALL), "clients stalled for more than {MAX_STALL:?}");
}

/// Prints and returns the stall of each topology.
fn measure_stalls(
    server: &'static Server,
    when: &str,
    measure: fn(&'static Server, Topology) -> Duration,
) -> [Duration; 3] {
    let stalls =
        [Topology::Sentinel, Topology::Replicated, Topology::Cluster].map(|kind| measure(server, kind));
    let [sentinel, replicated, cluster] = stalls;
    println!(
        "RESULT {server}: {when}, clients stall {sentinel:.2?} with Sentinel, {replicated:.2?} without, \
         {cluster:.2?} in a cluster"
    );
    stalls
}

/// The longest stall of a client that keeps writing during [`RESTARTS`] rolling restarts.
fn longest_stall(server: &'static Server, topology: Topology) -> Duration {
    let mut site = Site::local(Spec::new(server, topology));
    let writer = site.writer();
    for round in 0..RESTARTS {
        // This setting only changes with a restart.
        site.spec.set("tcp-backlog", 100 + round);
        let accepted_risks = if topology == Topology::Replicated { "downtime" } else { "" };
        site.apply(accepted_risks);
    }
    writer.finish().longest_stall
}

fn stock_spec(server: &'static Server, topology: Topology) -> Spec {
    let mut spec = Spec { persists: true, ..Spec::new(server, topology) };
    // The tests shorten this delay of five seconds.
    spec.set("repl-diskless-sync-delay", 5);
    spec.extra += "users.web = { library = 'client', rules = '~*', password.env = 'APP' }";
    spec
}

/// Reboots the host of a primary three times, and returns the longest stall of a stock client. Panics if a write is lost.
fn measure_reboots(topology: Topology) -> Duration {
    let site = Site::on_debian(stock_spec(TestHosts::packaged_server(), topology));
    let hosts = site.hosts.as_ref().unwrap();
    let writer = site.writer();
    let mut longest = Duration::ZERO;
    for _ in 0..3 {
        let primary = site.primaries().remove(0);
        let index = hosts.hosts.iter().position(|host| primary.starts_with(&host.name)).unwrap();
        longest = longest.max(measure_stock_clients(&site, "reboot", |site| {
            hosts.reboot_slowly(index..index + 1, REBOOT_TIME);
            until("there is no drift", || site.run(&["drift"]).code == Some(0));
        }));
    }
    writer.finish_after_fault();
    longest
}

/// Prints the longest time without a successful round that each library sees during `change`, and returns the longest of
/// those. The result of `change` is kept until the end.
fn measure_stock_clients<T>(site: &Site, way: &str, change: impl FnOnce(&Site) -> T) -> Duration {
    let topology = site.spec.topology;
    let target = Target { user: "web".to_owned(), ..Target::from_site(site) };
    let is_done = Arc::new(AtomicBool::new(false));
    let watchers = ["redis_py.py", "redis_rb.rb", "predis.php"].map(|script| {
        let mut client = StockClient::start(script, &target);
        client.round().unwrap();
        let is_done = Arc::clone(&is_done);
        (script, std::thread::spawn(move || watch(&mut client, &is_done)))
    });
    let _kept = change(site);
    is_done.store(true, Ordering::Relaxed);
    let mut longest = Duration::ZERO;
    for (script, watcher) in watchers {
        let (stall, errors) = watcher.join().unwrap();
        println!("RESULT {topology:?}, {way}: {script} stalls {stall:.2?}, with {errors} errors");
        longest = longest.max(stall);
    }
    longest
}

/// Runs rounds until one succeeds after `is_done`. Returns the longest time between two successes, and the number of errors.
fn watch(client: &mut StockClient, is_done: &AtomicBool) -> (Duration, usize) {
    let mut longest = Duration::ZERO;
    let mut errors = 0;
    let mut last_success = Instant::now();
    while last_success.elapsed() < Duration::from_mins(1) {
        let is_last = is_done.load(Ordering::Relaxed);
        if client.round().is_ok() {
            longest = longest.max(last_success.elapsed());
            last_success = Instant::now();
            if is_last {
                return (longest, errors);
            }
        } else {
            errors += 1;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    (last_success.elapsed(), errors)
}

/// What an operator does so that a primary can restart: a failover or, without one, a restart in place.
fn replace_primary_by_hand(site: &Site) -> Option<Background> {
    let primary = &site.primaries()[0];
    match site.spec.topology {
        Topology::Sentinel => {
            let mut sentinel = site.connect_sentinel("h1").unwrap();
            until("the failover starts", || {
                redis::cmd("SENTINEL").arg(&["FAILOVER", "cache"]).exec(&mut sentinel).is_ok()
            });
        }
        Topology::Cluster => {
            let id = site.info(primary, "master_replid");
            let mut nodes = site.addresses("cache").into_keys();
            let replica =
                nodes.find(|node| node != primary && site.info(node, "master_replid") == id).unwrap();
            site.query::<()>(&replica, "CLUSTER FAILOVER");
        }
        Topology::Replicated | Topology::Standalone => {
            let file = site.info(primary, "config_file");
            site.stop_with(primary, "TERM");
            return Some(Background::start(Command::new(&site.spec.server.binary).arg(file)));
        }
    }
    // Sentinel closes all connections to the old primary, also this one.
    let role = || redis::cmd("INFO").query::<String>(&mut site.try_connect(primary)?);
    until("the old primary is a replica", || role().is_ok_and(|info| info.contains("role:slave")));
    None
}

/// Prints and returns what `-v` logs in a rolling restart of a cluster: commands, connections and calls to hosts.
fn count_commands(server: &'static Server, shards: usize) -> usize {
    let site = Site::local(Spec { shards, ..Spec::new(server, Topology::Cluster) });
    let run = capture(&mut site.command(&["apply", "--restart", "--yes", "-v"]));
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    // Equal commands of one pipeline share a line.
    let repeats = |line: &str| line.split(' ').find_map(|word| word.strip_prefix("count=")?.parse().ok());
    let count = run.log.lines().map(|line| repeats(line).unwrap_or(1)).sum();
    println!("RESULT {server}: a rolling restart of {} nodes sends {count} commands", 2 * shards);
    count
}
