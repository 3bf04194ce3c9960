//! For random edits: an empty diff means no drift, `diff` predicts the restarts, and after `apply` there is no drift, even
//! after another restart.

use cachewright_test_servers::random::{self, Random};
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Servers, in_parallel};
use cachewright_test_servers::wait::until;
use serde_json::Value;

use crate::support::cli::run_in;
use crate::support::site::{Site, Spec, Topology};

const ALL_RISKS: &str = "eviction,data-loss,lockout,exposure,downtime,irreversible,removal";

/// Some values are the default, or another spelling of their neighbour.
const SETTINGS: [(&str, &[&str]); 14] = [
    ("maxmemory", &["\"32mb\"", "\"32768kb\"", "\"16mb\""]),
    ("maxmemory-policy", &["\"noeviction\"", "\"allkeys-lru\"", "\"volatile-ttl\""]),
    ("hz", &["10", "50"]),
    ("databases", &["16", "8", "32"]),
    ("timeout", &["0", "600"]),
    ("maxclients", &["10000", "500"]),
    ("notify-keyspace-events", &["\"Ex\"", "\"xE\"", "\"KEA\""]),
    (
        "client-output-buffer-limit",
        &["[\"pubsub 32mb 8mb 60\"]", "[\"pubsub 16mb 4mb 30\", \"normal 1mb 0 0\"]"],
    ),
    ("dbfilename", &["\"dump.rdb\"", "\"other.rdb\""]),
    ("appendfsync", &["\"everysec\"", "\"always\""]),
    ("replica-priority", &["100", "1", "0"]),
    ("rename-command", &["[\"KEYS ''\"]", "[\"KEYS LISTKEYS\"]"]),
    ("tcp-backlog", &["511", "128"]),
    ("lazyfree-lazy-expire", &["true", "false"]),
];
const USERS: [&str; 6] = [
    "",
    "users.jobs = { passwords = [{ env = \"JOBS\" }], rules = \"~job:* +@write -@dangerous\" }",
    "users.jobs = { passwords = [{ env = \"JOBS\" }], rules = \"~job:* -@dangerous +@write\" }",
    "users.jobs = { passwords = [{ env = \"JOBS\" }], rules = [\"+@write\", \"-@dangerous\", \"~job:*\"] }",
    "users.jobs = { passwords = [{ env = \"JOBS\" }, { env = \"JOBS_2\" }], rules = \"~job:* +get\" }",
    "users.jobs = { passwords = [{ env = \"JOBS_2\" }], rules = \"~job:* +get\", enabled = false }",
];

fn edit(spec: &mut Spec, random: &mut Random) {
    let (name, values) = random.pick(&SETTINGS);
    match random.below(12) {
        0 => spec.persists ^= true,
        1 => spec.secrets += 1,
        2 => spec.hosts[1..].reverse(),
        3 | 4 => random.pick(&USERS).to_owned().clone_into(&mut spec.extra),
        5 if *name != "maxmemory" => _ = spec.config.remove(name),
        _ => spec.set(name, random.pick(values)),
    }
}

/// The nodes that a report's steps restart.
fn restarts(report: &Value) -> usize {
    report["steps"].as_array().unwrap().iter().filter(|step| step["operation"] == "restart").count()
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_diff_drift_and_apply_agree_on_random_edits() {
    let seed = random::seed();
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut random =
            Random::new(seed + 100 * u64::from(server.version.0) + 10 * u64::from(server.version.1));
        let mut site = Site::local(Spec { hosts: vec![1, 2], ..Spec::new(server, Topology::Replicated) });
        let () = site.query("h1", "SET key value");
        for _ in 0..if is_exhaustive() { 40 } else { 5 } {
            std::fs::copy(site.path("site.toml"), site.path("old.toml")).unwrap();
            let was_renamed = site.spec.config.get("dbfilename").is_some_and(|name| name.contains("other"));
            (0..=random.below(2)).for_each(|_| edit(&mut site.spec, &mut random));
            // Before 7.0, the name changes live and the old file stays. `apply` rightly refuses to go back to that.
            if was_renamed && server.version.0 < 7 {
                site.spec.set("dbfilename", "\"other.rdb\"");
            }
            let drift = site.run(&["drift"]);
            let diff = run_in(&site.path(""), &["diff", "old.toml", "site.toml", "--format=json"]);
            let context = format!("{:?}\n{}{}", site.spec, diff.combined_output(), drift.combined_output());
            assert!(diff.code == Some(1) || (diff.code, drift.code) == (Some(0), Some(0)), "{context}");

            let printed = site.apply(ALL_RISKS);
            let restarted = printed.lines().filter(|line| line.starts_with("cache: restart")).count();
            let predicted = restarts(&serde_json::from_str(&diff.out).unwrap());
            // `diff` expects the old unit's limit of open files. Local servers have no unit, and a higher limit.
            let only_for_units = diff.out.contains("\"old\": \"LimitNOFILE=1024\"") && restarted == 0;
            assert!(
                predicted == restarted || only_for_units,
                "{predicted} restarts predicted: {context}{printed}"
            );

            site.signal("h2", "TERM");
            until("h2 has stopped", || site.run(&["plan"]).out.contains("start h2"));
            let printed = site.apply("");
            assert!(printed.contains("done: 1 step"), "{context}{printed}");
            assert_eq!(site.key_count(), 1);
        }
    });
}
