//! Fault injection: interrupts a switchover, a restart or a slot move at each of its changes, while a client writes. A
//! fault kills or freezes a server or a sentinel, or kills, suspends or disconnects `apply` itself.
//!
//! The changes are not listed by hand. `gate` intercepts what the binary sends, signals and writes. `enumeration`
//! records these points in a run without a fault, and makes a `scenario` of each point and each fault. `trial` holds
//! the binary at the point, injects the fault and judges the result, and `recovery` finishes the job as an operator
//! would.
//!
//! ```sh
//! scripts/test --faults --long faults::
//! CACHEWRIGHT_FAULTS='valkey.*after FAILOVER.*frozen' scripts/test --faults --long of_sentinel_faults
//! ```

mod enumeration;
mod gate;
mod operation;
mod recovery;
mod report;
mod scenario;
mod stalled_target;
mod testbed;
mod trial;

use cachewright_test_servers::files::sha256;
use cachewright_test_servers::servers::{Engine, Server, Servers};

use self::enumeration::enumerate;
use self::scenario::{Fault, Job, Scenario, Setup, Victim};
use super::changes::newest;
use crate::support::site::Topology;

const ENGINES: [Engine; 2] = [Engine::Redis, Engine::Valkey];

fn local(engine: Engine, topology: Topology) -> Setup {
    Setup::local(newest(engine), topology)
}

fn slot_moves(server: &'static Server) -> Setup {
    Setup { jobs: &[Job::SlotMove], ..Setup::local(server, Topology::Cluster) }
}

fn on_hosts(engine: Engine, topology: Topology) -> Setup {
    Setup { server: newest(engine), topology, is_on_hosts: true, jobs: &[Job::Switchover] }
}

/// How many local scenarios of one setup run at a time. They mostly wait. Tests with many of them run alone: see
/// .config/nextest.toml.
fn concurrency() -> usize {
    let threads = std::env::var("NEXTEST_TEST_THREADS").ok().and_then(|threads| threads.parse().ok());
    threads.unwrap_or(5_usize).min(9) + 3
}

/// Whether a scenario once lost writes, or stalled them for half a minute. These are faults just after keys have
/// moved, and faults around the handover of a Sentinel set.
fn is_regression(Scenario { setup, point, fault, .. }: &Scenario) -> bool {
    if point.moves_keys() {
        if !point.is_after {
            return false;
        }
        if point.operation.starts_with("MIGRATE") {
            // In a move by keys, the successor of the source served the slot without the keys that had moved. And with
            // a slot still open, each later run waited in vain for the successor and the target to agree.
            return matches!(fault, Fault::Frozen(Victim::Primary) | Fault::Killed(Victim::Primary));
        }
        // A target that thawed during its own failover finished its import, and then lost the newest writes.
        return *fault == Fault::Frozen(Victim::Target);
    }
    if !point.is_handover() || setup.topology != Topology::Sentinel {
        return false;
    }
    // Two faults did harm just before the handover, and the faults of `apply` itself just after it.
    match fault {
        Fault::Killed(Victim::Primary) | Fault::Frozen(Victim::Sentinel) => !point.is_after,
        Fault::Killed(Victim::Sentinel) => false,
        // Just before the handover, this leaves writes paused. The pause must expire, and cause no failover.
        Fault::ApplyKilled => true,
        _ => point.is_after && fault.spares_servers(),
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_regressions() {
    let setups = [
        local(Engine::Valkey, Topology::Sentinel),
        slot_moves(Servers::get(Engine::Redis, "7.4")),
        slot_moves(newest(Engine::Redis)),
    ];
    enumerate(&setups, concurrency(), is_regression);
}

/// Only hosts restart a killed primary, and have a connection to cut.
#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn regressions_as_root() {
    enumerate(&[on_hosts(Engine::Redis, Topology::Sentinel)], 1, |scenario| {
        is_regression(scenario) && matches!(scenario.fault, Fault::Killed(_) | Fault::ApplyCutOff)
    });
}

/// Selects one scenario in 16. It hashes the name, so that a new kind of change leaves the rest of the sample as it is.
fn is_sampled(scenario: &Scenario) -> bool {
    // The hash is in hex, so this holds if its first digit is 0.
    sha256(scenario.to_string()).as_str() < "10"
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_sample_of_faults() {
    let setups = [
        local(Engine::Valkey, Topology::Sentinel),
        local(Engine::Redis, Topology::Replicated),
        local(Engine::Valkey, Topology::Cluster),
    ];
    enumerate(&setups, concurrency(), is_sampled);
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_sentinel_faults() {
    enumerate(&ENGINES.map(|engine| local(engine, Topology::Sentinel)), concurrency(), |_| true);
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_replicated_faults() {
    enumerate(&ENGINES.map(|engine| local(engine, Topology::Replicated)), concurrency(), |_| true);
}

#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_cluster_faults() {
    enumerate(&ENGINES.map(|engine| local(engine, Topology::Cluster)), concurrency(), |_| true);
}

/// The newest servers migrate slots themselves. Of the older ones, only Valkey tells its replicas about open slots.
#[test]
#[ignore = "needs servers and minutes: run scripts/test --faults --long"]
fn heavy_long_run_of_faults_in_moves_by_keys() {
    let servers = [Servers::get(Engine::Redis, "7.4"), Servers::get_or_newer(Engine::Valkey, "8.1")];
    enumerate(&servers.map(slot_moves), concurrency(), |_| true);
}

/// What differs on hosts: ssh, timeouts as in production, and systemd, which restarts a killed primary.
#[test]
#[ignore = "needs root, Docker and minutes: run scripts/test --faults --long"]
fn long_run_of_faults_as_root() {
    let setups = [
        Setup { jobs: &[Job::Switchover, Job::Restart], ..on_hosts(Engine::Valkey, Topology::Sentinel) },
        on_hosts(Engine::Redis, Topology::Replicated),
        on_hosts(Engine::Redis, Topology::Cluster),
    ];
    enumerate(&setups, 4, |Scenario { setup, job, point, fault }| {
        let has_sentinels = setup.topology == Topology::Sentinel;
        match fault {
            // systemd restarts the primary in the middle of the handover.
            Fault::Killed(Victim::Primary) => point.is_handover(),
            // `apply` is cut off or suspended while it restarts a unit over ssh.
            _ if *job == Job::Restart => {
                point.step == "restart" && matches!(fault, Fault::ApplyCutOff | Fault::ApplySuspended)
            }
            // A switchover in which `apply` or a sentinel fails. Without sentinels, only just after the handover.
            _ => fault.spares_servers() && point.step == "switch" && (has_sentinels || point.is_after),
        }
    });
}
