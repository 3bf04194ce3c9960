//! Rules of `analyze` that report current problems.

use std::io::Write;
use std::net::TcpStream;

use super::{assert_fires, assert_fires_with, assert_healthy, run, run_repeatedly, spec_for};
use crate::support::fleet::{
    cluster_nodes, join_into_cluster, replicated, sentinels, wait_for_cluster, wait_for_replica,
};
use crate::support::port::Port;
use crate::support::servers::{Servers, in_parallel};
use crate::support::tls::Certificates;

#[test]
#[ignore = "needs servers: run scripts/test"]
fn refused_writes_name_their_error() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let node = server.launch().line("save 3600 100000").start();
        assert_healthy(&node);
        run(&node, "CONFIG SET min-replicas-to-write 1");
        assert_eq!(assert_fires(&node, "writes-refused", "explain NOREPLICAS"), 1);
        run(&node, "CONFIG SET min-replicas-to-write 0");
        run(&node, "SETRANGE big 4000000 x");
        run(&node, "CONFIG SET maxmemory 2mb");
        assert_fires(&node, "writes-refused", "explain OOM");
        run(&node, "CONFIG SET maxmemory-policy volatile-lru");
        assert_fires(&node, "writes-refused", "volatile-lru finds nothing");
        run(&node, "DEL big");
        run(&node, "CONFIG SET maxmemory 0");
        let snapshot = node.dir().join("dump.rdb");
        std::fs::create_dir(&snapshot).unwrap();
        run(&node, "BGSAVE");
        assert_fires(&node, "writes-refused", "explain MISCONF");
        assert_fires(&node, "save-failed", "snapshot");
        std::fs::remove_dir(&snapshot).unwrap();
        run(&node, "BGSAVE");
        assert_healthy(&node);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_full_disk_stops_the_append_only_file() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        // A process that ignores SIGXFSZ gets write errors above its file size limit, as with a full disk.
        let launch = server.launch();
        let (port, dir) = (launch.port_number(), launch.dir().display());
        let start = format!(
            "#!/bin/sh\ntrap '' XFSZ\nulimit -f 200\nexec \"$1\" --bind 127.0.0.1 --port {port} --dir {dir} --appendonly yes\n"
        );
        let script = launch.write("limited", &start);
        let node = launch.via_script(script).start();
        node.command(&["SET", "big", &"x".repeat(500_000)]);
        assert_fires(&node, "writes-refused", "append-only file");
        assert_fires(&node, "save-failed", "append-only file");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn full_busy_and_loading_servers_are_reported() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let node = server.launch().lines(["lua-time-limit 10", "maxclients 20", "rdbcompression no"]).start();
        let connect = || TcpStream::connect(node.socket_addr()).unwrap();
        let mut clients: Vec<_> = (0..17).map(|_| connect()).collect();
        assert_fires(&node, "clients-near-limit", "of 20");
        clients.extend((0..10).map(|_| connect()));
        assert_eq!(assert_fires(&node, "clients-refused", "are refused"), 3);
        clients.truncate(1);
        clients[0].write_all(b"EVAL \"while true do end\" 0\r\n").unwrap();
        assert_fires(&node, "busy-script", "SCRIPT KILL");
        run(&node, "SCRIPT KILL");
        assert_healthy(&node);
        // While it loads an RDB file, a server only handles clients after every 2 MB that it reads.
        run_repeatedly(&node, 40, "SETRANGE # 2100000 x");
        run(&node, "SAVE");
        let lines = [format!("dir {}", node.dir().display()), "key-load-delay 500000".to_owned()];
        assert_fires(
            &server.launch().lines(lines).ready_on_log("Loading RDB").start(),
            "still-loading",
            "wait",
        );
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn replica_and_sentinel_failures_are_reported() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut replica_set = replicated(server, 1, &[]);
        let mut sentinel_nodes = sentinels(server, &replica_set, "shop", 2, 2);
        [&replica_set.primary, &replica_set.replicas[0], &sentinel_nodes[0]]
            .into_iter()
            .for_each(assert_healthy);
        sentinel_nodes.pop();
        replica_set.replicas[0].signal("STOP");
        assert_eq!(assert_fires(&sentinel_nodes[0], "no-quorum", "`shop`"), 1);
        assert_fires(&replica_set.primary, "replica-lagging", "behind");
        replica_set.replicas[0].signal("CONT");
        replica_set.primary.crash();
        assert_fires(&replica_set.replicas[0], "replication-broken", "no link");
        assert_fires(&sentinel_nodes[0], "primary-down", "`shop`");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cluster_loses_a_replica_and_a_shard() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut nodes =
            cluster_nodes(server, 4, &["repl-diskless-sync-delay 0", "cluster-node-timeout 2000"]);
        join_into_cluster(&nodes[..3]);
        run(&nodes[3], &format!("CLUSTER MEET 127.0.0.1 {}", nodes[0].port()));
        wait_for_cluster(&nodes);
        run(&nodes[3], &format!("CLUSTER REPLICATE {}", nodes[0].command_text(&["CLUSTER", "MYID"])));
        wait_for_replica(&nodes[3]);
        super::wait::until("its primary knows its role", || {
            nodes[0].command_text(&["CLUSTER", "NODES"]).contains("slave")
        });
        assert_healthy(&nodes[0]);
        nodes.truncate(2);
        assert_fires(&nodes[0], "no-replica", "nothing takes over");
        assert_fires(&nodes[0], "cluster-down", "5462 slots");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_certificate_expires_in_two_days() {
    let server = Servers::with_tls().last().unwrap();
    let (files, launch) = (Certificates::generate(), server.launch());
    let lines = format!(
        "port 0\ntls-port {}\ntls-auth-clients no\ntls-cert-file {}\ntls-key-file {}",
        launch.port_number(),
        files.cert(),
        files.key()
    );
    let node = launch.line(lines).tls(files.client_without_cert()).start();
    let url = format!("--url=rediss://{}", node.socket_addr());
    assert_eq!(assert_fires_with(&[&url, "--cacert", &files.ca_cert()], "certificate-expiring", "renew"), 1);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_set_has_two_primaries_and_then_none() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let start = |port| server.launch().port(port).line("repl-diskless-sync-delay 0").start();
        let mut replica_set: Vec<_> = Port::reserve_range(2, false).into_iter().map(start).collect();
        let (_dir, spec) = spec_for(&replica_set[0], "initial-primary = \"a\"\nsurvives = \"nothing\"\n");
        let text = std::fs::read_to_string(&spec).unwrap();
        std::fs::write(&spec, text.replace("standalone\"\nhosts", "replicated\"\nreplicas")).unwrap();
        assert_fires_with(&[&spec], "several-primaries", "2 nodes");
        run(&replica_set[1], &format!("REPLICAOF 127.0.0.1 {}", replica_set[0].port()));
        super::wait::until("it is healthy", || super::analyze(&[&spec]).0 == 0);
        replica_set[0].crash();
        assert_fires_with(&[&spec], "no-primary", "all writes fail");
    });
}
