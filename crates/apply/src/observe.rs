//! Reads the state of hosts and servers, including those that are no longer in the spec.
//!
//! [`Fleet::observe`] is the entry point. It finds three kinds of servers:
//!
//! - A *declared* one is a node of the spec.
//! - A *leftover* runs in a systemd unit that an earlier version of the spec installed. Its *heirs* are the declared
//!   nodes that take over from it.
//! - Any other one is only known because our servers report its address. It is only contacted if it is trusted.
//!
//! A *way* is one combination of port, TLS and login. A node has several, because its server may still run with older
//! settings than the spec's.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use ::redis::Value;
use cachewright_change::running::compare_alone;
use cachewright_live::redis::RedisClient;
use cachewright_live::{
    Certificate, ClientError, ClusterNode, ClusterNodes, ConnectOptions, Credentials, ErrorKind,
    HELLO_CHANNEL, NodeState, Observed, Timeouts, TrustExceptions, Tunnel, Upstream, declared_address,
    observe_node, run_concurrently,
};
use cachewright_model::peers::{self, Endpoint};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model, SecretSource, is_loopback, sentinels_dir};
use cachewright_plan::{ObservedNode, OnHost, UnitState};
use cachewright_render::NodeLayout;
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::{ENABLE_SSL, NAPI_IDS, REQUIREPASS};

use crate::Error;
use crate::fleet::{Fleet, KeptConnection, in_parallel, related_groups};
use crate::host::{Host, HostError, UnitLabel};
use crate::node::DeclaredNode;
use crate::node::secrets::logins_of_old_unit;
use crate::scope::{Depth, Scope};

/// The state of a server, and the connection options that worked for it.
type Reading = (NodeState, Option<ConnectOptions>);

/// The ways to connect to a node, the most likely first, or why there are none.
type Ways = Result<Vec<ConnectOptions>, cachewright_live::Error>;

/// An address, as the server with this index in `Fleet::observed` reports it.
type Mention = (usize, peers::Address);

/// A unit that an earlier version of the spec has installed.
#[derive(Clone)]
pub(super) struct Leftover {
    host: Arc<dyn Host>,
    address: String,
    unit: String,
    text: String,
    group: String,
    node: String,
    ports: Vec<u16>,
    /// The logins of its admins. The spec may have other passwords by now.
    logins: Vec<Credentials>,
}

impl Leftover {
    /// Whether a node of the spec takes its place, as after its deployment was renamed.
    fn has_port_of(&self, model: &Model, node: &AnyNode<'_>) -> bool {
        model.host(node.host()).address.value == self.address
            && node.ports().iter().any(|port| self.ports.contains(port))
    }

    /// Whether a node takes over from this unit: it is a server of the same group, or has the unit's port.
    fn is_replaced_by(&self, model: &Model, node: &AnyNode<'_>) -> bool {
        let is_server_of_group = node.group_dir() == self.group && node.deployment.is_server();
        is_server_of_group || self.has_port_of(model, node)
    }
}

/// What is needed to query a server from any thread.
#[derive(Clone, Copy)]
struct Probe<'a> {
    model: &'a Model,
    timeouts: Timeouts,
    /// Whether the server is known not to be a memcached with `-N` (`--napi-ids`). Old versions with that option
    /// crash on `stats settings`, so they are only asked for their settings if this is set.
    without_napi_ids: bool,
    /// A certificate that the server is known to have, and that the run is going to replace.
    outdated_certificate: Option<&'a Certificate>,
}

