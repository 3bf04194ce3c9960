//! What `analyze`, `drift` and `graph` do with a URL, apart from reporting faults: logins, and drift from files.

use std::path::Path;

use cachewright_test_servers::files::{temp_dir_with, write};
use cachewright_test_servers::fleet::replicated;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};
use cachewright_test_servers::wait;

use super::site::{Kind, PASSWORD, Site};
use crate::analyze::{run, url_arg};
use crate::support::cli::{cachewright, capture, run_in, transcript};

/// Replaces each port with the number of its node.
fn without_ports(text: &str, nodes: &[&RunningServer]) -> String {
    let mut text = text.to_owned();
    for (index, node) in nodes.iter().enumerate() {
        text = text.replace(&node.port().to_string(), &format!("PORT{index}"));
    }
    text
}

/// Whether cachewright has logged in to this server, which shows as a call of `ACL LIST`.
fn was_logged_in_to(node: &RunningServer) -> bool {
    let stats = node.command_text(&["INFO", "commandstats"]);
    stats.contains("cmdstat_acl|list:calls=") && !stats.contains("cmdstat_acl|list:calls=0")
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn peers_only_get_the_password_once_they_are_named() {
    // Nodes 0 to 2 are servers that need a password. Nodes 3 to 5 are sentinels.
    let site = Site::start(Servers::get(Engine::Redis, "7.4"), Kind::LockedSentinel);

    // With the URL of one replica, each command only offers the URLs of the two other servers.
    let url = url_arg(&site.nodes[1]);
    for command in ["analyze", "drift", "graph"] {
        let first = capture(cachewright().args([command, &url]).env("REDISCLI_AUTH", PASSWORD));
        assert_eq!(first.code, Some(3), "{}", first.combined_output());
        assert!(
            [0, 2]
                .iter()
                .all(|index| first.err.contains(&format!("--url {}", site.nodes[*index].socket_addr())))
        );
    }
    assert_eq!([0, 1, 2].map(|index| was_logged_in_to(&site.nodes[index])), [false, true, false]);

    // `run` accepts the offer.
    let report = super::run(&site, &["analyze", &url]);
    assert!(
        report.out.starts_with("NODE ") && report.out.contains("no problems found, 6 nodes checked"),
        "{}",
        report.out
    );
    assert!(
        report.out.lines().take_while(|line| !line.is_empty()).all(|line| line.chars().count() <= 80),
        "{}",
        report.out
    );
    let graph = super::run(&site, &["graph", &url]).out;
    // Two replication links, and three sentinels that monitor the primary.
    assert_eq!([" --> ", " -.-> "].map(|arrow| graph.matches(arrow).count()), [2, 3], "{graph}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_has_no_drift_from_its_own_file_until_a_setting_changes() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let launch = server.launch();
        let socket = launch.dir().join("server.sock").display().to_string();
        let node = launch
            .line(format!("unixsocket {socket}"))
            .lines(["timeout 300", "user app on >pw ~app:* +get"])
            .start();
        let file = node.info_field("config_file").unwrap();
        let drift = |url: &str| run_in(node.dir(), &["drift", &file, url]);
        let clean = drift(&url_arg(&node));
        assert_eq!((clean.code, clean.out.as_str()), (Some(0), "no drift: 1 node compared\n"), "{server}");

        // The suggested command uses the Unix socket if `drift` did.
        run(&node, "CONFIG SET timeout 5");
        let changed = drift(&format!("--url={socket}"));
        assert!(
            changed.out.contains(&format!("-s {socket} CONFIG SET timeout 300")),
            "{server}: {changed:?}"
        );
        assert!(changed.out.ends_with("1 node: 1 difference on 1 node\n"), "{server}: {changed:?}");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_compose_service_is_chosen_by_its_port_or_its_name() {
    let node =
        Servers::get(Engine::Redis, "7.4").launch().lines(["maxmemory 64mb", "protected-mode no"]).start();
    let service = |name: &str, more: &str| {
        let flags =
            format!("--port {} --bind 127.0.0.1 --save '' --dir {}", node.port(), node.dir().display());
        format!("  {name}:\n    image: redis:7.4\n    command: redis-server {flags} {more}\n")
    };
    let services = service("pages", "--maxmemory 32mb") + &service("jobs", "--maxmemory 64mb --hz ${HZ}");
    let dir = temp_dir_with(&[("compose.yaml", &format!("services:\n{services}"))]);

    let url = url_arg(&node);
    let runs: [&[&str]; 4] = [
        &["drift", "compose.yaml"],
        &["drift", "compose.yaml", &url],
        &["drift", "compose.yaml", "pages", &url],
        &["drift", "compose.yaml", "jobs", &url],
    ];
    let output = without_ports(&runs.map(|args| transcript(dir.path(), args)).concat(), &[&node]);
    let used_memory = regex::Regex::new(r"[0-9.]+[KM]B of").unwrap();
    insta::assert_snapshot!(used_memory.replace(&output, "USED of"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_import_shows_what_has_changed_since() {
    let set = replicated(Servers::get(Engine::Valkey, "9.1.0"), 2, &[]);
    let dir = temp_dir_with(&[]);
    // From a replica, with or without the others, no advice changes the role of a healthy node.
    for (spec, follow) in [("alone.toml", &[][..]), ("monday.toml", &["--follow"])] {
        run_in(dir.path(), &[&["import", &url_arg(&set.replicas[0]), "-o", spec], follow].concat());
        let drift = run_in(dir.path(), &["drift", spec]).out;
        assert!(
            !drift.contains("REPLICAOF") && (follow.is_empty() || drift.starts_with("no drift")),
            "{drift}"
        );
    }

    run(&set.replicas[1], "CONFIG SET hz 20");
    let drift = run_in(dir.path(), &["drift", "monday.toml"]).out;
    assert!(drift.contains("CONFIG SET hz 10") && drift.ends_with("1 difference on 1 node\n"), "{drift}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn advice_fits_an_acl_file_and_memcached() {
    let launch = Servers::get(Engine::Redis, "7.4").launch();
    let users = launch.write("users.acl", "");
    let node = launch
        .line(format!("aclfile {}", users.display()))
        .line("cluster-announce-ip 192.0.2.1")
        .line("bind 127.0.0.1 -192.0.2.1")
        .start();
    let report = run_in(Path::new("."), &["analyze", "--for=100ms", "--format=json", &url_arg(&node)]).out;
    // This server has an ACL file, so the advice must not be `requirepass`.
    assert!(report.contains("clients-locked-out") && !report.contains("set `requirepass`"), "{report}");

    let server = Servers::by_engine(Engine::Memcached).last().unwrap();
    let pool = ["-m64", "-m128"].map(|memory| server.launch().arg(memory).arg("-vv").start());
    let [first, second] = pool.each_ref().map(url_arg);
    let run = |command| run_in(Path::new("."), &[command, &first, &second]).out;
    assert!(run("analyze").contains("[logs-every-command]"), "{}", run("analyze"));
    assert!(run("drift").ends_with("2 nodes: 1 difference on 1 node\n"), "{}", run("drift"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn drift_from_a_file_names_the_password_that_a_sentinel_does_not_show() {
    let server = Servers::get(Engine::Redis, "7.4");
    let primary = server.launch().line("requirepass first").start();
    let lines = [
        format!("sentinel monitor shop 127.0.0.1 {} 2", primary.port()),
        "sentinel down-after-milliseconds shop 5000".to_owned(),
        "sentinel auth-pass shop first".to_owned(),
    ];
    let sentinel = server.launch_sentinel().lines(lines).start();
    let copy = sentinel.dir().join("copy/sentinel.conf");
    write(&copy, &std::fs::read(sentinel.info_field("config_file").unwrap()).unwrap(), 0o644);
    let drift = || run_in(sentinel.dir(), &["drift", "copy/sentinel.conf", &url_arg(&sentinel), "--all"]);
    wait::until("it has no drift", || drift().code == Some(0));
    assert!(drift().out.starts_with("not compared: ") && drift().out.contains("auth-pass"), "{:?}", drift());

    run(&sentinel, "SENTINEL SET shop auth-pass second");
    wait::until("the state shows it", || drift().out.contains("s_down"));
    assert_eq!(drift().code, Some(1));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replica_that_announces_another_server_is_named_from_any_urls() {
    let set = replicated(Servers::get(Engine::Redis, "7.4"), 2, &[]);
    let [primary, other, replica] = [&set.primary, &set.replicas[0], &set.replicas[1]];
    let reports = |urls: &[&RunningServer]| {
        ["drift", "analyze --for=100ms"].map(|line| {
            capture(cachewright().args(line.split(' ')).args(urls.iter().map(|node| url_arg(node))))
        })
    };
    assert!(reports(&[primary]).iter().all(|run| !run.out.contains("announce")));

    for announced in [primary, other] {
        replica.command(&["CONFIG", "SET", "replica-announce-ip", "127.0.0.1"]);
        replica.command(&["CONFIG", "SET", "replica-announce-port", &announced.port().to_string()]);
        replica.command(&["CLIENT", "KILL", "TYPE", "master"]);
        for urls in [&[primary][..], &[primary, other, replica]] {
            wait::until("both commands name the setting", || {
                let [drift, analyze] = reports(urls);
                drift.code == Some(1)
                    && [drift, analyze].iter().all(|run| run.out.contains("replica-announce-"))
            });
        }
    }
}
