//! What should change.

use std::io::{Read, Write};
use std::net::TcpStream;

use cachewright::analyze::{Node, analyze};
use cachewright::diagnostic::Suggestion;
use cachewright::live::{Route, State};
use cachewright::spec::Date;

use super::numbers::reading;
use super::{fires, fires_with, is_silent, repeat, run, spec_for, under_load, url};
use crate::support::running::Running;
use crate::support::servers::{Engine, Servers, in_parallel};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn only_a_declared_cache_is_told_to_evict() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let one = server.launch().start();
        repeat(&one, 2000, "SETRANGE # 2000 x");
        let used: u64 = one.info("used_memory").unwrap().parse().unwrap();
        run(&one, &format!("CONFIG SET maxmemory {}", used + used / 8));
        assert_eq!(
            fires(&one, "cannot-evict", "raise the limit if the hosts have the memory: `maxmemory "),
            0
        );
        let (_folder, spec) =
            spec_for(&one, "purpose = \"cache\"\nconfig.maxmemory-policy = \"noeviction\"\n");
        fires_with(&[&spec], "cannot-evict", &format!(r#"`maxmemory-policy = \"allkeys-lru\"` ({spec}:10)"#));
        run(&one, "CONFIG SET maxmemory-policy allkeys-lru");
        fires(&one, "keys-without-ttl", "100%");
        repeat(&one, 2000, "EXPIRE # 1000");
        is_silent(&one);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn samples_find_big_hot_and_outgrown_keys() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let lines = ["maxmemory-policy allkeys-lfu", "lfu-log-factor 0", "hash-max-ziplist-entries 32"];
        let one = server.launch().lines(lines).start();
        let fields = |count| (0..count).map(|field| format!("f{field} 1")).collect::<Vec<_>>().join(" ");
        repeat(&one, 50, &format!("HSET h# {}", fields(30)));
        is_silent(&one);
        repeat(&one, 20, &format!("HSET h# {}", fields(40)));
        fires(&one, "outgrown-encoding", "-entries 64`");
        run(&one, "SETRANGE report 2000000 x");
        fires(&one, "big-keys", "`report`");
        repeat(&one, 200, "HGET h7 f1");
        fires(&one, "hot-keys", "`h7`");
        let slow = "for i = 1, 2e7 do end";
        for _ in 0..5 {
            one.command(&["EVAL", slow, "0"]);
        }
        fires(&one, "slow-commands", "EVAL");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn load_shows_churn_and_tracked_keys() {
    let server = Servers::get(Engine::Redis, "8.6");
    let one = server.launch().start();
    under_load(
        || repeat(&one, 5, "INCR visits"),
        || {
            fires(&one, "connection-churn", "pool");
            fires_with(&[&url(&one), "--hot-keys"], "hot-keys", "`visits`");
        },
    );
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn deleted_keys_leave_gaps() {
    let server = Servers::get(Engine::Redis, "7.0");
    let one = server.launch().start();
    one.command(&["EVAL", "for i = 1, 200000 do redis.call('SETRANGE', i, 1000, 'x') end", "0"]);
    is_silent(&one);
    one.command(&["EVAL", "for i = 1, 200000 do if i % 4 > 0 then redis.call('DEL', i) end end", "0"]);
    fires(&one, "fragmented-memory", "activedefrag");
}

/// No test can wait for a week, so this changes the uptime in a real answer.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn memory_is_unused_after_a_week() {
    let server = Servers::get(Engine::Redis, "7.0");
    let one = server.launch().line("maxmemory 4gb").start();
    is_silent(&one);
    let (server, mut last) = reading(&one);
    let State::Server(state) = &mut last.state else { panic!("{last:?}") };
    *state.info.get_mut("uptime_in_days").unwrap() = "7".to_owned();
    let nodes = [Node {
        group: String::new(),
        name: String::new(),
        declared: None,
        route: Route { address: server.address, via: None, login: None, tls_options: Vec::new() },
        first: last.clone(),
        last,
        now: time::OffsetDateTime::UNIX_EPOCH,
        samples: Ok(Vec::new()),
        tracked: Ok(Vec::new()),
    }];
    let today = Date { year: 2026, month: 1, day: 1 };
    let diagnostic = &analyze(&nodes, None, today)[0].nodes[0].diagnostics[0];
    assert_eq!(diagnostic.rule.name, "unused-memory");
    assert_eq!(diagnostic.help[0].suggestion, Some(Suggestion::set("maxmemory", "256mb")));
}

/// Sends a command to memcached for each number, which replaces `#`.
fn send(one: &Running, times: u32, command: &str) {
    let mut stream = TcpStream::connect(one.socket()).unwrap();
    let all: String = (0..times).map(|number| command.replace('#', &number.to_string())).collect();
    stream.write_all((all + "quit\r\n").as_bytes()).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn memcached_wastes_and_evicts() {
    let set = |bytes| format!("set {bytes}-# 0 0 {bytes} noreply\r\n{}\r\n", "x".repeat(bytes));
    for server in Servers::of(Engine::Memcached) {
        let one = server.launch().arg("-m16").arg("-f2").arg("-oslab_automove=0").start();
        send(&one, 3, &set(800));
        send(&one, 4, "get 800-#\r\n");
        is_silent(&one);
        assert_eq!(super::analyze(&[&url(&one)]).1["metrics"]["hitRate"], 75);
        send(&one, 15_000, &set(800));
        fires(&one, "wasted-slabs", "`-f 1.15`");
        fires(&one, "evicted-unread", "`-m 24`");
        send(&one, 15_000, "delete 800-# noreply\r\n");
        under_load(
            || send(&one, 1000, &set(2900)),
            || assert_eq!(fires(&one, "wasted-slabs", "slab_automove"), 0),
        );
    }
}
