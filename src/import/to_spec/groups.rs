//! Groups imported servers into deployments.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::instance::{ImportedInstance, same_host};
use super::{ConfigKind, ExistingServer};
use crate::spec::TopologyKind;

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
}

/// The smallest cluster that `redis-cli --cluster create` accepts.
const MIN_SHARDS: usize = 3;

/// One group for all cluster nodes, one for each primary with its replicas, and one for each standalone server.
pub(super) fn group_servers(instances: &[ImportedInstance<'_>]) -> Vec<ServerGroup> {
    let is_server =
        |instance: &ImportedInstance<'_>| matches!(instance.files.kind, ConfigKind::Server | ConfigKind::Acl);
    let servers = || (0..instances.len()).filter(|index| is_server(&instances[*index]));
    let mut groups = Vec::new();
    let mut cluster: Vec<usize> = servers().filter(|index| instances[*index].in_cluster).collect();
    if cluster.len() < MIN_SHARDS {
        cluster.clear();
    }
    if !cluster.is_empty() {
        let name = "cluster".to_owned();
        groups.push(ServerGroup {
            name,
            members: cluster.clone(),
            topology: TopologyKind::Cluster,
            unimported_primary: None,
            master_name: None,
        });
    }
    // Walks up a replication chain. `Err` holds the address of a primary whose file was not imported.
    let root_primary = |index: usize| {
        let mut index = index;
        for _ in 0..instances.len() {
            let Some((host, port)) = &instances[index].replica_of else { return Ok(index) };
            let Some(next) =
                servers().find(|other| *other != index && instances[*other].has_address(host, *port))
            else {
                return Err((host.clone(), *port));
            };
            index = next;
        }
        Ok(index)
    };
    let mut by_primary: BTreeMap<Result<usize, (String, u16)>, Vec<usize>> = BTreeMap::new();
    for index in servers().filter(|index| !cluster.contains(index)) {
        by_primary.entry(root_primary(index)).or_default().push(index);
    }
    for (primary, mut members) in by_primary {
        members.sort_by_key(|index| (Ok(*index) != primary, *index));
        let (host, port) = match &primary {
            Ok(index) => (instances[*index].address.clone().unwrap_or_default(), instances[*index].port),
            Err(primary) => primary.clone(),
        };
        let monitored_primaries = instances.iter().flat_map(|instance| &instance.monitored);
        let master_name = monitored_primaries
            .filter(|(_, monitored)| {
                monitored.primary.as_ref().is_some_and(|(address, monitored_port)| {
                    *monitored_port == port && (host.is_empty() || same_host(&address.value, &host))
                })
            })
            .map(|(name, _)| name.clone())
            .next();
        let topology = match (&master_name, members.len() > 1 || primary.is_err()) {
            (Some(_), _) => TopologyKind::Sentinel,
            (None, true) => TopologyKind::Replicated,
            (None, false) => TopologyKind::Standalone,
        };
        let name = master_name.clone().unwrap_or_else(|| name_from_path(instances[members[0]].files, "main"));
        groups.push(ServerGroup { name, members, topology, unimported_primary: primary.err(), master_name });
    }
    // Monitored primaries for which no server file was imported.
    for (name, monitored) in instances.iter().flat_map(|instance| &instance.monitored) {
        let has_group = groups.iter().any(|group| group.master_name.as_ref() == Some(name));
        if let Some((address, port)) = monitored.primary.as_ref().filter(|_| !has_group) {
            groups.push(ServerGroup {
                name: name.clone(),
                members: Vec::new(),
                topology: TopologyKind::Sentinel,
                unimported_primary: Some((address.value.clone(), *port)),
                master_name: Some(name.clone()),
            });
        }
    }
    // Deployments need different names.
    let mut taken = BTreeSet::new();
    for group in &mut groups {
        let base = group.name.clone();
        let mut names = std::iter::once(base.clone()).chain((2..).map(|number| format!("{base}-{number}")));
        group.name = names.find(|name| taken.insert(name.clone())).unwrap_or(base);
    }
    groups
}

/// Derives a name from the file name or else its directory, ignoring numbers and generic words.
pub(super) fn name_from_path(files: &ExistingServer, fallback: &str) -> String {
    const GENERIC_WORDS: [&str; 14] = [
        "redis",
        "valkey",
        "memcached",
        "sentinel",
        "server",
        "conf",
        "config",
        "etc",
        "default",
        "local",
        "node",
        "cluster",
        "master",
        "slave",
    ];
    let path = files.path();
    let parts = [path.file_stem(), path.parent().and_then(Path::file_name)];
    let words = parts.into_iter().flatten().map(|part| {
        let part = part.to_string_lossy().to_ascii_lowercase();
        let words = part.split(|c: char| !c.is_ascii_alphanumeric());
        let specific = words
            .filter(|word| !GENERIC_WORDS.contains(word) && !word.bytes().all(|byte| byte.is_ascii_digit()));
        specific.collect::<Vec<_>>().join("-")
    });
    words.into_iter().find(|name| !name.is_empty()).unwrap_or_else(|| fallback.to_owned())
}
