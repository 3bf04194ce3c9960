//! "Restarting a set" in docs/rollout.md, with exactly these commands, while a client writes. Then the primary is
//! lost, and its empty folder must not make the replicas lose their keys.

use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::ground::{Ground, HOSTS, Login, SENTINELS, SERVERS};
use super::links;
use super::links::field;
use super::sentinels::{SECRETS, with};
use crate::support::fleet::wait_for_sentinel;
use crate::support::running::{Running, command};
use crate::support::servers::{Engine, Server, Servers, in_parallel};
use crate::support::wait;

const PAGE: &str = include_str!("../../../docs/rollout.md");

#[derive(Clone, Copy, Debug, PartialEq)]
enum Topology {
    Sentinel,
    Replicated,
}

impl Topology {
    fn spec(self, saves: bool) -> String {
        // Longer than the pause of clients.
        let sentinel = with("", "").replace("= 3000", "= 5000");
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
        if saves { spec.replace("save = []", "appendonly = true") } else { spec }
    }

    fn heading(self) -> &'static str {
        match self {
            Topology::Sentinel => "### Failing over with Sentinel",
            Topology::Replicated => "### Failing over without Sentinel",
        }
    }
}

/// The first block of commands below a heading.
pub(crate) fn block(heading: &str) -> String {
    let (_, text) = PAGE.split_once(&format!("{heading}\n")).unwrap();
    let (_, text) = text.split_once("```sh\n").unwrap();
    text.split_once("```").unwrap().0.to_owned()
}

#[track_caller]
fn run(ground: &Ground, commands: &str) {
    let mut words = vec![
        ("port=6379", format!("port={}", ground.port())),
        ("26379", ground.sentinel_port().to_string()),
        ("sessions", SERVERS.to_owned()),
    ];
    for (host, address) in HOSTS.into_iter().zip(["10.0.1.11", "10.0.2.11", "10.0.3.11"]) {
        words.push((address, Ground::address(host).to_string()));
    }
    run_with(ground.server, "hunter2", &words, commands);
}

/// Runs commands of the page, after those at its beginning, with replaced example values.
#[track_caller]
pub(crate) fn run_with(server: &Server, password: &str, words: &[(&str, String)], commands: &str) {
    let text = format!("{}\n{commands}", block("## Restarting a set"));
    let text = words.iter().fold(text, |text, (word, ours)| text.replace(word, ours));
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

/// Writes keys to any server that accepts them until it must stop. Returns the acknowledged keys.
fn write(port: u16, stop: &AtomicBool, acknowledged: &Mutex<Vec<String>>) {
    let mut hosts = HOSTS.iter().cycle();
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        let address = Ground::address(hosts.next().unwrap());
        let client = redis::Client::open(format!("redis://admin:hunter2@{address}:{port}")).unwrap();
        let Ok(mut connection) = client.get_connection_with_timeout(Duration::from_secs(1)) else { continue };
        connection.set_read_timeout(Some(wait::LIMIT)).unwrap();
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

fn leader(ground: &Ground) -> Option<&'static str> {
    let leads = |running: &Running| field(running, "role").as_deref() == Some("master");
    let mut leaders = ground.servers().filter(|(_, running)| leads(running)).map(|(host, _)| host);
    leaders.next().filter(|_| leaders.next().is_none())
}

/// The primary of all others, when all are connected.
#[track_caller]
fn settle(ground: &Ground) -> &'static str {
    let mut found = None;
    wait::until("all others follow one primary", || {
        found = leader(ground).filter(|host| links::fed(ground.on(SERVERS, host)) == HOSTS.len() - 1);
        found.is_some()
    });
    found.unwrap()
}

/// Checks that every acknowledged key exists.
#[track_caller]
fn has_all(ground: &Ground, keys: &[String]) {
    let mut leader = ground.on(SERVERS, settle(ground)).connect().unwrap();
    let mut exists = |key: &&String| command(&mut leader, &["EXISTS", key]).unwrap() == redis::Value::Int(1);
    let lost = keys.iter().filter(|key| !exists(key)).count();
    assert_eq!(lost, 0, "{}: of {} acknowledged writes", ground.server, keys.len());
}

