//! Clusters: roles can change within a shard, but slots must not move, and nodes must not be added or removed.

use std::assert_matches;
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

/// A cluster of three shards with one replica each.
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

fn has_role(node: &RunningServer, role: &str) -> bool {
    node.info_field("role").as_deref() == Some(role)
}

/// The ID of the primary that this node replicates from, or `None` if it is a primary itself.
fn primary_of(node: &RunningServer) -> Option<String> {
    let text = node.command_text(&["CLUSTER", "NODES"]);
    let own_line = text.lines().find(|line| line.contains("myself"))?;
    // The fields are `ID ADDRESS FLAGS PRIMARY …`.
    own_line.split(' ').nth(3).filter(|id| *id != "-").map(str::to_owned)
}

/// Whether `CLUSTER INFO` has this line, such as `cluster_state:ok`.
fn has_cluster_info(node: &RunningServer, expected: &str) -> bool {
    node.command_text(&["CLUSTER", "INFO"]).lines().any(|line| line.trim() == expected)
}

/// Whether a node considers itself the owner of a slot.
fn owns_slot(node: &RunningServer, slot: u16) -> bool {
    slot_owner(node, slot) == Some(cluster_node_id(node))
}

/// The ID of the owner of a slot, according to a node.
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

/// Begins to migrate a slot from its current owner to another primary, and returns both.
fn open_slot(instances: &[RunningServer], slot: u16) -> (&RunningServer, &RunningServer) {
    let primaries = instances.iter().filter(|node| has_role(node, "master"));
    let (owners, others): (Vec<_>, Vec<_>) = primaries.partition(|node| owns_slot(node, slot));
    begin_migration(owners[0], others[0], slot);
    (owners[0], others[0])
}

/// Assigns a slot to its new owner, which is informed first.
fn finish_migration(from: &RunningServer, to: &RunningServer, primaries: &[&RunningServer], slot: u16) {
    let slot = slot.to_string();
    let owner = cluster_node_id(to);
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
        has_cluster_info(node, "cluster_state:ok")
            && node.info_field("master_link_status").is_none_or(|state| state == "up")
    })
}

/// Promotes a replica with a manual failover, and waits until the cluster has settled.
fn fail_over_one_shard(instances: &[RunningServer], server: &Server) {
    let replica = instances.iter().find(|node| has_role(node, "slave")).unwrap();
    wait::until("the replica is in sync", || {
        replica.info_field("master_link_status").as_deref() == Some("up")
    });
    // 6.0 waits forever for a primary whose stream has not started (`mf_master_offset` of 0).
    wait::until("the stream has started", || {
        replica.info_field("slave_repl_offset").is_some_and(|offset| offset != "0")
    });

    // A manual failover is aborted after five seconds and can then be requested again.
    let promoted = (0..5).any(|_| {
        drop(replica.try_command(&["CLUSTER", "FAILOVER"]));
        wait::try_until(Duration::from_secs(6), || has_role(replica, "master").then_some(())).is_some()
    });
    assert!(promoted, "{server}: the replica was not promoted: {}", replica.log());

    wait::until("all agree", || {
        instances.iter().all(|node| slot_owner(node, 0) == slot_owner(&instances[0], 0))
            && instances.iter().filter(|node| has_role(node, "slave")).count() == 3
    });
    wait::until("the cluster is healthy", || is_healthy(instances));
}

/// Makes `replica` replicate from the node with this ID, and waits until the cluster is healthy again.
fn move_replica(instances: &[RunningServer], replica: &RunningServer, primary_id: &str) {
    replica.command(&["CLUSTER", "REPLICATE", primary_id]);
    wait::until("the cluster is healthy", || is_healthy(instances));
}

/// Joins a seventh node to the cluster, and waits until the six others know it.
fn add_seventh_node(instances: &[RunningServer], new_node: &RunningServer, server: &Server) {
    let host = instances[0].socket_addr().ip().to_string();
    let port = instances[0].port().to_string();
    // CLUSTER MEET is dropped if there is no response within the node timeout.
    let met = (0..5).any(|_| {
        new_node.command(&["CLUSTER", "MEET", &host, &port]);
        let known = wait::try_until(Duration::from_secs(6), || {
            instances.iter().all(|node| has_cluster_info(node, "cluster_known_nodes:7")).then_some(())
        });
        known.is_some()
    });
    assert!(met, "{server}: not all know it: {}", instances[0].command_text(&["CLUSTER", "NODES"]));
}

/// Asserts that every difference suggests `apply`, runs it, and asserts that no drift remains.
fn apply_as_suggested(fleet: &LocalFleet, server: &Server) {
    for difference in drift(fleet, &DriftOptions::default()).into_values().flat_map(Result::unwrap) {
        let is_advised = matches!(&difference.action, Some(Action::Manual(text)) if text.contains("`apply"));
        assert!(is_advised || !difference.class.is_drift(), "{difference:?}");
    }
    let run = run_in(&fleet.root(), &["apply", super::fixes::SPEC_FILE_NAME, "--no-ssh", "--yes"]);
    assert_eq!(run.code, Some(0), "{server}: {}", run.combined_output());
    assert_eq!(besides_failovers(fleet), [""; 0], "{server}: {}", run.out);
}

