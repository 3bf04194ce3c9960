//! Drift of memcached, for every setting that a command can change on a running server.

use std::net::{Ipv4Addr, SocketAddrV4};

use cachewright_servers::catalog::memcached::{StatFormat, options};
use cachewright_test_fleets::local_fleet::LocalFleet;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::wait;

use super::fixes;
use super::fixture::{DriftOptions, differences, render};

/// The `config` tables to test, each on its own server.
const CONFIGS: [&str; 6] = [
    "",
    "memory-limit = 128\nmax-item-size = \"2m\"\nthreads = 2\nverbose = 1\nconn-limit = 200\n",
    "slab_automove = 2\ntemporary_ttl = 30\nhot_lru_pct = 25\nlru_crawler_sleep = 200\nslab-growth-factor = 1.5\n",
    "no_lru_crawler = true\ndisable-cas = true\nprotocol = \"ascii\"\nenable-shutdown = true\ntrack_sizes = true\n",
    "no_modern = true\nidle_timeout = 60\n",
    "D = \":\"\n",
];

/// Renders a spec with this `config` table, and starts memcached with the rendered arguments.
pub(crate) fn start(server: &'static Server, config: &str) -> (LocalFleet, RunningServer, Port) {
    let port = Port::reserve();
    let fleet = render(&format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [memcached.one]\nversion = \"{}\"\nhosts = [\"a\"]\nport = {}\n[memcached.one.config]\n{config}",
        server.version,
        port.number()
    ));
    let arguments = &fleet.artifact("one", "a", "memcached.argv").bytes;
    let arguments: Vec<String> =
        String::from_utf8(arguments.to_vec()).unwrap().lines().map(str::to_owned).collect();
    let socket_addr = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port.number());
    let instance = server.launch().only_args(arguments).listening_at(socket_addr).start();
    (fleet, instance, port)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_fresh_memcached_shows_no_drift() {
    for server in Servers::by_engine(Engine::Memcached) {
        for config in CONFIGS {
            let (fleet, _instance, _port) = start(server, config);
            assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}: {config}");
        }
        println!("{server}: {} sets of options, no drift", CONFIGS.len());
    }
}

