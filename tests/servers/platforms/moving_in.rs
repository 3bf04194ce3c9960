//! Follows docs/import.md with plain files and on hosts: a deployment replicates from someone else's primary, and takes
//! over from it while a client writes. `compose.rs` and `kubernetes/moving_data.rs` do the same in containers.

use std::sync::Arc;

use cachewright_test_servers::files::write;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::wait::until;
use tempfile::TempDir;

use super::PASSWORD;
use super::files::Project;
use crate::support::cli::{cachewright, capture};
use crate::support::hosts::TestHosts;
use crate::support::writer::{Access, Route, Writer};

pub(super) fn default_user(password: &str) -> Access {
    Access { user: "default".to_owned(), password: password.to_owned(), tls: None, names: Arc::default() }
}

/// The spec after the cut-over.
pub(super) fn without_replica_of(spec: &str) -> String {
    spec.lines().filter(|line| !line.starts_with("replica-of")).flat_map(|line| [line, "\n"]).collect()
}

/// An old primary, and a deployment with plain files that replicates from it.
struct Move<'a> {
    old: RunningServer,
    project: Project<'a>,
    ports: Vec<Port>,
    spec: String,
}

impl<'a> Move<'a> {
    /// Clients have the same password on both sides. The admin of the old primary is `old-admin`, with `$OTHER`.
    fn start(from: &Server, to: &'a Server, count: usize) -> Self {
        let lines = ["requirepass first-secret", "repl-diskless-sync-delay 0", "repl-ping-replica-period 1"];
        let old = from.launch().lines(lines).login(None, "first-secret").start();
        old.command(&["ACL", "SETUSER", "old-admin", "on", ">second-secret", "~*", "+@all"]);
        let ports: Vec<Port> = (0..count).map(|_| Port::reserve()).collect();
        let hosts: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{}", port.number())).collect();
        let placement = match &hosts[..] {
            [_] => format!("hosts = {hosts:?}"),
            _ => format!(
                "topology = 'replicated'\ninitial-primary = '{}'\nreplicas = {:?}",
                hosts[0],
                &hosts[1..]
            ),
        };
        let keys = format!(
            "{placement}\nreplication.password.env = 'PW'\n\
             replica-of = {{ address = '{}', engine = '{}', version = '{}' }}",
            old.socket_addr(),
            from.engine.name(),
            from.minor()
        );
        let mut project = Project::new(to, &keys);
        project.start();
        let spec = project.run("cat cachewright.toml", 0);
        let started = Move { old, project, ports, spec };
        started.wait_for_replicas();
        started
    }

    fn wait_for_replicas(&self) {
        self.project.wait_for("cachewright apply --no-ssh --yes");
    }

    fn writer(&self) -> Writer {
        let servers =
            vec![self.old.socket_addr().to_string(), format!("127.0.0.1:{}", self.ports[0].number())];
        Writer::start(Route::Primary(servers), default_user("first-secret"))
    }

    fn remove_line(&self) {
        self.project.team.write("cachewright.toml", &without_replica_of(&self.spec));
    }

    /// Runs a command on the server that takes over.
    fn cli(&self, command: &str) -> String {
        self.project.run(&format!("REDISCLI_AUTH=$PW cli -p {} {command}", self.ports[0].number()), 0)
    }

