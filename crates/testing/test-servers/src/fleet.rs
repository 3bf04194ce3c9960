//! Starts groups of servers: a primary with replicas, sentinels, or a cluster.

use redis::Value;

use crate::port::Port;
use crate::running_server::RunningServer;
use crate::servers::Server;
use crate::wait;

/// A primary and its replicas, all in sync.
#[derive(Debug)]
pub struct Replicated {
    pub primary: RunningServer,
    pub replicas: Vec<RunningServer>,
}

/// Starts a primary with `replicas` replicas, each with these additional lines, and waits until all are in sync.
#[track_caller]
pub fn replicated(server: &Server, replicas: usize, lines: &[&str]) -> Replicated {
    // By default, a primary waits 5 s for more replicas before it sends its data (repl-diskless-sync-delay).
    let primary = server.launch().line("repl-diskless-sync-delay 0").lines(lines.iter().copied()).start();
    let replicas = (0..replicas)
        .map(|_| {
            let replicaof = format!("replicaof 127.0.0.1 {}", primary.port());
            server.launch().lines(lines.iter().copied()).line(replicaof).start()
        })
        .collect();
    let fleet = Replicated { primary, replicas };
    for replica in &fleet.replicas {
        wait_for_replica(replica);
    }
    fleet
}

/// Waits until a replica is in sync with its primary.
#[track_caller]
pub fn wait_for_replica(replica: &RunningServer) {
    wait::until("the replica is in sync", || {
        replica.info_field("master_link_status").as_deref() == Some("up")
    });
}

/// Starts sentinels that monitor the primary of `monitored` as `name`, and waits until each reaches all servers and all
/// other sentinels.
#[track_caller]
pub fn sentinels(
    server: &Server,
    monitored: &Replicated,
    name: &str,
    count: usize,
    quorum: usize,
) -> Vec<RunningServer> {
    let sentinels: Vec<RunningServer> = (0..count)
        .map(|_| {
            // Skip a port: existing sentinels need not have the consecutive ports that a spec assigns.
            let _gap = Port::reserve();
            server
                .launch_sentinel()
                .line(format!("sentinel monitor {name} 127.0.0.1 {} {quorum}", monitored.primary.port()))
                // A slow response on a busy machine must not start a failover.
                .line(format!("sentinel down-after-milliseconds {name} 5000"))
                .start()
        })
        .collect();
    for sentinel in &sentinels {
        wait_for_sentinel(sentinel, name, monitored.replicas.len(), count - 1);
        // A sentinel counts a node as soon as it learns of it, but only connects to it later.
        wait::until("the sentinel reaches its set", || {
            ["MASTER", "SLAVES", "SENTINELS"].into_iter().all(|part| {
                let reply = format!("{:?}", sentinel.command(&["SENTINEL", part, name]));
                !reply.contains("disconnected") && !reply.contains("s_down")
            })
        });
    }
    sentinels
}

/// Waits until a sentinel knows this number of replicas and of other sentinels.
#[track_caller]
pub fn wait_for_sentinel(sentinel: &RunningServer, name: &str, replicas: usize, other_sentinels: usize) {
    wait::until("the sentinel sees its set", || {
        sentinel_master_field(sentinel, name, "num-slaves") == Some(replicas.to_string())
            && sentinel_master_field(sentinel, name, "num-other-sentinels")
                == Some(other_sentinels.to_string())
    });
}

/// A field of the reply to `SENTINEL MASTER name`.
pub fn sentinel_master_field(sentinel: &RunningServer, name: &str, field: &str) -> Option<String> {
    let reply = sentinel.try_command(&["SENTINEL", "MASTER", name]).ok()?;
    let fields: Vec<(String, String)> = redis::from_redis_value(reply).ok()?;
    fields.into_iter().find_map(|(key, value)| (key == field).then_some(value))
}

/// Starts `count` empty cluster nodes with these additional lines. They do not know each other yet.
#[track_caller]
pub fn cluster_nodes(server: &Server, count: usize, lines: &[&str]) -> Vec<RunningServer> {
    (0..count)
        .map(|_| {
            server
                .launch()
                .port(Port::reserve_for_cluster())
                .lines(["cluster-enabled yes", "cluster-node-timeout 5000"])
                .lines(lines.iter().copied())
                .start()
        })
        .collect()
}

/// Joins nodes to a cluster where each is the primary of an equal share of the slots, and waits until it is complete.
#[track_caller]
pub fn join_into_cluster(nodes: &[RunningServer]) {
    const SLOTS: usize = 16_384;
    for (index, node) in nodes.iter().enumerate() {
        let first = index * SLOTS / nodes.len();
        let end = (index + 1) * SLOTS / nodes.len();
        let slots: Vec<String> = (first..end).map(|slot| slot.to_string()).collect();
        let mut arguments = vec!["CLUSTER", "ADDSLOTS"];
        arguments.extend(slots.iter().map(String::as_str));
        node.command(&arguments);
        // Nodes with the same epoch would conflict, so each gets its own.
        node.command(&["CLUSTER", "SET-CONFIG-EPOCH", &(index + 1).to_string()]);
    }
    for node in &nodes[1..] {
        let reply = node.command(&["CLUSTER", "MEET", "127.0.0.1", &nodes[0].port().to_string()]);
        assert_eq!(reply, Value::Okay);
    }
    wait_for_cluster(nodes);
}

/// Waits until every node knows all the others and reports a complete cluster.
#[track_caller]
pub fn wait_for_cluster(nodes: &[RunningServer]) {
    let known = format!("cluster_known_nodes:{}", nodes.len());
    for node in nodes {
        wait::until("the cluster is complete", || {
            let info = node.command_text(&["CLUSTER", "INFO"]);
            info.lines().any(|line| line.trim() == "cluster_state:ok")
                && info.lines().any(|line| line.trim() == known)
        });
    }
}
