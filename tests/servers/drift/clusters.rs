//! Clusters: roles can change within a shard, but slots must not move, and nodes must not be added or removed.

use std::time::Duration;

use cachewright_change::Action;
use cachewright_test_fleets::local_fleet::{LocalFleet, start_all};
use cachewright_test_servers::fleet::wait_for_cluster;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, in_parallel};
use cachewright_test_servers::wait;
use redis::Value;

use super::fixture::{DriftOptions, differences, drift, render, version_and_build};
use crate::support::cli::run_in;

fn spec(server: &Server, port: u16) -> String {
    let engine = server.engine.name();
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.2\" }}\n\
         b = {{ address = \"127.0.0.3\" }}\nc = {{ address = \"127.0.0.4\" }}\n\
         [{engine}.all]\ntopology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 1\n\
         port = {port}\n{}\
         [{engine}.all.config]\nrepl-diskless-sync-delay = 0\n\
         repl-ping-replica-period = 1\ncluster-migration-barrier = 9\n",
        version_and_build(server)
    )
}

fn cluster_node_id(node: &RunningServer) -> String {
    node.command_text(&["CLUSTER", "MYID"])
}

/// The owner of a slot, according to a node.
fn slot_owner(node: &RunningServer, slot: u16) -> Option<String> {
    let nodes = node.command_text(&["CLUSTER", "NODES"]);
    let nodes = cachewright_live::ClusterNodes::parse(&nodes).unwrap();
    nodes.all().iter().find(|node| node.slots.contains(slot)).map(|node| node.id.clone())
}

/// Marks a slot as `IMPORTING` on `to` and as `MIGRATING` on `from`.
fn begin_migration(from: &RunningServer, to: &RunningServer, slot: u16) {
    let slot = slot.to_string();
    to.command(&["CLUSTER", "SETSLOT", &slot, "IMPORTING", &cluster_node_id(from)]);
    from.command(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &cluster_node_id(to)]);
}

/// Assigns a slot to its new owner, which is informed first.
fn finish_migration(from: &RunningServer, to: &RunningServer, primaries: &[&RunningServer], slot: u16) {
    let (slot, owner) = (slot.to_string(), cluster_node_id(to));
    let others = primaries
        .iter()
        .copied()
        .filter(|node| cluster_node_id(node) != cluster_node_id(from) && cluster_node_id(node) != owner);
    for node in [to, from].into_iter().chain(others) {
        assert_eq!(node.command(&["CLUSTER", "SETSLOT", &slot, "NODE", &owner]), Value::Okay);
    }
}

/// Whether every replication link is up and every node reports `cluster_state:ok`. On a busy machine, either can be
/// false for a moment.
fn is_healthy(instances: &[RunningServer]) -> bool {
    instances.iter().all(|node| {
        let is_ok =
            node.command_text(&["CLUSTER", "INFO"]).lines().any(|line| line.trim() == "cluster_state:ok");
        is_ok && node.info_field("master_link_status").is_none_or(|state| state == "up")
    })
}