    fn switchover_command(&self) -> String {
        format!(
            "REDISCLI_AUTH=$OTHER cachewright apply --no-ssh --yes --user old-admin --trust {} --accept downtime,lockout,exposure",
            self.old.socket_addr()
        )
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_cut_over_with_the_old_login_loses_no_write() {
    let oldest = Servers::get(Engine::Redis, "6.2");
    in_parallel(Servers::redis_and_valkey().filter(|server| server.minor() != "6.0"), |server| {
        for (from, count) in [(server, 1), (oldest, 3)] {
            let fleet = Move::start(from, server, count);
            // Until the cut-over, only the replicas log in there.
            assert!(!fleet.old.command_text(&["INFO", "commandstats"]).contains("cmdstat_acl|list"));
            assert!(!fleet.project.run("cachewright analyze || true", 0).contains("unknown"));
            let writer = fleet.writer();
            assert!(
                fleet
                    .project
                    .run("cachewright failover cache --no-ssh --yes", 2)
                    .contains("remove `replica-of`")
            );

            fleet.remove_line();
            assert!(fleet.project.run("cachewright drift", 1).contains("to cut over, run `apply`"));
            fleet.project.run(&fleet.switchover_command(), 0);
            writer.wait_for_round();
            writer.finish();
            assert!(fleet.old.try_command(&["EVAL", "return redis.call('set', 'late', 1)", "0"]).is_err());
            fleet.project.run("cachewright drift", 0);
            // The old primary follows, unless its version could not load the data of the new one.
            if from.minor() == server.minor() {
                until("the old primary follows", || {
                    fleet.old.info_field("master_link_status").unwrap() == "up"
                });
            } else {
                assert_eq!(fleet.old.info_field("master_port").unwrap(), "0");
            }

            // The old spec must not undo the cut-over unasked.
            fleet.project.team.write("cachewright.toml", &fleet.spec);
            assert!(fleet.project.run("cachewright apply --no-ssh --yes", 1).contains("replaces its keys"));
            assert!(fleet.cli("ROLE").starts_with("master"));
        }
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cut_over_without_the_old_login_waits_for_the_last_write() {
    let server = Servers::get(Engine::Redis, "7.4");
    let fleet = Move::start(server, server, 3);
    let writer = fleet.writer();
    fleet.remove_line();
    assert!(fleet.project.run("cachewright apply --no-ssh --yes", 1).contains("stop the writers"));
    let cut_over = "cachewright apply --no-ssh --yes --accept data-loss,split-brain";
    assert!(fleet.project.run(&format!("{cut_over} --wait 5s"), 1).contains("writes still arrive"));
    let mut written = writer.stop();

    // A frozen primary is as quiet as one without writers.
    fleet.old.signal("STOP");
    assert!(fleet.project.run(&format!("{cut_over} --wait 5s"), 1).contains("No role has changed"));
    fleet.old.signal("CONT");

    // Keys that keep expiring must not count as writes.
    fleet.old.command(&["EVAL", "for i = 1, 600 do redis.call('set', i, 1, 'px', 100 * i) end", "0"]);
    fleet.project.run(&format!("{cut_over} --wait 20s"), 0);
    let new = vec![format!("127.0.0.1:{}", fleet.ports[0].number())];
    written.assert_on(Route::Servers(new), default_user("first-secret"));
    assert!(fleet.cli("INFO stats").contains("sync_full:0"));
    fleet.project.run("cachewright drift", 0);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cut_over_waits_for_old_sentinels_and_is_finished_after_an_interruption() {
    let server = Servers::get(Engine::Redis, "7.4");
    for count in [1, 2] {
        let fleet = Move::start(server, server, count);
        fleet.old.command(&["SET", "kept", "1"]);
        fleet.remove_line();
        let monitor = format!("sentinel monitor old 127.0.0.1 {} 1", fleet.old.port());
        let sentinel =
            server.launch_sentinel().lines([&monitor, "sentinel auth-pass old first-secret"]).start();
        until("the sentinel monitors", || fleet.old.command_text(&["CLIENT", "LIST"]).contains(" sub=1 "));
        assert!(fleet.project.run(&fleet.switchover_command(), 1).contains("would undo its promotion"));
        drop(sentinel);

        // The state in which a killed run can leave the two servers.
        until("the key has arrived", || fleet.cli("GET kept") == "1\n");
        fleet.old.command(&["REPLICAOF", "127.0.0.1", &fleet.ports[0].number().to_string()]);
        fleet.project.run(&fleet.switchover_command(), 0);
        assert_eq!(fleet.cli("INCR kept"), "2\n");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_primary_that_forbids_replication_gets_the_advice_to_restore() {
    let server = Servers::get(Engine::Redis, "7.4");
    let fleet = Move::start(server, server, 1);
    fleet.old.command(&["ACL", "SETUSER", "default", "-psync", "-sync"]);
    fleet.old.command(&["CLIENT", "KILL", "TYPE", "replica"]);
    fleet.project.wait_for("cachewright drift | grep 'restore --from'");
    fleet.project.wait_for("cachewright apply --no-ssh --yes --wait 1s 2>&1 | grep 'forbids'");
}

/// `h1` runs Debian's server. `h2` and `h3` get the spec, and have the package's idle server too.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn debians_server_moves_into_a_spec_on_hosts_as_root() {
    let all = TestHosts::with_debian_packages(3);
    let [old, first, second] = &all.hosts[..] else { unreachable!() };
    old.run(&format!(
        "sed -i 's/^bind .*/bind 0.0.0.0/' /etc/redis/redis.conf && echo 'requirepass {PASSWORD}' >>/etc/redis/redis.conf
        systemctl restart redis-server"
    ));
    let address = |host: &crate::support::hosts::TestHost| format!("{}:6379", host.dns_name());
    let writer = Writer::start(Route::Primary(vec![address(old), address(first)]), default_user(PASSWORD));

    let dir = TempDir::new().unwrap();
    let run = |spec: &str, line: &str, code: i32| {
        write(&dir.path().join("cachewright.toml"), spec.as_bytes(), 0o644);
        let mut command = cachewright();
        command.args(line.split(' ')).arg("--ssh-config").arg(all.ssh_config()).current_dir(&dir);
        let run = capture(command.env("PASSWORD", PASSWORD));
        println!("$ {line}\n{}", run.combined_output());
        assert_eq!(run.code, Some(code));
    };
    let spec = format!(
        "format = 1\nname = 'shop'\n[hosts]\nh2.address = '{}'\nh3.address = '{}'\n[redis.sessions]\nversion = '7.0'\n\
         topology = 'replicated'\ninitial-primary = 'h2'\nreplicas = ['h3']\nreplication.password.env = 'PASSWORD'\n\
         config.maxmemory = 0\nreplica-of = {{ address = '{}', version = '7.0' }}\n",
        first.dns_name(),
        second.dns_name(),
        address(old)
    );
    run(&spec, "apply --yes --accept takeover,unchecked", 0);
    run(&spec, "apply --yes --restart", 0);
    run(&spec, "drift", 0);
    first.run("cp -a /etc/cachewright /root/old-files");

    let moved = without_replica_of(&spec);
    run(&moved, &format!("apply --yes --accept downtime,exposure --trust {}", address(old)), 0);
    writer.wait_for_round();
    println!("longest stall: {:?}", writer.longest_stall());
    let mut written = writer.stop();
    run(&moved, "drift", 0);

    // The worst case: the old primary takes writes again, and the new one restarts with the old files.
    old.run(&format!("export REDISCLI_AUTH={PASSWORD}; redis-cli REPLICAOF NO ONE && redis-cli FLUSHALL"));
    first.run("cp -a /root/old-files/. /etc/cachewright && systemctl restart redis-sessions-6379");
    run(&moved, "apply --yes", 0);
    written.assert_on(Route::Servers(vec![address(first)]), default_user(PASSWORD));
}
