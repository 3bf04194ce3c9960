//! The links that follow from the topology of a deployment.

use std::collections::BTreeSet;

use cachewright_diagnostic::Span;

use super::{Link, LinkEnd, LinkKind, MAX_PARTNERS, Place, Route, partners};
use crate::failover::replication_groups;
use crate::{Fleet, Host, Monitor, ServerSet, Topology};

/// The connections between the nodes of a spec: replication, the cluster bus, and those of sentinels to their servers
/// and to each other. May leave out the kinds that are not wanted.
pub(super) fn links<'m>(fleet: &Fleet<'m>, is_wanted: fn(LinkKind<'_>) -> bool) -> Vec<Link<'m>> {
    let is_loopback = fleet.hosts.iter().map(Host::is_loopback).collect();
    let mut builder = Builder { fleet, is_wanted, is_loopback, links: Vec::new() };
    let mut voting_sets = BTreeSet::new();
    for deployment in fleet.servers() {
        // A managed service connects its nodes itself.
        if deployment.is_standalone() || deployment.platform.is_managed() {
            continue;
        }
        let servers = ends(fleet, deployment);
        let span = deployment.topology_span.unwrap_or(deployment.name.span);
        builder.add_replication(deployment, &servers, span);
        if deployment.in_cluster() {
            builder.add_mesh(&servers, LinkKind::Cluster, span);
        }
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(set) = fleet.sentinel_set(&monitor.sentinel_set)
        {
            let sentinels = ends(fleet, set);
            builder.add_monitoring(&sentinels, &servers, monitor);
            // A set that monitors several deployments is linked to itself only once.
            if voting_sets.insert(&set.name.value) {
                builder.add_mesh(
                    &sentinels,
                    LinkKind::Voting { own: monitor, other: monitor },
                    set.name.span,
                );
            }
        }
    }
    builder.links
}

/// Each node of a deployment as the end of a link, in the order of its nodes.
pub(super) fn ends<'m>(fleet: &Fleet<'m>, deployment: &'m ServerSet) -> Vec<LinkEnd<'m>> {
    deployment
        .servers()
        .map(|server| LinkEnd { server, place: Place::Declared(fleet.host(server.node.host)) })
        .collect()
}

struct Builder<'f, 'm> {
    fleet: &'f Fleet<'m>,
    is_wanted: fn(LinkKind<'_>) -> bool,
    /// For each host. Many links lead to it, and finding out takes parsing its address.
    is_loopback: Vec<bool>,
    links: Vec<Link<'m>>,
}

impl<'m> Builder<'_, 'm> {
    /// Links each replica to its primary and, with automatic failover, each server to those that may become its
    /// primary.
    fn add_replication(&mut self, deployment: &ServerSet, servers: &[LinkEnd<'m>], span: Span) {
        // Sentinels and clusters fail over. Plain replication does not.
        let fails_over = !matches!(deployment.topology, Topology::Replicated { .. });
        for (primary, replicas) in replication_groups(deployment) {
            // With an error in the spec, some nodes may be missing.
            let members = std::iter::once(primary).chain(replicas).filter_map(|index| servers.get(index));
            let members: Vec<LinkEnd<'m>> = members.copied().collect();
            for replica in members.iter().skip(1) {
                self.add(*replica, members[0], LinkKind::Replication, span);
            }
            if !fails_over || !(self.is_wanted)(LinkKind::FutureReplication) {
                continue;
            }
            for (index, client) in members.iter().enumerate() {
                for server in partners(&members, index) {
                    // The links to the initial primary were added above. A cluster ignores `replica-priority`.
                    let is_primary = std::ptr::eq(server.node, members[0].node);
                    if !is_primary && (deployment.in_cluster() || server.can_be_promoted()) {
                        self.add(*client, server, LinkKind::FutureReplication, span);
                    }
                }
            }
        }
    }

    fn add_monitoring(&mut self, sentinels: &[LinkEnd<'m>], servers: &[LinkEnd<'m>], monitor: &'m Monitor) {
        for sentinel in sentinels.iter().take(MAX_PARTNERS) {
            for server in servers {
                self.add(*sentinel, *server, LinkKind::Monitoring(monitor), monitor.sentinel_set.span);
            }
        }
    }

    /// Links the members of a group to each other.
    fn add_mesh(&mut self, members: &[LinkEnd<'m>], kind: LinkKind<'m>, span: Span) {
        if !(self.is_wanted)(kind) {
            return;
        }
        for (index, client) in members.iter().enumerate() {
            for server in partners(members, index) {
                self.add(*client, server, kind, span);
            }
        }
    }

    fn add(&mut self, client: LinkEnd<'m>, server: LinkEnd<'m>, kind: LinkKind<'m>, span: Span) {
        let from = client.node.host;
        let to = server.node.host;
        let route = if self.is_loopback[to.0] {
            Route::MayBeLoopback
        } else if self.fleet.machine_address(from) == self.fleet.machine_address(to) {
            Route::SameMachine
        } else if self.fleet.host(to).platform.is_one_machine() {
            Route::BetweenContainers
        } else {
            Route::BetweenMachines
        };
        self.links.push(Link { client, server, kind, span, written_port: None, route });
    }
}
