//! Helpers for the rules that ask what can fail at once, and what a set survives.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, Suggestion};
use cachewright_model::failover::{FailureDomain, can_be_promoted, majority, replication_groups};
use cachewright_model::spec::Survives;
use cachewright_model::{Fleet, HostId, Monitor, Node, Part, Server, ServerSet, Topology};
use cachewright_servers::names::{MIN_REPLICAS_MAX_LAG, MIN_REPLICAS_TO_WRITE};

/// Help text for a cluster in which one host or zone has at least half of the primaries. `places` is the number of
/// hosts or zones, depending on `kind`.
pub(super) fn help_to_spread_primaries(shards: usize, places: usize, kind: Survives) -> String {
    const PURPOSE: &str = "so that no failure takes down half of the primaries";
    let kind = kind.name();
    let needed = places_needed(shards);
    if places >= needed {
        return format!("spread the primaries evenly over the {kind}s, {PURPOSE}");
    }
    let help = format!("{shards} shards need {needed} {kind}s, {PURPOSE}");
    // An even number of shards can need more places than its odd neighbours: 4 need four zones, but 3 and 5 only three.
    if places >= places_needed(shards + 1) {
        return format!("{help}; with {places} {kind}s, {} or {} shards work", shards - 1, shards + 1);
    }
    help
}

/// How many hosts or zones a cluster needs so that a majority of its primaries survives the loss of any one.
fn places_needed(shards: usize) -> usize {
    let max_primaries_per_place = shards.saturating_sub(majority(shards)).max(1);
    shards.div_ceil(max_primaries_per_place)
}

/// Indexes a deployment's replication groups (a primary and its replicas) by host, to find those that a failure
/// affects.
pub(super) struct ReplicationGroupsByHost {
    /// The node indexes of each primary and its replicas.
    groups: Vec<(usize, Vec<usize>)>,
    /// Indexes into `groups`.
    by_host: BTreeMap<HostId, Vec<usize>>,
}

impl ReplicationGroupsByHost {
    pub(super) fn new(deployment: &ServerSet) -> Self {
        let groups = replication_groups(deployment);
        let mut by_host: BTreeMap<HostId, Vec<usize>> = BTreeMap::new();
        for (index, (primary, replicas)) in groups.iter().enumerate() {
            for node in std::iter::once(primary).chain(replicas) {
                if let Some(node) = deployment.nodes.get(*node) {
                    by_host.entry(node.host).or_default().push(index);
                }
            }
        }
        ReplicationGroupsByHost { groups, by_host }
    }

    /// The groups with a node in a domain, each with its index.
    pub(super) fn affected_by(
        &self,
        domain: &FailureDomain<'_>,
    ) -> impl Iterator<Item = (usize, &(usize, Vec<usize>))> {
        let by_host = domain.hosts.iter().filter_map(|host| self.by_host.get(host));
        let affected: BTreeSet<usize> = by_host.flatten().copied().collect();
        affected.into_iter().filter_map(|index| Some((index, self.groups.get(index)?)))
    }
}

/// Every node that is or can become a primary, with the number of replicas that it then has.
pub(super) fn possible_primaries(deployment: &ServerSet) -> Vec<(&Node, usize)> {
    if deployment.is_standalone() {
        return deployment.nodes.iter().map(|node| (node, 0)).collect();
    }
    let mut primaries = Vec::new();
    for (primary, replicas) in replication_groups(deployment) {
        let initial = deployment.nodes.get(primary);
        let promotable = replicas
            .iter()
            .filter_map(|replica| deployment.nodes.get(*replica))
            .filter(|node| can_be_promoted(deployment, node));
        primaries.extend(initial.into_iter().chain(promotable).map(|node| (node, replicas.len())));
    }
    primaries
}

/// How many replicas a node needs to accept writes; `None` if it needs none.
pub(super) fn min_replicas_to_write(server: &Server<'_>) -> Option<i128> {
    let required = server.config.configured_integer(MIN_REPLICAS_TO_WRITE).filter(|number| *number > 0)?;
    // `min-replicas-max-lag 0` also disables the requirement (`refreshGoodSlavesCount` in replication.c).
    (server.config.configured_integer(MIN_REPLICAS_MAX_LAG) != Some(0)).then_some(required)
}

/// Whether any node of a deployment needs replicas to accept writes.
pub(super) fn requires_replicas_to_write(deployment: &ServerSet) -> bool {
    deployment.servers().any(|server| min_replicas_to_write(&server).is_some())
}

/// What a deployment promises to survive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultTolerance {
    /// `survives` is not set.
    Undeclared,
    /// It does not have to survive anything, or `survives` could not be read.
    Nothing,
    /// The failure of any one host or zone, which `does-not-survive` verifies.
    HostOrZone,
}

pub(super) fn fault_tolerance(deployment: &ServerSet) -> FaultTolerance {
    match deployment.intent.survives.map(|survives| survives.value) {
        None if deployment.lacks(&[Part::Survives]) => FaultTolerance::Nothing,
        None => FaultTolerance::Undeclared,
        Some(Survives::Nothing) => FaultTolerance::Nothing,
        Some(Survives::Host | Survives::Zone) => FaultTolerance::HostOrZone,
    }
}

/// The minimum number of sentinels that keeps a majority when one fails.
pub(super) const MIN_SENTINELS: usize = 3;

/// The number of sentinels in the spec.
pub(super) fn sentinel_count(set: &ServerSet) -> usize {
    set.listed_hosts.map_or(0, |hosts| hosts.value).max(set.nodes.len())
}

/// Each Sentinel deployment with its monitor settings and its sentinel set. Skips those with unresolved sentinels.
pub(super) fn monitored_deployments<'m>(
    fleet: &Fleet<'m>,
) -> impl Iterator<Item = (&'m ServerSet, &'m Monitor, &'m ServerSet)> {
    fleet.servers().filter_map(|deployment| {
        let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
        let set = fleet.whole_sentinel_set(&monitor.sentinel_set.value)?;
        Some((deployment, monitor, set))
    })
}

/// Where the sentinels of a set are listed.
pub(super) fn sentinel_hosts_span(set: &ServerSet) -> Span {
    set.listed_hosts.map_or(set.name.span, |hosts| hosts.span)
}

/// Suggests a Sentinel setting for a monitored primary.
pub(super) fn sentinel_suggestion(monitor: &Monitor, name: &str, value: i128) -> Suggestion {
    Suggestion::SetSentinel { primary: monitor.master_name.clone(), name: name.to_owned(), value }
}
