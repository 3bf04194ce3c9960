//! Finds a whole set from the address of one of its nodes. `analyze`, `drift`, `graph` and `import` all use it.
//!
//! `probe` asks one server, `peers` lists what it reports, and `sets` groups the result. A reported address proves
//! nothing (see `trust`), so only the servers that the user has named get a password.
//!
//! A *named* server is one that the user gave with `--url`. A *peer* is a server or sentinel whose address another one
//! reports: its primary, a replica, a node of its cluster, or whatever a sentinel monitors.

mod peers;
mod probe;
mod sets;

use std::net::{IpAddr, ToSocketAddrs};

use cachewright_model::NodeKind;
use cachewright_model::peers::{Endpoint, same_host};
use cachewright_servers::names::{REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT};

pub use self::peers::running_endpoint;
use self::peers::{ReportedPeer, reported_peers};
pub use self::probe::missing_commands;
pub(super) use self::probe::observe_sentinel_without_spec;
use self::probe::{detect_and_observe, listen_for_sentinels};
pub use self::sets::FoundSet;
use super::{
    Address, AddressOrigin, ConnectOptions, ConnectionDetails, Error, LoginSource, NodeState, Observed,
    PasswordSource, Protocol, Timeouts, run_concurrently,
};

/// Enough for the largest supported cluster, which has a thousand nodes.
const MAX_SERVERS: usize = 1024;

#[derive(Debug, Clone, Copy)]
pub struct DiscoverOptions {
    pub peers: PeerSearch,
    pub timeouts: Timeouts,
    /// How many servers are queried at a time.
    pub concurrency: usize,
}

/// What to do about the peers that a server reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerSearch {
    Ignore,
    /// Put them into [`Discovery::skipped_peers`].
    List,
    /// Read them too, without a login.
    Follow,
}

/// A server to read.
#[derive(Debug, Clone)]
pub struct Seed {
    pub options: ConnectOptions,
    pub details: ConnectionDetails,
}

#[derive(Debug, Default)]
pub struct Discovery {
    /// Each server once, including those that could not be read. The servers that the user has named come first.
    pub servers: Vec<FoundServer>,
    /// The peers that a server has reported, but that were not contacted.
    pub skipped_peers: Vec<Address>,
    /// Whether sentinels may be missing: a server without known sentinels refused the commands that would show them.
    pub may_lack_sentinels: bool,
}

#[derive(Debug)]
pub struct FoundServer {
    pub options: ConnectOptions,
    pub details: ConnectionDetails,
    pub state: NodeState,
    /// Where its peers reach it. If the server could not be read, `kind` is the kind that its peers report.
    pub endpoint: Endpoint,
    /// The addresses that are known to lead to it.
    addresses: Vec<Address>,
}

/// Reads the named servers, and looks for their peers. Blocks for up to a few seconds while sentinels announce themselves.
pub fn discover(named: &[Seed], options: DiscoverOptions) -> Discovery {
    let mut search = Search { found: Discovery::default(), options, visited: 0 };
    search.read(named.iter().map(|seed| (seed.clone(), NodeKind::Server)).collect());
    if options.peers != PeerSearch::Ignore {
        search.follow_reports();
        search.find_sentinels();
    }
    search.found
}

/// A breadth-first search. The servers in `found` from index `visited` on are its queue.
struct Search {
    found: Discovery,
    options: DiscoverOptions,
    /// How many servers have had their reports followed.
    visited: usize,
}

impl Search {
    /// Reads these servers concurrently, and adds them to the result. Each comes with the kind that it is reported to have.
    fn read(&mut self, seeds: Vec<(Seed, NodeKind)>) {
        let options = self.options;
        let results =
            run_concurrently(seeds.iter(), options.concurrency, async |(seed, _)| seed.read(options).await);
        for ((seed, kind), result) in seeds.into_iter().zip(results) {
            let server = match result {
                Ok(SeedState::AsGiven(state)) => FoundServer::new(seed, kind, state),
                Ok(SeedState::WithoutLogin(state)) => FoundServer::new(seed.without_login(), kind, state),
                Err(error) => FoundServer::new(seed, kind, NodeState::Unknown(error)),
            };
            match self.found.servers.iter_mut().find(|known| known.is_same_as(&server)) {
                Some(known) => known.add_address(server.options.address),
                None => self.found.servers.push(server),
            }
        }
    }

