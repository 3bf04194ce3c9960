//! Parses `CLUSTER INFO` and `CLUSTER NODES` (`clusterGenNodeDescription` in cluster.c, since 7.0 in
//! `cluster_legacy.c`).

use std::net::IpAddr;
use std::sync::Arc;

use cachewright_model::peers::{Address, is_host};
use cachewright_model::{SLOT_COUNT, SlotRange, Slots};

use super::Rows;
use crate::{ConnectOptions, RequestError};

/// What one node reports about its cluster.
#[derive(Debug, Clone)]
pub struct ClusterView {
    pub nodes: Result<ClusterNodes, RequestError>,
    pub health: Result<ClusterHealth, RequestError>,
}

/// `CLUSTER INFO`.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClusterHealth {
    /// Whether it has been the candidate in an election since its start.
    pub has_asked_for_votes: bool,
    /// The highest epoch that it has seen. A candidate asks for votes in the next one.
    pub current_epoch: Option<u64>,
    /// Whether the node serves clients.
    pub is_ok: bool,
    /// The slots that have no working primary.
    pub unserved_slots: Option<u16>,
    /// Whether it takes part in a `CLUSTER MIGRATION` (Redis 8.4 and later).
    pub has_migration_task: bool,
}

/// `CLUSTER NODES`: the nodes that one node knows, including itself.
#[derive(Debug, Clone)]
pub struct ClusterNodes {
    pub(super) all: Arc<[ClusterNode]>,
    pub(super) own_index: usize,
}

/// One line of `CLUSTER NODES`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNode {
    /// 40 hexadecimal digits.
    pub id: String,
    /// Without brackets; empty if unknown.
    pub host: String,
    /// Its `cluster-announce-hostname`.
    pub hostname: Option<String>,
    /// The client port; the TLS port if the cluster announces that.
    pub port: u16,
    /// The port of the cluster bus.
    pub bus_port: Option<u16>,
    /// `myself`, `master`, `slave`, `fail?`, `fail`, `handshake`, `noaddr`, `nofailover`.
    pub(super) flags: Vec<String>,
    /// The ID of its primary, if it is a replica.
    pub primary_id: Option<String>,
    pub epoch: u64,
    /// Whether the node that reports this line has a bus connection to it.
    pub(super) is_connected: bool,
    pub slots: Slots,
    /// Slots that it is migrating or importing.
    pub open_slots: Vec<OpenSlot>,
}

/// A slot migration in progress. A node reports only its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenSlot {
    pub slot: u16,
    /// True if the slot is migrating away, false if it is being imported.
    pub is_migrating: bool,
    /// The ID of the other node.
    pub peer_id: String,
}

impl ClusterView {
    pub(crate) fn parse(nodes: Result<String, RequestError>, info: Result<Rows, RequestError>) -> Self {
        ClusterView {
            nodes: nodes.and_then(|text| ClusterNodes::parse(&text).ok_or(RequestError::Malformed)),
            health: info.and_then(|rows| ClusterHealth::parse(&rows).ok_or(RequestError::Malformed)),
        }
    }
}

impl ClusterHealth {
    fn parse(rows: &Rows) -> Option<Self> {
        // A primary that only this node suspects (`fail?`) still serves its slots.
        let suspected: u16 = rows.parse("cluster_slots_pfail").unwrap_or(0);
        let served_slots = rows.parse::<u16>("cluster_slots_ok").map(|slots| slots.saturating_add(suspected));
        Some(ClusterHealth {
            is_ok: rows.text("cluster_state")? == "ok",
            // A counter that is 0 is left out.
            has_asked_for_votes: rows.text("cluster_stats_messages_auth-req_sent").is_some(),
            current_epoch: rows.parse("cluster_current_epoch"),
            unserved_slots: served_slots.and_then(|served| SLOT_COUNT.checked_sub(served)),
            has_migration_task: rows.parse::<u64>("cluster_slot_migration_active_tasks") > Some(0),
        })
    }
}

impl ClusterNodes {
    /// Returns `None` if any line is malformed, or none is the node's own.
    pub fn parse(text: &str) -> Option<Self> {
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        let mut all: Vec<ClusterNode> = lines.map(parse_line).collect::<Option<_>>()?;
        // Until the handshake is done, a node is listed under a random ID, and is no member yet.
        all.retain(|node| !node.has_flag("handshake"));
        let own_index = all.iter().position(|node| node.has_flag("myself"))?;
        Some(ClusterNodes { all: all.into(), own_index })
    }

    pub fn all(&self) -> &[ClusterNode] {
        &self.all
    }

    pub fn myself(&self) -> &ClusterNode {
        &self.all[self.own_index]
    }

    /// Whether both have one copy of the same lines, as all nodes of a cluster have in `diff`. Work on those lines then needs
    /// to be done only once.
    pub fn shares_lines(&self, other: &ClusterNodes) -> bool {
        Arc::ptr_eq(&self.all, &other.all)
    }

    /// Whether it lists the node that has reported `other`.
    pub(super) fn knows(&self, other: &ClusterNodes) -> bool {
        self.all.iter().any(|node| node.id == other.myself().id)
    }

    pub fn others(&self) -> impl Iterator<Item = &ClusterNode> {
        self.all.iter().filter(|node| node.id != self.myself().id)
    }
}

