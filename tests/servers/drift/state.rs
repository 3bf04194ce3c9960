//! Servers that respond but do not work normally: they load their data, refuse writes, or copy the data of their
//! primary.

use std::thread;

use cachewright_test_fleets::local_fleet::{LocalFleet, start_all};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::Servers;
use cachewright_test_servers::wait;

use super::fixture::{DriftOptions, differences, render, standalone_spec, version_and_build};

/// The differences in the state of a server, without those in its settings.
fn state_differences(fleet: &LocalFleet) -> Vec<String> {
    differences(fleet, &DriftOptions::default())
        .into_iter()
        .filter(|line| line.contains(" state: "))
        .collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_that_refuses_writes_is_reported() {
    for server in Servers::redis_and_valkey() {
        let port = Port::reserve();
        let fleet = render(&standalone_spec(server, port.number(), ""));
        let deployment = &fleet.model.deployments[0];
        let instance = fleet.launch(server, deployment, &deployment.nodes[0]).start();
        // A write must fail with this error code, and `drift` must report the same code.
        let assert_write_error = |error: &str| {
            let reported = state_differences(&fleet);
            let write = instance.try_command(&["SET", "key", "value"]).unwrap_err();
            assert_eq!(write.code(), Some(error), "{server}: {write}");
            let wanted = format!("one/a: changed state: accepts writes -> refuses writes ({error})");
            assert!(reported.len() == 1 && reported[0].starts_with(&wanted), "{server}: {reported:?}");
        };
        instance.command(&["SET", "key", "value"]);
        assert_eq!(state_differences(&fleet), [""; 0], "{server}");

        // There is a directory in the place of the snapshot.
        let dump = std::path::Path::new(&instance.config_get_all()["dir"]).join("dump.rdb");
        let _ = std::fs::remove_file(&dump);
        std::fs::create_dir(&dump).unwrap();
        instance.command(&["CONFIG", "SET", "save", "900 1"]);
        instance.command(&["BGSAVE"]);
        wait::until("the snapshot has failed", || {
            instance.info_field("rdb_last_bgsave_status").as_deref() == Some("err")
        });
        assert_write_error("MISCONF");
        std::fs::remove_dir(&dump).unwrap();
        instance.command(&["SAVE"]);
        assert_eq!(state_differences(&fleet), [""; 0], "{server}");

        instance.command(&["CONFIG", "SET", "min-replicas-to-write", "1"]);
        assert_write_error("NOREPLICAS");
        instance.command(&["CONFIG", "SET", "min-replicas-to-write", "0"]);

        instance.command(&["CONFIG", "SET", "maxmemory", "1000"]);
        assert_write_error("OOM");
        instance.command(&["CONFIG", "SET", "maxmemory", "0"]);
        assert_eq!(state_differences(&fleet), [""; 0], "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_loading_server_is_not_reported_as_clean() {
    for server in Servers::redis_and_valkey() {
        let port = Port::reserve();
        let fleet = render(&standalone_spec(server, port.number(), ""));
        let deployment = &fleet.model.deployments[0];
        let launch = fleet.launch(server, deployment, &deployment.nodes[0]);
        // Since 7.0, `DEBUG` must be enabled.
        let launch =
            if server.version.0 == 6 { launch } else { launch.arg("--enable-debug-command").arg("yes") };
        let instance = launch.start();

        // 80 MB of data, which `key-load-delay` makes slow to load again.
        let script = "for i = 1, 80 do redis.call('SET', i, string.rep('x', 1000000)) end";
        instance.command(&["EVAL", script, "0"]);
        // While it loads, it responds to clients after every 2 MB of the file. The test does not wait for the end.
        instance.command(&["CONFIG", "SET", "rdbcompression", "no"]);
        instance.command(&["CONFIG", "SET", "key-load-delay", "250000"]);
        let mut connection = instance.connect().unwrap();
        let loading = thread::spawn(move || redis::cmd("DEBUG").arg("RELOAD").query::<()>(&mut connection));
        wait::until("it loads", || instance.info_field("loading").as_deref() == Some("1"));
        let reported = differences(&fleet, &DriftOptions::default());
        assert!(
            reported.iter().any(|line| line.contains("unreadable state")
                && line.contains("the server is still loading its data")),
            "{server}: {reported:?}"
        );
        drop(instance);
        let _ = loading.join().unwrap();
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_first_sync_of_a_replica_is_drift_until_it_ends() {
    for server in Servers::redis_and_valkey() {
        let engine = server.engine.name();
        let ports = Port::reserve_range(2, false);
        let fleet = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.2\" }}\n\
             b = {{ address = \"127.0.0.3\" }}\n[{engine}.set]\ntopology = \"replicated\"\n\
             initial-primary = \"a\"\nreplicas = [\"b\"]\nport = {}\n{}\
             [{engine}.set.config]\nrepl-diskless-sync = true\nrepl-diskless-sync-delay = 3600\n",
            ports[0].number(),
            version_and_build(server)
        ));
        let nodes = start_all(&fleet, server, &fleet.model.deployments[0]);
        let host = nodes[0].socket_addr().ip().to_string();
        let port = nodes[0].port().to_string();

        // With a sync delay of an hour, the replica keeps waiting for its first sync.
        nodes[1].command(&["REPLICAOF", &host, &port]);
        wait::until("the primary knows the replica", || {
            nodes[0].info_field("slave0").is_some_and(|line| line.contains("state=wait_bgsave"))
        });
        assert_eq!(nodes[1].info_field("master_sync_in_progress").as_deref(), Some("0"), "{server}");
        let reported = differences(&fleet, &DriftOptions::default());
        let role: Vec<&String> = reported.iter().filter(|line| line.contains(" role: ")).collect();
        assert!(
            role.len() == 1
                && role[0].starts_with("set/b: changed role")
                && role[0].contains("sync in progress"),
            "{server}: {reported:?}"
        );
    }
}

/// A link that is down must never be reported as a sync in progress.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replica_that_cannot_log_in_is_not_said_to_sync() {
    let server = Servers::redis_and_valkey().last().unwrap();
    let engine = server.engine.name();
    let ports = Port::reserve_range(2, false);
    let fleet = render(&format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.2\" }}\n\
         b = {{ address = \"127.0.0.3\" }}\n[{engine}.set]\ntopology = \"replicated\"\n\
         initial-primary = \"a\"\nreplicas = [\"b\"]\nport = {}\n{}",
        ports[0].number(),
        version_and_build(server)
    ));
    let nodes = start_all(&fleet, server, &fleet.model.deployments[0]);
    let host = nodes[0].socket_addr().ip().to_string();
    let port = nodes[0].port().to_string();
    nodes[1].command(&["CONFIG", "SET", "masteruser", "missing"]);
    nodes[1].command(&["CONFIG", "SET", "masterauth", "wrong"]);
    nodes[1].command(&["REPLICAOF", &host, &port]);
    let reported = differences(&fleet, &DriftOptions::default());
    let role: Vec<&String> = reported.iter().filter(|line| line.contains(" role: ")).collect();
    assert!(
        role.len() == 1 && role[0].contains("link down") && !role[0].contains("sync in progress"),
        "{server}: {reported:?}"
    );
}
