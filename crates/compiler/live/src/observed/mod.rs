//! What a running server reports about its state, and what follows from the reports of a whole set.
//!
//! This is the only code that knows the formats of `INFO`, `CLUSTER NODES`, `SENTINEL MASTERS` and `stats`. Settings and
//! users are not here: they are configuration.

mod cluster;
mod counters;
mod health;
mod healthy;
mod jobs;
mod primary;
mod replication;
mod sentinel;
mod set;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use cachewright_model::peers::{Address, is_loopback};
use cachewright_servers::catalog::module;

pub use self::cluster::{ClusterHealth, ClusterNode, ClusterNodes, ClusterView, OpenSlot};
pub use self::counters::{CommandStats, Counters, SlabClass};
pub use self::health::{PlacedServer, Placement, SetProblem};
pub use self::healthy::healthy_states;
pub use self::jobs::{Count, DataJobs};
pub use self::primary::{Contender, choose_primary, choose_seed};
pub use self::replication::{ListedReplica, MAX_SILENCE_SECONDS, Replication, Upstream};
pub use self::sentinel::{Instance, Monitored, MonitoredPeers};
pub use self::set::{Link, ObservedSet, Role, SetMember};
use crate::RequestError;

/// How many seconds a replica may take after its start to connect to its primary.
const STARTUP_GRACE_SECONDS: u64 = 10;

/// The state that a server, sentinel or memcached reports. What it does not report, or what cannot be parsed, is
/// `None` or an error, and never 0 or an empty list.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// Changes at each start. memcached has none.
    pub run_id: Option<String>,
    pub process_id: Option<u32>,
    pub config_file: Option<String>,
    pub is_loading: bool,
    pub eviction_policy: Option<String>,
    /// Only Valkey 8.1 and later report `CLIENT PAUSE`.
    pub is_paused: Option<bool>,
    pub persistence: Persistence,
    pub jobs: DataJobs,
    /// `None` for sentinels and memcached, and if the role is unknown.
    pub replication: Option<Replication>,
    pub counters: Counters,
    pub is_cluster_enabled: bool,
    /// The addresses in `bind`, which `INFO` shows since 7.2. A sentinel shows them nowhere else.
    pub bound_addresses: Option<Vec<String>>,
    /// The names that its modules give themselves, except for those that are part of the binary.
    pub modules: Vec<String>,
    /// What the node reports about its cluster. `None` if that was not requested.
    pub cluster: Option<ClusterView>,
    /// The primaries of a sentinel, by master name. `None` for other servers.
    pub monitored: Option<Result<BTreeMap<String, Monitored>, RequestError>>,
}

/// `INFO persistence`.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Persistence {
    pub is_aof_enabled: bool,
    /// Also if a rewrite is only scheduled.
    pub is_rewriting_aof: bool,
    pub has_failed_snapshot: bool,
    pub has_failed_aof_write: bool,
    pub has_failed_aof_rewrite: bool,
}

impl Observed {
    /// Parses the rows of `INFO`, or of memcached's `stats`.
    pub(crate) fn from_rows(rows: &Rows) -> Self {
        Observed {
            run_id: rows.text("run_id").map(str::to_owned),
            process_id: rows.parse("process_id").or_else(|| rows.parse("pid")),
            config_file: rows.text("config_file").map(str::to_owned),
            is_loading: rows.is_set("loading"),
            eviction_policy: rows.text("maxmemory_policy").map(str::to_owned),
            is_paused: rows.text("paused_actions").map(|actions| actions != "none"),
            persistence: Persistence {
                is_aof_enabled: rows.is_set("aof_enabled"),
                is_rewriting_aof: rows.is_set("aof_rewrite_in_progress")
                    || rows.is_set("aof_rewrite_scheduled"),
                has_failed_snapshot: rows.text("rdb_last_bgsave_status") == Some("err"),
                has_failed_aof_write: rows.text("aof_last_write_status") == Some("err"),
                has_failed_aof_rewrite: rows.text("aof_last_bgrewrite_status") == Some("err"),
            },
            jobs: DataJobs::from_rows(rows),
            replication: Replication::from_rows(rows),
            counters: Counters::from_rows(rows),
            is_cluster_enabled: rows.is_set("cluster_enabled"),
            bound_addresses: bound_addresses(rows),
            modules: rows
                .0
                .keys()
                .filter_map(|row| row.strip_prefix(MODULE_ROW))
                .filter(|name| !module::BUILT_IN.contains(name))
                .map(str::to_owned)
                .collect(),
            cluster: None,
            monitored: None,
        }
    }

    /// Whether the server is a primary. False if its role is unknown.
    pub fn is_primary(&self) -> bool {
        self.replication.as_ref().is_some_and(Replication::is_primary)
    }

    /// Its primary, if it is a replica.
    pub fn upstream(&self) -> Option<&Upstream> {
        self.replication.as_ref()?.upstream.as_ref()
    }

    /// The replicas that are connected to it.
    pub fn replicas(&self) -> &[ListedReplica] {
        self.replication.as_ref().map_or(&[], |replication| &replication.replicas)
    }

