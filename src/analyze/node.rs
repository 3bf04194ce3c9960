//! What was measured on one node.

use time::OffsetDateTime;

use crate::diagnostic::Span;
use crate::live::{Error, Key, Reading, Refusal, Route, Sample, ServerState, State};
use crate::model::{AnyNode, Deployment, Running};

/// Two readings of a node, and what else was measured between them.
#[derive(Debug)]
pub struct Node<'m> {
    /// The name of its deployment.
    pub group: String,
    /// Its own name.
    pub name: String,
    /// The node in the spec, if there is one.
    pub declared: Option<AnyNode<'m>>,
    /// How it was reached.
    pub route: Route,
    /// The first reading.
    pub first: Reading,
    /// The last reading.
    pub last: Reading,
    /// The date and time of the readings.
    pub now: OffsetDateTime,
    /// Samples of the same slice of its keys, oldest first.
    pub samples: Result<Vec<Sample>, Error>,
    /// What HOTKEYS found: keys and their share of the time.
    pub tracked: Result<Vec<(String, f64)>, Error>,
}

/// What a node is right now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A Redis or Valkey that accepts writes.
    Primary,
    /// A copy of a primary.
    Replica,
    /// A sentinel.
    Sentinel,
    /// A memcached.
    Memcached,
    /// It could not be checked.
    Unknown,
}

impl Role {
    /// Its name in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Role::Primary => "primary",
            Role::Replica => "replica",
            Role::Sentinel => "sentinel",
            Role::Memcached => "memcached",
            Role::Unknown => "unknown",
        }
    }
}

impl Node<'_> {
    /// What it is right now.
    pub fn role(&self) -> Role {
        match self.last.state {
            State::Server(_) if self.is("role", "master") => Role::Primary,
            State::Server(_) => Role::Replica,
            State::Sentinel(_) => Role::Sentinel,
            State::Memcached(_) => Role::Memcached,
            State::Unknown(_) => Role::Unknown,
        }
    }

    /// Why it could not be checked.
    pub fn error(&self) -> Option<&Error> {
        if let State::Unknown(error) = &self.last.state { Some(error) } else { None }
    }

    /// Whether it did not answer at all.
    pub fn is_down(&self) -> bool {
        matches!(self.error(), Some(Error::NoConnection(_) | Error::NoAnswer))
    }

    /// Its answers, if it is a Redis or a Valkey.
    pub fn server(&self) -> Option<&ServerState> {
        if let State::Server(state) = &self.last.state { Some(state) } else { None }
    }

    /// The refused questions without which a problem may go unnoticed, by the name of their right.
    pub fn unanswered(&self) -> Vec<(&'static str, &Refusal)> {
        let all = match &self.last.state {
            State::Server(state) => vec![
                ("config|get", state.settings.as_ref().err()),
                ("cluster|info", state.cluster_state.as_ref().and_then(|answer| answer.as_ref().err())),
                ("cluster|nodes", state.cluster_nodes.as_ref().and_then(|answer| answer.as_ref().err())),
            ],
            State::Sentinel(state) => {
                let mut quorums = state.around.values().filter_map(|around| around.quorum.as_ref().err());
                let refused = quorums.find(|why| !why.to_string().starts_with("NOQUORUM"));
                vec![("sentinel|masters", state.watched.as_ref().err()), ("sentinel|ckquorum", refused)]
            }
            _ => Vec::new(),
        };
        all.into_iter().filter_map(|(right, refusal)| Some((right, refusal?))).collect()
    }

    /// Whether every problem would have been found.
    pub fn is_checked(&self) -> bool {
        self.error().is_none() && self.unanswered().is_empty()
    }

    /// Whether it is a connected replica of another node.
    pub fn follows(&self, primary: &Node<'_>) -> bool {
        self.is("master_link_status", "up")
            && primary.role() == Role::Primary
            && self.text("master_replid") == primary.text("master_replid")
    }

    /// Its eviction policy.
    pub fn policy(&self) -> &str {
        self.text("maxmemory_policy").unwrap_or_default()
    }

    /// A number in `INFO` or `stats`.
    pub fn number(&self, name: &str) -> Option<f64> {
        number(&self.last, name)
    }

    /// The seconds between the readings.
    pub fn seconds(&self) -> f64 {
        self.last.at.duration_since(self.first.at).as_secs_f64()
    }

    /// Where the spec has a setting, or else the node's deployment.
    pub fn place(&self, setting: Option<&str>) -> Option<Span> {
        let declared = self.declared?;
        let own = setting.and_then(|name| match declared {
            AnyNode::Server(deployment, node) => Running::of_server(deployment, node).place(name),
            _ => declared.node().own.get(name)?.origin.span(),
        });
        own.or(Some(declared.declared().span))
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.last.state.fields().into_iter().flatten().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.last.state.fields()?.get(name).map(String::as_str)
    }

    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.text(name) == Some(value)
    }

    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.server()?.settings.as_ref().ok()?.get(name)?).ok()
    }

    /// How much a counter grew between the readings. `None` after a restart or `CONFIG RESETSTAT`.
    pub(super) fn growth(&self, counter: impl Fn(&Reading) -> Option<f64>) -> Option<f64> {
        let same_run = self.first.state.fields()?.get("run_id").map(String::as_str) == self.text("run_id");
        Some(counter(&self.last)? - counter(&self.first)?).filter(|growth| same_run && *growth >= 0.0)
    }

    /// How much a counter grows per second.
    pub(super) fn rate(&self, name: &str) -> Option<f64> {
        Some(self.growth(|reading| number(reading, name))? / self.seconds())
    }

    /// The memory that counts against the limit, and the limit, if there is one.
    pub fn memory(&self) -> Option<(f64, f64)> {
        let used = self.number("used_memory")? - self.number("mem_not_counted_for_evict")?;
        Some((used, self.number("maxmemory").filter(|limit| *limit > 0.0)?))
    }

    pub(super) fn clients(&self) -> Option<f64> {
        self.number("connected_clients").or(self.number("curr_connections"))
    }

    pub(super) fn max_clients(&self) -> Option<f64> {
        // INFO has it from 6.2 on.
        let reported = self.number("maxclients").or(self.number("max_connections"));
        reported.or_else(|| self.setting("maxclients")?.parse().ok())
    }

    /// The number of keys in all databases, and of those with a TTL.
    pub fn keys(&self) -> (f64, f64) {
        let databases = || self.fields().filter(|(name, _)| name.starts_with("db"));
        let sum = |name| databases().filter_map(|(_, line)| part::<f64>(line, name)).sum();
        (sum("keys"), sum("expires"))
    }

    /// Whether its policy finds enough keys to evict.
    pub(super) fn can_evict(&self) -> bool {
        let (keys, expiring) = self.keys();
        self.policy().starts_with("allkeys")
            || (self.policy().starts_with("volatile") && expiring >= 0.1 * keys)
    }

    /// The keys of the first sample.
    pub(super) fn sampled(&self) -> &[Key] {
        self.samples.iter().flatten().next().map_or(&[], |sample| &sample.keys)
    }

    /// Its connected replicas: address, port, and seconds behind.
    pub(super) fn replicas(&self) -> impl Iterator<Item = (String, u16, f64)> {
        let lines = (0..).map_while(|number| self.text(&format!("slave{number}")));
        lines.filter(|line| line.contains("state=online")).filter_map(|line| {
            // `lag` only says when the replica last answered. One that answers can still be far behind.
            let behind = self.number("master_repl_offset")? - part::<f64>(line, "offset")?;
            let writes = self.rate("master_repl_offset").filter(|rate| *rate > 1e5);
            let lag = part::<f64>(line, "lag")?.max(writes.map_or(0.0, |rate| (behind / rate).floor()));
            Some((part(line, "ip")?, part(line, "port")?, lag))
        })
    }

    pub(super) fn deployment(&self) -> Option<&Deployment> {
        if let Some(AnyNode::Server(deployment, _)) = self.declared { Some(deployment) } else { None }
    }

    /// Whether the spec says that all its data can be computed again.
    pub(super) fn is_cache(&self) -> bool {
        self.deployment().is_some_and(Deployment::is_cache)
    }
}

