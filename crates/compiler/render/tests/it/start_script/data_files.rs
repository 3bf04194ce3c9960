//! Data files: after any change in a roll-out, the server starts with all its keys, or start.sh refuses.
//!
//! `StartScript` renders a spec and runs the start.sh of one node, with `DATA` replaced by a temporary directory. Its
//! `prepare` expects success, `assert_fails` expects a refusal, and `roll_out` installs the files of another spec.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::wait;

use super::script::{StartScript, shells};
use super::testbed::write;

fn spec(engine: &str, version: &str, port: u16, config: &str) -> String {
    // Started with a file, Redis 6.0 has no default save points.
    let save = if version.starts_with("6.0") { "save = [\"3600 1\"]\n" } else { "" };
    let aof = if config.contains("appendonly =") { "" } else { "appendonly = false\n" };
    format!(
        "format = 1\nname = \"test\"\n[hosts]\nhere = {{ address = \"127.0.0.1\" }}\n[{engine}.cache]\n\
         version = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"here\"]\nport = {port}\ndata-dir = \"DATA\"\n\
         [{engine}.cache.config]\n{save}{aof}{config}\n"
    )
}

/// A server that start.sh starts.
struct Testbed {
    server: &'static Server,
    port: Port,
    script: StartScript,
}

impl Testbed {
    fn new(server: &'static Server) -> Self {
        let port = Port::reserve();
        let text = spec(server.engine.name(), &server.version.to_string(), port.number(), "");
        Testbed { server, script: StartScript::new(&shells()[0], &text, "cache", "here"), port }
    }

    fn roll_out(&self, config: &str) {
        let engine = self.server.engine.name();
        let version = self.server.version.to_string();
        self.script.roll_out(&spec(engine, &version, self.port.number(), config), "cache", "here");
    }

    fn start(&self) -> RunningServer {
        let socket = SocketAddrV4::new(Ipv4Addr::LOCALHOST, self.port.number());
        self.server
            .launch()
            .via_script(self.script.rendered_dir.join("start.sh"))
            .listening_at(socket)
            .start()
    }

    /// Starts the server with the command that start.sh printed, which has the form `'…-server FILE --OPTION VALUE'`.
    fn start_by_hand(&self, printed: &str) -> RunningServer {
        let (_, command) = printed.split_once("-server ").expect("a command");
        let (file, option) = command.split_once(" --").unwrap();
        let (option, _) = option.split_once('\'').unwrap();
        let socket = SocketAddrV4::new(Ipv4Addr::LOCALHOST, self.port.number());
        let launch = self.server.launch().file(file).listening_at(socket);
        format!("--{option}").split(' ').fold(launch, Launch::arg).start()
    }

    /// The output of `--check` while the server runs.
    fn check(&self) -> String {
        let output =
            self.script.command(&["--check", self.server.binary.to_str().unwrap()]).output().unwrap();
        let printed = String::from_utf8_lossy_owned(output.stderr);
        assert_eq!(
            output.status.success(),
            printed.is_empty() || printed.contains("there is no AOF yet"),
            "{printed}"
        );
        printed
    }
}

fn wait_for_aof(instance: &RunningServer) {
    wait::until("the AOF is there", || {
        ["aof_rewrite_in_progress", "aof_rewrite_scheduled"]
            .iter()
            .all(|field| instance.info_field(field).as_deref() == Some("0"))
    });
}

