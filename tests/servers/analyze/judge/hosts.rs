//! Trials on several hosts. Each places the nodes of a set at random, and asks `analyze` from another machine. Then
//! redis-py, on that machine too, writes through a sentinel or node of two hosts, and again after the primary's host has lost
//! all nodes of the set.

use std::time::Duration;

use cachewright_test_servers::random::{self, Random};
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::wait::{TIMEOUT, try_until, until};

use super::claims::Report;
use super::lab::{ADMIN, PASSWORD};
use crate::numbered::run_numbered;
use crate::support::hosts::{TestHost, TestHosts};
use crate::support::site::Topology;
use crate::support::stock::{StockClient, Target};

const TRIALS: usize = 24;
const FAILURE_TIMEOUT_MS: u64 = 2000;
/// Several elections fit into this time.
const FAILOVER_LIMIT: Duration = Duration::from_millis(12 * FAILURE_TIMEOUT_MS);

#[derive(Clone, Copy)]
struct Node<'h> {
    host: &'h TestHost,
    port: usize,
}

impl Node<'_> {
    fn address(self) -> String {
        format!("{}:{}", self.host.address, self.port)
    }

    fn query<T: redis::FromRedisValue>(self, line: &str) -> Option<T> {
        let mut client = redis::Client::open(format!("redis://{}", self.address())).unwrap();
        redis::Cmd::new().arg(line.split(' ').collect::<Vec<_>>()).query(&mut client).ok()
    }

    fn wait_for(self, line: &str, text: &str) {
        until(text, || self.query::<String>(line).is_some_and(|reply| reply.contains(text)));
    }

    fn kill(self) {
        self.host.try_run(&format!("kill -KILL $(cat /tmp/{}/pid)", self.port));
    }
}

struct Set<'h> {
    server: &'static Server,
    first_port: usize,
    /// The first one is the primary whose host fails.
    nodes: Vec<Node<'h>>,
}

impl<'h> Set<'h> {
    fn start(&mut self, host: &'h TestHost, config: &str, flag: &str) -> Node<'h> {
        let port = self.first_port + self.nodes.len();
        let users = [ADMIN, "app"].map(|name| format!("user {name} on >{PASSWORD} ~* &* +@all\n")).concat();
        let common = format!(
            "port {port}\nprotected-mode no\ndaemonize yes\ndir /tmp/{port}\npidfile pid\nlogfile /var/log/{port}.log"
        );
        host.write(
            &format!("/tmp/{port}/conf"),
            &format!("{common}\nrepl-diskless-sync-delay 0\n{users}{config}\n"),
        );
        host.run(&format!("{} /tmp/{port}/conf {flag}", self.server.binary.display()));
        let node = Node { host, port };
        node.wait_for("PING", "PONG");
        self.nodes.push(node);
        node
    }

    /// Returns the sentinels. With `uses_loopback`, the one beside the primary monitors it there.
    fn start_sentinel_set(
        &mut self,
        hosts: &'h [TestHost],
        uses_loopback: bool,
        random: &mut Random,
    ) -> Vec<Node<'h>> {
        let primary = self.start(&hosts[0], "", "");
        for host in [&hosts[1], random.pick(hosts)] {
            let config = format!(
                "replicaof {} {}\nreplica-priority {}",
                hosts[0].address,
                primary.port,
                random.pick(&[0, 100, 100, 100])
            );
            self.start(host, &config, "").wait_for("INFO", "master_link_status:up");
        }
        let count = *random.pick(&[2, 3, 3, 4]);
        let quorum = *random.pick(&[1, 2]);
        let mut sentinels = Vec::new();
        for index in 0..count {
            let host = place(hosts, index, random);
            let address = if uses_loopback && index == 0 { "127.0.0.1" } else { &hosts[0].address };
            let config = format!(
                "sentinel monitor cache {address} {} {quorum}\nsentinel down-after-milliseconds cache {FAILURE_TIMEOUT_MS}\n\
                 sentinel failover-timeout cache {}",
                primary.port,
                // After this time, a sentinel points the replicas at its own idea of the primary.
                if uses_loopback { 600_000 } else { FAILURE_TIMEOUT_MS }
            );
            sentinels.push(self.start(host, &config, "--sentinel"));
        }
        for sentinel in &sentinels {
            sentinel.wait_for("INFO", &format!("slaves=2,sentinels={count}"));
        }
        sentinels
    }

