//! Implements [`Evidence`] for running servers: the facts from which `cachewright_model::failover` decides whether a
//! primary would be replaced. Each `usize` that names a node is its index in [`MeasuredSet::all`].
//!
//! A condition fails with a [`Doubt`]: `certain()` if it does not hold, `possible()` or `uncertain()` if that depends
//! on timing or chance, and `Doubt::Unseen` if the data could not be read.
//!
//! The trait documents the question that each of its methods answers. The terms here:
//!
//! - A *view* is what one node reports about the others: its `CLUSTER NODES`, or a sentinel's `SENTINEL` replies.
//! - A *line* is the entry for one node in `CLUSTER NODES`, and an *instance* is such an entry of a sentinel.
//! - A node is *unread* if others list it, but it was not measured.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use cachewright_diagnostic::Help;
use cachewright_live::{
    Address, ClusterHealth, ClusterNode, ClusterNodes, Instance, Link, ListedReplica, Monitored, Observed,
    refused_writes_once_promoted,
};
use cachewright_model::access::Entrances;
use cachewright_model::failover::{
    Condition, Doubt, Electorate, Evidence, Obstacle, ObstacleKind, PeerTask, Watch, all, certainly_fails,
};
use cachewright_model::{NodeKind, SettingKey, Topology, sentinels_dir};
use cachewright_servers::catalog::{self, Version};
use cachewright_servers::names::{
    CLUSTER_SLOT_STATS_ENABLED, RDB_VERSION_CHECK, REPLICA_ANNOUNCED, REPLICA_PRIORITY, RESOLVE_HOSTNAMES,
    TLS_REPLICATION,
};

use super::addresses::open_slots_survive;
use super::writes::crashes_without_replica;
use super::{clients_find, logins, shared_id};
use crate::{MeasuredNode, MeasuredSet};

/// Sentinels do not promote a replica whose link has been down for this multiple of `down-after-milliseconds`.
const MAX_LINK_DOWN_FACTOR: f64 = 10.0;

/// A replica tries to connect once a second, and the handshake takes a moment.
const RECONNECT_SECONDS: f64 = 2.0;

/// A set, as seen from one of its primaries.
pub(super) struct MeasuredShard<'s, 'a> {
    pub(super) set: &'s MeasuredSet<'a>,
    pub(super) primary: &'a MeasuredNode<'a>,
    /// The nodes that fail together with the primary, because they are on its host.
    pub(super) lost: BTreeSet<usize>,
}

