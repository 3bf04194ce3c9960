//! Reads one server, with the first combination of port, TLS and login that works.

use std::net::Ipv4Addr;

use ::redis::Value;
use cachewright_live::redis::RedisClient;
use cachewright_live::{
    Certificate, ClientError, ConnectOptions, ErrorKind, HELLO_CHANNEL, NodeState, Observed, Timeouts,
    TrustExceptions, Tunnel, observe_node, run_concurrently,
};
use cachewright_model::peers::Endpoint;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model, SecretSource, is_loopback};
use cachewright_plan::{ObservedNode, OnHost, UnitState};
use cachewright_servers::names::{DBFILENAME, DIR, ENABLE_SSL, REQUIREPASS};

use crate::fleet::fence::has_same_process_and_role;
use crate::fleet::{Fleet, KeptConnection};
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;

/// The state of a server, and the connection options that worked for it.
type Reading = (NodeState, Option<ConnectOptions>);

/// The ways to connect to a node, the most likely first, or why there are none.
type Ways = Result<Vec<ConnectOptions>, cachewright_live::Error>;

/// What is needed to query a server from any thread.
#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) model: &'a Model,
    pub(super) timeouts: Timeouts,
    /// A certificate that the server is known to have, and that the run is going to replace.
    outdated_certificate: Option<&'a Certificate>,
    /// Whether a password may be sent without TLS, although the node has TLS.
    pub(super) allows_plain_text: bool,
}