impl Probe<'_> {
    /// Reads a server with the first of `ways` that works. `node` only says what kind of server it is. `host`
    /// provides the ssh tunnel.
    fn read(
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
        let error = first_error.unwrap_or(cachewright_live::Error::NoAuth);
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
            return is_private || options.tunnel.is_some() || !wants_tls;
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
        let read =
            async |()| observe_node(self.model, node, options, self.timeouts, self.without_napi_ids).await;
        // A single job, only to run the async code from this thread.
        run_concurrently([()].into_iter(), 1, read).pop().unwrap_or(Err(cachewright_live::Error::Timeout))
    }

    /// Reads only the state of a server, and keeps its settings, its users and what its host has reported. `None` unless it
    /// is the same process with the same role.
    fn refresh_state(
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

        // The stamp covers `napi-ids`, so a server with a current stamp only has that option if the spec does.
        let without_napi_ids =
            self.without_napi_ids || (runs_as_declared && node.node.node.overrides.get(NAPI_IDS).is_none());
        let outdated_certificate = node.certificates.outdated();
        let probe = Probe { without_napi_ids, outdated_certificate, ..self };
        let reading = probe.read(&node.node, &ways, tunnel_host)?;
        // Read again with the settings if that turns out to be safe: unread settings would hide the risks of a restart.
        if !without_napi_ids && lacks_napi_ids(node, &reading.0) {
            return Probe { without_napi_ids: true, ..probe }.read(&node.node, &ways, tunnel_host);
        }
        Ok(reading)
    }

    /// Reads a declared node in full: its server, and its host if we have access to that. `is_direct` is whether `--via`
    /// gives its address.
    fn read_declared(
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
                None if Endpoint::from_node(self.model, &node.node).accepts_on_loopback("127.0.0.1") => {
                    host.unit_on_loopback(node.node.first_port())?
                }
                None => None,
            };
            on_host.stopped_rival = host.stopped_unit_on_port(node.node.first_port())?;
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

