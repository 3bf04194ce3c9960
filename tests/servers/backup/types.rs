//! Generated values of every type go from each server into each other one. The servers decide whether they are equal.

use std::collections::BTreeMap;
use std::time::SystemTime;

use cachewright_test_servers::random::seed;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers, Version};
use fastrand::Rng;
use redis::{Cmd, Connection, FromRedisValue, Value, cmd};

use super::{expect_restore, restore_command, save, start};
use crate::support::cli::capture;

/// A time in 2096, in milliseconds.
const LATER: u64 = 4_000_000_000_000;

/// Data that only some servers can hold.
struct Feature {
    /// What a refusal must name.
    reason: &'static str,
    since_redis: Version,
    since_valkey: Option<Version>,
    commands: &'static [&'static str],
}

const FEATURES: [Feature; 6] = [
    Feature {
        reason: "functions",
        since_redis: Version(7, 0, 0),
        since_valkey: Some(Version(7, 0, 0)),
        commands: &["FUNCTION LOAD #!lua\tname=tools\nredis.register_function('f',function()end)"],
    },
    Feature {
        reason: "hash fields with a TTL",
        since_redis: Version(7, 4, 0),
        since_valkey: Some(Version(9, 0, 0)),
        commands: &[
            "HSET small a 1 b -4000 c text",
            "HPEXPIREAT small 4000000000777 FIELDS 1 b",
            "EVAL for\ti=1,600\tdo\tredis.call('HSET','large',i,i)redis.call('HEXPIREAT','large',4e9+i,'FIELDS',1,i)end 0",
            "HPERSIST large FIELDS 2 1 300",
        ],
    },
    Feature {
        reason: "vectorset",
        since_redis: Version(8, 0, 0),
        since_valkey: None,
        commands: &["VADD vectors VALUES 2 1 0 east", "VADD vectors VALUES 2 0 1 north"],
    },
    Feature {
        reason: "XADD IDMP",
        since_redis: Version(8, 6, 0),
        since_valkey: None,
        commands: &["XADD s 1-1 n 0", "XCFGSET s IDMP-DURATION 9000", "XADD s IDMP producer first * n 1"],
    },
    Feature {
        reason: "XNACK",
        since_redis: Version(8, 8, 0),
        since_valkey: None,
        commands: &[
            "XADD s 1-1 n 1",
            "XGROUP CREATE s g 0",
            "XREADGROUP GROUP g c STREAMS s >",
            "XNACK s g FAIL IDS 1 1-1",
        ],
    },
    Feature {
        reason: "arrays",
        since_redis: Version(8, 8, 0),
        since_valkey: None,
        commands: &["ARSET sparse 70000 2.5 abc -7 a-longer-string", "ARINSERT cursor a 1"],
    },
];

impl Feature {
    fn is_in(&self, server: &Server) -> bool {
        let since = if server.engine == Engine::Valkey { self.since_valkey } else { Some(self.since_redis) };
        since.is_some_and(|since| server.version >= since)
    }
}

fn query<T: FromRedisValue>(connection: &mut Connection, words: &str, key: &[u8], more: &str) -> T {
    let mut command = Cmd::new();
    command
        .arg(words.split(' ').collect::<Vec<_>>())
        .arg(key)
        .arg(more.split_terminator(' ').collect::<Vec<_>>());
    command.query(connection).unwrap_or_else(|error| panic!("{words} {more}: {error}"))
}

/// An integer of any width, random bytes, or text that compresses well.
fn word(rng: &mut Rng, max_length: usize) -> Vec<u8> {
    let length = rng.usize(..=max_length);
    match rng.u8(..4) {
        0 => (rng.i64(..) >> rng.u32(..64)).to_string().into_bytes(),
        1 => vec![rng.u8(..); length],
        _ => std::iter::repeat_with(|| rng.u8(..)).take(length).collect(),
    }
}