/// Asserts that every difference suggests `apply`, runs it, and asserts that no drift remains.
fn apply_as_suggested(fleet: &LocalFleet, server: &Server) {
    for difference in drift(fleet, &DriftOptions::default()).into_values().flat_map(Result::unwrap) {
        let is_advised = matches!(&difference.action, Some(Action::Manual(text)) if text.contains("`apply"));
        assert!(is_advised, "{difference:?}");
    }
    let run = run_in(&fleet.root(), &["apply", super::fixes::SPEC_FILE_NAME, "--no-ssh", "--yes"]);
    assert_eq!(run.code, Some(0), "{server}: {}", run.combined_output());
    assert_eq!(differences(fleet, &DriftOptions::default()), [""; 0], "{server}: {}", run.out);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
#[expect(clippy::too_many_lines, reason = "the steps share one cluster, which is slow to form")]
fn moved_slots_are_drift_but_failovers_are_not() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let ports = Port::reserve_range(2, true);
        let fleet = render(&spec(server, ports[0].number()));
        let deployment = &fleet.model.deployments[0];
        let mut instances = start_all(&fleet, server, deployment);
        let before_bootstrap = differences(&fleet, &DriftOptions::default());
        assert_eq!(before_bootstrap.len(), 6, "{server}: {before_bootstrap:?}");
        let (code, output) = fleet.bootstrap(server, "all", None);
        assert_eq!(code, Some(0), "{server}: {output}");
        wait_for_cluster(&instances);
        wait::until("the cluster is healthy", || is_healthy(&instances));
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, fresh");

        // A failover within a shard.
        let replica =
            instances.iter().find(|node| node.info_field("role").as_deref() == Some("slave")).unwrap();
        wait::until("the replica is in sync", || {
            replica.info_field("master_link_status").as_deref() == Some("up")
        });
        // 6.0 waits forever for a primary whose stream has not started (`mf_master_offset` of 0).
        wait::until("the stream has started", || {
            replica.info_field("slave_repl_offset").is_some_and(|offset| offset != "0")
        });
        let is_primary = || (replica.info_field("role").as_deref() == Some("master")).then_some(());
        // A manual failover is aborted after five seconds and can then be requested again.
        let promoted = (0..5).any(|_| {
            drop(replica.try_command(&["CLUSTER", "FAILOVER"]));
            wait::try_until(Duration::from_secs(6), is_primary).is_some()
        });
        assert!(promoted, "{server}: the replica does not lead: {}", replica.log());
        let settled = || {
            instances.iter().all(|node| slot_owner(node, 0) == slot_owner(&instances[0], 0))
                && instances.iter().filter(|node| node.info_field("role").as_deref() == Some("slave")).count()
                    == 3
        };
        wait::until("all agree", settled);
        wait::until("the cluster is healthy", || is_healthy(&instances));
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, after a failover");

        // A slot is reported as drift both during its migration and after it.
        let primaries: Vec<&RunningServer> =
            instances.iter().filter(|node| node.info_field("role").as_deref() == Some("master")).collect();
        let slot = 100_u16;
        let from =
            primaries.iter().find(|node| slot_owner(node, slot) == Some(cluster_node_id(node))).unwrap();
        let to = primaries.iter().find(|node| cluster_node_id(node) != cluster_node_id(from)).unwrap();
        begin_migration(from, to, slot);
        let during_migration = differences(&fleet, &DriftOptions::default());
        assert_eq!(during_migration.len(), 2, "{server}: {during_migration:?}");
        assert!(
            during_migration.iter().all(|line| line.contains("changed slots 100: not moving -> moving")),
            "{during_migration:?}"
        );
        apply_as_suggested(&fleet, server);
        begin_migration(from, to, slot);
        finish_migration(from, to, &primaries, slot);
        wait::until("all know of the move", || {
            instances.iter().all(|node| slot_owner(node, slot) == Some(cluster_node_id(to)))
        });
        let moved = differences(&fleet, &DriftOptions::default());
        assert_eq!(moved.len(), 1, "{server}: {moved:?}");
        assert!(moved[0].contains("changed slots 100: shard"), "{moved:?}");
        apply_as_suggested(&fleet, server);

        // A shard whose only replica moved to another one.
        let primary_of = |node: &RunningServer| {
            let text = node.command_text(&["CLUSTER", "NODES"]);
            let own = text.lines().find(|line| line.contains("myself"))?;
            own.split(' ').nth(3).filter(|id| *id != "-").map(str::to_owned)
        };
        let replica = instances.iter().find(|node| primary_of(node).is_some()).unwrap();
        let own = primary_of(replica).unwrap();
        let other =
            instances.iter().find(|node| primary_of(node).is_none() && cluster_node_id(node) != own).unwrap();
        let replicate = |primary: &str| {
            replica.command(&["CLUSTER", "REPLICATE", primary]);
            wait::until("the cluster is healthy", || is_healthy(&instances));
        };
        replicate(&cluster_node_id(other));
        let after_replica_move = differences(&fleet, &DriftOptions::default());
        assert!(
            after_replica_move.len() == 1 && after_replica_move[0].contains(": changed cluster: shard "),
            "{server}: {after_replica_move:?}"
        );
        replicate(&own);
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, the replica is back");

        // A node that is not in the spec.
        let unknown = server
            .launch()
            .port(Port::reserve_for_cluster())
            .lines(["cluster-enabled yes", "cluster-node-timeout 5000"])
            .start();
        let (host, port) = (instances[0].socket_addr().ip().to_string(), instances[0].port().to_string());
        let known = || {
            let all = "cluster_known_nodes:7";
            let knows = |node: &RunningServer| {
                node.command_text(&["CLUSTER", "INFO"]).lines().any(|line| line.trim() == all)
            };
            instances.iter().all(knows).then_some(())
        };
        // CLUSTER MEET is dropped if there is no response within the node timeout.
        let met = (0..5).any(|_| {
            unknown.command(&["CLUSTER", "MEET", &host, &port]);
            wait::try_until(Duration::from_secs(6), known).is_some()
        });
        assert!(met, "{server}: not all know it: {}", instances[0].command_text(&["CLUSTER", "NODES"]));
        let extra = differences(&fleet, &DriftOptions::default());
        assert_eq!(extra.len(), 1, "{server}: {extra:?}");
        assert!(extra[0].contains("not-in-spec node at 127.0.0.1:"), "{extra:?}");

        // A slot that is moving to a node that is down.
        let position = |matches: &dyn Fn(&RunningServer) -> bool| instances.iter().position(matches).unwrap();
        let from = position(&|node| slot_owner(node, slot) == Some(cluster_node_id(node)));
        let to = position(&|node| {
            primary_of(node).is_none() && cluster_node_id(node) != cluster_node_id(&instances[from])
        });
        begin_migration(&instances[from], &instances[to], slot);
        instances.remove(to).stop();
        let wanted = format!("slots 100: not moving -> moving to {}", deployment.nodes[to].id);
        let during_migration = differences(&fleet, &DriftOptions::default());
        assert!(
            during_migration.iter().any(|line| line.ends_with(&wanted)),
            "{server}: {wanted}: {during_migration:?}"
        );
        println!("{server} ({}): a cluster swapped, moved and met", server.catalog_version());
    });
}
