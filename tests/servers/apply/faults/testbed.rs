//! A deployment for one scenario after another, and what the tests read from its servers.

use std::collections::BTreeMap;
use std::time::Duration;

use redis::Connection;

use super::gate::{GatedRun, Point};
use super::scenario::{Job, Setup};
use crate::support::site::{SENTINEL_ELECTED, SENTINELS, Site, Spec, Topology};
use crate::support::writer::{Listener, Load, Writer};

/// When Sentinel or a cluster takes a server for dead. Less would cause failovers on a busy machine.
const LOCAL_DOWN_AFTER: Duration = Duration::from_secs(3);
/// As in production, this is longer than systemd takes to restart a server.
const DOWN_AFTER_ON_HOSTS: Duration = Duration::from_secs(10);
/// The initial primary and the replica of each shard of a cluster.
const SHARDS: [[&str; 2]; 3] = [["h1-7000", "h2-7001"], ["h2-7000", "h3-7001"], ["h3-7000", "h1-7001"]];
/// The slots that each shard always has.
const SLOTS: [&str; 3] = ["0-3167,3169-3299,3301-5460", "5461-10922", "10923-16383"];
/// The slots of the hash tags `f` and `b`, which the client uses. The first two shards pass them back and forth.
const MOVING_SLOTS: &str = "3168,3300";

pub(super) struct Testbed {
    pub(super) setup: Setup,
    pub(super) site: Site,
    /// How often each node was restarted for a new setting.
    restarts: BTreeMap<String, usize>,
    /// The shard that has [`MOVING_SLOTS`].
    shard: usize,
}

/// The command for a job, and the servers that it concerns with the current roles.
pub(super) struct Task {
    pub(super) args: Vec<String>,
    /// The primary that has the client's keys at the start.
    pub(super) from: String,
    /// The server that gets its role or its slots.
    pub(super) to: String,
}

impl Testbed {
    pub(super) fn new(setup: Setup) -> Self {
        let mut spec = Spec::new(setup.server, setup.topology);
        // A testbed moves between threads, and only the first could resolve the names of its hosts.
        spec.uses_host_names = false;
        // Snapshots are the worst case: a killed server comes back with data, but not with all of it.
        spec.set("save", "[\"3600 1\"]");
        let down_after = if setup.is_on_hosts { DOWN_AFTER_ON_HOSTS } else { LOCAL_DOWN_AFTER };
        spec.down_after = down_after.as_millis().try_into().unwrap();
        // A sentinel starts no failover for twice this time after the previous one.
        spec.sentinel_options = ", failover-timeout = 5000";
        if setup.topology == Topology::Cluster {
            spec.set("cluster-node-timeout", spec.down_after);
            spec.extra = pins(0);
        }
        let site = if setup.is_on_hosts { Site::on_hosts(spec, 3) } else { Site::new(spec, None) };
        let testbed = Testbed { setup, site, restarts: BTreeMap::new(), shard: 0 };
        let start = if setup.is_on_hosts { &["apply", "--yes"][..] } else { &["up"] };
        let run = testbed.site.run(start);
        assert_eq!(run.code, Some(0), "{}", run.combined_output());
        testbed
    }

    pub(super) fn down_after(&self) -> Duration {
        Duration::from_millis(self.site.spec.down_after.into())
    }

    /// A light load, because dozens of testbeds share the machine.
    pub(super) fn writer(&self) -> Writer {
        let keys = ["f", "b"]
            .into_iter()
            .flat_map(|tag| (0..10).map(move |index| format!("{{{tag}}}{index}").into_bytes()));
        self.site.writer_with(Load {
            keys: keys.collect(),
            databases: if self.setup.topology == Topology::Cluster { vec![0] } else { vec![0, 1] },
            listeners: vec![Listener::BlockingRead],
            pause: Duration::from_millis(10),
            ..Load::default()
        })
    }

    /// Edits the spec for a job, and returns the command that carries it out. A job starts from the roles and slots
    /// that the previous one has left, so the testbed needs no reset.
    pub(super) fn prepare(&mut self, job: Job) -> Task {
        let (from, replica) = self.primary_and_replica(self.shard);
        let mut to = replica;
        let mut args = vec!["apply".to_owned()];
        match job {
            Job::Switchover => args = ["failover", "cache", "--to", &to].map(str::to_owned).to_vec(),
            // The new count changes a setting of this node below.
            Job::Restart => *self.restarts.entry(from.clone()).or_default() += 1,
            Job::SlotMove => {
                // Shards 0 and 1 take turns.
                self.shard = 1 - self.shard;
                to = self.primary_and_replica(self.shard).0;
            }
        }
        if job == Job::Restart && self.setup.topology == Topology::Replicated {
            args.push("--accept=downtime".to_owned());
        }

        // Write the slots and the restart counts into the spec. A new `tcp-backlog` makes a node restart.
        let mut extra =
            if self.setup.topology == Topology::Cluster { pins(self.shard) } else { String::new() };
        for (node, count) in &self.restarts {
            extra += &format!("nodes.{node}.config.tcp-backlog = {}\n", 200 + count);
        }
        self.site.spec.extra = extra;
        Task { args, from, to }
    }

