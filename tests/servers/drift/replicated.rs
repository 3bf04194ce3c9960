//! A primary and its replicas: `drift` checks the current roles, which may differ from the spec's initial ones.
//!
//! A role that has changed in a failover is reported as `expected`, which does not count as drift. A wrong role is
//! reported as `changed`. In every test, `nodes[0]`, `nodes[1]` and `nodes[2]` are `a`, `b` and `c`.

use cachewright_change::{Action, ChangeClass};
use cachewright_test_fleets::local_fleet::{LocalFleet, link_replicas, start_all};
use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, in_parallel};
use cachewright_test_servers::wait;

use super::fixes::SPEC_FILE_NAME;
use super::fixture::{DriftOptions, describe, differences, drift, render, version_and_build};
use crate::support::cli::run_in;

/// The primary `a` at 127.0.0.2, with the replicas `b` at 127.0.0.3 and `c` at 127.0.0.4. They start in that order.
fn spec(server: &Server, port: u16) -> String {
    let engine = server.engine.name();
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.2\" }}\n\
         b = {{ address = \"127.0.0.3\" }}\nc = {{ address = \"127.0.0.4\" }}\n\
         [{engine}.set]\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
         port = {port}\n{}\
         [{engine}.set.config]\nrepl-diskless-sync-delay = 0\n",
        version_and_build(server)
    )
}

/// All differences except `expected` ones, one per line. Unlike `is_drift()`, this includes what was unreadable or skipped.
fn counted_drift(fleet: &LocalFleet) -> Vec<String> {
    let mut lines = Vec::new();
    for (node, outcome) in drift(fleet, &DriftOptions::default()) {
        let list = outcome.unwrap_or_else(|error| panic!("{node}: {error}"));
        let counted = list.iter().filter(|change| change.class != ChangeClass::Expected);
        lines.extend(counted.map(|change| describe(&node, change)));
    }
    lines
}

fn replicate_from(replica: &RunningServer, primary: &RunningServer) {
    let host = primary.socket_addr().ip().to_string();
    let port = primary.port().to_string();
    replica.command(&["REPLICAOF", &host, &port]);
    wait_for_replica(replica);
}

/// Asserts that `replica` is set to replicate from `primary`, and waits until it is in sync.
#[track_caller]
fn assert_replicates(replica: &RunningServer, primary: &RunningServer) {
    let host = primary.socket_addr().ip().to_string();
    assert_eq!(replica.info_field("master_host"), Some(host), "{}", replica.server());
    wait_for_replica(replica);
}

