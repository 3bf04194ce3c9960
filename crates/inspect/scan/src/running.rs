//! Turns the running servers of a discovery into a stack: for `import --url`, and for the rules of `check`.
//!
//! A *discovery* is the servers that were reached from the addresses that the user gave, including their peers. A *stack* is
//! the same collection of servers that is read from files, so the same rules apply to both.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Location, Span, builtin, quoted_list};
use cachewright_live::{
    Address, ConnectOptions, Discovery, Error, ErrorKind, FoundServer, NodeState, Observed, ObservedSet,
    RequestError, Role, SetMember, missing_commands,
};
use cachewright_model::peers::{self, Endpoint};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{PORT, RENAME_COMMAND, REPLICAOF};

use crate::{ExistingServer, Stack, server_from_state};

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
    #[error("this memcached runs with -N, so before 1.6.40, reading its settings would crash it")]
    MayCrashMemcached,
}

impl LiveImportError {
    /// Whether the server could not be read at all.
    pub fn is_unread(&self) -> bool {
        matches!(self, Self::Observe(_) | Self::NoPassword | Self::PasswordWithheld)
    }
}

/// Appends the configuration of each running server. Returns for each one its index in the stack, or why it has none.
pub fn add_servers(stack: &mut Stack, discovery: &Discovery) -> Vec<Result<usize, LiveImportError>> {
    let states = discovery.servers.iter().map(|found| (found.network_address(), &found.state));
    let indexes = add_states(stack, states);
    discovery
        .servers
        .iter()
        .zip(indexes)
        .map(|(found, index)| index.map_err(|error| explain_missing_login(found, error)))
        .collect()
}

/// Tells apart a server that the user named, and gave no password for, from a peer that was not sent the password.
fn explain_missing_login(found: &FoundServer, error: LiveImportError) -> LiveImportError {
    match error {
        LiveImportError::Observe(Error::NoAuth) if found.is_named() => LiveImportError::NoPassword,
        LiveImportError::Observe(Error::NoAuth) => LiveImportError::PasswordWithheld,
        other => other,
    }
}

/// Like [`add_servers`], for servers that were read in any way. Each comes with the address at which its peers reach it.
pub fn add_states<'s>(
    stack: &mut Stack,
    states: impl IntoIterator<Item = (Address, &'s NodeState)>,
) -> Vec<Result<usize, LiveImportError>> {
    let indexes = states.into_iter().map(|(address, state)| add_server(stack, &address, state)).collect();
    add_names_of_primaries(&mut stack.servers);
    mark_second_primaries(&mut stack.servers);
    indexes
}

/// Appends one running server, and returns its index in the stack.
fn add_server(stack: &mut Stack, address: &Address, state: &NodeState) -> Result<usize, LiveImportError> {
    let server = server_from_state(stack, address, state)?;
    stack.servers.push(server);
    Ok(stack.servers.len() - 1)
}

/// Like [`add_servers`], and also records what a spec of them would lack. Returns the servers that could not be read.
pub fn add_servers_for_import<'d>(
    stack: &mut Stack,
    discovery: &'d Discovery,
) -> Vec<(&'d FoundServer, LiveImportError)> {
    let mut failures = Vec::new();
    for (found, index) in discovery.servers.iter().zip(add_servers(stack, discovery)) {
        match (index, &found.state) {
            (Ok(index), NodeState::Server(state)) => {
                let server = &mut stack.servers[index];
                let span = server.declaration.span;
                server.unknowns.extend(renamed_commands(&found.options, &state.config.target, span));
            }
            (Ok(_), _) => {}
            (Err(error), _) => {
                let address = &found.options.address;
                let title = format!("{address} could not be read, so the spec lacks it or its settings");
                let location = Location::Named(address.to_string());
                stack.diagnostics.push(Diagnostic::at(builtin::PARTLY_CHECKED, location, title));
                if matches!(&error, LiveImportError::Observe(error) if is_outage(error)) {
                    stack.unreachable.push(peers::Address::new(&address.host, address.port));
                }
                failures.push((found, error));
            }
        }
    }
    failures
}

