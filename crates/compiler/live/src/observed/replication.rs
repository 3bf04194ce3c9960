//! Parses `INFO replication`.

use cachewright_model::peers::Address;

use super::Rows;

/// Replicas acknowledge their offset every second (`replicationCron` in replication.c).
const MAX_LAG_SECONDS: u64 = 2;
/// Load does not explain a longer silence between a primary and its replica.
pub const MAX_SILENCE_SECONDS: u64 = 5;

/// A server's own view of replication. [`ObservedSet`](super::ObservedSet) combines the views of both sides.
#[derive(Debug, Clone)]
pub struct Replication {
    /// `None` for a primary.
    pub upstream: Option<Upstream>,
    pub replicas: Vec<ListedReplica>,
    /// The current replication ID, then the previous one. A connected replica has those of its primary.
    pub history: Vec<String>,
    /// The bytes of the replication stream that it has written or applied.
    pub offset: Option<u64>,
    /// The offset up to which it has the writes of its previous replication ID.
    pub takeover_offset: Option<u64>,
    /// Whether a `FAILOVER` is under way. `None` before 6.2, which lacks the command.
    pub is_running_failover: Option<bool>,
}

/// The server that a replica replicates from.
#[derive(Debug, Clone)]
pub struct Upstream {
    pub host: String,
    pub port: u16,
    /// After a network failure, this stays true until `repl-timeout`.
    pub is_up: bool,
    /// Whether it receives or loads a full copy of the data.
    pub is_syncing: bool,
    pub(super) down_seconds: Option<i64>,
}

/// A replica as its primary lists it: `slave0:ip=10.0.1.12,port=6379,state=online,offset=0,lag=0`.
#[derive(Debug, Clone)]
pub struct ListedReplica {
    /// What it announces, or else where its connection comes from.
    pub host: String,
    /// 0 for a client such as `redis-cli --rdb`.
    pub port: u16,
    /// False during a full sync.
    pub is_online: bool,
    /// The offset that it has acknowledged.
    pub offset: Option<u64>,
    /// The time since its last acknowledgement.
    pub lag_seconds: Option<u64>,
}

impl Replication {
    /// `None` if the role, or the primary of a replica, is unknown.
    pub(crate) fn from_rows(rows: &Rows) -> Option<Self> {
        let upstream = match rows.text("role")? {
            "master" | "primary" => None,
            _ => Some(Upstream {
                host: rows.text("master_host")?.to_owned(),
                port: rows.parse("master_port")?,
                is_up: rows.text("master_link_status") == Some("up"),
                is_syncing: rows.text("master_sync_in_progress") == Some("1"),
                down_seconds: rows.parse("master_link_down_since_seconds"),
            }),
        };
        let lines = (0..).map_while(|number| rows.text(&format!("slave{number}")));
        let history = ["master_replid", "master_replid2"].into_iter().map_while(|name| rows.text(name));
        Some(Replication {
            upstream,
            // A replica that cannot be parsed confirms no link, so it counts as not connected.
            replicas: lines.filter_map(ListedReplica::parse).collect(),
            history: history.map(str::to_owned).collect(),
            offset: rows.parse("master_repl_offset"),
            // `second_repl_offset` is the first byte after the previous history, or -1.
            takeover_offset: rows.parse::<u64>("second_repl_offset").and_then(|next| next.checked_sub(1)),
            is_running_failover: rows.text("master_failover_state").map(|state| state != "no-failover"),
        })
    }

    pub fn is_primary(&self) -> bool {
        self.upstream.is_none()
    }

    /// Whether this server has every write of `other`: it was promoted from there, and `other` has written nothing since.
    /// Also if `other` was promoted from here, and has written nothing since.
    pub(super) fn includes(&self, other: &Replication) -> bool {
        let is_promoted_from = |new: &Replication, old: &Replication| {
            new.history.get(1).is_some_and(|id| old.history.first() == Some(id))
        };
        let takeover_offset = if is_promoted_from(self, other) {
            self.takeover_offset
        } else if is_promoted_from(other, self) {
            other.takeover_offset
        } else {
            None
        };
        other.offset.zip(takeover_offset).is_some_and(|(offset, takeover)| offset <= takeover)
    }
}

impl Upstream {
    pub fn address(&self) -> Address {
        Address::new(&self.host, self.port)
    }
}

impl ListedReplica {
    fn parse(line: &str) -> Option<Self> {
        let rows = Rows::from_list(line);
        Some(ListedReplica {
            host: rows.text("ip")?.to_owned(),
            port: rows.parse("port")?,
            is_online: rows.text("state") == Some("online"),
            offset: rows.parse("offset"),
            lag_seconds: rows.parse("lag"),
        })
    }

    /// Whether it has its copy of the data, and has just acknowledged the stream.
    pub fn is_current(&self) -> bool {
        self.is_online && self.lag_seconds.is_some_and(|lag| lag <= MAX_LAG_SECONDS)
    }

    pub fn address(&self) -> Address {
        Address::new(&self.host, self.port)
    }
}