fn start(server: &'static Server, topology: Topology, spec: &str) -> Ground {
    let mut ground = Ground::new(server);
    ground.login = Some(Login { user: Some("admin"), password: "hunter2".to_owned() });
    ground.roll_out(spec);
    ground.give_secrets(&SECRETS);
    ground.start_all(SERVERS, &HOSTS);
    let printed = ground.bootstrap("admin", "hunter2");
    assert_eq!(settle(&ground), "a", "{server}: {printed}");
    if topology == Topology::Sentinel {
        ground.start_all(SENTINELS, &HOSTS);
        for (_, sentinel) in ground.all(SENTINELS) {
            wait_for_sentinel(sentinel, SERVERS, HOSTS.len() - 1, HOSTS.len() - 1);
        }
    }
    ground
}

/// Restarts all servers as described on the page.
#[track_caller]
fn restart_all(ground: &mut Ground, topology: Topology, saves: bool) {
    for host in HOSTS {
        let warns = ground.check(SERVERS, host).contains("after a restart this server would have no data");
        assert_eq!(warns, !saves && host == "a", "{}: {host}", ground.server);
    }
    for host in ["b", "c"] {
        ground.start(SERVERS, host);
        run(ground, &format!("linked {}", Ground::address(host)));
    }
    run(ground, &block(topology.heading()));
    ground.start(SERVERS, "a");
    run(ground, &format!("linked {}", Ground::address("a")));
}

/// The primary comes back without data: it waits until another server is primary, and follows it.
#[track_caller]
fn lose_primary(ground: &mut Ground, topology: Topology) {
    let old = settle(ground);
    let new = HOSTS.into_iter().find(|host| *host != old).unwrap();
    // No other server may take over before it has tried to start.
    ground.stop_all(SENTINELS);
    ground.crash(SERVERS, old);
    for entry in std::fs::read_dir(ground.data(SERVERS, old)).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if name.starts_with("appendonly") || name == "dump.rdb" {
            let _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
        }
    }
    let refused = ground.try_start(SERVERS, old, &[]).unwrap_err();
    assert!(refused.contains("would delete their keys to copy it"), "{}: {refused}", ground.server);
    match topology {
        Topology::Sentinel => ground.start_all(SENTINELS, &HOSTS),
        Topology::Replicated => {
            ground.on(SERVERS, new).command(&["REPLICAOF", "NO", "ONE"]);
        }
    }
    wait::until("another server is primary", || leader(ground).is_some());
    ground.start(SERVERS, old);
    if topology == Topology::Replicated {
        let port = ground.port().to_string();
        for host in HOSTS.into_iter().filter(|host| *host != new) {
            ground.on(SERVERS, host).command(&["REPLICAOF", &Ground::address(new).to_string(), &port]);
        }
    }
}

fn check(topology: Topology, saves: impl Fn(&Server) -> bool + Sync) {
    let servers = Servers::wanted(&[(Engine::Redis, "7.0"), (Engine::Valkey, "9.1")]);
    in_parallel(servers, |server| {
        let saves = saves(server);
        let mut ground = start(server, topology, &topology.spec(saves));
        let (stop, acknowledged, port) = (AtomicBool::new(false), Mutex::new(Vec::new()), ground.port());
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| write(port, &stop, &acknowledged));
            let written = || acknowledged.lock().unwrap().len();
            wait::until("something is written", || written() > 100);
            let restarted = catch_unwind(AssertUnwindSafe(|| {
                restart_all(&mut ground, topology, saves);
                let before = written();
                wait::until("writes go on", || written() > before + 100);
            }));
            stop.store(true, Ordering::Relaxed);
            writer.join().unwrap();
            restarted.unwrap_or_else(|panic| resume_unwind(panic));
        });
        let keys = acknowledged.into_inner().unwrap();
        has_all(&ground, &keys);
        lose_primary(&mut ground, topology);
        has_all(&ground, &keys);
        println!("{server}, {topology:?}, saves: {saves}: {} writes, none lost", keys.len());
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_sentinel_set_is_restarted() {
    check(Topology::Sentinel, |server| server.engine == Engine::Valkey);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replicated_set_is_restarted() {
    check(Topology::Replicated, |server| server.engine == Engine::Redis);
}

/// Without `save` in its file, it writes no snapshot when it stops, so an existing one is old.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn redis_6_0_does_not_save_by_default() {
    let server = Servers::get(Engine::Redis, "6.0");
    let spec = Topology::Replicated.spec(false).replace("save = []", "");
    let ground = start(server, Topology::Replicated, &spec);
    let primary = ground.on(SERVERS, "a");
    primary.command(&["SAVE"]);
    primary.command(&["SET", "new", "1"]);
    let printed = ground.check(SERVERS, "a");
    assert!(printed.contains("after a restart this server would have no data"), "{printed}");
}
