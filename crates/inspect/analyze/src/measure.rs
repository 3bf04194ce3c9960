//! Collects the data for `analyze`: two readings of each server, and key samples in between.
//!
//! A *reading* is the state and the counters of a server at one moment; rates come from the difference of two.
//! [`measure`] has the order of the steps, and each step is a method of `Measurement`.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::thread::sleep;
use std::time::{Duration, Instant};

use cachewright_live::memcached::observe_memcached;
use cachewright_live::{
    Address, BackupStatus, ConnectOptions, ConnectionDetails, Error, FleetAccess, Instance, NodeState,
    PeerAccess, Place, Protocol, Reading, SampledKey, ServerState, Timeouts, check_container_identity,
    is_listening, read_backup_status, read_peer_access, run_concurrently, start_hot_key_tracking,
};
use cachewright_model::failover::PeerTask;
use cachewright_model::peers::{Endpoint, is_host};
use cachewright_model::{AnyNode, Keyspace, Model};
use cachewright_servers::names::{CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_PREFERRED_ENDPOINT_TYPE, PORT};

use crate::established::hands_out_loopback;
use crate::node::{AnnouncedAddress, NameCheck};
use crate::set::synced_replicas;
use crate::usage::Coverage;
use crate::{KeyCounter, MeasuredNode, sampling};

/// About a fifth of the rate of an unlimited scan over loopback.
pub const DEFAULT_KEYS_PER_SECOND: u32 = 20_000;
const TICK: Duration = Duration::from_secs(1);
/// In a longer measurement, an operator may change a setting, so the last reading gets them again.
const MAX_AGE_OF_SETTINGS: Duration = Duration::from_secs(2);

/// A server to measure.
#[derive(Clone)]
pub struct MeasureTarget<'m> {
    /// The name of its deployment.
    pub group: String,
    /// See [`MeasuredNode::is_linked`].
    pub is_linked: bool,
    pub name: String,
    /// The spec and the node in it, if there is one.
    pub spec: Option<(&'m Model, AnyNode<'m>)>,
    pub keyspaces: Vec<&'m Keyspace>,
    pub connection_details: ConnectionDetails,
    /// Where its peers reach it.
    pub endpoint: Endpoint,
    pub place: Place,
    pub connect_options: Result<ConnectOptions, Error>,
    /// See [`MeasuredNode::may_lack_sentinels`].
    pub may_lack_sentinels: bool,
    /// Its state, if the discovery has just read it. That saves asking for its settings again.
    pub recent: Option<ServerState>,
}

/// The targets for nodes of a spec. Without a spec, use [`crate::found::targets`].
pub fn endpoints<'m>(
    model: &'m Model,
    nodes: &[AnyNode<'m>],
    access: &FleetAccess<'_>,
) -> Vec<MeasureTarget<'m>> {
    let targets = nodes.iter().zip(cachewright_live::connect_options(model, nodes, access));
    targets
        .map(|(node, connect_options)| MeasureTarget::declared(model, node, access, connect_options))
        .collect()
}

/// Nodes of a spec that were read once, by another command. They have no rates and no samples.
pub(crate) fn from_states<'m>(
    model: &'m Model,
    states: &[(AnyNode<'m>, NodeState)],
    access: &FleetAccess<'_>,
) -> Vec<MeasuredNode<'m>> {
    let to_node = |(node, state): &(AnyNode<'m>, NodeState)| {
        let no_connection = Err(Error::Unsupported("it was already read".to_owned()));
        MeasureTarget::declared(model, node, access, no_connection).to_node(state.clone().into())
    };
    states.iter().map(to_node).collect()
}

#[derive(Clone, Copy)]
pub struct MeasureOptions {
    /// The time between the two readings.
    pub duration: Duration,
    pub sample_keys: bool,
    /// Whether to track hot keys on the primaries with the `HOTKEYS` command.
    pub hot_keys: bool,
    pub timeouts: Timeouts,
    pub concurrency: usize,
}