/// The test cases: a command that changes a setting, the option that `drift` must then report, and the command that
/// restores the default.
fn changes(server: &Server) -> Vec<(String, &'static str, String)> {
    let mut changes: Vec<(String, &str, String)> = [
        ("cache_memlimit 100", "memory-limit", "cache_memlimit 64"),
        ("verbosity 1", "verbose", "verbosity 0"),
        ("lru tune 21 40 0.2 2.0", "hot_lru_pct", "lru tune 20 40 0.2 2.0"),
        ("lru tune 20 41 0.2 2.0", "warm_lru_pct", "lru tune 20 40 0.2 2.0"),
        ("lru tune 20 40 0.3 2.0", "hot_max_factor", "lru tune 20 40 0.2 2.0"),
        ("lru tune 20 40 0.2 2.5", "warm_max_factor", "lru tune 20 40 0.2 2.0"),
        ("lru temp_ttl 5", "temporary_ttl", "lru temp_ttl -1"),
        ("lru mode flat", "lru_segmented", "lru mode segmented"),
        ("lru_crawler disable", "lru_crawler", "lru_crawler enable"),
        ("lru_crawler sleep 300", "lru_crawler_sleep", "lru_crawler sleep 100"),
        ("lru_crawler tocrawl 7", "lru_crawler_tocrawl", "lru_crawler tocrawl 0"),
        ("slabs automove 0", "slab_automove", "slabs automove 1"),
        ("slabs automove 2", "slab_automove", "slabs automove 1"),
        ("slabs automove ratio 0.7", "slab_automove_ratio", "slabs automove ratio 0.8"),
        ("stats detail on", "detail_enabled", "stats detail off"),
        // The replies to these commands have no end marker, so send `verbosity 0` too and wait for its reply.
        ("stats sizes_enable\r\nverbosity 0", "track_sizes", "stats sizes_disable\r\nverbosity 0"),
    ]
    .map(|(change, option, revert)| (change.to_owned(), option, revert.to_owned()))
    .into();
    // Add the catalog's commands that take one number. The new value is arbitrary: a fraction or an integer, like the
    // default.
    for option in options() {
        let Some(facts) = option.at(server.catalog_version()) else { continue };
        let (Some(command), Some(stat)) = (facts.runtime, facts.stat) else { continue };
        let takes_one_number = ["slabs automove window", "slabs automove freeratio"].contains(&command)
            || (command.starts_with("extstore") && !matches!(stat.format, StatFormat::Fixed(_)));
        if takes_one_number {
            let default_value = facts.default.unwrap();
            let value = if default_value.contains('.') { "0.5" } else { "77" };
            changes.push((format!("{command} {value}"), option.name, format!("{command} {default_value}")));
        }
    }
    changes
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_changed_setting_is_reported_alone() {
    for server in Servers::by_engine(Engine::Memcached) {
        let (fleet, instance, _port) = start(server, "");
        let mut tried = 0;
        let mut refused = Vec::new();
        for (change, option, revert) in changes(server) {
            let reply = instance.memcached_command(&change).concat();
            if reply.contains("ERROR") {
                refused.push(format!("{change} ({reply})"));
                continue;
            }

            // The crawler stops some time after the command.
            let reported = wait::try_until(wait::TIMEOUT, || {
                let reported = differences(&fleet, &DriftOptions::default());
                (!reported.is_empty()).then_some(reported)
            });
            let reported = reported.unwrap_or_default();
            assert_eq!(reported.len(), 1, "{server}: {change}: {reported:?}");
            assert!(
                reported[0].contains(&format!(" not-in-spec {option}: ")),
                "{server}: {change}: {reported:?}"
            );

            match fixes::suggested(&fleet, &[]).as_slice() {
                [line] => fixes::run(server, line),
                // No command is suggested for `memory-limit`, because lowering it could evict items.
                _ => {
                    assert_eq!(option, "memory-limit", "{server}: nothing is suggested");
                    instance.memcached_command(&revert);
                }
            }
            assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}: {revert}");
            tried += 1;
        }
        println!(
            "{server}: {tried} settings changed alone, 0 missed, 0 extra; not to be changed: {}",
            refused.join(", ")
        );
        assert!(tried > 10);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn declared_settings_can_be_changed() {
    for server in Servers::by_engine(Engine::Memcached) {
        let (fleet, instance, _port) = start(server, CONFIGS[2]);
        for (change, wanted, revert) in [
            ("slabs automove 1", " changed slab_automove: 2 -> 1", "slabs automove 2"),
            ("lru temp_ttl -1", " changed temporary_ttl: 30 -> off", "lru temp_ttl 30"),
            ("lru tune 24 40 0.2 2.0", " changed hot_lru_pct: 25 -> 24", "lru tune 25 40 0.2 2.0"),
        ] {
            instance.memcached_command(change);
            let reported = differences(&fleet, &DriftOptions::default());
            assert!(reported.len() == 1 && reported[0].contains(wanted), "{server}: {change}: {reported:?}");
            instance.memcached_command(revert);
            assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}: {revert}");
        }
    }
}

/// `stats settings` crashes an old memcached that was started with `-N`, and a server may use `-N` although the spec
/// does not.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_old_memcached_is_not_asked_for_dangerous_settings() {
    for server in Servers::by_engine(Engine::Memcached) {
        let (fleet, instance, port) = start(server, "");
        // Replace the server with one that has `-N`.
        drop(instance);
        let mut arguments: Vec<String> =
            ["-l", "127.0.0.1", "-U", "0", "-N", "2", "-p"].map(str::to_owned).into();
        arguments.push(port.number().to_string());
        let socket_addr = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port.number());
        let instance = server.launch().only_args(arguments).listening_at(socket_addr).start();

        let reported = differences(&fleet, &DriftOptions::default());
        let can_crash = server.catalog_version() < cachewright_live::memcached::SETTINGS_SAFE_SINCE;
        if can_crash {
            assert!(reported.len() == 1 && reported[0].contains("all settings"), "{server}: {reported:?}");
            instance.memcached_command("cache_memlimit 100");
            let reported = differences(&fleet, &DriftOptions::default());
            assert!(
                reported.len() == 2 && reported[1].contains("memory-limit: 64 -> 100"),
                "{server}: {reported:?}"
            );
        } else {
            assert!(
                reported.len() == 1 && reported[0].contains(" napi-ids: 0 -> 2"),
                "{server}: {reported:?}"
            );
        }
        // The server has not crashed.
        assert_eq!(instance.memcached_command("version"), [format!("VERSION {}", server.version)]);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_memcached_with_logins_is_reported() {
    for server in Servers::by_engine(Engine::Memcached) {
        let (fleet, instance, port) = start(server, "");
        // Replace the server with one that requires a login (`-Y`).
        drop(instance);
        let launch = server.launch();
        launch.write("auth", "user:password\n");
        let auth = launch.dir().join("auth").display().to_string();
        let mut arguments = ["-vv", "-l", "127.0.0.1", "-U", "0", "-Y"].map(str::to_owned).to_vec();
        arguments.extend([auth, "-p".to_owned(), port.number().to_string()]);
        let socket_addr = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port.number());
        let _instance =
            launch.only_args(arguments).listening_at(socket_addr).ready_on_log("server listening").start();
        let reported = differences(&fleet, &DriftOptions::default());
        assert!(reported.len() == 1 && reported[0].contains("it requires a login"), "{server}: {reported:?}");
    }
}
