//! Builds the template data from a model.

use std::collections::BTreeMap;

use cachewright_model::spec::ArtifactEngine;
use cachewright_model::{
    Deployment, Host, HostId, Model, Monitor, Node, NodeId, Setting, SettingValue, Topology,
};
use cachewright_servers::catalog::{Engine, Version};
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
    pub(crate) folder: String,
    /// The record, with all nodes.
    pub(crate) record: SharedValue<DeploymentData>,
    pub(crate) nodes: Vec<(NodeId, SharedValue<NodeData>)>,
}

impl FleetData {
    /// `is_selected` filters deployments and Sentinel sets by their directory.
    pub(crate) fn new(model: &Model, is_selected: impl Fn(&str) -> bool) -> Self {
        let redis = model.servers().filter(|d| is_selected(&d.name)).map(|d| from_deployment(model, d));
        let memcached = model.memcached().filter(|d| is_selected(&d.name)).map(|d| from_memcached(model, d));
        let sets = model.sentinel_sets().filter(|set| is_selected(&set.dir_name()));
        let mut deployments: Vec<GroupData> = redis.chain(memcached).collect();
        deployments.sort_by(|a, b| a.name.cmp(&b.name));
        FleetData { deployments, sentinels: sets.map(|set| from_sentinels(model, set)).collect() }
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &GroupData> {
        self.deployments.iter().chain(&self.sentinels)
    }
}

pub(crate) fn artifact_engine(deployment: &Deployment) -> ArtifactEngine {
    match deployment.target.engine {
        Engine::Valkey => ArtifactEngine::Valkey,
        Engine::Redis | Engine::Memcached => ArtifactEngine::Redis,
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

fn group_data(kind: ArtifactEngine, mut record: DeploymentData, nodes: Vec<NodeData>) -> GroupData {
    let shared = |node: NodeData| (NodeId(node.name.clone()), SharedValue::new(&node));
    let nodes: Vec<(NodeId, SharedValue<NodeData>)> = nodes.into_iter().map(shared).collect();
    record.nodes = nodes.iter().map(|(_, node)| node.clone()).collect();
    let (name, folder) = (record.name.clone(), record.folder.clone());
    GroupData { kind, name, folder, record: SharedValue::new(&record), nodes }
}

fn from_deployment(model: &Model, deployment: &Deployment) -> GroupData {
    let kind = artifact_engine(deployment);
    let record = DeploymentData {
        name: deployment.name.value.clone(),
        folder: deployment.name.value.clone(),
        kind: kind.name(),
        engine: deployment.target.engine.name(),
        version: deployment.target.versions.to_string(),
        topology: deployment.topology.name(),
        tls: deployment.tls.is_some(),
        shards: match &deployment.topology {
            Topology::Cluster { shards } => shards.len(),
            _ => 0,
        },
        watches: match &deployment.topology {
            Topology::Sentinel { monitor, .. } => vec![monitor_data(deployment, monitor)],
            _ => Vec::new(),
        },
        users: deployment.users.iter().map(|user| user.name.value.clone()).collect(),
        nodes: Vec::new(),
    };
    let nodes = deployment.nodes.iter().enumerate().map(|(index, node)| {
        let mut data = server_node(model, &record, node);
        let settings = deployment.settings(node);
        fill_settings(&mut data, settings, deployment);
        let tls_port = setting_port(&data, "tls-port");
        data.tls = deployment.tls.map(|tls| TlsData {
            port: tls_port.unwrap_or(node.port),
            plain_too: tls.has_plain_port,
            replication: tls.replication,
            cluster_bus: tls.cluster_bus,
        });
        let (primary, shard) = deployment.topology.primary_and_shard(index);
        if primary == index {
            data.role = Some("primary");
        } else {
            data.role = Some("replica");
            data.primary = deployment.nodes.get(primary).map(|primary| primary.id.0.clone());
        }
        data.shard = shard.map(|shard| shard.id.0);
        data.slots = shard.map(|shard| shard.slots.to_string());
        data
    });
    let nodes = nodes.collect();
    group_data(kind, record, nodes)
}

fn monitor_data(deployment: &Deployment, monitor: &Monitor) -> WatchData {
    WatchData {
        set: monitor.sentinel_set.value.clone(),
        deployment: deployment.name.value.clone(),
        master_name: monitor.master_name.clone(),
        quorum: monitor.quorum.value,
    }
}

/// A node with the fields that all engines share.
fn server_node(model: &Model, deployment: &DeploymentData, node: &Node) -> NodeData {
    base_node(model, deployment, &node.id, node.host, node.port)
}

fn base_node(model: &Model, deployment: &DeploymentData, id: &NodeId, host: HostId, port: u16) -> NodeData {
    NodeData {
        name: id.0.clone(),
        deployment: deployment.name.clone(),
        folder: deployment.folder.clone(),
        kind: deployment.kind,
        engine: deployment.engine,
        version: deployment.version.clone(),
        topology: deployment.topology,
        host: HostData::from(model.host(host)),
        port,
        tls: None,
        role: None,
        primary: None,
        shard: None,
        slots: None,
        data_dir: None,
        settings: BTreeMap::new(),
        secrets: BTreeMap::new(),
    }
}

fn setting_port(node: &NodeData, name: &str) -> Option<u16> {
    node.settings.get(name)?.parse().ok().filter(|port| *port != 0)
}

/// Copies settings into `node`. Secrets are stored as references.
fn fill_settings<'s>(
    node: &mut NodeData,
    settings: impl Iterator<Item = &'s Setting>,
    deployment: &Deployment,
) {
    for setting in settings.filter(|setting| !is_server_managed(setting)) {
        fill_setting(node, setting, deployment.target.versions.last);
    }
    node.data_dir = node.settings.get("dir").cloned();
}

fn fill_setting(node: &mut NodeData, setting: &Setting, version: Version) {
    let printed = |value: &Value| match setting.directive {
        Some(directive) => value.to_config_get(directive, version),
        None => value.to_string().into_bytes(),
    };
    let text = match &setting.value {
        SettingValue::Secret(reference) => {
            node.secrets.insert(setting.name.clone(), reference.to_string());
            return;
        }
        // Literal values of secret settings are never passed to templates.
        _ if setting.is_secret() => return,
        SettingValue::Value(value) => printed(value),
        SettingValue::Values(values) => values.iter().map(printed).collect::<Vec<_>>().join(&b'\n'),
        SettingValue::Lines(lines) => {
            // A memcached flag has no argument.
            let line = |args: &Vec<String>| if args.is_empty() { "yes".to_owned() } else { args.join(" ") };
            lines.iter().map(line).collect::<Vec<_>>().join("\n").into_bytes()
        }
    };
    node.settings.insert(setting.name.clone(), String::from_utf8_lossy(&text).into_owned());
}

fn from_memcached(model: &Model, deployment: &Deployment) -> GroupData {
    let record = DeploymentData {
        name: deployment.name.value.clone(),
        folder: deployment.name.value.clone(),
        kind: ArtifactEngine::Memcached.name(),
        engine: Engine::Memcached.name(),
        version: deployment.target.versions.to_string(),
        topology: "standalone",
        tls: false,
        shards: 0,
        watches: Vec::new(),
        users: Vec::new(),
        nodes: Vec::new(),
    };
    let nodes = deployment.nodes.iter().map(|node| {
        let mut data = base_node(model, &record, &node.id, node.host, node.port);
        for option in node.overrides.list() {
            fill_setting(&mut data, option, deployment.target.versions.last);
        }
        data
    });
    let nodes = nodes.collect();
    group_data(ArtifactEngine::Memcached, record, nodes)
}

fn from_sentinels(model: &Model, set: &Deployment) -> GroupData {
    let watches = model.servers().filter_map(|deployment| match &deployment.topology {
        Topology::Sentinel { monitor, .. } if monitor.sentinel_set.value == set.name.value => {
            Some(monitor_data(deployment, monitor))
        }
        _ => None,
    });
    let record = DeploymentData {
        name: set.name.value.clone(),
        folder: set.dir_name(),
        kind: ArtifactEngine::Sentinel.name(),
        engine: set.target.engine.name(),
        version: set.target.versions.to_string(),
        topology: "standalone",
        tls: set.tls.is_some(),
        shards: 0,
        watches: watches.collect(),
        users: Vec::new(),
        nodes: Vec::new(),
    };
    let nodes = set.nodes.iter().map(|node| {
        let mut data = server_node(model, &record, node);
        for setting in set.settings(node).chain(set.global_directives_for(node)) {
            fill_setting(&mut data, setting, set.target.versions.last);
        }
        data.data_dir = data.settings.get("dir").cloned();
        let tls_port = setting_port(&data, "tls-port");
        data.tls = set.tls.map(|tls| TlsData {
            port: tls_port.unwrap_or(node.port),
            plain_too: tls.has_plain_port,
            replication: tls.replication,
            cluster_bus: tls.cluster_bus,
        });
        data
    });
    let nodes = nodes.collect();
    group_data(ArtifactEngine::Sentinel, record, nodes)
}