impl<'a> MeasuredShard<'_, 'a> {
    fn node(&self, index: usize) -> &'a MeasuredNode<'a> {
        &self.set.all[index]
    }

    /// A certain obstacle of the kind [`ObstacleKind::NoReplica`]: `node` cannot take part in a failover.
    fn unavailable(node: usize, reason: String, help: impl Into<Help>) -> Doubt {
        Obstacle::new(node, ObstacleKind::NoReplica, reason, help).certain()
    }

    /// Holds unless the node is on the lost host.
    fn survives(&self, index: usize) -> Condition {
        if !self.lost.contains(&index) {
            return Ok(());
        }
        let help = "spread the set over at least three hosts, so that the others have a replica and most of the votes";
        Err(Self::unavailable(index, format!("{} is on that host too", self.name(index)), help))
    }

    /// What a node has reported. One that does not answer is only down if its peers do not reach it either.
    fn observed(&self, index: usize) -> Result<&'a Observed, Doubt> {
        let node = self.node(index);
        if let Some(observed) = node.observed() {
            return Ok(observed);
        }
        let name = node.full_name();
        if !node.is_down() || self.set.is_reached_by_peers(node) {
            return Err(Doubt::Unseen(format!("{name} could not be checked")));
        }
        if node.is_out_of_reach() {
            let help =
                format!("find out whether {name} is down, or only cut off from this side of the network");
            return Err(Self::unavailable(index, format!("{name} cannot be reached"), help));
        }
        let help = match node.spec_node {
            Some(_) => format!("start {name}"),
            None => format!("start {name}; if it is gone for good, see `cachewright explain peer-down`"),
        };
        Err(Self::unavailable(index, format!("{name} is down"), help))
    }

    fn cluster_view(&self, index: usize) -> Result<&'a ClusterNodes, Doubt> {
        let view = self.observed(index)?.cluster_nodes();
        view.ok_or_else(|| {
            Doubt::Unseen(format!("`CLUSTER NODES` of {} could not be read", self.name(index)))
        })
    }

    /// The line for `peer` in the `CLUSTER NODES` of the node `index`. A missing line is an obstacle, whose help
    /// introduces `peer` to all nodes that lack it.
    fn listing(&self, index: usize, peer: usize) -> Result<&'a ClusterNode, Doubt> {
        let id = &self.cluster_view(peer)?.myself().id;
        if let Some(line) = self.cluster_view(index)?.all().iter().find(|line| line.id == *id) {
            return Ok(line);
        }

        let reason = format!("{} does not know {}", self.name(index), self.name(peer));
        let help =
            "reconnect the nodes with `CLUSTER MEET`. After `CLUSTER FORGET`, that only works a minute later";
        let unaware_nodes = self.set.nodes.iter().filter(|node| {
            node.cluster_view().is_some_and(|view| view.all().iter().all(|line| line.id != *id))
        });
        let commands = unaware_nodes.filter_map(|node| node.meet_command(self.node(peer)));
        let doubt = Self::unavailable(peer, reason, Help::with_commands(help, commands));
        Err(if self.learns_by_gossip(self.node(index), id) { doubt.uncertain() } else { doubt })
    }

    /// Whether `node` is connected to the primary as its replica right now.
    fn is_direct_replica(&self, node: &MeasuredNode<'_>) -> bool {
        self.set.primary_of(node).is_some_and(|primary| primary.is(self.primary))
    }

    /// To how many replicas the primary streams its writes.
    fn online_replica_count(&self) -> usize {
        // A client such as `redis-cli --rdb` has no port.
        self.primary.online_replicas().filter(|replica| replica.port > 0).count()
    }

    /// Whether `replica` can be one of the primary's online replicas. The address alone does not tell, because a
    /// replica can announce another one.
    fn may_be_connected(&self, replica: usize) -> bool {
        let mut listed =
            self.primary.online_replicas().filter_map(|listed| self.set.at(self.primary, &listed.address()));
        if listed.any(|listed| listed.is(self.node(replica))) || self.survives(replica).is_err() {
            return true;
        }
        !self.is_chained(replica) && !certainly_fails(&self.is_in_sync(replica))
    }

    /// Whether a replica that could not be read has left the set: no peer reaches it, and all online replicas are other
    /// nodes. What answers at its address may be a proxy, or an unrelated server.
    fn has_left(&self, replica: &MeasuredNode<'_>) -> bool {
        let others = self.set.nodes.iter().filter(|node| self.is_direct_replica(node));
        !self.set.is_reached_by_peers(replica) && self.online_replica_count() <= others.count()
    }

    /// Finds a running replica in a cluster that one of the primaries does not know, and so would not vote for.
    pub(super) fn forgotten_replica(&self) -> Option<Obstacle> {
        for replica in self.set.replicas_of(self.primary) {
            if replica.own_cluster_line().is_none() {
                continue;
            }
            for voter in self.set.nodes.iter().filter(|node| node.has_slots()) {
                if let Err(doubt) = self.listing(self.set.index_of(voter), self.set.index_of(replica))
                    && let Some(obstacle) = doubt.obstacle()
                {
                    return Some(obstacle.clone());
                }
            }
        }
        None
    }

    /// Whether a node that outlives the primary gossips to `listener` about the node with this ID. The listener then
    /// adds it, at the latest when the ban of `CLUSTER FORGET` ends (`clusterProcessGossipSection`).
    fn learns_by_gossip(&self, listener: &MeasuredNode<'_>, id: &str) -> bool {
        let Some(listener_view) = listener.cluster_view() else { return false };
        let mut views = listener_view
            .others()
            .filter(|line| line.is_reachable())
            .filter_map(|line| self.set.with_cluster_id(line))
            .filter(|peer| !peer.is(self.primary))
            .filter_map(MeasuredNode::cluster_view);
        views.any(|view| view.others().any(|line| line.id == id))
    }

    /// What a sentinel knows about this primary. Fails if it monitors another server instead, or none.
    fn monitored(&self, sentinel: usize) -> Result<&'a Monitored, Doubt> {
        let node = self.node(sentinel);
        let name = node.full_name();
        if let Some(Err(error)) = &self.observed(sentinel)?.monitored {
            return Err(Doubt::Unseen(format!("`SENTINEL MASTERS` of {name} could not be read: {error}")));
        }
        let views: Vec<_> = self.set.sentinel_views.iter().filter(|view| view.sentinel.is(node)).collect();
        if let Some(view) =
            views.iter().find(|view| self.set.refers_to(node, &view.monitored.primary, self.primary))
        {
            return Ok(view.monitored);
        }
        Err(match views.first().map(|view| Address::from(view.monitored.primary.address())) {
            Some(other) => {
                let help = "the sentinels disagree about the primary: if both servers belong to one replica set, both take writes; see `cachewright explain incomplete-sentinel-set`";
                Self::unavailable(sentinel, format!("{name} monitors {other} instead"), help)
            }
            None => {
                let help = match node.spec_node {
                    Some(_) => node.help_to_apply("make all sentinels monitor the primary again"),
                    None => Help::from(
                        "add the primary with `SENTINEL MONITOR`, using the settings and the password that the other sentinels have",
                    ),
                };
                Self::unavailable(sentinel, format!("{name} does not monitor this primary"), help)
            }
        })
    }

    /// Whether `sentinel` has a working connection to `peer`, which is a replica or another sentinel.
    fn sentinel_reaches(&self, sentinel: usize, peer: usize) -> Condition {
        let monitored = self.monitored(sentinel)?;
        let node = self.node(sentinel);
        let other = self.node(peer);
        let [name, peer_name] = [node, other].map(MeasuredNode::full_name);
        let is_sentinel = other.endpoint.kind == NodeKind::Sentinel;
        let listed = monitored
            .peers
            .as_ref()
            .map(|peers| if is_sentinel { &peers.sentinels } else { &peers.replicas });
        let Some(Ok(listed)) = listed else {
            return Err(Doubt::Unseen(format!("the peers of {name} could not be read")));
        };
        let records: Vec<&Instance> =
            listed.iter().filter(|instance| self.set.refers_to(node, instance, other)).collect();
        // A sentinel counts a replica with `replica-announced no`, but leaves it out of its list.
        let is_unlisted = other.config().is_some_and(|config| config.bool_equals(REPLICA_ANNOUNCED, false))
            && monitored.replica_count > Some(listed.len());
        if is_unlisted || records.iter().any(|record| record.is_reachable()) {
            return Ok(());
        }

        // There is no connection. Find the reason: the peer is down, listed but unreachable, or not listed at all.
        if let Err(down @ Doubt::No(_)) = self.observed(peer) {
            return Err(down);
        }
        let refused_us =
            matches!(other.last_reading.state.config(), Err(cachewright_live::Error::ProtectedMode(_)));
        let is_protected = refused_us
            || other
                .config()
                .and_then(Entrances::new)
                .is_some_and(|entrances| entrances.turns_away_other_hosts);
        if is_protected && records.iter().any(|record| !record.address().is_loopback()) {
            let help = "give the servers a password, and give it to the sentinels too; see `cachewright explain peers-locked-out`";
            return Err(Self::unavailable(
                peer,
                format!("{name} cannot reach {peer_name}, whose protected mode refuses other hosts"),
                help,
            ));
        }
        if !records.is_empty() {
            let help = "both nodes are running: check their passwords and permissions, the addresses that they announce, and the network";
            return Err(Self::unavailable(peer, format!("{name} cannot reach {peer_name}"), help));
        }
        let help = if is_sentinel {
            "see `cachewright explain incomplete-sentinel-set`"
        } else {
            "a sentinel asks the primary for its replicas every 10 seconds, and needs `resolve-hostnames` for those that announce a name"
        };
        let doubt = Self::unavailable(peer, format!("{name} does not know {peer_name}"), help);
        // The sentinel is about to learn of a replica that the primary lists by its IP address.
        let is_listed = self.primary.online_replicas().map(ListedReplica::address).any(|address| {
            address.host.parse::<IpAddr>().is_ok()
                && self.set.at(self.primary, &address).is_some_and(|listed| listed.is(other))
        });
        let reads_primary = monitored.primary.is_reachable()
            && logins::sentinels_may(self.set, self.primary, PeerTask::Monitor).is_ok();
        Err(if is_listed && reads_primary { doubt.uncertain() } else { doubt })
    }

    /// Checks what a healthy-looking sentinel needs only in a failover: a higher epoch, and the ability to resolve the
    /// host names of the servers when it connects again.
    fn can_start_failover(&self, sentinel: &MeasuredNode<'_>, monitored: &Monitored) -> Condition {
        let name = sentinel.full_name();
        if monitored.epoch >= Some(i64::MAX.unsigned_abs()) {
            let help = "stop all sentinels, and remove the lines with an `epoch` from their config files";
            return Err(self
                .set
                .obstacle(
                    sentinel,
                    format!("the epoch of {name} is at its maximum, so it cannot start an election"),
                    help,
                )
                .certain());
        }
        let resolves_names = sentinel.config().and_then(|config| {
            config.get(&SettingKey::sentinel(&config.target, RESOLVE_HOSTNAMES, None)).value.words().pop()
        });
        let mut hosts = monitored.replicas().chain([&monitored.primary]).map(|instance| &instance.host);
        match hosts.find(|host| host.parse::<IpAddr>().is_err()) {
            Some(host) if resolves_names.as_deref() == Some("no") => {
                let reason = format!("{name} knows a server as `{host}`, but does not resolve host names");
                let command = sentinel.command(&["SENTINEL", "CONFIG", "SET", RESOLVE_HOSTNAMES, "yes"]);
                Err(self
                    .set
                    .obstacle(
                        sentinel,
                        reason,
                        Help::with_commands("turn on `resolve-hostnames` on the sentinel", command),
                    )
                    .possible())
            }
            _ => Ok(()),
        }
    }

    /// After the largest epoch, a candidate asks for votes in the epoch 0, which every voter rejects as outdated.
    fn has_next_epoch(&self, candidate: usize) -> Condition {
        let node = self.node(candidate);
        if cluster_health(node).and_then(|health| health.current_epoch) != Some(u64::MAX) {
            return Ok(());
        }
        let reason =
            format!("the epoch of {} is at its maximum, so it cannot win an election", node.full_name());
        let help = "a `nodes.conf` was damaged or edited, and all nodes have taken its `currentEpoch`: plan a move to a new cluster";
        Err(self.set.obstacle(node, reason, help).certain())
    }

    /// Whether `source` would accept the TLS certificate of `replica`.
    ///
    /// A server shows one certificate to clients and, unless it has a second one, to its primary.
    fn has_usable_certificate(&self, replica: usize, source: usize) -> Condition {
        let certificate = |index| self.node(index).server()?.certificate.as_ref();
        let (Some(replica_cert), Some(source_cert)) = (certificate(replica), certificate(source)) else {
            return Ok(());
        };
        let node = self.node(replica);
        let source = self.node(source);
        // Without their settings, it is unknown whether the certificate matters.
        node.settings().and(source.settings())?;
        if node.certificate_problem_for(source).is_some() {
            let help =
                "give that server a certificate that also has `clientAuth`, or a `tls-client-cert-file`";
            return Err(self
                .set
                .obstacle(node, "its TLS certificate is not valid as a client certificate", help)
                .certain());
        }
        if replica_cert.issuer() != source_cert.issuer() {
            let reason = "their certificates have different issuers, which not every peer may trust";
            let help = "check that the CA files of all servers and sentinels contain both issuers; a missing one only shows on new connections";
            return Err(self.set.obstacle(node, reason, help).possible());
        }
        Ok(())
    }

    /// Who votes outside a cluster: the sentinels of this set, if it has any.
    fn sentinels(&self) -> Result<Electorate, Doubt> {
        let set = self.set;
        let groups: BTreeSet<String> = match self.primary.deployment().map(|deployment| &deployment.topology)
        {
            Some(Topology::Sentinel { monitor, .. }) => {
                BTreeSet::from([sentinels_dir(&monitor.sentinel_set)])
            }
            // The spec has another topology, so no sentinel votes.
            Some(_) => return Ok(Electorate::Manual),
            // Without a spec, take the groups of the sentinels that monitor this set.
            None => set.sentinel_views.iter().map(|view| view.sentinel.group_name.clone()).collect(),
        };
        let is_unread =
            |node: &MeasuredNode<'_>| node.endpoint.kind == NodeKind::Sentinel && node.error().is_some();
        if groups.is_empty() && self.primary.may_lack_sentinels {
            return Err(Doubt::Unseen(
                "could not find out whether sentinels monitor this primary: pass a sentinel's address with `--url`".to_owned(),
            ));
        }
        // A sentinel that did not answer may monitor this primary. The list below is then empty, which means unknown.
        if groups.is_empty() && !set.all.iter().any(is_unread) {
            return Ok(Electorate::Manual);
        }
        let members = (0..set.all.len()).filter(|index| groups.contains(&self.node(*index).group_name));
        Ok(Electorate::Sentinels(members.collect()))
    }

    /// A replica copies a snapshot, so it must be able to load the format of its source.
    fn can_load_data(&self, replica: usize, source: usize) -> Condition {
        let Some(loader) = self.node(replica).last_reading.state.identity() else { return Ok(()) };
        let Some(writer) = self.node(source).last_reading.state.identity() else { return Ok(()) };
        let Some(loader_minor) = catalog::minor(loader.engine, loader.version) else { return Ok(()) };
        let Some(writer_minor) = catalog::minor(writer.engine, writer.version) else { return Ok(()) };
        if loader_minor.can_load_data_from(writer_minor) {
            return Ok(());
        }
        let mut reason = format!("{loader} cannot load the data of {writer}");
        // The format of 7.2 holds everything except hashes with field TTLs.
        if writer.sends_older_snapshots() && loader.version >= Version::new(7, 2, 0) {
            let mut databases = self.observed(source)?.counters.databases.values();
            if databases.all(|database| database.hashes_with_field_ttls == Some(0)) {
                return Ok(());
            }
            reason = format!("{loader} cannot load the hashes with field TTLs that {writer} has");
        }
        let help = "finish the upgrade, so that all servers of the set run the same version";
        let doubt = self.set.obstacle(self.node(replica), reason, help).certain();
        // A replica that is not behind continues without a full sync. A primary that has restarted needs one.
        // It may also work if the replica skips the version check.
        let is_relaxed =
            self.node(replica).config().is_some_and(|config| config.has_flag(RDB_VERSION_CHECK, "relaxed"));
        let may_work = is_relaxed || self.node(replica).is_replica();
        Err(if may_work { doubt.uncertain() } else { doubt })
    }
}

