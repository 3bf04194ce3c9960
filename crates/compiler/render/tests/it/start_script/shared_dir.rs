//! start.sh in a data directory that others use too, and the commands that it prints about files in its way.
//!
//! `StartScript` renders a spec and runs the start.sh of one node, with `DATA` replaced by a temporary directory. Its
//! `prepare` expects success, `assert_fails` expects a refusal, and `roll_out` installs the files of another spec.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cachewright_test_servers::files::set_mode;

use super::script::{StartScript, shells};
use super::testbed::write;

/// The files of a server that is not in the spec, and of a sentinel in its default directory.
const NEIGHBORS: [&str; 5] = [
    "other.rdb",
    "nodes.conf",
    "appendonlydir/other.aof.manifest",
    "appendonlydir/other.aof.1.incr.aof",
    "sentinel-main-26379/sentinel.conf",
];

fn spec(is_shared: bool, config: &str) -> String {
    let aof = if config.contains("appendonly =") { "" } else { "appendonly = false\n" };
    format!(
        "format = 1\nname = \"test\"\nhosts.a.address = \"10.0.0.1\"\nhosts.b.address = \"10.0.0.2\"\n[redis.cache]\n\
         version = \"7.0\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
         survives = \"nothing\"\ndata-dir = \"DATA/a $b\"\ndata-dir-shared = {is_shared}\n[redis.cache.config]\n{aof}{config}\n"
    )
}

/// Creates files in the data directory. Each contains its own name, so that a test can tell where it was moved.
fn add_files(script: &StartScript, names: &[&str]) {
    for name in names {
        write(&script.data_dir.join(name), name.as_bytes(), 0o640);
    }
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

fn entry_names(dir: &Path) -> Vec<String> {
    dir.read_dir().unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// The names of the files that were set aside, in directories called `old.*`.
fn set_aside(script: &StartScript) -> Vec<String> {
    let mut names = Vec::new();
    for dir in entry_names(&script.data_dir).iter().filter(|name| name.starts_with("old.")) {
        names.extend(entry_names(&script.data_dir.join(dir)));
    }
    names.sort();
    names
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn nothing_in_a_shared_directory_harms_the_files_of_others() {
    for shell in shells() {
        let script = StartScript::new(shell, &spec(true, ""), "cache", "b");
        add_files(&script, &NEIGHBORS);
        set_mode(&script.data_dir, 0o750);
        // The server has data but no role. The `mv` that start.sh suggests must only move its own files.
        let own = ["appendonlydir/appendonly.aof.1.incr.aof", "appendonlydir/appendonly.aof.manifest"];
        add_files(&script, &[&own[..], &["dump.rdb"]].concat());
        script.assert_fails("the role of this server is not known");
        script.follow_advice("mv");
        script.prepare();
        assert_eq!(set_aside(&script), ["appendonly.aof.1.incr.aof", "appendonly.aof.manifest", "dump.rdb"]);
        assert_eq!(
            [&script.data_dir, &script.data_dir.join("cachewright-6379")].map(|dir| mode(dir)),
            [0o750, 0o700]
        );

        // Its snapshot must not be renamed over that of the neighbor.
        add_files(&script, &["dump.rdb"]);
        script.roll_out(&spec(true, "dbfilename = \"other.rdb\""), "cache", "b");
        script.assert_fails("may belong to another server: keep the old name in the spec, or choose a name that is not in use");

        // Its own AOF is older than its last start. That of the neighbor is in use.
        add_files(&script, &own);
        script.roll_out(&spec(true, "appenddirname = \"new\""), "cache", "b");
        script.assert_guards("cannot be renamed in a shared directory");
        let old = std::fs::File::open(script.data_dir.join(own[0])).unwrap();
        old.set_modified(std::time::UNIX_EPOCH).unwrap();
        add_files(&script, &NEIGHBORS);
        script.roll_out(&spec(true, "appendonly = true"), "cache", "b");
        script.assert_fails("the server ran without its AOF");
        script.follow_advice("mv");
        assert!(script.run().status.success(), "{shell:?}");
        // The new AOF is made from the server's own snapshot.
        assert_eq!(script.read_data_file("appendonly.aof"), "dump.rdb");
        assert_eq!(NEIGHBORS.map(|name| script.read_data_file(name)), NEIGHBORS, "{shell:?}");
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn the_ways_out_in_a_directory_of_its_own_lose_no_file() {
    for shell in shells() {
        let script = StartScript::new(shell, &spec(false, ""), "cache", "b");
        add_files(&script, &["sentinel-main-26379/sentinel.conf"]);
        assert!(script.command(&["--check", "true"]).status().unwrap().success(), "a directory is no data");
        add_files(&script, &["dump.rdb", "it's new"]);
        // `follow_advice` runs the command with this word that start.sh suggests when it refuses.
        script.follow_advice("CACHEWRIGHT_ROLE");
        assert_eq!(script.directive_values("redis.conf", "replicaof"), [b""; 0]);

        script.roll_out(&spec(false, "dbfilename = \"it's new\""), "cache", "b");
        script.follow_advice("mv");
        script.prepare();
        assert_eq!(script.read_data_file("it's new"), "dump.rdb");
        assert_eq!(set_aside(&script), ["it's new"]);
    }
}

/// `apply` gives a new node a working file that has only `replicaof`.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_role_alone_does_not_claim_the_files_with_default_names() {
    for shell in shells() {
        let script = StartScript::new(shell, &spec(true, "dbfilename = \"own.rdb\""), "cache", "b");
        add_files(&script, &["dump.rdb"]);
        write(&script.data_dir.join("cachewright-6379/redis.conf"), b"replicaof 10.0.0.1 6379\n", 0o600);
        script.prepare();
        assert_eq!(script.read_data_file("dump.rdb"), "dump.rdb", "{shell:?}");
    }
}
