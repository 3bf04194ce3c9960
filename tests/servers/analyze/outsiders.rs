//! With a spec, `analyze` only reads the nodes of that spec. Other nodes can still take part in a failover.

use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait;
use serde_json::Value;

use crate::support::site::{Site, Spec, Topology};

/// The answer on whether the deployment `cache` would fail over, with its reason.
fn fails_over(site: &Site) -> Value {
    let run = site.run(&["analyze", "--format=json", "--for=200ms"]);
    let report: Value = serde_json::from_str(&run.out).expect(&run.err);
    let mut deployments = report["deployments"].as_array().unwrap().iter();
    let cache = deployments.find(|deployment| deployment["name"] == "cache").expect(&run.out);
    cache["established"]["failsOver"].clone()
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_dead_replica_does_not_hide_one_outside_the_spec() {
    let server = Servers::get(Engine::Redis, "7.4");
    let mut spec = Spec::new(server, Topology::Sentinel);
    // Otherwise the last replica would refuse writes after a failover.
    spec.set("min-replicas-to-write", 0);
    let site = Site::local(spec);
    site.crash("h3");
    wait::until("h2 would take over", || fails_over(&site)["answer"] == "yes");

    let primary = site.addresses("cache")["h1"].replace(':', " ");
    let password = std::fs::read_to_string(site.path("site/secrets/REPLICA_1")).unwrap();
    let outsider = server
        .launch()
        .line(format!("replicaof {primary}"))
        .line("masteruser replica")
        .line(format!("masterauth {password}"))
        .start();
    wait_for_replica(&outsider);
    wait::until("the primary lists it as online", || site.info("h1", "slave1").contains("state=online"));

    let verdict = fails_over(&site);
    assert_eq!(verdict["answer"], "unknown", "{verdict}");
}
