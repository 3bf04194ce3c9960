//! Servers that another spec has installed.

use cachewright_test_servers::files::tree;
use cachewright_test_servers::servers::Engine;

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::cli::capture;
use crate::support::site::{Site, Spec, Topology};

const OWNER: &str = "takeover: the spec `prod` owns";

/// `up` keeps specs apart, so this edits the labels of the units whose names contain `part`.
fn give_to_prod(site: &Site, part: &str) {
    let dir = site.path("site/units");
    for (path, bytes) in tree(&dir) {
        let path = dir.join(path);
        let text = String::from_utf8_lossy(&bytes);
        if text.contains("X-Cachewright=site") && path.file_name().unwrap().to_string_lossy().contains(part) {
            std::fs::write(path, text.replace("X-Cachewright=site", "X-Cachewright=prod")).unwrap();
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_no_command_changes_the_servers_of_another_spec_without_a_takeover() {
    let site =
        Site::local(Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Sentinel) });
    let () = site.query("h1", "SET key value");
    let () = site.query("h1", "SAVE");
    let snapshot = site.info("h1", "config_file").replace("redis.conf", "dump.rdb");
    let process = site.info("h1", "run_id");
    for units in ["sentinel", "cache"] {
        give_to_prod(&site, units);
        assert_refused(&site.run(&["apply", "--yes"]), OWNER);
        assert_refused(&site.run(&["failover", "cache", "--yes"]), OWNER);
        assert_refused(
            &site.run(&["restore", "cache", "--from", &snapshot, "--yes", "--accept=data-loss"]),
            OWNER,
        );
        // This is how a spec gets a new name.
        site.apply("takeover");
    }
    assert_eq!(site.info("h1", "run_id"), process);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_unit_of_another_spec_is_found_by_its_port_even_if_it_is_stopped() {
    let site = Site::local(Spec::new(newest(Engine::Redis), Topology::Standalone));
    let apply_renamed = |accept: &str| {
        let mut command = site.command(&["apply", "--yes", accept]);
        let text = std::fs::read_to_string(site.path("site.toml")).unwrap();
        std::fs::write(site.path("site.toml"), text.replace("[redis.cache", "[redis.other")).unwrap();
        capture(&mut command)
    };
    give_to_prod(&site, "cache");
    assert_refused(&apply_renamed("--accept=data-loss,downtime"), OWNER);
    site.crash("h1");
    assert_refused(&apply_renamed("--accept=data-loss,downtime"), OWNER);
    let run = apply_renamed("--accept=takeover,unchecked");
    assert!(run.code == Some(0) && run.out.contains("cache: stop and uninstall"), "{run:?}");
}
