//! A switchover must leave no client, sentinel or ACL change behind. A run must also report failovers that it did not
//! plan, and checks that it could not make.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use super::dead_primary::replica_of;
use super::refusals::assert_refused;
use crate::support::cli::capture;
use crate::support::site::{Site, Spec, Topology};

/// Redis 6.0 and a set with a single sentinel take code paths that the other tests do not reach.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_sentinels_follow_a_switchover() {
    let oldest = Servers::get_or_newer(Engine::Redis, "6.0");
    let mut specs = vec![
        Spec::new(oldest, Topology::Sentinel),
        Spec { sentinels: vec![1], ..Spec::new(newest(Engine::Valkey), Topology::Sentinel) },
    ];
    if is_exhaustive() {
        specs.extend(Servers::redis_and_valkey().map(|server| Spec::new(server, Topology::Sentinel)));
    }
    for spec in specs {
        let site = Site::local(spec);
        let writer = site.writer();
        let users: Vec<String> = site.query("h1", "ACL LIST");
        for to in ["h3", "h1"] {
            site.succeed(&["failover", "cache", "--to", to, "--yes", "--accept=data-loss,downtime"]);
            assert_eq!(site.primaries(), [to]);
        }
        assert_eq!(site.query::<Vec<String>>("h1", "ACL LIST"), users);
        assert!(site.succeed(&["plan"]).ends_with("nothing to do\n"));
        println!("{}: {:?}", site.spec.server, writer.finish());
    }
}

/// The servers on which both switchovers are tested: that of `failover`, and that of a stopping container.
pub(crate) const SERVERS: [(Engine, &str); 4] =
    [(Engine::Redis, "6.2"), (Engine::Redis, "7.4"), (Engine::Redis, "8.8"), (Engine::Valkey, "9.1")];
/// The settings that change what a server does during a switchover. Their values are as `CONFIG GET` shows them.
pub(crate) const SETTINGS: [(&str, &str); 5] = [
    ("appendfsync", "always"),
    ("io-threads", "2"),
    ("min-replicas-to-write", "1"),
    ("repl-diskless-load", "swapdb"),
    ("replica-serve-stale-data", "no"),
];

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_switchover_works_with_unusual_settings() {
    for server in Servers::get_each(&SERVERS) {
        let mut spec = Spec { persists: true, ..Spec::new(server, Topology::Sentinel) };
        for (name, value) in SETTINGS {
            spec.set(name, format!("'{value}'"));
        }
        let site = Site::local(spec);
        let writer = site.writer();
        site.succeed(&["failover", "cache", "--to", "h2", "--yes", "--accept=downtime"]);
        assert_eq!(site.primaries(), ["h2"]);
        writer.finish();
        site.succeed(&["drift"]);
    }
}