#[track_caller]
fn assert_keys(instance: &RunningServer, count: i64) {
    assert_eq!(instance.command(&["DBSIZE"]), redis::Value::Int(count), "{}", instance.server());
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_keys_survive_changes_of_data_files() {
    let versions =
        [(Engine::Redis, "6.0"), (Engine::Redis, "7.0"), (Engine::Redis, "8.0"), (Engine::Valkey, "9.1")];
    for server in Servers::get_each(&versions) {
        let testbed = Testbed::new(server);
        let mut instance = testbed.start();
        let fill = "for i = 1, 1000 do redis.call('SET', 'key' .. i, i) end";
        instance.command(&["EVAL", fill, "0"]);

        // Turn the AOF on, although only a snapshot exists.
        testbed.roll_out("appendonly = true");
        instance.restart();
        assert_keys(&instance, 1000);
        instance.command(&["SET", "more", "1"]);
        instance.crash();
        instance.try_start_again().unwrap();
        assert_keys(&instance, 1001);

        // Rename all data files.
        let mut names = "dbfilename = \"a new.rdb\"\nappendfilename = \"new.aof\"\n".to_owned();
        if server.minor() != "6.0" {
            names += "appenddirname = \"new\"\n";
        }
        testbed.roll_out(&format!("appendonly = true\n{names}"));
        instance.restart();
        assert_keys(&instance, 1001);

        // Writes after the last snapshot are only in the AOF, until the server saves when it stops.
        instance.command(&["SET", "and more", "1"]);
        testbed.roll_out(&names);
        assert!(testbed.check().contains("is newer than the snapshot"));
        instance.restart();
        assert_keys(&instance, 1002);

        // The old AOF still exists, and the server only writes snapshots.
        instance.command(&["DEL", "more"]);
        instance.command(&["SAVE"]);
        testbed.roll_out(&format!("appendonly = true\n{names}"));
        assert!(testbed.check().contains("the server ran without its AOF"));
        instance.command(&["CONFIG", "SET", "appendonly", "yes"]);
        wait_for_aof(&instance);
        assert_eq!(testbed.check(), "");
        instance.restart();
        assert_keys(&instance, 1001);

        // Its file still has the AOF on, so the next start would read old data.
        instance.command(&["CONFIG", "SET", "appendonly", "no"]);
        assert!(testbed.check().contains("the server runs without its AOF"), "{server}");
        instance.command(&["CONFIG", "SET", "appendonly", "yes"]);
        wait_for_aof(&instance);
        assert_eq!(testbed.check(), "");

        // A server executes commands for a missing database in another one.
        instance.command(&["EVAL", "redis.call('SELECT', 9); redis.call('SET', 'nine', 1)", "0"]);
        testbed.roll_out(&format!("appendonly = true\ndatabases = 4\n{names}"));
        assert!(testbed.check().contains("keys in database 9"));

        // A crashed server did not save. The advice of start.sh then keeps all keys.
        testbed.roll_out(&names);
        instance.crash();
        let reason = instance.try_start_again().unwrap_err();
        let mut by_hand = testbed.start_by_hand(&reason);
        assert!(
            reason.contains("send it CONFIG SET appendonly no, CONFIG REWRITE and then SAVE"),
            "{reason}"
        );
        for command in ["CONFIG SET appendonly no", "CONFIG REWRITE", "SAVE"] {
            by_hand.command(&command.split(' ').collect::<Vec<_>>());
        }
        by_hand.crash();
        instance.try_start_again().unwrap();
        assert_keys(&instance, 1001);
    }
}

/// Every file below a directory except redis.conf, with its content.
fn files(dir: &Path) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            found.extend(files(&path).into_iter().map(|(below, text)| (format!("{name}/{below}"), text)));
        } else if name != "redis.conf" {
            found.insert(name, std::fs::read_to_string(path).unwrap());
        }
    }
    found
}

/// A roll-out that changes the settings from `old` to `new`.
struct RenameCase {
    old: &'static str,
    new: &'static str,
    /// The files in the data directory before the roll-out.
    before: &'static [&'static str],
    /// The files afterwards, or a part of the message with which start.sh refuses.
    expected: Result<&'static [&'static str], &'static str>,
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn data_files_get_their_new_names() {
    const NAMES: &str = "appendonly = true\nappendfilename = \"x\"\nappenddirname = \"y\"";
    let cases = [
        RenameCase {
            old: "",
            new: "appendonly = true",
            before: &["dump.rdb"],
            expected: Ok(&["dump.rdb", "appendonly.aof"]),
        },
        RenameCase { old: "", new: "appendonly = true", before: &[], expected: Ok(&[]) },
        RenameCase {
            old: "",
            new: "dbfilename = \"it's new\"",
            before: &["dump.rdb"],
            expected: Ok(&["it's new"]),
        },
        RenameCase {
            old: "",
            new: "dbfilename = \"new\"",
            before: &["dump.rdb", "new"],
            expected: Err("exists: keep the old name in the spec"),
        },
        RenameCase {
            old: "appendonly = true",
            new: NAMES,
            before: &["appendonlydir/appendonly.aof.manifest"],
            expected: Ok(&["y/x.manifest"]),
        },
        // An earlier run was interrupted while it renamed the files.
        RenameCase {
            old: "appendonly = true",
            new: NAMES,
            before: &["appendonlydir/x.manifest"],
            expected: Ok(&["y/x.manifest"]),
        },
        RenameCase {
            old: "appendonly = true",
            new: NAMES,
            before: &["y/x.manifest"],
            expected: Ok(&["y/x.manifest"]),
        },
        RenameCase {
            old: "",
            new: "cluster-config-file = \"new.conf\"",
            before: &["nodes.conf"],
            expected: Ok(&["new.conf"]),
        },
    ];
    for shell in shells() {
        for RenameCase { old, new, before, expected } in &cases {
            let script = StartScript::new(shell, &spec("redis", "7.0", 6379, old), "cache", "here");
            script.prepare();
            before.iter().for_each(|file| write(&script.data_dir.join(file), b"data", 0o600));
            script.roll_out(&spec("redis", "7.0", 6379, new), "cache", "here");
            match expected {
                Ok(names) => {
                    assert!(script.run().status.success(), "{shell:?} {new}");
                    let expected = names.iter().map(|name| ((*name).to_owned(), "data".to_owned()));
                    assert_eq!(files(&script.data_dir), expected.collect(), "{shell:?} {new}");
                }
                Err(reason) => script.assert_guards(reason),
            }
        }
    }
}

