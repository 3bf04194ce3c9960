//! Builds the template data from a model.

use std::collections::BTreeMap;

use cachewright_model::spec::ArtifactEngine;
use cachewright_model::{ConfigValue, Deployment, Host, Model, Monitor, NodeId, Setting, Topology};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::{DIR, TLS_PORT};
use cachewright_servers::value::Value;

use super::super::server_conf::is_server_managed;
use super::{DeploymentData, HostData, NodeData, SharedValue, TlsData, WatchData};

/// The template data of all deployments and Sentinel sets.
#[derive(Debug, Default)]
pub(crate) struct FleetData {
    /// The deployments of Redis, Valkey and memcached, by name.
    pub(crate) deployments: Vec<GroupData>,
    /// The sentinel sets, by name.
    pub(crate) sentinels: Vec<GroupData>,
}

/// A deployment or a sentinel set.
#[derive(Debug)]
pub(crate) struct GroupData {
    pub(crate) kind: ArtifactEngine,
    pub(crate) name: String,
    /// Its directory in the output.
    pub(crate) output_dir: String,
    /// What templates see as `deployment`, with all its nodes.
    pub(crate) record: SharedValue<DeploymentData>,
    pub(crate) nodes: Vec<(NodeId, SharedValue<NodeData>)>,
}

