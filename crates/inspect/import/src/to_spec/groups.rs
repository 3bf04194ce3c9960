//! Groups the imported servers into deployments and sentinel sets, based on the links that the [`Resolver`] finds.

use std::collections::BTreeSet;

use cachewright_live::{ClusterNode, ClusterNodes};
use cachewright_model::peers::{Address, Primary, ReplicaSet, Resolver};
use cachewright_model::spec::{Platform, TopologyKind, sanitize_name};
use cachewright_scan::ConfigKind;
use cachewright_scan::server::names::{UNNAMED_CLUSTER, deployment_name};

use super::instance::ImportedInstance;
use super::names::{name_on, unique_name};

/// Servers that become one deployment.
#[derive(Debug)]
pub(super) struct ServerGroup {
    pub(super) name: String,
    /// Indexes of instances, the initial primary first.
    pub(super) members: Vec<usize>,
    pub(super) topology: TopologyKind,
    /// The address of the primary, if its file was not imported.
    pub(super) unimported_primary: Option<Address>,
    /// Its master name in Sentinel.
    pub(super) master_name: Option<String>,
    /// Indexes of the sentinels that monitor it.
    pub(super) sentinels: Vec<usize>,
    /// Whether the roles are decided at run time, so that the first pod was taken as the primary.
    pub(super) is_primary_assumed: bool,
}

impl ServerGroup {
    fn new(name: String, members: Vec<usize>, topology: TopologyKind) -> Self {
        ServerGroup {
            name,
            members,
            topology,
            unimported_primary: None,
            master_name: None,
            sentinels: Vec::new(),
            is_primary_assumed: false,
        }
    }

    /// The line that the other members have in `CLUSTER NODES` for the running node `index`. It is found by ID, or else
    /// by address, because a node has a new ID after a hard reset.
    pub(super) fn line_for<'i>(
        &self,
        index: usize,
        instances: &'i [ImportedInstance<'_>],
        resolver: &Resolver,
    ) -> Option<&'i ClusterNode> {
        let own_id = &cluster_view(&instances[index])?.myself().id;
        let mut at_address = None;
        for reporter in self.members.iter().filter(|member| **member != index) {
            let reporter = &instances[*reporter];
            for node in cluster_view(reporter).into_iter().flat_map(ClusterNodes::others) {
                if node.id == *own_id {
                    return Some(node);
                }
                if node.has_address() && resolver.resolve(&reporter.endpoint, &node.address()) == Some(index)
                {
                    at_address = Some(node);
                }
            }
        }
        at_address
    }

    /// The platform of the group's servers. A group with no server in the input runs on hosts.
    pub(super) fn platform(&self, instances: &[ImportedInstance<'_>]) -> Platform {
        self.members.first().map_or_else(Platform::default, |first| instances[*first].platform)
    }
}

/// The instance's reply to `CLUSTER NODES`. `None` unless it is a running server in cluster mode.
pub(super) fn cluster_view<'i>(instance: &'i ImportedInstance<'_>) -> Option<&'i ClusterNodes> {
    instance.server.live.as_ref()?.observed.cluster_nodes()
}

