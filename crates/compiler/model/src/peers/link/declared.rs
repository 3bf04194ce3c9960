//! The links that follow from the topology of a deployment.

use std::collections::BTreeSet;

use cachewright_diagnostic::Span;

use super::{Link, LinkEnd, LinkKind, MAX_PARTNERS, Place, Route, partners};
use crate::failover::replication_groups;
use crate::{Deployment, Host, Model, Monitor, Topology};

/// The connections between the nodes of a spec: replication, the cluster bus, and those of sentinels to their servers
/// and to each other. May leave out the kinds that are not wanted.
pub(super) fn links(model: &Model, is_wanted: fn(LinkKind<'_>) -> bool) -> Vec<Link<'_>> {
    let is_loopback = model.hosts.iter().map(Host::is_loopback).collect();
    let mut builder = Builder { model, is_wanted, is_loopback, links: Vec::new() };
    let mut voting_sets = BTreeSet::new();
    for deployment in model.servers() {
        // A managed service connects its nodes itself.
        if deployment.is_standalone() || deployment.platform().is_managed() {
            continue;
        }
        let servers = ends(model, deployment);
        let span = deployment.spec.topology.map_or(deployment.name.span, |topology| topology.span);
        builder.add_replication(deployment, &servers, span);
        if deployment.in_cluster() {
            builder.add_mesh(&servers, LinkKind::Cluster, span);
        }
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(set) = model.sentinel_set(&monitor.sentinel_set)
        {
            let sentinels = ends(model, set);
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
fn ends<'m>(model: &'m Model, deployment: &'m Deployment) -> Vec<LinkEnd<'m>> {
    deployment
        .configs()
        .map(|config| LinkEnd { config, place: Place::Declared(model.host(config.node.host)) })
        .collect()
}

struct Builder<'m> {
    model: &'m Model,
    is_wanted: fn(LinkKind<'_>) -> bool,
    /// For each host. Many links lead to it, and finding out takes parsing its address.
    is_loopback: Vec<bool>,
    links: Vec<Link<'m>>,
}

impl<'m> Builder<'m> {
    /// Links each replica to its primary and, with automatic failover, each server to those that may become its
    /// primary.
    fn add_replication(&mut self, deployment: &Deployment, servers: &[LinkEnd<'m>], span: Span) {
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
                    let is_primary = std::ptr::eq(server.config.node, members[0].config.node);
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
        let from = client.config.node.host;
        let to = server.config.node.host;
        let route = if self.is_loopback[to.0] {
            Route::MayBeLoopback
        } else if self.model.machine_address(from) == self.model.machine_address(to) {
            Route::SameMachine
        } else if self.model.host(to).platform.is_one_machine() {
            Route::BetweenContainers
        } else {
            Route::BetweenMachines
        };
        self.links.push(Link { client, server, kind, span, written_port: None, route });
    }
}
