//! Applies each kind of change to servers on this machine: settings, passwords, upgrades, new hosts and new shards.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::path::Path;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::optional;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::wait::until;

use crate::support::cli::{Run, cachewright, capture, run_in};
use crate::support::site::{Site, Spec, TlsPorts, Topology};

/// Runs the subcommand `args[0]` on a spec. `dir` is where `up` keeps its servers.
fn run_locally(dir: &Path, spec: &Path, args: &[&str]) -> Run {
    let mut command = cachewright();
    command.env("CACHEWRIGHT_LOCAL_DIR", dir).env("CACHEWRIGHT_SERVERS", repo_path(".servers"));
    capture(command.arg(args[0]).arg(spec).args(&args[1..]))
}

/// The risks of upgrading to the newest version. Before 7.0, ACL users have all channels by default, and lose them.
fn upgrade_risks(from: &Server) -> &'static str {
    if from.catalog_version().major < 7 { "irreversible,lockout" } else { "irreversible" }
}

/// The oldest versions that can hand over the primary role.
fn oldest_with_switchover() -> Vec<&'static Server> {
    Servers::get_each(&[(Engine::Redis, "6.2"), (Engine::Valkey, "8.0")])
}

/// The passwords that `up` has generated for the fleets in `dir`.
fn generated_secrets(dir: &Path) -> Vec<String> {
    let files = dir.read_dir().unwrap().flat_map(|fleet| fleet.unwrap().path().join("secrets").read_dir());
    files.flatten().map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect()
}

/// Writes a spec for two memcached servers with this `config`, runs a command on it, and returns the output.
fn run_on_memcached(dir: &Path, config: &str, args: &[&str]) -> String {
    let hosts = "hosts = { a.address = \"10.0.0.1\", b.address = \"10.0.0.2\" }";
    let servers =
        format!("memcached.pages = {{ version = \"1.6\", hosts = [\"a\", \"b\"], config = {{ {config} }} }}");
    let spec = dir.join("spec.toml");
    std::fs::write(
        &spec,
        format!("format = 1\nname = \"pages\"\nlints.open-memcached = \"allow\"\n{hosts}\n{servers}\n"),
    )
    .unwrap();
    run_locally(dir, &spec, args).combined_output()
}

/// The numbered steps in the output of `apply` or `diff`.
fn listed_steps(output: &str) -> Vec<&str> {
    output
        .lines()
        .filter(|line| line.trim_start().starts_with(char::is_numeric) && line.contains(". cache:"))
        // Only `plan` knows how much data a step copies.
        .map(|line| line.split_once(" (").map_or(line, |(step, _)| step))
        .collect()
}