    fn start_cluster(&mut self, hosts: &'h [TestHost], random: &mut Random) -> Vec<Node<'h>> {
        let config = format!(
            "cluster-enabled yes\ncluster-node-timeout {FAILURE_TIMEOUT_MS}\nrepl-ping-replica-period 1"
        );
        for index in 0..6 {
            let node = self.start(place(hosts, index, random), &config, "");
            for other in &self.nodes[..index] {
                node.query::<()>(&format!("CLUSTER MEET {} {}", other.host.address, other.port)).unwrap();
            }
        }
        for (shard, slots) in ["0 5460", "5461 10922", "10923 16383"].iter().enumerate() {
            let [primary, replica] = [shard, shard + 3].map(|index| self.nodes[index]);
            primary.query::<()>(&format!("CLUSTER ADDSLOTSRANGE {slots}")).unwrap();
            let id: String = primary.query("CLUSTER MYID").unwrap();
            until("the replica knows its primary", || {
                replica.query::<()>(&format!("CLUSTER REPLICATE {id}")).is_some()
            });
            replica.wait_for("INFO", "master_link_status:up");
            self.nodes.iter().for_each(|node| node.wait_for("CLUSTER NODES", &format!("slave {id}")));
        }
        self.nodes.iter().for_each(|node| node.wait_for("CLUSTER INFO", "cluster_state:ok"));
        self.nodes.clone()
    }
}

/// The host of a sentinel or cluster node: mostly a good one. The first two are always on the first two hosts.
fn place<'h>(hosts: &'h [TestHost], index: usize, random: &mut Random) -> &'h TestHost {
    if index >= 2 && random.one_in(2) { random.pick(hosts) } else { &hosts[[0, 1, 2, 1, 2, 0][index]] }
}

fn trial(hosts: &[TestHost], number: usize) {
    let random = &mut Random::new(Random::new(random::seed()).next() ^ number as u64);
    let (engine, version) = *random.pick(&[(Engine::Redis, "7.4"), (Engine::Valkey, "9.1")]);
    let mut set =
        Set { server: Servers::get(engine, version), first_port: 7000 + 10 * number, nodes: Vec::new() };
    let (topology, entries) = if number.is_multiple_of(3) {
        (Topology::Cluster, set.start_cluster(hosts, random))
    } else {
        (Topology::Sentinel, set.start_sentinel_set(hosts, number % 6 == 1, random))
    };
    let can_write = |entry: &Node<'_>| {
        StockClient::start("redis_py.py", &Target::new(topology, vec![entry.address()], PASSWORD))
            .round()
            .is_ok()
    };

    let takes_writes = entries[..2].iter().all(can_write);
    let report =
        Report::with_arguments(set.nodes.iter().map(|node| format!("--url={}", node.address())).collect());
    let writes = report.claims("takesWrites").remove(0);
    let failover = report.failover_at(&set.nodes[0].address());
    let layout: Vec<&str> = set.nodes.iter().map(|node| node.host.name.as_str()).collect();
    let summary = format!("{number}: {topology:?} on {layout:?}: {writes:?}, {failover:?}");
    println!("{summary}");
    assert_eq!(writes.answer == "yes", takes_writes, "{summary}");

    let mut is_healthy = takes_writes;
    if takes_writes {
        let lost = set.nodes.iter().filter(|node| node.host.name == hosts[0].name);
        // In one command, so that no voter outlives the primary.
        hosts[0].run(&format!(
            "kill -KILL $(cat{})",
            lost.map(|node| format!(" /tmp/{}/pid", node.port)).collect::<String>()
        ));
        // A busy machine must not make a yes wrong.
        let limit = if failover.answer == "yes" { TIMEOUT + FAILOVER_LIMIT } else { FAILOVER_LIMIT };
        is_healthy = try_until(limit, || can_write(&entries[1]).then_some(())).is_some();
        assert_eq!(failover.answer, if is_healthy { "yes" } else { "no" }, "{summary}");
    }
    assert!(is_healthy || report.exit_code != 0, "{summary}");
    set.nodes.into_iter().for_each(Node::kill);
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn random_placements_as_root() {
    let hosts = TestHosts::start(3);
    run_numbered(TRIALS, 2, |number| trial(&hosts.hosts, number));
}
