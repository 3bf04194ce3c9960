//! A server of any kind, for code that handles all of them.

use cachewright_diagnostic::{Owner, Spanned, closest_match};
use cachewright_servers::catalog::Target;

use super::effective_config::EffectiveConfig;
use super::service::Service;
use super::settings::Setting;
use super::topology::{Deployment, HostId, Memcached, Model, Node, NodeId, Sentinel, SentinelSet};
use crate::spec::{ContainerSpec, Platform, TlsSpec};

/// A node with the deployment or sentinel set that contains it.
#[derive(Debug, Clone, Copy)]
pub enum AnyNode<'m> {
    /// A Redis or Valkey server.
    Server(&'m Deployment, &'m Node),
    Sentinel(&'m SentinelSet, &'m Sentinel),
    Memcached(&'m Memcached, &'m Node),
}

/// Why a name does not identify exactly one node.
#[derive(Debug, PartialEq, Eq)]
pub enum NodeLookupError {
    /// Holds the name that was probably meant.
    Misspelled(String),
    /// Holds the full names to choose from.
    NotFound(Vec<String>),
    /// Holds the full names of all matches.
    Ambiguous(Vec<String>),
}

impl<'m> AnyNode<'m> {
    /// All nodes: Redis and Valkey first, then sentinels, then memcached.
    pub fn all(model: &'m Model) -> impl Iterator<Item = AnyNode<'m>> {
        let servers =
            model.deployments.iter().flat_map(|d| d.nodes.iter().map(move |node| AnyNode::Server(d, node)));
        let sentinels =
            model.sentinels.iter().flat_map(|s| s.nodes.iter().map(move |node| AnyNode::Sentinel(s, node)));
        let memcached =
            model.memcached.iter().flat_map(|d| d.nodes.iter().map(move |node| AnyNode::Memcached(d, node)));
        servers.chain(sentinels).chain(memcached)
    }

    /// Finds a node by `NODE` or `DEPLOYMENT/NODE`.
    ///
    /// # Errors
    /// If no node or several nodes have this name.
    pub fn find(model: &'m Model, name: &str) -> Result<Self, NodeLookupError> {
        let full_names = |nodes: &[Self]| nodes.iter().map(Self::name).collect::<Vec<_>>();
        let (matches, mut candidates): (Vec<_>, Vec<_>) =
            Self::all(model).partition(|node| node.id().0 == name || node.name() == name);
        match matches[..] {
            [node] => return Ok(node),
            [] => {}
            _ => return Err(NodeLookupError::Ambiguous(full_names(&matches))),
        }
        // If the deployment exists, suggest only its nodes.
        let in_group = |node: &Self| name.split_once('/').is_some_and(|(group, _)| node.group_dir() == group);
        if candidates.iter().any(in_group) {
            candidates.retain(in_group);
        }
        let names = full_names(&candidates);
        // `carts/a` is not a typo for `carts/a-6379`: the host has several nodes to choose from.
        let lacks_port = names.iter().any(|full| full.starts_with(&format!("{name}-")));
        let short_names = candidates.iter().map(|node| node.id().0.as_str());
        Err(match closest_match(name, names.iter().map(String::as_str).chain(short_names)) {
            Some(similar) if !lacks_port => NodeLookupError::Misspelled(similar.to_owned()),
            _ => NodeLookupError::NotFound(names),
        })
    }

    /// The deployment or sentinel set whose `lints` apply to it.
    pub fn owner(&self) -> Owner<&str> {
        match self {
            AnyNode::Sentinel(sentinel_set, _) => Owner::Sentinels(&sentinel_set.name.value),
            _ => Owner::Deployment(&self.group_name().value),
        }
    }

    pub fn target(&self) -> &'m Target {
        match self {
            AnyNode::Server(deployment, _) => &deployment.target,
            AnyNode::Sentinel(sentinel_set, _) => &sentinel_set.target,
            AnyNode::Memcached(deployment, _) => &deployment.target,
        }
    }

    pub fn platform(&self) -> Platform {
        match self {
            AnyNode::Server(deployment, _) => deployment.platform(),
            AnyNode::Sentinel(sentinel_set, _) => sentinel_set.platform(),
            AnyNode::Memcached(deployment, _) => deployment.platform(),
        }
    }

