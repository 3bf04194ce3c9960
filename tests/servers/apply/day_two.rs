//! Operating a deployed fleet: updated binaries, rolling restarts, hosts that are down, and rolling back an upgrade.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::run_successfully;

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::cli::Run;
use crate::support::site::{Site, Spec, Topology, password_on_hosts};

/// Runs `apply`, and kills it once it has finished a step with this text.
fn interrupt_after(site: &Site, args: &[&str], step: &str) {
    let mut child = site.command(args).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    // A step that has to wait prints its result on a later line.
    let mut from_step = lines.skip_while(|line| !(line.contains(step) && line.contains(" ...")));
    assert!(from_step.any(|line| line.contains(" done (")), "no step `{step}`");
    child.kill().unwrap();
    child.wait().unwrap();
}

/// The last use of `flag` that a message suggests in backticks, as one argument, such as `--without=h2`.
fn printed_flag(text: &str, flag: &str) -> String {
    let found = text.split('`').rfind(|part| part.starts_with(flag));
    found.unwrap_or_else(|| panic!("no {flag} in:\n{text}")).split_whitespace().collect::<Vec<_>>().join("=")
}

/// Returns a script that copies the installation of a server to `dir`, and a `Server` that runs this copy.
fn copy_of(server: &Server, dir: &str) -> (String, &'static Server) {
    let script = format!("cp -R {}/../. {dir}", server.binary.parent().unwrap().display());
    let binary = format!("{dir}/bin/redis-server").into();
    (script, Box::leak(Box::new(Server { binary, client: None, ..*server })))
}

/// A script that replaces the binary, as a package manager does.
fn update_script(server: &Server) -> String {
    format!("cp {0} {0}.new && mv {0}.new {0}", server.binary.display())
}

fn shell(script: &str) {
    run_successfully(Command::new("sh").args(["-ec", script]));
}

/// How often each of the three servers has started, according to its log.
fn start_counts(site: &Site) -> [usize; 3] {
    ["h1", "h2", "h3"].map(|node| site.unit_file(node, "log").matches("Server initialized").count())
}

#[derive(Debug, PartialEq)]
struct KeyCounts {
    before_upgrade: usize,
    after_upgrade: usize,
    after_rollback: usize,
}

