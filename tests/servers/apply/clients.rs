//! Tests of the test clients in tests/support/writer, which the other tests rely on to notice lost writes and outages.
//! Each test here does harm on purpose, and expects the clients to report exactly that harm.
//!
//! A *writer* writes the keys of its `Load` over and over; a *round* writes each of them once. `Damage` is what it
//! finds wrong with the data afterwards, and a `Symptom` is an error that it saw while it ran.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::wait::until;

use super::changes::newest;
use crate::support::site::{Site, Spec, Topology};
use crate::support::writer::memcached::{self, Items};
use crate::support::writer::{Ballast, Damage, Kind, Listener, Load, Route, Symptom, Writer};

/// One key of each kind in database 0, such as `k:Set`, and one in database 1, such as `other:Set`.
fn small_load() -> Load {
    let keys = ["k", "other"].map(|prefix| vec![prefix.as_bytes().to_vec(); Kind::ALL.len()]);
    Load { keys: keys.concat(), databases: vec![0, 1], ..Load::default() }
}

/// [`small_load`], plus two large keys, a blocking reader, and a database that is only used later.
fn varied_load() -> Load {
    Load {
        late_database: Some(2),
        ballast: vec![
            Ballast::Members { key: "huge".to_owned(), count: 15_000 },
            Ballast::Bytes { key: "blob".to_owned(), count: 1000 },
        ],
        listeners: vec![Listener::BlockingRead],
        ..small_load()
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_checker_notices_each_kind_of_damage() {
    let site = Site::local(Spec::new(newest(Engine::Redis), Topology::Standalone));
    // A Lua script that damages a key, that key as `DATABASE/NAME`, and the damage that the checker must report.
    let cases = [
        ("call('SPOP', 'k:Set')", "0/k:Set", Damage::Missing),
        ("call('SELECT', 1) call('LPOP', 'other:List')", "1/other:List", Damage::Missing),
        ("call('SELECT', 2) call('ZPOPMAX', 'k:SortedSet')", "2/k:SortedSet", Damage::Missing),
        ("call('DEL', 'k:Hash')", "0/k:Hash", Damage::Missing),
        ("call('SET', 'k:Text', '')", "0/k:Text", Damage::Missing),
        ("call('XTRIM', 'k:Stream', 'MAXLEN', 0)", "0/k:Stream", Damage::Missing),
        ("call('DECR', 'k:Register')", "0/k:Register", Damage::Missing),
        ("call('DECR', 'k:Counter')", "0/k:Counter", Damage::Missing),
        ("call('SPOP', 'huge')", "0/huge", Damage::Missing),
        ("call('DEL', 'blob')", "0/blob", Damage::Missing),
        ("call('SUNIONSTORE', 'k:Session', 'k:Session', 'copy')", "0/k:Session", Damage::Revived),
        ("call('PERSIST', 'k:Expiring')", "0/k:Expiring", Damage::Ttl),
        ("call('EXPIRE', 'k:Expiring', 600)", "0/k:Expiring", Damage::Ttl),
        ("call('EXPIRE', 'k:Set', 600)", "0/k:Set", Damage::Ttl),
        ("call('XGROUP', 'DESTROY', 'k:Stream', 'workers')", "0/k:Stream", Damage::Group),
        ("call('XGROUP', 'SETID', 'k:Stream', 'workers', 0)", "0/k:Stream", Damage::Group),
        ("call('XGROUP', 'DELCONSUMER', 'k:Stream', 'workers', 'worker')", "0/k:Stream", Damage::Group),
        ("call('INCR', 'k:Counter')", "0/k:Counter", Damage::Corrupt),
        ("call('RPUSH', 'k:List', call('LINDEX', 'k:List', 0))", "0/k:List", Damage::Corrupt),
    ];
    for (script, key, damage) in cases {
        site.query::<()>("h1", "FLUSHALL");
        let writer = site.writer_with(varied_load());
        assert!(!site.query::<String>("h1", "INFO keyspace").contains("db2"));
        writer.open_late_database();
        // The copy lets a script bring back a session after the client has deleted it.
        until("the session exists", || site.query::<usize>("h1", "SUNIONSTORE copy k:Session") == 1);
        (0..4).for_each(|_| writer.wait_for_round());

        let script = format!("local call = redis.call {script}");
        redis::cmd("EVAL").arg(&script).arg(0).exec(&mut site.connect("h1")).unwrap();
        // Later writes must not hide the damage.
        (0..2).for_each(|_| writer.wait_for_round());

        let outcome = writer.check();
        let found: BTreeSet<_> =
            outcome.lost.iter().map(|write| (write.key.as_str(), write.damage)).collect();
        assert_eq!(found, BTreeSet::from([(key, damage)]), "{script}");
        assert!(outcome.symptoms.is_empty(), "{outcome:?}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_clients_notice_refusals_and_stalls_and_lose_no_write_to_them() {
    let mut spec = Spec::new(newest(Engine::Redis), Topology::Standalone);
    spec.persists = true;
    let site = Site::local(spec);

    // The server refuses writes for a while.
    let cases = [
        ("ACL SETUSER app -@write", "ACL SETUSER app +@write", Symptom::Denied),
        ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 32mb", Symptom::OutOfMemory),
    ];
    for (harm, repair, symptom) in cases {
        let writer = site.writer_with(small_load());
        site.query::<()>("h1", harm);
        until("the client is refused", || writer.symptoms().contains_key(&symptom));
        site.query::<()>("h1", repair);
        assert_eq!(writer.finish().symptoms.into_keys().collect::<Vec<_>>(), [symptom]);
    }

    // The server is down until `apply` starts it again.
    let writer = site.writer_with(small_load());
    site.query::<()>("h1", "CLIENT PAUSE 60000 WRITE");
    site.stop_with("h1", "TERM");
    assert!(!writer.can_write());
    site.apply("");
    assert_eq!(writer.finish().symptoms.into_keys().collect::<Vec<_>>(), [Symptom::Outage, Symptom::Stuck]);

    // A short pause is measured as a stall, but is no symptom.
    let writer = site.writer_with(small_load());
    site.query::<()>("h1", "CLIENT PAUSE 1000");
    let outcome = writer.finish();
    // A client that gets no processor for a while can see the pause in two parts.
    assert!(outcome.longest_stall > Duration::from_millis(400), "{outcome:?}");
    assert!(outcome.symptoms.is_empty(), "{outcome:?}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_checker_notices_a_lost_reply() {
    let site = Site::local(Spec::new(newest(Engine::Redis), Topology::Standalone));
    let is_blocked = |count: &str| site.info("h1", "blocked_clients") == count;
    for kind in [Kind::List, Kind::Register, Kind::Counter, Kind::Session] {
        let writer =
            site.writer_with(Load { keys: vec![b"k".to_vec()], kinds: vec![kind], ..Load::default() });
        // Paused clients resume in their order, and all in one turn: first the write, and then the kill.
        site.query::<()>("h1", "CLIENT PAUSE 60000 WRITE");
        until("the client waits", || is_blocked("1"));
        let mut killer = site.connect("h1");
        killer.send_packed_command(b"DEL nothing\r\nCLIENT KILL USER app\r\n").unwrap();
        until("the kill waits", || is_blocked("2"));
        site.query::<()>("h1", "CLIENT UNPAUSE");
        assert_eq!(writer.check().symptoms.into_keys().collect::<Vec<_>>(), [Symptom::LostReply], "{kind:?}");
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_listeners_on_another_server_are_noticed() {
    let mut spec = Spec::new(newest(Engine::Redis), Topology::Standalone);
    spec.hosts = vec![1, 2];
    let site = Site::local(spec);
    for node in ["h1", "h2"] {
        site.query::<()>(node, "ACL SETUSER app allchannels");
    }
    let route = |node: &str| Route::Servers(vec![site.addresses("cache")[node].clone()]);
    let listeners = [Listener::BlockingRead, Listener::Subscriber];
    let load = Load { listeners: listeners.to_vec(), ..small_load() };
    let writer = Writer::with_load(route("h1"), site.app(), load);
    // The writes move to h2, while the listeners keep waiting on h1.
    writer.reconnect(route("h2"), site.app());
    assert_eq!(writer.check().symptoms.into_keys().collect::<Vec<_>>(), listeners.map(Symptom::LeftBehind));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_memcached_client_notices_lost_and_wrong_items() {
    let server = newest(Engine::Memcached).launch().start();
    let address = server.socket_addr().to_string();
    let cases = [
        ("touch register 0", Items::Kept),
        ("flush_all", Items::Missing),
        ("incr counter 1", Items::Wrong),
        ("set session 0 0 1\r\nx", Items::Wrong),
    ];
    for (request, items) in cases {
        memcached::store(&address).unwrap();
        let mut stream = TcpStream::connect(&address).unwrap();
        write!(stream, "{request}\r\n").unwrap();
        // Wait for the reply to begin.
        stream.read_exact(&mut [0]).unwrap();
        assert_eq!(memcached::check(&address).unwrap(), items, "{request}");
    }
}
