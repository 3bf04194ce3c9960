//! `import --url`: reads running servers and, on request, the peers that they report.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::ToSocketAddrs;

use cachewright_diagnostic::{Diagnostic, Location, Span, builtin, quoted_list};
use cachewright_live::{
    Address, ConnectOptions, Credentials, Error, NodeState, Observed, ObservedSet, Protocol, RequestError,
    Role, SetMember, Timeouts, TlsClient, TrustedServers, detect_and_observe, discover_sentinels,
    missing_commands, reported_peers,
};
use cachewright_model::peers::{self, Endpoint};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::Target;

use crate::{ExistingServer, Stack, server_from_state};

/// Enough for the largest supported cluster, which has a thousand nodes.
const MAX_SERVERS: usize = 1024;

pub struct LiveImport<'a> {
    pub addresses: &'a [Address],
    pub follow_peers: bool,
    /// Only for `addresses`. Peers are read without it.
    pub login: Option<Credentials>,
    pub tls: Option<TlsClient>,
    pub without_napi_ids: bool,
}

/// Why the configuration of a running server could not be read.
#[derive(Debug, thiserror::Error)]
pub enum LiveImportError {
    #[error("{0}{hint}", hint = .0.explain_hint())]
    Observe(Error),
    #[error("{}: set REDISCLI_AUTH{}", Error::NoAuth, Error::NoAuth.explain_hint())]
    NoPassword,
    /// A peer of another kind requires a login, and the password was not meant for it.
    #[error(
        "{}: give its address with --url, and its password in REDISCLI_AUTH{}",
        Error::NoAuth,
        Error::NoAuth.explain_hint()
    )]
    PasswordWithheld,
    #[error("SENTINEL MASTERS: {0}")]
    SentinelMasters(RequestError),
    #[error(
        "before 1.6.40, reading the settings crashes a memcached that was started with -N. If it was not, \
         add `--without-napi-ids`"
    )]
    MayCrashMemcached,
}

#[derive(Default)]
pub struct LiveImportSummary {
    /// How to connect to each server that was read.
    pub servers: Vec<ConnectOptions>,
    /// The servers that could not be read, with the reason.
    pub failures: Vec<(Address, LiveImportError)>,
    /// Peers that were reported but not contacted.
    pub skipped_peers: Vec<Address>,
    /// Peers that require a login, and that the password is probably meant for once the user confirms them.
    pub unconfirmed_peers: Vec<Address>,
}

/// A server that is still to be read.
struct QueuedServer {
    address: Address,
    /// Whether it is of the same kind, server or sentinel, as the given address that led to it.
    shares_login: bool,
}

impl LiveImport<'_> {
    /// Appends the configuration of each running server to `servers`.
    pub fn read_into(&self, stack: &mut Stack) -> LiveImportSummary {
        let mut summary = LiveImportSummary::default();
        let (mut seen_addresses, mut run_ids) = (BTreeSet::new(), BTreeSet::new());
        let unique = self.addresses.iter().filter(|address| seen_addresses.insert(address.to_string()));
        let mut queue: VecDeque<_> =
            unique.map(|address| QueuedServer { address: address.clone(), shares_login: true }).collect();
        let trusted: TrustedServers = self.addresses.iter().cloned().collect();
        let mut other_names: Vec<Address> = Vec::new();
        while let Some(QueuedServer { address, shares_login }) = queue.pop_front() {
            let is_trusted = trusted.contains(&address.host, address.port);
            let server = ConnectOptions {
                login: if is_trusted { self.login.clone() } else { None },
                tls: if address.protocol == Protocol::Redis { self.tls.clone() } else { None },
                ..ConnectOptions::new(&address)
            };
            let state = detect_and_observe(&server, self.without_napi_ids, Timeouts::default())
                .unwrap_or_else(NodeState::Unknown);
            let needs_login = matches!(state, NodeState::Unknown(Error::NoAuth));
            if needs_login && shares_login && !is_trusted && self.login.is_some() {
                summary.unconfirmed_peers.push(address);
                continue;
            }
            if is_trusted {
                other_names.extend(other_addresses(&address, &state));
            }
            // One server can have several addresses.
            let run_id = state.observed().and_then(|observed| observed.run_id.as_ref());
            if run_id.is_some_and(|id| !run_ids.insert(id.clone())) {
                continue;
            }
            match server_from_state(stack, &address, &state) {
                Ok(mut read) => {
                    if let NodeState::Server(state) = &state {
                        read.unknowns.extend(renamed_commands(
                            &server,
                            &state.config.target,
                            read.declaration.span,
                        ));
                    }
                    stack.servers.push(read);
                    summary.servers.push(server.clone());
                }
                Err(error) => {
                    let title = format!("{address} could not be read, so the spec lacks its settings");
                    let location = Location::Named(address.to_string());
                    stack.diagnostics.push(Diagnostic::at(builtin::PARTLY_CHECKED, location, title));
                    let error = match error {
                        LiveImportError::Observe(Error::NoAuth) if is_trusted => LiveImportError::NoPassword,
                        LiveImportError::Observe(Error::NoAuth) => LiveImportError::PasswordWithheld,
                        other => other,
                    };
                    summary.failures.push((address.clone(), error));
                }
            }
            // Waiting for sentinels to announce themselves takes seconds, so peers are not queried for them.
            let find_sentinels = matches!(state, NodeState::Server(_)) && self.addresses.contains(&address);
            let sentinels = if find_sentinels { discover_sentinels(&server) } else { Vec::new() };
            let sentinels = sentinels.into_iter().map(|sentinel| (sentinel, false));
            for (peer, same_kind) in reported_peers(&address, &state).into_iter().chain(sentinels) {
                if !seen_addresses.insert(peer.to_string()) {
                    continue;
                }
                if self.follow_peers && seen_addresses.len() <= MAX_SERVERS {
                    queue.push_back(QueuedServer { address: peer, shares_login: shares_login && same_kind });
                } else {
                    summary.skipped_peers.push(peer);
                }
            }
        }
        summary.unconfirmed_peers.retain(|peer| !other_names.contains(peer));
        add_names_of_primaries(&mut stack.servers);
        mark_second_primaries(&mut stack.servers);
        summary
    }
}