/// Adds keys of each type that every version has, for each pair of a number of elements and their longest length.
fn fill(running: &RunningServer, rng: &mut Rng, sizes: &[(usize, usize)]) {
    let mut pipeline = redis::pipe();
    for (index, &(count, length)) in sizes.iter().enumerate() {
        pipeline.cmd("SELECT").arg(index % 3);
        let names = ["string", "list", "set", "integers", "hash", "sorted", "stream", "hll"]
            .map(|kind| [format!("{kind}{index}:").into_bytes(), word(rng, 60)].concat());
        let [string, list, set, integers, hash, sorted, stream, hll] = &names;
        pipeline.set(word(rng, 60), word(rng, length));
        for id in 1..=count {
            let member = word(rng, length);
            let score =
                [f64::INFINITY, rng.f64(), f64::from(rng.i32(..)), -rng.f64() * 1e300][rng.usize(..4)];
            pipeline.append(string, &member).rpush(list, &member).sadd(set, &member).pfadd(hll, &member);
            pipeline.sadd(integers, rng.i64(..) >> rng.u32(..64)).hset(hash, word(rng, 20), &member);
            pipeline.zadd(sorted, &member, format!("{score:e}"));
            pipeline.cmd("XADD").arg(stream).arg(id).arg(word(rng, 8)).arg(word(rng, 60));
        }
        for group in ["a", "b"] {
            pipeline.cmd("XGROUP").arg("CREATE").arg(stream).arg(group).arg(0);
            for consumer in ["x", "y"] {
                pipeline
                    .cmd("XREADGROUP")
                    .arg(&["GROUP", group, consumer, "COUNT", "2", "STREAMS"])
                    .arg(stream)
                    .arg(">");
            }
        }
        pipeline.cmd("XDEL").arg(stream).arg(1);
        for name in &names {
            if rng.bool() {
                pipeline.cmd("PEXPIREAT").arg(name).arg(LATER + 60_000 * rng.u64(..1000));
            }
        }
    }
    pipeline.exec(&mut running.connect().unwrap()).unwrap();
}

/// All that a server holds, by database and key.
fn contents(running: &RunningServer) -> BTreeMap<String, String> {
    let connection = &mut running.connect().unwrap();
    let mut found = BTreeMap::new();
    if let Ok(Value::Array(libraries)) = running.try_command(&["FUNCTION", "LIST", "WITHCODE"]) {
        found.extend(
            libraries
                .iter()
                .map(|library| (format!("{:?}", library.as_sequence().unwrap().last()), String::new())),
        );
    }
    for database in ["0", "1", "2"] {
        query::<()>(connection, "SELECT", database.as_bytes(), "");
        for key in query::<Vec<Vec<u8>>>(connection, "KEYS", b"*", "") {
            // In whole minutes, because Redis 6 only reports the time that is left.
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
            let left = u64::try_from(query::<i64>(connection, "TTL", &key, ""));
            let expiry = left.ok().map(|left| (now + left + 30).saturating_sub(LATER / 1000) / 60);
            found.insert(
                format!("{database} {}", key.escape_ascii()),
                format!("{expiry:?} {}", describe(connection, &key)),
            );
        }
    }
    found
}

/// The server's own digest where all versions compute it alike, and otherwise the fields.
fn describe(connection: &mut Connection, key: &[u8]) -> String {
    let digest: Value = query(connection, "DEBUG DIGEST-VALUE", key, "");
    match query::<String>(connection, "TYPE", key, "").as_str() {
        "hash" => {
            let fields: BTreeMap<Vec<u8>, Vec<u8>> = query(connection, "HGETALL", key, "");
            let mut command = cmd("HPEXPIRETIME");
            command.arg(key).arg("FIELDS").arg(fields.len()).arg(fields.keys().collect::<Vec<_>>());
            let info: Vec<Value> = query(connection, "COMMAND INFO", b"HPEXPIRETIME", "");
            let times = if info == [Value::Nil] {
                vec![-1_i64; fields.len()]
            } else {
                command.query(connection).unwrap()
            };
            format!("{fields:?} {times:?}")
        }
        "zset" => {
            let members: Vec<(Vec<u8>, f64)> = query(connection, "ZRANGE", key, "0 -1 WITHSCORES");
            format!("{members:?}")
        }
        "stream" => {
            let info: BTreeMap<String, Value> = query(connection, "XINFO STREAM", key, "");
            let producers = info.get("iids-tracked").unwrap_or(&Value::Int(0));
            let mut text = format!("{digest:?} {:?} {producers:?}", info["last-generated-id"]);
            for group in query::<Vec<Vec<Value>>>(connection, "XINFO GROUPS", key, "") {
                let name: String = redis::from_redis_value_ref(&group[1]).unwrap();
                let mut pending: Vec<Vec<Value>> =
                    query(connection, "XPENDING", key, &format!("{name} - + 99"));
                for entry in &mut pending {
                    // The idle time.
                    entry.remove(2);
                }
                // Every version has the first four fields.
                text += &format!("{:?} {pending:?}", &group[..8]);
            }
            text
        }
        "vectorset" => format!("{:?}", query::<Value>(connection, "VSIM", key, "VALUES 2 1 0")),
        _ => format!("{digest:?}"),
    }
}

