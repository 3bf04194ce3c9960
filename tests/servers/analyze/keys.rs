//! How `analyze` finds out which keys fill the memory, from a sample or with `--full`, and the keyspaces that `import`
//! proposes for them.
//!
//! `analyze(…)` returns the exit code (`.0`) and the JSON report of the deployment (`.1`). `run_repeatedly` replaces
//! `#` in its command with a counter.

use cachewright_test_servers::fleet::{cluster_nodes, replicated, wait_for_replica};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};
use cachewright_test_servers::wait;
use serde_json::Value;

use super::{analyze, assert_fires, assert_fires_with, findings, run, run_repeatedly, spec_for, url_arg};
use crate::support::cli::run_in;

const KEYSPACES: &str = "[keyspaces.session]\ndeployment = \"pages\"\nkey = \"session:{id:int}\"\nstrategy = \"none\"\n\
    ttl = \"1h\"\nentries = 60_000\nvalue-size = 100\n";

/// The report's row for a key pattern, such as `session:*`.
fn pattern<'r>(result: &'r Value, name: &str) -> &'r Value {
    let mut rows = result["keys"]["patterns"].as_array().unwrap().iter();
    rows.find(|row| row["pattern"] == name).unwrap_or_else(|| panic!("no {name}: {result:#}"))
}

/// The text of a rule's finding. Empty if the rule did not fire.
fn issue<'r>(result: &'r Value, rule: &str) -> &'r str {
    findings(result)
        .find(|finding| finding["rule"] == rule)
        .map_or("", |finding| finding["issue"].as_str().unwrap())
}