    /// Reads the peers of all servers so far at once, then theirs, and so on.
    fn follow_reports(&mut self) {
        while self.visited < self.found.servers.len() {
            let reporters = self.visited..self.found.servers.len();
            self.visited = reporters.end;
            let peers = reporters.flat_map(|index| {
                reported_peers(&self.found.servers[index]).into_iter().map(move |peer| (index, peer))
            });
            self.add_peers(peers.collect());
        }
    }

    /// Reads the peers that are not known yet, or lists them as skipped. Each peer comes with the index of the server that reports it.
    fn add_peers(&mut self, peers: Vec<(usize, ReportedPeer)>) {
        let mut new: Vec<(Seed, NodeKind)> = Vec::new();
        for (reporter, peer) in peers {
            let mut pending =
                new.iter().map(|(seed, _)| &seed.options.address).chain(&self.found.skipped_peers);
            if self.found.position(&peer).is_some() || pending.any(|address| *address == peer.address) {
                continue;
            }
            if self.options.peers == PeerSearch::Follow && self.found.servers.len() + new.len() < MAX_SERVERS
            {
                new.push((self.found.servers[reporter].seed_for(&peer.address), peer.kind));
            } else {
                self.found.skipped_peers.push(peer.address);
            }
        }
        if !new.is_empty() {
            self.read(new);
        }
    }

    /// Finds sentinels by listening for their hello messages on the servers.
    ///
    /// A server does not list its sentinels, and a sentinel may not know all the others. Listening takes seconds, and all
    /// servers of a set get the same messages, so one of each set is enough.
    fn find_sentinels(&mut self) {
        let mut is_refused = false;
        for set in self.found.sets() {
            for index in self.found.servers_to_listen_on(&set) {
                let server = &self.found.servers[index];
                let known_sentinels = self.found.sentinels_of(index);
                let Some(addresses) = listen_for_sentinels(server, known_sentinels, self.options.timeouts)
                else {
                    is_refused |= known_sentinels == 0;
                    continue;
                };
                self.add_peers(addresses.into_iter().map(|at| (index, ReportedPeer::sentinel(at))).collect());
                self.follow_reports();
            }
        }
        self.found.may_lack_sentinels = is_refused;
    }
}

impl Discovery {
    /// The index of the server that a report is about: found by its address, or else by its ID.
    fn position(&self, peer: &ReportedPeer) -> Option<usize> {
        if let Some(index) = self.servers.iter().position(|server| server.is_at(&peer.address)) {
            return Some(index);
        }
        let id = peer.id.as_deref()?;
        self.servers.iter().position(|server| server.has_id(id))
    }

    /// The members of a set on which to listen for sentinels: one if they replicate from each other, and otherwise all.
    fn servers_to_listen_on(&self, set: &FoundSet) -> Vec<usize> {
        let mut candidates = set.members.clone();
        candidates.retain(|index| {
            matches!(&self.servers[*index].state, NodeState::Server(state) if !state.observed.is_cluster_enabled)
        });
        // Primaries come first, because sentinels do not connect to the replicas of a replica.
        candidates
            .sort_by_key(|index| !self.servers[*index].state.observed().is_some_and(Observed::is_primary));
        if set.is_linked {
            candidates.truncate(1);
        }
        candidates
    }

    /// How many of the sentinels that we have read monitor the server at `index`.
    fn sentinels_of(&self, index: usize) -> usize {
        self.servers
            .iter()
            .filter(|server| matches!(server.state, NodeState::Sentinel(_)))
            .filter(|sentinel| reported_peers(sentinel).iter().any(|peer| self.position(peer) == Some(index)))
            .count()
    }

    /// The peers that need a login, and have not got one because the user has not named them.
    pub fn unconfirmed_peers(&self) -> impl Iterator<Item = &FoundServer> {
        self.servers.iter().filter(|server| server.is_unconfirmed())
    }

    /// Whether the user has named a node in the same set as `server`. Sentinels and other sets often have other passwords.
    pub fn shares_set_with_named(&self, server: &FoundServer) -> bool {
        self.sets().iter().any(|set| {
            let mut members = set.members.iter().map(|index| &self.servers[*index]);
            members.clone().any(FoundServer::is_named) && members.any(|member| std::ptr::eq(member, server))
        })
    }
}

/// The state of a server, and which login it was read with.
enum SeedState {
    AsGiven(NodeState),
    WithoutLogin(NodeState),
}

impl Seed {
    async fn read(&self, options: DiscoverOptions) -> Result<SeedState, Error> {
        let timeouts = options.timeouts;
        let state = detect_and_observe(&self.options, timeouts).await;
        // A sentinel that requires no login refuses the user that its servers need, so try again without one.
        if matches!(state, Err(Error::WrongPass(_)))
            && let Ok(state @ NodeState::Sentinel(_)) =
                detect_and_observe(&self.without_login().options, timeouts).await
        {
            return Ok(SeedState::WithoutLogin(state));
        }
        state.map(SeedState::AsGiven)
    }