/// The differences, without the shards that have another primary than at first.
fn besides_failovers(fleet: &LocalFleet) -> Vec<String> {
    let mut lines = differences(fleet, &DriftOptions::default());
    lines.retain(|line| !line.contains("expected role"));
    lines
}

/// The steps share one cluster, because it is slow to form.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn moved_slots_are_drift_but_failovers_are_not() {
    in_parallel(Servers::far_apart(), |server| {
        let ports = Port::reserve_range(2, true);
        let fleet = render(&spec(server, ports[0].number()));
        let deployment = &fleet.model.deployments[0];
        let mut instances = start_all(&fleet, server, deployment);
        // The six nodes have not formed a cluster yet, so each has a difference.
        let before_bootstrap = differences(&fleet, &DriftOptions::default());
        assert_eq!(before_bootstrap.len(), 6, "{server}: {before_bootstrap:?}");
        let (code, output) = fleet.bootstrap(server, "all", None);
        assert_eq!(code, Some(0), "{server}: {output}");
        wait_for_cluster(&instances);
        wait::until("the cluster is healthy", || is_healthy(&instances));
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, fresh");

        fail_over_one_shard(&instances, server);
        let found = differences(&fleet, &DriftOptions::default());
        assert_matches!(&found[..], [only] if only.contains("expected role"), "{server}: {found:?}");

        // A slot is reported as drift both during its migration and after it.
        let slot = 100_u16;
        open_slot(&instances, slot);
        let during_migration = besides_failovers(&fleet);
        assert_eq!(during_migration.len(), 2, "{server}: {during_migration:?}");
        assert!(
            during_migration.iter().all(|line| line.contains("changed slots 100: not moving -> moving")),
            "{during_migration:?}"
        );
        apply_as_suggested(&fleet, server);
        // That run may have spread the primaries again.
        let (from, to) = open_slot(&instances, slot);
        let primaries: Vec<&RunningServer> =
            instances.iter().filter(|node| has_role(node, "master")).collect();
        finish_migration(from, to, &primaries, slot);
        wait::until("all know of the move", || {
            instances.iter().all(|node| slot_owner(node, slot) == Some(cluster_node_id(to)))
        });
        let moved = besides_failovers(&fleet);
        assert_eq!(moved.len(), 1, "{server}: {moved:?}");
        assert!(moved[0].contains("changed slots 100: shard"), "{moved:?}");
        apply_as_suggested(&fleet, server);

        // A shard whose only replica moved to another one.
        let replica = instances.iter().find(|node| primary_of(node).is_some()).unwrap();
        let old_primary_id = primary_of(replica).unwrap();
        let other_primary = instances
            .iter()
            .find(|node| primary_of(node).is_none() && cluster_node_id(node) != old_primary_id)
            .unwrap();
        move_replica(&instances, replica, &cluster_node_id(other_primary));
        let after_replica_move = besides_failovers(&fleet);
        assert!(
            after_replica_move.len() == 1 && after_replica_move[0].contains(": changed cluster: shard "),
            "{server}: {after_replica_move:?}"
        );
        move_replica(&instances, replica, &old_primary_id);
        assert_eq!(besides_failovers(&fleet), [""; 0], "{server}, the replica is back");

        // A node that is not in the spec.
        let unknown = server
            .launch()
            .port(Port::reserve_for_cluster())
            .lines(["cluster-enabled yes", "cluster-node-timeout 5000"])
            .start();
        add_seventh_node(&instances, &unknown, server);
        let extra = besides_failovers(&fleet);
        assert_eq!(extra.len(), 1, "{server}: {extra:?}");
        assert!(extra[0].contains("not-in-spec node at 127.0.0.1:"), "{extra:?}");

        // A slot that is moving to a node that is down.
        let from = instances.iter().position(|node| owns_slot(node, slot)).unwrap();
        let to = instances
            .iter()
            .position(|node| {
                primary_of(node).is_none() && cluster_node_id(node) != cluster_node_id(&instances[from])
            })
            .unwrap();
        begin_migration(&instances[from], &instances[to], slot);
        instances.remove(to).stop();
        let wanted = format!("slots 100: not moving -> moving to {}", deployment.nodes[to].id);
        let during_migration = besides_failovers(&fleet);
        assert!(
            during_migration.iter().any(|line| line.ends_with(&wanted)),
            "{server}: {wanted}: {during_migration:?}"
        );
        println!("{server} ({}): a cluster swapped, moved and met", server.catalog_version());
    });
}
