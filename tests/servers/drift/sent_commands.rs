//! Drift only sends the commands listed in docs/drift.md: a proxy between drift and a server records every command.
//!
//! In these tests, the password `{ env = "NAME" }` has the value `secret-of-env:NAME`.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use cachewright_live::Request;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};

use super::fixture::{DriftOptions, drift, render, version_and_build};
use super::{memcached, sentinels};

/// Starts a proxy to a local server. Returns the port of the proxy, and the bytes that clients have sent so far.
pub(crate) fn recording_proxy(server_port: u16) -> (u16, Arc<Mutex<Vec<u8>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let recorded = Arc::new(Mutex::new(Vec::new()));
    let record = Arc::clone(&recorded);
    std::thread::spawn(move || {
        while let Ok((mut client, _)) = listener.accept() {
            let record = Arc::clone(&record);
            let mut server = TcpStream::connect(("127.0.0.1", server_port)).unwrap();
            let mut from_server = server.try_clone().unwrap();
            let mut to_client = client.try_clone().unwrap();
            std::thread::spawn(move || drop(std::io::copy(&mut from_server, &mut to_client)));
            std::thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(read @ 1..) = client.read(&mut buffer) {
                    record.lock().unwrap().extend_from_slice(&buffer[..read]);
                    server.write_all(&buffer[..read]).unwrap();
                }
            });
        }
    });
    (port, recorded)
}

/// Parses recorded RESP traffic into commands, each a list of arguments.
pub(crate) fn parse_commands(bytes: &[u8]) -> Vec<Vec<String>> {
    let text = String::from_utf8_lossy(bytes);
    let mut lines = text.split("\r\n");
    let mut commands = Vec::new();
    while let Some(count) = lines.next().and_then(|line| line.strip_prefix('*')) {
        let words = (0..count.parse::<usize>().unwrap()).map(|_| {
            // Skip the `$LENGTH` line before each argument.
            lines.next().unwrap();
            lines.next().unwrap().to_owned()
        });
        commands.push(words.collect());
    }
    commands
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn only_listed_commands_are_sent() {
    let mut seen = BTreeSet::new();
    for server in Servers::redis_and_valkey() {
        let engine = server.engine.name();
        for topology in [
            "topology = \"standalone\"\nhosts = [\"a\"]",
            "topology = \"cluster\"\nshards = 3\nhosts = [\"a\", \"a\", \"a\"]",
        ] {
            let ports = Port::reserve_range(3, true);
            let port = &ports[0];
            let fleet = render(&format!(
                "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
                 [{engine}.one]\n{topology}\nport = {}\n{}\
                 [{engine}.one.config]\nrequirepass = {{ env = \"P\" }}\nmasterauth = {{ env = \"P\" }}\n",
                port.number(),
                version_and_build(server)
            ));
            let deployment = &fleet.model.deployments[0];
            let launch = fleet.launch(server, deployment, &deployment.nodes[0]);
            let _instance = launch.login(None, "secret-of-env:P").start();

            let (proxy_port, recorded) = recording_proxy(port.number());
            let address = format!("127.0.0.1:{}", port.number());
            let options = DriftOptions {
                via: [(address, format!("127.0.0.1:{proxy_port}").parse().unwrap())].into(),
                ..DriftOptions::default()
            };
            let reported = drift(&fleet, &options);
            // One node of a cluster is enough.
            let first = reported.values().next().unwrap();
            assert!(first.is_ok(), "{server}: {reported:?}");

            let commands = parse_commands(&recorded.lock().unwrap());
            assert_eq!(commands[0], ["AUTH", "secret-of-env:P"], "{server}");
            for words in &commands[1..] {
                assert!(is_documented_command(words), "{server}: {words:?} is sent");
                seen.insert(words[..2.min(words.len())].join(" "));
            }
        }
    }
    println!("sent: {}", seen.into_iter().collect::<Vec<_>>().join(", "));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_only_get_their_commands() {
    for server in Servers::redis_and_valkey() {
        let ports = [Port::reserve_range(3, false), Port::reserve_range(3, false)];
        let fleet = render(&sentinels::spec(server, ports[0][0].number(), ports[1][0].number()));
        let set = fleet.model.sentinel_sets().next().unwrap();
        let node = &set.nodes[0];
        let requires_password = node.config.setting("requirepass").is_some();
        let launch = fleet.launch_sentinel(server, set, node);
        let launch = if requires_password { launch.login(None, "secret-of-env:WATCH") } else { launch };
        let _instance = launch.start();

        let port = fleet.socket_addr(node).port();
        let (proxy_port, recorded) = recording_proxy(port);
        let via = [(format!("127.0.0.1:{port}"), format!("127.0.0.1:{proxy_port}").parse().unwrap())];
        let reported = drift(&fleet, &DriftOptions { via: via.into(), ..DriftOptions::default() });
        assert!(reported.values().any(Result::is_ok), "{server}: {reported:?}");

        let name = || sentinels::MASTER_NAME.to_owned();
        let listed = [
            Request::Info,
            Request::AclList,
            Request::SentinelMasters,
            Request::ReplicasOf(name()),
            Request::SentinelsOf(name()),
            Request::CheckQuorum(name()),
            Request::SentinelConfigGetAll,
        ];
        let commands = parse_commands(&recorded.lock().unwrap());
        assert!(!commands.is_empty(), "{server}");
        for words in &commands {
            let is_login = requires_password && words[0] == "AUTH";
            let is_listed = listed.iter().any(|request| request.args().as_slice() == words.as_slice());
            assert!(is_login || is_listed, "{server}: {words:?} is sent");
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn memcached_only_gets_its_commands() {
    for server in Servers::by_engine(Engine::Memcached) {
        let (fleet, _instance, port) = memcached::start(server, "");
        let (proxy_port, recorded) = recording_proxy(port.number());
        let via = [(
            format!("127.0.0.1:{}", port.number()),
            format!("memcached://127.0.0.1:{proxy_port}").parse().unwrap(),
        )];
        let reported = drift(&fleet, &DriftOptions { via: via.into(), ..DriftOptions::default() });
        assert!(reported.values().all(Result::is_ok), "{server}: {reported:?}");
        let sent = String::from_utf8(recorded.lock().unwrap().clone()).unwrap();
        // `version` is padded on purpose: a server that only speaks the binary protocol waits for a whole header.
        assert_eq!(sent, "version               \r\nstats\r\nstats settings\r\n", "{server}");
    }
}

/// Whether docs/drift.md lists the command for servers.
fn is_documented_command(words: &[String]) -> bool {
    let fixed =
        [Request::Info, Request::ConfigGetAll, Request::AclList, Request::ClusterNodes, Request::ClusterInfo];
    let one_setting = words.len() == 3 && words[..2] == ["CONFIG", "GET"] && !words[2].contains('*');
    one_setting || fixed.iter().any(|request| request.args().as_slice() == words)
}
