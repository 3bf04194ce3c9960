//! Checks pins, and assigns names and ports to nodes without pins.
//!
//! A *pin* is an entry of the spec that fixes a cluster node's host, port, shard and role. Hosts with the same address
//! are one *machine*, and share its ports.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Sources, Span, Spanned};

use super::AssignedNode;
use super::hosts::HostTable;
use super::problem::PlacementProblem;
use super::request::{MAX_PORT, PlacementRequest};
use crate::spec::{PinRole, PinSpec};
use crate::{HostId, Slots};

/// A validated entry of `pins`, which fixes a node's host, port, shard and role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pin {
    /// The node's name.
    pub name: Spanned<String>,
    pub port: u16,
    /// The shard, counted from 1.
    pub shard: u16,
    /// The initial role.
    pub role: PinRole,
    /// The slots of its shard.
    pub slots: Option<Spanned<Slots>>,
    pub(super) host_index: usize,
}

/// The valid pins, by name. Invalid ones are reported in `problems`. Pins that could not be decoded are skipped,
/// because they are already reported.
pub(super) fn valid_pins(
    request: &PlacementRequest<'_>,
    host_table: &HostTable,
    problems: &mut Vec<PlacementProblem>,
) -> Vec<Pin> {
    let mut claims = PinClaims::default();
    let mut pins = Vec::new();
    for (name, spec) in request.pins.iter() {
        match validate_pin(request, host_table, name, &spec.value, &mut claims) {
            Ok(Some(mut pin)) => {
                pin.slots = match pinned_slots(request, &spec.value, &pin, &pins) {
                    Ok(slots) => slots,
                    Err(problem) => {
                        problems.push(*problem);
                        None
                    }
                };
                pins.push(pin);
            }
            Ok(None) => {}
            Err(problem) => problems.push(*problem),
        }
    }
    pins
}

/// Whether a replica's pin may have the slots of its shard: no pin is the primary, and no other one has slots.
fn may_hold_slots(request: &PlacementRequest<'_>, replica: &Pin) -> bool {
    !request.pins.iter().any(|(name, other)| {
        let PinSpec { shard, role, slots, .. } = &other.value;
        name.value != replica.name.value
            && shard.as_ref().is_some_and(|shard| shard.value == i64::from(replica.shard))
            && (slots.is_some() || role.as_ref().is_some_and(|role| role.value == PinRole::Primary))
    })
}

/// Ports and roles taken by earlier pins.
#[derive(Default)]
struct PinClaims {
    /// The name of the pin for each machine and port.
    ports: BTreeMap<(usize, u16), Spanned<String>>,
    /// The name of each shard's pinned primary.
    primaries: BTreeMap<u16, Spanned<String>>,
    /// The names of each shard's pinned replicas.
    replicas: BTreeMap<u16, Vec<Spanned<String>>>,
}

/// Checks one pin, except its slots, and records what it claims. `Ok(None)` if decoding has already reported it.
fn validate_pin(
    request: &PlacementRequest<'_>,
    host_table: &HostTable,
    name: &Spanned<String>,
    spec: &PinSpec,
    claims: &mut PinClaims,
) -> Result<Option<Pin>, Box<PlacementProblem>> {
    let (Some(host), Some(port), Some(number), Some(role)) =
        (&spec.host, &spec.port, &spec.shard, &spec.role)
    else {
        return Ok(None);
    };
    let Some(host_index) = host_table.index_of(&host.value) else {
        return Err(Box::new(PlacementProblem::UnknownHost { pin: name.clone(), host: host.clone() }));
    };
    let shard = match u16::try_from(number.value) {
        Ok(shard) if (1..=request.shards).contains(&shard) => shard,
        // Decoding the spec has already reported shard numbers outside `1..=MAX_SHARDS`.
        _ if !(1..=i64::from(super::request::MAX_SHARDS)).contains(&number.value) => return Ok(None),
        _ => {
            let shard = Spanned::new(number.value, number.span);
            return Err(Box::new(PlacementProblem::NoSuchShard {
                pin: name.clone(),
                shard,
                shards: request.shards,
            }));
        }
    };
    let endpoint = (host_table.machine_of[host_index], port.value.0);
    if let Some(other) = claims.ports.get(&endpoint) {
        let port = Spanned::new(port.value.0, port.span);
        return Err(Box::new(PlacementProblem::SamePort { pin: name.clone(), other: other.clone(), port }));
    }
    match role.value {
        PinRole::Primary => {
            if let Some(other) = claims.primaries.get(&shard) {
                let other = other.clone();
                return Err(Box::new(PlacementProblem::TwoPrimaries {
                    pin: name.clone(),
                    other,
                    shard,
                    role: role.span,
                }));
            }
            claims.primaries.insert(shard, name.clone());
        }
        PinRole::Replica => {
            let replicas = claims.replicas.entry(shard).or_default();
            if replicas.len() >= usize::from(request.replicas) {
                return Err(Box::new(PlacementProblem::TooManyReplicas {
                    pin: name.clone(),
                    others: replicas.clone(),
                    shard,
                    replicas: request.replicas,
                    role: role.span,
                }));
            }
            replicas.push(name.clone());
        }
    }
    claims.ports.insert(endpoint, name.clone());
    Ok(Some(Pin { name: name.clone(), port: port.value.0, shard, role: role.value, slots: None, host_index }))
}

