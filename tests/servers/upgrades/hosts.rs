//! A fleet that the released binary has deployed over ssh is upgraded under a client that writes.

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::tool_path;

use crate::support::cli::BINARY;
use crate::support::site::{Site, Spec, TlsPorts, Topology};

/// `failover` has the arguments of a switchover, because few fleets still have their first primaries.
fn assert_upgrade_loses_nothing(spec: Spec, failover: &[&str]) {
    let mut site = Site::on_hosts(Spec { states_persistence: false, ..spec }, 3);
    site.program = tool_path("released/bin/cachewright");
    site.apply("");
    let writer = site.writer();
    site.succeed(&[&["failover", "cache", "--yes"], failover].concat());

    // A risk that an unchanged spec needs here belongs in CHANGELOG.md.
    site.program = BINARY.into();
    site.apply("downtime,lockout");
    writer.wait_for_round();
    for primary in site.primaries() {
        assert_eq!(site.info(&primary, "aof_enabled"), "1");
    }

    // Every server stops and starts once, on the working files and the data that it had.
    site.succeed(&["apply", "--yes", "--restart"]);
    site.succeed(&["drift"]);
    writer.finish();
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --gate"]
fn a_released_sentinel_set_is_upgraded_as_root() {
    let spec = Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Sentinel);
    assert_upgrade_loses_nothing(spec, &[]);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn a_released_cluster_is_upgraded_as_root() {
    let spec = Spec::new(Servers::get(Engine::Valkey, "9.0"), Topology::Cluster);
    assert_upgrade_loses_nothing(Spec { tls: Some(TlsPorts::Same), ..spec }, &["--to=h2-7001"]);
}
