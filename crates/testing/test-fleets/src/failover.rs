//! Takes a rendered Sentinel deployment from its first start through a failover.

use cachewright_test_servers::fleet::{sentinel_master_field, wait_for_sentinel};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::wait;

use crate::local_fleet::{LocalFleet, link_replicas, start_all};

/// Starts the deployment `name` with the binary `server`, triggers a failover, and checks that the ACL users `replica`
/// and `sentinel` were never denied a command.
///
/// The spec must have three sentinels and three servers, of which the first is the initial primary.
#[track_caller]
pub fn fail_over(fleet: &LocalFleet, server: &Server, name: &str) {
    let deployment = fleet.model.servers().find(|deployment| deployment.name.value == name).unwrap();
    let servers = start_all(fleet, server, deployment);
    link_replicas(fleet, deployment, &servers);
    assert_eq!(role(&servers[0]).as_deref(), Some("master"));
    for replica in &servers[1..] {
        assert_eq!(role(replica).as_deref(), Some("slave"));
    }

    let sentinel_set = fleet.model.sentinel_sets().next().unwrap();
    let sentinels: Vec<RunningServer> = sentinel_set
        .nodes
        .iter()
        .map(|node| fleet.launch_sentinel(server, sentinel_set, node).start())
        .collect();
    for sentinel in &sentinels {
        let replica_count = 2;
        let other_sentinel_count = 2;
        wait_for_sentinel(sentinel, name, replica_count, other_sentinel_count);
        wait::until("the quorum is there", || {
            let reply = sentinel.try_command(&["SENTINEL", "CKQUORUM", name]);
            reply.is_ok_and(|output| format!("{output:?}").contains("OK 3 usable Sentinels"))
        });
    }

    wait::until("the sentinel begins a failover", || {
        sentinels[0].try_command(&["SENTINEL", "FAILOVER", name]).is_ok()
    });
    wait::until("another is primary", || {
        servers[1..].iter().any(|replica| role(replica).as_deref() == Some("master"))
    });
    wait::until("the old primary is a replica", || role(&servers[0]).as_deref() == Some("slave"));
    wait::until("it is in sync", || is_link_up(&servers[0]));
    for sentinel in &sentinels {
        let old = [servers[0].socket_addr().ip().to_string(), servers[0].port().to_string()].map(Some);
        wait::until("every sentinel knows the new primary", || {
            let current = ["ip", "port"].map(|field| sentinel_master_field(sentinel, name, field));
            current.iter().all(Option::is_some) && current != old
        });
    }

    // `ACL LOG` names each user that was denied a command.
    for instance in &servers {
        // Each sentinel may still reconfigure a server, which closes its connections.
        let log = wait::try_until(wait::TIMEOUT, || instance.try_command(&["ACL", "LOG"]).ok());
        let log = format!("{:?}", log.expect("a reply to ACL LOG"));
        assert!(!log.contains("\"replica\"") && !log.contains("\"sentinel\""), "{server}: {log}");
    }
}

/// `master` or `slave`. `None` if the request fails: Sentinel closes all connections to a server when it changes its role.
fn role(instance: &RunningServer) -> Option<String> {
    let reply = instance.try_command(&["INFO", "replication"]).ok()?;
    let info: String = redis::from_redis_value(reply).ok()?;
    info.lines().find_map(|line| line.strip_prefix("role:").map(str::to_owned))
}

/// Whether a replica is connected to its primary.
fn is_link_up(instance: &RunningServer) -> bool {
    let reply = instance.try_command(&["INFO", "replication"]);
    reply.is_ok_and(|reply| format!("{reply:?}").contains("master_link_status:up"))
}
