//! Runs each library of `schemas/libraries.toml` in each topology that it supports, with exactly the permissions that are
//! derived for it.

mod jobs;
mod starters;

use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{Background, http_get, python, run_successfully, tool_path};
use cachewright_test_servers::wait;

use crate::support::site::{SENTINELS, Site, Spec, Topology};
use crate::support::stock::ruby;

/// The libraries that run in Python. Sidekiq and the exporter have tests of their own, because a machine may lack
/// them.
const PYTHON: [&str; 4] = ["bullmq", "celery", "django", "rq"];
const SERVERS: [(Engine, &str); 3] =
    [(Engine::Redis, "6.2"), (Engine::Redis, "7.0"), (Engine::Valkey, "9.1")];

/// Runs each library as an ACL user with the library's name, and checks that no server refused anything. `--long` uses all servers.
fn assert_permissions_suffice(topology: Topology, server: (Engine, &'static str), libraries: &[&str]) {
    let servers = if is_exhaustive() { SERVERS.to_vec() } else { vec![server] };
    for server in Servers::get_each(&servers) {
        let user = |name| format!("users.{name} = {{ library = '{name}', password.env = 'LIBRARY' }}\n");
        let site =
            Site::local(Spec { extra: libraries.iter().map(user).collect(), ..Spec::new(server, topology) });
        for library in libraries {
            run(&site, library);
            for node in site.addresses("cache").keys() {
                assert_eq!(site.query::<Vec<redis::Value>>(node, "ACL LOG"), [], "{library} on {server}");
            }
        }
    }
}

/// Uses a library against the deployment `cache`, logged in as the library's user.
///
/// The script `use_LIBRARY` gets the `URL` of a primary and, depending on the topology, `SENTINEL`, `REPLICA` or `CLUSTER`.
fn run(site: &Site, library: &str) {
    let password = std::fs::read_to_string(site.path("site/secrets/LIBRARY")).unwrap();
    let addresses = site.addresses("cache");
    let url = |address: &str| format!("redis://{library}:{password}@{address}");
    if library == "redis-exporter" {
        for address in addresses.values() {
            scrape(&url(address));
        }
        return;
    }

    // `/1` in a URL selects database 1. A cluster only has database 0.
    let (mut command, extension) = if library == "sidekiq" { (ruby(), "rb") } else { (python(), "py") };
    let primary = url(&addresses[&site.primaries()[0]]);
    command.env("URL", format!("{primary}/1")).env("PYTHONDONTWRITEBYTECODE", "1");
    match site.spec.topology {
        Topology::Standalone => {}
        Topology::Replicated => {
            command.env("REPLICA", url(&addresses["h2"]) + "/1");
        }
        // Only Sentinel knows the address, so the URL has the name of the deployment instead.
        Topology::Sentinel => {
            command.env("SENTINEL", &site.addresses(SENTINELS)["h1"]).env("URL", url("cache") + "/1");
        }
        Topology::Cluster => {
            command.env("CLUSTER", primary);
        }
    }
    command.arg(repo_path(&format!("tests/servers/libraries/use_{library}.{extension}")));
    assert!(run_successfully(&mut command).ends_with("done\n"));
}

/// Starts the Prometheus exporter for a server, and asserts that it can read the server's state and configuration.
fn scrape(url: &str) {
    let port = Port::reserve();
    let address = format!("127.0.0.1:{}", port.number());
    let mut exporter = Command::new(tool_path("exporter/bin/prometheus-redis-exporter"));
    let _exporter = Background::start(exporter.args(["-redis.addr", url, "-web.listen-address", &address]));
    let metrics = wait::try_until(wait::TIMEOUT, || http_get(port.number(), "/metrics"));
    assert!(
        metrics.is_some_and(|text| text.contains("\nredis_up 1") && text.contains("redis_config_maxclients"))
    );
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_on_one_server() {
    assert_permissions_suffice(Topology::Standalone, (Engine::Redis, "6.2"), &PYTHON);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_sidekiq_on_one_server() {
    assert_permissions_suffice(Topology::Standalone, (Engine::Redis, "6.2"), &["sidekiq"]);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_exporter_on_one_server() {
    assert_permissions_suffice(Topology::Standalone, (Engine::Redis, "6.2"), &["redis-exporter"]);
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_with_replicas() {
    assert_permissions_suffice(Topology::Replicated, (Engine::Redis, "7.0"), &PYTHON);
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_sidekiq_with_replicas() {
    assert_permissions_suffice(Topology::Replicated, (Engine::Redis, "7.0"), &["sidekiq"]);
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_exporter_with_replicas() {
    assert_permissions_suffice(Topology::Replicated, (Engine::Redis, "7.0"), &["redis-exporter"]);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn behind_sentinel() {
    assert_permissions_suffice(Topology::Sentinel, (Engine::Valkey, "9.1"), &PYTHON);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sidekiq_behind_sentinel() {
    assert_permissions_suffice(Topology::Sentinel, (Engine::Valkey, "9.1"), &["sidekiq"]);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn exporter_behind_sentinel() {
    assert_permissions_suffice(Topology::Sentinel, (Engine::Valkey, "9.1"), &["redis-exporter"]);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_in_a_cluster() {
    assert_permissions_suffice(Topology::Cluster, (Engine::Redis, "7.0"), &["bullmq"]);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_exporter_in_a_cluster() {
    assert_permissions_suffice(Topology::Cluster, (Engine::Redis, "7.0"), &["redis-exporter"]);
}