/// Each step starts from the state that the previous one left. `a -> b` means that `a` replicates from `b`.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn failovers_are_not_drift_but_lost_replicas_are() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let ports = Port::reserve_range(3, false);
        let fleet = render(&spec(server, ports[0].number()));
        let mut nodes = start_all(&fleet, server, &fleet.model.deployments[0]);
        link_replicas(&fleet, &fleet.model.deployments[0], &nodes);

        // As in the spec: b -> a, c -> a.
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, fresh");

        // A manual failover: a -> b, c -> b. Only a and b have changed their roles.
        nodes[1].command(&["REPLICAOF", "NO", "ONE"]);
        replicate_from(&nodes[0], &nodes[1]);
        replicate_from(&nodes[2], &nodes[1]);
        assert_eq!(counted_drift(&fleet), [""; 0], "{server}, moved");
        let moved = differences(&fleet, &DriftOptions::default());
        assert_eq!(moved.len(), 2, "{server}: {moved:?}");
        assert!(moved[0].contains("set/a: expected role: primary -> replica of 127.0.0.3"), "{moved:?}");
        assert!(moved[1].contains("set/b: expected role: replica of 127.0.0.2"), "{moved:?}");

        // Two primaries: a -> b, and c on its own.
        nodes[2].command(&["REPLICAOF", "NO", "ONE"]);
        let reported = counted_drift(&fleet);
        assert_eq!(reported.len(), 1, "{server}: {reported:?}");
        assert!(
            reported[0].contains("set/c: changed role: replica of 127.0.0.3")
                && reported[0].ends_with("-> primary"),
            "{reported:?}"
        );

        // A replica of a replica: c -> a -> b.
        replicate_from(&nodes[2], &nodes[0]);
        let reported = counted_drift(&fleet);
        assert!(
            reported.len() == 1 && reported[0].contains("set/c: changed role: replica of 127.0.0.3"),
            "{reported:?}"
        );

        // Repaired: a -> b, c -> b.
        replicate_from(&nodes[2], &nodes[1]);
        assert_eq!(counted_drift(&fleet), [""; 0], "{server}, back");

        // c gets a wrong login, and b drops both links. Only a can connect again.
        nodes[2].command(&["CONFIG", "SET", "masteruser", "missing"]);
        nodes[2].command(&["CONFIG", "SET", "masterauth", "nothing"]);
        nodes[1].command(&["CLIENT", "KILL", "TYPE", "slave"]);
        wait::until("the connection is lost", || {
            nodes[2].info_field("master_link_status").as_deref() == Some("down")
        });
        wait_for_replica(&nodes[0]);
        let reported = counted_drift(&fleet);
        // All three are on c: its link, and the password and the user that were set above.
        assert_eq!(reported.len(), 3, "{server}: {reported:?}");
        assert!(
            reported[0].starts_with("set/c: changed role: replica of 127.0.0.3")
                && reported[0].ends_with("link down"),
            "{reported:?}"
        );
        assert!(reported[1].contains("auth: (none) -> (secret)"), "{reported:?}");
        // The advice for the broken link names the password setting on c as its cause.
        let outcomes = drift(&fleet, &DriftOptions::default());
        let changes_on_c = outcomes["set/c"].as_ref().unwrap();
        let link = &changes_on_c[0];
        let cause = matches!(&link.action, Some(Action::Manual(text)) if text.contains("auth` on c and `"));
        assert!(cause, "{link:?}");

        // c gets its login back, and the primary b stops: a -> b, c -> b. That is an error for b, and no drift on a or c.
        nodes[2].command(&["CONFIG", "SET", "masterauth", ""]);
        nodes[2].command(&["CONFIG", "SET", "masteruser", ""]);
        // From here on, `nodes` is `[a, c]`.
        nodes.remove(1).stop();
        let outcomes = drift(&fleet, &DriftOptions::default());
        assert!(
            outcomes["set/b"].as_ref().is_err_and(|reason| reason.contains("no connection")),
            "{outcomes:?}"
        );
        let others = ["set/a", "set/c"].map(|node| {
            outcomes[node].as_ref().unwrap().iter().filter(|change| change.class.is_drift()).count()
        });
        assert_eq!(others, [0, 0], "{server}: {outcomes:?}");

        // b is still down, c -> b, and a becomes a primary without replicas. To `drift`, a looks like a server that may have
        // restarted empty, while c has the data of b. So a should replicate from b again, and c must not be changed.
        nodes[0].command(&["REPLICAOF", "NO", "ONE"]);
        let outcomes = drift(&fleet, &DriftOptions::default());
        let roles = ["set/a", "set/c"].map(|node| {
            let counted = outcomes[node].as_ref().unwrap().iter().filter(|change| change.class.is_drift());
            counted.map(|change| change.wanted.to_string()).collect::<Vec<_>>()
        });
        assert!(
            roles[0].len() == 1 && roles[0][0].starts_with("replica of 127.0.0.3"),
            "{server}: {roles:?}"
        );
        assert_eq!(roles[1], [""; 0], "{server}: {outcomes:?}");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn apply_without_ssh_connects_replicas_to_the_current_primary() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let ports = Port::reserve_range(3, false);
        let fleet = render(&spec(server, ports[0].number()));
        let mut nodes = start_all(&fleet, server, &fleet.model.deployments[0]);
        let apply = || {
            let run = run_in(&fleet.root(), &["apply", SPEC_FILE_NAME, "--no-ssh", "--yes"]);
            assert_eq!(run.code, Some(0), "{server}: {}", run.combined_output());
        };

        // Without start.sh, all of them start as empty primaries.
        apply();
        assert_replicates(&nodes[1], &nodes[0]);
        assert_replicates(&nodes[2], &nodes[0]);

        // After a failover to b, c still replicates from the initial primary, like a node that was added later.
        nodes[1].command(&["REPLICAOF", "NO", "ONE"]);
        nodes[1].command(&["SET", "key", "value"]);
        replicate_from(&nodes[0], &nodes[1]);
        wait::until("c has the key", || {
            nodes[2].try_command(&["EXISTS", "key"]).is_ok_and(|reply| reply == redis::Value::Int(1))
        });
        apply();
        assert_replicates(&nodes[2], &nodes[1]);

        // The role was saved.
        nodes[2].restart();
        assert_replicates(&nodes[2], &nodes[1]);

        // The initial primary comes back empty and without a role.
        nodes[0].command(&["REPLICAOF", "NO", "ONE"]);
        nodes[0].command(&["FLUSHALL"]);
        apply();
        assert_replicates(&nodes[0], &nodes[1]);
        assert_eq!(nodes[0].command(&["EXISTS", "key"]), redis::Value::Int(1), "{server}");
    });
}

