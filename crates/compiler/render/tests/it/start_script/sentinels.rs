//! start.sh of sentinels keeps what Sentinel learned, and uses the rendering for everything else.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use cachewright_test_servers::fleet::{replicated, sentinel_master_field};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::tools::awks;
use cachewright_test_servers::wait;
use tempfile::TempDir;

use super::script::{StartScript, shells};
use super::testbed::{render, write};

/// A monitored deployment in the spec.
#[derive(Debug, Clone)]
struct MonitoredDeployment {
    /// The port of the initial primary.
    port: u16,
    quorum: u32,
    /// Lines of its table of Sentinel's settings.
    settings: &'static str,
}

/// The spec of a sentinel set that monitors deployments with these names.
fn spec(server: &Server, port: u16, data: &Path, monitors: &[(&str, MonitoredDeployment)]) -> String {
    let engine = server.engine.name();
    let version = server.version;
    // 6.0 has no ACL users.
    let observer = if has_users(server) {
        "observer = { user = \"cachewright\", password = { env = \"AUTH\" } }\n"
    } else {
        ""
    };
    let mut text = format!(
        "format = 1\nname = \"test\"\n[hosts]\nhere = {{ address = \"127.0.0.1\" }}\n[sentinels.main]\n\
         engine = \"{engine}\"\nversion = \"{version}\"\nhosts = [\"here\", \"here\"]\nport = {port}\ndata-dir = \"{}\"\n\
         auth = {{ password = {{ env = \"AUTH\" }} }}\n{observer}",
        data.display()
    );
    for (name, monitor) in monitors {
        write!(
            text,
            "[{engine}.{name}]\nversion = \"{version}\"\ntopology = \"sentinel\"\ninitial-primary = \"here\"\n\
             replicas = [\"here\"]\nport = {}\nsurvives = \"nothing\"\ndata-dir = \"/nowhere/{name}\"\n\
             replication = {{ password = {{ env = \"AUTH\" }} }}\n\
             [{engine}.{name}.sentinel]\nset = \"main\"\nquorum = {}\n{}\n",
            monitor.port, monitor.quorum, monitor.settings
        )
        .unwrap();
    }
    text
}

fn has_users(server: &Server) -> bool {
    server.version >= cachewright_test_servers::servers::Version(6, 2, 0)
}

/// A sentinel that start.sh starts, and the directory of its files. The spec has two sentinels, but only the first
/// runs.
struct SentinelHost {
    root: TempDir,
    ports: Vec<Port>,
    sentinel: Option<RunningServer>,
}

impl SentinelHost {
    fn roll_out(&self, server: &Server, monitors: &[(&str, MonitoredDeployment)], password: &str) {
        let port = self.ports[0].number();
        let data = self.root.path().join("data");
        for artifact in render(&spec(server, port, &data, monitors)) {
            if let Some(file) = artifact.path.strip_prefix(&format!("sentinels-main/here-{port}/")) {
                write(&self.root.path().join("etc").join(file), &artifact.bytes, artifact.mode);
            }
        }
        write(&self.data_dir().join("secrets.env"), format!("AUTH={password}\n").as_bytes(), 0o600);
    }

    fn data_dir(&self) -> std::path::PathBuf {
        self.root.path().join("data").join(format!("here-{}", self.ports[0].number()))
    }

    /// Starts the sentinel, or crashes and restarts it if it already runs.
    fn start(&mut self, server: &'static Server) {
        match &mut self.sentinel {
            Some(sentinel) => {
                sentinel.crash();
                sentinel.try_start_again().unwrap();
            }
            None => {
                let socket = SocketAddrV4::new(Ipv4Addr::LOCALHOST, self.ports[0].number());
                let launch = server.launch_sentinel().via_script(self.root.path().join("etc/start.sh"));
                self.sentinel = Some(launch.listening_at(socket).start());
            }
        }
    }

    fn sentinel(&self) -> &RunningServer {
        self.sentinel.as_ref().unwrap()
    }

