//! Tests the harness itself on every available server, because the other tests depend on it.

use std::assert_matches;
use std::path::Path;
use std::process::{Command, Stdio};

use cachewright_test_servers::files::write;
use cachewright_test_servers::probe::{self, ParseResult};
use cachewright_test_servers::servers::{Engine, Servers, Version, in_parallel};
use cachewright_test_servers::{fleet, port, wait};

/// True until a process has ended and was reaped.
fn is_alive(pid: u32) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn versions_are_read_from_the_output_of_programs() {
    for server in Servers::all() {
        let output = Command::new(&server.binary).arg("--version").output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(printed.contains(&server.version.to_string()), "{server}: {printed}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_is_found_by_its_version() {
    let found = Servers::get(Engine::Redis, "7.0");
    assert!((Version(7, 0, 0)..Version(7, 1, 0)).contains(&found.version));
    assert!(Servers::get(Engine::Redis, "7").version >= found.version);
    assert!(std::panic::catch_unwind(|| Servers::get(Engine::Redis, "0.7")).is_err());
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_starts_answers_saves_rewrites_and_stops() {
    for server in Servers::redis_like() {
        let instance = server.launch().line("maxmemory 100mb").start();
        let pid = instance.pid();
        assert_eq!(
            instance.info_field("process_id"),
            Some(pid.to_string()),
            "{server}: the wrapper must exec"
        );
        assert_eq!(instance.config_get_all()["maxmemory"], "104857600", "{server}");

        instance.command(&["SET", "key", "value"]);
        instance.command(&["BGSAVE"]);
        wait::until("the background save is done", || {
            instance.info_field("rdb_bgsave_in_progress").as_deref() == Some("0")
                && instance.info_field("rdb_last_bgsave_status").as_deref() == Some("ok")
                && instance.dir().join("dump.rdb").exists()
        });

        instance.command(&["CONFIG", "SET", "maxmemory", "1gb"]);
        instance.command(&["CONFIG", "REWRITE"]);
        assert!(instance.config_text().contains("maxmemory 1gb"), "{server}: {}", instance.config_text());

        let (status, log) = instance.stop();
        assert!(status.success(), "{server}: {status}\n{log}");
        assert!(!is_alive(pid), "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_restart_keeps_data_and_rewritten_settings() {
    for server in Servers::redis_like() {
        let mut instance = server.launch().line("appendonly yes").start();
        instance.command(&["SET", "key", "value"]);
        instance.command(&["CONFIG", "SET", "hz", "17"]);
        instance.command(&["CONFIG", "REWRITE"]);
        instance.restart();
        assert_eq!(instance.command_text(&["GET", "key"]), "value", "{server}");
        assert_eq!(instance.config_get_all()["hz"], "17", "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_behind_a_password_counts_as_started() {
    for server in Servers::redis_like() {
        let mut instance = server.launch().line("requirepass old").login(None, "old").start();
        instance.command(&["CONFIG", "SET", "requirepass", "new"]);
        assert!(instance.try_command(&["PING"]).is_err(), "{server}");
        instance.set_login(Some("default"), "new");
        assert_eq!(instance.command_text(&["PING"]), "PONG", "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_rejected_configuration_says_where_and_why() {
    for server in Servers::redis_like() {
        let launch = server.launch();
        let file = launch.write("own.conf", &format!("port {}\n\nmaxmemory 1x\n", launch.port_number()));
        let failure = launch.file(file).try_start().unwrap_err();
        let fatal = failure.config_error.as_ref().unwrap();
        assert_eq!((fatal.line, fatal.text.as_str()), (3, "maxmemory 1x"), "{server}");
        assert_eq!(fatal.message, "argument must be a memory value", "{server}");
        assert!(!failure.is_crash() && !failure.status.unwrap().success(), "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_start_that_fails_after_parsing_says_why() {
    for server in Servers::redis_like() {
        let failure = server.launch().line("aclfile /does/not/exist").try_start().unwrap_err();
        assert!(
            failure.config_error.is_none() && failure.output.contains("Aborting"),
            "{server}: {}",
            failure.output
        );
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_crash_is_detected() {
    // `hz 0` divides by zero in 6.0; later versions raise it to 1.
    let server = Servers::get(Engine::Redis, "6.0");
    let failure = server.launch().line("dynamic-hz no").line("hz 0").try_start();
    assert!(failure.is_err_and(|failure| failure.is_crash()));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinel_mode_starts_and_rewrites_its_file() {
    for server in Servers::redis_like() {
        let sentinel = server.launch_sentinel().line("sentinel monitor main 127.0.0.1 1 1").start();
        // The name of the field differs between the engines.
        assert!(sentinel.command_text(&["INFO", "server"]).contains("_mode:sentinel"), "{server}");
        wait::until("the sentinel wrote its id", || sentinel.config_text().contains("sentinel myid"));
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn memcached_answers() {
    for server in Servers::by_engine(Engine::Memcached) {
        let instance = server.launch().arg("-m").arg("100").start();
        assert_eq!(instance.memcached_command("version"), [format!("VERSION {}", server.version)]);
        assert!(
            instance.memcached_command("stats").contains(&format!("STAT pid {}", instance.pid())),
            "{server}"
        );
        assert!(
            instance.memcached_command("stats settings").contains(&"STAT maxbytes 104857600".to_owned()),
            "{server}"
        );
        assert_eq!(instance.memcached_command("get nothing"), [""; 0]);
        let failure = server.launch().arg("-m").arg("0x").arg("--no-such-option").try_start().unwrap_err();
        assert!(failure.reason().contains("exit status"), "{server}: {}", failure.reason());
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_discover_their_replicas_and_peers() {
    in_parallel(Servers::redis_like(), |server| {
        let replica_count = 1;
        let sentinel_count = 2;
        let quorum = 1;
        let replicated = fleet::replicated(server, replica_count, &[]);
        // This waits until each sentinel has discovered the replica and the other sentinel.
        let sentinels = fleet::sentinels(server, &replicated, "main", sentinel_count, quorum);
        let reported_quorum = fleet::sentinel_master_field(&sentinels[0], "main", "quorum");
        assert_eq!(reported_quorum.as_deref(), Some("1"), "{server}");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cluster_forms() {
    in_parallel(Servers::redis_like(), |server| {
        let nodes = fleet::cluster_nodes(server, 3, &[]);
        fleet::join_into_cluster(&nodes);
        let info = nodes[2].command_text(&["CLUSTER", "INFO"]);
        assert!(info.contains("cluster_slots_ok:16384"), "{server}");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_probe_distinguishes_good_and_bad_lines() {
    for server in Servers::redis_like() {
        assert_eq!(probe::file(server, &[]), ParseResult::Accepted, "{server}");
        assert_eq!(
            probe::file(server, &["maxmemory 1gb", "# a comment", "", "hz 10"]),
            ParseResult::Accepted,
            "{server}"
        );
        let ParseResult::Rejected { line, message } =
            probe::file(server, &["hz 10", "maxmemory 1tbx", "hz x"])
        else {
            panic!("{server} takes 1tbx");
        };
        assert_eq!((line, message.as_str()), (2, "argument must be a memory value"), "{server}");
        // Redis 8.0 keeps unknown names for modules.
        let unknown = probe::file(server, &["no-such-directive 1"]);
        let is_kept = server.engine == Engine::Redis && server.version >= Version(8, 0, 0);
        assert_eq!(unknown.is_accepted(), is_kept, "{server}: {unknown:?}");
        // A tested line must not be mistaken for the identical invalid line that the probe appends.
        let own = probe::file(server, &["rdbcompression ?", "hz 10"]);
        assert_matches!(own, ParseResult::Rejected { line: 1, .. }, "{server}: {own:?}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn batches_give_the_same_result_as_single_lines() {
    let good = ["hz 10", "maxmemory 1gb", "timeout 0", "appendonly yes", "save 900 1"];
    let bad = ["hz x", "maxmemory 1tbx", "appendonly on", "nonsense"];
    // Every seventh line is bad, starting at index 3.
    let lines: Vec<&str> = (0..200).map(|i| if i % 7 == 3 { bad[i % 4] } else { good[i % 5] }).collect();
    for server in Servers::redis_like() {
        let batch = probe::each_line(server, &lines);
        assert_eq!(batch.len(), lines.len());
        for (index, verdict) in batch.iter().enumerate() {
            assert_eq!(verdict.is_accepted(), index % 7 != 3, "{server}: {} {verdict:?}", lines[index]);
        }
        for line in good.iter().chain(&bad) {
            let position = lines.iter().position(|l| l == line).unwrap();
            assert_eq!(batch[position], probe::file(server, &[line]), "{server}: {line}");
        }
    }
}

#[test]
fn ports_are_held_until_dropped() {
    let first = port::Port::reserve_for_cluster();
    let numbers: Vec<u16> = (0..50).map(|_| port::Port::reserve_for_cluster().number()).collect();
    assert!(!numbers.contains(&first.number()));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_is_gone_after_a_panic() {
    let server = Servers::redis_like().next().unwrap();
    let (sender, receiver) = std::sync::mpsc::channel();
    let outcome = std::thread::spawn(move || {
        let instance = server.launch().start();
        sender.send(instance.pid()).unwrap();
        panic!("on purpose");
    })
    .join();
    assert!(outcome.is_err());
    assert!(!is_alive(receiver.recv().unwrap()));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_is_gone_after_its_test_process_was_killed() {
    // The test runs itself in a child process, which starts a server and waits to be killed.
    if let Some(report) = std::env::var_os("HARNESS_REPORT") {
        let instance = Servers::get(Engine::Redis, "7.0").launch().start();
        let text = format!("{}\n{}", instance.pid(), instance.dir().display());
        write(Path::new(&report), text.as_bytes(), 0o600);
        wait::until("the parent kills this process", || false);
    }
    let dir = tempfile::tempdir().unwrap();
    let report = dir.path().join("pid");
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "--ignored", "harness::a_server_is_gone_after_its_test_process_was_killed"])
        .env("HARNESS_REPORT", &report)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait::until("the child's server is up", || report.exists());
    let text = std::fs::read_to_string(&report).unwrap();
    let (pid, left_behind) = text.split_once('\n').unwrap();
    let pid: u32 = pid.parse().unwrap();
    assert!(is_alive(pid));
    child.kill().unwrap();
    child.wait().unwrap();
    wait::until("the server of a killed process is gone", || !is_alive(pid) || is_zombie(pid));
    // The killed child process could not remove its temporary directory.
    std::fs::remove_dir_all(left_behind).unwrap();
}

/// Dead, but not yet reaped by the init process.
fn is_zombie(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('Z'))
}