/// Whether a replica holds more than its `maxmemory`, which is lower than its primary's. A replica ignores that limit
/// until it is promoted.
fn exceeds_own_limit(replica: &MeasuredNode<'_>, primary: &MeasuredNode<'_>) -> bool {
    let Some((used, limit)) = replica.used_and_max_memory() else { return false };
    used > limit && primary.used_and_max_memory().is_none_or(|(_, of_primary)| limit < of_primary)
}

/// The replication ID, which a primary shares with all replicas that have its data.
fn replication_id(observed: &Observed) -> Option<&String> {
    observed.replication.as_ref()?.history.first()
}

fn cluster_health<'n>(node: &'n MeasuredNode<'_>) -> Option<&'n ClusterHealth> {
    node.observed()?.cluster.as_ref()?.health.as_ref().ok()
}

impl Evidence for MeasuredShard<'_, '_> {
    fn name(&self, node: usize) -> String {
        self.node(node).full_name()
    }

    fn setting(&self, server: usize, name: &str) -> Result<u64, Doubt> {
        // If the server is down, this only answers "unknown". Another condition reports that it is down.
        let config = self.node(server).settings()?;
        let mut value = config.number_as(name).or_else(|| config.boolean(name).map(u64::from));
        // INFO also has the priority.
        if value.is_none() && name == REPLICA_PRIORITY {
            value =
                self.node(server).observed().and_then(|observed| observed.counters.integer("slave_priority"));
        }
        value.ok_or_else(|| Doubt::Unseen(format!("the `{name}` of {} could not be read", self.name(server))))
    }