impl ClusterNode {
    fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|set| set == flag)
    }

    /// Whether the reporting node, or the majority, considers it failed.
    pub fn is_failing(&self) -> bool {
        self.has_flag("fail") || self.has_flag("fail?")
    }

    pub fn address(&self) -> Address {
        Address::new(&self.host, self.port)
    }

    /// Its address for us, if we reach another node of its cluster with `options`. Where that node's certificate is
    /// verified by name, this one's is unlikely to have an IP address.
    pub fn address_like(&self, options: &ConnectOptions) -> Address {
        let is_by_name = options.tls.is_some() && options.address.host.parse::<IpAddr>().is_err();
        match &self.hostname {
            Some(name) if is_by_name => Address::new(name, self.port),
            _ => self.address(),
        }
    }

    /// False once another node has answered at its address.
    pub fn has_address(&self) -> bool {
        !self.has_flag("noaddr")
    }

    pub fn is_reachable(&self) -> bool {
        self.is_connected && self.has_address() && !self.is_failing()
    }

    /// The ID of its shard's primary, which may be the node itself.
    pub fn shard_primary_id(&self) -> &str {
        self.primary_id.as_deref().unwrap_or(&self.id)
    }
}

/// Parses `ID ADDRESS FLAGS PRIMARY PING-SENT PONG-RECV EPOCH LINK-STATE SLOT…`.
fn parse_line(line: &str) -> Option<ClusterNode> {
    let mut words = line.split_whitespace();
    let id = words.next()?.to_owned();
    // HOST:PORT@BUS[,HOSTNAME[,AUX=...]]
    let mut fields = words.next()?.split(',');
    let address = fields.next()?;
    let hostname = fields.next().filter(|name| is_host(name)).map(str::to_owned);
    let (host, port) = address.split('@').next()?.rsplit_once(':')?;
    let flags: Vec<String> = words.next()?.split(',').map(str::to_owned).collect();
    let primary_id = words.next()?;
    // After the `ping-sent` and `pong-recv` columns.
    let epoch = words.nth(2)?.parse().ok()?;
    let is_connected = words.next()? == "connected";

    let mut slots = Vec::new();
    let mut open_slots = Vec::new();
    for word in words {
        match word.strip_prefix('[') {
            Some(migration) => open_slots.push(parse_migration(migration.trim_end_matches(']'))?),
            None => slots.push(parse_range(word)?),
        }
    }
    // In a cluster with Redis 8, Valkey shows the cluster's internal secret as the host of every Redis node.
    let is_secret = host.len() == 40 && host.bytes().all(|byte| byte.is_ascii_hexdigit());
    Some(ClusterNode {
        id,
        host: if is_secret { String::new() } else { host.trim_matches(['[', ']']).to_owned() },
        hostname,
        port: port.parse().ok()?,
        bus_port: address.split_once('@').and_then(|(_, port)| port.parse().ok()),
        flags,
        primary_id: (primary_id != "-").then(|| primary_id.to_owned()),
        epoch,
        is_connected,
        slots: Slots(slots),
        open_slots,
    })
}

fn parse_range(word: &str) -> Option<SlotRange> {
    let (first, last) = word.split_once('-').unwrap_or((word, word));
    let range = SlotRange { first: first.parse().ok()?, last: last.parse().ok()? };
    (range.first <= range.last && range.last < SLOT_COUNT).then_some(range)
}

/// `SLOT->-ID` is migrating, `SLOT-<-ID` is importing.
fn parse_migration(text: &str) -> Option<OpenSlot> {
    let is_migrating = text.contains("->-");
    let (slot, peer_id) = text.split_once(if is_migrating { "->-" } else { "-<-" })?;
    Some(OpenSlot { slot: slot.parse().ok()?, is_migrating, peer_id: peer_id.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_formats_of_all_versions() {
        let text = "\
07c37d 127.0.0.1:30004@31004,hostname4 slave e7d1ee 0 1426238317239 4 connected
e7d1ee [::1]:30001@31001,,tls-port=0,shard-id=69bc myself,master - 0 0 1 connected 0-5460 5462 [5461->-67ed2d] [9-<-67ed2d]
67ed2d :0@0 master,noaddr - 1426238316232 1426238316232 2 disconnected
";
        let nodes = ClusterNodes::parse(text).unwrap().all;
        assert_eq!(
            (nodes[0].shard_primary_id(), nodes[0].port, nodes[0].has_flag("slave")),
            ("e7d1ee", 30004, true)
        );
        assert_eq!((nodes[1].host.as_str(), nodes[1].shard_primary_id()), ("::1", "e7d1ee"));
        assert_eq!(
            nodes[1].slots.0,
            [SlotRange { first: 0, last: 5460 }, SlotRange { first: 5462, last: 5462 }]
        );
        assert_eq!(
            (
                nodes[1].open_slots[0].slot,
                nodes[1].open_slots[0].is_migrating,
                nodes[1].open_slots[1].is_migrating
            ),
            (5461, true, false)
        );
        assert_eq!(nodes[2].host, "");
    }

    #[test]
    fn a_malformed_reply_is_not_an_empty_cluster() {
        let line = |flags: &str, slots: &str| {
            format!("e7d1ee 10.0.0.1:7000@17000 {flags} - 0 0 1 connected {slots}")
        };
        let own = line("myself,master", "0-5");
        assert!(ClusterNodes::parse(&own).is_some());
        for text in [
            String::new(),
            own + "\ngarbage",
            line("master", "0-5"),
            line("myself,master", "5-0"),
            line("myself,master", "0-16384"),
        ] {
            assert!(ClusterNodes::parse(&text).is_none(), "{text}");
        }
    }
}
