//! What can be wrong with a placement, and how it is reported.
//!
//! A *pin* is an entry of the spec that fixes a cluster node's host, port, shard and role. Hosts with the same address
//! are one *machine*.

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match};

use super::AssignedNode;
use super::hosts::HostTable;
use crate::Slots;

/// A problem with a placement. In a conflict between two pins, `pin` is the later one and `other` the earlier one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PlacementProblem {
    /// A pin on a host that the deployment does not list.
    UnknownHost { pin: Spanned<String>, host: Spanned<String> },
    /// A pin to a shard beyond the last one.
    NoSuchShard {
        pin: Spanned<String>,
        shard: Spanned<i64>,
        /// The number of shards.
        shards: u16,
    },
    /// Two pins on one port of a machine.
    SamePort { pin: Spanned<String>, other: Spanned<String>, port: Spanned<u16> },
    /// Two pinned primaries in one shard.
    TwoPrimaries { pin: Spanned<String>, other: Spanned<String>, shard: u16, role: Span },
    /// More pinned replicas in a shard than `replicas` allows.
    TooManyReplicas {
        /// The superfluous pin.
        pin: Spanned<String>,
        /// The shard's other pinned replicas.
        others: Vec<Spanned<String>>,
        shard: u16,
        /// The number of replicas per shard.
        replicas: u16,
        role: Span,
    },
    /// Slots on the pin of a replica.
    SlotsOnReplica { pin: Spanned<String>, slots: Span },
    InvalidSlots {
        pin: Spanned<String>,
        /// The invalid part.
        span: Span,
        reason: &'static str,
    },
    /// Slots assigned by two pins. The spans are those of their `slots` values.
    OverlappingSlots { pin: Spanned<String>, other: Spanned<String>, slots: Slots },
    /// Slots that are left unassigned when every shard has pinned slots.
    UnassignedSlots {
        slots: Slots,
        /// The last pin with slots.
        pin: Spanned<String>,
    },
    /// A shard without slots, because the pins of the others have them all.
    ShardWithoutSlots {
        shard: u16,
        /// The pin with the most slots.
        pin: Option<Spanned<String>>,
    },
    /// A replica on its primary's machine.
    SharedMachine {
        /// The shard, counted from 1.
        shard: u16,
        /// The primary's host.
        primary: String,
        /// The replica's host.
        replica: String,
        /// The pins of the primary and the replica, if both are pinned.
        pins: Option<(Spanned<String>, Spanned<String>)>,
        /// All hosts of the deployment are one machine, which is clearly intended.
        only_machine: bool,
    },
    /// All nodes of a shard in one zone although the cluster's hosts span several zones.
    SharedZone {
        /// The shard, counted from 1.
        shard: u16,
        /// The primary's host.
        primary: String,
    },
    /// No ports left on a host; a cluster node's port must be at most 55535, because its bus port is 10000 higher.
    NoPortsLeft { host: String },
}

impl PlacementProblem {
    /// Converts the problem to a diagnostic. `span` (the deployment's host list) is used if no pin is at fault.
    /// Returns `None` for a cluster on a single machine, which is clearly intended.
    pub(crate) fn diagnostic(&self, deployment: &str, span: Span, hosts: &[&str]) -> Option<Diagnostic> {
        // Each of these handles some of the variants, and returns `None` for the others.
        let diagnostic = self
            .pin_diagnostic(hosts)
            .or_else(|| self.slot_diagnostic(span))
            .or_else(|| self.host_diagnostic(span))?;
        Some(diagnostic.owned_by(deployment))
    }

    fn pin_diagnostic(&self, hosts: &[&str]) -> Option<Diagnostic> {
        Some(match self {
            PlacementProblem::UnknownHost { pin, host } => {
                let title = format!(
                    "`{}` is pinned to `{}`, which is not a host of the deployment",
                    pin.value, host.value
                );
                let similar = closest_match(&host.value, hosts.iter().copied());
                let help = similar.map(|similar| format!("did you mean `{similar}`?"));
                Diagnostic::new(builtin::REPLICA_PLACEMENT, host.span, title)
                    .help(help.unwrap_or_else(|| "add the host to `hosts`, or remove the pin".to_owned()))
            }
            PlacementProblem::NoSuchShard { pin, shard, shards } => {
                let title = format!(
                    "`{}` is pinned to shard {}, but `shards` is only {shards}",
                    pin.value, shard.value
                );
                Diagnostic::new(builtin::REPLICA_PLACEMENT, shard.span, title)
                    .help("raise `shards`, or run `cachewright place SPEC -o PINS`, which removes the pin")
            }
            PlacementProblem::SamePort { pin, other, port } => {
                let title = format!(
                    "`{}` and `{}` are pinned to the same machine and the same port, {}",
                    other.value, pin.value, port.value
                );
                Diagnostic::new(builtin::PORT_CLASH, port.span, title)
                    .related(other.span, "the other pin")
                    .help("use another port for one of them")
            }
            PlacementProblem::TwoPrimaries { pin, other, shard, role } => {
                let title = format!(
                    "`{}` and `{}` are both pinned as primary of shard {shard}",
                    other.value, pin.value
                );
                Diagnostic::new(builtin::REPLICA_PLACEMENT, *role, title)
                    .related(other.span, "the other primary")
                    .help("make one of them a replica: this is only the initial role")
            }
            PlacementProblem::TooManyReplicas { pin, others, shard, replicas, role } => {
                let title = format!(
                    "`{}` is one replica too many for shard {shard}: `replicas` is {replicas}",
                    pin.value
                );
                let mut diagnostic = Diagnostic::new(builtin::REPLICA_PLACEMENT, *role, title);
                for other in others {
                    diagnostic = diagnostic.related(other.span, "another replica of the shard");
                }
                diagnostic.help("raise `replicas`, or remove a pin")
            }
            _ => return None,
        })
    }

