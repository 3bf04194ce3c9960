//! Servers whose certificate has only a name, and clients that verify it. The name is `localhost`, which needs no DNS.

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4};

use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::python;
use cachewright_test_servers::wait;

use crate::support::cli::{Run, cachewright, capture};

const WRITE_KEYS: &str = "
import socket, sys, redis
socket.gethostbyname = lambda name: name  # redis-py replaces this one name, `localhost`, with its address
cluster = redis.RedisCluster('localhost', int(sys.argv[1]), ssl=True, ssl_ca_certs=sys.argv[2], ssl_check_hostname=True)
for key in range(50):
    cluster.set(key, 'value')
";

/// Replaces the certificate with one that has only the name. Clients of the test itself connect by address, so
/// the servers start with the default certificate, and load this one afterwards.
fn load_named_certificate(files: &Certificates, nodes: &[RunningServer]) {
    let mut connections: Vec<_> = nodes.iter().map(|node| node.connect().unwrap()).collect();
    files.renew_with(Terms { names: "DNS:localhost", ..Terms::default() });
    for connection in &mut connections {
        redis::cmd("CONFIG").arg(&["SET", "tls-cert-file", &files.cert()]).exec(connection).unwrap();
    }
}

fn one_line(run: &Run) -> String {
    run.combined_output().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_cluster_is_used_and_shrunk_by_name() {
    let server = Servers::with_tls().filter(|server| server.engine == Engine::Redis).last().unwrap();
    let files = Certificates::generate();
    let ports = Port::reserve_range(4, true);
    let numbers: Vec<u16> = ports.iter().map(Port::number).collect();
    let dir = tempfile::tempdir().unwrap();
    let write_spec = |shards: usize| {
        let spec = format!(
            "name = 'shop'\nplatform = 'files'\nhosts.a.address = 'localhost'\n[redis.kv]\nversion = '{}'\n\
             topology = 'cluster'\nhosts = ['a']\nshards = {shards}\nreplicas = 0\nsurvives = 'nothing'\nport = {}\n\
             config = {{ maxmemory = '64mb', appendonly = false }}\n\
             tls = {{ cert-file = '{}', key-file = '{}', ca-cert-file = '{}', auth-clients = 'no' }}\n",
            server.version,
            numbers[0],
            files.cert(),
            files.key(),
            files.ca_cert()
        );
        fs::write(dir.path().join("cachewright.toml"), spec).unwrap();
    };
    let run = |args: &str| capture(cachewright().args(args.split(' ')).current_dir(&dir));
    let succeed = |args: &str| {
        let run = run(args);
        assert_eq!(run.code, Some(0), "{}", run.combined_output());
    };
    let write_keys = || capture(python().args(["-c", WRITE_KEYS, &numbers[0].to_string(), &files.ca_cert()]));

    write_spec(4);
    succeed("render -o out");
    let start = |port: &u16| {
        let file = dir.path().join(format!("out/kv/a-{port}/redis.conf"));
        let socket = SocketAddrV4::new(Ipv4Addr::LOCALHOST, *port);
        server.launch().file(file).listening_at(socket).tls(files.client_without_cert()).start()
    };
    let nodes: Vec<RunningServer> = numbers.iter().map(start).collect();
    let mut first = nodes[0].connect().unwrap();
    load_named_certificate(&files, &nodes);
    succeed("apply --no-ssh --yes");
    assert_eq!(write_keys().err, "");
    succeed("drift");
    succeed(&format!("drift --url rediss://localhost:{} --cacert {}", numbers[0], files.ca_cert()));
    assert!(one_line(&run("analyze --for=200ms")).contains("takes writes yes"));

    // `analyze` agrees with the client about a node that hands out addresses.
    let mut prefer = |kind| {
        let command = ["SET", "cluster-preferred-endpoint-type", kind];
        redis::cmd("CONFIG").arg(&command).exec(&mut first).unwrap();
    };
    prefer("ip");
    assert!(write_keys().err.contains("IP address mismatch"));
    let report = one_line(&run("analyze --for=200ms"));
    assert!(
        report.contains("is not valid for 127.0.0.1") && !report.contains("takes writes yes"),
        "{report}"
    );
    prefer("hostname");

    // The cluster reports the removed node by its address. Its name is no reason to trust it.
    write_spec(3);
    let remove = "apply --no-ssh --yes --accept removal";
    let trust = format!("--trust 127.0.0.1:{}", numbers[3]);
    assert!(one_line(&run(remove)).contains(&trust));
    succeed(&format!("{remove} {trust}"));
    assert_eq!(write_keys().err, "");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_that_hand_out_an_address_lock_clients_out() {
    let server = Servers::with_tls().last().unwrap();
    let files = Certificates::generate();
    let tls_lines = |port| {
        format!(
            "port 0\ntls-port {port}\ntls-replication yes\ntls-auth-clients no\ntls-cert-file {}\ntls-key-file {}\n\
             tls-ca-cert-file {}",
            files.cert(),
            files.key(),
            files.ca_cert()
        )
    };
    let launch = server.launch();
    let lines = tls_lines(launch.port_number());
    let primary = launch.line(lines).tls(files.client_without_cert()).start();
    let launch = server.launch_sentinel();
    let lines = tls_lines(launch.port_number());
    let monitor = format!("sentinel monitor kv 127.0.0.1 {} 1", primary.port());
    let sentinel = launch.line(lines).line(monitor).tls(files.client_without_cert()).start();
    load_named_certificate(&files, std::slice::from_ref(&primary));

    let analyze = |options: &[&str]| {
        let mut command = cachewright();
        command.args(["analyze", "--for=200ms", "--cacert", &files.ca_cert()]);
        command.arg(format!("--url=rediss://localhost:{}", primary.port()));
        command.arg(format!("--url=rediss://{}", sentinel.socket_addr()));
        one_line(&capture(command.args(options)))
    };
    wait::until("the mismatch is reported", || analyze(&[]).contains("takes writes no"));
    assert!(analyze(&[]).contains("is not valid for 127.0.0.1"));
    assert!(analyze(&["--no-verify-name"]).contains("takes writes yes"));
}
