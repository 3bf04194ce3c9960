//! When start.sh keeps the role, when it uses the initial one, and when the operator must specify it.
//!
//! `StartScript` renders a spec and runs the start.sh of one node, with `DATA` replaced by a temporary directory. Its
//! `prepare` expects success, `assert_fails` expects a refusal, and `roll_out` installs the files of another spec.

use cachewright_test_servers::servers::Servers;
use cachewright_test_servers::wait;

use super::script::{StartScript, shells};
use super::testbed::write;

const SPEC: &str = r#"
format = 1
name = "test"
[hosts]
a = { address = "10.0.0.1" }
b = { address = "10.0.0.2" }
[redis.cache]
version = "7.0"
topology = "replicated"
initial-primary = "a"
replicas = ["b"]
survives = "nothing"
data-dir = "DATA"
[redis.cache.config]
appendonly = false
timeout = 1
"#;

/// A script of node `b`, whose primary is `a`.
fn replica(shell: &[&'static str]) -> StartScript {
    StartScript::new(shell, SPEC, "cache", "b")
}

fn role(script: &StartScript) -> Vec<String> {
    let lines = script.directive_values("redis.conf", "replicaof");
    lines.into_iter().map(|line| String::from_utf8(line).unwrap()).collect()
}

/// Rolls out a change.
fn roll_out_change(script: &StartScript, revision: u32) {
    let timeout = format!("timeout = {revision}");
    script.roll_out(&SPEC.replace("timeout = 1", &timeout), "cache", "b");
    script.prepare();
    assert_eq!(script.directive_values("redis.conf", "timeout"), [revision.to_string().into_bytes()]);
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn the_role_survives_roll_outs() {
    for shell in shells() {
        let script = replica(shell);
        script.prepare();
        assert_eq!(role(&script), ["10.0.0.1 6379"]);
        roll_out_change(&script, 2);
        assert_eq!(role(&script), ["10.0.0.1 6379"]);
        let file = script.data_dir.join("redis.conf");
        // A redis.conf that start.sh did not write, and the primary that it names. `None` means that the server is a
        // primary.
        let written = [
            ("SlaveOf 10.0.0.9 1\n  REPLICAOF 10.0.0.3 7000\r\n", Some("10.0.0.3 7000")),
            ("replicaof 10.0.0.3 7000\nreplicaof NO one\n", None),
            ("port 1\n# replicaof 10.0.0.3 7000\n", None),
            ("\"replicaof\" b.example 6379", Some("b.example 6379")),
            ("replicaof \"10.0.0.4\" 1\nname \"\u{e9}\"\n", Some("10.0.0.4 1")),
        ];
        for (index, (text, expected)) in written.into_iter().enumerate() {
            write(&file, text.as_bytes(), 0o600);
            std::fs::remove_file(script.data_dir.join("redis.conf.before")).ok();
            roll_out_change(&script, 3 + u32::try_from(index).unwrap());
            assert_eq!(role(&script), expected.into_iter().collect::<Vec<_>>(), "{shell:?} {text}");
            assert_eq!(script.read_data_file("redis.conf.before"), text, "somebody's own file is kept");
        }
        // Changes by the server stay while nothing else changes.
        let text = format!("{}\nmaxclients 77\n", script.read_data_file("redis.conf"));
        write(&file, text.as_bytes(), 0o644);
        script.prepare();
        assert_eq!(script.read_data_file("redis.conf"), text);
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn existing_data_requires_an_explicit_role() {
    for shell in shells() {
        // The working redis.conf is missing, empty or zeroed, so it no longer tells the role.
        for lost in [None, Some(&b""[..]), Some(b"\0\0\0\n")] {
            let mut script = replica(shell);
            write(&script.data_dir.join("dump.rdb"), b"REDIS", 0o600);
            if let Some(bytes) = lost {
                write(&script.data_dir.join("redis.conf"), bytes, 0o600);
            }
            script.assert_fails("dump.rdb exists but");
            script.set_env("CACHEWRIGHT_ROLE", "leader");
            script.assert_fails("CACHEWRIGHT_ROLE must be 'primary' or 'replica', not 'leader'");
            script.set_env("CACHEWRIGHT_ADOPT", "/nowhere");
            script.assert_fails("CACHEWRIGHT_ADOPT and CACHEWRIGHT_ROLE both set");
            script.environment.clear();
            script.set_env("CACHEWRIGHT_ADOPT", "/nowhere");
            script.assert_fails("CACHEWRIGHT_ADOPT: cannot read /nowhere");
            script.environment.clear();
            script.set_env("CACHEWRIGHT_ROLE", "primary");
            script.prepare();
            assert_eq!(role(&script), [""; 0]);
            // `CACHEWRIGHT_ROLE` is ignored once redis.conf exists in the data directory.
            script.set_env("CACHEWRIGHT_ROLE", "replica");
            roll_out_change(&script, 9);
            assert_eq!(role(&script), [""; 0]);
        }

        // `CACHEWRIGHT_ADOPT` takes the role from the server's previous configuration file.
        let mut script = replica(shell);
        write(&script.data_dir.join("appendonlydir/x"), b"", 0o600);
        let old = script.root.path().join("old.conf");
        write(&old, b"port 1\nslaveof 10.0.0.7 6380\n", 0o600);
        script.set_env("CACHEWRIGHT_ADOPT", &old.display().to_string());
        script.prepare();
        assert_eq!(role(&script), ["10.0.0.7 6380"]);

        // The initial primary of the spec has become a replica. `CACHEWRIGHT_ROLE` cannot say of which server.
        let mut first = StartScript::new(shell, SPEC, "cache", "a");
        write(&first.data_dir.join("dump.rdb"), b"REDIS", 0o600);
        first.assert_guards("the role of this server is not known");
        first.set_env("CACHEWRIGHT_ROLE", "replica");
        first.assert_fails("put the line 'replicaof HOST PORT' into a file");
        first.environment.clear();
        first.set_env("CACHEWRIGHT_ADOPT", &old.display().to_string());
        first.prepare();
        assert_eq!(role(&first), ["10.0.0.7 6380"]);
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn other_topologies_have_no_initial_role() {
    for shell in shells() {
        let standalone = SPEC.replace(
            "\"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]",
            "\"standalone\"\nhosts = [\"b\"]",
        );
        let script = StartScript::new(
            shell,
            &standalone.replace("a = { address = \"10.0.0.1\" }\n", ""),
            "cache",
            "b",
        );
        let data = script.data_dir.join("dump.rdb");
        write(&data, b"REDIS", 0o600);
        script.prepare();
        assert_eq!(role(&script), [""; 0]);
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn the_role_survives_a_change_of_engine() {
    for shell in shells() {
        let script = replica(shell);
        script.prepare();
        write(&script.data_dir.join("dump.rdb"), b"REDIS", 0o600);
        let text = script.read_data_file("redis.conf");
        let promoted: Vec<&str> = text.lines().filter(|line| !line.starts_with("replicaof")).collect();
        let promoted = promoted.join("\n");
        write(&script.data_dir.join("redis.conf"), promoted.as_bytes(), 0o600);
        let valkey = SPEC.replace("[redis.", "[valkey.").replace("\"7.0\"", "\"8.0\"");
        script.roll_out(&valkey, "cache", "b");
        script.prepare();
        assert_eq!(script.directive_values("valkey.conf", "replicaof"), [b""; 0]);
        assert!(!script.data_dir.join("redis.conf").exists());
        // And back, with the changes made in between.
        let text = format!("{}replicaof 10.0.0.5 1\n", script.read_data_file("valkey.conf"));
        write(&script.data_dir.join("valkey.conf"), text.as_bytes(), 0o600);
        script.roll_out(SPEC, "cache", "b");
        script.prepare();
        assert_eq!(role(&script), ["10.0.0.5 1"]);
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_concurrent_starts_produce_a_complete_file() {
    for shell in shells() {
        let script = replica(shell);
        for revision in 2..6 {
            script.roll_out(&SPEC.replace("timeout = 1", &format!("timeout = {revision}")), "cache", "b");
            let starts: Vec<_> = (0..6).map(|_| script.command(&[]).spawn().unwrap()).collect();
            for mut start in starts {
                assert!(start.wait().unwrap().success());
            }
            let concurrent = script.read_data_file("redis.conf");
            std::fs::remove_dir_all(&script.data_dir).unwrap();
            script.prepare();
            assert_eq!(script.read_data_file("redis.conf"), concurrent);
        }
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_failure_leaves_everything_as_it_was() {
    for shell in shells() {
        let script = replica(shell);
        script.prepare();
        let before = script.read_data_file("redis.conf");
        script.roll_out(&SPEC.replace("timeout = 1", "timeout = 2"), "cache", "b");
        // Nothing can be written, as on a full disk.
        let mut command = std::process::Command::new("sh");
        command
            .args(["-c", "ulimit -f 0; exec \"$@\"", "sh"])
            .args(shell)
            .arg(script.rendered_dir.join("start.sh"));
        assert!(!command.output().unwrap().status.success(), "{shell:?}");
        assert_eq!(script.read_data_file("redis.conf"), before, "{shell:?}");
        std::fs::remove_file(script.rendered_dir.join("redis.conf")).unwrap();
        script.assert_fails("roll out the whole directory");
        write(&script.rendered_dir.join("redis.conf"), b"", 0o644);
        script.assert_fails("roll out the whole directory");
    }
}

/// A process with the name of a server in the data directory, like the child of a dead server.
struct Orphan(std::process::Child);

impl Orphan {
    fn start(script: &StartScript) -> Self {
        let program = script.root.path().join("redis-server");
        std::fs::copy("/bin/sleep", &program).unwrap();
        let mut command = std::process::Command::new(&program);
        command.arg("60").current_dir(&script.data_dir);
        // Retry, because spawning fails with `ETXTBSY` while a forked process still has the copy open.
        Orphan(wait::try_until(wait::TIMEOUT, || command.spawn().ok()).unwrap())
    }
}

impl Drop for Orphan {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn files_of_a_running_server_are_not_changed() {
    for (nth, shell) in shells().iter().enumerate() {
        // Test one shell with all servers, and the others with one.
        let servers = Servers::redis_and_valkey().collect::<Vec<_>>();
        for server in if nth == 0 { &servers[..] } else { &servers[servers.len() - 1..] } {
            let script = replica(shell);
            script.prepare();
            let dir = format!("dir {}", script.data_dir.display());
            let socket = format!("unixsocket {}", script.root.path().join("socket").display());
            let without_port = ["port 0", &socket];
            // A server, a sentinel, and a server without a TCP port, each running in the data directory.
            let started = [
                server.launch().line(&dir),
                server.launch_sentinel().line(&dir),
                server.launch().line(&dir).lines(without_port).ready_on_log("eady to accept connections"),
            ];
            for (index, launch) in started.into_iter().enumerate() {
                let instance = launch.start();
                script.prepare();
                let revision = format!("timeout = {}", 2 + index);
                script.roll_out(&SPEC.replace("timeout = 1", &revision), "cache", "b");
                script.assert_guards("stop it first");
                drop(instance);
                // The child of a dead server must not block the start.
                let left_behind = Orphan::start(&script);
                script.prepare();
                assert_eq!(
                    script.directive_values("redis.conf", "timeout"),
                    [(2 + index).to_string().into_bytes()]
                );
                drop(left_behind);
            }
        }
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn an_outside_primary_only_gives_the_first_role() {
    let standalone = SPEC
        .replace("topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]", "hosts = [\"a\"]");
    for (shell, spec) in shells().iter().flat_map(|shell| [(shell, SPEC), (shell, &standalone)]) {
        let with_line =
            spec.replace("survives", "replica-of = { address = 'old:7000', version = '7.0' }\nsurvives");
        let script = StartScript::new(shell, &with_line, "cache", "a");
        script.prepare();
        assert_eq!(role(&script), ["old 7000"]);

        // Files without the line do not cut over.
        script.roll_out(&spec.replace("timeout = 1", "timeout = 2"), "cache", "a");
        script.prepare();
        assert_eq!(role(&script), ["old 7000"]);

        // Files with the line do not undo a cut-over.
        let promoted = script.read_data_file("redis.conf").replace("replicaof old 7000\n", "");
        write(&script.data_dir.join("redis.conf"), promoted.as_bytes(), 0o600);
        script.roll_out(&with_line, "cache", "a");
        script.prepare();
        assert_eq!(role(&script), [""; 0]);
    }
}