    /// The same server without a login. `details` records whether a password was held back, so that suggested commands
    /// do not send it either.
    fn without_login(&self) -> Self {
        let mut seed = self.clone();
        let had_password = seed.options.login.take().is_some()
            || seed.details.login.as_ref().is_some_and(|login| login.password == PasswordSource::Withheld);
        let password = if had_password { PasswordSource::Withheld } else { PasswordSource::Override };
        seed.details.login = Some(LoginSource { user: None, password });
        seed
    }
}

impl FoundServer {
    fn new(Seed { options, details }: Seed, reported_kind: NodeKind, state: NodeState) -> Self {
        let mut endpoint = running_endpoint(&options.address, &state);
        if state.observed().is_none() && options.address.protocol == Protocol::Redis {
            endpoint.kind = reported_kind;
        }
        let addresses = vec![options.address.clone()];
        let mut server = FoundServer { options, details, state, endpoint, addresses };
        if server.is_named() && server.state.observed().is_some() {
            server.add_resolved_addresses();
        }
        server.add_announced_address();
        server
    }

    /// Adds the IP addresses that the host name resolves to. A peer may report the server at one of them. We would not log
    /// in there, so we could not recognize the server by its run ID.
    fn add_resolved_addresses(&mut self) {
        let address = self.network_address();
        let resolved = (address.host.as_str(), address.port).to_socket_addrs().into_iter().flatten();
        let ips: Vec<IpAddr> = resolved.map(|socket| socket.ip()).collect();
        for ip in &ips {
            // A name with several addresses of one IP version may belong to several servers.
            let is_unique = ips.iter().all(|other| other == ip || other.is_ipv4() != ip.is_ipv4());
            if is_unique {
                self.add_address(Address { host: ip.to_string(), ..address.clone() });
            }
        }
    }

    /// Adds the address that a replica announces. Its primary and its sentinels list it there, even if that address does not
    /// lead to it.
    fn add_announced_address(&mut self) {
        if let NodeState::Server(state) = &self.state
            && !state.observed.is_cluster_enabled
            && let Some(port @ 1..) = state.config.number_as::<u16>(REPLICA_ANNOUNCE_PORT)
        {
            let address = self.network_address();
            let host = state.config.text(REPLICA_ANNOUNCE_IP).unwrap_or(&address.host).to_owned();
            self.add_address(Address { host, port, ..address });
        }
    }

    /// Whether the user has named this server with `--url`.
    pub fn is_named(&self) -> bool {
        self.details.origin == AddressOrigin::Url
    }

    /// Whether this is a reported peer that requires a login, which it did not get because the user has not named it.
    pub fn is_unconfirmed(&self) -> bool {
        !self.is_named() && matches!(self.state, NodeState::Unknown(Error::NoAuth))
    }

    /// The address that it was read at, or for a Unix socket, its port on loopback.
    pub fn network_address(&self) -> Address {
        peers::network_address(&self.options.address, &self.state)
    }

    fn add_address(&mut self, address: Address) {
        if self.is_at(&address) {
            return;
        }
        if address.socket_path().is_none() {
            self.endpoint.announced_hosts.push(address.host.clone());
            self.endpoint.announced_ports.push(address.port);
        }
        self.addresses.push(address);
    }

    fn is_at(&self, address: &Address) -> bool {
        self.addresses.iter().any(|known| known.port == address.port && same_host(&known.host, &address.host))
    }

    fn run_id(&self) -> Option<&str> {
        self.state.observed()?.run_id.as_deref()
    }

    /// Whether this is its run ID, or its ID in a cluster.
    fn has_id(&self, id: &str) -> bool {
        let nodes = self.state.observed().and_then(Observed::cluster_nodes);
        self.run_id() == Some(id) || nodes.is_some_and(|nodes| nodes.myself().id == id)
    }

    fn is_same_as(&self, other: &FoundServer) -> bool {
        self.options.address == other.options.address
            || (self.run_id().is_some() && self.run_id() == other.run_id())
    }

    /// How to reach a peer of this server: with the same TLS settings, and without its login.
    fn seed_for(&self, address: &Address) -> Seed {
        let details = ConnectionDetails {
            address: address.clone(),
            origin: AddressOrigin::Peer,
            ..self.details.clone()
        };
        Seed { options: self.options.at(&address.host, address.port), details }.without_login()
    }
}
