//! The shard and role of each node of an imported cluster.

use cachewright_diagnostic::Span;
use cachewright_model::spec::raw::{RawTable, RawValue};

use super::groups::ServerGroup;
use super::instance::ImportedInstance;

/// The shard count, replicas per shard and node pins of a running cluster. `None` if imported from files.
pub(super) fn observed_pins(
    group: &ServerGroup,
    instances: &[ImportedInstance<'_>],
    hosts: &[String],
) -> Option<(i64, i64, RawTable)> {
    let own_line = |index: &usize| Some(instances[*index].server.live.as_ref()?.cluster.as_ref()?.myself());
    let nodes = group.members.iter().map(own_line).collect::<Option<Vec<_>>>()?;
    let mut primaries: Vec<_> = nodes.iter().filter(|node| node.primary_id.is_none()).collect();
    primaries.sort_by_key(|node| (node.slots.iter().next(), &node.id));
    let mut pins = RawTable::default();
    for ((node, host), index) in nodes.iter().zip(hosts).zip(&group.members) {
        let number = primaries.iter().position(|primary| primary.id == node.shard_primary_id())? + 1;
        let port = instances[*index].port;
        let mut pin = pin(host, port, number, node.primary_id.is_none());
        if node.primary_id.is_none() {
            pin.set("slots", RawValue::Text(node.slots.to_string()), Span::default());
        }
        pins.set(&format!("{host}-{port}"), RawValue::Table(pin), Span::default());
    }
    let replicas = (nodes.len() - primaries.len()) / primaries.len().max(1);
    Some((primaries.len().try_into().ok()?, replicas.try_into().ok()?, pins))
}

/// A pin for each node of a cluster, primaries first.
pub(super) fn guessed_pins(
    group: &ServerGroup,
    instances: &[ImportedInstance<'_>],
    hosts: &[String],
    shards: usize,
) -> RawTable {
    let mut pins = RawTable::default();
    for (index, (member, host)) in group.members.iter().zip(hosts).enumerate() {
        let port = instances[*member].port;
        let pin = pin(host, port, index % shards + 1, index < shards);
        pins.set(&format!("{host}-{port}"), RawValue::Table(pin), Span::default());
    }
    pins
}

fn pin(host: &str, port: u16, shard: usize, is_primary: bool) -> RawTable {
    let mut pin = RawTable::default();
    let mut set = |key: &str, value: RawValue| pin.set(key, value, Span::default());
    set("host", RawValue::Text(host.to_owned()));
    set("port", RawValue::Integer(port.into()));
    set("shard", RawValue::Integer(shard.try_into().unwrap_or(1)));
    set("role", RawValue::Text(if is_primary { "primary" } else { "replica" }.to_owned()));
    pin
}
