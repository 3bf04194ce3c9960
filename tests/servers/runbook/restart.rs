//! Runs the commands under "Restarting a set" in docs/rollout.md while a client writes. Then the primary is lost, and
//! its empty directory must not make the replicas lose their keys.

use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::replication;
use super::replication::replication_field;
use super::sentinels::{SECRETS, sentinel_spec};
use super::testbed::{HOSTS, Login, SENTINELS, SERVERS, Testbed};
use crate::support::fleet::wait_for_sentinel;
use crate::support::running_server::{RunningServer, command};
use crate::support::servers::{Engine, Server, Servers, in_parallel};
use crate::support::wait;

const ROLLOUT_DOC: &str = include_str!("../../../docs/rollout.md");

#[derive(Clone, Copy, Debug, PartialEq)]
enum Topology {
    Sentinel,
    Replicated,
}

impl Topology {
    fn spec(self, persists_data: bool) -> String {
        // `down-after-milliseconds` must exceed the time for which the failover keeps clients paused.
        let sentinel = sentinel_spec("", "").replace("= 3000", "= 5000");
        let spec = match self {
            Topology::Sentinel => sentinel,
            Topology::Replicated => {
                let (_, servers) = sentinel.split_once("[ENGINE.cache]").unwrap();
                let kept = |line: &&str| !line.starts_with("sentinel =");
                let servers = servers.lines().filter(kept).collect::<Vec<_>>().join("\n");
                let servers = servers.replace("topology = \"sentinel\"", "topology = \"replicated\"");
                let servers = servers.replace("survives = \"host\"", "survives = \"nothing\"");
                format!("[ENGINE.cache]{servers}\n")
            }
        };
        if persists_data { spec.replace("save = []", "appendonly = true") } else { spec }
    }

    fn heading(self) -> &'static str {
        match self {
            Topology::Sentinel => "### Failing over with Sentinel",
            Topology::Replicated => "### Failing over without Sentinel",
        }
    }
}

/// The first block of commands below a heading.
pub(crate) fn runbook_code_block(heading: &str) -> String {
    let (_, text) = ROLLOUT_DOC.split_once(&format!("{heading}\n")).unwrap();
    let (_, text) = text.split_once("```sh\n").unwrap();
    text.split_once("```").unwrap().0.to_owned()
}

#[track_caller]
fn run(testbed: &Testbed, commands: &str) {
    let mut replacements = vec![
        ("port=6379", format!("port={}", testbed.port())),
        ("26379", testbed.sentinel_port().to_string()),
        ("sessions", SERVERS.to_owned()),
    ];
    for (host, address) in HOSTS.into_iter().zip(["10.0.1.11", "10.0.2.11", "10.0.3.11"]) {
        replacements.push((address, Testbed::address(host).to_string()));
    }
    run_runbook_commands(testbed.server, "hunter2", &replacements, commands);
}

/// Runs the setup commands under "Restarting a set" in docs/rollout.md and then `commands`, with the example addresses
/// and ports replaced.
#[track_caller]
pub(crate) fn run_runbook_commands(
    server: &Server,
    password: &str,
    replacements: &[(&str, String)],
    commands: &str,
) {
    let text = format!("{}\n{commands}", runbook_code_block("## Restarting a set"));
    let text = replacements.iter().fold(text, |text, (word, ours)| text.replace(word, ours));
    let text = text.replace("redis-cli", &server.client.as_ref().unwrap().display().to_string());
    let mut shell = Command::new("timeout");
    shell.args(["60", "sh", "-c", &text]);
    let mut shell =
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    shell.stdin.take().unwrap().write_all(format!("{password}\n").as_bytes()).unwrap();
    let output = shell.wait_with_output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    assert!(output.status.success(), "{server}: {commands}: {printed}");
}

/// Writes keys to any server that accepts them until `stop` is set, and records them in `acknowledged`.
fn write_until_stopped(port: u16, stop: &AtomicBool, acknowledged: &Mutex<Vec<String>>) {
    let mut hosts = HOSTS.iter().cycle();
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        let address = Testbed::address(hosts.next().unwrap());
        let client = redis::Client::open(format!("redis://admin:hunter2@{address}:{port}")).unwrap();
        let Ok(mut connection) = client.get_connection_with_timeout(Duration::from_secs(1)) else { continue };
        connection.set_read_timeout(Some(wait::TIMEOUT)).unwrap();
        while !stop.load(Ordering::Relaxed) {
            number += 1;
            let key = format!("key-{number}");
            if command(&mut connection, &["SET", &key, "x"]).is_err() {
                break;
            }
            acknowledged.lock().unwrap().push(key);
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

fn primary(testbed: &Testbed) -> Option<&'static str> {
    let is_primary =
        |instance: &RunningServer| replication_field(instance, "role").as_deref() == Some("master");
    let mut primaries = testbed.servers().filter(|(_, instance)| is_primary(instance)).map(|(host, _)| host);
    primaries.next().filter(|_| primaries.next().is_none())
}

/// Waits until there is one primary with all replicas online, and returns its host.
#[track_caller]
fn wait_until_stable(testbed: &Testbed) -> &'static str {
    let mut found = None;
    wait::until("all others follow one primary", || {
        found = primary(testbed)
            .filter(|host| replication::online_replicas(testbed.node(SERVERS, host)) == HOSTS.len() - 1);
        found.is_some()
    });
    found.unwrap()
}

