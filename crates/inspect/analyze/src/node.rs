//! [`MeasuredNode`] holds everything that was measured on one node. Its methods are the vocabulary of the rules:
//! roles, counters and their growth, memory, and commands for the user to paste.

use std::net::IpAddr;

use cachewright_diagnostic::{Diagnostic, Help, Location, Rule, Syntax};
use cachewright_live::shell::{CommandLogin, renamed};
use cachewright_live::{
    Address, BackupStatus, CertificateProblem, ClusterNode, ClusterNodes, ConnectionDetails, Error,
    KeySample, ListedReplica, Monitored, NodeState, Observed, PasswordSource, PeerAccess, Place, Reading,
    RequestError, SampledKey, ServerState, Usage,
};
use cachewright_model::failover::Doubt;
use cachewright_model::peers::Endpoint;
use cachewright_model::{AnyNode, Deployment, Keyspace, ServerConfig, Slots};
use cachewright_render::client_binary;
use cachewright_servers::names::{MAXCLIENTS, TLS_AUTH_CLIENTS, TLS_CLIENT_CERT_FILE, TLS_REPLICATION};
use cachewright_servers::text::shell::quote;
use time::OffsetDateTime;

use super::KeyUsage;

/// With a smaller share of expiring keys, a `volatile-*` policy frees too little memory.
const MIN_EVICTABLE_FRACTION: f64 = 0.1;
/// Bytes per second. Below this, dividing the replication offset by the rate gives no useful lag.
const MIN_WRITE_RATE: f64 = 1e5;

/// Two readings of a node, and what else was measured between them.
#[derive(Debug)]
pub struct MeasuredNode<'m> {
    /// The name of its deployment.
    pub group_name: String,
    /// Whether the nodes of its deployment work together, unlike independent servers.
    pub is_linked: bool,
    pub name: String,
    /// The node in the spec, if there is one.
    pub spec_node: Option<AnyNode<'m>>,
    /// The keyspaces of its deployment.
    pub keyspaces: Vec<&'m Keyspace>,
    pub connection: ConnectionDetails,
    /// Where its peers reach it.
    pub endpoint: Endpoint,
    pub place: Place,
    pub first_reading: Reading,
    pub last_reading: Reading,
    /// The date and time of the readings.
    pub now: OffsetDateTime,
    /// Samples of the same slice of its keys, oldest first.
    pub samples: Result<Vec<KeySample>, Error>,
    /// What fills its memory, if its keys were read.
    pub key_usage: Option<KeyUsage<'m>>,
    /// Whether `--full` could not read all its keys. `samples` has the error.
    pub has_failed_scan: bool,
    /// Whether it may be monitored by sentinels that the discovery could not find.
    pub may_lack_sentinels: bool,
    /// Which commands of replicas and sentinels the server lacks, and which users its sentinels log in as.
    pub peer_access: PeerAccess,
    pub backup_status: BackupStatus,
    /// Where its cluster or its sentinels send clients for it.
    pub announced_addresses: Vec<AnnouncedAddress>,
    /// Key names from HOTKEYS, each with its share of the CPU time.
    pub hot_keys: Result<Vec<(String, f64)>, Error>,
}

/// An address that a cluster or a sentinel gives to clients for a server.
#[derive(Debug, Clone)]
pub struct AnnouncedAddress {
    pub(crate) address: Address,
    /// Whether it accepts connections from this machine, and is not that of another node. `None` if we reach the server
    /// through a tunnel, and so have not tried.
    pub(crate) leads_here: Option<bool>,
    pub(crate) name_check: NameCheck,
}

/// What a client finds when it verifies a server's certificate against an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameCheck {
    /// Also if there is nothing to verify.
    Passes,
    Fails,
    /// The certificate lacks the address, but we verify the name from `--sni` instead, and clients may do so too.
    NeedsFixedName,
}

/// One line of `INFO keyspace`.
pub(crate) struct DatabaseSize {
    pub(crate) number: u32,
    pub(crate) keys: f64,
    pub(crate) expiring_keys: f64,
}