/// Whether the node is a memcached whose command line is known to have no `-N` (`--napi-ids`).
fn lacks_napi_ids(node: &DeclaredNode<'_>, state: &NodeState) -> bool {
    let NodeState::Memcached(state) = state else { return false };
    let command_line = state.observed.process_id.and_then(|pid| node.read(&format!("/proc/{pid}/cmdline")));
    let Some(command_line) = command_line else { return false };
    let words = String::from_utf8_lossy(&command_line);
    // Short options can be joined, and long ones abbreviated.
    let may_have_option = words.split('\0').any(|word| match word.strip_prefix("--") {
        Some(long) => long.starts_with('n'),
        None => word.starts_with('-') && word.contains('N'),
    });
    // In a container, the server has another process ID than on its host, so this may be some other process.
    words.contains(Engine::Memcached.name()) && !may_have_option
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
fn is_monitored(options: &ConnectOptions, timeouts: Timeouts) -> bool {
    let reply = with_connection(&mut None, options, timeouts, |client| {
        client.command(&["PUBSUB", "NUMSUB", HELLO_CHANNEL])
    });
    matches!(reply, Some(Value::Array(fields)) if matches!(fields[..], [_, Value::Int(1..)]))
}

impl<'a> Fleet<'a> {
    fn probe(&self) -> Probe<'a> {
        // A closed port is a normal state here, and `Run` observes again anyway.
        let timeouts = Timeouts { retries: 0, ..self.access.timeouts };
        Probe {
            model: self.model,
            timeouts,
            without_napi_ids: self.access.without_napi_ids,
            outdated_certificate: None,
        }
    }

    /// Makes the next observation inspect these nodes' hosts again.
    pub(super) fn forget_inspections(&mut self, is_outdated: impl Fn(&ObservedNode<'_>) -> bool) {
        self.observed
            .iter_mut()
            .filter(|server| is_outdated(server))
            .for_each(|server| server.on_host = None);
    }

    /// Reads all servers and hosts again. Returns whether that was possible.
    pub(super) fn refresh(&mut self) -> bool {
        self.forget_inspections(|_| true);
        self.observe(&Scope::Everything).is_ok()
    }

    /// The `INFO` of a server, which is not recorded. `None` if it does not answer.
    pub(super) fn info(&mut self, group: &str, name: &str) -> Option<Observed> {
        let key = (group.to_owned(), name.to_owned());
        let options = self.connections.get(&key)?;
        let mut kept = self.kept.remove(&key);
        let info = with_connection(&mut kept, options, self.probe().timeouts, RedisClient::info);
        self.kept.extend(kept.map(|kept| (key, kept)));
        info
    }

    /// Reads the servers in `scope`, and rebuilds [`Fleet::groups`] from all observations. Servers outside the scope
    /// keep their last observation. Undeclared servers are only looked for in groups that are read as a whole.
    pub(super) fn observe(&mut self, scope: &Scope) -> Result<(), Error> {
        let start = SystemTime::now();
        let related = match scope {
            Scope::Group { group, .. } => related_groups(self.model, group),
            Scope::Everything | Scope::Members { .. } => Vec::new(),
        };
        // Whether all members of a group are read.
        let is_due = |group: &String| *scope == Scope::Everything || related.contains(group);
        match scope {
            Scope::Everything => self.observe_declared(&|_, _| true, Depth::Full)?,
            Scope::Group { depth, .. } => self.observe_declared(&|group, _| is_due(group), *depth)?,
            Scope::Members { group, names, depth } => {
                self.observe_declared(
                    &|other_group, name| other_group == group && names.contains(name),
                    *depth,
                )?;
            }
        }
        // Forget the undeclared servers of these groups, and find them again from what was just read.
        if !matches!(scope, Scope::Members { .. }) {
            for server in
                self.observed.extract_if(.., |server| server.node.is_none() && is_due(&server.group))
            {
                self.connections.remove(&(server.group, server.name));
            }
            self.leftovers.retain(|(group, _), _| !is_due(group));
            self.observe_undeclared(&is_due)?;
        }

        // Declared nodes come first, in the order of the spec.
        self.observed.sort_by_cached_key(|server| {
            let position = self
                .nodes
                .iter()
                .position(|node| node.node.group_dir() == server.group && node.node.id().0 == server.name);
            (position.unwrap_or(usize::MAX), server.name.clone())
        });
        self.groups = cachewright_plan::groups(self.model, &self.observed);
        let observed = self.groups.iter().map(|group| group.name.clone()).filter(is_due);
        self.observed_at.extend(observed.map(|group| (group, start)));
        // Remember the sizes, to show progress while a server does not answer.
        for group in &self.groups {
            let sized = group.running().filter(|member| member.data.dataset_size > 0);
            self.data_sizes.extend(
                sized.map(|member| ((group.name.clone(), member.name.clone()), member.data.dataset_size)),
            );
        }
        Ok(())
    }

    /// Reads the declared nodes for which `is_due(group, name)` holds.
    fn observe_declared(
        &mut self,
        is_due: &dyn Fn(&String, &String) -> bool,
        depth: Depth,
    ) -> Result<(), Error> {
        let probe = self.probe();
        let model = self.model;
        let overrides = &self.access.address_overrides;

        // Move the previous observation and the connection of each node into its job, for use on another thread.
        let mut due = Vec::new();
        let mut jobs = Vec::new();
        for (node, ways) in self.nodes.iter().zip(&self.logins) {
            let key = (node.node.group_dir(), node.node.id().0.clone());
            if !is_due(&key.0, &key.1) {
                continue;
            }
            let index = self
                .observed
                .iter()
                .position(|server| server.node.is_some_and(|other| std::ptr::eq(other.node, node.node.node)));
            let previous = index.map(|index| self.observed.remove(index));
            jobs.push((node, ways, previous, self.connections.remove(&key), self.kept.remove(&key)));
            due.push((node, key));
        }

        let results =
            in_parallel(jobs, self.access.concurrency, |(node, ways, previous, options, mut kept)| {
                // The quick read needs the previous inspection of the host, which a step may have discarded.
                if depth == Depth::State
                    && let Some(previous) = &previous
                    && let Some(options) = options
                    && previous.on_host.is_some() == node.host.is_some()
                    && let Some(state) = probe.refresh_state(previous, &options, &mut kept)
                {
                    return (Ok(((state, Some(options)), previous.on_host.clone())), kept);
                }
                let is_direct = overrides.contains_key(&declared_address(model, &node.node).to_string());
                (probe.read_declared(node, ways, is_direct, previous.as_ref()), kept)
            });

        for ((node, key), (result, kept)) in due.into_iter().zip(results) {
            self.kept.extend(kept.map(|kept| (key.clone(), kept)));
            let ((state, options), on_host) = result.map_err(|error| self.host_error(node, &error))?;
            let mut server =
                match compare_alone(model, &node.node, &state, &node.drift_context(on_host.as_ref())) {
                    Ok(changes) => ObservedNode::new(model, node.node, state, changes),
                    Err(error) => ObservedNode::new(model, node.node, NodeState::Unknown(error), Vec::new()),
                };
            server.accepts_requirepass = accepts_requirepass(&server.state, node);
            server.is_verified = node.is_verified.load(Ordering::Relaxed);
            // The spec has no replication here, but the server is still a replica. Sentinels from an earlier spec may
            // still monitor it.
            if node.node.deployment.is_standalone()
                && server.upstream().is_some()
                && let Some(options) = &options
            {
                server.has_former_sentinels = is_monitored(options, probe.timeouts);
            }
            node.leave_refused_to_restart(&mut server.changes);
            server.obstacles.clone_from(&node.obstacles);
            server.certificate_fault.clone_from(&node.certificates.fault);
            let resolved = self.addresses.get(&server.host);
            server.endpoint.addresses.extend(resolved.into_iter().flatten().cloned());
            self.connections.extend(options.map(|options| (key, options)));
            self.observed.push(ObservedNode {
                is_selected: node.is_selected,
                is_absent: node.is_absent,
                on_host,
                ..server
            });
        }
        Ok(())
    }

    /// Reads the servers that have a unit of this spec, and those that the user has confirmed. Any other server that
    /// ours report gets no connection, and neither does its host.
    fn observe_undeclared(&mut self, is_due: &dyn Fn(&String) -> bool) -> Result<(), Error> {
        // Collect the addresses that our servers report. `members` (cluster nodes and primaries) always matter to the
        // plan. `listed` (replicas and sentinels) only matter if they run one of our units. Both map the group and
        // the address as seen from this machine to a `Mention`.
        let mut members = BTreeMap::new();
        let mut listed = BTreeMap::new();
        for (index, server) in self.observed.iter().enumerate().filter(|(_, server)| is_due(&server.group)) {
            let peers = server
                .cluster_nodes()
                .into_iter()
                .flat_map(ClusterNodes::all)
                .filter(|node| !node.host.is_empty())
                .map(ClusterNode::address);
            let in_cluster = server.server().is_some_and(|state| state.observed.cluster.is_some());
            let is_replicated = server.node.is_some_and(|node| !node.deployment.is_standalone());
            let upstream = if is_replicated && !in_cluster { server.upstream() } else { None };
            // The loopback address of a server is on its host, not on ours.
            let entry = |address: peers::Address| {
                ((server.group.clone(), server.endpoint.seen_from_outside(address.clone())), (index, address))
            };
            members.extend(peers.chain(upstream).map(entry));
            listed.extend(server.listed_addresses().into_iter().map(entry));
        }

        // Open the trusted hosts among them. A host that has left the spec may still run our units.
        for ((_, address), mention) in members.iter().chain(&listed) {
            let host = &address.host;
            if !self.trusted.contains(host, address.port) {
                continue;
            }
            let is_open = self.hosts.contains_key(host)
                || self.addresses.values().any(|addresses| addresses.contains(host));
            if is_open || self.mentioned(mention, address).next().is_some() {
                continue;
            }
            if let Some(connect) = self.connector {
                let may_prompt = false;
                self.hosts.insert(
                    host.clone(),
                    connect(host, host, may_prompt, &self.known_secrets).ok().map(Arc::from),
                );
            }
        }

        // Read the leftovers on all open hosts.
        self.find_leftovers()?;
        for leftover in self.old_units.values().flatten().cloned().collect::<Vec<_>>() {
            let address = leftover.address.clone();
            self.observe_leftover(leftover, is_due).map_err(|error| Error::unreachable(&address, &error))?;
        }

        // Add the reported members that are neither declared nor leftovers.
        for ((group, address), mention) in members {
            if self.mentioned(&mention, &address).any(|server| server.group == group) {
                continue;
            }
            let reporter = &self.observed[mention.0].endpoint;
            let was_removed = self.former_leftovers.values().any(|former| former.is_at(reporter, &address));
            let peers::Address { host, port } = address;
            let server =
                ObservedNode::undeclared(self.model, group, format!("{host}:{port}"), &host, vec![port]);
            if was_removed {
                // The others may not have noticed yet that it has stopped. They must still forget it.
                self.observed.push(server);
            } else if self.trusted.contains(&host, port) || self.pod_tunnel(&server).is_some() {
                self.observe_trusted(server).map_err(|error| Error::unreachable(&host, &error))?;
            }
        }
        Ok(())
    }

    /// The way to a server outside the spec, if it is a pod that has the labels of its deployment, as in a removed shard.
    /// Kubernetes vouches for it: whoever can create such a pod can also read the Secret.
    fn pod_tunnel(&self, server: &ObservedNode<'_>) -> Option<Tunnel> {
        let peer = self.nodes.iter().find(|node| node.node.group_dir() == server.group)?;
        let kubectl = self.access.kubectl_for(&peer.node)?;
        let pod = kubectl.pods().iter().find(|pod| {
            let has_name = server.host.split('.').next() == Some(&pod.name);
            pod.group == server.group && (has_name || pod.ip.as_ref() == Some(&server.host))
        })?;
        Some(Tunnel::Pod(Arc::clone(kubectl), pod.name.clone()))
    }

    /// Reads a server outside the spec that we may log in to, and adds it to the observation.
    fn observe_trusted(&mut self, server: ObservedNode<'a>) -> Result<(), HostError> {
        let server = self.read_undeclared(server, &[])?;
        // It may be another name of a server that we have. As a member, it would be a second primary.
        if self.observed.iter().any(|known| known.group == server.group && known.is_same_process(&server)) {
            self.connections.remove(&(server.group, server.name));
        } else {
            self.observed.push(server);
        }
        Ok(())
    }

    /// The observed servers that a reported address may refer to. `outside` is that address as seen from this
    /// machine.
    fn mentioned(
        &self,
        (reporter, address): &Mention,
        outside: &peers::Address,
    ) -> impl Iterator<Item = &ObservedNode<'a>> {
        let reporter = &self.observed[*reporter].endpoint;
        self.observed.iter().filter(move |server| {
            server.endpoint.is_at(reporter, address) || server.endpoint.is_at(reporter, outside)
        })
    }

    /// The name of the member that runs in the unit which a node had before its port changed.
    pub(super) fn member_on_old_port(&self, node: &DeclaredNode<'_>) -> Option<&str> {
        let group = node.node.group_dir();
        let on_host = self.old_units.get(&self.model.host(node.node.host()).address.value)?;
        let old = on_host.iter().find(|old| old.group == group && old.node == node.node.id().0)?;
        let mut members = self.leftovers.iter();
        let ((_, name), _) =
            members.find(|(_, (host, unit))| Arc::ptr_eq(host, &old.host) && *unit == old.unit)?;
        Some(name)
    }

    /// Gives each node the logins of an old unit on its port. That unit answers there until the node has taken over.
    pub(super) fn inherit_logins(&mut self) -> Result<(), Error> {
        self.find_leftovers()?;
        for node in &mut self.nodes {
            for old in self.old_units.values().flatten().filter(|old| old.has_port_of(self.model, &node.node))
            {
                node.secrets.previous_logins.extend(old.logins.iter().cloned());
            }
        }
        Ok(())
    }

    /// Fills [`Fleet::old_units`] for the hosts that have not been searched yet.
    fn find_leftovers(&mut self) -> Result<(), Error> {
        for (address, host) in self.hosts.iter().filter_map(|(address, host)| Some((address, host.as_ref()?)))
        {
            let Entry::Vacant(entry) = self.old_units.entry(address.clone()) else { continue };
            let is_here = |node: &AnyNode<'_>| self.model.host(node.host()).address.value == *address;
            let declared: Vec<String> = AnyNode::all(self.model)
                .filter(is_here)
                .map(|node| NodeLayout::new(self.model, &node).unit)
                .collect();
            let units = host.rendered_units().map_err(|error| Error::unreachable(address, &error))?;
            let mut leftovers = Vec::new();
            for (unit, text) in units {
                let Some(UnitLabel { spec, group, node, ports }) = UnitLabel::parse(&text) else { continue };
                if spec == self.model.name && !declared.contains(&unit) {
                    leftovers.push(Leftover {
                        host: Arc::clone(host),
                        address: address.clone(),
                        unit,
                        text,
                        group,
                        node,
                        ports,
                        logins: Vec::new(),
                    });
                }
            }

            for leftover in &mut leftovers {
                let heir = self.nodes.iter().find(|node| leftover.is_replaced_by(self.model, &node.node));
                let Some(heir) = heir else { continue };
                leftover.logins = logins_of_old_unit(&**host, &leftover.unit, &leftover.text, heir)
                    .map_err(|error| Error::unreachable(address, &error))?;
                for login in &leftover.logins {
                    self.known_secrets.add(&login.password);
                }
            }
            entry.insert(leftovers);
        }
        Ok(())
    }

    /// Adds the server of an old unit to the observation, so that the plan can remove it.
    fn observe_leftover(
        &mut self,
        leftover: Leftover,
        is_due: &dyn Fn(&String) -> bool,
    ) -> Result<(), HostError> {
        let is_taken_over = AnyNode::all(self.model).any(|node| leftover.has_port_of(self.model, &node));
        let Leftover { host, address, unit, text, group, node, ports, logins } = leftover;
        let state = host.unit(&unit)?.state;
        if state != UnitState::Stopped {
            // It answers on the port of a declared node, so it has already been read as that node.
            if is_taken_over {
                return Ok(());
            }
            self.note_shared_data_dirs(&host, &unit, &text);
        }

        let is_declared_group = self.nodes.iter().any(|node| node.node.group_dir() == group);
        let is_selected = self.is_group_selected(&group);
        if !is_due(&group) || !(is_declared_group || is_selected) {
            return Ok(());
        }
        // Members need unique names, and its old one may now belong to a node at another address.
        let name = if self.observed(&group, &node).is_some() {
            format!("{address}:{}", ports.first().unwrap_or(&0))
        } else {
            node
        };
        let name = if self.observed(&group, &name).is_some() { unit.clone() } else { name };
        let is_server = !group.starts_with(&sentinels_dir("")) && !unit.starts_with(Engine::Memcached.name());
        let runs_server = is_server && state == UnitState::Active;
        let mut server = ObservedNode {
            is_selected,
            on_host: Some(OnHost { unit: state, runs_server, ..OnHost::default() }),
            ..ObservedNode::undeclared(self.model, group, name, &address, ports)
        };
        let resolved = self.addresses.get(&address).cloned().unwrap_or_else(|| host.resolve(&address));
        server.endpoint.addresses.extend(resolved);
        let key = (server.group.clone(), server.name.clone());
        self.former_leftovers.insert(key.clone(), server.endpoint.clone());
        self.leftovers.insert(key, (host, unit));
        if state == UnitState::Active {
            server = self.read_undeclared(server, &logins)?;
        }
        self.observed.push(server);
        Ok(())
    }

    /// Marks the nodes on `host` that would write the same data files as the server of an old unit that still runs.
    fn note_shared_data_dirs(&mut self, host: &Arc<dyn Host>, unit: &str, unit_text: &str) {
        for node in &self.nodes {
            let is_here = node.host.as_ref().is_some_and(|own| Arc::ptr_eq(own, host));
            if !is_here || !node.would_overwrite(unit_text) {
                continue;
            }
            let server = self.observed.iter_mut().find(|server| node.is_observed_as(server));
            if let Some(on_host) = server.and_then(|server| server.on_host.as_mut()) {
                on_host.shares_data_dir_with = Some(unit.to_owned());
            }
        }
    }

    /// Reads a server that is not in the spec. Tries the logins of its deployment's declared servers, and
    /// `own_logins`. A sentinel or memcached is not read, because only its unit matters.
    fn read_undeclared(
        &mut self,
        mut server: ObservedNode<'a>,
        own_logins: &[Credentials],
    ) -> Result<ObservedNode<'a>, HostError> {
        let peers =
            self.nodes.iter().zip(&self.logins).filter(|(node, _)| {
                node.node.group_dir() == server.group && node.node.deployment.is_server()
            });
        let Some((peer, _)) = peers.clone().find(|(_, ways)| ways.is_ok()) else { return Ok(server) };
        // The nodes differ in the logins that they try: only a new one tries its password without a user.
        let mut ways: Vec<ConnectOptions> = Vec::new();
        // Keep one way for each login, with and without TLS, and point it at this server.
        let of_peers = peers.clone().flat_map(|(_, ways)| ways.iter().flatten());
        let with_own_logins = of_peers.clone().flat_map(|way| {
            own_logins.iter().map(|login| ConnectOptions { login: Some(login.clone()), ..way.clone() })
        });
        for way in of_peers.cloned().chain(with_own_logins) {
            if !ways.iter().any(|known| known.login == way.login && known.tls.is_some() == way.tls.is_some())
            {
                let port = server.port_for(way.tls.is_some()).unwrap_or_default();
                ways.push(ConnectOptions { tunnel: self.pod_tunnel(&server), ..way.at(&server.host, port) });
            }
        }
        let host = self.hosts.get(&server.host).and_then(Option::as_deref);
        let (state, options) = self.probe().read(&peer.node, &ways, host)?;
        for (heir, _) in peers {
            // With an error, the server is unknown, and its status says so.
            let changes = compare_alone(self.model, &heir.node, &state, &heir.drift_context(None));
            server.heirs.push((heir.node, changes.unwrap_or_default()));
        }
        server.accepts_requirepass = accepts_requirepass(&state, peer);
        server.state = state;
        server.refuses_new_logins = server.config().is_some_and(|config| self.refuses_peers_of(peer, config));
        self.connections
            .extend(options.map(|options| ((server.group.clone(), server.name.clone()), options)));
        Ok(server)
    }
}

/// Whether a server has neither restarted nor changed its primary between two observations.
pub(super) fn has_same_process_and_role(before: &Observed, now: &Observed) -> bool {
    let upstream = |observed: &Observed| observed.upstream().map(Upstream::address);
    before.run_id == now.run_id && before.process_id == now.process_id && upstream(before) == upstream(now)
}

/// Whether the default user has the `requirepass` of this node among its passwords.
fn accepts_requirepass(state: &NodeState, node: &DeclaredNode<'_>) -> bool {
    let password = node.node.setting(REQUIREPASS).and_then(|setting| node.secrets.get(setting.secret()?));
    let Some(password) = password else { return false };
    let NodeState::Server(server) = state else { return false };
    server.config.users.get(DEFAULT_USER).is_some_and(|user| user.has_password(&password.0))
}
