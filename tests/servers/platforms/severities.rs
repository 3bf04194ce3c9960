//! The severities of `drift`, judged by what a client can do: log in, write, and go on after the primary is killed.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::{random, wait};
use serde_json::Value;

use super::files::{Project, host_list};
use super::without_ssh::sentinel_set;
use crate::support::cli::capture;

/// Edits of a running Sentinel set, each with the indexes of the ports that get it. The first port is the primary's.
const EDITS: &[(&[usize], &str)] = &[
    (&[0], "ACL SETUSER default on nopass '~*' +@all"),
    (&[2], "ACL SETUSER admin nopass"),
    (&[1], "ACL SETUSER guest on nopass '~*' +@read"),
    (&[1], "ACL SETUSER guest on '>a-password' '~*' +@read"),
    (&[2], "ACL SETUSER guest on '>' '~*' +@read"),
    (&[2], "ACL SETUSER guest off nopass '~*' +@all"),
    (&[0], "ACL SETUSER app '+config|get'"),
    (&[0], "ACL SETUSER app -@write"),
    (&[0], "ACL SETUSER app resetpass '>another'"),
    (&[0], "CONFIG SET min-replicas-to-write 3"),
    (&[1], "CONFIG SET min-replicas-to-write 0"),
    (&[0], "CONFIG SET maxmemory 1"),
    (&[0], "CONFIG SET maxmemory 128mb"),
    (&[1, 2], "CONFIG SET replica-priority 0"),
    (&[1], "CONFIG SET replica-priority 50"),
    (&[3, 4, 5], "SENTINEL SET cache quorum 4"),
    (&[4], "SENTINEL SET cache parallel-syncs 2"),
    (&[0, 1, 2], "CONFIG SET slowlog-max-len 7"),
    (&[2], "CONFIG SET timeout 600"),
];
/// Several times what the sentinels of `sentinel_set` need for a failover.
const FAILOVER_TIME: Duration = Duration::from_secs(40);