/// One group for each cluster, for each primary with its replicas, and for the copies of each standalone server.
pub(super) fn group_servers(instances: &[ImportedInstance<'_>], resolver: &Resolver) -> Vec<ServerGroup> {
    let mut groups = Vec::new();
    for cluster in resolver.clusters() {
        let name = cluster.name.unwrap_or_else(|| UNNAMED_CLUSTER.to_owned());
        groups.push(ServerGroup::new(name, cluster.nodes, TopologyKind::Cluster));
    }
    add_listed_nodes(instances, resolver, &mut groups);
    let clustered: BTreeSet<usize> = groups.iter().flat_map(|group| group.members.clone()).collect();
    let mut sets = resolver.sets();
    add_listed_replicas(instances, resolver, &mut sets);
    for set in sets {
        let members: Vec<usize> = set.servers().filter(|index| !clustered.contains(index)).collect();
        // A primary that only sentinels mention still becomes a deployment, without members.
        let is_only_monitored = set.known_primary().is_none() && !set.sentinels.is_empty();
        if !members.is_empty() || is_only_monitored {
            groups.push(replication_group(instances, resolver, set, members));
        }
    }

    // Merges the copies of a standalone server, such as the containers of a scaled service.
    groups.dedup_by(|next, first| {
        let is_copy = [first.topology, next.topology] == [TopologyKind::Standalone; 2]
            && instances[next.members[0]].endpoint.is_copy_of(&instances[first.members[0]].endpoint);
        if is_copy {
            first.members.append(&mut next.members);
        }
        is_copy
    });

    // Give each group a stable order of members, and a unique name.
    let mut taken = BTreeSet::new();
    for group in &mut groups {
        if group.topology != TopologyKind::Cluster && group.unimported_primary.is_none() {
            sort_by_port(instances, &mut group.members);
        }
        group.name = unique_name(&name_on(group.platform(instances), &group.name, instances), |name| {
            taken.contains(name)
        });
        taken.insert(group.name.clone());
    }
    groups
}

/// Adds each node to the cluster that lists it.
///
/// After `CLUSTER RESET`, a node knows no others, but its cluster still lists it. It must not be in the spec twice.
fn add_listed_nodes(instances: &[ImportedInstance<'_>], resolver: &Resolver, clusters: &mut [ServerGroup]) {
    for index in 0..instances.len() {
        if clusters.iter().any(|cluster| cluster.members.contains(&index)) {
            continue;
        }
        let listing =
            clusters.iter_mut().find(|cluster| cluster.line_for(index, instances, resolver).is_some());
        if let Some(cluster) = listing {
            cluster.members.push(index);
        }
    }
}

/// Adds each server that has no role in its file to the set whose sentinels list it as a replica. They assign its role.
fn add_listed_replicas(instances: &[ImportedInstance<'_>], resolver: &Resolver, sets: &mut Vec<ReplicaSet>) {
    let is_alone = |set: &mut ReplicaSet| set.replicas.is_empty() && set.sentinels.is_empty();
    let mut alone: Vec<ReplicaSet> = sets.extract_if(.., is_alone).collect();
    for set in sets.iter_mut() {
        for (index, name) in &set.sentinels {
            let sentinel = &instances[*index];
            for (host, port) in sentinel.monitor(name).replicas {
                let listed = resolver.resolve(&sentinel.endpoint, &Address { host, port });
                let Some(listed) = listed.filter(|index| instances[*index].server.live.is_none()) else {
                    continue;
                };
                if alone.extract_if(.., |other| other.known_primary() == Some(listed)).count() > 0 {
                    set.replicas.push(listed);
                }
            }
        }
    }
    sets.extend(alone);
    sets.sort_by(|a, b| a.primary.cmp(&b.primary));
}

/// The indexes of the sentinels of each set. Sentinels that monitor the same group are in the same set.
pub(super) fn group_sentinels(instances: &[ImportedInstance<'_>], groups: &[ServerGroup]) -> Vec<Vec<usize>> {
    let mut sets: Vec<BTreeSet<usize>> = Vec::new();
    for group in groups.iter().filter(|group| !group.sentinels.is_empty()) {
        let overlapping = sets.extract_if(.., |set| group.sentinels.iter().any(|index| set.contains(index)));
        let merged = overlapping.flatten().chain(group.sentinels.iter().copied()).collect();
        sets.push(merged);
    }
    // The sentinels that monitor nothing form one more set.
    let is_idle = |index: &usize| {
        instances[*index].server.kind == ConfigKind::Sentinel && !sets.iter().any(|set| set.contains(index))
    };
    let idle = (0..instances.len()).filter(is_idle).collect();
    sets.push(idle);
    let mut sets: Vec<Vec<usize>> =
        sets.into_iter().filter(|set| !set.is_empty()).map(Vec::from_iter).collect();
    for set in &mut sets {
        sort_by_port(instances, set);
    }
    sets
}

/// Sorts running servers by port, starting from the first one's. They are found in any order, and
/// the names of their nodes must not depend on that.
fn sort_by_port(instances: &[ImportedInstance<'_>], members: &mut [usize]) {
    if let Some(first) = members.first().map(|index| &instances[*index])
        && first.server.live.is_some()
    {
        // With `wrapping_sub`, the first member stays first, and lower ports go to the end.
        members.sort_by_key(|index| instances[*index].port.wrapping_sub(first.port));
    }
}

/// The deployment for a primary and its replicas. `members` are the servers of `set` that are not in a cluster.
fn replication_group(
    instances: &[ImportedInstance<'_>],
    resolver: &Resolver,
    set: ReplicaSet,
    members: Vec<usize>,
) -> ServerGroup {
    const UNNAMED: &str = "main";
    let name = match members.first() {
        Some(first) => deployment_name(instances[*first].server, UNNAMED),
        None => UNNAMED.to_owned(),
    };
    let mut group = ServerGroup::new(name, members, TopologyKind::Replicated);
    match set.primary {
        Primary::Unseen(address) => group.unimported_primary = Some(address),
        Primary::Known(_) if group.members.len() == 1 => group.topology = TopologyKind::Standalone,
        Primary::Known(_) => {
            let names_its_primary = |index: &usize| {
                let replica = &instances[*index].endpoint;
                let named = replica.replicaof.as_ref().and_then(|address| resolver.resolve(replica, address));
                named.is_some_and(|primary| primary != *index)
            };
            group.is_primary_assumed = !group.members[1..].iter().all(names_its_primary);
        }
    }
    for (index, name) in set.sentinels {
        // A deployment has one name in Sentinel.
        if *group.master_name.get_or_insert_with(|| name.clone()) != name {
            continue;
        }
        // The master name becomes the deployment's name, unless it is confidential or unknown.
        if !instances[index].withheld_words.contains(&name) {
            group.name = sanitize_name(&name);
        }
        group.topology = TopologyKind::Sentinel;
        group.sentinels.push(index);
    }
    group
}