pub(super) fn number(reading: &Reading, name: &str) -> Option<f64> {
    reading.state.fields()?.get(name)?.parse().ok().filter(|number: &f64| number.is_finite())
}

/// A value in a line such as `keys=10,expires=3`.
pub(super) fn part<T: std::str::FromStr>(line: &str, name: &str) -> Option<T> {
    line.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
}

/// How often a command ran, with all its subcommands.
fn calls(reading: &Reading, command: &str) -> f64 {
    let is_it =
        |name: &str| name.strip_prefix("cmdstat_").and_then(|name| name.split('|').next()) == Some(command);
    let lines = reading.state.fields().into_iter().flatten().filter(|(name, _)| is_it(name));
    lines.filter_map(|(_, line)| part::<f64>(line, "calls")).sum()
}

/// How often samples ran OBJECT, and TTL or TYPE. Applications do not use OBJECT, and samples send one of the others with
/// each.
fn sampling(reading: &Reading) -> (f64, f64) {
    let objects = calls(reading, "object");
    (objects, (calls(reading, "ttl") + calls(reading, "type")).min(objects))
}

/// The hits of clients, without those of samples: OBJECT, TTL and TYPE count as hits, MEMORY USAGE does not.
pub(super) fn hits(reading: &Reading) -> Option<f64> {
    let (objects, others) = sampling(reading);
    let all = number(reading, "keyspace_hits").or(number(reading, "get_hits"))?;
    Some((all - objects - others).max(0.0))
}

pub(super) fn misses(reading: &Reading) -> Option<f64> {
    number(reading, "keyspace_misses").or(number(reading, "get_misses"))
}

/// The commands of clients, without those of samples and monitoring.
pub(super) fn operations(reading: &Reading) -> Option<f64> {
    match reading.state {
        State::Server(_) => {
            let ours =
                ["auth", "cluster", "config", "info", "memory", "object"].map(|name| calls(reading, name));
            Some(
                number(reading, "total_commands_processed")? - ours.iter().sum::<f64>() - sampling(reading).1,
            )
        }
        _ => ["cmd_get", "cmd_set", "cmd_touch"].iter().map(|name| number(reading, name)).sum(),
    }
}
