//! `cachewright learn` reads the settings and commands of a real server into a file of facts, which a spec can then
//! use.

use std::os::unix::fs::symlink;
use std::path::Path;

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use redis::Value;

use crate::support::cli::run_in;

/// All that `learn` may send, named as in `INFO commandstats`.
const READ_ONLY_COMMANDS: [&str; 7] =
    ["acl|cat", "client|setinfo", "command", "config|get", "info", "module|list", "ping"];

/// A server with default settings, apart from its address and directory.
fn start_with_defaults(server: &Server) -> RunningServer {
    let launch = server.launch();
    let text = format!("port {}\nbind 127.0.0.1\ndir {}\n", launch.port_number(), launch.dir().display());
    let file = launch.write("fresh.conf", &text);
    launch.file(file).start()
}

/// The commands that a server has run, such as `config|get`.
fn commands_run_by(instance: &RunningServer) -> Vec<String> {
    let stats = instance.command(&["INFO", "commandstats"]);
    let Value::BulkString(stats) = stats else { panic!("{stats:?}") };
    let stats = String::from_utf8(stats).unwrap();
    stats
        .lines()
        .filter_map(|line| line.strip_prefix("cmdstat_")?.split(':').next())
        .map(str::to_owned)
        .collect()
}

/// Writes a `spec.toml` for the server on this port. `facts` is a line of TOML, or empty.
fn write_spec(dir: &Path, port: u16, version: &str, facts: &str) {
    let text = format!(
        "format = 1\nname = \"x\"\n{facts}\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\n\
         version = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n\
         [redis.s.config]\nmaxmemory = \"1gb\"\nprotected-mode = false\n"
    );
    std::fs::write(dir.join("spec.toml"), text).unwrap();
}

/// Learning from a running server does not change it. Specs and drift then know the learned facts.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn learned_facts_can_be_used_in_a_spec() {
    let server = Servers::redis_and_valkey().filter(|server| server.engine == Engine::Redis).last().unwrap();
    let instance = start_with_defaults(server);
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| run_in(dir.path(), args);
    let file = dir.path().join("redis.toml");
    let address = format!("127.0.0.1:{}", instance.port());
    assert_eq!(run(&["learn", "--url", &address, "-o", "redis.toml"]).code, Some(0));
    let mut unexpected = commands_run_by(&instance);
    unexpected.retain(|name| !READ_ONLY_COMMANDS.contains(&name.as_str()));
    assert!(unexpected.is_empty(), "{unexpected:?}");

    // With the facts, `check` knows a version that is not in its catalog.
    let facts_line = "facts = [\"redis.toml\"]";
    let version = server.version.to_string();
    let learned = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, learned.replace(&version, "99.2.5")).unwrap();
    for (facts, is_known) in [("", false), (facts_line, true)] {
        write_spec(dir.path(), instance.port(), "99.2", facts);
        let printed = run(&["check", "spec.toml"]).combined_output();
        assert_eq!(!printed.contains("unverified-version"), is_known, "{printed}");
    }

    // With the facts, `drift` compares the server with a learned default.
    std::fs::write(&file, format!("{learned}[settings]\nhz = {{ default = \"77\" }}\n")).unwrap();
    for (facts, differs) in [("", false), (facts_line, true)] {
        write_spec(dir.path(), instance.port(), &version, facts);
        let printed = run(&["drift", "spec.toml"]).combined_output();
        assert!(printed.contains("maxmemory") && printed.contains("hz ") == differs, "{printed}");
    }

    // `learn` does not overwrite a file that it has not written.
    std::fs::write(&file, "mine").unwrap();
    assert_eq!(run(&["learn", "--url", &address, "-o", "redis.toml"]).code, Some(2));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}

/// In Debian's package, `redis-server` is a link to `redis-check-rdb`, and the binary acts by its name.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_binary_is_started_by_the_name_of_its_link() {
    let server = Servers::get(Engine::Redis, "7.4");
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("bin")).unwrap();
    std::fs::copy(&server.binary, dir.path().join("bin/redis-check-rdb")).unwrap();
    symlink("redis-check-rdb", dir.path().join("bin/redis-server")).unwrap();
    // The binary looks for its libraries relative to itself.
    symlink(server.binary.with_file_name("../lib"), dir.path().join("lib")).unwrap();
    let run = run_in(dir.path(), &["learn", "bin/redis-server", "-o", "redis.toml"]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
}