    /// The nodes that replicate from the primary, and those that the primary or its sentinels list as replicas.
    fn replicas(&self, primary: usize) -> Result<Vec<usize>, Doubt> {
        let set = self.set;
        let observed = self.observed(primary)?;
        let mut replicas: BTreeSet<usize> =
            set.replicas_of(self.primary).into_iter().map(|node| set.index_of(node)).collect();

        // A replica that did not answer is only known from the lists of other nodes.
        let mut listed: Vec<&MeasuredNode<'_>> = Vec::new();
        if let Some(view) = observed.cluster_nodes() {
            let lines = view.others().filter(|other| other.shard_primary_id() == view.myself().id);
            listed.extend(
                lines
                    .filter_map(|line| set.cluster_member(self.primary, line))
                    .filter(|node| node.error().is_some()),
            );
        } else {
            let addresses = observed.replicas().iter().map(ListedReplica::address);
            listed.extend(
                addresses
                    .filter_map(|address| set.at(self.primary, &address))
                    .filter(|node| node.error().is_some()),
            );
            for view in &set.sentinel_views {
                listed.extend(
                    view.monitored.replicas().filter_map(|instance| set.known_as(view.sentinel, instance)),
                );
            }
        }
        replicas.extend(listed.into_iter().map(|node| set.index_of(node)));
        replicas.remove(&primary);

        let connected = replicas.iter().filter(|replica| self.may_be_connected(**replica));
        if self.online_replica_count() > connected.count() {
            return Err(Doubt::Unseen(format!("not all replicas of {} were read", self.name(primary))));
        }
        Ok(replicas.into_iter().collect())
    }

