//! Finds the servers that a group reports, and that are none of those that we have observed.
//!
//! A server can be known under another address than ours, behind NAT or a tunnel. So IDs are compared too.
//!
//! `Servers::set` finds the observed server behind an address. `seen_from_outside` replaces a loopback address in a
//! report with the address of the server that has made the report.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use cachewright_live::{Address, ListedReplica, Role};
use cachewright_model::{Model, peers};

use super::ObservedNode;
use super::groups::Servers;
use crate::group::{Group, GroupKind, Member, Status};

impl<'m> Servers<'_, 'm> {
    /// The unknown servers that replicas replicate from. They become members, so that roles and the votes of sentinels
    /// can name them.
    pub(super) fn unknown_upstreams(&self, model: &Model, group: &Group) -> Vec<ObservedNode<'m>> {
        let mut found: Vec<ObservedNode<'m>> = Vec::new();
        if !matches!(group.kind, GroupKind::Standalone | GroupKind::Replicated { .. }) {
            return found;
        }
        for replica in &self.nodes {
            let Some(upstream) = replica.upstream() else { continue };
            let Some(Role::Replica { primary, .. }) = self.set.role(&replica.name) else { continue };
            // The address belongs to an observed server.
            if self.set.at(&replica.endpoint, &upstream).is_some() {
                continue;
            }
            // `primary` is set if the replication ID shows that the data comes from an observed primary. The address is
            // then another one of that primary, unless the primary lists it as a replica: that is an unknown server in
            // between.
            if let Some(primary) = primary.and_then(|name| self.set.member(&name)?.observed)
                && primary.replicas().iter().all(|listed| listed.address() != upstream)
            {
                continue;
            }
            let address = Address::from(replica.endpoint.seen_from_outside(upstream));
            let name = address.to_string();
            if found.iter().chain(self.nodes.iter().copied()).all(|other| other.name != name) {
                let ports = vec![address.port];
                found.push(ObservedNode::undeclared(model, group.name.clone(), name, &address.host, ports));
            }
        }
        found
    }

    /// The unknown replicas that servers list. Cluster nodes are skipped, because their replicas become members by ID.
    pub(super) fn unknown_replicas(&self) -> Vec<Address> {
        let mut found = Vec::new();
        let known_replicas = LazyCell::new(|| {
            let mut counts: BTreeMap<String, usize> = BTreeMap::new();
            for server in &self.nodes {
                if let Some(Role::Replica { primary: Some(primary), .. }) = self.set.role(&server.name) {
                    *counts.entry(primary).or_default() += 1;
                }
            }
            counts
        });
        for server in self.nodes.iter().filter(|server| server.cluster_nodes().is_none()) {
            let Some(observed) = server.state.observed() else { continue };
            // `redis-cli --rdb` is listed without a port.
            let listed: Vec<&ListedReplica> =
                observed.replicas().iter().filter(|entry| entry.port != 0).collect();
            // Compare the counts first: a replica that announces nothing is listed with the address that its connection
            // comes from, which may not be the one that we know.
            if listed.len() <= known_replicas.get(&server.name).copied().unwrap_or(0) {
                continue;
            }
            for address in listed.into_iter().map(ListedReplica::address) {
                if self.set.at(&server.endpoint, &address).is_none() {
                    found.push(server.endpoint.seen_from_outside(address).into());
                }
            }
        }
        found
    }

    /// The unknown servers and sentinels that the sentinels reach. Those that are down are left out, because a reset
    /// makes the sentinels forget them.
    pub(super) fn unknown_to_sentinels(
        &self,
        sentinels: &Servers<'_, '_>,
        master_name: &str,
    ) -> Vec<Address> {
        let mut found = Vec::new();
        // The sentinel of a package monitors `mymaster` on loopback, which is not the deployment of that name.
        for sentinel in sentinels.nodes.iter().filter(|sentinel| !sentinel.is_idle_sentinel()) {
            let Some(monitored) =
                sentinel.state.observed().and_then(|observed| observed.monitor(master_name))
            else {
                continue;
            };
            let reporter = &sentinel.endpoint;
            let servers = monitored.replicas().chain([&monitored.primary]);
            let servers = servers.filter(|instance| self.set.known_as(reporter, instance).is_none());
            let peers =
                monitored.sentinels().filter(|instance| sentinels.set.known_as(reporter, instance).is_none());
            for instance in servers.chain(peers).filter(|instance| instance.is_reachable()) {
                found.push(reporter.seen_from_outside(instance.address()).into());
            }
        }
        found
    }
}

/// The member for a server that only others have reported, and that was therefore not contacted.
pub(super) fn untrusted_member(server: &ObservedNode<'_>) -> Member {
    let address = peers::Address::new(&server.host, server.port.unwrap_or_default());
    Member { name: server.name.clone(), status: Status::Untrusted(address.into()), ..Member::default() }
}

/// Adds the addresses of the members that were not contacted, and sorts all.
pub(super) fn with_untrusted_members(mut addresses: Vec<Address>, group: &Group) -> Vec<Address> {
    for member in group.members.iter() {
        if let Status::Untrusted(address) = &member.status
            && group.replica_of.as_ref() != Some(&member.name)
        {
            addresses.push(address.clone());
        }
    }
    addresses.sort_by_key(ToString::to_string);
    addresses.dedup();
    addresses
}
