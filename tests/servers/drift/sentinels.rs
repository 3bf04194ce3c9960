//! Drift of a sentinel set that monitors a primary and its replicas.
//!
//! In the lines of `differences`, `watch NAME` is what a sentinel knows about the primary NAME, and `expected` marks an
//! expected change that does not count as drift.
//!
//! In these tests, the password `{ env = "NAME" }` has the value `secret-of-env:NAME`.

use cachewright_servers::catalog::Version;
use cachewright_servers::catalog::sentinel::{SentinelScope, directives};
use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet, link_replicas, start_all};
use cachewright_test_servers::fleet::{sentinel_master_field, wait_for_sentinel};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers};
use cachewright_test_servers::wait;

use super::fixes;
use super::fixture::{DriftOptions, differences, render, version_and_build};

/// The name of the deployment in the sentinels.
pub(crate) const MASTER_NAME: &str = "mymaster";

/// Three sentinels, and a primary with two replicas. Each group has consecutive ports, from the given one on.
pub(crate) fn spec(server: &Server, sentinel_port: u16, server_port: u16) -> String {
    let engine = server.engine.name();
    let version_keys = version_and_build(server);
    // `sentinel-pass` and ACL rules for channels were added in 6.2.
    let is_at_least_6_2 = server.catalog_version() >= Version::new(6, 2, 0);
    let all_channels = if is_at_least_6_2 { " &*" } else { "" };
    let passwords = if is_at_least_6_2 {
        "requirepass = { env = \"WATCH\" }\nsentinel-pass = { env = \"WATCH\" }\n"
    } else {
        ""
    };
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [sentinels.main]\nengine = \"{engine}\"\n{version_keys}hosts = [\"a\", \"a\", \"a\"]\nport = {sentinel_port}\n\
         auth = {{ user = \"sentinel\", password = {{ env = \"SENTINEL\" }} }}\n\
         [sentinels.main.config]\ndeny-scripts-reconfig = false\n{passwords}\
         [{engine}.one]\n{version_keys}topology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"a\", \"a\"]\n\
         port = {server_port}\nsurvives = \"nothing\"\n\
         replication = {{ user = \"replica\", password = {{ env = \"REPLICA\" }} }}\n\
         [{engine}.one.sentinel]\nset = \"main\"\nquorum = 2\nmaster-name = \"{MASTER_NAME}\"\n\
         down-after-milliseconds = 5000\nparallel-syncs = 2\n\
         [{engine}.one.config]\nrepl-diskless-sync-delay = 0\n\
         [{engine}.one.users.{ADMIN}]\npassword = [{{ env = \"ADMIN\" }}]\nrules = \"~*{all_channels} +@all\"\n"
    )
}

/// Servers and their sentinels, all running and in sync.
struct Fixture {
    fleet: LocalFleet,
    servers: Vec<RunningServer>,
    sentinels: Vec<RunningServer>,
    options: DriftOptions,
    _ports: Vec<Port>,
}

/// Starts the sentinels on the first three of `ports`, and the servers on the other three.
fn start(server: &'static Server, ports: Vec<Port>) -> Fixture {
    let fleet = render(&spec(server, ports[0].number(), ports[3].number()));
    let deployment = &fleet.model.deployments[0];
    let servers = start_all(&fleet, server, deployment);
    link_replicas(&fleet, deployment, &servers);

    let sentinel_set = fleet.model.sentinel_sets().next().unwrap();
    let sentinels = sentinel_set.nodes.iter().map(|node| {
        let launch = fleet.launch_sentinel(server, sentinel_set, node);
        match node.config.setting("requirepass") {
            Some(_) => launch.login(None, "secret-of-env:WATCH").start(),
            None => launch.start(),
        }
    });
    let sentinels: Vec<RunningServer> = sentinels.collect();

    let options = DriftOptions {
        login: Some((Some(ADMIN.to_owned()), "secret-of-env:ADMIN".to_owned())),
        ..DriftOptions::default()
    };
    let fixture = Fixture { fleet, servers, sentinels, options, _ports: ports };
    fixture.wait_for_discovery();
    fixture
}

impl Fixture {
    /// Waits until each sentinel knows both replicas and the two other sentinels.
    fn wait_for_discovery(&self) {
        for sentinel in &self.sentinels {
            wait_for_sentinel(sentinel, MASTER_NAME, 2, 2);
        }
    }

