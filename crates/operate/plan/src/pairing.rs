//! Which node of the spec a server from an earlier spec is. The address decides, and not the name: a node at a new
//! address is a new server, and the old one leaves.

use std::collections::BTreeMap;

use cachewright_model::{AnyNode, Model};
use cachewright_render::NodeLayout;

/// Whether `node` takes the place of the server with these ports on the host with this address.
pub fn takes_place_of(model: &Model, node: &AnyNode<'_>, host: &str, ports: &[u16]) -> bool {
    model.host(node.host()).address.value == host && node.ports().iter().any(|port| ports.contains(port))
}

/// The nodes of two specs that are the same server, the old one first. No node is in two pairs.
pub fn same_servers<'m>(old: &'m Model, new: &'m Model) -> Vec<(AnyNode<'m>, AnyNode<'m>)> {
    let mut unpaired: BTreeMap<&str, Vec<AnyNode<'m>>> = BTreeMap::new();
    for node in AnyNode::all(old) {
        unpaired.entry(&old.host(node.host()).address).or_default().push(node);
    }
    let mut pairs = Vec::new();
    for node in AnyNode::all(new) {
        let host = new.host(node.host()).address.as_str();
        let Some(on_host) = unpaired.get_mut(host) else { continue };
        // A server also keeps its unit if its only open port, that for TLS, gets another number.
        let keeps_unit = |other: &AnyNode<'_>| {
            other.node.port == node.node.port
                && NodeLayout::new(old, other).unit == NodeLayout::new(new, &node).unit
        };
        let found = on_host
            .iter()
            .position(|other| takes_place_of(new, &node, host, &other.ports()) || keeps_unit(other));
        pairs.extend(found.map(|index| (on_host.remove(index), node)));
    }
    pairs
}
