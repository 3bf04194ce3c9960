//! Rules of `analyze` that report current problems.
//!
//! `assert_fires(node, rule, text)` waits until `analyze` has a finding of that rule with that text. It returns the
//! exit code: 1 for a problem, and 3 if a node could not be checked. `under_load(load, test)` repeats `load` while
//! `test` runs.

use std::io::{Read, Write};
use std::net::TcpStream;

use cachewright_test_servers::fleet::{
    cluster_nodes, join_into_cluster, replicated, sentinels, wait_for_cluster, wait_for_replica,
};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::wait;

use super::{
    analyze, assert_fires, assert_fires_with, assert_healthy, run, run_repeatedly, spec_for, under_load,
    url_arg,
};
use crate::support::cli::{cachewright, capture};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn refused_writes_name_their_error() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let node = server.launch().line("save 3600 100000").start();
        assert_healthy(&node);

        // Too few replicas.
        run(&node, "CONFIG SET min-replicas-to-write 1");
        assert_eq!(assert_fires(&node, "writes-refused", "explain NOREPLICAS"), 1);
        run(&node, "CONFIG SET min-replicas-to-write 0");

        // Full memory: first without eviction, then without any key that may be evicted.
        run(&node, "SETRANGE big 4000000 x");
        run(&node, "CONFIG SET maxmemory 2mb");
        assert_fires(&node, "writes-refused", "explain OOM");
        run(&node, "CONFIG SET maxmemory-policy volatile-lru");
        assert_fires(&node, "writes-refused", "volatile-lru finds nothing");
        assert_fires(&node, "writes-refused", "only evicts keys with a TTL");
        run(&node, "DEL big");
        run(&node, "CONFIG SET maxmemory 0");

        // Saving fails, because a directory is in the place of the snapshot.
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
        let port = launch.port_number();
        let dir = launch.dir().display();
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

        // Almost as many clients as `maxclients`, and then more.
        let connect = || TcpStream::connect(node.socket_addr()).unwrap();
        let mut clients: Vec<_> = (0..17).map(|_| connect()).collect();
        assert_fires(&node, "clients-near-limit", "of 20");
        clients.extend((0..10).map(|_| connect()));
        assert_eq!(assert_fires(&node, "clients-refused", "are refused"), 3);

        // A script that never ends.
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
        // Two sentinels with a quorum of 2.
        let mut sentinel_nodes = sentinels(server, &replica_set, "shop", 2, 2);
        [&replica_set.primary, &replica_set.replicas[0], &sentinel_nodes[0]]
            .into_iter()
            .for_each(assert_healthy);

        // One of the two sentinels stops, and the replica freezes.
        sentinel_nodes.pop();
        replica_set.replicas[0].signal("STOP");
        // The nodes that are down could not be checked.
        assert_eq!(assert_fires(&replica_set.primary, "no-quorum", "2 of 2 sentinels"), 3);
        assert_fires(&replica_set.primary, "replica-lagging", "behind");
        replica_set.replicas[0].signal("CONT");

        // The remaining sentinel cannot replace the primary on its own.
        replica_set.primary.crash();
        assert_fires(&replica_set.replicas[0], "replication-broken", "no link");
        assert_fires(&sentinel_nodes[0], "primary-down", "reaches too few others");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cluster_loses_a_replica_and_a_shard() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut nodes = cluster_nodes(server, 4, &["repl-diskless-sync-delay 0"]);
        assert_fires(&nodes[3], "cluster-down", "not part of a cluster");

        // Three primaries. Node 3 becomes the replica of node 0.
        join_into_cluster(&nodes[..3]);
        run(&nodes[3], &format!("CLUSTER MEET 127.0.0.1 {}", nodes[0].port()));
        wait_for_cluster(&nodes);
        run(&nodes[3], &format!("CLUSTER REPLICATE {}", nodes[0].command_text(&["CLUSTER", "MYID"])));
        wait_for_replica(&nodes[3]);
        wait::until("its primary knows its role", || {
            nodes[0].command_text(&["CLUSTER", "NODES"]).contains("slave")
        });
        // The other two primaries never have a replica, so only the problems of node 0 count.
        let first_node = format!(r#""node":"{}""#, nodes[0].socket_addr());
        wait::until("nothing is wrong with it", || {
            !analyze(&[&url_arg(&nodes[0])]).1["problems"].to_string().contains(&first_node)
        });

        run(
            &nodes[0],
            &format!("CLUSTER SETSLOT 7 MIGRATING {}", nodes[1].command_text(&["CLUSTER", "MYID"])),
        );
        assert_fires(&nodes[0], "open-slot", "slot 7 ");

        // This stops the third primary, and the replica of node 0.
        nodes.truncate(2);
        assert_fires(&nodes[0], "no-replica", &first_node);
        assert_fires(&nodes[0], "cluster-down", "5462 slots");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn analyze_and_drift_report_a_certificate_near_the_end_of_its_life() {
    let server = Servers::with_tls().last().unwrap();
    // A generated certificate is valid for two days, but they have only just begun.
    let files = Certificates::generate();
    let launch = server.launch();
    let lines = format!(
        "port 0\ntls-port {}\ntls-auth-clients no\ntls-cert-file {}\ntls-key-file {}",
        launch.port_number(),
        files.cert(),
        files.key()
    );
    let node = launch.line(lines).tls(files.client_without_cert()).start();
    let url = format!("--url=rediss://{}", node.socket_addr());
    let args = [&url, "--cacert", &files.ca_cert()];
    let file = node.dir().join("copy.conf");
    std::fs::write(&file, node.config_text()).unwrap();
    let drift = || capture(cachewright().arg("drift").arg(&file).args(args));
    assert!(!analyze(&args).1.to_string().contains("certificate-expiring"));
    assert!(!drift().out.contains("the certificate expires"));

    let end = time::OffsetDateTime::now_utc() + time::Duration::days(13);
    files.renew_with(Terms { valid_until: Some(end), ..Terms::default() });
    node.command(&["CONFIG", "SET", "tls-cert-file", &files.cert()]);
    assert_eq!(assert_fires_with(&args, "certificate-expiring", "renew"), 1);
    let drift = drift();
    assert!(drift.code == Some(1) && drift.out.contains("the certificate expires in"), "{drift:?}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_sentinel_in_tilt_mode_is_named() {
    let server = Servers::with_tls().last().unwrap();
    let mut set = replicated(server, 1, &[]);
    let sentinel = sentinels(server, &set, "kv", 1, 1).remove(0);
    // Any interval between two of its timer's ticks now counts as a pause.
    run(&sentinel, "SENTINEL DEBUG tilt-trigger 1");
    set.primary.crash();
    assert_fires_with(&[&url_arg(&set.replicas[0]), &url_arg(&sentinel)], "no-primary", "TILT mode");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_set_has_two_primaries_and_then_none() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let start = |port| server.launch().port(port).line("repl-diskless-sync-delay 0").start();
        // The spec puts both servers on one host, so they need consecutive ports.
        let mut replica_set: Vec<_> = Port::reserve_range(2, false).into_iter().map(start).collect();
        let (_dir, spec) = spec_for(&replica_set[0], "initial-primary = \"a\"\nsurvives = \"nothing\"\n");
        change_topology(&spec, "replicated");

        // Both servers start as primaries.
        assert_fires_with(&[&spec], "several-primaries", "2 nodes");
        run(&replica_set[1], &format!("REPLICAOF 127.0.0.1 {}", replica_set[0].port()));
        wait::until("it is healthy", || analyze(&[&spec]).0 == 0);
        replica_set[0].crash();
        assert_fires_with(&[&spec], "no-primary", "all writes fail");
    });
}