    fn differences(&self) -> Vec<String> {
        differences(&self.fleet, &self.options)
    }

    /// Runs all suggested commands.
    fn run_suggested_fixes(&self) {
        let lines = fixes::suggested(&self.fleet, &["--user", ADMIN]);
        assert_ne!(lines.len(), 0);
        fixes::run(self.sentinels[0].server(), &lines.join("\n"));
    }

    /// Waits until there is one difference for each of `expected`, in that order, and each contains its text.
    #[track_caller]
    fn wait_for_differences(&self, expected: &[&str]) {
        let settled = wait::try_until(wait::HANG_TIMEOUT, || {
            let reported = self.differences();
            let is_expected = reported.len() == expected.len()
                && reported.iter().zip(expected).all(|(line, part)| line.contains(part));
            is_expected.then_some(())
        });
        assert!(
            settled.is_some(),
            "{}: wanted {expected:?}, found {:#?}",
            self.servers[0].server(),
            self.differences()
        );
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_are_compared() {
    std::thread::scope(|scope| {
        for server in Servers::far_apart() {
            let ports = [Port::reserve_range(3, false), Port::reserve_range(3, false)].into_iter().flatten();
            let ports: Vec<Port> = ports.collect();
            scope.spawn(move || {
                let fixture = start(server, ports);
                fixture.wait_for_differences(&[]);
                let tried = change_primary_options(&fixture, server) + change_global_settings(&fixture);
                println!("{server}: {tried} changes on one sentinel, each reported alone");
                change_monitored_primaries(&fixture);
                assert_failover_is_not_drift(&fixture);
            });
        }
    });
}

/// Changes each visible option of the monitored primary on one sentinel, checks that it is reported, and runs the fix.
/// Returns the number of options.
fn change_primary_options(fixture: &Fixture, server: &Server) -> usize {
    let sentinel = &fixture.sentinels[1];
    let node = format!("sentinels-main/{}", fixture.fleet.model.sentinel_sets().next().unwrap().nodes[1].id);
    let mut tried = 0;
    for directive in directives(fixture.fleet.model.deployments[0].target.engine) {
        let Some(facts) = directive.at(server.catalog_version()) else { continue };
        let Some(option) = facts.sentinel_set else { continue };
        if !facts.shown || !matches!(directive.scope, SentinelScope::Primary) {
            continue;
        }

        let before = sentinel_master_field(sentinel, MASTER_NAME, option).unwrap_or_default();
        // A fix that lowers a time is not suggested as a command, and a very short time would count the servers as down.
        let shorter = before.parse::<u32>().map_or(0, |time| time.saturating_sub(1)).to_string();
        let value = match option {
            option if option.ends_with("script") => "/bin/true",
            option if option.contains("milliseconds") || option.contains("timeout") => &shorter,
            _ => "3",
        };
        sentinel.command(&["SENTINEL", "SET", MASTER_NAME, option, value]);
        let reported = fixture.differences();
        assert_eq!(reported.len(), 1, "{server}: {option}: {reported:?}");
        assert!(reported[0].starts_with(&node), "{server}: {reported:?}");
        assert!(reported[0].contains(&format!(" watch {MASTER_NAME} {option}: ")), "{server}: {reported:?}");
        fixture.run_suggested_fixes();
        assert_eq!(
            sentinel_master_field(sentinel, MASTER_NAME, option).unwrap_or_default(),
            before,
            "{server}: {option}"
        );
        assert_eq!(fixture.differences(), [""; 0], "{server}: {option}, and back");
        tried += 1;
    }
    assert!(tried > 0, "{server}: no options of a primary");
    tried
}

/// Changes each setting of `SENTINEL CONFIG GET *` and checks that it is reported. Returns the number of settings.
fn change_global_settings(fixture: &Fixture) -> usize {
    let sentinel = &fixture.sentinels[2];
    let server = sentinel.server();
    // `SENTINEL CONFIG` was added in 6.2.
    if server.catalog_version() < Version::new(6, 2, 0) {
        return 0;
    }
    let rows: Vec<(String, String)> =
        redis::from_redis_value(sentinel.command(&["SENTINEL", "CONFIG", "GET", "*"])).unwrap();
    assert!(!rows.is_empty(), "{server}: no global settings");
    for (name, before) in &rows {
        let value = match (name.as_str(), before.as_str()) {
            ("announce-ip", _) => "127.0.0.2",
            ("announce-port", _) => "7",
            ("loglevel", _) => "warning",
            ("sentinel-pass", _) => "not-to-be-shown",
            (_, "yes") => "no",
            (_, "no") => "yes",
            _ => "other",
        };
        sentinel.command(&["SENTINEL", "CONFIG", "SET", name, value]);
        let reported = fixture.differences();
        // Within seconds, a new announced address also changes what the other sentinels report. Those lines are ignored.
        let global_differences: Vec<&String> =
            reported.iter().filter(|line| !line.contains(" watch ")).collect();
        assert_eq!(global_differences.len(), 1, "{server}: {name}: {reported:?}");
        assert!(global_differences[0].contains(&format!(" {name}: ")), "{server}: {reported:?}");
        assert!(!reported.concat().contains("not-to-be-shown"), "{server}: {reported:?}");

        sentinel.command(&["SENTINEL", "CONFIG", "SET", name, before]);
        let global_differences: Vec<String> =
            fixture.differences().into_iter().filter(|line| !line.contains(" watch ")).collect();
        assert_eq!(global_differences, [""; 0], "{server}: {name}, and back");
    }
    fixture.wait_for_differences(&[]);
    rows.len()
}

/// Checks that drift reports a sentinel that monitors an extra primary, no primary, or the wrong server.
fn change_monitored_primaries(fixture: &Fixture) {
    let sentinel = &fixture.sentinels[0];
    let port = fixture.servers[0].port().to_string();

    // A sentinel that monitors an extra primary.
    sentinel.command(&["SENTINEL", "MONITOR", "more", "127.0.0.1", &port, "1"]);
    let reported = fixture.differences();
    assert!(
        reported.len() == 1 && reported[0].contains("not-in-spec watch more: (none) -> 127.0.0.1"),
        "{reported:?}"
    );
    sentinel.command(&["SENTINEL", "REMOVE", "more"]);
    fixture.wait_for_differences(&[]);

    // A sentinel that monitors no primary.
    sentinel.command(&["SENTINEL", "REMOVE", MASTER_NAME]);
    let reported = fixture.differences();
    assert!(reported.len() == 1, "{reported:?}");
    assert!(reported[0].contains(&format!("changed watch {MASTER_NAME}: watched -> (none)")), "{reported:?}");
    fixture.run_suggested_fixes();
    // 6.x keeps using the connection that it opened before it got the password.
    let _ = fixture.servers[0].try_command(&["CLIENT", "KILL", "USER", "default"]);
    fixture.wait_for_discovery();
    fixture.wait_for_differences(&[]);

    // A sentinel that considers a replica the primary. Without a login, it gets no other information.
    sentinel.command(&["SENTINEL", "REMOVE", MASTER_NAME]);
    let replica = fixture.servers[1].port().to_string();
    sentinel.command(&["SENTINEL", "MONITOR", MASTER_NAME, "127.0.0.1", &replica, "2"]);
    assert!(
        fixture.differences().concat().contains("is the primary, but this sentinel monitors another server"),
        "{:?}",
        fixture.differences()
    );
    fixture.run_suggested_fixes();
    let _ = fixture.servers[0].try_command(&["CLIENT", "KILL", "USER", "default"]);
    fixture.wait_for_discovery();
    fixture.wait_for_differences(&[]);
}

/// Fails over. `drift` must show the new roles and the new address on each sentinel, but not count them as drift.
fn assert_failover_is_not_drift(fixture: &Fixture) {
    let server = fixture.servers[0].server();
    wait::until("the sentinel begins a failover", || {
        fixture.sentinels[0].try_command(&["SENTINEL", "FAILOVER", MASTER_NAME]).is_ok()
    });
    let address = format!(" expected watch {MASTER_NAME} address: ");
    let role = " expected role: ";
    // Two servers have exchanged their roles, and all three sentinels have the new address.
    fixture.wait_for_differences(&[role, role, &address, &address, &address]);
    let reported = fixture.differences();
    assert!(reported.iter().all(|line| line.contains(": expected ")), "{server}: {reported:?}");
    println!("{server}: after a failover, the move is shown and nothing counts");
}