/// Pops an item that does not fit into a socket, and only reads it once `change` has stopped the writes.
fn assert_large_reply_survives(site: &mut Site, user: &str, change: impl FnOnce(&mut Site)) {
    let item = vec![b'x'; 6 << 20];
    let mut admin = site.connect("h1");
    let mut worker = site.connect("h1");
    let password = std::fs::read_to_string(site.path("site/secrets/APP")).unwrap();
    redis::pipe().cmd("AUTH").arg(user).arg(password).rpush("jobs", &item).exec(&mut worker).unwrap();
    worker.send_packed_command(b"LPOP jobs\r\n").unwrap();
    site.query::<()>("h1", "CONFIG RESETSTAT");
    let reader = std::thread::spawn(move || {
        until("writes are paused, or the connection is closed", || {
            let stats = redis::cmd("INFO").arg("commandstats").query::<String>(&mut admin);
            stats.map_or(true, |stats| stats.contains("client|pause"))
        });
        worker.recv_response()
    });
    change(site);
    assert!(reader.join().unwrap().unwrap() == redis::Value::BulkString(item), "the reader got another item");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_large_reply_arrives_before_its_connection_is_closed() {
    let mut spec = Spec::new(newest(Engine::Redis), Topology::Standalone);
    spec.extra = "users.old = { password.env = 'APP', rules = '~jobs +rpush +lpop' }".to_owned();
    let mut site = Site::local(spec);
    assert_large_reply_survives(&mut site, "old", |site| {
        site.spec.extra.clear();
        site.succeed(&["apply", "--yes", "--accept=lockout"]);
    });
    assert_large_reply_survives(&mut site, "app", |site| {
        site.succeed(&["apply", "--restart", "--yes", "--accept=downtime,data-loss"]);
    });

    // A client that never reads does not stop the run.
    let mut stuck = site.connect("h1");
    stuck.send_packed_command(b"SETRANGE large 9000000 x\r\nGET large\r\n").unwrap();
    let run = site.run(&["apply", "--restart", "--yes", "--accept=downtime,data-loss"]);
    assert!(run.err.contains("1 client of cache did not read"), "{}", run.combined_output());
}

/// Connects clients with the name `listener` that wait for something, and send nothing more.
fn listen(site: &Site, node: &str) -> Vec<redis::Connection> {
    // The RESP version and the command of each client.
    let lines = [
        ("2", "SUBSCRIBE __keyevent@0__:expired"),
        ("3", "PSUBSCRIBE news*"),
        ("2", "SSUBSCRIBE {b}news"),
        ("3", "XREAD BLOCK 0 STREAMS {b}stream $"),
    ];
    site.query::<()>(node, "ACL SETUSER admin allchannels");
    let mut connections = Vec::new();
    for (protocol, line) in lines {
        let mut connection = site.connect(node);
        let mut pipeline = redis::pipe();
        pipeline.cmd("HELLO").arg(protocol).arg("SETNAME").arg("listener");
        pipeline.add_command(redis::Cmd::new().arg(line.split(' ').collect::<Vec<_>>()).clone());
        connection.send_packed_command(&pipeline.get_packed_pipeline()).unwrap();
        connections.push(connection);
    }
    until("all of them wait", || count_listeners(site, node) == lines.len());
    connections
}

/// Counts the clients from [`listen`] that are still subscribed or blocked.
fn count_listeners(site: &Site, node: &str) -> usize {
    let list: String = site.query(node, "CLIENT LIST");
    // `flags=N` is an ordinary client, which waits for nothing.
    list.lines().filter(|line| line.contains(" name=listener ") && !line.contains(" flags=N ")).count()
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_no_subscriber_or_blocked_reader_stays_on_the_old_primary() {
    for topology in [Topology::Sentinel, Topology::Replicated, Topology::Cluster] {
        let mut spec = Spec::new(newest(Engine::Valkey), topology);
        spec.set("notify-keyspace-events", "\"Ex\"");
        let site = Site::local(spec);
        // In a cluster, the first primary has the slot of `b`.
        let old = &site.primaries()[0];
        let _listeners = listen(&site, old);
        site.succeed(&["failover", "cache", "--to", &replica_of(&site, old), "--yes"]);
        assert_eq!(count_listeners(&site, old), 0, "{topology:?}");
    }
}

/// An election that comes too soon after the previous one would pause writes for five seconds, and fail.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_shard_switches_back_and_forth() {
    let mut servers = vec![newest(Engine::Redis)];
    if is_exhaustive() {
        servers = Servers::redis_and_valkey().collect();
    }
    for server in servers {
        let mut spec = Spec::new(server, Topology::Cluster);
        spec.set("cluster-node-timeout", 2000);
        let site = Site::local(spec);
        let writer = site.writer();
        let first = &site.primaries()[0];
        let second = &replica_of(&site, first);
        let there_and_back = [second, first, second].map(|to| vec!["failover", "cache", "--to", to]);
        let restarts = [vec!["apply", "--restart"], vec!["apply", "--restart"]];
        for args in there_and_back.into_iter().chain(restarts) {
            let run = site.run(&[&args[..], &["--yes"]].concat());
            let is_elected = run.code == Some(0) && !run.err.contains("did not elect");
            assert!(is_elected, "{server} {args:?}:\n{}", run.combined_output());
        }
        assert_eq!(site.info(second, "role"), "master");
        println!("{server}: {:?}", writer.finish());
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_run_reports_a_failover_that_it_did_not_plan_and_what_it_cannot_see() {
    let mut site = Site::local(Spec::new(newest(Engine::Redis), Topology::Replicated));
    site.writer().finish();
    // Without the snapshot of its first sync, h2 needs a full one. That holds the run after its first restart.
    let (_, dir): (String, String) = site.query("h2", "CONFIG GET dir");
    std::fs::remove_file(format!("{dir}/dump.rdb")).unwrap();
    let () = site.query("h1", "CONFIG SET repl-diskless-sync-delay 1000");
    // Without `CLIENT LIST`, the run cannot look for other runs.
    let () = site.query("h1", "ACL SETUSER admin -client|list");
    site.spec.set("databases", 20);
    let mut command = site.command(&["apply", "cache/h2", "cache/h3", "--yes", "--accept=downtime"]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until("h2 waits for its data", || site.query::<String>("h1", "INFO replication").contains("wait_bgsave"));

    // Fail over behind the back of the run. Without a write, the offsets would show that nothing is lost.
    let () = site.query("h1", "SET during the-run");
    let () = site.query("h1", "FAILOVER");
    until("h3 is the primary", || site.info("h3", "role") == "master");
    let () = site.query("h1", "CONFIG SET repl-diskless-sync-delay 0");

    let output = child.wait_with_output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    assert!(out.ends_with(", but writes may have been lost\n"), "{out}{err}");
    assert_eq!(output.status.code(), Some(1));
    assert!(
        err.contains("cannot tell whether another run is changing cache/h1: the server refuses: NOPERM"),
        "{err}"
    );
    assert!(err.contains("cache/h3 became a primary in a failover that was not planned"), "{err}");
    assert!(err.contains("keys changed during the run"), "{err}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_data_directory_that_cannot_be_listed_does_not_count_as_empty() {
    let site = Site::local(Spec::new(newest(Engine::Redis), Topology::Standalone));
    site.crash("h1");

    // Put an `ls` that always fails into the PATH. Real permissions would not stop root.
    let dir = site.path("bin");
    let ls = dir.join("ls");
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(&ls, "#!/bin/sh\necho 'ls: Permission denied' >&2\nexit 2\n").unwrap();
    std::fs::set_permissions(&ls, Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", dir.display(), std::env::var("PATH").unwrap());
    let run = capture(site.command(&["plan"]).env("PATH", path));
    assert_refused(&run, "cannot tell whether cache/h1 has data: ls: Permission denied");
}