impl Probe<'_> {
    /// Reads a server with the first of `ways` that works. `node` only says what kind of server it is. `host`
    /// provides the ssh tunnel.
    pub(super) fn read(
        self,
        node: &AnyNode<'_>,
        ways: &[ConnectOptions],
        host: Option<&dyn Host>,
    ) -> Result<Reading, HostError> {
        let mut first_error = None;
        // The listeners that did not answer, on which other logins need not be tried.
        let mut closed = Vec::new();
        let mut partial_reading = None;
        for way in ways {
            let mut options = ConnectOptions { tunnel: open_tunnel(way, host)?, ..way.clone() };
            let listener = (way.address.port, way.tls.is_some());
            if closed.contains(&listener) || !self.prepare_for_login(node, &mut options) {
                continue;
            }
            let mut state = self.query(node, &options);
            // Whether a host forbids ssh forwarding only shows after the first attempt. In that case, connect
            // directly.
            if state.is_err() && options.tunnel.is_some() && open_tunnel(way, host)?.is_none() {
                options.tunnel = None;
                if !self.prepare_for_login(node, &mut options) {
                    continue;
                }
                state = self.query(node, &options);
            }
            // A plain port may not answer a TLS handshake at all, because it waits for the rest of a command.
            let is_unanswered = way.tls.is_some()
                && matches!(state, Err(cachewright_live::Error::Timeout))
                && ways.iter().any(|other| other.tls.is_none() && other.address == way.address);
            match state {
                // The user may have lost its permissions, and another one may still have them.
                Ok(NodeState::Server(server)) if server.settings_error.is_some() => {
                    partial_reading.get_or_insert((NodeState::Server(server), Some(options)));
                }
                Ok(state) => return Ok((state, Some(options))),
                Err(error) if matches!(error.kind(), ErrorKind::WrongPassword | ErrorKind::Forbidden) => {
                    // A refused login says more than a closed port, because it shows that the server runs.
                    first_error = first_error
                        .filter(|first: &cachewright_live::Error| first.kind() != ErrorKind::Unreachable)
                        .or(Some(error));
                }
                Err(error) if error.kind() == ErrorKind::Unreachable || is_unanswered => {
                    closed.push(listener);
                    first_error = first_error.or(Some(error));
                }
                // The login has worked, and `INFO` shows how far the server has got.
                Err(error @ cachewright_live::Error::Loading(_)) => {
                    return Ok((NodeState::Unknown(error), Some(options)));
                }
                Err(error) => return Ok((NodeState::Unknown(error), None)),
            }
        }
        let error = match first_error {
            // The port may only be closed to this machine, so the server may well be healthy.
            Some(
                cachewright_live::Error::NoConnection(reason) | cachewright_live::Error::OutOfReach(reason),
            ) if host.is_some_and(Host::refuses_tunnels) => {
                cachewright_live::Error::ForwardingRefused { direct: Some(reason) }
            }
            Some(error) => error,
            None => cachewright_live::Error::NoAuth,
        };
        Ok(partial_reading.unwrap_or((NodeState::Unknown(error), None)))
    }

    /// Sets which certificates a connection accepts. Returns whether a password may be sent over it. That is refused
    /// for the socket of another host without a tunnel, and for an unprotected network connection to a node that
    /// should have TLS.
    fn prepare_for_login(self, node: &AnyNode<'_>, options: &mut ConnectOptions) -> bool {
        // Without a tunnel, the path of a socket is one on this machine.
        let host = match options.address.socket_path() {
            Some(_) => &self.model.host(node.host()).address.value,
            None => &options.address.host,
        };
        // ssh has verified the host, and keeps the connection off the network.
        let is_private = matches!(options.tunnel, Some(Tunnel::Socket(_))) || is_loopback(host);
        if options.address.socket_path().is_some() && !is_private {
            return false;
        }
        let Some(client) = &mut options.tls else {
            let wants_tls =
                node.tls().is_some() || node.setting(ENABLE_SSL).is_some() && options.login.is_some();
            return is_private || options.tunnel.is_some() || !wants_tls || self.allows_plain_text;
        };
        let known = self.outdated_certificate.cloned();
        *client = client.with_exceptions(TrustExceptions { known, expired: is_private });
        true
    }

    fn query(
        self,
        node: &AnyNode<'_>,
        options: &ConnectOptions,
    ) -> Result<NodeState, cachewright_live::Error> {
        let read = async |()| observe_node(self.model, node, options, self.timeouts).await;
        // A single job, only to run the async code from this thread.
        run_concurrently([()].into_iter(), 1, read).pop().unwrap_or(Err(cachewright_live::Error::Timeout))
    }

    /// Reads only the state of a server, and keeps its settings, its users and what its host has reported. `None` unless it
    /// is the same process with the same role.
    pub(super) fn refresh_state(
        self,
        previous: &ObservedNode<'_>,
        options: &ConnectOptions,
        kept: &mut Option<KeptConnection>,
    ) -> Option<NodeState> {
        let before = previous.server()?;
        if previous.on_host.as_ref().is_some_and(|on_host| on_host.unit != UnitState::Active) {
            return None;
        }
        let now = with_connection(kept, options, self.timeouts, |client| client.refresh(before))??;
        has_same_process_and_role(&before.observed, &now.observed).then(|| NodeState::Server(Box::new(now)))
    }

    /// Reads the server of a declared node. `on_host` is what is known about its unit.
    fn read_server(
        self,
        node: &DeclaredNode<'_>,
        ways: &Ways,
        tunnel_host: Option<&dyn Host>,
        on_host: Option<&OnHost>,
    ) -> Result<Reading, HostError> {
        let mut ways = match ways {
            Ok(ways) => ways.clone(),
            Err(error) => return Ok((NodeState::Unknown(error.clone()), None)),
        };
        // A unit records a stamp at each start: a hash of the settings that it started with.
        let runs_as_declared =
            on_host.is_some_and(|host| host.unit == UnitState::Active && !host.has_old_stamp);

        // If our unit has had TLS, or runs with it, then whatever answers without TLS must not get a password.
        let is_stopped_with_tls =
            on_host.is_some_and(|host| host.unit == UnitState::Stopped && host.loaded_certificates.is_some());
        let is_current_memcached = runs_as_declared && node.node.deployment.is_memcached();
        let wants_tls = ways.first().is_some_and(|declared| declared.tls.is_some());
        if wants_tls && (is_stopped_with_tls || is_current_memcached) {
            ways.retain(|way| way.tls.is_some());
        }
        // Try the ports of the working file first.
        if let Some(listeners) = on_host.and_then(|host| host.listeners) {
            ways.sort_by_key(|way| !way.fits(listeners));
        }

        Probe { outdated_certificate: node.certificates.outdated(), ..self }.read(
            &node.node,
            &ways,
            tunnel_host,
        )
    }

    /// Reads a declared node in full: its server, and its host if we have access to that. `is_direct` is whether `--via`
    /// gives its address.
    pub(super) fn read_declared(
        self,
        node: &DeclaredNode<'_>,
        ways: &Ways,
        is_direct: bool,
        previous: Option<&ObservedNode<'_>>,
    ) -> Result<(Reading, Option<OnHost>), HostError> {
        let host = node.host.as_deref();
        // An address from `--via` is meant for this machine, so it is not reached through the host.
        let tunnel_host = if is_direct { None } else { host };

        // Inspecting a host takes dozens of processes. Nothing changes there while the same process has the same role.
        if let Some(previous) = previous
            && let Some(on_host) = &previous.on_host
            && on_host.unit == UnitState::Active
            && let Some(before) = previous.state.observed()
        {
            let reading = self.read_server(node, ways, tunnel_host, Some(on_host))?;
            if reading.0.observed().is_some_and(|now| has_same_process_and_role(before, now)) {
                return Ok((reading, Some(on_host.clone())));
            }
        }

        // The host first: if the unit changes in between, the result is "busy" and not "stopped".
        let mut on_host = host.map(|host| node.inspect(host)).transpose()?;
        let reading = self.read_server(node, ways, tunnel_host, on_host.as_ref())?;
        let pid = reading.0.observed().and_then(|observed| observed.process_id);
        // If our unit is stopped, find out whether another unit has the port.
        if let Some(host) = host
            && let Some(on_host) = &mut on_host
            && on_host.unit == UnitState::Stopped
        {
            on_host.foreign_unit = match pid {
                Some(pid) => host.unit_of(&pid.to_string())?,
                // A server that only listens on loopback does not answer us, but would keep ours from starting.
                None if Endpoint::from_node(self.model.host(node.node.host()), &node.node)
                    .accepts_on_loopback("127.0.0.1") =>
                {
                    host.unit_on_port(Ipv4Addr::LOCALHOST, node.node.first_port())?
                }
                None => None,
            };
            on_host.stopped_rival = host.stopped_unit_on_port(node.node.first_port())?;
            if pid.is_none()
                && node.node.deployment.is_server()
                && let Some(config) = node.node.directives()
                && let Some((dir, name)) = config.text(DIR).zip(config.text(DBFILENAME))
            {
                on_host.units_with_snapshot = host.units_with_snapshot(dir, name)?;
            }
            // The process may be our own, if the unit has started since the inspection.
            let has_process = pid.is_some() || on_host.foreign_unit.is_some();
            if has_process && host.unit(&node.layout.unit)?.state != UnitState::Stopped {
                on_host.unit = UnitState::Changing;
                on_host.foreign_unit = None;
            }
        }
        Ok((reading, on_host))
    }
}