/// Parses the slots of a pin, and checks that no earlier pin has any of them.
fn pinned_slots(
    request: &PlacementRequest<'_>,
    spec: &PinSpec,
    pin: &Pin,
    earlier: &[Pin],
) -> Result<Option<Spanned<Slots>>, Box<PlacementProblem>> {
    let Some(text) = &spec.slots else { return Ok(None) };
    if pin.role == PinRole::Replica && !may_hold_slots(request, pin) {
        return Err(Box::new(PlacementProblem::SlotsOnReplica { pin: pin.name.clone(), slots: text.span }));
    }
    let slots: Slots = text.value.parse().map_err(|error: super::InvalidSlots| {
        let span = subspan(text.span, &text.value, &error.range);
        Box::new(PlacementProblem::InvalidSlots { pin: pin.name.clone(), span, reason: error.reason })
    })?;
    for other in earlier {
        let Some(other_slots) = &other.slots else { continue };
        let shared = slots.intersection(&other_slots.value);
        if !shared.0.is_empty() {
            let pin = Spanned::new(pin.name.value.clone(), text.span);
            let other = Spanned::new(other.name.value.clone(), other_slots.span);
            return Err(Box::new(PlacementProblem::OverlappingSlots { pin, other, slots: shared }));
        }
    }
    Ok(Some(Spanned::new(slots, text.span)))
}

/// The span of `range` within a string literal, or of the whole literal if it has escapes.
fn subspan(literal: Span, text: &str, range: &std::ops::Range<usize>) -> Span {
    // Without escapes, the literal is exactly the text and its two quotes.
    if literal.range().len() == text.len() + 2 {
        let start = literal.range().start + 1;
        Sources::span(literal.source, start + range.start..start + range.end)
    } else {
        literal
    }
}

/// Assigns names and ports to nodes.
pub(super) struct PortAllocator<'a> {
    host_table: &'a HostTable,
    /// The next port to try on each machine. A `u32`, so that it can count past the last port.
    next_port: Vec<u32>,
    /// The ports in the list of hosts that no node has yet.
    listed_ports: Vec<(HostId, u16)>,
    /// As machine and port.
    pinned_ports: BTreeSet<(usize, u16)>,
    used_names: BTreeSet<String>,
    /// The hosts on which ports ran out.
    exhausted: BTreeSet<usize>,
}

impl<'a> PortAllocator<'a> {
    pub(super) fn new<'n>(
        request: &PlacementRequest<'_>,
        host_table: &'a HostTable,
        nodes: impl Iterator<Item = &'n AssignedNode>,
    ) -> Self {
        let mut allocator = PortAllocator {
            host_table,
            next_port: vec![u32::from(request.base_port); host_table.machine_count()],
            listed_ports: request.hosts.iter().filter_map(|host| Some((host.id, host.port?))).collect(),
            pinned_ports: BTreeSet::new(),
            used_names: BTreeSet::new(),
            exhausted: BTreeSet::new(),
        };
        for pin in nodes.filter_map(|node| node.pin.as_ref()) {
            allocator.pinned_ports.insert((host_table.machine_of[pin.host_index], pin.port));
            allocator.listed_ports.retain(|listed| *listed != (host_table.id(pin.host_index), pin.port));
            allocator.used_names.insert(pin.name.value.clone());
        }
        allocator
    }

    /// The name and port of a node: the pin's, or the next that its host lists, or the next free ones on its machine.
    pub(super) fn allocate(&mut self, node: &AssignedNode) -> (String, u16) {
        if let Some(pin) = &node.pin {
            return (pin.name.value.clone(), pin.port);
        }
        let host = self.host_table.id(node.host_index);
        if let Some(index) = self.listed_ports.iter().position(|(listed, _)| *listed == host) {
            let (_, port) = self.listed_ports.remove(index);
            let name = format!("{}-{port}", self.host_table.name(node.host_index));
            self.used_names.insert(name.clone());
            return (name, port);
        }
        let machine = self.host_table.machine_of[node.host_index];
        loop {
            let port = u16::try_from(self.next_port[machine]).unwrap_or(MAX_PORT);
            if self.next_port[machine] > u32::from(MAX_PORT) {
                self.exhausted.insert(node.host_index);
            }
            let name = format!("{}-{port}", self.host_table.name(node.host_index));
            self.next_port[machine] += 1;
            // After the last port, names may repeat; running out of ports is reported.
            let out_of_ports = self.next_port[machine] > u32::from(MAX_PORT) + 1;
            if out_of_ports
                || (!self.pinned_ports.contains(&(machine, port)) && self.used_names.insert(name.clone()))
            {
                return (name, port);
            }
        }
    }

    /// Hosts on which ports ran out.
    pub(super) fn exhausted(self) -> Vec<PlacementProblem> {
        let hosts = self.exhausted.iter().map(|&host_index| self.host_table.name(host_index).to_owned());
        hosts.map(|host| PlacementProblem::NoPortsLeft { host }).collect()
    }
}