    fn slot_diagnostic(&self, span: Span) -> Option<Diagnostic> {
        Some(match self {
            PlacementProblem::SlotsOnReplica { pin, slots } => {
                let title = format!("`{}` is a replica and cannot have slots", pin.value);
                Diagnostic::new(builtin::REPLICA_PLACEMENT, *slots, title)
                    .help("write `slots` on the pin of the shard's primary")
            }
            PlacementProblem::InvalidSlots { pin, span, reason } => {
                let title = format!("the slots of `{}` are invalid", pin.value);
                Diagnostic::new(builtin::INVALID_FIELD, *span, title).help(*reason)
            }
            PlacementProblem::OverlappingSlots { pin, other, slots } => {
                let title = format!("`{}` and `{}` both have the slots {slots}", other.value, pin.value);
                Diagnostic::new(builtin::REPLICA_PLACEMENT, pin.span, title)
                    .related(other.span, "the other pin's slots")
                    .help("assign each slot to one shard")
            }
            PlacementProblem::UnassignedSlots { slots, pin } => {
                let title = format!("the slots {slots} are not assigned to any shard");
                Diagnostic::new(builtin::REPLICA_PLACEMENT, pin.span, title)
                    .help("add them to the pin of a primary")
                    .note("a cluster with unassigned slots refuses all queries (`cluster-require-full-coverage`)")
            }
            PlacementProblem::ShardWithoutSlots { shard, pin } => {
                let title = format!("shard {shard} has no slots: the pins of the other shards have them all");
                let span = pin.as_ref().map_or(span, |pin| pin.span);
                let help = "run `cachewright place SPEC -o PINS`, which unpins the slots so that all shards share them";
                Diagnostic::new(builtin::REPLICA_PLACEMENT, span, title).help(help)
            }
            _ => return None,
        })
    }

    fn host_diagnostic(&self, span: Span) -> Option<Diagnostic> {
        Some(match self {
            PlacementProblem::SharedMachine { shard, primary, replica, pins, only_machine: false } => {
                let title = match pins {
                    Some((primary_pin, replica_pin)) => format!(
                        "`{}` is pinned to the machine of its primary `{}`",
                        replica_pin.value, primary_pin.value
                    ),
                    None if primary == replica => {
                        format!("shard {shard} has a replica on its primary's host `{primary}`")
                    }
                    None => format!(
                        "shard {shard} has a replica on its primary's machine (`{primary}` and `{replica}`)"
                    ),
                };
                let span = pins.as_ref().map_or(span, |(_, replica_pin)| replica_pin.span);
                let diagnostic = Diagnostic::new(builtin::REPLICA_PLACEMENT, span, title)
                    .note("when the machine fails, the shard loses both its primary and this replica");
                match pins {
                    Some((primary_pin, _)) => diagnostic
                        .related(primary_pin.span, "the primary")
                        .help("pin one of them to another host"),
                    None => diagnostic.help("add other hosts, or list this one fewer times"),
                }
            }
            PlacementProblem::SharedZone { shard, primary } => {
                let title =
                    format!("all nodes of shard {shard} are in one zone, that of the host `{primary}`");
                Diagnostic::new(builtin::DOES_NOT_SURVIVE, span, title).help("add hosts in other zones")
            }
            PlacementProblem::NoPortsLeft { host } => {
                let title = format!("the ports of the nodes on `{host}` would exceed 55535");
                Diagnostic::new(builtin::INVALID_FIELD, span, title)
                    .help("choose a lower `port`")
                    .note("the bus port of a cluster node is 10000 higher")
            }
            // All hosts are one machine: clearly intended.
            _ => return None,
        })
    }
}

/// Finds replicas on their primary's machine, and shards confined to one of several zones.
pub(super) fn find_colocated(
    host_table: &HostTable,
    shards: &[Vec<AssignedNode>],
    problems: &mut Vec<PlacementProblem>,
) {
    let name = |node: &AssignedNode| host_table.name(node.host_index).to_owned();
    for (nodes, shard) in shards.iter().zip(1..) {
        let Some((primary, replicas)) = nodes.split_first() else { continue };
        let machine = host_table.machine_of[primary.host_index];
        let zone = host_table.zone_of[primary.host_index];
        if let Some(replica) = replicas.iter().find(|node| host_table.machine_of[node.host_index] == machine)
        {
            let pins = primary.pin.as_ref().zip(replica.pin.as_ref());
            problems.push(PlacementProblem::SharedMachine {
                shard,
                primary: name(primary),
                replica: name(replica),
                pins: pins
                    .map(|(primary_pin, replica_pin)| (primary_pin.name.clone(), replica_pin.name.clone())),
                only_machine: host_table.machine_count() == 1,
            });
        } else if host_table.zone_count() > 1
            && !replicas.is_empty()
            && replicas.iter().all(|node| host_table.zone_of[node.host_index] == zone)
        {
            problems.push(PlacementProblem::SharedZone { shard, primary: name(primary) });
        }
    }
}
