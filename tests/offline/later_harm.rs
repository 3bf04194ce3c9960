//! Edits of a spec that do no harm when they are applied, but make a later failure worse. `diff` must warn of each, and
//! say nothing about the opposite direction.
//!
//! Each row of a table is a `sed` script for the spec, ` => `, and a part of the warning. With ` <=> `, the edit is
//! also undone, which must give no warning. A row with only a script is harmless.

use serde_json::Value;

use crate::support::team::Team;

const SENTINEL_SPEC: &str = r#"format = 1
name = "prod"
integrations.monitoring = true
hosts.a = { address = "10.0.1.11", zone = "x", memory = "16gb" }
hosts.b = { address = "10.0.1.12", zone = "y" }
hosts.c = { address = "10.0.1.13", zone = "z" }
lints.high-hz = "error"
lints.no-keepalive = { level = "info", until = 2999-01-01 }

[keyspaces.hits]
deployment = "sessions"
key = "hits:{id}"
strategy = "write-behind"
ttl = "1h"
wait-for-replica = true

[sentinels.main]
version = "8.6"
hosts = ["a", "b", "c"]
auth = { user = "sentinel", password.env = "SENTINEL_PASSWORD" }
config.requirepass.env = "SENTINEL_CLIENT_PASSWORD"

[redis.sessions]
version = "8.6"
topology = "sentinel"
initial-primary = "a"
replicas = ["b", "c"]
survives = "host"
purpose = "store"
write-rate = "1kb"
sentinel = { set = "main", quorum = 2, master-reboot-down-after-period = 9000, notification-script = "/opt/page" }
replication = { user = "replica", password.env = "REPLICA_PASSWORD" }
users.admin = { password.env = "ADMIN_PASSWORD", rules = "~* +@all" }
users.app = { password.env = "APP_PASSWORD", keyspaces = ["hits"] }
backup.to = "s3:s3.example.org/b"
backup.every = "1h"
backup.password.env = "BACKUP_PASSWORD"
backup.user-password.env = "BACKUP_USER_PASSWORD"
backup.access-key-id.env = "KEY_ID"
backup.secret-access-key.env = "KEY_SECRET"
config.maxmemory = "1gb"
config.appendonly = true
config.latency-monitor-threshold = 100
"#;

const SENTINEL_EDITS: &str = r#"
/every/s/1h/7d/ <=> made less often
$a backup.keep = "2d" <=> backups are deleted after
s/"prod"/"production"/ => `restore` no longer finds
s/example.org/example.com/ => all keys are copied
s/BACKUP_PASSWORD/NEW/ => until the repository accepts
/access-key/d <=> role of the machine
/^backup/d => no more backups
s/SENTINEL_CLIENT_PASSWORD/ADMIN_PASSWORD/ => this secret of `sessions`
$a [redis.new]\nversion = "8.6"\nhosts = ["b"]\nport = 7000\nconfig.requirepass.env = "ADMIN_PASSWORD" => this secret of `sessions`
s/quorum = 2/&, down-after-milliseconds = 3000000/ => a failover starts later
s/quorum = 2/&, failover-timeout = 3000000/ => is tried again later
s/9000/0/ <=> a failover starts later
s/, notification-script = ".opt.page"// => no longer run the script
s/quorum = 2/quorum = 3/;s/"host"/"nothing"/ => a higher quorum
$a nodes.b.config.replica-priority = 0 <=> unable to take over
/^replicas/s/, "c"// => this node's address
s/zone = "y"/zone = "x"/ <=> does not survive the failure of the zone `x`
s/"host"/"nothing"/ <=> `check` then accepts
/^survives/d <=> `check` then accepts
s/"store"/"cache"/ => depend on the purpose
/^purpose/d <=> depend on the purpose
/wait-for-replica/d => a failover can lose
$a data-dir = "/dev/shm/sessions" => a reboot empties
$a nodes.b.data-dir = "/tmp/sessions" => a reboot empties
/^auth/a data-dir = "/run/sentinel" <=> a reboot empties
$a config.appendfsync = "no" <=> a crash loses
$a config.stop-writes-on-bgsave-error = false => writes that it cannot save
$a config.replica-ignore-disk-write-errors = true => writes that it cannot save
$a config.auto-aof-rewrite-min-size = "900gb" <=> a restart takes longer
$a config.aof-use-rdb-preamble = false <=> a restart takes longer
$a config.repl-timeout = 600 => notice a broken link later
$a config.repl-backlog-size = "100kb" <=> needs a full sync
$a config.repl-backlog-ttl = 100 <=> needs a full sync
$a config.busy-reply-threshold = 3000000 => a stuck script
/latency-monitor/d <=> records less
$a config.crash-log-enabled = false <=> records less
/monitoring/d <=> alerts
s/, memory = "16gb"// <=> can no longer test
/write-rate/d <=> can no longer test
1a lints.security = "allow" <=> `check` then lets
$a lints.durability = "hint" <=> `check` then lets
$a lints.data-not-saved = "warn" <=> `check` then lets
/^auth/a lints.weak-tls = "info" <=> `check` then lets
/high-hz/d <=> `check` then lets
s/2999/3999/ <=> `check` then lets
s/, until = 2999-01-01// <=> `check` then lets
$a config.hz = 20
$a [redis.new]\nversion = "8.6"\ntopology = "sentinel"\nport = 7000\ninitial-primary = "a"\nreplicas = ["b"]\nsentinel = { set = "main", quorum = 2 }\nreplication.password.env = "NEW"
$a config.lazyfree-lazy-eviction = true
$a config.slowlog-max-len = 64
$a config.loglevel = "warning"
$a config.repl-backlog-ttl = 0
$a config.auto-aof-rewrite-percentage = 50
/^auth/a data-dir = "/runner/sentinel"
$a lints.security = "error"
s/until = /reason = "later", &/
$a lints.high-hz = "error"
s/"16gb"/"32gb"/
s/zone = "y"/zone = "w"/
s/KEY_ID/NEW_KEY_ID/
s/"host"/"zone"/
"#;