/// The addresses under which its peers may report a server that we have read. Without a login there, its run ID
/// cannot show that it is the same.
fn other_addresses(address: &Address, state: &NodeState) -> Vec<Address> {
    let resolved = (address.host.as_str(), address.port).to_socket_addrs().into_iter().flatten();
    let mut found: Vec<peers::Address> =
        resolved.map(|socket| peers::Address::new(&socket.ip().to_string(), socket.port())).collect();
    if let Some(nodes) = state.observed().and_then(Observed::cluster_nodes) {
        found.push(nodes.myself().address());
    }
    found.into_iter().map(Address::from).collect()
}

/// The running servers, and for each member the index of its server. A member is named after its address.
fn observed_set(servers: &[ExistingServer]) -> (ObservedSet<'_>, BTreeMap<String, usize>) {
    let (mut members, mut indexes) = (Vec::new(), BTreeMap::new());
    for (index, server) in servers.iter().enumerate() {
        let (Some(live), Some(host)) = (&server.live, server.addresses.first()) else { continue };
        let name = format!("{host}:{}", live.port);
        indexes.insert(name.clone(), index);
        let endpoint = Endpoint::at(live.reported.config.kind, host, vec![live.port]);
        members.push(SetMember { name, endpoint, observed: Some(&live.observed), is_initial_primary: false });
    }
    (ObservedSet::new(members), indexes)
}

/// A replica may know its primary under another name than the one that we read it at. Both then belong to that server.
fn add_names_of_primaries(servers: &mut [ExistingServer]) {
    let (set, indexes) = observed_set(servers);
    let mut names: Vec<(usize, String)> = Vec::new();
    for replica in set.members() {
        if let Some(upstream) = replica.observed.and_then(Observed::upstream)
            && let Some(Role::Replica { primary: Some(name), .. }) = set.role(&replica.name)
            && set.member(&name).is_some_and(|primary| primary.endpoint.has_port(upstream.port))
        {
            names.push((indexes[&name], upstream.host.clone()));
        }
    }
    for (index, host) in names {
        if !servers[index].addresses.contains(&host) {
            servers[index].addresses.push(host);
        }
    }
}

/// A server that acts as a primary still belongs to the set in which its sentinels know it. As a deployment of its own,
/// it would hide the split.
fn mark_second_primaries(servers: &mut [ExistingServer]) {
    let (all, indexes) = observed_set(servers);
    let mut second: Vec<(usize, usize, String)> = Vec::new();
    for set in all.monitored_sets() {
        let Some(primary) = set.primary() else { continue };
        for other in set.acting_primaries().filter(|other| other.name != primary.name) {
            second.push((indexes[&other.name], indexes[&primary.name], primary.name.clone()));
        }
    }
    for (index, primary, name) in second {
        let primary = &servers[primary];
        // Its own port, because ours may be that of a tunnel.
        let port = primary
            .live
            .as_ref()
            .map(|live| live.reported.config.number("port").filter(|port| *port != 0).unwrap_or(live.port));
        let address = primary.addresses.first().zip(port).map(|(host, port)| peers::Address::new(host, port));
        let server = &mut servers[index];
        let reason = format!(
            "it acts as a primary, but its sentinels also know {name}, which counts as the primary: compare their data"
        );
        let scope = UnknownScope::Setting("replicaof".to_owned());
        server.unknowns.push(Unknown::new(scope, server.declaration.span, reason));
        if let Some(live) = &mut server.live {
            live.actual_primary = address;
        }
    }
}

/// A spec without the server's `rename-command` lines would turn those commands on again.
fn renamed_commands(server: &ConnectOptions, target: &Target, span: Span) -> Option<Unknown> {
    let reason = match missing_commands(server, target) {
        Ok(missing) if missing.is_empty() => return None,
        Ok(missing) => format!(
            "it has renamed or disabled {}: add `rename-command` from its file",
            quoted_list(&missing)
        ),
        Err(error) => format!("cannot tell whether it has `rename-command` lines: COMMAND INFO: {error}"),
    };
    Some(Unknown::new(UnknownScope::Setting("rename-command".to_owned()), span, reason))
}