/// Even a patch release can change how a module saves its values, so the target itself says whether it loads them. True
/// if the source has no vector set.
fn loads_vectors_of(source: &RunningServer, target: &RunningServer) -> bool {
    let Value::BulkString(mut payload) = source.command(&["DUMP", "vectors"]) else { return true };
    // The format in the footer says nothing about the module.
    let footer = payload.len() - 10;
    payload[footer] = 9;
    target.command(&["DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", "1"]);
    let result =
        cmd("RESTORE").arg("probe").arg(1).arg(payload).arg("ABSTTL").exec(&mut target.connect().unwrap());
    target.command(&["DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", "0"]);
    result.is_ok()
}

/// Leaves only a key that a restore must delete, and that a refusal must keep.
fn reset(running: &RunningServer) {
    running.command(&["FLUSHALL"]);
    let _ = running.try_command(&["FUNCTION", "FLUSH"]);
    running.command(&["SET", "old", "1"]);
}

#[track_caller]
fn expect_equal(source: &RunningServer, from: &str, target: &RunningServer, words: &str) {
    reset(target);
    expect_restore(target, &["--accept=data-loss", "--from", from], 0, words);
    let expected = contents(source);
    let found = contents(target);
    let different = expected.keys().chain(found.keys()).find(|key| expected.get(*key) != found.get(*key));
    assert_eq!(different, None, "from {} ({from}) to {}", source.server(), target.server());
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_every_type_arrives_equal_or_is_refused_before_any_change() {
    let rng = &mut Rng::with_seed(seed());
    // With this limit, values above 256 KB are sent in pieces.
    let targets: Vec<RunningServer> =
        Servers::redis_and_valkey().map(|server| start(server, &["maxmemory 16mb"])).collect();
    for (index, server) in Servers::redis_like().enumerate() {
        // The policy decides what a snapshot records about the use of each key.
        let source =
            start(server, &[["maxmemory-policy allkeys-lru", "maxmemory-policy allkeys-lfu"][index % 2]]);
        fill(&source, rng, &[(1, 5), (20, 60), (100, 10), (600, 20), (10, 200), (120, 17_000)]);
        let file = save(&source);
        let sample =
            targets.iter().enumerate().filter(|(number, _)| is_exhaustive() || (number + index) % 2 == 1);
        let targets: Vec<&RunningServer> = sample.map(|(_, target)| target).collect();
        for target in &targets {
            expect_equal(&source, &file, target, "done");
        }
        let url = format!("redis://{}", source.socket_addr());
        expect_equal(&source, &url, targets[index % targets.len()], "done");
        source.command(&["ACL", "SETUSER", "default", "-sync"]);
        expect_equal(&source, &url, targets[(index + 1) % targets.len()], "SCAN and DUMP");

        for feature in FEATURES.iter().filter(|feature| feature.is_in(server)) {
            reset(&source);
            for line in feature.commands {
                source.command(&line.split(' ').collect::<Vec<_>>());
            }
            save(&source);
            for target in &targets {
                if feature.is_in(target.server()) && loads_vectors_of(&source, target) {
                    expect_equal(&source, &file, target, "done");
                    expect_equal(&source, &url, target, "SCAN and DUMP");
                } else {
                    let before = contents(target);
                    expect_restore(target, &["--accept=data-loss", "--from", &file], 1, feature.reason);
                    assert!(contents(target) == before, "the keys have changed");
                }
            }
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_damaged_file_never_crashes_a_server() {
    let rng = &mut Rng::with_seed(seed());
    for server in Servers::redis_and_valkey() {
        let source = start(server, &["rdbchecksum no"]);
        fill(&source, rng, &[(12, 4)]);
        let intact = std::fs::read(save(&source)).unwrap();
        let target = start(server, &[]);
        let settings = target.config_get_all();
        for _ in 0..if is_exhaustive() { 100 } else { 5 } {
            let mut bytes = intact.clone();
            let position = rng.usize(..bytes.len());
            bytes[position] = rng.u8(..);
            std::fs::write(target.dir().join("damaged.rdb"), bytes).unwrap();
            reset(&target);
            let run =
                capture(&mut restore_command(&target, &["--accept=data-loss", "--from", "damaged.rdb"]));
            // The digest reads every value.
            let digest = target.try_command(&["DEBUG", "DIGEST"]);
            assert!(digest.is_ok(), "{server}, byte {position}: {}{}", run.combined_output(), target.log());
            let has_old_key = target.command(&["EXISTS", "old"]) == Value::Int(1);
            assert_eq!(has_old_key, run.code != Some(0), "{server}: {}", run.combined_output());
        }
        assert_eq!(target.config_get_all(), settings);
    }
}