    fn electorate(&self, primary: usize) -> Result<Electorate, Doubt> {
        if !self.observed(primary)?.is_cluster_enabled {
            return self.sentinels();
        }
        // The replica counts the votes, and the primary's own list may be outdated.
        let asker = self.set.nodes.iter().find(|node| self.is_direct_replica(node)).unwrap_or(self.primary);
        let primary_id = &self.cluster_view(primary)?.myself().id;
        let owners =
            self.cluster_view(self.set.index_of(asker))?.all().iter().filter(|line| !line.slots.0.is_empty());
        let mut others = Vec::new();
        let mut total = 0;
        let mut unread = 0;
        for line in owners {
            total += 1;
            match self.set.cluster_member(asker, line) {
                // The failing primary counts towards the total, but does not vote.
                _ if line.id == *primary_id => {}
                Some(member) => others.push(self.set.index_of(member)),
                None => unread += usize::from(line.is_reachable()),
            }
        }
        Ok(Electorate::Primaries { others, total, unread })
    }

    fn watch(&self, sentinel: usize, _primary: usize) -> Result<Watch, Doubt> {
        self.survives(sentinel)?;
        let monitored = self.monitored(sentinel)?;
        let node = self.node(sentinel);
        if node.is_tilted() {
            let reason = format!("{} is in TILT mode, and does not act for 30 seconds", node.full_name());
            let help = "slow DNS lookups, an overloaded host or a jump of the clock cause this; see `cachewright explain tilt`";
            return Err(self.set.obstacle(node, reason, help).possible());
        }
        self.can_start_failover(node, monitored)?;
        let (Some(quorum), Some(others)) = (monitored.quorum, monitored.other_sentinels) else {
            return Err(Doubt::Unseen(format!("the quorum of {} could not be read", node.full_name())));
        };
        // A URL that could not be read is not known to be a sentinel, so it is not in the group of the voters.
        let unread = monitored.sentinels().filter(|peer| peer.is_reachable()).filter(|peer| {
            let known = self.set.known_as(node, peer);
            known.is_none_or(|known| known.error().is_some() && known.group_name != node.group_name)
        });
        let down_after = monitored.down_after_milliseconds.map(Duration::from_millis);
        Ok(Watch { quorum, down_after, known: others.saturating_add(1), unread: unread.count() })
    }

