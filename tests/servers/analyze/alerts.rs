//! The rendered alerts in a real Prometheus, which scrapes real servers through `redis_exporter`.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use cachewright_test_servers::fleet::{replicated, sentinels};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{Background, http_get, run_successfully, tool_path};
use cachewright_test_servers::wait;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{cachewright_with_args, run, run_repeatedly};

const SPEC: &str = r#"format = 1
name = "shop"
integrations.monitoring = true
hosts = { a.address = "127.0.0.1", b.address = "127.0.0.2", c.address = "127.0.0.3" }

[sentinels.main]
version = "7.4"
hosts = ["a", "b", "c"]

[redis.orders]
version = "7.4"
topology = "sentinel"
purpose = "store"
initial-primary = "a"
replicas = ["b", "c"]
sentinel = { set = "main", quorum = 2 }
config = { maxmemory = "1gb", appendonly = true }
backup = { to = "/mnt/backups", password.env = "BACKUP", user-password.env = "LOGIN", every = "1h" }
"#;

/// A running Prometheus and exporter. Both stop when this is dropped.
struct Monitoring {
    /// The port of Prometheus.
    port: Port,
    _programs: [Background; 2],
    _exporter_port: Port,
    _dir: TempDir,
}

impl Monitoring {
    /// Renders the alerts of [`SPEC`], and scrapes these servers and sentinels instead of the addresses in the spec.
    fn start(servers: &[&RunningServer], sentinels: &[&RunningServer]) -> Self {
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("shop.toml"), SPEC).unwrap();
        run_successfully(cachewright_with_args(&["render", "shop.toml", "-o", "out"]).current_dir(&dir));
        let rendered = |name: &str| fs::read_to_string(dir.path().join("out/monitoring").join(name)).unwrap();

        let mut targets = Vec::new();
        for (file, nodes) in [("redis-targets.json", servers), ("sentinel-targets.json", sentinels)] {
            let rendered_targets: Vec<Value> = serde_json::from_str(&rendered(file)).unwrap();
            for (mut target, node) in rendered_targets.into_iter().zip(nodes) {
                target["targets"] = json!([format!("redis://{}", node.socket_addr())]);
                targets.push(target);
            }
        }
        // Without `for`, an alert fires at once.
        let rules = rendered("rules.yml");
        let rules: Vec<&str> = rules.lines().filter(|line| !line.trim_start().starts_with("for: ")).collect();
        fs::write(dir.path().join("rules.yml"), rules.join("\n")).unwrap();