    fn master_field(&self, name: &str, field: &str) -> String {
        sentinel_master_field(self.sentinel(), name, field).unwrap_or_default()
    }

    fn working_config(&self) -> String {
        std::fs::read_to_string(self.data_dir().join("sentinel.conf")).unwrap()
    }

    /// The ID that Sentinel wrote to the working file.
    fn id(&self) -> String {
        let id = |text: String| {
            text.lines().find_map(|line| line.strip_prefix("sentinel myid ").map(str::to_owned))
        };
        wait::until("Sentinel has written its ID", || id(self.working_config()).is_some());
        id(self.working_config()).unwrap()
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinel_state_survives_roll_outs() {
    in_parallel(Servers::redis_and_valkey(), assert_state_survives);
}

fn assert_state_survives(server: &'static Server) {
    let fleet = replicated(server, 1, &[]);
    let primary = fleet.primary.port();
    let replica = fleet.replicas[0].port();
    // `false`: without ports for a cluster bus.
    let ports = Port::reserve_range(2, false);
    let mut host = SentinelHost { root: TempDir::new().unwrap(), ports, sentinel: None };
    let one = MonitoredDeployment {
        port: primary,
        quorum: 1,
        settings: "down-after-milliseconds = 1000\nfailover-timeout = 2000\nparallel-syncs = 3",
    };
    // Only `one` has real servers. Nothing listens on the ports 1 and 2 of the other deployments.
    let other = MonitoredDeployment { port: 1, ..one.clone() };
    host.roll_out(server, &[("one", one.clone()), ("other", other)], "first");
    host.start(server);
    let id = host.id();
    // Servers without a password refuse its login, but it continues.
    wait::until("the replica is known", || host.master_field("one", "num-slaves") == "1");
    // A manual change, which an unchanged roll-out keeps.
    host.sentinel().command(&["SENTINEL", "SET", "one", "parallel-syncs", "7"]);
    host.start(server);
    assert_eq!(host.master_field("one", "parallel-syncs"), "7", "{server}");
    // `--renew` discards it at the next start, and can be passed while Sentinel runs.
    let renew = std::process::Command::new(host.root.path().join("etc/start.sh")).arg("--renew").status();
    assert!(renew.unwrap().success(), "{server}");
    host.start(server);
    assert_eq!((host.master_field("one", "parallel-syncs"), host.id()), ("3".into(), id.clone()), "{server}");

    wait::until("the replica is ready for promotion", || {
        host.sentinel().try_command(&["SENTINEL", "FAILOVER", "one"]).is_ok()
    });
    wait::until("the replica is primary", || host.master_field("one", "port") == replica.to_string());
    wait::until("Sentinel has written that", || {
        host.working_config().contains(&format!("sentinel monitor one 127.0.0.1 {replica} 1\n"))
    });
    // Sentinel disconnects clients, so a response may be missing.
    wait::until("the old primary is a replica", || {
        let role = fleet.primary.try_command(&["ROLE"]);
        role.is_ok_and(|role| format!("{role:?}").contains("slave"))
    });
    let epoch = host.master_field("one", "config-epoch");

    // A changed rendering: another quorum, a removed option, a removed and a new master, another password.
    let changed = MonitoredDeployment {
        quorum: 2,
        settings: "down-after-milliseconds = 900\nfailover-timeout = 2000",
        ..one
    };
    let newcomer = MonitoredDeployment { port: 2, ..changed.clone() };
    host.roll_out(server, &[("newcomer", newcomer), ("one", changed)], "second");
    host.start(server);
    assert_eq!(host.id(), id, "{server}");
    for (name, field, expected) in [
        ("one", "port", replica.to_string()),
        ("one", "quorum", "2".into()),
        ("one", "parallel-syncs", "1".into()),
        ("one", "down-after-milliseconds", "900".into()),
        ("one", "config-epoch", epoch.clone()),
        ("one", "num-slaves", "1".into()),
        ("newcomer", "port", "2".into()),
        ("other", "port", String::new()),
    ] {
        assert_eq!(host.master_field(name, field), expected, "{server}: {field} of {name}");
    }
    let text = host.working_config();
    assert!(text.contains("auth-pass one \"second\"") || text.contains("auth-pass one second"), "{text}");
    assert!(!text.contains("first") && !text.contains(" other "), "{text}");
    if has_users(server) {
        let reply = host.sentinel().command(&["AUTH", "cachewright", "second"]);
        assert_eq!(reply, redis::Value::Okay, "{server}");
        assert!(host.sentinel().try_command(&["AUTH", "cachewright", "first"]).is_err(), "{server}");
    }
    // Another restart with the same files changes nothing.
    host.start(server);
    assert_eq!(host.id(), id, "{server}");
    assert_eq!(host.master_field("one", "config-epoch"), epoch, "{server}");
    println!("{server}: ID, epoch {epoch} and address kept, settings replaced");
}

/// Includes lines that Sentinel itself would not write.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn files_are_merged_by_every_awk() {
    let server = Servers::get_or_newer(Engine::Redis, "6.0");
    let monitor = MonitoredDeployment { port: 7000, quorum: 2, settings: "down-after-milliseconds = 900" };
    let text = spec(
        server,
        26379,
        Path::new("DATA"),
        &[("b", MonitoredDeployment { port: 7010, ..monitor.clone() }), ("a", monitor)],
    );
    let bin = TempDir::new().unwrap();

    for shell in shells() {
        for awk in awks() {
            let _ = std::fs::remove_file(bin.path().join("awk"));
            std::os::unix::fs::symlink(&awk, bin.path().join("awk")).unwrap();
            let mut script = StartScript::new(shell, &text, "sentinels-main", "here-26379");
            script.set_env("AUTH", "p");
            script.set_env("PATH", &format!("{}:{}", bin.path().display(), std::env::var("PATH").unwrap()));
            let old = b"port 1\nsentinel monitor a 10.0.0.9 7001 9\r\nSENTINEL myid 00ff\n\
                sentinel known-replica a 10.0.0.8 7002\nsentinel known-slave a 10.0.0.7 7002\n\
                sentinel config-epoch a 5\nsentinel leader-epoch a 6\nsentinel known-sentinel a 10.0.0.6 1 ab\n\
                sentinel current-epoch 7\nsentinel auth-pass a old\nsentinel monitor gone 10.0.0.5 1 1\n\
                sentinel config-epoch gone 5\nuser default on nopass ~* +@all\n# \xff\xc3\nlogfile \"\xe9\"\n";
            let adopted = script.root.path().join("old.conf");
            write(&adopted, old, 0o600);
            script.set_env("CACHEWRIGHT_ADOPT", &adopted.display().to_string());
            script.prepare();
            let mut lines = script.directive_values("sentinel.conf", "sentinel");
            // Settings of the whole sentinel are rendered, not merged.
            lines.retain(|line| !line.starts_with(b"deny") && !line.starts_with(b"announce-ip"));
            let lines: Vec<String> = lines.into_iter().map(|line| String::from_utf8(line).unwrap()).collect();
            // `a` keeps its address and what Sentinel learned, but gets the rendered quorum and password. `b` is new,
            // and `gone` is no longer in the spec.
            let expected = [
                "monitor a 10.0.0.9 7001 2",
                "known-replica a 10.0.0.8 7002",
                "known-slave a 10.0.0.7 7002",
                "config-epoch a 5",
                "leader-epoch a 6",
                "known-sentinel a 10.0.0.6 1 ab",
                "down-after-milliseconds a 900",
                "monitor b 127.0.0.1 7010 2",
                "down-after-milliseconds b 900",
                "auth-pass a p",
                "auth-pass b p",
                "myid 00ff",
                "current-epoch 7",
            ];
            assert_eq!(lines, expected, "{shell:?} {}", awk.display());
        }
    }
}