fn severities(report: &str) -> BTreeSet<String> {
    let report: Value = serde_json::from_str(report).unwrap();
    let counts = report["summary"]["severities"].as_object().unwrap();
    counts.iter().filter(|(_, count)| count.as_u64() > Some(0)).map(|(name, _)| name.clone()).collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn experiments_agree_with_the_severities_of_random_edits() {
    let mut rng = random::Random::new(random::seed());
    let rounds: [[_; 4]; 4] = std::array::from_fn(|_| std::array::from_fn(|_| *rng.pick(EDITS)));
    let judge = |edits: [(&[usize], &str); 4]| {
        let reserved = Port::reserve_range(6, false);
        let ports: Vec<u16> = reserved.iter().map(Port::number).collect();
        let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &sentinel_set(&reserved, "7.4"));
        project.start();
        let cli = |index: usize| {
            let user = if index < 3 { "admin" } else { "sentinel" };
            format!("REDISCLI_AUTH=$OTHER cli -e --user {user} -p {}", ports[index])
        };
        for (indexes, command) in edits {
            for index in indexes {
                project.run(&format!("{} {command}", cli(*index)), 0);
            }
        }
        let claimed = severities(&project.run("cachewright drift --format json 2>/dev/null", 1));

        let succeeds =
            |project: &Project<'_>, script: &str| capture(&mut project.shell(script)).code == Some(0);
        let mut logins =
            ports[..3].iter().flat_map(|port| ["default", "admin", "guest"].map(|user| (port, user)));
        let is_open = logins.any(|(port, user)| {
            succeeds(
                &project,
                &format!("printf 'AUTH {user} \"\"\nDBSIZE\n' | cli -p {port} | xargs | grep -x 'OK [0-9]*'"),
            )
        });
        let takes_writes = succeeds(
            &project,
            &format!("REDISCLI_AUTH=$PW cli -e --user app -p {} SET key value 2>&1 | grep -x OK", ports[0]),
        );
        project.running.remove(0);
        let is_promoted = format!("{{ {} ROLE; {} ROLE; }} | grep -x master", cli(1), cli(2));
        let fails_over =
            wait::try_until(FAILOVER_TIME, || succeeds(&project, &is_promoted).then_some(())).is_some();

        for (severity, is_real) in
            [("open", is_open), ("writes-fail", !takes_writes), ("no-failover", !fails_over)]
        {
            assert_eq!(
                claimed.contains(severity),
                is_real,
                "{severity} after {edits:?}, but `drift` has {claimed:?}"
            );
        }
    };
    std::thread::scope(|scope| {
        for edits in rounds {
            scope.spawn(move || judge(edits));
        }
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sixteen_differences_on_a_hundred_nodes_fit_on_a_screen() {
    let ports = Port::reserve_range(100, false);
    let login = "config = { requirepass.env = 'PW', maxmemory = '64mb', appendonly = true }";
    let mut keys = format!("hosts = {}\n{login}\n", host_list(&ports[..10]));
    for (index, ports) in ports.chunks(10).enumerate().skip(1) {
        write!(keys, "[redis.cache{index}]\nversion = '7.4'\nhosts = {}\n{login}\n", host_list(ports))
            .unwrap();
    }
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.run("cachewright render -o out --with-secrets", 0);
    for (index, port) in ports.iter().enumerate() {
        let deployment = if index < 10 { "cache".to_owned() } else { format!("cache{}", index / 10) };
        project
            .spawn(&format!("cd out/{deployment}/127.0.0.1-{} && redis-server ./redis.conf", port.number()));
    }
    project.wait_for("cachewright drift");
    let edits = [
        "timeout 5",
        "hz 20",
        "tcp-keepalive 10",
        "lazyfree-lazy-expire yes",
        "loglevel warning",
        "maxmemory-samples 9",
        "latency-monitor-threshold 50",
        "hash-max-listpack-entries 64",
        "activerehashing no",
        "lfu-log-factor 5",
        "set-max-intset-entries 64",
        "appendfsync no",
        "appendonly no",
        "min-replicas-to-write 1",
        "requirepass ''",
    ];
    let set = |port: &Port, edit: &str| {
        project.run(&format!("REDISCLI_AUTH=$PW cli -e -p {} CONFIG SET {edit}", port.number()), 0)
    };
    for port in ports.iter().step_by(2) {
        set(port, "slowlog-max-len 7");
    }
    for (port, edit) in ports.iter().step_by(6).zip(edits) {
        set(port, edit);
    }

    let report = project.run("cachewright drift 2>/dev/null", 1);
    assert!(report.lines().count() <= 50, "{report}");
    assert_eq!(report.matches("slowlog-max-len").count(), 1, "{report}");
    let position = |text: &str| report.find(text).unwrap_or_else(|| panic!("{text} is missing: {report}"));
    assert!(
        ["requirepass", "min-replicas-to-write", "appendonly", "slowlog-max-len"].map(position).is_sorted(),
        "{report}"
    );

    // A job can ignore what is less severe.
    project.run("cachewright drift cachewright.toml cache --fail-on data-at-risk", 0);
    project.run("cachewright drift --fail-on open", 1);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn one_run_covers_all_environments_and_audits_them() {
    let ports = Port::reserve_range(2, false);
    let [first, second] = [0, 1].map(|index| ports[index].number());
    let mut project = Project::new(
        Servers::get(Engine::Redis, "7.4"),
        &format!("port = {first}\nconfig.requirepass.env = 'PW'"),
    );
    project.start();
    project.run(&format!("sed 's/{first}/{second}/' cachewright.toml >=staging.toml"), 0);
    project.run("cachewright render ./=staging.toml -o staging --with-secrets", 0);
    project.spawn("cd staging/cache/localhost && redis-server ./redis.conf");
    project.wait_for("cachewright drift .");

    let offline = project.run("cachewright check cachewright.toml =staging.toml --audit=csv", 0);
    assert!(offline.contains("\n'=staging.toml,cache/localhost,"), "{offline}");
    project.run(&format!("REDISCLI_AUTH=$PW cli -p {second} CONFIG SET requirepass ''"), 0);
    let audit: Value = serde_json::from_str(
        &project.run("cachewright drift cachewright.toml =staging.toml --audit=json", 0),
    )
    .unwrap();
    let entries: Vec<_> =
        audit["servers"].as_array().unwrap().iter().map(|row| row["who_gets_in"].as_str().unwrap()).collect();
    assert_ne!(entries[0], entries[1], "{audit:#}");
    let report = project.run("cachewright drift . 2>/dev/null", 1);
    assert!(report.contains("=staging.toml") && report.contains("requirepass"), "{report}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replica_without_the_keys_and_a_second_primary_are_drift() {
    let ports = Port::reserve_range(2, false);
    let [first, second] = [0, 1].map(|index| ports[index].number());
    let keys = format!(
        "topology = 'replicated'\ninitial-primary = '127.0.0.1:{first}'\nreplicas = ['127.0.0.1:{second}']\n\
         config.repl-diskless-sync-delay = 0"
    );
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();

    // Each has a write that the other lacks, so either `REPLICAOF` would lose one.
    project.run(
        &format!("cli -p {second} REPLICAOF NO ONE; cli -p {second} SET b 1; cli -p {first} SET a 1"),
        0,
    );
    let report = project.run("cachewright drift", 1);
    assert!(report.contains("several primaries") && !report.contains("REPLICAOF"), "{report}");

    // The first full sync does not end while the test runs.
    project.run(&format!("cli -p {first} CONFIG SET rdb-key-save-delay 600000000; cli -p {second} REPLICAOF 127.0.0.1 {first}"), 0);
    project.wait_for(&format!("cli -p {first} INFO replication | grep wait_bgsave"));
    let report = project.run(
        &format!("cachewright drift cachewright.toml cache/127.0.0.1-{second} --format json 2>/dev/null"),
        1,
    );
    assert!(!severities(&report).contains("other"), "{report}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_empty_password_and_a_wrong_login_of_a_replica_have_their_severities() {
    let ports = Port::reserve_range(6, false);
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &sentinel_set(&ports, "7.4"));
    project.start();
    let after = |command: &str| {
        project
            .run(&format!("REDISCLI_AUTH=$OTHER cli -e --user admin -p {} {command}", ports[1].number()), 0);
        project.run("cachewright drift --format json 2>/dev/null", 1)
    };
    // A permission says nothing about the password of the sentinels.
    let report: Value = serde_json::from_str(&after("ACL SETUSER sentinel +get")).unwrap();
    assert_eq!(report["summary"]["drift"], 1, "{report:#}");
    project.run("cachewright drift --fail-on data-at-risk", 0);
    after("CONFIG SET masterauth wrong");
    project.run("cachewright drift --fail-on data-at-risk", 1);
    assert!(severities(&after("ACL SETUSER guest on '>' '~*' +@all")).contains("open"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_disabled_command_that_still_works_is_drift() {
    let port = Port::reserve();
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &format!("port = {}", port.number()));
    project.start();
    project.run("echo 'config.rename-command = [\"FLUSHALL \\\"\\\"\"]' >>cachewright.toml", 0);
    assert!(project.run("cachewright drift", 1).contains("still has FLUSHALL"));
    project.crash();
    project.start();
}

/// Two plain servers stand in for the pods.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_service_that_leads_to_a_replica_takes_no_writes() {
    let ports = Port::reserve_range(2, false);
    let [first, second] = [0, 1].map(|index| ports[index].number());
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), "");
    project.team.write(
        "cachewright.toml",
        "name = 'shop'\nplatform = 'kubernetes'\n[redis.carts]\nversion = '7.4'\ntopology = 'replicated'\n\
         replicas = 1\nreplication.password.env = 'PW'\nconfig = { maxmemory = '64mb', appendonly = true }\n",
    );
    let options = "--save '' --requirepass $PW --masterauth $PW --repl-diskless-sync-delay 0";
    project.spawn(&format!("redis-server --port {second} {options}"));
    project.spawn(&format!("redis-server --port {first} {options} --replicaof 127.0.0.1 {second}"));
    project.wait_for(&format!("REDISCLI_AUTH=$PW cli -p {first} INFO replication | grep link_status:up"));

    let via = format!(
        "--via carts-0.carts.shop.svc:6379=127.0.0.1:{first} --via carts-1.carts.shop.svc:6379=127.0.0.1:{second}"
    );
    let run = |command: &str| project.run(&format!("cachewright {command} {via} | tr -s ' \\n' ' '"), 0);
    let report = run("drift --all");
    assert!(report.contains("WRITES FAIL") && report.contains("the Service `carts-0` leads"), "{report}");
    let report = run("analyze --for 100ms");
    assert!(report.contains("takes writes no: the Service `carts-0` leads"), "{report}");
}