    fn notices(&self, voter: usize, primary: usize) -> Condition {
        self.survives(voter)?;
        self.listing(voter, primary).map(drop)
    }

    fn is_in_sync(&self, replica: usize) -> Condition {
        self.survives(replica)?;
        let node = self.node(replica);
        let name = node.full_name();
        let observed = match self.observed(replica) {
            Err(Doubt::Unseen(_)) if self.has_left(node) => {
                let reason = format!("the replica {name} is not connected to its primary");
                return Err(Self::unavailable(replica, reason, "check that the replica runs, and its log"));
            }
            observed => observed?,
        };
        // A replica of a replica also has the ID of the primary.
        let has_same_history = replication_id(observed) == self.primary.observed().and_then(replication_id);
        // After `SYNC`, a replica has an ID of its own, and sometimes the primary never starts to send it the writes.
        if !has_same_history && self.is_direct_replica(node) {
            let reason = format!("the replica {name} could not use `PSYNC`, and may not get the writes");
            return Err(
                Self::unavailable(replica, reason, "look in the replica's log for the reason").uncertain()
            );
        }

        // The replica itself says that its link is up. Its primary may not confirm that.
        let claims_link = has_same_history
            && node.observed().and_then(Observed::upstream).is_some_and(|upstream| upstream.is_up);
        // A replica that may not send `REPLCONF` gets the writes, but its primary lists it without a port.
        if claims_link && self.primary.online_replicas().any(|listed| listed.port == 0) {
            return Ok(());
        }

        let reason = match self.set.link(node) {
            Some(Link::Up | Link::Lagging) if has_same_history => return Ok(()),
            Some(Link::Syncing) => format!("the replica {name} is still copying the data"),
            Some(Link::Down) => {
                format!("the replica {name} has no link to its primary, and lacks the recent writes")
            }
            Some(Link::Up | Link::Lagging) | None => {
                format!(
                    "{name} is listed as a replica, but does not replicate from {}",
                    self.primary.full_name()
                )
            }
        };
        let doubt = Self::unavailable(replica, reason, "look in the replica's log for the reason");
        // A link that keeps breaking also keeps coming back. The field is -1 if the link has never been up.
        let down_since = node.info_number("master_link_down_since_seconds");
        let was_just_up = down_since.is_some_and(|seconds| (0.0..=RECONNECT_SECONDS).contains(&seconds));
        Err(if was_just_up || claims_link { doubt.uncertain() } else { doubt })
    }