/// The tunnel for a connection: through `host` if there is one, and otherwise the one that `way` already has.
fn open_tunnel(way: &ConnectOptions, host: Option<&dyn Host>) -> Result<Option<Tunnel>, HostError> {
    match host {
        Some(host) => Ok(host.tunnel(&way.address)?.map(Tunnel::Socket)),
        None => Ok(way.tunnel.clone()),
    }
}

/// Runs `query` on the kept connection, or on a new one. Drops the connection after an error, because a late reply
/// may still arrive on it.
fn with_connection<T>(
    kept: &mut Option<KeptConnection>,
    options: &ConnectOptions,
    timeouts: Timeouts,
    query: impl FnOnce(&mut RedisClient) -> Result<T, ClientError>,
) -> Option<T> {
    let mut connection = match kept.take() {
        Some(connection) => connection,
        None => {
            KeptConnection { client: RedisClient::open(options.clone(), timeouts).ok()?, is_claim: false }
        }
    };
    let reply = query(&mut connection.client).ok()?;
    *kept = Some(connection);
    Some(reply)
}

/// Whether a sentinel subscribes to a server's hello channel.
pub(super) fn is_monitored(options: &ConnectOptions, timeouts: Timeouts) -> bool {
    let reply = with_connection(&mut None, options, timeouts, |client| {
        client.command(&["PUBSUB", "NUMSUB", HELLO_CHANNEL])
    });
    matches!(reply, Some(Value::Array(fields)) if matches!(fields[..], [_, Value::Int(1..)]))
}

pub(super) fn probe<'a>(fleet: &Fleet<'a>) -> Probe<'a> {
    // A closed port is a normal state here, and `Run` observes again anyway.
    let timeouts = Timeouts { retries: 0, ..fleet.access.timeouts };
    Probe { model: fleet.model, timeouts, outdated_certificate: None, allows_plain_text: false }
}

/// The `INFO` of a server, which is not recorded. `None` if it does not answer.
pub(super) fn info(fleet: &mut Fleet<'_>, group: &str, name: &str) -> Option<Observed> {
    let key = (group.to_owned(), name.to_owned());
    let options = fleet.connections.get(&key)?;
    let mut kept = fleet.kept.remove(&key);
    let info = with_connection(&mut kept, options, probe(fleet).timeouts, RedisClient::info);
    fleet.kept.extend(kept.map(|kept| (key, kept)));
    info
}

/// Whether the default user has the `requirepass` of this node among its passwords.
pub(super) fn accepts_requirepass(state: &NodeState, node: &DeclaredNode<'_>) -> bool {
    let password = node.node.setting(REQUIREPASS).and_then(|setting| node.secrets.get(setting.secret()?));
    let Some(password) = password else { return false };
    let NodeState::Server(server) = state else { return false };
    server.config.users.get(DEFAULT_USER).is_some_and(|user| user.has_password(&password.0))
}
