//! Parses `CLUSTER NODES` (`clusterGenNodeDescription` in cluster.c, since 7.0 in `cluster_legacy.c`).

use cachewright_model::SlotRange;

/// One line of `CLUSTER NODES`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNode {
    /// 40 hexadecimal digits.
    pub id: String,
    /// Without brackets; empty if unknown.
    pub host: String,
    /// The client port; the TLS port if the cluster announces that.
    pub port: u16,
    /// `myself`, `master`, `slave`, `fail?`, `fail`, `handshake`, `noaddr`, `nofailover`.
    pub flags: Vec<String>,
    /// The ID of its primary, if it is a replica.
    pub primary_id: Option<String>,
    pub epoch: u64,
    /// Whether the node that reports this line has a bus connection to it.
    pub is_connected: bool,
    pub slots: Vec<SlotRange>,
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

impl ClusterNode {
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|set| set == flag)
    }

    /// The ID of its shard's primary, which may be the node itself.
    pub fn shard_primary_id(&self) -> &str {
        self.primary_id.as_deref().unwrap_or(&self.id)
    }
}

/// Returns `None` if any line is malformed.
pub fn cluster_nodes(text: &str) -> Option<Vec<ClusterNode>> {
    text.lines().filter(|line| !line.trim().is_empty()).map(parse_line).collect()
}

fn parse_line(line: &str) -> Option<ClusterNode> {
    let mut words = line.split_whitespace();
    let id = words.next()?.to_owned();
    // HOST:PORT@BUS[,HOSTNAME[,AUX=...]]
    let address = words.next()?.split(',').next()?;
    let (host, port) = address.split('@').next()?.rsplit_once(':')?;
    let flags: Vec<String> = words.next()?.split(',').map(str::to_owned).collect();
    let primary_id = words.next()?;
    // After the `ping-sent` and `pong-recv` columns.
    let (epoch, is_connected) = (words.nth(2)?.parse().ok()?, words.next()? == "connected");
    let (mut slots, mut open_slots) = (Vec::new(), Vec::new());
    for word in words {
        match word.strip_prefix('[') {
            Some(migration) => open_slots.push(parse_migration(migration.trim_end_matches(']'))?),
            None => slots.push(parse_range(word)?),
        }
    }
    Some(ClusterNode {
        id,
        host: host.trim_matches(['[', ']']).to_owned(),
        port: port.parse().ok()?,
        flags,
        primary_id: (primary_id != "-").then(|| primary_id.to_owned()),
        epoch,
        is_connected,
        slots,
        open_slots,
    })
}

fn parse_range(word: &str) -> Option<SlotRange> {
    let (first, last) = word.split_once('-').unwrap_or((word, word));
    Some(SlotRange { first: first.parse().ok()?, last: last.parse().ok()? })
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
        let nodes = cluster_nodes(text).unwrap();
        assert_eq!(
            (nodes[0].shard_primary_id(), nodes[0].port, nodes[0].has_flag("slave")),
            ("e7d1ee", 30004, true)
        );
        assert_eq!((nodes[1].host.as_str(), nodes[1].shard_primary_id()), ("::1", "e7d1ee"));
        assert_eq!(
            nodes[1].slots,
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
        assert_eq!(cluster_nodes("garbage"), None);
    }
}