    /// Starts the first run for a task, with this `--wait`.
    pub(super) fn start(&self, task: &Task, wait: Duration, hold_at: Option<Point>) -> GatedRun {
        let mut receivers = BTreeMap::new();
        for (node, address) in self.site.addresses("cache") {
            let role = if node == task.from {
                "primary"
            } else if node == task.to {
                "target"
            } else {
                "another server"
            };
            receivers.insert(address, role);
        }
        receivers.extend(self.site.addresses(SENTINELS).into_values().map(|address| (address, "a sentinel")));
        let wait = format!("--wait={}s", wait.as_secs());
        let args: Vec<&str> = task.args.iter().map(String::as_str).chain(["--yes", &wait]).collect();
        GatedRun::start(self.site.command(&args), receivers, hold_at)
    }

    fn primary_and_replica(&self, shard: usize) -> (String, String) {
        let nodes =
            if self.setup.topology == Topology::Cluster { &SHARDS[shard][..] } else { &["h1", "h2", "h3"] };
        let (primaries, replicas): (Vec<&str>, Vec<&str>) =
            nodes.iter().partition(|node| self.is_primary(node));
        assert_eq!(primaries.len(), 1, "{primaries:?}");
        (primaries[0].to_owned(), replicas[0].to_owned())
    }

    /// The reply to `INFO replication`. Empty if the server does not answer.
    fn replication(&self, node: &str) -> String {
        let info = |mut server: Connection| redis::cmd("INFO").arg("replication").query(&mut server);
        self.site.try_connect(node).and_then(info).unwrap_or_default()
    }

    pub(super) fn is_primary(&self, node: &str) -> bool {
        self.replication(node).contains("role:master")
    }

    pub(super) fn is_primary_without_replica(&self, node: &str) -> bool {
        let replication = self.replication(node);
        replication.contains("role:master") && !replication.contains("state=online")
    }

    /// Whether all sentinels name a server that is a primary, and none is in a failover.
    pub(super) fn sentinels_have_settled(&self) -> bool {
        self.site.addresses(SENTINELS).keys().all(|sentinel| {
            let Some(entry) = self.sentinel_entries(sentinel, "MASTERS").pop() else { return false };
            let mut servers = self.site.addresses("cache").into_iter();
            entry["flags"] == "master"
                && servers.any(|(node, at)| at == address(&entry) && self.is_primary(&node))
        })
    }

    /// Whether a sentinel or the cluster takes some node for dead. The node that is asked is never a victim.
    pub(super) fn has_noticed_a_failure(&self) -> bool {
        if self.setup.topology == Topology::Cluster {
            return self.site.query::<String>(SHARDS[2][0], "CLUSTER NODES").contains(",fail ");
        }
        let lists = ["MASTERS", "SLAVES cache", "SENTINELS cache"];
        let mut entries = lists.into_iter().flat_map(|list| self.sentinel_entries("h3", list));
        entries.any(|entry| entry["flags"].contains("s_down"))
    }

    /// How often the sentinels have started to replace a primary by themselves.
    pub(super) fn count_sentinel_failovers(&self) -> usize {
        let sentinels = self.site.addresses(SENTINELS).into_keys();
        sentinels.map(|node| self.site.log(SENTINELS, &node).matches(SENTINEL_ELECTED).count()).sum()
    }

    fn sentinel_entries(&self, sentinel: &str, list: &str) -> Vec<BTreeMap<String, String>> {
        let words: Vec<&str> = list.split(' ').collect();
        let query = |mut sentinel: Connection| redis::cmd("SENTINEL").arg(words).query(&mut sentinel);
        self.site.connect_sentinel(sentinel).and_then(query).unwrap()
    }
}

fn address(entry: &BTreeMap<String, String>) -> String {
    format!("{}:{}", entry["ip"], entry["port"])
}

/// The `pins` of a cluster spec, which fix the host, role and slots of each node. The shard with the index `owner` has
/// [`MOVING_SLOTS`].
fn pins(owner: usize) -> String {
    let mut text = String::new();
    for (shard, [primary, replica]) in SHARDS.into_iter().enumerate() {
        let slots =
            if shard == owner { format!("{},{MOVING_SLOTS}", SLOTS[shard]) } else { SLOTS[shard].to_owned() };
        text += &pin(primary, shard + 1, &format!("role = 'primary', slots = '{slots}'"));
        text += &pin(replica, shard + 1, "role = 'replica'");
    }
    text
}

/// The line of TOML for a node such as `h1-7000`. Shards are numbered from 1 here.
fn pin(node: &str, shard: usize, keys: &str) -> String {
    let (host, port) = node.split_once('-').unwrap();
    format!("pins.{node} = {{ host = '{host}', port = {port}, shard = {shard}, {keys} }}\n")
}
