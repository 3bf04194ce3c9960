//! Migrations from Redis to Valkey: all data must arrive, and `apply` must refuse or undo a migration that would lose
//! some.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left. `site.writer()` starts a client, and its
//! `finish()` fails if an acknowledged write was lost.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use cachewright_test_servers::modules;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::wait::{TIMEOUT, try_until, until};

use crate::support::site::{Site, Spec, Topology};
use crate::support::writer::{Kind, Load, Writer};

const RISKS: &str = "irreversible,takeover,downtime,lockout";
/// Each data type: its name, the Lua arguments of the command that writes it, and the command that reads it. In Lua,
/// `count` is the size of the key and `i` runs from 1 to `count`. In both commands, `KEY` is the name of the key.
const KEYS: [(&str, &str, &str); 7] = [
    ("text", "'SET', KEY, string.rep('x', 300 * count), 'EX', 9000", "GET KEY"),
    ("list", "'RPUSH', KEY, i", "LRANGE KEY 0 -1"),
    ("set", "'SADD', KEY, 'm' .. i", "SORT KEY ALPHA"),
    ("hash", "'HSET', KEY, 'f' .. i, i", "HMGET KEY f1 f3 f2500"),
    ("zset", "'ZADD', KEY, i / 7, 'm' .. i", "ZRANGE KEY 0 -1 WITHSCORES"),
    ("visitors", "'PFADD', KEY, i", "PFCOUNT KEY"),
    ("stream", "'XADD', KEY, i .. '-0', 'f', i", "XRANGE KEY - +"),
];

fn redis(version: &str) -> &'static Server {
    Servers::get(Engine::Redis, version)
}

fn valkey() -> &'static Server {
    Servers::get(Engine::Valkey, "9.1.0")
}

/// Runs a command on the primary that has its key.
fn on_owner(site: &Site, primaries: &[String], words: &[&str]) -> redis::Value {
    primaries
        .iter()
        .find_map(|node| redis::Cmd::new().arg(words).query(&mut site.connect(node)).ok())
        .unwrap_or_else(|| panic!("all primaries refuse {words:?}"))
}

/// A key whose value is compared before and after a migration.
struct SampleKey {
    name: String,
    /// A Lua script that fills the key.
    write_script: String,
    read_command: String,
}

/// A small and a large key of each type, because the servers encode them differently.
fn sample_keys(has_streams: bool) -> Vec<SampleKey> {
    let mut keys = Vec::new();
    for (kind, write, read) in KEYS {
        if kind == "stream" && !has_streams {
            continue;
        }
        for count in [3, 2500] {
            let name = format!("{kind}:{count}");
            // A string gets its size from one call, and the other types from one call for each element.
            let calls = if write.contains("'SET'") { 1 } else { count };
            let write_script =
                format!("local KEY, count = KEYS[1], {count} for i = 1, {calls} do redis.call({write}) end");
            let read_command = read.replace("KEY", &name);
            keys.push(SampleKey { name, write_script, read_command });
        }
    }
    keys
}

fn values(site: &Site, keys: &[SampleKey]) -> BTreeMap<String, redis::Value> {
    let primaries = site.primaries();
    let mut values = BTreeMap::new();
    for key in keys {
        let words: Vec<&str> = key.read_command.split(' ').collect();
        values.insert(key.name.clone(), on_owner(site, &primaries, &words));
    }
    values
}

/// The engine that each node really runs.
fn engines(site: &Site) -> Vec<Engine> {
    let mut engines = Vec::new();
    for node in site.addresses("cache").keys() {
        let info: String = site.query(node, "INFO server");
        engines.push(if info.contains("valkey_version") { Engine::Valkey } else { Engine::Redis });
    }
    engines
}

/// Whether the streams of this Redis version can be migrated to Valkey.
fn can_move_streams(site: &Site) -> bool {
    site.spec.server.version < redis("8.6").version
}

fn writer(site: &Site) -> Writer {
    let mut load = Load::default();
    if !can_move_streams(site) {
        load.kinds.retain(|kind| *kind != Kind::Stream);
    }
    site.writer_with(load)
}

