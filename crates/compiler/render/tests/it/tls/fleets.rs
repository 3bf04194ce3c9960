//! Replication, Sentinel and clusters over TLS.

use std::collections::BTreeSet;
use std::sync::Arc;

use cachewright_model::spec::SecretRef;
use cachewright_test_fleets::failover::fail_over;
use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet, link_replicas, start_all};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_servers::fleet::{wait_for_cluster, wait_for_replica};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, in_parallel};
use cachewright_test_servers::tls::Certificates;
use cachewright_test_servers::wait;

use super::specs::TlsSpec;
use super::{compare_all, three_servers_with_tls};

/// Whether a plain port is open next to the one with TLS.
const HAS_PLAIN_PORT: [bool; 2] = [false, true];

#[test]
#[ignore = "needs servers: run scripts/test"]
fn replication_works_over_tls() {
    let certificates = Arc::new(Certificates::generate());
    in_parallel(Servers::with_tls(), |server| {
        for has_plain_port in HAS_PLAIN_PORT {
            let mut spec = TlsSpec::new(server, &certificates);
            let port = spec.reserve_ports(1);
            let tls_port = spec.reserve_ports(1);
            let extra = if has_plain_port { format!(", port = {tls_port}") } else { String::new() };
            let placement = format!(
                "topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nport = {port}\n"
            );
            spec.add_deployment("copies", &(placement + &spec.tls_table(&extra)));
            let fleet = spec.render();
            let deployment = &fleet.model.deployments[0];
            let instances = start_all(&fleet, server, deployment);
            compare_all(&fleet, deployment, &instances);
            link_replicas(&fleet, deployment, &instances);
            instances[0].command(&["SET", "key", "value"]);
            for replica in &instances[1..] {
                let link = if has_plain_port { tls_port } else { port };
                assert_eq!(
                    replica.info_field("master_port"),
                    Some(link.to_string()),
                    "{server}: the TLS port"
                );
                wait::until("the key exists", || replica.command(&["EXISTS", "key"]) == redis::Value::Int(1));
            }
            println!("{server}: replicas follow over TLS, a plain port beside it: {has_plain_port}");
        }
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_sentinels_fail_over_with_tls() {
    let certificates = Arc::new(Certificates::generate());
    in_parallel(three_servers_with_tls(), |server| {
        let mut spec = TlsSpec::new(server, &certificates);
        let port = spec.reserve_ports(1);
        let keys = format!(
            "topology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nport = {port}\n\
             sentinel = {{ set = \"main\", quorum = 2, down-after-milliseconds = 5000, failover-timeout = 10000 }}\n"
        );
        spec.add_deployment("sessions", &(keys + &spec.tls_table("")));
        spec.add_users("sessions");
        spec.add_sentinel_set(&spec.tls_table(""));
        fail_over(&spec.render(), server, "sessions");
        println!("{server}: a sentinel set failed over by TLS");
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_cluster_forms_over_tls() {
    let certificates = Arc::new(Certificates::generate());
    in_parallel(three_servers_with_tls(), |server| {
        form_cluster(server, &certificates, ClusterOptions { has_users: false, has_plain_port: false });
        form_cluster(server, &certificates, ClusterOptions { has_users: true, has_plain_port: true });
    });
}

#[derive(Clone, Copy)]
struct ClusterOptions {
    has_users: bool,
    has_plain_port: bool,
}

/// Forms a cluster of six nodes whose bus uses TLS, and tests it.
fn form_cluster(server: &Server, certificates: &Arc<Certificates>, options: ClusterOptions) {
    let ClusterOptions { has_users, has_plain_port } = options;
    let mut spec = TlsSpec::new(server, certificates);
    let port = spec.reserve_ports(2);
    let tls_port = spec.reserve_ports(2);
    let placement = format!(
        "topology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 1\nport = {port}\n"
    );
    let extra = if has_plain_port { format!(", port = {tls_port}") } else { String::new() };
    spec.add_deployment("catalog", &(placement + &spec.tls_table(&extra)));
    if has_users {
        spec.add_users("catalog");
    }
    let fleet = spec.render();
    let deployment = &fleet.model.deployments[0];
    let instances = start_all(&fleet, server, deployment);
    compare_all(&fleet, deployment, &instances);
    bootstrap(&fleet, server, "catalog", "the cluster is formed");
    wait_for_cluster(&instances);
    let replicas: Vec<&RunningServer> =
        instances.iter().filter(|node| node.info_field("role").as_deref() == Some("slave")).collect();
    assert_eq!(replicas.len(), 3, "{server}");
    replicas.into_iter().for_each(wait_for_replica);
    assert_eq!(count_accepted_keys(&instances), 30, "{server}: each key is somewhere");
    bootstrap(&fleet, server, "catalog", "nothing was changed");
    println!("{server}: a cluster over TLS, users: {has_users}, a plain port beside it: {has_plain_port}");
}

/// Writes thirty keys to every node. Returns how many of them some primary accepted.
fn count_accepted_keys(instances: &[RunningServer]) -> usize {
    let mut connections: Vec<_> = instances.iter().map(|node| node.connect().unwrap()).collect();
    let mut accepted = BTreeSet::new();
    for key in 0..30 {
        for connection in &mut connections {
            let set = redis::cmd("SET").arg(format!("key-{key}")).arg("value").query::<()>(connection);
            if set.is_ok() {
                accepted.insert(key);
            }
        }
    }
    accepted.len()
}

/// Runs the cluster's bootstrap.sh, as the test admin if there are users. It must succeed and print `expected`.
#[track_caller]
fn bootstrap(fleet: &LocalFleet, server: &Server, name: &str, expected: &str) {
    let deployment = &fleet.model.deployments[0];
    let password = Passwords::default().value(&SecretRef::Env("ADMIN".to_owned()));
    let login = (!deployment.users.is_empty()).then_some((ADMIN, password.as_str()));
    let (code, text) = fleet.bootstrap(server, name, login);
    assert_eq!(code, Some(0), "{server}: {text}");
    assert!(text.contains(expected), "{server}: {expected:?} is not in {text}");
}
