//! Rules of `analyze` that recommend changes.
//!
//! `assert_fires(node, rule, text)` waits until `analyze` has a finding of that rule with that text. It returns the
//! exit code, which recommendations leave at 0. `run_repeatedly` replaces `#` in its command with a counter.

use std::io::{Read, Write};
use std::net::TcpStream;

use cachewright_analyze::{MeasuredNode, analyze};
use cachewright_diagnostic::Suggestion;
use cachewright_live::{ConnectionDetails, NodeState};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};

use super::metrics::take_reading;
use super::{
    assert_fires, assert_fires_with, assert_healthy, run, run_repeatedly, spec_for, under_load, url_arg,
};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn eviction_is_only_recommended_for_a_declared_cache() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let node = server.launch().start();
        run_repeatedly(&node, 2000, "SETRANGE # 2000 x");
        let used: u64 = node.info_field("used_memory").unwrap().parse().unwrap();
        // The server is then almost 90% full.
        run(&node, &format!("CONFIG SET maxmemory {}", used + used / 8));

        // Without a spec, the data may not be a cache, so the advice is more memory.
        assert_eq!(
            assert_fires(&node, "cannot-evict", "raise the limit if the hosts have the memory: `maxmemory "),
            0
        );

        let (_dir, spec) = spec_for(&node, "purpose = \"cache\"\nconfig.maxmemory-policy = \"noeviction\"\n");
        assert_fires_with(
            &[&spec],
            "cannot-evict",
            &format!(r#"`maxmemory-policy = \"allkeys-lru\"` ({spec}:10)"#),
        );

        run(&node, "CONFIG SET maxmemory-policy allkeys-lru");
        assert_fires(&node, "keys-without-ttl", "100%");
        run_repeatedly(&node, 2000, "EXPIRE # 1000");
        assert_healthy(&node);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn samples_find_big_hot_and_outgrown_keys() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let lines = ["maxmemory-policy allkeys-lfu", "lfu-log-factor 0", "hash-max-ziplist-entries 32"];
        let node = server.launch().lines(lines).start();
        let fields = |count| (0..count).map(|field| format!("f{field} 1")).collect::<Vec<_>>().join(" ");
        run_repeatedly(&node, 50, &format!("HSET h# {}", fields(30)));
        assert_healthy(&node);

        // 40 fields are more than the compact encoding allows here.
        run_repeatedly(&node, 20, &format!("HSET h# {}", fields(40)));
        assert_fires(&node, "outgrown-encoding", "-entries 64`");

        run(&node, "SETRANGE report 2000000 x");
        assert_fires(&node, "big-keys", "`report`");

        run_repeatedly(&node, 200, "HGET h7 f1");
        assert_fires(&node, "hot-keys", "`h7`");

        let slow = "for i = 1, 2e7 do end";
        for _ in 0..5 {
            node.command(&["EVAL", slow, "0"]);
        }
        assert_fires(&node, "slow-commands", "EVAL");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn connection_churn_and_hot_keys_are_reported_under_load() {
    let server = Servers::get(Engine::Redis, "8.6");
    let node = server.launch().start();
    under_load(
        // Each call opens a new connection.
        || run_repeatedly(&node, 5, "INCR visits"),
        || {
            assert_fires(&node, "connection-churn", "pool");
            assert_fires_with(&[&url_arg(&node), "--hot-keys"], "hot-keys", "`visits`");
        },
    );
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn deleted_keys_fragment_memory() {
    let server = Servers::get(Engine::Redis, "7.0");
    let node = server.launch().start();
    node.command(&["EVAL", "for i = 1, 200000 do redis.call('SETRANGE', i, 1000, 'x') end", "0"]);
    assert_healthy(&node);

    // Deleting three of four keys leaves gaps all over the allocator's pages.
    node.command(&["EVAL", "for i = 1, 200000 do if i % 4 > 0 then redis.call('DEL', i) end end", "0"]);
    assert_fires(&node, "fragmented-memory", "activedefrag");
}

/// No test can wait for a week, so this changes the uptime in a real reply.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn memory_is_unused_after_a_week() {
    let server = Servers::get(Engine::Redis, "7.0");
    let node = server.launch().line("maxmemory 4gb").start();
    assert_healthy(&node);
    let (server, mut last) = take_reading(&node);
    let NodeState::Server(state) = &mut last.state else { panic!("{last:?}") };
    state.observed.counters.set("uptime_in_days", 7);

    // Only the readings matter for this rule. The other fields are placeholders.
    let nodes = [MeasuredNode {
        place: cachewright_live::Place::default(),
        group_name: String::new(),
        is_linked: false,
        name: String::new(),
        spec_node: None,
        endpoint: cachewright_live::running_endpoint(&server.address, &last.state),
        connection: ConnectionDetails {
            address: server.address,
            origin: cachewright_live::AddressOrigin::Url,
            address_override: None,
            login: None,
            tls_cli_args: Vec::new(),
            shell: cachewright_live::shell::UserShell::default(),
        },
        first_reading: last.clone(),
        last_reading: last,
        now: time::OffsetDateTime::UNIX_EPOCH,
        samples: Ok(Vec::new()),
        keyspaces: Vec::new(),
        key_usage: None,
        has_failed_scan: false,
        may_lack_sentinels: false,
        peer_access: cachewright_live::PeerAccess::default(),
        backup_status: cachewright_live::BackupStatus::default(),
        announced_addresses: Vec::new(),
        hot_keys: Ok(Vec::new()),
    }];

    let today = time::macros::date!(2026 - 01 - 01);
    let analyses = analyze(&nodes, None, today);
    let mut diagnostics = analyses[0].nodes[0].diagnostics.iter();
    let diagnostic = diagnostics.find(|diagnostic| diagnostic.rule.name == "unused-memory").unwrap();
    assert_eq!(diagnostic.help[0].suggestion, Some(Suggestion::set("maxmemory", "256mb")));
}

/// Sends `command` to memcached `times` times, with `#` replaced by the iteration number.
fn send(node: &RunningServer, times: u32, command: &str) {
    let mut stream = TcpStream::connect(node.socket_addr()).unwrap();
    let all: String = (0..times).map(|number| command.replace('#', &number.to_string())).collect();
    stream.write_all((all + "quit\r\n").as_bytes()).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}

/// A command for [`send`] that stores a value of this size under the key `SIZE-#`.
fn set_command(bytes: usize) -> String {
    format!("set {bytes}-# 0 0 {bytes} noreply\r\n{}\r\n", "x".repeat(bytes))
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn wasted_slabs_and_unread_evictions_are_reported() {
    for server in Servers::by_engine(Engine::Memcached) {
        let node = server.launch().arg("-m16").arg("-f2").arg("-oslab_automove=0").start();

        // Three hits and one miss.
        send(&node, 3, &set_command(800));
        send(&node, 4, "get 800-#\r\n");
        assert_healthy(&node);
        assert_eq!(super::analyze(&[&url_arg(&node)]).1["metrics"]["hitRate"], 75);

        // With a growth factor of 2, these items leave much of each chunk empty, and not all of them fit.
        send(&node, 15_000, &set_command(800));
        assert_fires(&node, "wasted-slabs", "`-f 1.15`");
        assert_fires(&node, "evicted-unread", "`-m 24`");

        // Without `slab_automove`, the emptied pages stay in their slab class, while larger items need them.
        send(&node, 15_000, "delete 800-# noreply\r\n");
        under_load(
            || send(&node, 1000, &set_command(2900)),
            || assert_eq!(assert_fires(&node, "wasted-slabs", "slab_automove"), 0),
        );
    }
}