/// Moves a site to Valkey while a client writes, and checks that all values are the same afterwards.
fn migrate(mut site: Site) {
    let keys = sample_keys(can_move_streams(&site));
    let primaries = site.primaries();
    for key in &keys {
        on_owner(&site, &primaries, &["EVAL", &key.write_script, "1", &key.name]);
    }
    let before = values(&site, &keys);

    let writer = writer(&site);
    site.spec.server = valkey();
    let printed = site.apply(RISKS);
    writer.finish();
    assert!(printed.contains("compare the keys of") && !printed.contains("could not compare"), "{printed}");
    assert!(engines(&site).iter().all(|engine| *engine == Engine::Valkey));
    assert_eq!(values(&site, &keys), before);

    // Without the settings of the migration, every node must be able to load its files.
    site.succeed(&["apply", "--yes", "--restart", "--accept=downtime"]);
    assert_eq!(values(&site, &keys), before);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_redis_moves_to_valkey_under_a_writer() {
    in_parallel([redis("7.4"), redis("8.8")], |server| {
        migrate(Site::local(if server.version < redis("8.8").version {
            Spec::new(server, Topology::Cluster)
        } else {
            Spec { persists: true, ..Spec::new(server, Topology::Sentinel) }
        }));
    });
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_more_versions_and_topologies_move_to_valkey() {
    let newest = Servers::by_engine(Engine::Redis).last().unwrap();
    for spec in [
        Spec { persists: true, ..Spec::new(redis("7.4"), Topology::Cluster) },
        Spec { persists: true, ..Spec::new(redis("7.4"), Topology::Sentinel) },
        Spec::new(newest, Topology::Sentinel),
        Spec::new(redis("7.2"), Topology::Replicated),
    ] {
        migrate(Site::local(spec));
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults --long"]
fn long_run_a_migration_returns_and_then_succeeds_as_root() {
    let spec = Spec { persists: true, ..Spec::new(redis("8.8"), Topology::Sentinel) };
    let mut site = Site::on_hosts(spec, 3);
    site.apply("");
    expect_failed_migration(&mut site);
    site.spec.server = redis("8.8");
    migrate(site);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn what_valkey_cannot_take_stops_the_plan() {
    let mut site = Site::local(Spec {
        hosts: vec![1, 2],
        modules: vec![modules::search()],
        ..Spec::new(redis("8.8"), Topology::Replicated)
    });
    // Use features of Redis 8.8 that a migration to Valkey must check for.
    for line in [
        "HSETEX cart EX 9000 FIELDS 1 a 1",
        "XADD jobs * a 1",
        "FT.CREATE books SCHEMA title TEXT",
        "DELEX nothing",
    ] {
        site.query::<()>("h1", line);
    }
    let processes = ["h1", "h2"].map(|node| site.info(node, "run_id"));

    site.spec.server = valkey();
    site.spec.modules = Vec::new();
    let run = site.run(&["apply", "--yes", &format!("--accept={RISKS},data-loss")]);
    assert_eq!(run.code, Some(1));
    insta::assert_snapshot!(&run.err[run.err.find("error: ").unwrap()..]);
    assert_eq!(["h1", "h2"].map(|node| site.info(node, "run_id")), processes);
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_cluster_of_redis_8_is_never_mixed_with_valkey() {
    let mut site = Site::local(Spec { replicas: 0, ..Spec::new(redis("8.8"), Topology::Cluster) });
    site.spec.server = valkey();
    let run = site.run(&["apply", "--yes", &format!("--accept={RISKS},data-loss")]);
    assert!(run.code == Some(1) && run.err.contains("cannot be in one cluster"), "{run:?}");
    assert_eq!(engines(&site), [Engine::Redis; 3]);
}

/// Tries a migration while a client sends `BITOP DIFF`, and expects `apply` to return to Redis. Valkey has `BITOP`, but
/// not this option, so the problem only shows once a Valkey replica drops the writes.
fn expect_failed_migration(site: &mut Site) {
    let mut client = site.connect("h1");
    let is_done = AtomicBool::new(false);
    site.query::<()>("h1", "MSET a x b y");
    let writer = writer(site);
    site.spec.server = valkey();

    let run = thread::scope(|scope| {
        scope.spawn(|| {
            let mut number = 0;
            try_until(10 * TIMEOUT, || {
                number += 1;
                redis::cmd("BITOP")
                    .arg(("DIFF", format!("bits:{number}"), "a", "b"))
                    .exec(&mut client)
                    .unwrap();
                is_done.load(Ordering::Relaxed).then_some(())
            })
        });
        let run = site.run(&["apply", "--yes", &format!("--accept={RISKS}")]);
        is_done.store(true, Ordering::Relaxed);
        run
    });

    let printed = run.combined_output().split_whitespace().collect::<Vec<_>>().join(" ");
    let expected = ["`bits:", "among them BITOP", "run their old engine again"];
    assert!(
        run.code == Some(1) && expected.iter().all(|text| printed.contains(text)),
        "{}",
        run.combined_output()
    );
    assert!(engines(site).iter().all(|engine| *engine == Engine::Redis));
    assert_eq!(site.primaries(), ["h1"]);
    writer.finish();
    site.wait_for_replicas();
    assert_eq!(site.query::<usize>("h2", "DBSIZE"), site.key_count());
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_replica_that_drops_writes_returns_to_redis() {
    let mut site = Site::local(Spec { persists: true, ..Spec::new(redis("8.8"), Topology::Replicated) });
    expect_failed_migration(&mut site);

    // A run that is killed leaves the replica unable to be promoted, and the next one goes on.
    let mut run = site
        .command(&["apply", "--yes", &format!("--accept={RISKS}")])
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    until("the replica runs Valkey", || {
        let info =
            site.try_connect("h2").and_then(|mut client| redis::cmd("INFO").query::<String>(&mut client));
        info.is_ok_and(|info| info.contains("valkey_version"))
    });
    run.kill().unwrap();
    run.wait().unwrap();
    assert_eq!(site.info("h2", "slave_priority"), "0");
    let keys = site.key_count();
    site.apply(RISKS);
    assert_eq!((engines(&site), site.key_count()), (vec![Engine::Valkey; 3], keys));
}