impl FleetData {
    /// `is_selected` filters deployments and Sentinel sets by their directory.
    pub(crate) fn new(model: &Model, is_selected: impl Fn(&str) -> bool) -> Self {
        let selected = model.deployments.iter().filter(|deployment| is_selected(&deployment.dir_name()));
        let (sentinels, mut deployments): (Vec<_>, Vec<_>) = selected
            .map(|deployment| group_data(model, deployment))
            .partition(|group| group.kind == ArtifactEngine::Sentinel);
        deployments.sort_by(|a, b| a.name.cmp(&b.name));
        FleetData { deployments, sentinels }
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &GroupData> {
        self.deployments.iter().chain(&self.sentinels)
    }
}

/// The value in an artifact's `engines` that selects this deployment.
pub(crate) fn artifact_engine(deployment: &Deployment) -> ArtifactEngine {
    match deployment.target.engine {
        _ if deployment.is_sentinel() => ArtifactEngine::Sentinel,
        Engine::Valkey => ArtifactEngine::Valkey,
        Engine::Redis => ArtifactEngine::Redis,
        Engine::Memcached => ArtifactEngine::Memcached,
    }
}

impl From<&Host> for HostData {
    fn from(host: &Host) -> Self {
        HostData {
            name: host.name.value.clone(),
            address: host.address.value.clone(),
            zone: host.zone().map(str::to_owned),
        }
    }
}

/// The data of a deployment or a sentinel set, and of its nodes.
fn group_data(model: &Model, deployment: &Deployment) -> GroupData {
    let kind = artifact_engine(deployment);
    let mut record = DeploymentData {
        name: deployment.name.value.clone(),
        output_dir: deployment.dir_name(),
        kind: kind.name(),
        engine: deployment.target.engine.name(),
        version: deployment.target.versions.to_string(),
        topology: deployment.topology.name(),
        tls: deployment.tls.is_some(),
        shards: match &deployment.topology {
            Topology::Cluster { shards } => shards.len(),
            _ => 0,
        },
        // A monitored deployment lists its own monitor, and a sentinel set those of all deployments that it monitors.
        watches: match &deployment.topology {
            Topology::Sentinel { monitor, .. } => vec![monitor_data(deployment, monitor)],
            _ => model
                .monitored_deployments(deployment)
                .map(|(monitored, _, monitor)| monitor_data(monitored, monitor))
                .collect(),
        },
        users: Vec::new(),
        nodes: Vec::new(),
    };
    // The users of sentinels are derived, and not for applications.
    if deployment.is_server() {
        record.users = deployment.users.iter().map(|user| user.name.value.clone()).collect();
    }
    // Nodes copy fields of the record, so they are added to it last.
    let nodes: Vec<(NodeId, SharedValue<NodeData>)> = (deployment.nodes.iter().enumerate())
        .map(|(index, node)| {
            (node.id.clone(), SharedValue::new(&node_data(model, deployment, &record, index)))
        })
        .collect();
    record.nodes = nodes.iter().map(|(_, node)| node.clone()).collect();
    GroupData {
        kind,
        name: record.name.clone(),
        output_dir: record.output_dir.clone(),
        record: SharedValue::new(&record),
        nodes,
    }
}

fn monitor_data(deployment: &Deployment, monitor: &Monitor) -> WatchData {
    WatchData {
        set: monitor.sentinel_set.value.clone(),
        deployment: deployment.name.value.clone(),
        master_name: monitor.master_name.clone(),
        quorum: monitor.quorum.value,
    }
}

/// The node with this index. `record` is the data of its deployment.
fn node_data(model: &Model, deployment: &Deployment, record: &DeploymentData, index: usize) -> NodeData {
    let node = &deployment.nodes[index];
    let mut data = NodeData {
        name: node.id.0.clone(),
        deployment: record.name.clone(),
        output_dir: record.output_dir.clone(),
        kind: record.kind,
        engine: record.engine,
        version: record.version.clone(),
        topology: record.topology,
        host: HostData::from(model.host(node.host)),
        port: node.first_port(),
        tls: None,
        role: None,
        primary: None,
        shard: None,
        slots: None,
        data_dir: None,
        settings: BTreeMap::new(),
        secrets: BTreeMap::new(),
    };
    let is_server = deployment.is_server();
    // As in redis.conf, leave out what a server maintains itself, such as `replicaof`.
    let settings = node.config.list().filter(|setting| !(is_server && is_server_managed(setting)));
    for setting in settings.chain(node.config.sentinel_directives()) {
        fill_setting(&mut data, setting, deployment.target.versions.last);
    }
    data.data_dir = data.settings.get(DIR).cloned();
    data.tls = deployment.tls.map(|tls| TlsData {
        port: node.config.setting(TLS_PORT).and_then(Setting::port).unwrap_or(node.port),
        plain_too: tls.has_plain_port,
        replication: tls.replication,
        cluster_bus: tls.cluster_bus,
    });
    if is_server {
        let (primary, shard) = deployment.topology.primary_and_shard(index);
        if primary == index {
            data.role = Some("primary");
        } else {
            data.role = Some("replica");
            data.primary = deployment.nodes.get(primary).map(|primary| primary.id.0.clone());
        }
        data.shard = shard.map(|shard| shard.id.0);
        data.slots = shard.map(|shard| shard.slots.to_string());
    }
    data
}

/// Copies a setting into `node`. A secret is stored as its reference.
fn fill_setting(node: &mut NodeData, setting: &Setting, version: Version) {
    let printed = |value: &Value| match setting.directive {
        Some(directive) => value.to_config_get(directive, version),
        None => value.to_string().into_bytes(),
    };
    let text = match &setting.value {
        ConfigValue::Secret { reference: Some(reference), .. } => {
            node.secrets.insert(setting.name.clone(), reference.to_string());
            return;
        }
        // Literal values of secret settings are never passed to templates.
        _ if setting.is_secret() => return,
        value if setting.words.is_empty() => {
            value.lines().iter().map(printed).collect::<Vec<_>>().join(&b'\n')
        }
        _ => {
            // A memcached flag has no argument.
            let line = |args: &Vec<String>| if args.is_empty() { "yes".to_owned() } else { args.join(" ") };
            setting.words.iter().map(line).collect::<Vec<_>>().join("\n").into_bytes()
        }
    };
    node.settings.insert(setting.name.clone(), String::from_utf8_lossy_owned(text));
}