const CLUSTER_SPEC: &str = r#"format = 1
name = "prod"
hosts.a = { address = "10.0.1.11", zone = "x" }
hosts.b = { address = "10.0.1.12", zone = "y" }
hosts.c = { address = "10.0.1.13", zone = "z" }

[valkey.pods]
platform = "kubernetes"
version = "9.1"
container.exporter = "example/exporter:1"
config = { maxmemory = "1gb", requirepass.env = "PODS_PASSWORD" }

[valkey.pair]
version = "9.1"
topology = "replicated"
port = 7000
initial-primary = "a"
replicas = ["c"]
replication.password.env = "PAIR_PASSWORD"

[valkey.feed]
version = "9.1"
topology = "cluster"
hosts = ["a", "b", "c"]
shards = 3
replicas = 1
survives = "zone"
replication.password.env = "FEED_PASSWORD"
config.maxmemory = "1gb"
"#;

const CLUSTER_EDITS: &str = r#"
$a config.cluster-node-timeout = 3000000 => a failover starts later
$a nodes.a-6379.config.cluster-replica-no-failover = true <=> unable to take over
$a config.cluster-replica-validity-factor = 0 => far behind
$a config.cluster-allow-replica-migration = false <=> gets no spare one
$a config.cluster-migration-barrier = 9 <=> gets no spare one
$a config.cluster-config-save-behavior = "best-effort" <=> outdated view
$a purpose = "cache" <=> depend on the purpose
s/replicas = 1/replicas = 0/;/survives/d => does not survive the failure of the host
s/"zone"/"host"/ <=> `check` then accepts
s/, zone = "y"// <=> can no longer test
s/zone = "z"/zone = "x"/;/survives/d => all nodes of `pair` run there
/exporter/d => alerts
/valkey.pair/,/PAIR_PASSWORD/d => no remaining server has
/valkey.feed/,$d => no remaining server has
s/^port = 7000/&\nplatform = "files"/ => no start script
$a purpose = "store"\nconfig.appendonly = true
$a config.cluster-slot-stats-enabled = true
$a config.auto-aof-rewrite-min-size = "900gb" <=> a restart takes longer
"#;

/// The warnings of all changes from one spec to another. Findings of `check` do not count.
fn warnings(team: &Team, old: &str, new: &str) -> Vec<String> {
    let report = team.run(&format!("cachewright diff {old} {new} --format json --exit-zero"), 0);
    let report: Value = serde_json::from_str(&report).unwrap();
    let nodes = report["nodes"].as_array().unwrap().iter();
    let node_changes = nodes.flat_map(|node| node["changes"].as_array().unwrap());
    let changes = node_changes.chain(report["deployments"].as_array().unwrap());
    changes.filter_map(|change| change["risk"]["reason"].as_str()).map(str::to_owned).collect()
}

fn assert_table(spec: &str, table: &str) {
    let team = Team::empty();
    team.write("old.toml", spec);
    let mut failures = Vec::new();
    for row in table.trim().lines() {
        let reversible = row.split_once(" <=> ");
        let dangerous = reversible.or(row.split_once(" => "));
        team.write("edit.sed", dangerous.map_or(row, |(script, _)| script));
        team.run("sed -f edit.sed old.toml >new.toml; ! cmp -s old.toml new.toml", 0);

        let found = warnings(&team, "old.toml", "new.toml");
        let is_right = match dangerous {
            Some((_, expected)) => found.iter().any(|warning| warning.contains(expected)),
            None => found.is_empty(),
        };
        if !is_right {
            failures.push(format!("{row}\n  gives {found:?}"));
        }
        if reversible.is_some() {
            let found = warnings(&team, "new.toml", "old.toml");
            if !found.is_empty() {
                failures.push(format!("{row}\n  undone, gives {found:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn only_edits_that_weaken_a_sentinel_deployment_get_a_warning() {
    assert_table(SENTINEL_SPEC, SENTINEL_EDITS);
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn only_edits_that_weaken_other_deployments_get_a_warning() {
    assert_table(CLUSTER_SPEC, CLUSTER_EDITS);
}

#[test]
fn a_new_replica_that_nothing_holds_back_is_a_risk() {
    let team = Team::empty();
    let start = "format = 1\nname = 'prod'\n\
                 hosts = { a.address = '10.0.1.1', b.address = '10.0.1.2', c.address = '10.0.1.3' }\n\
                 [sentinels.main]\nversion = '7.4'\nhosts = ['a', 'b', 'c']\nauth.password.env = 'PW'\n\
                 [redis.kv]\nversion = '7.4'\ntopology = 'sentinel'\nsentinel = { set = 'main', quorum = 2 }\n\
                 replication.password.env = 'PW'\ninitial-primary = 'a'\nreplicas = ['b']\n";
    for (platform, is_risky) in [("files", true), ("compose", false)] {
        let old = format!("platform = '{platform}'\n{start}");
        team.write("old.toml", &old);
        team.write("new.toml", &old.replace("['b']", "['b', 'c']"));
        let found = warnings(&team, "old.toml", "new.toml");
        assert_eq!(found.iter().any(|warning| warning.contains("without any keys")), is_risky, "{found:?}");
    }
}