    fn is_chained(&self, replica: usize) -> bool {
        self.set.upstream_of(self.node(replica)).is_some_and(MeasuredNode::is_replica)
    }

    fn reaches(&self, node: usize, peer: usize) -> Condition {
        self.survives(peer)?;
        if self.node(node).endpoint.kind == NodeKind::Sentinel {
            return self.sentinel_reaches(node, peer);
        }
        if !self.primary.is_cluster_enabled() || self.listing(node, peer)?.is_reachable() {
            return Ok(());
        }
        let help = "check the unreachable node's cluster bus port, the address that it announces, and the network between the nodes";
        let doubt =
            Self::unavailable(peer, format!("{} cannot reach {}", self.name(node), self.name(peer)), help);
        // The links of a node that shares its ID are closed and opened all the time.
        let has_twin = |index| shared_id(self.set, self.node(index)).is_some();
        Err(if has_twin(node) || has_twin(peer) { doubt.uncertain() } else { doubt })
    }

    fn is_connected(&self, sentinel: usize, server: usize) -> bool {
        let Ok(monitored) = self.survives(server).and_then(|()| self.monitored(sentinel)) else {
            return false;
        };
        let sentinel = self.node(sentinel);
        let server = self.node(server);
        // Without a connection, pings get no replies. So a disconnected replica that is not down keeps reconnecting.
        let mut connected =
            monitored.replicas().filter(|instance| !instance.is_disconnected || !instance.is_down);
        server.observed().is_some()
            && connected.any(|instance| self.set.refers_to(sentinel, instance, server))
    }

    fn accepts_request(&self, voter: usize, candidate: usize) -> Condition {
        if self.node(voter).endpoint.kind == NodeKind::Sentinel {
            return logins::sentinel_may_ask(self.set, self.node(candidate), self.node(voter));
        }
        self.has_next_epoch(candidate)?;
        // The vote goes over the voter's own connection (`clusterSendFailoverAuth`).
        self.reaches(voter, candidate)?;
        let primary = self.listing(voter, self.set.index_of(self.primary))?;
        if self.listing(voter, candidate)?.primary_id.as_ref() == Some(&primary.id) {
            return Ok(());
        }
        let reason = format!(
            "{} does not know {} as a replica of {}",
            self.name(voter),
            self.name(candidate),
            self.primary.full_name()
        );
        // Any ping of the candidate can correct that.
        Err(Self::unavailable(candidate, reason, "if that lasts, compare `CLUSTER NODES` on both nodes")
            .uncertain())
    }

