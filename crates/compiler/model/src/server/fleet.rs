//! [`Fleet`]: all servers of one input, which is what the rules about servers take.

use std::sync::LazyLock;

use super::{Host, HostId, Monitor, Server, ServerSet, Topology};
use crate::Knowledge;
use crate::peers::Peers;

/// The sets and hosts of one input.
#[derive(Debug, Clone)]
pub struct Fleet<'m> {
    /// Which facts the input provides. This decides which rules run.
    pub knowledge: Knowledge,
    pub hosts: &'m [Host],
    /// Redis and Valkey first, then sentinels, then memcached.
    pub sets: Vec<&'m ServerSet>,
    /// The servers that have their own files, and so their own idea of where their primary is. Empty for a spec.
    pub peers: &'m Peers,
}

impl<'m> Fleet<'m> {
    /// A fleet without [`Peers`].
    pub fn new(
        knowledge: Knowledge,
        hosts: &'m [Host],
        sets: impl IntoIterator<Item = &'m ServerSet>,
    ) -> Self {
        static NO_PEERS: LazyLock<Peers> = LazyLock::new(Peers::default);
        Fleet { knowledge, hosts, sets: sets.into_iter().collect(), peers: &NO_PEERS }
    }

    pub fn host(&self, id: HostId) -> &'m Host {
        &self.hosts[id.0]
    }

    /// See [`Host::machine_address`].
    pub fn machine_address(&self, host: HostId) -> &'m str {
        self.host(host).machine_address()
    }

    /// Every server, sentinel and memcached.
    pub fn all(&self) -> impl Iterator<Item = Server<'m>> + Clone {
        self.sets.iter().flat_map(|set| set.servers())
    }

    /// The sets of Redis and Valkey servers.
    pub fn servers(&self) -> impl Iterator<Item = &'m ServerSet> + Clone {
        self.sets.iter().copied().filter(|set| set.is_server())
    }

    pub fn sentinel_sets(&self) -> impl Iterator<Item = &'m ServerSet> + Clone {
        self.sets.iter().copied().filter(|set| set.is_sentinel())
    }

    pub fn memcached(&self) -> impl Iterator<Item = &'m ServerSet> + Clone {
        self.sets.iter().copied().filter(|set| set.is_memcached())
    }

    /// The sets whose settings are those of redis.conf.
    pub fn servers_and_sentinels(&self) -> impl Iterator<Item = &'m ServerSet> + Clone {
        self.sets.iter().copied().filter(|set| !set.is_memcached())
    }

    pub fn clusters(&self) -> impl Iterator<Item = &'m ServerSet> {
        self.sets.iter().copied().filter(|set| set.in_cluster())
    }

    /// Looks up a set of Redis, Valkey or memcached servers. A sentinel set may have the same name as one of them.
    pub fn store(&self, name: &str) -> Option<&'m ServerSet> {
        self.sets.iter().copied().find(|set| !set.is_sentinel() && set.name.value == name)
    }

    /// Like [`Self::sentinel_set`], if all of its sentinels are known, so that they can be counted.
    pub fn whole_sentinel_set(&self, name: &str) -> Option<&'m ServerSet> {
        self.sentinel_set(name).filter(|set| set.all_nodes_resolved)
    }

    pub fn sentinel_set(&self, name: &str) -> Option<&'m ServerSet> {
        // The sentinels come after the servers, of which they may monitor hundreds of sets.
        self.sets.iter().copied().rfind(|set| set.is_sentinel() && set.name.value == name)
    }

    /// The sets that these sentinels monitor.
    pub fn monitored_by(&self, sentinels: &ServerSet) -> impl Iterator<Item = (&'m ServerSet, &'m Monitor)> {
        self.sets.iter().filter_map(|set| match &set.topology {
            Topology::Sentinel { monitor, .. } if monitor.sentinel_set.value == sentinels.name.value => {
                Some((*set, monitor))
            }
            _ => None,
        })
    }
}