        let exporter_port = Port::reserve();
        let exporter_address = format!("127.0.0.1:{}", exporter_port.number());
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": ["rules.yml"],
            "scrape_configs": [{
                "job_name": "redis",
                "metrics_path": "/scrape",
                "params": { "check-single-keys": ["cachewright:last-backup"] },
                "static_configs": targets,
                "relabel_configs": [
                    { "source_labels": ["__address__"], "target_label": "__param_target" },
                    { "source_labels": ["__address__"], "target_label": "instance" },
                    { "target_label": "__address__", "replacement": exporter_address },
                ],
            }],
        });
        fs::write(dir.path().join("prometheus.yml"), config.to_string()).unwrap();

        let port = Port::reserve();
        let mut exporter = Command::new(tool_path("exporter/bin/prometheus-redis-exporter"));
        exporter.args(["-web.listen-address", &exporter_address]);
        let mut prometheus = Command::new(tool_path("promtool/bin/prometheus"));
        prometheus.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]).current_dir(&dir);
        prometheus.arg(format!("--web.listen-address=127.0.0.1:{}", port.number()));
        let programs = [&mut exporter, &mut prometheus].map(Background::start);
        Monitoring { port, _programs: programs, _exporter_port: exporter_port, _dir: dir }
    }

    fn get(&self, path: &str) -> Option<Value> {
        serde_json::from_str(&http_get(self.port.number(), path)?).ok()
    }

    /// The summaries of the alerts that fire.
    fn firing(&self) -> Option<BTreeSet<String>> {
        let reply = self.get("/api/v1/alerts")?;
        let firing = reply["data"]["alerts"].as_array()?.iter().filter(|alert| alert["state"] == "firing");
        firing.map(|alert| Some(alert["annotations"]["summary"].as_str()?.to_owned())).collect()
    }

    /// Waits until exactly these alerts fire.
    #[track_caller]
    fn expect(&self, summaries: &[&str]) {
        let expected: BTreeSet<String> = summaries.iter().map(|summary| (*summary).to_owned()).collect();
        wait::try_until(wait::TIMEOUT, || self.firing().filter(|firing| *firing == expected));
        assert_eq!(self.firing(), Some(expected));
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_alerts_fire_when_a_set_loses_its_failover_or_its_data() {
    let server = Servers::get(Engine::Redis, "7.4");
    let set = replicated(server, 2, &["appendonly yes"]);
    // Three sentinels with a quorum of 2, as in the spec.
    let voters = sentinels(server, &set, "orders", 3, 2);
    let servers = [&set.primary, &set.replicas[0], &set.replicas[1]];
    let monitoring = Monitoring::start(&servers, &Vec::from_iter(&voters));
    wait::until("all nodes were scraped", || {
        let reply = monitoring.get("/api/v1/query?query=sum(redis_up)");
        reply.is_some_and(|reply| reply["data"]["result"][0]["value"][1] == "6")
    });
    let record = |time: u64| run(&set.primary, &format!("SET cachewright:last-backup {time}"));
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    record(now - 3 * 3600);
    monitoring.expect(&["orders: no recent backup is recorded"]);
    record(now);
    monitoring.expect(&[]);
    record(0);
    monitoring.expect(&["orders: the last backup has failed, or an unfinished restore suspends the backups"]);
    // Prometheus remembers the backup, also if the servers lose the key.
    run(&set.primary, "FLUSHALL");
    monitoring.expect(&[]);

    // No replica may be promoted, and the primary stops persisting its data.
    set.replicas.iter().for_each(|replica| run(replica, "CONFIG SET replica-priority 0"));
    run(&set.primary, "CONFIG SET appendonly no");
    monitoring.expect(&[
        "orders: the sentinels have no replica that they could promote",
        "orders a: the append-only file is turned off, although the spec turns it on",
    ]);
    set.replicas.iter().for_each(|replica| run(replica, "CONFIG SET replica-priority 100"));
    run(&set.primary, "CONFIG SET appendonly yes");

    // The quorum is higher than the number of sentinels.
    for sentinel in &voters {
        run(sentinel, "SENTINEL SET orders quorum 4");
    }
    monitoring.expect(&["orders: no sentinel reaches enough other sentinels for a failover"]);
    for sentinel in &voters {
        run(sentinel, "SENTINEL SET orders quorum 2");
    }

    // The sentinels stop monitoring the primary.
    voters[1..].iter().for_each(|sentinel| run(sentinel, "SENTINEL REMOVE orders"));
    monitoring.expect(&["orders: a failover needs 2 sentinels, but only 1 monitor the primary"]);
    run(&voters[0], "SENTINEL REMOVE orders");
    // This alert keeps firing from here on.
    let no_sentinel = "orders: a failover needs 2 sentinels, but only 0 monitor the primary";

    // A replica becomes a second primary, and runs out of memory.
    run(&set.replicas[1], "REPLICAOF NO ONE");
    run(&set.replicas[1], "CONFIG SET maxmemory 3mb maxmemory-policy allkeys-lru");
    run_repeatedly(&set.replicas[1], 50, "SETRANGE order:# 100000 x");
    monitoring.expect(&[
        no_sentinel,
        "orders c: memory is over 80% full and the policy never evicts keys, so writes will fail at maxmemory",
        "orders: 1 of 2 replicas are connected",
        "orders: 2 servers act as the primary",
        "orders c: the server is losing data: it evicts keys that exist nowhere else",
    ]);
}