/// Measures all servers, and returns a node for each, also for those that do not answer.
///
/// Blocks for `options.duration`, and calls `on_tick` about once per second.
pub fn measure<'m>(
    endpoints: &[MeasureTarget<'m>],
    options: MeasureOptions,
    on_tick: impl Fn(),
) -> Vec<MeasuredNode<'m>> {
    let mut measurement = Measurement::start(endpoints, options);
    measurement.start_hot_key_tracking();

    let start = Instant::now();
    while let Some(remaining) = options.duration.checked_sub(start.elapsed()) {
        // If little time remains, keys are only sampled after the last reading, so that the sampling commands do not
        // distort the measured rates.
        if options.sample_keys && remaining.as_secs_f64() > sampling::MIN_INTERVAL_SECONDS {
            measurement.sample();
        }
        sleep(remaining.min(TICK));
        on_tick();
    }

    measurement.take_last_readings();
    measurement.read_hot_keys();
    measurement.read_memcached_settings();
    measurement.read_peer_access();
    measurement.read_backup_status();
    measurement.try_announced_addresses();
    if options.sample_keys {
        measurement.sample();
    }
    measurement.count_sampled_keys();
    measurement.nodes
}

/// Replaces the sampled key usage with that of all keys. Calls `on_keys` with the size of each batch.
pub fn scan_all<'m>(
    endpoints: &[MeasureTarget<'m>],
    nodes: &mut [MeasuredNode<'m>],
    keys_per_second: Option<NonZeroU32>,
    options: MeasureOptions,
    on_keys: impl Fn(usize),
) {
    let selected: Vec<usize> =
        (0..nodes.len()).filter(|index| sampling::represents_its_keys(&nodes[*index], nodes)).collect();
    let replicas = synced_replicas(nodes);
    let results = run_concurrently(selected.iter(), options.concurrency, async |&index| {
        let node = &nodes[index];
        let databases: Vec<u32> = node.databases().iter().map(|database| database.number).collect();
        let scan = async |server: &ConnectOptions, state: &ServerState| {
            let mut counter = KeyCounter::new(&node.keyspaces);
            let count = |database, keys: &[SampledKey]| {
                for key in keys {
                    counter.add(database, key);
                }
                on_keys(keys.len());
            };
            cachewright_live::scan_all(server, state, &databases, keys_per_second, options.timeouts, count)
                .await?;
            Ok(counter.finish(node, Coverage::AllDatabases))
        };
        read_keys(endpoints, nodes, index, replicas[index], scan).await
    });
    for (index, result) in selected.into_iter().zip(results) {
        let node = &mut nodes[index];
        node.has_failed_scan = result.is_err();
        match result {
            Ok(usage) => node.key_usage = Some(usage),
            Err(error) => {
                node.key_usage = None;
                node.samples = Err(error);
            }
        }
    }
}

/// Reads the keys of `nodes[index]`. It tries the node with the index `replica` first, to take load off the primary.
async fn read_keys<T>(
    endpoints: &[MeasureTarget<'_>],
    nodes: &[MeasuredNode<'_>],
    index: usize,
    replica: Option<usize>,
    read: impl AsyncFn(&ConnectOptions, &ServerState) -> Result<T, Error>,
) -> Result<T, Error> {
    let read_from = async |index: usize| {
        read(&endpoints[index].connect_options.clone()?, nodes[index].server().ok_or(Error::Timeout)?).await
    };
    if let Some(replica) = replica
        && let Ok(result) = read_from(replica).await
    {
        return Ok(result);
    }
    read_from(index).await
}

/// The addresses that the nodes of its cluster give to clients for `node` (`clusterNodePreferredEndpoint`).
fn announced_addresses(node: &MeasuredNode<'_>, all: &[MeasuredNode<'_>]) -> Vec<Address> {
    let Some(myself) = node.own_cluster_line() else {
        return addresses_from_sentinels(node, all);
    };
    let mut addresses = Vec::new();
    for asked in all.iter().filter(|other| other.group_name == node.group_name) {
        let Some(view) = asked.cluster_view() else { continue };
        let Some(line) = view.all().iter().find(|line| line.id == myself.id) else { continue };
        let host = match asked.config().and_then(|config| config.enum_value(CLUSTER_PREFERRED_ENDPOINT_TYPE))
        {
            Some("hostname") => {
                node.config().and_then(|config| config.text(CLUSTER_ANNOUNCE_HOSTNAME)).map(str::to_owned)
            }
            // Clients then keep the host that they have asked.
            Some("unknown-endpoint") => Some(asked.connection.address.host.clone()),
            _ => Some(line.host.clone()),
        };
        let Some(host) = host else { continue };
        if !is_host(&host) || line.port == 0 {
            continue;
        }
        let address = Address { protocol: Protocol::Redis, host, port: line.port };
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    addresses
}

/// The addresses at which sentinels reach a server. They give these to clients, now or after a failover.
fn addresses_from_sentinels(server: &MeasuredNode<'_>, all: &[MeasuredNode<'_>]) -> Vec<Address> {
    let Some(run_id) = server.observed().and_then(|observed| observed.run_id.as_ref()) else {
        return Vec::new();
    };
    // `stale-address` reports a loopback address, and trying that here would show nothing.
    let views =
        all.iter().flat_map(MeasuredNode::monitors).filter(|(_, monitored)| !hands_out_loopback(monitored));
    let instances = views.flat_map(|(_, monitored)| monitored.replicas().chain([&monitored.primary]));
    let of_server =
        instances.filter(|instance| instance.is_reachable() && instance.run_id.as_ref() == Some(run_id));
    let addresses: BTreeSet<_> =
        of_server.map(Instance::address).filter(|address| is_host(&address.host)).collect();
    addresses.into_iter().map(Address::from).collect()
}

/// Verifies the certificate of `node` as a client does that is sent to `address`.
fn check_name(endpoint: &MeasureTarget<'_>, node: &MeasuredNode<'_>, address: &Address) -> NameCheck {
    let (Ok(ConnectOptions { tls: Some(tls), .. }), Some(certificate)) =
        (&endpoint.connect_options, node.last_reading.state.certificate())
    else {
        return NameCheck::Passes;
    };
    // With `tls.server-name`, the spec tells clients to verify that name instead.
    let has_declared_name = node
        .spec_node
        .and_then(|declared| declared.tls())
        .is_some_and(|table| table.value.server_name.is_some());
    // During a move to TLS, clients may still be sent to the plain port.
    let is_plain = node.config().and_then(|config| config.number_as(PORT)) == Some(address.port);
    if !tls.verifies_names() || has_declared_name || is_plain || certificate.has_name(&address.host) {
        NameCheck::Passes
    } else if tls.has_fixed_name() {
        NameCheck::NeedsFixedName
    } else {
        NameCheck::Fails
    }
}

fn reading_or_unknown(reading: Result<Reading, Error>) -> Reading {
    reading.unwrap_or_else(|error| NodeState::Unknown(error).into())
}

/// A measurement in progress. `endpoints`, `nodes` and `failed_at` have the same indexes.
struct Measurement<'r, 'm> {
    endpoints: &'r [MeasureTarget<'m>],
    options: MeasureOptions,
    nodes: Vec<MeasuredNode<'m>>,
    /// For each node, when a repeated sample last failed.
    failed_at: Vec<Option<Instant>>,
}

impl<'m> MeasureTarget<'m> {
    fn declared(
        model: &'m Model,
        node: &AnyNode<'m>,
        access: &FleetAccess<'_>,
        connect_options: Result<ConnectOptions, Error>,
    ) -> Self {
        let deployment = node.deployment;
        let keyspaces =
            if deployment.is_server() { model.keyspaces_in(&deployment.name).collect() } else { Vec::new() };
        MeasureTarget {
            group: node.group_dir(),
            is_linked: deployment.is_sentinel() || !deployment.is_standalone(),
            name: node.id().to_string(),
            spec: Some((model, *node)),
            keyspaces,
            connection_details: ConnectionDetails::new(model, node, access),
            endpoint: Endpoint::from_node(model.host(node.host()), node),
            place: Place::new(model, node, access),
            connect_options,
            may_lack_sentinels: false,
            recent: None,
        }
    }

    /// The node before anything but its first reading is known.
    fn to_node(&self, first_reading: Reading) -> MeasuredNode<'m> {
        MeasuredNode {
            group_name: self.group.clone(),
            name: self.name.clone(),
            spec_node: self.spec.map(|(_, node)| node),
            connection: self.connection_details.clone(),
            is_linked: self.is_linked,
            endpoint: self.endpoint.clone(),
            place: self.place.clone(),
            last_reading: first_reading.clone(),
            first_reading,
            now: time::OffsetDateTime::now_utc(),
            samples: Ok(Vec::new()),
            keyspaces: self.keyspaces.clone(),
            key_usage: None,
            has_failed_scan: false,
            may_lack_sentinels: self.may_lack_sentinels,
            peer_access: PeerAccess::default(),
            backup_status: BackupStatus::default(),
            announced_addresses: Vec::new(),
            hot_keys: Ok(Vec::new()),
        }
    }
}