    /// The address under which it lists a replica, if that is also the address of another replica, or its own. `host` and
    /// `port` are where this server was read.
    pub fn shadowed_replica(&self, host: &str, port: u16) -> Option<Address> {
        // Through a tunnel or a published port, any server can be at a loopback address.
        let is_direct = !is_loopback(host) || self.counters.integer("tcp_port") == Some(port.into());
        let mut taken = BTreeSet::from_iter(is_direct.then(|| Address::new(host, port).canonical()));
        // After a replica has reconnected, its dead link stays listed until `repl-timeout`.
        let listed = self.replicas().iter().filter(|replica| replica.port != 0 && replica.is_current());
        listed
            .map(ListedReplica::address)
            .find(|address| !self.is_cluster_enabled && !taken.insert(address.canonical()))
    }

    pub fn has_keys(&self) -> bool {
        !self.counters.databases.is_empty() || self.counters.integer("curr_items") > Some(0)
    }

    /// Whether it is a replica of the server at this address, in any spelling.
    pub fn replicates_from(&self, primary: &Address) -> bool {
        self.upstream().is_some_and(|upstream| upstream.address().canonical() == primary.canonical())
    }

    /// Whether it is a replica that has started moments ago, and has had no link yet.
    pub fn is_connecting(&self) -> bool {
        self.uptime_without_link().is_some_and(|uptime| uptime < STARTUP_GRACE_SECONDS)
    }

    /// Whether it is a replica that only has what it loaded from its own files. A former primary has a backlog.
    pub fn is_restored(&self) -> bool {
        self.uptime_without_link().is_some() && self.counters.integer("repl_backlog_active") == Some(0)
    }

    /// The uptime in seconds. `None` unless it is a replica that has had no link since its start.
    fn uptime_without_link(&self) -> Option<u64> {
        let uptime = self.counters.integer("uptime_in_seconds")?;
        let down_for = self.upstream()?.down_seconds?;
        // Before the first link, the down time is -1, or the time since 1970 on 6.0.
        let had_link = u64::try_from(down_for).is_ok_and(|seconds| seconds <= uptime);
        if had_link { None } else { Some(uptime) }
    }

    /// The reply to `CLUSTER NODES`. `None` outside a cluster, and if the request failed.
    pub fn cluster_nodes(&self) -> Option<&ClusterNodes> {
        self.cluster.as_ref()?.nodes.as_ref().ok()
    }

    /// Whether it is a primary that takes part in an atomic slot migration. The source of one may not show it.
    pub fn is_migrating_atomically(&self) -> bool {
        let health = self.cluster.as_ref().and_then(|cluster| cluster.health.as_ref().ok());
        // Valkey 9 has no count of its jobs in `INFO`, but it has the memory of their connections.
        let has_import = self.counters.integer("mem_cluster_slot_import") > Some(0);
        self.is_primary() && (has_import || health.is_some_and(|health| health.has_migration_task))
    }

    /// Whether it is in cluster mode, but has no slots and knows no other node: it is new, or was reset.
    pub fn is_outside_cluster(&self) -> bool {
        self.cluster_nodes().is_some_and(|nodes| nodes.all().len() == 1 && nodes.myself().slots.0.is_empty())
    }

    /// The primaries that a sentinel is known to monitor, by master name.
    pub fn monitors(&self) -> impl Iterator<Item = (&String, &Monitored)> + Clone {
        // Empty unless it is a sentinel (the `Option`) and the request has succeeded (the `Result`).
        self.monitored.iter().flatten().flatten()
    }

    pub fn monitor(&self, master_name: &str) -> Option<&Monitored> {
        self.monitored.as_ref()?.as_ref().ok()?.get(master_name)
    }
}

/// Reads a line such as `listener0:name=tcp,bind=*,bind=-::*,port=6379`. The listeners for TCP and TLS share their addresses.
fn bound_addresses(rows: &Rows) -> Option<Vec<String>> {
    let mut listeners = (0..3).filter_map(|number| rows.text(&format!("listener{number}")));
    let listener = listeners.find(|line| line.starts_with("name=tcp,") || line.starts_with("name=tls,"))?;
    Some(listener.split(',').filter_map(|field| field.strip_prefix("bind=")).map(str::to_owned).collect())
}

/// The names and values of a reply, before they are parsed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rows(pub(crate) BTreeMap<String, String>);

const MODULE_ROW: &str = "module:name=";

impl Rows {
    /// Splits the `name:value` lines of `INFO` or `CLUSTER INFO`.
    pub(crate) fn from_lines(text: &str) -> Self {
        // Each module has a line `module:name=NAME,…`, which is kept as the row `module:name=NAME`.
        let separator = |line: &str| if line.starts_with(MODULE_ROW) { ',' } else { ':' };
        // A replica can add lines to the list of replicas, with a line break in its address. The last line with a name
        // counts, so the part before that list is read last.
        let (before, rest) = text.split_at(text.find("\nslave0:").map_or(0, |newline| newline + 1));
        Rows::from_pairs(
            rest.lines().chain(before.lines()).filter_map(|line| line.split_once(separator(line))),
        )
    }

    /// Splits a value such as `keys=10,expires=3`.
    fn from_list(text: &str) -> Self {
        Rows::from_pairs(text.split(',').filter_map(|pair| pair.split_once('=')))
    }

    fn from_pairs<'t>(pairs: impl Iterator<Item = (&'t str, &'t str)>) -> Self {
        Rows(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Whether a flag such as `loading` is 1.
    fn is_set(&self, name: &str) -> bool {
        self.text(name) == Some("1")
    }

    fn parse<T: FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }
}