/// Rewrites a spec from [`spec_for`] to another topology, in which its `hosts` become the `replicas`.
fn change_topology(spec: &str, topology: &str) {
    let text = std::fs::read_to_string(spec).unwrap();
    std::fs::write(spec, text.replace("standalone\"\nhosts", &format!("{topology}\"\nreplicas"))).unwrap();
}

/// Sends text on a new connection, and waits until the server closes it.
fn send(node: &RunningServer, text: &str) {
    let mut stream = TcpStream::connect(node.socket_addr()).unwrap();
    // The server may close it first.
    let _ = stream.write_all(format!("{text}\r\nquit\r\n").as_bytes());
    let _ = stream.read_to_end(&mut Vec::new());
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn refused_commands_and_paused_writes_are_reported() {
    // Redis 6.0 has no error counters, and cannot pause only writes.
    let servers = Servers::redis_and_valkey().filter(|server| server.minor() != "6.0");
    in_parallel(servers, |server| {
        let node = server.launch().line("user app on >pw ~app:* +@read").start();
        let fires_under = |load: &str, text| {
            under_load(|| send(&node, load), || assert_eq!(assert_fires(&node, "commands-refused", text), 1));
        };
        fires_under("AUTH app pw\r\nGET other", "NOPERM, most often GET");
        fires_under("AUTH app old", "logins fail");

        // A refused command of a monitoring tool is not a problem.
        let mut connection = node.connect().unwrap();
        redis::cmd("AUTH").arg("app").arg("pw").exec(&mut connection).unwrap();
        let exporter = || drop(redis::cmd("SLOWLOG").arg("GET").exec(&mut connection));
        under_load(exporter, || assert_eq!(analyze(&[&url_arg(&node)]).0, 0));

        // A client that waits in a pause is a problem, but a worker that waits in `BLPOP` is not.
        let mut clients = [(); 2].map(|()| TcpStream::connect(node.socket_addr()).unwrap());
        run(&node, "CLIENT PAUSE 600000 WRITE");
        clients[0].write_all(b"SET a 1\r\n").unwrap();
        assert_fires(&node, "writes-paused", "CLIENT UNPAUSE");
        run(&node, "CLIENT UNPAUSE");
        clients[1].write_all(b"BLPOP jobs 0\r\n").unwrap();
        wait::until("only the worker waits", || node.command_text(&["CLIENT", "LIST"]).contains("cmd=blpop"));
        assert_healthy(&node);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn evicted_jobs_resyncs_and_attacks_are_reported() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let replica_set = replicated(server, 1, &[]);
        let resync = || {
            // A write on the replica gives it another history.
            run(&replica_set.replicas[0], "REPLICAOF NO ONE");
            run(&replica_set.replicas[0], "INCR a");
            run(&replica_set.replicas[0], &format!("REPLICAOF 127.0.0.1 {}", replica_set.primary.port()));
            wait_for_replica(&replica_set.replicas[0]);
        };
        under_load(resync, || assert_eq!(assert_fires(&replica_set.primary, "resync-loop", "full syncs"), 1));

        // A well-known attack points the snapshot at the crontab of root.
        let launch = server.launch();
        let cron = launch.dir().join("var/spool/cron");
        std::fs::create_dir_all(&cron).unwrap();
        let lines = ["maxmemory 8mb", "maxmemory-policy allkeys-lru", "dbfilename root"];
        let node = launch.line(format!("dir {}", cron.display())).lines(lines).start();
        assert_eq!(assert_fires(&node, "compromised-server", "var/spool/cron/root"), 1);

        // The jobs need more than `maxmemory`, so some are evicted.
        run_repeatedly(&node, 2000, "SETRANGE job:# 5000 x");
        let (_dir, spec) = spec_for(&node, "purpose = 'queue'\n");
        assert_fires_with(&[&spec], "data-evicted", "this queue is losing data");
    });
}

/// Sends `load` again and again, until `work-dropped` fires and names this counter of the server.
fn assert_work_is_dropped(node: &RunningServer, load: &str, counter: &str) {
    under_load(|| send(node, load), || assert_eq!(assert_fires(node, "work-dropped", counter), 1));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn dropped_clients_and_items_are_reported() {
    let value = "x".repeat(2_000_000);
    // `SET b VALUE` in RESP, because an inline command cannot be this long.
    let set = format!("*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$2000000\r\n{value}");
    for (setting, load, counter) in [
        (
            "client-output-buffer-limit normal 1mb 0 0",
            "SETRANGE a 2000000 x\r\nGET a",
            "client_output_buffer_limit",
        ),
        ("client-query-buffer-limit 1mb", &set, "client_query_buffer_limit"),
        ("maxmemory-clients 1mb", &set, "evicted_clients"),
    ] {
        let node = Servers::get(Engine::Redis, "7.4").launch().line(setting).start();
        assert_work_is_dropped(&node, load, counter);
    }

    for server in Servers::by_engine(Engine::Memcached) {
        // 4 MB of memory, and errors instead of evictions.
        let node = server.launch().arg("-m4").arg("-M").start();
        assert_work_is_dropped(&node, &format!("set a 0 0 2000000\r\n{value}"), "store_too_large");
        let items: Vec<_> =
            (0..50).map(|key| format!("set {key} 0 0 200000\r\n{}", &value[..200_000])).collect();
        assert_work_is_dropped(&node, &items.join("\r\n"), "store_no_memory");
        assert_fires(&node, "work-dropped", "the slab class for items of up to");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_that_share_an_id_are_reported() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        // The spec puts two servers and three sentinels on one host, so they need consecutive ports.
        let mut ports = Port::reserve_range(5, false).into_iter();
        let servers: Vec<_> = ports.by_ref().take(2).map(|port| server.launch().port(port).start()).collect();
        let monitor = format!("sentinel monitor pages 127.0.0.1 {} 2", servers[0].port());
        // Two of the three sentinels have the same ID.
        let mut set = Vec::new();
        for (port, digit) in ports.zip(["a", "a", "b"]) {
            let id = format!("sentinel myid {}", digit.repeat(40));
            set.push(server.launch_sentinel().port(port).line(id).line(&monitor).start());
        }
        let (_dir, spec) = spec_for(
            &servers[0],
            &format!(
                "initial-primary = 'a'\nsurvives = 'nothing'\nsentinel = {{ set = 'main', quorum = 2 }}\n\
                 [sentinels.main]\nengine = '{}'\nversion = '{}'\nhosts = ['a', 'a', 'a']\nport = {}",
                server.engine.name(),
                server.version,
                set[0].port()
            ),
        );
        change_topology(&spec, "sentinel");

        assert_fires_with(&[&spec, "sentinels-main"], "incomplete-sentinel-set", "only 1 of the 2");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_that_an_acl_keeps_apart_are_not_called_missing() {
    let server = Servers::get(Engine::Redis, "7.0");
    let replica_set = replicated(server, 1, &[]);
    let set = sentinels(server, &replica_set, "shop", 2, 2);
    for sentinel in &set {
        run(sentinel, "ACL SETUSER default -ping");
    }
    assert_fires(&replica_set.primary, "no-quorum", "both nodes are running");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_client_that_cannot_select_its_database_is_reported() {
    let node = Servers::get(Engine::Redis, "7.4").launch().line("databases 1").start();
    std::thread::scope(|scope| {
        let check = scope.spawn(|| assert_fires(&node, "commands-failing", "database-out-of-range"));
        while !check.is_finished() {
            node.try_command(&["SELECT", "12"]).unwrap_err();
        }
        assert_eq!(check.join().unwrap(), 1);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_node_without_slots_is_reported_before_and_after_it_is_forgotten() {
    let nodes = cluster_nodes(Servers::get(Engine::Redis, "7.0"), 4, &[]);
    join_into_cluster(&nodes[..3]);
    run(&nodes[3], &format!("CLUSTER MEET 127.0.0.1 {}", nodes[0].port()));
    wait_for_cluster(&nodes);
    assert_eq!(assert_fires(&nodes[0], "uneven-shards", "1 of 4 primaries owns no slots"), 0);

    let id = nodes[3].command_text(&["CLUSTER", "MYID"]);
    nodes[..3].iter().for_each(|node| run(node, &format!("CLUSTER FORGET {id}")));
    assert_eq!(assert_fires(&nodes[3], "stale-address", "peers that do not list it"), 1);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_older_replica_of_valkey_9_1_only_fails_on_field_ttls() {
    let valkey = Servers::get(Engine::Valkey, "9.1");
    let mut set = replicated(valkey, 1, &["repl-diskless-sync-delay 0"]);
    let older = Servers::get(Engine::Redis, "7.2")
        .launch()
        .line(format!("replicaof 127.0.0.1 {}", set.primary.port()))
        .start();
    wait_for_replica(&older);
    set.replicas.push(older);
    let _sentinels = sentinels(valkey, &set, "shop", 3, 2);
    wait::until("the set is healthy", || analyze(&[&url_arg(&set.primary)]).0 == 0);

    run(&set.primary, "HSETEX session EX 1000 FIELDS 1 name value");
    assert_fires(&set.primary, "broken-failover", "hashes with field TTLs");
}
