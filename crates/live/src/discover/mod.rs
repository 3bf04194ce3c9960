//! Finds a whole set from the address of one of its nodes. `analyze`, `drift`, `graph` and `import` all look this way.
//!
//! `probe` asks one server, `peers` lists what it reports, and `sets` groups the result. A reported address proves
//! nothing (see `trust`), so only the servers that the user has named get a password.

mod peers;
mod probe;
mod sets;

use std::net::{IpAddr, ToSocketAddrs};

use cachewright_model::peers::{Endpoint, same_host};
use cachewright_model::{NodeKind, ReadConfig};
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
    /// See `observe_memcached`.
    pub without_napi_ids: bool,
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
    /// Each server once, also those that could not be read. The named ones come first.
    pub servers: Vec<FoundServer>,
    /// Reported, but not contacted.
    pub skipped_peers: Vec<Address>,
    /// Whether a server refused the commands that show its sentinels, and none is known.
    pub may_lack_sentinels: bool,
}

#[derive(Debug)]
pub struct FoundServer {
    pub options: ConnectOptions,
    pub details: ConnectionDetails,
    pub state: NodeState,
    /// Where its peers reach it. If it could not be read, its kind is what they report.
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

struct Search {
    found: Discovery,
    options: DiscoverOptions,
    /// How many servers have had their reports followed.
    visited: usize,
}

impl Search {
    fn read(&mut self, seeds: Vec<(Seed, NodeKind)>) {
        let DiscoverOptions { without_napi_ids, timeouts, concurrency, .. } = self.options;
        let states = run_concurrently(seeds.iter(), concurrency, async |(seed, _)| {
            let state = detect_and_observe(&seed.options, without_napi_ids, timeouts).await;
            // Sentinels without a login refuse the user that their servers need.
            if matches!(state, Err(Error::WrongPass(_)))
                && let Ok(state @ NodeState::Sentinel(_)) =
                    detect_and_observe(&seed.without_login().options, without_napi_ids, timeouts).await
            {
                return Ok((state, false));
            }
            Ok((state?, true))
        });
        for ((seed, kind), result) in seeds.into_iter().zip(states) {
            let (state, takes_login) = result.unwrap_or_else(|error| (NodeState::Unknown(error), true));
            let server = FoundServer::new(if takes_login { seed } else { seed.without_login() }, kind, state);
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

    /// Each peer comes with the index of the server that reports it.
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

    /// A server does not list its sentinels, and a sentinel may not know all the others. Listening takes seconds, and all
    /// servers of a set get the same messages, so one of each set is enough.
    fn find_sentinels(&mut self) {
        let mut is_refused = false;
        for set in self.found.sets() {
            let servers = &self.found.servers;
            let mut candidates: Vec<usize> = set.members.clone();
            candidates.retain(|index| {
                matches!(&servers[*index].state, NodeState::Server(state) if !state.observed.is_cluster_enabled)
            });
            // Sentinels do not connect to the replicas of a replica.
            candidates
                .sort_by_key(|index| !servers[*index].state.observed().is_some_and(Observed::is_primary));
            candidates.truncate(if set.is_linked { 1 } else { usize::MAX });
            for index in candidates {
                let server = &self.found.servers[index];
                let known = self.found.sentinels_of(index);
                let Some(addresses) = listen_for_sentinels(server, known, self.options.timeouts) else {
                    is_refused |= known == 0;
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
    /// The index of the server that a report is about.
    fn position(&self, peer: &ReportedPeer) -> Option<usize> {
        let by_id =
            || self.servers.iter().position(|server| peer.id.as_deref().is_some_and(|id| server.has_id(id)));
        self.servers.iter().position(|server| server.is_at(&peer.address)).or_else(by_id)
    }

    /// How many of the sentinels that we have read monitor a server.
    fn sentinels_of(&self, index: usize) -> usize {
        let sentinels = self.servers.iter().filter(|server| matches!(server.state, NodeState::Sentinel(_)));
        let monitors = |sentinel: &&FoundServer| {
            reported_peers(sentinel).iter().any(|peer| self.position(peer) == Some(index))
        };
        sentinels.filter(monitors).count()
    }

    /// The peers that need a login, and have not got one because the user has not named them.
    pub fn unconfirmed_peers(&self) -> impl Iterator<Item = &FoundServer> {
        self.servers.iter().filter(|server| server.is_unconfirmed())
    }

    /// Whether the user has named a node of its set. Sentinels and other sets often have other passwords.
    pub fn shares_set_with_named(&self, server: &FoundServer) -> bool {
        self.sets().iter().any(|set| {
            let mut members = set.members.iter().map(|index| &self.servers[*index]);
            members.clone().any(FoundServer::is_named) && members.any(|member| std::ptr::eq(member, server))
        })
    }
}

impl Seed {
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
        // Without a login at its other address, its run ID cannot show that this is the same server.
        if server.is_named() && server.state.observed().is_some() {
            let address = server.network_address();
            let resolved = (address.host.as_str(), address.port).to_socket_addrs().into_iter().flatten();
            let ips: Vec<_> = resolved.map(|socket| socket.ip()).collect();
            // A name with several addresses may stand for several servers.
            let is_alone =
                |ip: &&IpAddr| ips.iter().all(|other| other == *ip || other.is_ipv4() != ip.is_ipv4());
            for ip in ips.iter().filter(is_alone) {
                server.add_address(Address { host: ip.to_string(), ..address.clone() });
            }
        }
        // Its primary and its sentinels list a replica at what it announces, whether or not that leads to it.
        if let NodeState::Server(state) = &server.state
            && !state.observed.is_cluster_enabled
            && let Some(port @ 1..) = state.config.number_as::<u16>(REPLICA_ANNOUNCE_PORT)
        {
            let own = server.network_address();
            let host = state.config.text(REPLICA_ANNOUNCE_IP).unwrap_or(own.host);
            server.add_address(Address { host, port, ..own });
        }
        server
    }

    pub fn is_named(&self) -> bool {
        self.details.origin == AddressOrigin::Url
    }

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
        self.addresses.iter().any(|own| own.port == address.port && same_host(&own.host, &address.host))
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
            || self.run_id().is_some() && self.run_id() == other.run_id()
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
