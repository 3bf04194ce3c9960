//! A *failure domain* is a group of hosts that fail together: one machine, or one zone. The key `survives` of a
//! deployment says which kind of failure it must survive.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::spec::Survives;
use crate::{Fleet, HostId, Node, ServerSet, Topology};

/// Failure domains are sorted in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum DomainKind {
    Zone,
    Host,
}

/// Hosts that fail together.
pub struct FailureDomain<'m> {
    kind: DomainKind,
    name: &'m str,
    pub hosts: BTreeSet<HostId>,
}

/// For messages: the host `cache-a`.
impl fmt::Display for FailureDomain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} `{}`", self.kind, self.name)
    }
}

impl FailureDomain<'_> {
    pub fn contains(&self, node: &Node) -> bool {
        self.hosts.contains(&node.host)
    }

    /// For messages: "the failure of the host `cache-a`".
    pub fn describe_failure(&self) -> String {
        format!("the failure of {self}")
    }
}

/// The hosts that can fail together, by name: each machine, or each zone. A host without a zone counts as its own zone.
pub fn failure_domains<'m>(
    fleet: &Fleet<'m>,
    deployment: &ServerSet,
    survives: Survives,
) -> Vec<FailureDomain<'m>> {
    let set = match &deployment.topology {
        Topology::Sentinel { monitor, .. } => fleet.whole_sentinel_set(&monitor.sentinel_set.value),
        _ => None,
    };
    let nodes = deployment.nodes.iter().chain(set.map_or(&[][..], |set| &set.nodes));
    let hosts: BTreeSet<HostId> = nodes.map(|node| node.host).collect();
    let mut domains: BTreeMap<(DomainKind, &str), FailureDomain<'_>> = BTreeMap::new();
    for id in hosts {
        let host = fleet.host(id);
        let (kind, key, name) = match host.zone() {
            Some(zone) if survives == Survives::Zone => (DomainKind::Zone, zone, zone),
            // Hosts with the same address are one machine, which gets the name of the first.
            _ => (DomainKind::Host, fleet.machine_address(id), host.name.value.as_str()),
        };
        let domain = domains.entry((kind, key)).or_insert_with(|| FailureDomain {
            kind,
            name,
            hosts: BTreeSet::new(),
        });
        domain.hosts.insert(id);
    }
    domains.into_values().collect()
}