impl MeasuredNode<'_> {
    /// `deployment/node`, or the address if there is no spec.
    pub(crate) fn full_name(&self) -> String {
        self.spec_node.map_or_else(|| self.name.clone(), |declared| declared.name())
    }

    /// What it reported last. `None` if it could not be checked.
    pub(crate) fn observed(&self) -> Option<&Observed> {
        self.last_reading.state.observed()
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.observed().is_some_and(Observed::is_primary)
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.observed().and_then(Observed::upstream).is_some()
    }

    pub(crate) fn is_outside_cluster(&self) -> bool {
        self.observed().is_some_and(Observed::is_outside_cluster)
    }

    /// The slots that it claims. `None` unless it is a primary in a cluster.
    pub(crate) fn slots(&self) -> Option<&Slots> {
        let line = self.own_cluster_line()?;
        line.primary_id.is_none().then_some(&line.slots)
    }

    pub(crate) fn is_sentinel(&self) -> bool {
        matches!(self.last_reading.state, NodeState::Sentinel(_))
    }

    pub(crate) fn is_memcached(&self) -> bool {
        matches!(self.last_reading.state, NodeState::Memcached(_))
    }

    /// The role that it reports, as reports print it.
    pub(crate) fn role_name(&self) -> &'static str {
        match self.last_reading.state {
            NodeState::Server(_) if self.is_primary() => "primary",
            NodeState::Server(_) if self.is_replica() => "replica",
            NodeState::Sentinel(_) => "sentinel",
            NodeState::Memcached(_) => "memcached",
            NodeState::Server(_) | NodeState::Unknown(_) => "unknown",
        }
    }

    /// Why it could not be checked.
    pub fn error(&self) -> Option<&Error> {
        if let NodeState::Unknown(error) = &self.last_reading.state { Some(error) } else { None }
    }

    /// Why `peer` would refuse the certificate that this node shows it as a client.
    pub(crate) fn certificate_problem_for(&self, peer: &MeasuredNode<'_>) -> Option<CertificateProblem> {
        let server = self.server()?;
        // Without `tls-client-cert-file`, a server also uses its server certificate as a client.
        let uses_server_certificate = server.config.bool_equals(TLS_REPLICATION, true)
            && server.config.text(TLS_CLIENT_CERT_FILE).is_none();
        if !uses_server_certificate || peer.config()?.has_flag(TLS_AUTH_CLIENTS, "no") {
            return None;
        }
        server.certificate.as_ref()?.check_usage(Usage::Client).err()
    }

    /// Whether it did not answer at all.
    pub(crate) fn is_down(&self) -> bool {
        matches!(self.error(), Some(Error::NoConnection(_) | Error::Timeout)) || self.is_out_of_reach()
    }

    /// Whether not even its host has answered. The server may then run, and serve the clients on its side of the network.
    pub(crate) fn is_out_of_reach(&self) -> bool {
        matches!(self.error(), Some(Error::OutOfReach(_)))
    }

    /// `None` unless it is a Redis or Valkey server.
    pub fn server(&self) -> Option<&ServerState> {
        if let NodeState::Server(state) = &self.last_reading.state { Some(state) } else { None }
    }

    /// The primaries that it monitors, by master name. Empty unless it is a sentinel.
    pub(super) fn monitors(&self) -> impl Iterator<Item = (&String, &Monitored)> + Clone {
        self.observed().into_iter().flat_map(Observed::monitors)
    }

    /// Whether the spec has it on a managed service, where one node represents the whole deployment and CONFIG is
    /// blocked.
    pub fn is_managed(&self) -> bool {
        self.spec_node.is_some_and(|node| node.platform().is_managed())
    }

    /// Failed requests that the rules depend on, each with the ACL permission that it needs.
    pub(crate) fn failed_requests(&self) -> Vec<(&'static str, &RequestError)> {
        let requests = match &self.last_reading.state {
            NodeState::Server(state) => vec![
                // Managed services block CONFIG, and no permission would change that.
                ("config|get", if self.is_managed() { None } else { state.settings_error.as_ref() }),
                ("cluster|info", state.observed.cluster.as_ref().and_then(|view| view.health.as_ref().err())),
                ("cluster|nodes", state.observed.cluster.as_ref().and_then(|view| view.nodes.as_ref().err())),
            ],
            NodeState::Sentinel(state) => {
                let mut peers = self.monitors().filter_map(|(_, monitored)| monitored.peers.as_ref());
                let replicas = peers.clone().find_map(|peers| peers.replicas.as_ref().err());
                let sentinels = peers.find_map(|peers| peers.sentinels.as_ref().err());
                let masters = state.observed.monitored.as_ref().and_then(|reply| reply.as_ref().err());
                vec![
                    ("sentinel|masters", masters),
                    ("sentinel|slaves", replicas),
                    ("sentinel|sentinels", sentinels),
                ]
            }
            _ => Vec::new(),
        };
        requests.into_iter().filter_map(|(permission, error)| Some((permission, error?))).collect()
    }

    /// Whether all data needed to detect problems could be read.
    pub fn is_fully_read(&self) -> bool {
        let may_have_unseen_sentinels = self.may_lack_sentinels && self.online_replicas().next().is_some();
        let has_gaps = self.has_failed_scan || may_have_unseen_sentinels || self.unread_users().is_some();
        self.error().is_none() && self.failed_requests().is_empty() && !has_gaps
    }

    /// What it says about itself in `CLUSTER NODES`.
    pub(crate) fn own_cluster_line(&self) -> Option<&ClusterNode> {
        Some(self.cluster_view()?.myself())
    }

    /// Its reply to `CLUSTER NODES`.
    pub(crate) fn cluster_view(&self) -> Option<&ClusterNodes> {
        self.observed()?.cluster_nodes()
    }

    pub(crate) fn is_cluster_enabled(&self) -> bool {
        self.observed().is_some_and(|observed| observed.is_cluster_enabled)
    }

    /// Whether both are the same node. Names are only unique within a deployment.
    pub(crate) fn is(&self, other: &MeasuredNode<'_>) -> bool {
        std::ptr::eq(self, other)
    }

    pub(crate) fn has_slots(&self) -> bool {
        self.own_cluster_line().is_some_and(|line| !line.slots.0.is_empty())
    }

    /// Why the users of a server could not be read. `None` on a managed service, which manages users itself.
    pub(crate) fn unread_users(&self) -> Option<&str> {
        if self.is_managed() { None } else { self.server()?.config.users.incomplete_reason() }
    }

    pub(crate) fn eviction_policy(&self) -> &str {
        self.observed().and_then(|observed| observed.eviction_policy.as_deref()).unwrap_or_default()
    }

    /// A number in `INFO` or `stats`.
    pub(crate) fn info_number(&self, name: &str) -> Option<f64> {
        number(&self.last_reading, name)
    }

    /// The seconds between the readings.
    pub(crate) fn elapsed_seconds(&self) -> f64 {
        self.last_reading.taken_at.duration_since(self.first_reading.taken_at).as_secs_f64()
    }

    /// A diagnostic for this node, located at its deployment in the spec.
    pub fn diagnostic(&self, rule: &'static Rule, title: impl Into<String>) -> Diagnostic {
        let syntax = if self.is_memcached() { Syntax::MemcachedFlags } else { Syntax::RedisConf };
        let location = match self.spec_node {
            Some(declared) => Location::Span(declared.group_name().span),
            None => Location::Server { address: self.name.clone(), syntax },
        };
        Diagnostic::at(rule, location, title).on_nodes([self.full_name()])
    }

    /// Advice that ends with a command of cachewright for this run's spec and options. Only for a node of a spec.
    pub(super) fn help_to_run(&self, text: impl Into<String>, command: &str) -> Help {
        Help::with_commands(text, [self.connection.shell.cachewright(command, &[])])
    }

    /// Help with the `apply` command that fixes the roles, members and slots of its deployment.
    pub(super) fn help_to_apply(&self, text: impl Into<String>) -> Help {
        let command = self.spec_node.map(|node| self.connection.shell.apply_roles(node.deployment));
        Help::with_commands(text, command)
    }

    /// A line for a shell that sends this node a command, or runs the client with these arguments.
    ///
    /// `None` if the node has not answered, if no user of the spec may run the command, or if a word cannot be shown.
    pub(super) fn command(&self, arguments: &[&str]) -> Option<String> {
        let client = client_binary(self.last_reading.state.identity()?.engine);
        let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
        let connection = &self.connection;
        let Some(node) = &self.spec_node else {
            // Only the servers in `--url` get the login of this run.
            let login = connection.login.as_ref().filter(|login| login.password == PasswordSource::Override);
            let words = connection.client_command(client, login.and_then(|login| login.user.as_deref()));
            return shell_line(&[words, arguments].concat());
        };
        // No password of the spec is known to be rejected.
        let login = CommandLogin::choose(node, connection.login.as_ref(), &arguments, |_| false)?;
        let client = connection.shell.client_path(node, client);
        let words = connection.client_command(&client, login.user.as_deref());
        login.with_password(shell_line(&[words, renamed(node, &arguments)].concat())?, &connection.shell)
    }

    /// The `CLUSTER MEET` command that introduces `peer` to this node, with the address at which we reach `peer`.
    pub(super) fn meet_command(&self, peer: &MeasuredNode<'_>) -> Option<String> {
        let Address { host, port, .. } = &peer.connection.address;
        // `CLUSTER MEET` takes no host names.
        if !peer.is_reached_directly() || host.parse::<IpAddr>().is_err() {
            return None;
        }
        let bus_port = peer.own_cluster_line()?.bus_port?;
        self.command(&["CLUSTER", "MEET", host, &port.to_string(), &bus_port.to_string()])
    }

    /// Whether it is a sentinel in TILT mode, which starts no failover.
    pub(super) fn is_tilted(&self) -> bool {
        self.info_number("sentinel_tilt") > Some(0.0)
    }

    /// Whether we connect to its own port, and not through a tunnel or a forwarded port.
    pub(super) fn is_reached_directly(&self) -> bool {
        // `tcp_port` is 0 on a server without a plain port, so there is nothing to compare.
        let own_port = self.observed().and_then(|observed| observed.counters.integer("tcp_port"));
        self.connection.address_override.is_none()
            && own_port.is_some_and(|port| [0, self.connection.address.port.into()].contains(&port))
    }

    /// Whether we have a password but do not send it to this node, because the node was not named in `--url`.
    pub(super) fn is_password_withheld(&self) -> bool {
        self.connection.login.as_ref().is_some_and(|login| login.password == PasswordSource::Withheld)
    }

    /// Like [`Self::command`], for `redis-cli --cluster`, which ignores `-h` and `-p`.
    pub(super) fn cluster_manager_command(&self, subcommand: &str) -> Option<String> {
        let address = self.connection.connect_address();
        if address.socket_path().is_some() {
            return None;
        }
        self.command(&["--cluster", subcommand, &address.to_string()])
    }

    /// Like [`Self::diagnostic`], but located at `setting` if the spec sets it.
    pub(super) fn diagnostic_at_setting(
        &self,
        rule: &'static Rule,
        setting: &str,
        title: impl Into<String>,
    ) -> Diagnostic {
        let span = self.spec_node.and_then(|declared| match declared.directives() {
            Some(config) => config.span(setting),
            None => declared.setting(setting)?.origin.span(),
        });
        let diagnostic = self.diagnostic(rule, title);
        Diagnostic { location: span.map_or(diagnostic.location, Location::Span), ..diagnostic }
    }

    pub(super) fn config(&self) -> Option<&ServerConfig> {
        Some(&self.server()?.config)
    }

    /// The configuration of a server or a sentinel. The error makes a failover check answer "unknown".
    pub(super) fn settings(&self) -> Result<&ServerConfig, Doubt> {
        let config = self.last_reading.state.config();
        config.map_err(|_| Doubt::Unseen(format!("{} could not be checked", self.full_name())))
    }

    /// How much a counter grew between the readings. `None` after a restart or `CONFIG RESETSTAT`.
    pub(super) fn counter_delta(&self, counter: impl Fn(&Reading) -> Option<f64>) -> Option<f64> {
        let same_run = self.first_reading.state.observed()?.run_id == self.observed()?.run_id;
        let growth = counter(&self.last_reading)? - counter(&self.first_reading)?;
        (same_run && growth >= 0.0).then_some(growth)
    }

    pub(super) fn has_grown(&self, counter: &str) -> bool {
        self.counter_delta(|reading| number(reading, counter)) > Some(0.0)
    }

    /// How often it has returned an error such as `OOM` between the readings.
    pub(super) fn errors(&self, code: &str) -> f64 {
        // An error is only listed once it has occurred.
        let count = |reading: &Reading| {
            Some(reading.state.observed()?.counters.errors.get(code).map_or(0.0, |count| *count as f64))
        };
        self.counter_delta(count).unwrap_or(0.0)
    }

    pub(super) fn has_returned(&self, code: &str) -> bool {
        self.errors(code) > 0.0
    }

    /// How much a counter grows per second.
    pub(super) fn rate_per_second(&self, name: &str) -> Option<f64> {
        Some(self.counter_delta(|reading| number(reading, name))? / self.elapsed_seconds())
    }

    /// The memory that counts against the limit, and the limit, if there is one.
    pub(crate) fn used_and_max_memory(&self) -> Option<(f64, f64)> {
        let used = self.info_number("used_memory")? - self.info_number("mem_not_counted_for_evict")?;
        Some((used, self.info_number("maxmemory").filter(|limit| *limit > 0.0)?))
    }

    pub(super) fn clients(&self) -> Option<f64> {
        self.info_number("connected_clients").or(self.info_number("curr_connections"))
    }

    pub(super) fn max_clients(&self) -> Option<f64> {
        // `INFO` only reports `maxclients` since 6.2, so fall back to `CONFIG GET`.
        let reported = self.info_number("maxclients").or(self.info_number("max_connections"));
        reported.or_else(|| self.config()?.number_as::<u32>(MAXCLIENTS).map(Into::into))
    }

    /// The number of keys in all databases, and of those with a TTL.
    pub fn total_and_expiring_keys(&self) -> (f64, f64) {
        let mut keys = 0.0;
        let mut expiring = 0.0;
        for database in self.databases() {
            keys += database.keys;
            expiring += database.expiring_keys;
        }
        (keys, expiring)
    }

    /// The databases that have keys.
    pub(crate) fn databases(&self) -> Vec<DatabaseSize> {
        let Some(observed) = self.observed() else { return Vec::new() };
        let mut sizes = Vec::new();
        for (&number, database) in &observed.counters.databases {
            if let (Some(keys), Some(expiring)) = (database.keys, database.expiring_keys) {
                sizes.push(DatabaseSize { number, keys: keys as f64, expiring_keys: expiring as f64 });
            }
        }
        sizes
    }

    /// The number of keys in database 0, which is the only one that is sampled.
    pub(crate) fn keys_in_db0(&self) -> f64 {
        self.databases().iter().find(|database| database.number == 0).map_or(0.0, |database| database.keys)
    }

    /// Whether its policy finds enough keys to evict.
    pub(super) fn can_evict(&self) -> bool {
        let (keys, expiring) = self.total_and_expiring_keys();
        self.eviction_policy().starts_with("allkeys")
            || (self.eviction_policy().starts_with("volatile") && expiring >= MIN_EVICTABLE_FRACTION * keys)
    }

    /// The keys of the first sample.
    pub(crate) fn sampled_keys(&self) -> &[SampledKey] {
        self.samples.iter().flatten().next().map_or(&[], |sample| &sample.keys)
    }

    /// The replicas that it streams writes to.
    pub(super) fn online_replicas(&self) -> impl Iterator<Item = &ListedReplica> {
        self.observed().into_iter().flat_map(Observed::replicas).filter(|replica| replica.is_online)
    }

    /// How far one of its replicas is behind, if both report their offsets.
    pub(super) fn lag_seconds(&self, replica: &ListedReplica) -> Option<f64> {
        // `lag` only says when the replica last answered. One that answers can still be far behind.
        let primary_offset = self.observed()?.replication.as_ref()?.offset?;
        let bytes_behind = primary_offset.saturating_sub(replica.offset?) as f64;
        let seconds_behind = match self.rate_per_second("master_repl_offset") {
            Some(write_rate) if write_rate > MIN_WRITE_RATE => (bytes_behind / write_rate).floor(),
            _ => 0.0,
        };
        Some((replica.lag_seconds? as f64).max(seconds_behind))
    }

    /// Its Redis or Valkey deployment in the spec. `None` for sentinels and memcached.
    pub(super) fn deployment(&self) -> Option<&Deployment> {
        self.spec_node.map(|node| node.deployment).filter(|deployment| deployment.is_server())
    }

    /// Whether the generated client library uses this server. Its reads of version keys count as hits and misses too.
    pub(crate) fn has_rendered_client(&self) -> bool {
        self.server().is_some() && self.keyspaces.iter().any(|keyspace| keyspace.is_cached())
    }

    /// Whether the spec says that all its data can be computed again.
    pub(super) fn is_cache(&self) -> bool {
        self.deployment().is_some_and(|deployment| deployment.is_cache())
    }
}

