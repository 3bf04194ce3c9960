//! TLS fleets on real servers: specs with `tls` tables are checked, rendered, started with test certificates,
//! connected to each other, and compared with the spec.

mod clients;
mod fleets;
mod specs;

use std::collections::BTreeSet;

use cachewright_model::Deployment;
use cachewright_test_fleets::compare;
use cachewright_test_fleets::local_fleet::LocalFleet;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};

/// The oldest and the newest Redis and the newest Valkey with TLS: they differ most.
fn three_servers_with_tls() -> Vec<&'static Server> {
    let all: Vec<_> = Servers::with_tls().collect();
    let by_engine = |engine| all.iter().copied().filter(move |server| server.engine == engine);
    let chosen = [
        by_engine(Engine::Redis).next(),
        by_engine(Engine::Redis).next_back(),
        by_engine(Engine::Valkey).next_back(),
    ];
    let mut seen = BTreeSet::new();
    chosen.into_iter().flatten().filter(|server| seen.insert(server.to_string())).collect()
}

/// CONFIG GET * of every node matches the model.
#[track_caller]
fn compare_all(fleet: &LocalFleet, deployment: &Deployment, instances: &[RunningServer]) {
    for (node, instance) in deployment.nodes.iter().zip(instances) {
        let compared = compare::config(instance, &fleet.model, deployment, node, fleet.passwords.as_ref());
        assert_eq!(
            compared.mismatches,
            [""; 0],
            "{}, {} {}",
            instance.server(),
            deployment.name.value,
            node.id
        );
    }
}