/// Whether a server is only down or busy, so that the spec may still list it. The addresses in a spec are trusted, so a
/// server that asks for a password, or has a wrong certificate, must stay out.
fn is_outage(error: &Error) -> bool {
    matches!(error, Error::NoConnection(_) | Error::OutOfReach(_) | Error::ConnectionLost(_) | Error::Timeout)
        || error.kind() == ErrorKind::Busy
}

/// The running servers, and for each member the index of its server. A member is named after its address.
fn observed_set(servers: &[ExistingServer]) -> (ObservedSet<'_>, BTreeMap<String, usize>) {
    let mut members = Vec::new();
    let mut indexes = BTreeMap::new();
    for (index, server) in servers.iter().enumerate() {
        let (Some(live), Some(host)) = (&server.live, server.addresses.first()) else { continue };
        let name = format!("{host}:{}", live.port);
        indexes.insert(name.clone(), index);
        let endpoint = Endpoint::at(live.config.kind, host, vec![live.port]);
        members.push(SetMember { name, endpoint, observed: Some(&live.observed), is_initial_primary: false });
    }
    (ObservedSet::new(members), indexes)
}

/// Adds the host names under which replicas know their primary to its addresses. We may have reached it under another.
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

/// A server that acts as a primary, although its sentinels know another primary.
struct SecondPrimary {
    index: usize,
    actual_primary_index: usize,
    actual_primary_name: String,
}

/// Keeps each second primary in the replica set in which its sentinels know it. As a deployment of its own, it would
/// hide the split brain.
fn mark_second_primaries(servers: &mut [ExistingServer]) {
    for second in find_second_primaries(servers) {
        let address = own_address(&servers[second.actual_primary_index]);
        let server = &mut servers[second.index];
        let name = second.actual_primary_name;
        let reason = format!(
            "it acts as a primary, but its sentinels also know {name}, which counts as the real primary: compare the data of the two servers"
        );
        let scope = UnknownScope::Setting(REPLICAOF.to_owned());
        server.unknowns.push(Unknown::new(scope, server.declaration.span, reason));
        if let Some(live) = &mut server.live {
            live.actual_primary = address;
        }
    }
}

fn find_second_primaries(servers: &[ExistingServer]) -> Vec<SecondPrimary> {
    let (all, indexes) = observed_set(servers);
    let mut found = Vec::new();
    for set in all.monitored_sets() {
        let Some(primary) = set.primary() else { continue };
        for other in set.acting_primaries().filter(|other| other.name != primary.name) {
            found.push(SecondPrimary {
                index: indexes[&other.name],
                actual_primary_index: indexes[&primary.name],
                actual_primary_name: primary.name.clone(),
            });
        }
    }
    found
}

/// The address of a running server with the port that it reports. We may have reached it through a tunnel on another.
fn own_address(server: &ExistingServer) -> Option<peers::Address> {
    let live = server.live.as_ref()?;
    let port = live.config.number_as(PORT).filter(|port| *port != 0).unwrap_or(live.port);
    Some(peers::Address::new(server.addresses.first()?, port))
}

/// A spec without the server's `rename-command` lines would turn those commands on again.
fn renamed_commands(server: &ConnectOptions, target: &Target, span: Span) -> Option<Unknown> {
    let reason = match missing_commands(server, target) {
        Ok(missing) if missing.is_empty() => return None,
        Ok(missing) => format!(
            "it has renamed or disabled {}: copy the `rename-command` lines from its configuration file into the spec",
            quoted_list(&missing)
        ),
        Err(error) => format!("cannot tell whether it has `rename-command` lines: COMMAND INFO: {error}"),
    };
    Some(Unknown::new(UnknownScope::Setting(RENAME_COMMAND.to_owned()), span, reason))
}