/// Upgrades the selected nodes (all without a selector), adds 20 keys, and rolls back with the commands that `apply`
/// has printed.
fn upgrade_and_roll_back(site: &mut Site, selectors: &[&str]) -> KeyCounts {
    let old = site.spec.server;
    let before = site.key_count();
    site.spec.server = newest(old.engine);
    let printed =
        site.succeed(&[&["apply", "--yes", "--accept=irreversible,lockout,downtime"], selectors].concat());
    for node in site.primaries() {
        // In a cluster, each primary takes its own share and refuses the rest.
        let mut writes = redis::pipe();
        for index in 0..20 {
            writes.set(format!("later:{before}:{index}"), 1);
        }
        let _ = writes.exec(&mut site.connect(&node));
    }
    let after = site.key_count();

    // `apply` has printed the commands that restore the snapshots from before the upgrade, and the risks to accept.
    shell(&printed.lines().filter(|line| line.contains("restore.sh")).collect::<Vec<_>>().join("\n"));
    site.spec.server = old;
    site.succeed(&["apply", "--yes", &printed_flag(&printed, "--accept")]);
    site.apply("");
    for node in site.addresses("cache").keys() {
        assert_eq!(site.info(node, "redis_version"), old.version.to_string());
    }
    KeyCounts { before_upgrade: before, after_upgrade: after, after_rollback: site.key_count() }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_an_updated_program_and_an_interrupted_restart_each_restart_every_server_once() {
    let dir = tempfile::tempdir().unwrap();
    let (copy, server) = copy_of(Servers::get(Engine::Redis, "7.2"), dir.path().to_str().unwrap());
    shell(&copy);
    let site = Site::local(Spec::new(server, Topology::Replicated));
    let writer = site.writer();
    shell(&update_script(server));
    assert!(site.apply("downtime").contains("restart h1 for its updated binary"));
    // Each of the three servers has started twice: for `up`, and for the update.
    assert_eq!(start_counts(&site), [2; 3]);

    // Neither `plan` nor a refused `apply` leaves a pending restart behind.
    assert!(site.run(&["plan", "--restart"]).out.contains("restart h1 for `--restart`"));
    assert_refused(&site.run(&["apply", "--yes", "--restart"]), "--accept downtime");
    site.succeed(&["plan"]);

    // The next run finishes an interrupted `--restart`, and does not restart h2 again.
    interrupt_after(&site, &["apply", "--yes", "--restart", "--accept=downtime"], "restart h2");
    site.apply("downtime");
    assert_eq!((start_counts(&site), site.primaries()), ([3; 3], vec!["h1".to_owned()]));
    writer.finish();
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_the_primaries_of_all_deployments_leave_a_host() {
    let mut spec = Spec::new(newest(Engine::Valkey), Topology::Cluster);
    spec.extra = format!(
        r#"[valkey.queue]
        version = "{0}"
        topology = "replicated"
        initial-primary = "h1"
        replicas = ["h3"]
        config.repl-diskless-sync-delay = 0
        [valkey.single]
        version = "{0}"
        topology = "standalone"
        port = 6400
        hosts = ["h1"]"#,
        spec.server.version
    );
    let site = Site::local(spec);
    let writer = site.writer();
    assert_refused(&site.run(&["failover", "@h1", "--yes"]), "--accept downtime");
    site.succeed(&["failover", "@h1", "--yes", "--accept=downtime"]);
    writer.finish();
    let again = site.run(&["failover", "@h1", "--dry-run"]);
    insta::assert_snapshot!(again.combined_output(), @r"
    NODE           ROLE                STATE
    cache/h1-7000  replica of h2-7001  up
    cache/h2-7001  primary             up
    cache/h2-7000  primary             up
    cache/h3-7001  replica of h2-7000  up
    cache/h3-7000  primary             up
    cache/h1-7001  replica of h3-7000  up
    queue/h1       replica of h3       up
    queue/h3       primary             up

    nothing to do
    warning: single/h1 has no replica, so it is unavailable while its host is down
    ");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_plan_shows_the_nodes_and_only_the_warnings_that_an_edit_adds() {
    let mut spec = Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Replicated);
    spec.hosts = vec![1, 2];
    spec.extra = "lints.high-hz = \"warn\"".to_owned();
    spec.set("hz", 200);
    let mut site = Site::local(spec);
    assert_eq!(site.run(&["plan"]).err, "");
    site.spec.set("hz", 500);
    insta::assert_snapshot!(site.run(&["plan"]).combined_output(), @r"
    NODE      ROLE           STATE
    cache/h1  primary        up, needs live changes
    cache/h2  replica of h1  up, needs live changes

    Plan:
      1. cache: install files for h1, h2
      2. cache: set hz to 500 on h1, h2

    2 steps; nothing was changed
    New since the files on the hosts were installed:

    warning[high-hz]: `cache` runs its background tasks 500 times a second
      --> site.toml:22:1
       |
    22 | hz = 500
       | ^^
       |
       = help: use the default: `hz = 10`

    1 warning in 1 file
    run `cachewright explain high-hz` for more
    ");
    assert!(site.run(&["apply", "--yes"]).err.contains("high-hz"));
    assert_eq!(site.run(&["plan"]).err, "");
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_failed_start_restores_the_files_that_interrupted_runs_have_replaced() {
    let mut site = Site::local(Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Replicated));
    let good = site.spec.clone();
    let apply = ["apply", "--yes", "--accept=downtime"];
    // An interrupted run leaves bad files installed. Before the next run, either the spec changes again or h3 stops.
    for is_stopped in [false, true] {
        // `databases` needs a restart, and no server starts with this locale.
        site.spec.set("databases", 20);
        site.spec.set("locale-collate", "\"no-such-locale\"");
        interrupt_after(&site, &apply, "install files");
        if is_stopped {
            site.crash("h3");
        } else {
            // The files that this run replaces cannot start either.
            site.spec.set("databases", 30);
        }
        let run = site.run(&["apply", "--yes", "--accept=downtime,unchecked"]);
        assert_refused(&run, "did not start, and is running again with its previous configuration files");
        assert_refused(&run, "have their previous files back: cache/h1");
        site.spec = good.clone();
        assert_eq!(site.succeed(&["apply"]), "nothing to do\n");
    }
}

#[track_caller]
fn assert_done_without_a_host(run: &Run) {
    let is_done = run.out.ends_with(", but 1 node is not fully checked\n");
    assert!(is_done && run.code == Some(3), "{}", run.combined_output());
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_set_restarts_without_a_host_that_is_down() {
    let site = Site::local(Spec::new(newest(Engine::Valkey), Topology::Replicated));
    site.writer().finish();
    site.wait_for_replicas();
    let keys = site.key_count();
    site.crash("h3");
    let run = site.run(&["apply", "--yes", "--restart", "--without=h3", "--accept=downtime"]);
    assert_done_without_a_host(&run);
    assert!(run.out.contains("restart h1") && !run.out.contains("restart h3"), "{}", run.out);
    assert!(!site.apply("").contains("restart"));
    assert_eq!(site.key_count(), keys);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_way_back_from_an_upgrade_works_as_printed() {
    let specs = [
        // Redis 6.2 starts empty if it finds only the AOF of a newer version.
        Spec {
            persists: true,
            hosts: vec![1, 2],
            ..Spec::new(Servers::get(Engine::Redis, "6.2"), Topology::Replicated)
        },
        // Redis 7.0 cannot read the cluster file of a newer version.
        Spec::new(Servers::get(Engine::Redis, "7.0"), Topology::Cluster),
    ];
    for spec in specs {
        let mut site = Site::local(spec);
        site.writer().finish();
        if site.spec.topology == Topology::Replicated {
            // If only a replica was upgraded, the primary still has the new keys.
            let counts = upgrade_and_roll_back(&mut site, &["cache/h2"]);
            assert_eq!(counts, KeyCounts { before_upgrade: 400, after_upgrade: 420, after_rollback: 420 });
        }

        // Rolling back all nodes loses the keys that were written since the upgrade.
        let keys = site.key_count();
        let counts = upgrade_and_roll_back(&mut site, &[]);
        assert_eq!(
            counts,
            KeyCounts { before_upgrade: keys, after_upgrade: keys + 20, after_rollback: keys }
        );
    }
}

/// Runs a script as root on the host with this number.
#[track_caller]
fn on_host(site: &Site, number: usize, script: &str) -> String {
    site.hosts.as_ref().unwrap().hosts[number - 1].run(script)
}

/// Turns a host off, and returns the `--without` flag that `apply` then suggests.
fn lose_host(site: &Site, number: usize) -> String {
    site.hosts.as_ref().unwrap().hosts[number - 1].power_off();
    let down = site.run(&["apply", "--yes"]);
    assert_eq!(down.code, Some(3), "{}", down.combined_output());
    printed_flag(&down.err, "--without")
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_set_is_updated_rolled_back_and_changed_without_a_host_as_root() {
    let (copy, server) = copy_of(Servers::get(Engine::Redis, "7.2"), "/opt/redis");
    // `good` is the spec without the settings that break the start below.
    let good = Spec { hosts: vec![1, 2], ..Spec::new(server, Topology::Replicated) };
    let mut site = Site::on_hosts(good.clone(), 2);
    for number in [1, 2] {
        on_host(&site, number, &copy);
    }
    site.succeed(&["apply", "--yes"]);

    // An updated binary causes a restart, which the host's journal records.
    on_host(&site, 2, &update_script(server));
    site.succeed(&["apply", "--yes"]);
    let line = on_host(&site, 2, "journalctl -t cachewright -o cat | tail -n 1");
    let (step, operator) = line.split_once(" (by ").unwrap();
    assert_eq!(step, "site/cache: restart h2 for its updated binary");
    assert!(operator.ends_with("logged in as ops)"), "{line}");

    // A start fails, and the cause is only in the server's own log. `Site::run` checks that no password is printed.
    let log = "/var/lib/cache/cache.log";
    on_host(&site, 2, &format!("echo 'it echoed {}' >{log} && chown redis {log}", password_on_hosts("APP")));
    site.spec.set("logfile", "\"cache.log\"");
    site.spec.set("locale-collate", "\"no-such-locale\"");
    let failed = site.run(&["apply", "--yes", "--accept=downtime"]);
    for text in ["it echoed", "invalid locale name", "previous files back: cache/h1"] {
        assert_refused(&failed, text);
    }

    // A live change goes ahead while h2 is down.
    site.spec = good;
    site.spec.set("maxmemory", "\"48mb\"");
    let run = site.run(&["apply", "--yes", &lose_host(&site, 2)]);
    assert_done_without_a_host(&run);
    assert!(run.out.contains("set maxmemory to 48mb on h1 ..."), "{}", run.out);
}

#[test]
#[ignore = "needs root, Docker and several minutes: run scripts/test --faults --long"]
fn long_run_of_a_sentinel_set_going_back_and_failing_over_without_a_host_as_root() {
    let server = Servers::get(Engine::Redis, "7.2");
    // Sentinel must not choose another primary while the servers are stopped for the way back.
    let spec = Spec { persists: true, down_after: 120_000, ..Spec::new(server, Topology::Sentinel) };
    let mut site = Site::on_hosts(spec, 3);
    on_host(&site, 3, "mkdir /var/lib/cache && mount -t tmpfs -o size=30m,uid=redis tmpfs /var/lib/cache");
    site.apply("");
    let process = site.info("h2", "run_id");
    site.succeed(&["apply", "cache/h2", "--restart", "--yes"]);
    assert_ne!(site.info("h2", "run_id"), process);

    // h3 has no room for the snapshot that an upgrade takes first.
    site.fill(2, 10_000);
    site.wait_for_replicas();
    on_host(&site, 3, "cd /var/lib/cache; cat /dev/zero >filler || truncate -s -1M filler");
    site.spec.server = newest(Engine::Redis);
    assert_refused(&site.run(&["plan"]), "the snapshot before the upgrade may need");
    on_host(&site, 3, "rm /var/lib/cache/filler");
    site.spec.server = server;
    let counts = upgrade_and_roll_back(&mut site, &[]);
    assert_eq!(counts, KeyCounts { before_upgrade: 200, after_upgrade: 220, after_rollback: 200 });

    // A switchover works while h3 is down.
    site.succeed(&["failover", "cache", "--to=h1", "--yes"]);
    site.succeed(&["failover", "@h1", "--yes", &lose_host(&site, 3)]);
    assert_eq!(site.info("h2", "role"), "master");
}