/// Runs `redis.call(CALL)` in a Lua loop, with `i` from 1 to `times`.
fn run_script(node: &RunningServer, times: u32, call: &str) {
    node.command(&["EVAL", &format!("for i = 1, {times} do redis.call({call}) end"), "0"]);
    // Redis 6.0 counts the time since the script's start for each of its commands.
    run(node, "CONFIG RESETSTAT");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_big_list_undeclared_keys_and_missing_ttls_are_reported() {
    in_parallel(
        Servers::get_each(&[(Engine::Redis, "6.0"), (Engine::Redis, "8.8"), (Engine::Valkey, "9.1")]),
        |server| {
            let node = server.launch().line("maxmemory 200mb").start();
            let (_dir, spec) = spec_for(&node, KEYSPACES);

            // The keys match the spec.
            run_script(&node, 60_000, "'SET', 'session:' .. i, string.rep('x', 100), 'EX', 3600");
            let healthy = analyze(&[&spec]).1;
            assert!(findings(&healthy).all(|finding| finding["rule"] == "vulnerable-version"), "{healthy:#}");
            let row = pattern(&healthy, "session:*");
            let measured_to_declared =
                row["bytes"].as_f64().unwrap() / row["declaredBytes"][0].as_f64().unwrap();
            assert!((0.75..1.3).contains(&measured_to_declared), "{row}");

            // Some sessions lose their TTL, and there are undeclared keys and one big list.
            run_script(&node, 3000, "'PERSIST', 'session:' .. i");
            run_script(&node, 5000, "'SET', 'debug:' .. i, string.rep('x', 1000)");
            run_script(&node, 40_000, "'RPUSH', 'jobs', string.rep('x', 1000)");
            let sampled = analyze(&[&spec]).1;
            assert!(issue(&sampled, "undeclared-keys").contains("`debug:*`"), "{sampled:#}");
            assert!(
                issue(&sampled, "keyspace-mismatch").contains("keys of `session` have no TTL"),
                "{sampled:#}"
            );
            // Only one sample in six has the list. The others must report its memory as unexplained.
            let gap = issue(&sampled, "unexplained-memory");
            assert_eq!(gap.is_empty(), issue(&sampled, "big-keys").contains("`jobs`"), "{sampled:#}");
            if !gap.is_empty() && node.info_field("db0_distrib_strings_sizes").is_some() {
                assert!(gap.ends_with("1 list with 32K elements or more"), "{gap}");
            }

            // A full scan has exact counts, and always finds the list.
            let full = analyze(&[&spec, "--full", "--rate=0"]).1;
            assert_eq!(issue(&full, "keyspace-mismatch"), "3000 keys of `session` have no TTL");
            assert!(
                issue(&full, "big-keys").contains("`jobs`") && issue(&full, "unexplained-memory").is_empty(),
                "{full:#}"
            );
            assert_eq!(pattern(&full, "debug:*")["keys"], 5000);
            assert!(full["keys"]["unexplainedBytes"].as_f64().unwrap().abs() < 8e6, "{full:#}");
        },
    );
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_full_scan_reads_all_databases_of_a_replica_at_its_rate() {
    let set = replicated(Servers::get(Engine::Redis, "7.0"), 1, &[]);
    let primary = &set.primary;
    let replica = &set.replicas[0];
    run_repeatedly(primary, 1000, "SET page:# x");
    primary.command(&["EVAL", "redis.call('SELECT', 3); redis.call('HSET', 'queue', 'a', 1)", "0"]);
    wait::until("the replica has the keys", || replica.info_field("db3").is_some());

    // At 1000 keys a second, the scan takes about a second.
    let start = std::time::Instant::now();
    let result = analyze(&[&url_arg(primary), &url_arg(replica), "--full", "--rate=1000"]).1;
    assert!(start.elapsed().as_millis() >= 900);
    assert_eq!(pattern(&result, "queue")["database"], 3);
    assert_eq!(result["keys"]["read"], 1001);
    assert!(!primary.command_text(&["INFO", "commandstats"]).contains("cmdstat_scan"));
    // The commands of the scan do not count as cache hits.
    assert!(analyze(&[&url_arg(replica)]).1["metrics"]["hitRate"].is_null());

    // If the replica refuses a command of the scan, the primary is scanned. If both do, the exit code is 3.
    let both = [&url_arg(primary), &url_arg(replica), "--full"];
    run(replica, "ACL SETUSER default -memory");
    assert_eq!(analyze(&both).1["keys"]["complete"], true);
    run(primary, "ACL SETUSER default -select");
    assert_eq!(analyze(&both).0, 3);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_replica_of_a_cluster_answers_for_its_primary() {
    let nodes = cluster_nodes(Servers::get(Engine::Valkey, "9"), 2, &["repl-diskless-sync-delay 0"]);
    let primary = &nodes[0];
    let replica = &nodes[1];
    run(primary, "CLUSTER ADDSLOTSRANGE 0 16383");
    // The line starts with `ID IP:PORT@BUS_PORT`.
    let bus_port =
        primary.command_text(&["CLUSTER", "NODES"]).split(['@', ' ', ',']).nth(2).unwrap().to_owned();
    run(replica, &format!("CLUSTER MEET 127.0.0.1 {} {bus_port}", primary.port()));
    let id = primary.command_text(&["CLUSTER", "MYID"]);
    wait::until("it replicates", || replica.try_command(&["CLUSTER", "REPLICATE", &id]).is_ok());
    wait_for_replica(replica);
    wait::until("it takes writes", || primary.try_command(&["SET", "page:0", "x"]).is_ok());
    run_repeatedly(primary, 200, "SET page:# x");
    wait::until("the replica has the keys", || replica.command(&["DBSIZE"]) == redis::Value::Int(200));

    let result = analyze(&[&url_arg(primary), &url_arg(replica), "--full"]).1;
    assert_eq!(pattern(&result, "page:*")["keys"], 200);
    assert!(!primary.command_text(&["INFO", "commandstats"]).contains("cmdstat_scan"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn imported_keyspaces_describe_the_keys() {
    let node = Servers::get(Engine::Redis, "7.0").launch().start();
    run_repeatedly(&node, 300, "SET session:# x EX 1800");
    run_repeatedly(&node, 200, "HSET user:{#}:cart item 1");
    run_repeatedly(&node, 100, "SET # x");
    run_repeatedly(&node, 50, "SADD bull:{mail}:job-#a x");
    run(&node, "SET reset:alice@example.com x");

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("shop.toml").display().to_string();
    assert_eq!(run_in(dir.path(), &["import", &url_arg(&node), "--keyspaces", "-o", &path]).code, Some(0));
    let spec = std::fs::read_to_string(&path).unwrap();
    insta::assert_snapshot!("keyspaces", spec[spec.find("\n# About").unwrap()..]);

    // `analyze` matches the keys to the imported keyspaces.
    let result = analyze(&[&path]).1;
    assert_eq!(pattern(&result, "user:{*}:cart")["keyspace"], "user-cart");
    let report = run_in(dir.path(), &["analyze", &path, "--for=100ms"]).out;
    let table: Vec<_> = report.lines().skip_while(|line| !line.starts_with("PATTERN")).take(4).collect();
    insta::assert_snapshot!("patterns", table.join("\n"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn without_a_spec_the_rules_of_check_apply() {
    let node = Servers::get(Engine::Redis, "7.0").launch().line("lua-time-limit 0").start();
    assert_fires(&node, "unkillable-scripts", "\"category\":\"configuration\"");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_suggestion_that_check_would_report_is_withheld() {
    let node = Servers::get(Engine::Redis, "7.0").launch().start();
    run_repeatedly(&node, 2000, "SETRANGE # 2000 x");
    let used: u64 = node.info_field("used_memory").unwrap().parse().unwrap();
    // The server is then almost 90% full.
    run(&node, &format!("CONFIG SET maxmemory {}", used + used / 8));
    // Eviction would free memory, but would also lose the pending writes of a write-behind keyspace.
    let queue = "purpose = \"cache\"\nconfig = { maxmemory = \"1gb\", maxmemory-policy = \"noeviction\", appendonly = true }\n\
        [keyspaces.cart]\ndeployment = \"pages\"\nkey = \"cart:{id}\"\nstrategy = \"write-behind\"\nttl = \"1h\"\n";
    let (_dir, spec) = spec_for(&node, queue);
    assert_fires_with(&[&spec], "cannot-evict", "changing `maxmemory-policy` would help, but would cause ");
    assert!(!analyze(&[&spec]).1.to_string().contains("maxmemory-policy = "));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_failed_sample_does_not_discard_the_others() {
    let lines = ["maxmemory 4mb", "maxmemory-policy allkeys-lru"];
    let node = Servers::get(Engine::Redis, "7.0").launch().lines(lines).start();
    run_repeatedly(&node, 1000, "SETRANGE page:# 5000 x");

    // `SCAN` is revoked between the first sample and the second.
    let result = std::thread::scope(|scope| {
        let command =
            scope.spawn(|| run_in(node.dir(), &["analyze", &url_arg(&node), "--for=8s", "--format=json"]));
        // Once `analyze` has scanned and disconnected, the only client is the one that asks here.
        wait::until("the first sample is done", || {
            node.command_text(&["INFO", "commandstats"]).contains("cmdstat_scan")
                && node.info_field("connected_clients").unwrap() == "1"
        });
        run(&node, "ACL SETUSER default -scan");
        serde_json::from_str::<Value>(&command.join().unwrap().out).unwrap()["deployments"][0].take()
    });
    assert!(node.info_field("errorstat_NOPERM").is_some(), "the second sample failed");
    assert!(pattern(&result, "page:*")["keys"].as_f64() > Some(100.0));
}