impl<'r, 'm> Measurement<'r, 'm> {
    /// Takes the first reading of every server.
    fn start(endpoints: &'r [MeasureTarget<'m>], options: MeasureOptions) -> Self {
        let timeouts = options.timeouts;
        let readings = run_concurrently(endpoints.iter(), options.concurrency, async |endpoint| {
            let server = endpoint.connect_options.clone()?;
            let reading = cachewright_live::read(&server, endpoint.recent.as_ref(), timeouts).await?;
            if let Some((model, node)) = &endpoint.spec {
                check_container_identity(model, node, &reading.state)?;
            }
            Ok(reading)
        });
        let nodes = endpoints
            .iter()
            .zip(readings)
            .map(|(endpoint, reading)| endpoint.to_node(reading_or_unknown(reading)))
            .collect();
        Measurement { endpoints, options, nodes, failed_at: vec![None; endpoints.len()] }
    }

    /// Queries the nodes that pass `filter` concurrently. Returns each one's index and result.
    fn query<T>(
        &self,
        filter: impl Fn(&MeasuredNode<'m>) -> bool,
        request: impl AsyncFn(&ConnectOptions, &MeasuredNode<'m>) -> Result<T, Error>,
    ) -> Vec<(usize, Result<T, Error>)> {
        let selected: Vec<usize> =
            (0..self.nodes.len()).filter(|index| filter(&self.nodes[*index])).collect();
        let replies = run_concurrently(selected.iter(), self.options.concurrency, async move |index| {
            request(&self.endpoints[*index].connect_options.clone()?, &self.nodes[*index]).await
        });
        selected.into_iter().zip(replies).collect()
    }

    /// Reads the nodes again that answered the first time.
    fn take_last_readings(&mut self) {
        let MeasureOptions { duration, timeouts, .. } = self.options;
        let readings = self.query(
            |node| node.error().is_none(),
            async |server, node| {
                let recent = if duration <= MAX_AGE_OF_SETTINGS { node.server() } else { None };
                cachewright_live::read(server, recent, timeouts).await
            },
        );
        for (index, reading) in readings {
            self.nodes[index].last_reading = reading_or_unknown(reading);
        }
    }

    fn tracks_hot_keys(&self, node: &MeasuredNode<'_>) -> bool {
        self.options.hot_keys && node.is_primary() && node.hot_keys.is_ok()
    }

    fn start_hot_key_tracking(&mut self) {
        let MeasureOptions { duration, timeouts, .. } = self.options;
        let results = self.query(
            |node| self.tracks_hot_keys(node),
            async |server, _| start_hot_key_tracking(server, duration, timeouts).await,
        );
        for (index, started) in results {
            self.nodes[index].hot_keys = started.map(|()| Vec::new());
        }
    }

    fn read_hot_keys(&mut self) {
        let timeouts = self.options.timeouts;
        let results = self.query(
            |node| self.tracks_hot_keys(node),
            async |server, _| cachewright_live::hot_keys(server, timeouts).await,
        );
        for (index, hot_keys) in results {
            self.nodes[index].hot_keys = hot_keys;
        }
    }

    /// Sets the `key_usage` of each node that has a sample.
    fn count_sampled_keys(&mut self) {
        for node in &mut self.nodes {
            if node.samples.as_ref().is_ok_and(|samples| !samples.is_empty()) {
                let mut counter = KeyCounter::new(&node.keyspaces);
                for key in node.sampled_keys() {
                    counter.add(0, key);
                }
                node.key_usage = Some(counter.finish(node, Coverage::SampleOfDb0));
            }
        }
    }

    /// Adds the settings to the last reading of each memcached, which only has counters.
    fn read_memcached_settings(&mut self) {
        let timeouts = self.options.timeouts;
        let states = self
            .query(MeasuredNode::is_memcached, async |server, _| observe_memcached(server, timeouts).await);
        for (index, state) in states {
            if let (NodeState::Memcached(reading), Ok(state)) =
                (&mut self.nodes[index].last_reading.state, state)
            {
                reading.config = state.config;
            }
        }
    }

    /// Sets the `peer_access` of each server that has replicas, a primary or sentinels.
    fn read_peer_access(&mut self) {
        let tasks = [PeerTask::Replicate, PeerTask::Monitor, PeerTask::Reconfigure];
        let commands: BTreeSet<&str> =
            tasks.into_iter().flat_map(PeerTask::commands).map(|command| command.name).collect();
        let commands = Vec::from_iter(commands);
        let timeouts = self.options.timeouts;
        let has_peers =
            |node: &MeasuredNode<'_>| node.is_linked && node.server().is_some() && !node.is_managed();
        let replies = self.query(has_peers, async |server, node| {
            read_peer_access(server, node.server().ok_or(Error::Timeout)?, &commands, timeouts).await
        });
        for (index, access) in replies {
            if let Ok(access) = access {
                self.nodes[index].peer_access = access;
            }
        }
    }

    fn read_backup_status(&mut self) {
        let timeouts = self.options.timeouts;
        let has_keys =
            |node: &MeasuredNode<'_>| node.server().is_some_and(|server| server.observed.has_keys());
        let replies = self.query(has_keys, async |server, node| {
            read_backup_status(server, node.server().ok_or(Error::Timeout)?, timeouts).await
        });
        for (index, status) in replies {
            if let Ok(status) = status {
                self.nodes[index].backup_status = status;
            }
        }
    }

    /// Connects to the addresses that a cluster gives to clients. The nodes themselves only test their bus
    /// addresses, so a cluster can look healthy while clients cannot reach it.
    fn try_announced_addresses(&mut self) {
        let mut tried = Vec::new();
        for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| !node.is_managed()) {
            tried.extend(announced_addresses(node, &self.nodes).into_iter().map(|address| (index, address)));
        }
        let endpoints = self.endpoints;
        let nodes = &self.nodes;
        let timeouts = self.options.timeouts;
        let results = run_concurrently(tried.iter(), self.options.concurrency, async |(index, address)| {
            let is_tunneled =
                endpoints[*index].connect_options.as_ref().is_ok_and(|options| options.tunnel.is_some());
            if is_tunneled || !nodes[*index].is_reached_directly() {
                return Ok(None);
            }
            // An address at which we have already measured a node needs no new connection, but must be this node's.
            Ok(Some(match nodes.iter().position(|node| node.connection.address == *address) {
                Some(owner) => owner == *index,
                None => is_listening(address, timeouts).await,
            }))
        });
        for ((index, address), result) in tried.into_iter().zip(results) {
            let node = &mut self.nodes[index];
            let name_check = check_name(&endpoints[index], node, &address);
            let leads_here = result.unwrap_or(Some(false));
            node.announced_addresses.push(AnnouncedAddress { address, leads_here, name_check });
        }
        // A proxy passes TLS through, so its clients verify the certificates of the servers.
        for (endpoint, node) in endpoints.iter().zip(&mut self.nodes) {
            let proxy =
                endpoint.spec.and_then(|(model, declared)| model.verified_proxy_address(declared.deployment));
            if let Some(address) = proxy.map(Address::from) {
                let name_check = check_name(endpoint, node, &address);
                node.announced_addresses.push(AnnouncedAddress { address, leads_here: None, name_check });
            }
        }
    }

    /// Takes the samples that are due. A repeated sample that fails only leaves a gap.
    fn sample(&mut self) {
        let nodes = &self.nodes;
        let interval = Duration::from_secs_f64(sampling::MIN_INTERVAL_SECONDS);
        let is_due = |index: &usize| {
            sampling::is_due(&nodes[*index], nodes)
                && self.failed_at[*index].is_none_or(|time| time.elapsed() >= interval)
        };
        let due: Vec<usize> = (0..nodes.len()).filter(is_due).collect();
        let replicas = synced_replicas(nodes);
        let taken = run_concurrently(due.iter(), self.options.concurrency, async |&index| {
            let previous = nodes[index].samples.iter().flatten().last();
            let sample = async |server: &ConnectOptions, state: &ServerState| {
                cachewright_live::sample(server, state, previous, self.options.timeouts).await
            };
            let replica = if sampling::needs_ages(&nodes[index]) { None } else { replicas[index] };
            read_keys(self.endpoints, nodes, index, replica, sample).await
        });
        for (index, sample) in due.into_iter().zip(taken) {
            match (&mut self.nodes[index].samples, sample) {
                (Ok(samples), Ok(sample)) => samples.push(sample),
                (Ok(samples), Err(_)) if !samples.is_empty() => self.failed_at[index] = Some(Instant::now()),
                // There is no sample yet, so the result replaces the list, even if it is an error.
                (samples, sample) => *samples = sample.map(|sample| vec![sample]),
            }
        }
    }
}