pub(super) fn newest(engine: Engine) -> &'static Server {
    Servers::by_engine(engine).last().unwrap()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_shop_example_runs_without_drift() {
    optional::require("memcached");
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| run_locally(dir.path(), &repo_path("examples/shop/production.toml"), args);

    // All assertions come after `down`, so that a failure leaves no servers running.
    let up = run(&["up"]);
    // `up` prints a command that logs in to each deployment. Without that line, `false` fails the check of `ping`.
    let login = up.out.lines().find(|line| line.contains("SESSIONS_ADMIN")).unwrap_or("false");
    let ping = capture(std::process::Command::new("sh").args(["-c", &format!("{login} PING")]));
    let secrets = generated_secrets(dir.path());
    let drift = run(&["drift", "--local"]);
    let analyze = run(&["analyze", "--local"]);
    let again = run(&["apply", "--local"]);
    let down = run(&["down"]);

    assert_eq!(up.code, Some(0), "{}", up.combined_output());
    assert_eq!(ping.out, "PONG\n");
    assert!(!secrets.is_empty() && !secrets.iter().any(|secret| up.combined_output().contains(secret)));
    assert_eq!((drift.code, analyze.code), (Some(0), Some(0)), "{}{}", drift.out, analyze.out);
    assert_eq!(again.out, "nothing to do\n");
    assert!(down.out.starts_with("stopped 16 servers"), "{}", down.combined_output());
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_spec_for_a_managed_service_runs_without_drift() {
    let dir = tempfile::tempdir().unwrap();
    let spec = repo_path("examples/platforms/redis-cloud.toml");
    let up = run_locally(dir.path(), &spec, &["up"]);
    let drift = run_locally(dir.path(), &spec, &["drift", "--local"]);
    let down = run_locally(dir.path(), &spec, &["down"]);
    for run in [up, drift, down] {
        assert_eq!(run.code, Some(0), "{}", run.combined_output());
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_edit_that_cannot_run_locally_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let spec = dir.path().join("spec.toml");
    let text = "name = 'kept'\nplatform = 'hosts'\n[redis.cache]\nversion = '8.2'\nhosts = ['10.0.0.1']\n\
        config.maxmemory = '64mb'\nusers.admin = { password.env = 'ADMIN', rules = '~* +@all' }\n";
    let backup = "backup = { to = '/backups', password.env = 'BACKUP', user-password.env = 'BACKUP_USER' }\n";

    std::fs::write(&spec, text).unwrap();
    let up = run_locally(dir.path(), &spec, &["up"]);
    std::fs::write(&spec, format!("{text}{backup}")).unwrap();
    let apply = run_locally(dir.path(), &spec, &["apply", "--local"]);
    run_locally(dir.path(), &spec, &["down"]);

    assert_eq!(apply.out, "nothing to do\n", "{}", up.combined_output());
    assert!(apply.err.contains("`cache` makes no backups here"), "{}", apply.err);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn memcached_changes_live_or_one_server_at_a_time() {
    optional::require("memcached");
    let dir = tempfile::tempdir().unwrap();
    let apply = ["apply", "--local", "--yes"];
    let needs_restart = "memory-limit = 32, threads = 2";

    let up = run_on_memcached(dir.path(), "memory-limit = 16", &["up"]);
    let live = run_on_memcached(dir.path(), "memory-limit = 32", &apply);
    let restart = run_on_memcached(dir.path(), needs_restart, &apply);
    let drift = run_on_memcached(dir.path(), needs_restart, &["drift", "--local"]);
    run_on_memcached(dir.path(), "", &["down"]);

    assert!(
        live.contains("set memory-limit to 32 on a, b ... done") && !live.contains("restart"),
        "{up}{live}"
    );
    assert_eq!(restart.matches("for threads ... done").count(), 2, "{restart}");
    assert!(drift.starts_with("no drift"), "{drift}");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_sentinel_set_without_persistence_is_upgraded_and_gets_new_passwords() {
    in_parallel(oldest_with_switchover(), |server| {
        let mut site = Site::local(Spec::new(server, Topology::Sentinel));
        let writer = site.writer();
        site.spec.server = newest(server.engine);
        site.apply(upgrade_risks(server));

        // Rotate the passwords and change a setting. A restart would give the server another `run_id`.
        let process = site.info("h1", "run_id");
        site.spec.secrets += 1;
        site.spec.set("hz", 20);
        site.apply("lockout");
        assert_eq!(site.info("h1", "run_id"), process, "live changes restart no server");
        writer.finish();
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_primary_and_a_sentinel_are_replaced() {
    let mut site = Site::local(Spec {
        tls: Some(TlsPorts::Same),
        ..Spec::new(Servers::get(Engine::Redis, "7.0"), Topology::Sentinel)
    });
    let writer = site.writer();
    // The new initial primary must join as a replica.
    site.spec.hosts = vec![4, 2, 3];
    site.spec.sentinels = vec![2, 3, 4];
    let printed = site.apply("removal");
    assert!(
        printed.contains("switch the primary from h1") && printed.contains("forget removed servers"),
        "{printed}"
    );
    writer.finish();
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_sentinels_follow_the_real_primary_under_a_new_name() {
    let mut site = Site::local(Spec::new(newest(Engine::Valkey), Topology::Sentinel));
    let writer = site.writer();
    site.succeed(&["failover", "cache", "--to=h3", "--yes"]);
    writer.finish();
    assert_eq!(site.primaries(), ["h3"]);
    site.spec.sentinel_options = ", master-name = \"renamed\"";
    site.apply("lockout");
    assert_eq!(site.primaries(), ["h3"]);
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_replicated_set_keeps_its_primary_through_a_restart() {
    in_parallel([Servers::get(Engine::Redis, "7.0"), newest(Engine::Valkey)], |server| {
        let mut site = Site::local(Spec::new(server, Topology::Replicated));
        let writer = site.writer();
        site.succeed(&["failover", "cache", "--yes"]);
        assert_eq!(site.primaries(), ["h2"]);
        site.spec.set("databases", 20);
        site.spec.persists = true;
        site.apply("downtime");
        assert_eq!(site.primaries(), ["h2"]);
        writer.finish();
    });
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_switchover_on_redis_6_0_is_a_named_risk() {
    let site = Site::local(Spec::new(Servers::get(Engine::Redis, "6.0"), Topology::Sentinel));
    site.writer().finish();
    site.wait_for_replicas();
    let refused = site.run(&["failover", "cache", "--yes"]);
    assert!(refused.err.contains("--accept data-loss"), "{}", refused.combined_output());
    site.succeed(&["failover", "cache", "--yes", "--accept=data-loss,downtime"]);
    // The writer has 400 keys.
    assert_eq!((site.primaries(), site.key_count()), (vec!["h2".to_owned()], 400));
    site.apply("");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_plan_says_when_a_restart_makes_keys_expire_later() {
    for (version, is_affected) in [("6.2", true), ("7.0", false)] {
        let spec = Spec::new(Servers::get(Engine::Redis, version), Topology::Replicated);
        let site = Site::local(Spec { hosts: vec![1, 2], ..spec });
        let is_named = |output: &str| output.contains("keys can expire late");
        site.query::<()>("h1", "SET key value");
        assert!(!is_named(&site.run(&["plan", "cache/h2", "--restart"]).out), "no key has a TTL");

        site.query::<()>("h1", "EXPIRE key 1000");
        let seconds_left = |node| site.query::<u64>(node, "TTL key");
        until("the TTL has run for a while", || seconds_left("h1") < 997);
        let output = site.succeed(&["apply", "cache/h2", "--restart", "--yes"]);
        site.wait_for_replicas();
        let is_longer = seconds_left("h2") > seconds_left("h1") + 2;
        assert_eq!([is_named(&output), is_longer], [is_affected; 2], "{version}: {output}");
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_cluster_grows_is_upgraded_and_shrinks() {
    let servers = [Servers::get_or_newer(Engine::Redis, "6.0"), Servers::get_or_newer(Engine::Valkey, "8.0")];
    in_parallel(servers, |server| {
        let mut site = Site::local(Spec::new(server, Topology::Cluster));
        let writer = site.writer();

        // Add a shard.
        site.pin();
        site.spec.shards = 4;
        site.pin();
        site.apply(if server.minor() == "6.0" { "data-loss" } else { "" });

        // Upgrade. Each primary must get its role back.
        let primaries = site.primaries();
        site.spec.server = newest(server.engine);
        site.apply(upgrade_risks(server));
        assert_eq!(site.primaries(), primaries);

        // Remove the shard again.
        site.spec.shards = 3;
        site.pin();
        site.apply("removal");
        writer.finish();
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_reordering_the_hosts_of_a_cluster_moves_its_slots_and_functions() {
    let mut site = Site::local(Spec::new(newest(Engine::Redis), Topology::Cluster));
    let library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
    for node in site.primaries() {
        redis::cmd("FUNCTION").arg("LOAD").arg(library).exec(&mut site.connect(&node)).unwrap();
    }
    let writer = site.writer();

    std::fs::copy(site.path("site.toml"), site.path("old.toml")).unwrap();
    site.spec.hosts = vec![4, 2, 1];
    let printed = site.apply("removal");

    // `diff` predicts the same steps without looking at the servers.
    let diff = run_in(&site.path(""), &["diff", "old.toml", "site.toml"]).out;
    assert_eq!(listed_steps(&diff), listed_steps(&printed));
    // A third of the slots: 5461 or 5462.
    assert!(printed.contains("move 546"), "{printed}");
    for node in site.primaries() {
        assert_eq!(site.query::<i64>(&node, "FCALL one 0"), 1);
    }
    writer.finish();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn failover_skips_a_replica_that_cannot_save() {
    let mut spec = Spec::new(newest(Engine::Redis), Topology::Replicated);
    spec.set("save", "[\"3600 1\"]");
    let site = Site::local(spec);
    // A directory in the way fails the snapshot like a full disk, also for root.
    let snapshot = site.info("h2", "config_file").replace("redis.conf", "dump.rdb");
    std::fs::remove_file(&snapshot).unwrap();
    std::fs::create_dir(&snapshot).unwrap();
    let () = site.query("h2", "BGSAVE");
    cachewright_test_servers::wait::until("the snapshot has failed", || {
        site.info("h2", "rdb_last_bgsave_status") == "err"
    });

    site.succeed(&["failover", "cache", "--yes"]);
    assert_eq!(site.primaries(), ["h3"]);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_replacement_of_a_dead_cluster_host_gets_a_primary() {
    let mut spec = Spec::new(newest(Engine::Redis), Topology::Cluster);
    spec.set("cluster-node-timeout", 3000);
    let mut site = Site::local(spec);
    site.pin();
    site.writer().finish();
    site.wait_for_replicas();
    let keys = site.key_count();
    site.crash("h3-7000");
    site.crash("h3-7001");
    cachewright_test_servers::wait::until("a replica has taken over", || {
        ["h1-7001", "h2-7001"].iter().any(|node| site.info(node, "role") == "master")
    });

    site.spec.hosts = vec![1, 2, 4];
    site.pin();
    site.apply("");
    assert_eq!(site.primaries(), ["h1-7000", "h2-7000", "h4-7000"]);
    assert_eq!(site.key_count(), keys);
}
