//! Switchovers of a busy server lose no popped job, and make no stock client write twice.

use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers};

use crate::apply::dead_primary::replica_of;
use crate::apply::switchovers::SERVERS;
use crate::support::site::{Site, Spec, Topology};
use crate::support::stock::{StockClient, Target};

fn assert_jobs_arrive_once(mut spec: Spec, scripts: &[&'static str], switchovers: usize) {
    spec.extra += "users.worker = { rules = '~* +@all -@admin +role', password.env = 'APP' }";
    let site = Site::local(spec);
    let target = Target { user: "worker".to_owned(), ..Target::from_site(&site) };
    let mut clients: Vec<_> = scripts.iter().map(|script| StockClient::start(script, &target)).collect();
    for client in &mut clients {
        client.round().unwrap();
    }

    let first = site.primaries().remove(0);
    for to in [replica_of(&site, &first), first].iter().cycle().take(switchovers) {
        // Only Redis 6.0 has that risk.
        site.succeed(&["failover", "cache", "--to", to, "--yes", "--accept=data-loss"]);
    }
    let results: Vec<_> = clients.iter_mut().map(StockClient::round).collect();
    assert!(results.iter().all(Result::is_ok), "{}: {results:?}", site.spec.server);
}

fn behind_sentinel(server: &'static Server) -> Spec {
    Spec { hosts: vec![1, 2], ..Spec::new(server, Topology::Sentinel) }
}

fn many() -> usize {
    if is_exhaustive() { 200 } else { 20 }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_few_switchovers() {
    assert_jobs_arrive_once(behind_sentinel(Servers::get(Engine::Redis, "7.4")), &["jobs.py"], 3);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_sidekiq_and_redis_py_behind_sentinel() {
    assert_jobs_arrive_once(
        behind_sentinel(Servers::get(Engine::Redis, "8.6")),
        &["jobs.py", "jobs.rb"],
        many(),
    );
}

/// Sidekiq does not support a cluster. Redis would need a minute between two elections.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_redis_py_in_a_cluster() {
    assert_jobs_arrive_once(
        Spec::new(Servers::get(Engine::Valkey, "9.1"), Topology::Cluster),
        &["jobs.py"],
        many(),
    );
}

/// With I/O threads, other threads than the main one send the replies.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_each_version_with_io_threads() {
    for server in Servers::get_each(&[&[(Engine::Redis, "6.0")], &SERVERS[..]].concat()) {
        let mut spec = behind_sentinel(server);
        spec.set("io-threads", 2);
        assert_jobs_arrive_once(spec, &["jobs.py"], 6);
    }
}
