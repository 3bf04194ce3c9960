//! What `apply` refuses to do, and how it recovers from a bad change.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::process::Stdio;

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use crate::support::cli::{Run, run_in};
use crate::support::site::{Site, Spec, Topology};

/// Asserts exit code 1, and that the output contains `text`, wherever its lines were wrapped.
#[track_caller]
pub(super) fn assert_refused(run: &Run, text: &str) {
    let words = run.combined_output().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(run.code == Some(1) && words.contains(text), "{text}: {:?}\n{}", run.code, run.combined_output());
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn each_risk_needs_its_own_flag() {
    let mut site = Site::local(Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Standalone));
    let () = site.query("h1", "SET key value");
    site.spec.set("maxmemory", "\"16mb\"");
    site.spec.set("databases", 20);
    let transcript = [
        &["plan"][..],
        &["plan", "--format=json", "--exit-zero"],
        &["apply", "--yes", "--accept=downtime"],
        &["apply", "--accept=downtime,eviction,data-loss"],
    ]
    .map(|args| {
        let run = site.run(args);
        format!("$ {}\n{}exit {}\n", args.join(" "), run.combined_output(), run.code.unwrap())
    });
    insta::assert_snapshot!(transcript.join("\n"));
    assert_eq!(site.key_count(), 1);

    // With persistence, the same restart keeps the data.
    site.spec.persists = true;
    site.apply("downtime,eviction");
    assert_eq!(site.key_count(), 1);

    // `diff` warns that a restart loses the keys if the server does not save when it stops.
    let persistent = site.spec.clone();
    std::fs::copy(site.path("site.toml"), site.path("old.toml")).unwrap();
    site.spec.set("databases", 30);
    // This writes the edited spec to site.toml.
    site.run(&["plan"]);
    for name in ["old.toml", "site.toml"] {
        let text = std::fs::read_to_string(site.path(name)).unwrap();
        std::fs::write(
            site.path(name),
            text.replace("appendonly = true", "shutdown-on-sigterm = \"nosave\""),
        )
        .unwrap();
    }
    let diff = run_in(&site.path(""), &["diff", "old.toml", "site.toml"]).out;
    assert!(diff.contains("the server comes back without its keys"), "{diff}");
    site.spec = persistent;

    // Stopping the server first is no way around the flags.
    site.signal("h1", "TERM");
    until("it has stopped", || site.run(&["plan"]).out.contains("start h1"));
    site.spec.set("maxmemory", "\"8mb\"");
    assert_refused(&site.run(&["apply", "--yes"]), "--accept unchecked");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_unhealthy_set_is_left_alone_and_a_second_run_is_refused() {
    let mut site = Site::local(Spec::new(newest(Engine::Redis), Topology::Replicated));
    let process = site.info("h2", "run_id");
    site.spec.set("databases", 20);
    site.signal("h3", "STOP");
    let args = ["apply", "--yes", "--accept=downtime"];
    let frozen = site.run(&[&args[..], &["--timeout=3s", "--wait=1s"]].concat());
    assert_eq!(frozen.code, Some(3));
    assert!(frozen.err.contains("`cache` is not healthy: h3 cannot be read"), "{}", frozen.err);
    assert_eq!(site.info("h2", "run_id"), process);

    let mut first = site.command(&args).stdout(Stdio::null()).spawn().unwrap();
    // Trying the lock would take it for a moment, in which the first run would be refused.
    // Look for its process ID in the lock table of the kernel instead.
    let holder = format!(" WRITE {} ", first.id());
    until("the first run has the lock", || std::fs::read_to_string("/proc/locks").unwrap().contains(&holder));
    assert_refused(&site.run(&args), "another run is changing these servers");
    site.signal("h3", "CONT");
    assert!(first.wait().unwrap().success());
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_node_that_does_not_start_gets_its_previous_files_back() {
    let mut site = Site::local(Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Replicated));
    let writer = site.writer();
    let process = site.info("h3", "run_id");

    // `databases` needs a restart, and no server starts with this locale. The run must stop before it reaches h3.
    site.spec.set("databases", 20);
    site.spec.set("locale-collate", "\"no-such-locale\"");
    let run = site.run(&["apply", "--yes", "--accept=downtime"]);
    assert_refused(
        &run,
        "cache/h2 did not start, and is running again with its previous configuration files",
    );
    assert_refused(&run, "locale");
    assert_eq!(site.info("h3", "run_id"), process);

    site.spec.config.remove("locale-collate");
    site.apply("downtime");
    writer.finish();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn two_primaries_with_keys_need_a_person() {
    let site = Site::local(Spec::new(newest(Engine::Valkey), Topology::Replicated));

    // While it has no keys, `apply` makes a second primary a replica again.
    let () = site.query("h3", "REPLICAOF NO ONE");
    site.apply("");

    site.writer().finish();
    site.wait_for_replicas();
    let () = site.query("h3", "REPLICAOF NO ONE");
    assert_refused(
        &site.run(&["apply", "--yes"]),
        "cache/h3: both this server and h1 are primaries with keys",
    );
}

fn is_primary_with_one_replica(site: &Site, node: &str) -> bool {
    // Errors are expected: Sentinel closes the connections of a server whose role it changes.
    let Ok(mut connection) = site.try_connect(node) else { return false };
    let Ok(info) = redis::cmd("INFO").query::<String>(&mut connection) else { return false };
    info.contains("role:master") && info.contains("connected_slaves:1")
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_former_primary_with_data_starts_as_a_replica() {
    let site = Site::local(Spec { persists: true, ..Spec::with_quick_failover(newest(Engine::Redis)) });
    site.writer().finish();
    site.signal("h1", "KILL");
    until("Sentinel has failed over", || {
        ["h2", "h3"].iter().any(|node| is_primary_with_one_replica(&site, node))
    });
    site.apply("");

    // Since its last start, h1 has not been a primary even for a moment. A primary has `:M` in each line of its log.
    let log = site.unit_file("h1", "log");
    assert!(!log.rsplit("Server initialized").next().unwrap().contains(":M "), "{log}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_upgrade_starts_with_the_replicas_and_has_no_way_back() {
    let old = Servers::get(Engine::Redis, "7.0");
    let mut spec = Spec { persists: true, hosts: vec![1, 2], ..Spec::new(old, Topology::Replicated) };
    spec.set("min-replicas-to-write", 1);
    let mut site = Site::local(spec);
    site.spec.server = newest(Engine::Redis);
    assert_refused(
        &site.run(&["apply", "cache/h1", "--yes", "--accept=irreversible,downtime"]),
        "select its replicas too",
    );
    assert_refused(&site.run(&["apply", "--yes"]), "the primary refuses writes until enough replicas");
    site.apply("irreversible,downtime");

    // A downgrade is refused, whichever risks are accepted.
    site.spec.server = old;
    assert_refused(
        &site.run(&["apply", "--yes", "--accept=irreversible,downtime,data-loss"]),
        "cannot load the data",
    );
}