/// A spec of three shards without replicas. Only the node `a-7000` gets the temporary data directory.
fn valkey_cluster(config: &str) -> String {
    format!(
        "format = 1\nname = \"test\"\n[hosts]\na.address = \"127.0.0.1\"\nb.address = \"127.0.0.2\"\n\
         c.address = \"127.0.0.3\"\n[valkey.cache]\nversion = \"9.0\"\ntopology = \"cluster\"\n\
         hosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 0\nport = 7000\n\
         nodes.a-7000.data-dir = \"DATA\"\n[valkey.cache.config]\n{config}\n"
    )
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_cluster_node_keeps_the_databases_that_its_aof_uses() {
    let spec = |databases: u8| valkey_cluster(&format!("appendonly = true\ncluster-databases = {databases}"));
    for shell in shells() {
        let script = StartScript::new(shell, &spec(8), "cache", "a-7000");
        script.prepare();
        let aof = script.data_dir.join("appendonlydir");
        write(&aof.join("appendonly.aof.manifest"), b"file appendonly.aof.1.incr.aof seq 1 type i\n", 0o600);
        // `SELECT 3`, which needs at least four databases.
        write(&aof.join("appendonly.aof.1.incr.aof"), b"*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n", 0o600);
        script.roll_out(&spec(4), "cache", "a-7000");
        assert!(script.run().status.success(), "{shell:?}");
        script.roll_out(&spec(3), "cache", "a-7000");
        script.assert_guards("keys in database 3, which 'cluster-databases 3' removes");
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn only_a_cluster_replica_with_several_databases_starts_without_its_snapshot() {
    for shell in shells() {
        // `flags` are the node's own in nodes.conf, and `expected` is the name of the snapshot afterwards.
        for (databases, flags, expected) in [
            (4, "myself,slave", "dump.rdb.old"),
            (4, "myself,master", "dump.rdb"),
            (1, "myself,slave", "dump.rdb"),
        ] {
            let script = StartScript::new(
                shell,
                &valkey_cluster(&format!("appendonly = false\ncluster-databases = {databases}")),
                "cache",
                "a-7000",
            );
            script.prepare();
            write(&script.data_dir.join("dump.rdb"), b"data", 0o600);
            let line = format!("1234 127.0.0.1:7000@17000 {flags} - 0 0 0 connected\n");
            write(&script.data_dir.join("nodes.conf"), line.as_bytes(), 0o600);
            let output = script.run();
            assert!(output.status.success(), "{shell:?}: {output:?}");
            let mut snapshots = files(&script.data_dir);
            snapshots.retain(|name, _| name.starts_with("dump"));
            assert_eq!(snapshots.keys().collect::<Vec<_>>(), [expected], "{shell:?} {databases} {flags}");
        }
    }
}

/// Redis 6 writes to the first part of the AOF, so it must be a copy.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_snapshot_without_space_for_a_copy_stays_unchanged() {
    for shell in shells() {
        let script = StartScript::new(shell, &spec("redis", "6.2", 6379, ""), "cache", "here");
        script.prepare();
        write(&script.data_dir.join("dump.rdb"), &vec![b'x'; 1 << 20], 0o600);
        let before = files(&script.data_dir);
        let working = script.read_data_file("redis.conf");
        script.roll_out(&spec("redis", "6.2", 6379, "appendonly = true"), "cache", "here");
        let mut command = std::process::Command::new("sh");
        // A limit on file sizes makes the copy fail, as a full disk would.
        let limited = "trap '' XFSZ; ulimit -f 100; exec \"$@\"";
        command.args(["-c", limited, "sh"]).args(shell).arg(script.rendered_dir.join("start.sh"));
        let output = command.output().unwrap();
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("is the disk full?"),
            "{shell:?}: {output:?}"
        );
        assert_eq!(
            (files(&script.data_dir), script.read_data_file("redis.conf")),
            (before, working),
            "{shell:?}"
        );
        script.run();
        assert_eq!(script.read_data_file("appendonly.aof").len(), 1 << 20, "{shell:?}");
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_cache_only_loads_the_snapshot_of_a_run_that_saved() {
    let cache = |config: &str| {
        spec("redis", "7.0", 6379, &format!("maxmemory-policy = \"allkeys-lru\"\n{config}"))
            .replace("appendonly = false\n", "")
    };
    for shell in shells() {
        let script = StartScript::new(shell, &cache("save = [\"3600 1\"]"), "cache", "here");
        script.prepare();
        write(&script.data_dir.join("dump.rdb"), b"data", 0o600);
        script.roll_out(&cache(""), "cache", "here");
        for expected in ["dump.rdb", "dump.rdb.old"] {
            assert!(script.run().status.success(), "{shell:?}");
            assert_eq!(files(&script.data_dir).keys().collect::<Vec<_>>(), [expected], "{shell:?}");
        }
    }
}
