//! A cluster to place, and its limits.

use crate::HostId;
use crate::spec::{NameMap, PinSpec};

/// The highest port of a cluster node: its bus port is 10,000 higher (`CLUSTER_PORT_INCR`, cluster.h).
pub(super) const MAX_PORT: u16 = 55_535;

/// The upper bound of `shards` in a spec. Decoding reports larger values.
pub(crate) const MAX_SHARDS: u16 = 1000;

/// A host that a deployment lists. It may be listed several times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacementHost<'a> {
    pub id: HostId,
    pub name: &'a str,
    /// The address; hosts with the same address are one machine.
    pub address: &'a str,
    /// The zone; without one, its machine is a zone of its own.
    pub zone: Option<&'a str>,
    /// The port of one of its nodes, if it is listed as `HOST:PORT`.
    pub port: Option<u16>,
}

/// A cluster to place.
#[derive(Debug, Clone)]
pub(crate) struct PlacementRequest<'a> {
    /// The hosts in the order of the spec, with repetitions.
    pub hosts: &'a [PlacementHost<'a>],
    /// The number of shards, 1 to 1000.
    pub shards: u16,
    /// Replicas of each shard, 0 to 100.
    pub replicas: u16,
    /// The first port on each machine; further nodes count up from it.
    pub base_port: u16,
    /// The pins, by node name.
    pub pins: &'a NameMap<PinSpec>,
}