    fn reports_to_sentinels(&self, replica: usize) -> Condition {
        let down_after =
            self.set.sentinel_views.iter().filter_map(|view| view.monitored.down_after_milliseconds).max();
        let max_seconds = down_after.map(|milliseconds| MAX_LINK_DOWN_FACTOR * milliseconds as f64 / 1000.0);
        // Sentinels skip a replica whose link has been down for that long. `is_in_sync` describes the broken link.
        if max_seconds.is_some()
            && self.node(replica).info_number("master_link_down_since_seconds") > max_seconds
        {
            return self.is_in_sync(replica);
        }
        logins::sentinels_may(self.set, self.node(replica), PeerTask::Monitor)
    }

    fn obeys_sentinels(&self, server: usize) -> Condition {
        // A sentinel only demotes a returning primary after it has read its role.
        let tasks: &[PeerTask] = if self.node(server).is(self.primary) {
            &[PeerTask::Monitor, PeerTask::Reconfigure]
        } else {
            &[PeerTask::Reconfigure]
        };
        all(tasks.iter().map(|task| logins::sentinels_may(self.set, self.node(server), *task)))
    }

    fn would_take_writes(&self, replica: usize) -> Condition {
        let node = self.node(replica);
        // Without its settings, the answer is unknown.
        node.settings()?;
        let Some(state) = node.server() else { return Ok(()) };
        let obstacle = |problem: &str, help: &str| {
            self.set.obstacle(
                node,
                format!("{} would take over, but {problem}", node.full_name()),
                help.to_owned(),
            )
        };
        if let Some((error, reason, fix)) = refused_writes_once_promoted(state).into_iter().next() {
            return Err(obstacle(&format!("refuse writes with {error}: {reason}"), &fix).certain());
        }
        if cluster_health(node).is_some_and(|health| !health.is_ok) {
            return Err(
                obstacle("it considers the cluster down", "see `cachewright explain CLUSTERDOWN`").certain()
            );
        }
        if exceeds_own_limit(node, self.primary) {
            let problem = "evict keys or refuse writes: it holds more than its `maxmemory`";
            return Err(obstacle(problem, "give the replica the same `maxmemory` as its primary").possible());
        }
        if crashes_without_replica(node) {
            let problem = format!("may crash at its first write, because of `{CLUSTER_SLOT_STATS_ENABLED}`");
            return Err(obstacle(&problem, "turn that setting off, or upgrade to the latest patch release")
                .possible());
        }
        if state.observed.is_paused == Some(true) {
            return Err(obstacle("its clients are paused", "`CLIENT UNPAUSE` ends the pause").possible());
        }
        Ok(())
    }

    fn serves_clients(&self, successor: usize, primary: usize) -> Condition {
        let successor = self.node(successor);
        let primary = self.node(primary);
        all([
            clients_find(self.set, successor),
            open_slots_survive(self.set, successor, primary),
            logins::clients_log_in(self.set, successor, primary),
        ])
    }

    fn can_replicate(&self, replica: usize, source: usize) -> Condition {
        let uses_tls = self.node(replica).settings()?.bool_equals(TLS_REPLICATION, true);
        let source_uses_tls = self.node(source).settings()?.bool_equals(TLS_REPLICATION, true);
        // A server announces its TLS port if it replicates with TLS itself.
        if uses_tls != source_uses_tls {
            let reason = "only one of them has `tls-replication`".to_owned();
            return Err(self
                .set
                .obstacle(
                    self.node(replica),
                    reason,
                    "give all servers of the set the same `tls-replication`",
                )
                .possible());
        }
        all([
            logins::replica_logs_in(self.set, self.node(replica), self.node(source)),
            self.can_load_data(replica, source),
            if uses_tls { self.has_usable_certificate(replica, source) } else { Ok(()) },
        ])
    }
}
