//! Checks that the addresses that a cluster or sentinels hand out lead clients to the right node, now and after a failover.
//!
//! Each check returns a [`Condition`]: `Ok` if it holds, and otherwise a [`Doubt`]. That is an obstacle which is
//! `certain()` or only `possible()`, or `Doubt::Unseen` if the data is missing.

use cachewright_live::{Address, Monitored};
use cachewright_model::failover::{Condition, Doubt, Obstacle, all, whichever};
use cachewright_servers::names::{CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_PREFERRED_ENDPOINT_TYPE};

use crate::node::NameCheck;
use crate::{MeasuredNode, MeasuredSet};

/// Whether clients that are sent to `node` reach it.
pub(crate) fn clients_find(set: &MeasuredSet<'_>, node: &MeasuredNode<'_>) -> Condition {
    if let Some(obstacle) = shared_id(set, node) {
        return Err(obstacle.possible());
    }
    let unreachable = node.announced_addresses.iter().filter(|announced| announced.leads_here == Some(false));
    let conditions = unreachable.map(|announced| Err(doubt_about_address(set, node, &announced.address)));
    all(conditions.chain([has_hostname_if_needed(set, node), certificate_fits(set, node)]))
}

/// Checks that the certificate of `node` has the addresses that clients are given.
fn certificate_fits(set: &MeasuredSet<'_>, node: &MeasuredNode<'_>) -> Condition {
    // Each node or sentinel decides what it hands out, so some clients may get an address that works.
    whichever(node.announced_addresses.iter().map(|announced| {
        let address = &announced.address;
        let reason = format!(
            "clients are sent to {address}, but the certificate of {} is not valid for {}",
            node.full_name(),
            address.host
        );
        let help = "announce a name that the certificate has, or add this address to the certificate; see \
                    `cachewright explain tls#the-names-in-a-certificate`. If your clients do not verify names, pass \
                    `--no-verify-name`";
        match announced.name_check {
            NameCheck::Passes => Ok(()),
            NameCheck::Fails => Err(set.obstacle(node, reason, help).certain()),
            NameCheck::NeedsFixedName => {
                Err(Doubt::Unseen(format!("{reason}, so they must verify the name from `--sni` instead")))
            }
        }
    }))
}

/// Whether a sentinel gives out a loopback address for a primary, although it reaches replicas or peers on other hosts.
pub(crate) fn hands_out_loopback(monitored: &Monitored) -> bool {
    let mut peers = monitored.replicas().chain(monitored.sentinels());
    monitored.primary.address().is_loopback()
        && peers.any(|peer| peer.is_reachable() && !peer.address().is_loopback())
}

/// What it means that we could not reach `node` at an address that clients get.
fn doubt_about_address(set: &MeasuredSet<'_>, node: &MeasuredNode<'_>, address: &Address) -> Doubt {
    // A sentinel does reach the node there, so clients in its network do too.
    if !node.is_cluster_enabled() {
        return Doubt::Unseen(format!(
            "the sentinels send clients to {address}, which does not lead to {} from this machine",
            node.full_name()
        ));
    }
    // If no announced address works, this machine may just be outside the network of the clients.
    let any_address_works = set
        .nodes
        .iter()
        .flat_map(|other| &other.announced_addresses)
        .any(|other| other.leads_here == Some(true));
    if !any_address_works && address.host != node.connection.address.host {
        return Doubt::Unseen(format!(
            "the cluster sends clients to {address}, which cannot be reached from this machine"
        ));
    }

    let reason = format!(
        "the cluster sends clients to {address} for {}, but that node does not listen there",
        node.full_name()
    );
    let help = "correct the node's `cluster-announce-…` settings: `CONFIG GET cluster-announce-*` shows them";
    let doubt = set.obstacle(node, reason, help).certain();
    // Each node decides whether it hands out host names or IP addresses, so some clients may get one that works.
    let has_working_address = node.announced_addresses.iter().any(|other| other.leads_here == Some(true));
    if has_working_address { doubt.uncertain() } else { doubt }
}

/// Whether clients would still find each slot that is moving, once `successor` has replaced `primary`.
///
/// Such a slot is *open*: its source marks it as migrating, and its target as importing.
pub(super) fn open_slots_survive(
    set: &MeasuredSet<'_>,
    successor: &MeasuredNode<'_>,
    primary: &MeasuredNode<'_>,
) -> Condition {
    let Some(old) = primary.own_cluster_line() else { return Ok(()) };
    let help = "finish the slot migration, or cancel it on both nodes; see `cachewright explain open-slot`";
    let name = successor.full_name();
    for node in set.nodes {
        let Some(line) = node.own_cluster_line() else { continue };
        let follows_failover = node.server().is_some_and(|state| state.identity.replicates_open_slots());
        for open in line.open_slots.iter().filter(|open| old.slots.contains(open.slot)) {
            let slot = open.slot;
            // A node ignores who claims a slot that it imports (`clusterUpdateSlotsConfigWith`).
            let is_importing = !open.is_migrating;
            if is_importing && !follows_failover && !line.slots.0.is_empty() {
                let reason = format!(
                    "{name} would take over, but {} imports the slot {slot}, and would not accept its new owner",
                    node.full_name()
                );
                return Err(set.obstacle(node, reason, help).certain());
            }
            // Valkey sends `CLUSTER SETSLOT` to the replicas first, and they keep it if it then fails on the primary.
            if open.is_migrating && node.is(successor) && !old.open_slots.contains(open) {
                let reason = format!(
                    "{name} would take over, but redirect clients to another node for the slot {slot}"
                );
                return Err(set.obstacle(node, reason, help).possible());
            }
        }
    }
    Ok(())
}

/// The obstacle if another node has the same cluster ID as `node`. Peers know a node by its ID, so they keep switching
/// between the two addresses.
pub(crate) fn shared_id(set: &MeasuredSet<'_>, node: &MeasuredNode<'_>) -> Option<Obstacle> {
    let myself = node.own_cluster_line()?;
    let has_same_id = |other: &&MeasuredNode<'_>| {
        other.name != node.name && other.own_cluster_line().is_some_and(|theirs| theirs.id == myself.id)
    };
    let twin = set.nodes.iter().find(has_same_id)?;
    let reason = format!("{} and {} have the same node ID", node.full_name(), twin.full_name());
    let help = "one node was started with a copy of the other's `nodes.conf`: back up both nodes, and stop the one with the copy";
    Some(set.obstacle(node, reason, help))
}

/// Checks that `node` announces a host name if its peers redirect clients by host name.
///
/// A node that prefers host names gives `?` for a peer that has none (`clusterNodePreferredEndpoint`).
fn has_hostname_if_needed(set: &MeasuredSet<'_>, node: &MeasuredNode<'_>) -> Condition {
    if !node.is_cluster_enabled()
        || node.config().is_none_or(|config| config.text(CLUSTER_ANNOUNCE_HOSTNAME).is_some())
    {
        return Ok(());
    }
    // A client may ask any node, so this only fails for certain if all of them prefer host names.
    whichever(set.nodes.iter().filter_map(|asked| {
        if !asked.config()?.has_flag(CLUSTER_PREFERRED_ENDPOINT_TYPE, "hostname") {
            return Some(Ok(()));
        }
        let reason = format!(
            "{} sends clients to host names, but {} announces no host name",
            asked.full_name(),
            node.full_name()
        );
        let help = "set `cluster-announce-hostname` on all nodes, or `cluster-preferred-endpoint-type ip`";
        Some(Err(set.obstacle(node, reason, help).certain()))
    }))
}
