//! Metrics, the samples behind them, and the permissions that they need.
//!
//! `analyze(…)` returns the exit code (`.0`) and the JSON report of the deployment (`.1`). `run_repeatedly` replaces
//! `#` in its command with a counter.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use cachewright_live::{ConnectOptions, KeySample, NodeState, Reading, Timeouts};
use cachewright_test_servers::fleet::{cluster_nodes, join_into_cluster, replicated};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait;

use super::{analyze, cachewright_with_args, run, run_repeatedly, spec_for, under_load, url_arg};
use crate::support::cli::{Run, capture};

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Reads a server with the library, as `analyze` does. Also returns the options that it connected with.
pub(crate) fn take_reading(node: &RunningServer) -> (ConnectOptions, Reading) {
    let server = ConnectOptions::new(&node.socket_addr().to_string().parse().unwrap());
    let reading = block_on(cachewright_live::read(&server, None, Timeouts::default())).unwrap();
    (server, reading)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn samples_change_neither_the_hit_rate_nor_idle_times() {
    for server in Servers::all().iter().filter(|server| server.engine.is_redis_like()) {
        let node = server.launch().start();
        run_repeatedly(&node, 30, "SET # x");
        // A key that has been idle for 1000 seconds.
        let dump: Vec<u8> = redis::from_redis_value(node.command(&["DUMP", "0"])).unwrap();
        redis::cmd("RESTORE")
            .arg(("old", 0, dump, "IDLETIME", 1000))
            .exec(&mut node.connect().unwrap())
            .unwrap();
        run(&node, "CONFIG RESETSTAT");
        // 30 hits and 10 misses.
        run_repeatedly(&node, 40, "GET #");

        // The second run would see any hits that the first one caused.
        for _ in 0..2 {
            let metrics = &analyze(&[&url_arg(&node)]).1["metrics"];
            assert!(metrics["hitRate"] == 75 && metrics["hitRateSinceStart"] == true, "{server}: {metrics}");
        }
        let idle: u32 = redis::from_redis_value(node.command(&["OBJECT", "IDLETIME", "old"])).unwrap();
        assert!(idle >= 1000, "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn rates_come_from_two_readings_and_samples_from_a_replica() {
    let server = Servers::get(Engine::Valkey, "9");
    let replica_set = replicated(server, 1, &[]);
    // All earlier reads are misses, and all reads during `analyze` are hits.
    run_repeatedly(&replica_set.primary, 5000, "GET #");
    run_repeatedly(&replica_set.primary, 500, "SET # x");
    under_load(
        || run_repeatedly(&replica_set.primary, 500, "GET #"),
        || {
            wait::until("only recent reads count", || {
                let (_, result) =
                    analyze(&[&url_arg(&replica_set.primary), &url_arg(&replica_set.replicas[0])]);
                result["metrics"]["hitRate"] == 100
                    && result["nodes"][1]["metrics"]["replicationLagSeconds"].is_number()
            });
        },
    );
    let scanned = [&replica_set.primary, &replica_set.replicas[0]]
        .map(|node| node.command_text(&["INFO", "commandstats"]).contains("cmdstat_scan"));
    assert_eq!(scanned, [false, true]);
}

fn key_hashes(sample: &KeySample) -> BTreeSet<u64> {
    sample.keys.iter().map(|key| key.name_hash).collect()
}

/// A second sample scans the same range as the first, so it must find the same keys again, and the new ones among
/// them.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_key_sample_is_stable_while_the_keyspace_grows() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let cluster = cluster_nodes(server, 1, &[]);
        join_into_cluster(&cluster);
        for node in [&server.launch().start(), &cluster[0]] {
            run_repeatedly(node, 30_000, "SET # x");
            let (server, Reading { state: NodeState::Server(state), .. }) = take_reading(node) else {
                panic!()
            };
            let timeouts = Timeouts { reply: 4 * wait::TIMEOUT, ..Timeouts::default() };
            let first = block_on(cachewright_live::sample(&server, &state, None, timeouts)).unwrap();
            run_repeatedly(node, 6000, "SET new# x");
            let second = block_on(cachewright_live::sample(&server, &state, Some(&first), timeouts)).unwrap();
            let dropped_keys = key_hashes(&first).difference(&key_hashes(&second)).count();
            assert!(dropped_keys < 20);
            // The first sample has about 10,000 keys, and the keyspace has grown by a fifth.
            assert!((11_500..12_700).contains(&second.keys.len()), "{}", second.keys.len());
        }
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_observer_needs_each_permission_and_sees_no_values() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut node = server.launch().start();
        run(&node, "SET key value");
        let (_dir, spec) =
            spec_for(&node, "observer = { user = \"o\", password = { env = \"PW\" }, analyze = true }\n");
        let run_cli = |args: &[&str]| run_successfully(cachewright_with_args(args).env("PW", "hunter2"));
        let users = run_cli(&["render", &spec, "pages/a/users.acl", "--with-secrets"]);
        let rules = users.lines().find_map(|line| line.strip_prefix("user o ")).unwrap();

        let analyze_without_permission = |permission: &str| {
            // `OBJECT FREQ` only works with an LFU policy, and `OBJECT IDLETIME` only without one.
            let policy = if permission == "+object|freq" { "allkeys-lfu" } else { "allkeys-lru" };
            run(&node, &format!("CONFIG SET maxmemory-policy {policy}"));
            let other_rules: Vec<&str> = rules.split(' ').filter(|rule| *rule != permission).collect();
            run(&node, &format!("ACL SETUSER o reset {}", other_rules.join(" ")));
            run_cli(&["analyze", &spec, "--for=100ms"])
        };
        for permission in [
            "~*",
            "+scan",
            "+ttl",
            "+type",
            "+memory|usage",
            "+object|idletime",
            "+object|encoding",
            "+object|freq",
        ] {
            let text = analyze_without_permission(permission);
            assert!(
                text.contains(&format!("the user lacks `{permission}`")),
                "{rules}: {permission}: {text}"
            );
        }
        // With all its permissions, the observer can measure everything.
        assert!(!analyze_without_permission("").contains("not measured"));

        // The observer can neither read values nor write.
        node.set_login(Some("o"), "hunter2");
        for command in [["GET", "key"], ["DUMP", "key"], ["SLOWLOG", "GET"], ["DEL", "key"]] {
            assert_eq!(node.try_command(&command).unwrap_err().code(), Some("NOPERM"));
        }
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_format_shows_problems_and_unchecked_nodes() {
    let server = Servers::get(Engine::Redis, "7.0");
    let node = server.launch().lines(["maxmemory 64mb", "min-replicas-to-write 1"]).start();
    // The server refuses writes, because it has no replica. Nothing listens for `gone`, which causes exit code 3.
    let (dir, spec) = spec_for(
        &node,
        "lints.vulnerable-version = 'allow'\n[memcached.gone]\nversion = \"1.6\"\nhosts = [\"a\"]\nport = 1\n",
    );

    let texts = ["human", "github", "junit", "json", "prometheus"].map(|format| {
        let mut command = cachewright_with_args(&["analyze", "shop.toml", "--for=100ms", "--format", format]);
        let output = command.current_dir(dir.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(3));
        String::from_utf8(output.stdout).unwrap()
    });
    // Hide what differs between runs, and the Prometheus series of rules that did not fire.
    let filters = vec![
        (r"[\d.]+[KM]B(/64MB)? *", "SIZE "),
        ("(MEMORY|unknown  -) +", "$1 "),
        (r"redis 7\.0\.\d+", "redis 7.0.NN"),
        (r#"(usedBytes":|peakBytes":|Percent":|seconds\{.*\}) \d+"#, "$1 N"),
        (r"cachewright_analyze_finding.* 0\n", ""),
    ];
    insta::with_settings!({ filters => filters }, { insta::assert_snapshot!("formats", texts.join("\n")) });

    let Run { code, out: graph, .. } = capture(&mut cachewright_with_args(&["graph", &spec, "--live"]));
    assert_eq!(code, Some(3));
    assert!(
        graph.contains("primary<br>writes-refused\"]:::critical") && graph.contains("unreachable"),
        "{graph}"
    );

    // `--watch` prints a second table, and exits when its output is closed.
    let mut watch = cachewright_with_args(&["analyze", &spec, "--watch", "--for=100ms"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    assert!(lines.map(Result::unwrap).filter(|line| line.starts_with("NODE")).nth(1).is_some());
    watch.wait().unwrap();
}
