//! Groups imported servers into deployments and sentinel sets.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::is_loopback;
use cachewright_model::spec::TopologyKind;

use super::ConfigKind;
use super::addresses::{find_server, is_address};
use super::instance::ImportedInstance;
use super::names::{common_name, deployment_name, unique_name};
use crate::readers::live::LiveServerInfo;
use crate::server::sanitize_name;

/// Servers that become one deployment.
#[derive(Debug)]
pub(super) struct ServerGroup {
    pub(super) name: String,
    /// Indexes of instances, the initial primary first.
    pub(super) members: Vec<usize>,
    pub(super) topology: TopologyKind,
    /// Host and port of the primary, if its file was not imported.
    pub(super) unimported_primary: Option<(String, u16)>,
    /// Its master name in Sentinel.
    pub(super) master_name: Option<String>,
    /// Indexes of the sentinels that monitor it.
    pub(super) sentinels: Vec<usize>,
    /// Whether the roles are decided at run time, so that the first pod was taken as the primary.
    pub(super) is_primary_assumed: bool,
}

/// The smallest cluster that `redis-cli --cluster create` accepts.
const MIN_SHARDS: usize = 3;

/// The start of a replication chain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Primary {
    Imported(usize),
    Unimported(String, u16),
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
}

/// One group for each cluster, for each primary with its replicas, and for the copies of each standalone server.
pub(super) fn group_servers(instances: &[ImportedInstance<'_>]) -> Vec<ServerGroup> {
    let mut groups = clusters(instances);
    let clustered: BTreeSet<usize> = groups.iter().flat_map(|group| group.members.clone()).collect();
    let upstreams: Vec<_> = instances.iter().map(|instance| upstream(instances, instance)).collect();
    let mut by_primary: BTreeMap<Primary, Vec<usize>> = BTreeMap::new();
    for (index, instance) in instances.iter().enumerate() {
        if instance.is_data_server() && !clustered.contains(&index) {
            by_primary.entry(root_primary(&upstreams, index)).or_default().push(index);
        }
    }
    groups.extend(by_primary.into_iter().map(|(root, members)| replication_group(instances, root, members)));
    add_monitors(instances, &mut groups);
    groups.dedup_by(|next, first| {
        let is_copy = [first.topology, next.topology] == [TopologyKind::Standalone; 2]
            && instances[next.members[0]].is_copy_of(&instances[first.members[0]]);
        if is_copy {
            first.members.append(&mut next.members);
        }
        is_copy
    });
    let mut taken = BTreeSet::new();
    for group in &mut groups {
        group.name = unique_name(&group.name, |name| taken.contains(name));
        taken.insert(group.name.clone());
    }
    groups
}

/// The indexes of the sentinels of each set. Sentinels that monitor the same group are in the same set.
pub(super) fn group_sentinels(instances: &[ImportedInstance<'_>], groups: &[ServerGroup]) -> Vec<Vec<usize>> {
    let mut sets: Vec<BTreeSet<usize>> = Vec::new();
    for group in groups.iter().filter(|group| !group.sentinels.is_empty()) {
        let overlapping = sets.extract_if(.., |set| group.sentinels.iter().any(|index| set.contains(index)));
        let merged = overlapping.flatten().chain(group.sentinels.iter().copied()).collect();
        sets.push(merged);
    }
    let is_idle = |index: &usize| {
        instances[*index].server.kind == ConfigKind::Sentinel && !sets.iter().any(|set| set.contains(index))
    };
    let idle = (0..instances.len()).filter(is_idle).collect();
    sets.push(idle);
    sets.into_iter().filter(|set| !set.is_empty()).map(Vec::from_iter).collect()
}

/// Configuration does not say which cluster a node joins, so containers are grouped by their names.
fn clusters(instances: &[ImportedInstance<'_>]) -> Vec<ServerGroup> {
    let mut by_name: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, node) in instances.iter().enumerate().filter(|(_, node)| node.in_cluster) {
        let id = node.server.live.as_ref().and_then(LiveServerInfo::cluster_id);
        by_name.entry((common_name(node, "cluster"), id)).or_default().push(index);
    }
    let cluster = |name, members| ServerGroup::new(name, members, TopologyKind::Cluster);
    let (mut clusters, mut others) = (Vec::new(), Vec::new());
    for ((name, id), members) in by_name {
        if members.len() >= MIN_SHARDS {
            clusters.push(cluster(name, members));
        } else if id.is_none() {
            others.extend(members);
        }
    }
    // Too few nodes for a cluster of their own: they form one together, or belong to the only other cluster.
    if others.len() >= MIN_SHARDS {
        clusters.push(cluster("cluster".to_owned(), others));
    } else if let [only] = clusters.as_mut_slice() {
        only.members.extend(others);
    }
    clusters
}

/// The server that `server` replicates from.
fn upstream(instances: &[ImportedInstance<'_>], server: &ImportedInstance<'_>) -> Option<Primary> {
    // Pods with a sentinel beside the server get their roles at run time. Assume that the first pod is the primary.
    let imported = declared_upstream(instances, server).or_else(|| {
        find_in_pod(instances, server, ConfigKind::Sentinel)?;
        instances.iter().position(|first| first.is_copy_of(server))
    });
    let unimported = || server.replica_of.clone().map(|(host, port)| Primary::Unimported(host, port));
    imported.map(Primary::Imported).or_else(unimported)
}

fn declared_upstream(instances: &[ImportedInstance<'_>], server: &ImportedInstance<'_>) -> Option<usize> {
    let (host, port) = server.replica_of.as_ref()?;
    find_server(instances, server, host, *port)
        .filter(|found| !std::ptr::eq(&raw const instances[*found], server))
}

fn find_in_pod(
    instances: &[ImportedInstance<'_>],
    pod: &ImportedInstance<'_>,
    kind: ConfigKind,
) -> Option<usize> {
    if !pod.is_in_pod() {
        return None;
    }
    instances.iter().position(|other| other.server.kind == kind && pod.shares_loopback_with(other))
}

fn root_primary(upstreams: &[Option<Primary>], mut index: usize) -> Primary {
    // The limit ends cycles.
    for _ in upstreams {
        match &upstreams[index] {
            Some(Primary::Imported(next)) => index = *next,
            Some(unimported) => return unimported.clone(),
            None => break,
        }
    }
    Primary::Imported(index)
}

fn replication_group(
    instances: &[ImportedInstance<'_>],
    primary: Primary,
    mut members: Vec<usize>,
) -> ServerGroup {
    members.sort_by_key(|index| Primary::Imported(*index) != primary);
    let name = deployment_name(&instances[members[0]], "main");
    let mut group = ServerGroup::new(name, members, TopologyKind::Replicated);
    match primary {
        Primary::Unimported(host, port) => group.unimported_primary = Some((host, port)),
        Primary::Imported(_) if group.members.len() == 1 => group.topology = TopologyKind::Standalone,
        Primary::Imported(_) => {
            let is_undeclared = |index: &usize| declared_upstream(instances, &instances[*index]).is_none();
            group.is_primary_assumed = group.members[1..].iter().any(is_undeclared);
        }
    }
    group
}

/// Assigns each sentinel to the groups that it monitors. A primary without a file gets a group without members.
fn add_monitors(instances: &[ImportedInstance<'_>], groups: &mut Vec<ServerGroup>) {
    for (index, sentinel) in instances.iter().enumerate() {
        for (name, monitored) in &sentinel.monitored {
            let address = monitored.primary.as_ref().map(|(host, port)| (host.value.clone(), *port));
            let position = match monitored_group(instances, groups, sentinel, name, address.as_ref()) {
                Some(position) => position,
                None if address.is_none() => continue,
                None => {
                    let empty = ServerGroup::new("main".to_owned(), Vec::new(), TopologyKind::Sentinel);
                    groups.push(ServerGroup { unimported_primary: address, ..empty });
                    groups.len() - 1
                }
            };
            let group = &mut groups[position];
            if group.topology != TopologyKind::Cluster
                && group.master_name.get_or_insert(name.clone()) == name
            {
                if !sentinel.withheld_words.contains(name) {
                    group.name = sanitize_name(name);
                }
                group.topology = TopologyKind::Sentinel;
                group.sentinels.push(index);
            }
        }
    }
}

fn monitored_group(
    instances: &[ImportedInstance<'_>],
    groups: &[ServerGroup],
    sentinel: &ImportedInstance<'_>,
    name: &str,
    address: Option<&(String, u16)>,
) -> Option<usize> {
    let server = address.and_then(|(host, port)| find_server(instances, sentinel, host, *port));
    // If the address matches nothing, a sentinel with one primary probably monitors the server in its own pod.
    let only_neighbor = || {
        if sentinel.monitored.len() == 1 {
            find_in_pod(instances, sentinel, ConfigKind::Server)
        } else {
            None
        }
    };
    if let Some(server) = server.or_else(only_neighbor) {
        return groups.iter().position(|group| group.members.contains(&server));
    }
    let (host, port) = address?;
    let may_be_monitored = |group: &ServerGroup| match &group.master_name {
        Some(other) if other != name => false,
        Some(_) if is_loopback(host) || !is_address(host) => true,
        // A file that does not state its address may be on any host.
        _ => group.members.first().map(|index| &instances[*index]).is_some_and(|primary| {
            group.unimported_primary.is_none() && primary.address.is_none() && primary.port == *port
        }),
    };
    let same_primary = groups.iter().position(|group| group.unimported_primary.as_ref() == address);
    same_primary.or_else(|| groups.iter().position(may_be_monitored))
}
