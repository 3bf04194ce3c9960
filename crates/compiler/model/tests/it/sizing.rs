//! The memory estimates against real servers. `benches/sizing.rs` tries many more workloads.

use cachewright_test_servers::servers::{Engine, Servers, in_parallel};

use crate::keyspace_data::{TYPES, Workload, start};

/// Wider than the usual error, because a server on a busy machine may not have finished rehashing.
const TOLERANCE: std::ops::Range<f64> = 0.9..1.1;

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_estimates_match_used_memory_for_every_type() {
    let workloads = (0..TYPES.len() as u64).map(Workload::new);
    let workloads: Vec<_> = workloads.map(|workload| (workload.commands(false), workload)).collect();
    in_parallel(Servers::redis_and_valkey(), |server| {
        let running = [false, true].map(|is_cluster| start(server, is_cluster));
        for (commands, workload) in &workloads {
            let running = &running[usize::from(workload.is_cluster)];
            let ratio = workload.estimate(running) / workload.measure(running, commands);
            assert!(TOLERANCE.contains(&ratio), "{server}: {ratio}: {workload:?}");
        }
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn estimates_match_the_slabs_of_memcached() {
    let workload = Workload::for_memcached(1);
    let commands = workload.commands(true);
    in_parallel(Servers::by_engine(Engine::Memcached), |server| {
        let running = start(server, false);
        let ratio = workload.estimate(&running) / workload.measure(&running, &commands);
        assert!(TOLERANCE.contains(&ratio), "{server}: {ratio}: {workload:?}");
    });
}