/// Checks that every acknowledged key exists.
#[track_caller]
fn assert_has_keys(testbed: &Testbed, keys: &[String]) {
    let mut primary = testbed.node(SERVERS, wait_until_stable(testbed)).connect().unwrap();
    let mut exists = |key: &&String| command(&mut primary, &["EXISTS", key]).unwrap() == redis::Value::Int(1);
    let lost = keys.iter().filter(|key| !exists(key)).count();
    assert_eq!(lost, 0, "{}: of {} acknowledged writes", testbed.server, keys.len());
}

fn start(server: &'static Server, topology: Topology, spec: &str) -> Testbed {
    let mut testbed = Testbed::new(server);
    testbed.login = Some(Login { user: Some("admin"), password: "hunter2".to_owned() });
    testbed.roll_out(spec);
    testbed.write_secrets(&SECRETS);
    testbed.start_all(SERVERS, &HOSTS);
    let printed = testbed.bootstrap("admin", "hunter2");
    assert_eq!(wait_until_stable(&testbed), "a", "{server}: {printed}");
    if topology == Topology::Sentinel {
        testbed.start_all(SENTINELS, &HOSTS);
        for (_, sentinel) in testbed.running_nodes(SENTINELS) {
            wait_for_sentinel(sentinel, SERVERS, HOSTS.len() - 1, HOSTS.len() - 1);
        }
    }
    testbed
}

/// Restarts all servers as described in docs/rollout.md.
#[track_caller]
fn restart_all(testbed: &mut Testbed, topology: Topology, persists_data: bool) {
    for host in HOSTS {
        let warns =
            testbed.run_start_check(SERVERS, host).contains("after a restart this server would have no data");
        assert_eq!(warns, !persists_data && host == "a", "{}: {host}", testbed.server);
    }
    for host in ["b", "c"] {
        testbed.start(SERVERS, host);
        run(testbed, &format!("linked {}", Testbed::address(host)));
    }
    run(testbed, &runbook_code_block(topology.heading()));
    testbed.start(SERVERS, "a");
    run(testbed, &format!("linked {}", Testbed::address("a")));
}

/// The primary comes back without data: it waits until another server is primary, and becomes its replica.
#[track_caller]
fn lose_primary(testbed: &mut Testbed, topology: Topology) {
    let old = wait_until_stable(testbed);
    let new = HOSTS.into_iter().find(|host| *host != old).unwrap();
    // No other server may take over before it has tried to start.
    testbed.stop_all(SENTINELS);
    testbed.crash(SERVERS, old);
    for entry in std::fs::read_dir(testbed.data_dir(SERVERS, old)).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if name.starts_with("appendonly") || name == "dump.rdb" {
            let _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
        }
    }
    let refused = testbed.try_start(SERVERS, old, &[]).unwrap_err();
    assert!(refused.contains("would delete their keys to copy it"), "{}: {refused}", testbed.server);
    match topology {
        Topology::Sentinel => testbed.start_all(SENTINELS, &HOSTS),
        Topology::Replicated => {
            testbed.node(SERVERS, new).command(&["REPLICAOF", "NO", "ONE"]);
        }
    }
    wait::until("another server is primary", || primary(testbed).is_some());
    testbed.start(SERVERS, old);
    if topology == Topology::Replicated {
        let port = testbed.port().to_string();
        for host in HOSTS.into_iter().filter(|host| *host != new) {
            testbed.node(SERVERS, host).command(&["REPLICAOF", &Testbed::address(new).to_string(), &port]);
        }
    }
}

fn assert_no_write_is_lost(topology: Topology, persists_data: impl Fn(&Server) -> bool + Sync) {
    let servers = Servers::get_each(&[(Engine::Redis, "7.0"), (Engine::Valkey, "9.1")]);
    in_parallel(servers, |server| {
        let persists_data = persists_data(server);
        let mut testbed = start(server, topology, &topology.spec(persists_data));
        let (stop, acknowledged, port) = (AtomicBool::new(false), Mutex::new(Vec::new()), testbed.port());
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| write_until_stopped(port, &stop, &acknowledged));
            let written = || acknowledged.lock().unwrap().len();
            wait::until("something is written", || written() > 100);
            let restarted = catch_unwind(AssertUnwindSafe(|| {
                restart_all(&mut testbed, topology, persists_data);
                let before = written();
                wait::until("writes go on", || written() > before + 100);
            }));
            stop.store(true, Ordering::Relaxed);
            writer.join().unwrap();
            restarted.unwrap_or_else(|panic| resume_unwind(panic));
        });
        let keys = acknowledged.into_inner().unwrap();
        assert_has_keys(&testbed, &keys);
        lose_primary(&mut testbed, topology);
        assert_has_keys(&testbed, &keys);
        println!("{server}, {topology:?}, saves: {persists_data}: {} writes, none lost", keys.len());
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_sentinel_set_is_restarted() {
    assert_no_write_is_lost(Topology::Sentinel, |server| server.engine == Engine::Valkey);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replicated_set_is_restarted() {
    assert_no_write_is_lost(Topology::Replicated, |server| server.engine == Engine::Redis);
}

/// Without `save` in its file, it writes no snapshot when it stops, so an existing one is old.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn redis_6_0_does_not_save_by_default() {
    let server = Servers::get(Engine::Redis, "6.0");
    let spec = Topology::Replicated.spec(false).replace("save = []", "");
    let testbed = start(server, Topology::Replicated, &spec);
    let primary = testbed.node(SERVERS, "a");
    primary.command(&["SAVE"]);
    primary.command(&["SET", "new", "1"]);
    let printed = testbed.run_start_check(SERVERS, "a");
    assert!(printed.contains("after a restart this server would have no data"), "{printed}");
}