/// Here `a` has a replica, and `b` has the only data. `drift` once chose the primary by its replicas, and `plan` by its
/// keys, so the advice of `drift` would have emptied `b`.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn drift_and_plan_choose_the_same_of_two_primaries() {
    let server = Servers::redis_and_valkey().last().unwrap();
    let ports = Port::reserve_range(3, false);
    let fleet = render(&spec(server, ports[0].number()));
    let nodes = start_all(&fleet, server, &fleet.model.deployments[0]);
    nodes[1].command(&["SET", "key", "value"]);
    replicate_from(&nodes[2], &nodes[0]);

    let reported = counted_drift(&fleet);
    let follows_b = |line: &String| line.contains("changed role: replica of 127.0.0.3");
    assert!(reported.len() == 2 && reported.iter().all(follows_b), "{reported:?}");
    let plan = run_in(&fleet.root(), &["plan", SPEC_FILE_NAME, "--no-ssh"]).combined_output();
    assert!(plan.contains("make a, c ") && plan.contains(" replicate from b"), "{plan}");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn plan_and_apply_without_ssh_name_the_drift_that_they_leave() {
    let server = Servers::redis_and_valkey().last().unwrap();
    let ports = Port::reserve_range(3, false);
    let fleet = render(&spec(server, ports[0].number()));
    let nodes = start_all(&fleet, server, &fleet.model.deployments[0]);
    link_replicas(&fleet, &fleet.model.deployments[0], &nodes);
    nodes[1].command(&["CONFIG", "SET", "hz", "20"]);
    let run = |args: &[&str]| run_in(&fleet.root(), &[args, &[SPEC_FILE_NAME, "--no-ssh"]].concat());

    let [plan, apply, json] = [&["plan"][..], &["apply"], &["plan", "--format=json"]].map(run);
    assert_eq!([plan.code, apply.code, json.code], [Some(1); 3]);
    insta::assert_snapshot!(apply.out, @r"
    `--no-ssh` leaves these differences, because it installs no file and restarts no server:
    set (server → spec)
      b
        hz  20 → 10  live

    no steps, but 1 difference is left
    ");
    assert!(plan.out.ends_with(&apply.out), "{}", plan.out);
    let json: serde_json::Value = serde_json::from_str(&json.out).unwrap();
    assert_eq!([&json["differences"][0]["node"], &json["differences"][0]["name"]], ["b", "hz"]);
}
