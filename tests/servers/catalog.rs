//! `cachewright learn` on real servers.

use std::path::Path;

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use redis::Value;

use crate::support::cli::cachewright;

/// A server with default settings, apart from its address and directory.
fn start_with_defaults(server: &Server) -> RunningServer {
    let launch = server.launch();
    let text = format!("port {}\nbind 127.0.0.1\ndir {}\n", launch.port_number(), launch.dir().display());
    let file = launch.write("fresh.conf", &text);
    launch.file(file).start()
}

fn run_cli(args: &[&str], dir: &Path) -> (Option<i32>, String) {
    let output = cachewright().args(args).current_dir(dir).output().unwrap();
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap(),
    )
}

/// Learning from a running server does not change it. Specs and drift then know the learned facts.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn learned_facts_can_be_used_in_a_spec() {
    let server = Servers::redis_and_valkey().filter(|server| server.engine == Engine::Redis).last().unwrap();
    let instance = start_with_defaults(server);
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| run_cli(args, dir.path());
    let file = dir.path().join("redis.toml");
    let address = format!("127.0.0.1:{}", instance.port());
    assert_eq!(run(&["learn", "--url", &address, "-o", "redis.toml"]).0, Some(0));
    let stats = instance.command(&["INFO", "commandstats"]);
    let Value::BulkString(stats) = stats else { panic!("{stats:?}") };
    let stats = String::from_utf8(stats).unwrap();
    let sent = stats.lines().filter_map(|line| line.strip_prefix("cmdstat_")?.split(':').next());
    let unexpected: Vec<&str> = sent
        .filter(|name| {
            !["acl|cat", "client|setinfo", "command", "config|get", "info", "module|list", "ping"]
                .contains(name)
        })
        .collect();
    assert!(unexpected.is_empty(), "{unexpected:?}");

    let spec = |version: &str, facts: &str| {
        let text = format!(
            "format = 1\nname = \"x\"\n{facts}\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\n\
             version = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n\
             [redis.s.config]\nmaxmemory = \"1gb\"\nprotected-mode = false\n",
            instance.port()
        );
        std::fs::write(dir.path().join("spec.toml"), text).unwrap();
    };
    let facts_line = "facts = [\"redis.toml\"]";
    let version = server.version.to_string();
    let learned = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, learned.replace(&version, "99.2.5")).unwrap();
    for (facts, is_known) in [("", false), (facts_line, true)] {
        spec("99.2", facts);
        let printed = run(&["check", "spec.toml"]).1;
        assert_eq!(!printed.contains("unverified-version"), is_known, "{printed}");
    }

    std::fs::write(&file, format!("{learned}[settings]\nhz = {{ default = \"77\" }}\n")).unwrap();
    for (facts, differs) in [("", false), (facts_line, true)] {
        spec(&version, facts);
        let printed = run(&["drift", "spec.toml"]).1;
        assert!(printed.contains("maxmemory") && printed.contains("hz ") == differs, "{printed}");
    }

    std::fs::write(&file, "mine").unwrap();
    assert_eq!(run(&["learn", "--url", &address, "-o", "redis.toml"]).0, Some(2));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}