/// Quotes and joins words for a shell. `None` if one has control characters: some words come from untrusted servers.
pub(super) fn shell_line(words: &[String]) -> Option<String> {
    let quoted =
        words.iter().map(|word| if word.contains(char::is_control) { None } else { quote(word).ok() });
    Some(quoted.collect::<Option<Vec<_>>>()?.join(" "))
}

/// A number in `INFO` or `stats`.
pub(super) fn number(reading: &Reading, name: &str) -> Option<f64> {
    reading.state.observed()?.counters.number(name)
}

/// How often a command ran, with all its subcommands.
fn calls(reading: &Reading, command: &str) -> f64 {
    let commands = reading.state.observed().into_iter().flat_map(|observed| &observed.counters.commands);
    let matching = commands.filter(|(name, _)| name.split('|').next() == Some(command));
    matching.map(|(_, stats)| stats.calls as f64).sum()
}

/// Estimates how many TTL and TYPE calls came from our own sampling. Applications rarely use MEMORY, and we send at
/// most one TTL and one TYPE with each MEMORY USAGE.
fn sampling_ttl_and_type_calls(reading: &Reading) -> f64 {
    let sampled_keys = calls(reading, "memory");
    calls(reading, "ttl").min(sampled_keys) + calls(reading, "type").min(sampled_keys)
}

/// Keyspace hits, excluding our own sampling: OBJECT, TTL and TYPE count as hits, MEMORY USAGE does not.
pub(super) fn hits(reading: &Reading) -> Option<f64> {
    let all = number(reading, "keyspace_hits").or(number(reading, "get_hits"))?;
    // Applications rarely use OBJECT, so all its calls count as ours.
    Some((all - calls(reading, "object") - sampling_ttl_and_type_calls(reading)).max(0.0))
}

pub(super) fn misses(reading: &Reading) -> Option<f64> {
    number(reading, "keyspace_misses").or(number(reading, "get_misses"))
}

/// Commands processed, excluding sampling and monitoring.
pub(super) fn commands_processed(reading: &Reading) -> Option<f64> {
    match reading.state {
        NodeState::Server(_) => {
            let monitoring = ["acl", "auth", "cluster", "config", "info", "memory", "object"]
                .map(|name| calls(reading, name));
            Some(
                number(reading, "total_commands_processed")?
                    - monitoring.iter().sum::<f64>()
                    - sampling_ttl_and_type_calls(reading),
            )
        }
        _ => ["cmd_get", "cmd_set", "cmd_touch"].iter().map(|name| number(reading, name)).sum(),
    }
}