    pub fn container(&self) -> Option<&'m Spanned<ContainerSpec>> {
        match self {
            AnyNode::Server(deployment, _) => deployment.spec.container.as_ref(),
            AnyNode::Sentinel(sentinel_set, _) => sentinel_set.spec.container.as_ref(),
            AnyNode::Memcached(deployment, _) => deployment.spec.container.as_ref(),
        }
    }

    /// The size of its volume on Kubernetes in bytes. It does not follow from `maxmemory`, because it cannot change.
    pub fn volume_size(&self) -> Option<u64> {
        let default = match self {
            AnyNode::Server(..) => 10 << 30,
            AnyNode::Sentinel(..) => 1 << 30,
            AnyNode::Memcached(..) => return None,
        };
        Some(
            self.container().and_then(|container| container.volume_size).map_or(default, |size| size.value.0),
        )
    }

    /// The name of its StatefulSet: that of the node, without its number.
    pub fn workload(&self) -> &'m str {
        self.id().0.rsplit_once('-').map_or("", |(workload, _)| workload)
    }

    pub fn service(&self) -> &'m Service {
        match self {
            AnyNode::Server(deployment, _) => &deployment.service,
            AnyNode::Sentinel(sentinel_set, _) => &sentinel_set.service,
            AnyNode::Memcached(deployment, _) => &deployment.service,
        }
    }

    /// `None` for memcached.
    pub fn config(&self) -> Option<EffectiveConfig<'m>> {
        match *self {
            AnyNode::Server(deployment, node) => Some(EffectiveConfig::for_server(deployment, node)),
            AnyNode::Sentinel(sentinel_set, node) => Some(EffectiveConfig::for_sentinel(sentinel_set, node)),
            AnyNode::Memcached(..) => None,
        }
    }

    /// The ports that it accepts clients on, starting with [`Node::port`].
    pub fn ports(&self) -> Vec<u16> {
        let tls = Some(self.client_port()).filter(|port| *port != self.node().port);
        std::iter::once(self.node().port).chain(tls).collect()
    }

    /// The output directory of the node's group: the deployment's name, or `sentinels-NAME`.
    pub fn group_dir(&self) -> String {
        match self {
            AnyNode::Server(deployment, _) => deployment.name.value.clone(),
            AnyNode::Sentinel(sentinel_set, _) => SentinelSet::dir_name(&sentinel_set.name.value),
            AnyNode::Memcached(deployment, _) => deployment.name.value.clone(),
        }
    }

    pub fn node(&self) -> &'m Node {
        match self {
            AnyNode::Server(_, node) | AnyNode::Sentinel(_, node) | AnyNode::Memcached(_, node) => node,
        }
    }

    /// The name within its deployment or sentinel set.
    pub fn id(&self) -> &'m NodeId {
        &self.node().id
    }

    /// The full name, `sessions/cache-a1`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.group_dir(), self.id())
    }

    pub fn host(&self) -> HostId {
        self.node().host
    }

    /// The name of the deployment or sentinel set, with the span of its declaration.
    pub fn group_name(&self) -> &'m Spanned<String> {
        match self {
            AnyNode::Server(deployment, _) => &deployment.name,
            AnyNode::Sentinel(sentinel_set, _) => &sentinel_set.name,
            AnyNode::Memcached(deployment, _) => &deployment.name,
        }
    }

    /// Looks up a redis.conf directive. Always `None` for memcached.
    pub fn setting(&self, name: &str) -> Option<&'m Setting> {
        match *self {
            AnyNode::Server(deployment, node) => deployment.setting(node, name),
            AnyNode::Sentinel(sentinel_set, node) => sentinel_set.setting(node, name),
            AnyNode::Memcached(..) => None,
        }
    }

    /// The port to connect to: the one for TLS, if it has one.
    pub fn client_port(&self) -> u16 {
        self.tls().and(self.setting("tls-port")).and_then(Setting::port).unwrap_or(self.node().port)
    }

    /// The TLS table of its deployment or sentinel set, if it uses TLS.
    pub fn tls(&self) -> Option<&'m Spanned<TlsSpec>> {
        match self {
            AnyNode::Server(deployment, _) => deployment.tls.and(deployment.spec.tls.as_ref()),
            AnyNode::Sentinel(sentinel_set, _) => sentinel_set.tls.and(sentinel_set.spec.tls.as_ref()),
            AnyNode::Memcached(..) => None,
        }
    }
}
