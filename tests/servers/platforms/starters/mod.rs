//! Takes every starter, and two examples, through crashes, power failures and network partitions. Only their
//! addresses and the paths of their binaries are changed. The manual's spec for pods is in `kubernetes/manual.rs`.

mod faults;
mod install;

use cachewright_test_servers::servers::{Engine, Servers};

use self::faults::{Failover, Set};
use self::install::{Fleet, cut_power, example_files, example_files_at};
use super::PASSWORD;
use crate::support::hosts::TestHost;

fn sentinel_starter(name: &str, engine: Engine, version: &str) {
    let fleet = Fleet::from_starter(name, Servers::get(engine, version));
    let set = Set::new(&fleet, &[6379], Failover::Sentinel("sessions"), ("app", "session:"));
    set.survive_all_faults();
    set.survive_a_forced_failover();
}

fn cluster_starter() {
    let fleet = Fleet::from_starter("cluster", Servers::get(Engine::Redis, "7.2"));
    let mut set = Set::new(&fleet, &[7000, 7001], Failover::Cluster, ("app", "catalog:"));
    set.takes_roles_back = true;
    set.survive_all_faults();
}

fn replicated_starter() {
    let fleet = Fleet::from_starter("replicated", Servers::get(Engine::Redis, "7.2"));
    Set::new(&fleet, &[6379], Failover::Manual, ("app", "catalog:")).survive_all_faults();
}

fn example_sentinels() {
    let fleet = example_files(&["sessions", "sentinels-main"], Servers::get_or_newer(Engine::Redis, "8.2"));
    Set::new(&fleet, &[6379], Failover::Sentinel("mymaster"), ("web", "session:")).survive_all_faults();
}

fn example_cluster() {
    let fleet = example_files(&["catalog"], Servers::get(Engine::Valkey, "9.0"));
    Set::new(&fleet, &[7000, 7001], Failover::Cluster, ("shop", "catalog:")).survive_all_faults();
}

/// A cache may lose any key, but must not bring back one that was changed. `login` are the options of its client.
fn assert_no_old_value(fleet: &Fleet, unit: &str, login: &str) {
    let host = &fleet.hosts()[0];
    let cli = format!("redis-cli --no-auth-warning {login}");
    let wait = format!("for _ in $(seq 300); do {cli} PING | grep PONG && exit; sleep 0.2; done; false");
    for loses_power in [false, true] {
        // A clean stop is when a server with save points writes its snapshot.
        host.run(&format!("{cli} SET session:a old | grep OK; systemctl restart {unit}; {wait}"));
        host.run(&format!("{cli} SET session:a new | grep OK"));
        if loses_power {
            cut_power(&[host]);
        } else {
            host.run(&format!("systemctl kill -s KILL {unit}"));
        }
        host.run(&wait);
        assert_eq!(host.run(&format!("{cli} GET session:a")), "");
    }
}

fn assert_memcached_needs_its_login(fleet: &Fleet) {
    let host = &fleet.hosts()[0];
    let talk = |lines: &str| {
        let script = format!(
            "exec 3<>/dev/tcp/{}/11211; printf \"{lines}\" >&3; read -r reply <&3; echo $reply",
            host.address
        );
        host.run(&format!("for _ in $(seq 300); do bash -c '{script}' && exit; sleep 0.2; done; false"))
    };
    cut_power(&[host]);
    assert!(talk(r"get a\r\n").starts_with("CLIENT_ERROR"));
    assert_eq!(talk(&format!(r"set a 0 0 {}\r\nobserver {PASSWORD}\r\n", PASSWORD.len() + 9)), "STORED");
}

fn caches() {
    let server = Servers::get(Engine::Redis, "7.2");
    let login = format!("--user app -a {PASSWORD}");
    let checks: [&(dyn Fn() + Sync); 4] = [
        &|| assert_no_old_value(&Fleet::from_starter("standalone", server), "redis-sessions-6379", &login),
        &|| {
            assert_no_old_value(
                &example_files(&["cache"], Servers::get(Engine::Redis, "7.4")),
                "cache-6379",
                "",
            );
        },
        &|| assert_memcached_needs_its_login(&Fleet::from_starter("memcached", server)),
        &|| assert_memcached_needs_its_login(&example_files(&["pages"], server)),
    ];
    // A thread can only use the DNS server of one fleet.
    for check in checks {
        std::thread::scope(|scope| drop(scope.spawn(check)));
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn every_starter_and_example_loses_little_in_any_fault_as_root() {
    std::thread::scope(|scope| {
        scope.spawn(|| sentinel_starter("sentinel", Engine::Redis, "7.2"));
        scope.spawn(example_sentinels);
        scope.spawn(example_cluster);
        scope.spawn(caches);
        scope.spawn(|| sentinel_starter("valkey", Engine::Valkey, "9.0"));
        scope.spawn(cluster_starter);
        scope.spawn(replicated_starter);
    });
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn plain_files_work_with_host_names_as_root() {
    let server = Servers::get_or_newer(Engine::Redis, "8.2");
    let fleet = example_files_at(TestHost::dns_name, &["sessions", "sentinels-main"], server);
    Set::new(&fleet, &[6379], Failover::Sentinel("mymaster"), ("web", "session:")).survive_a_crash();
}
