//! A server of any kind, for code that handles all of them.

use crate::diagnostic::{At, Owner};
use crate::spec::TlsSpec;

use super::settings::Setting;
use super::topology::{Deployment, HostId, Memcached, Model, Node, NodeId, Sentinel, SentinelSet};

/// A server of any kind, with what it belongs to.
#[derive(Debug, Clone, Copy)]
pub enum AnyNode<'m> {
    /// A Redis or Valkey server.
    Server(&'m Deployment, &'m Node),
    /// A sentinel.
    Sentinel(&'m SentinelSet, &'m Sentinel),
    /// A memcached.
    Memcached(&'m Memcached, &'m Node),
}

impl<'m> AnyNode<'m> {
    /// Every server of a model: deployments, sets of sentinels, memcached, each by name.
    pub fn all(model: &'m Model) -> impl Iterator<Item = AnyNode<'m>> {
        let servers =
            model.deployments.iter().flat_map(|d| d.nodes.iter().map(move |node| AnyNode::Server(d, node)));
        let sentinels =
            model.sentinels.iter().flat_map(|s| s.nodes.iter().map(move |node| AnyNode::Sentinel(s, node)));
        let memcached =
            model.memcached.iter().flat_map(|d| d.nodes.iter().map(move |node| AnyNode::Memcached(d, node)));
        servers.chain(sentinels).chain(memcached)
    }

    /// The output folder of its deployment or set: the deployment's name, or `sentinels-NAME`.
    pub fn group(&self) -> String {
        match self {
            AnyNode::Server(deployment, _) => deployment.name.value.clone(),
            AnyNode::Sentinel(set, _) => SentinelSet::folder(&set.name.value),
            AnyNode::Memcached(deployment, _) => deployment.name.value.clone(),
        }
    }

    /// The deployment or sentinel set whose `lints` apply to it.
    pub fn owner(&self) -> Owner<&str> {
        match self {
            AnyNode::Sentinel(set, _) => Owner::Sentinels(&set.name.value),
            _ => Owner::Deployment(&self.declared().value),
        }
    }

    /// The server itself.
    pub fn node(&self) -> &'m Node {
        match self {
            AnyNode::Server(_, node) | AnyNode::Sentinel(_, node) | AnyNode::Memcached(_, node) => node,
        }
    }

    /// Its name within its deployment or set.
    pub fn id(&self) -> &'m NodeId {
        &self.node().id
    }

    /// Its full name, `sessions/cache-a1`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.group(), self.id())
    }

    /// The machine that it runs on.
    pub fn host(&self) -> HostId {
        self.node().host
    }

    /// Where the spec declares its deployment or set.
    pub fn declared(&self) -> &'m At<String> {
        match self {
            AnyNode::Server(deployment, _) => &deployment.name,
            AnyNode::Sentinel(set, _) => &set.name,
            AnyNode::Memcached(deployment, _) => &deployment.name,
        }
    }

    /// A setting of a server or a sentinel.
    pub fn setting(&self, name: &str) -> Option<&'m Setting> {
        match *self {
            AnyNode::Server(deployment, node) => deployment.setting(node, name),
            AnyNode::Sentinel(set, node) => set.setting(node, name),
            AnyNode::Memcached(..) => None,
        }
    }

    /// The port to connect to: the one for TLS, if it has one.
    pub fn client_port(&self) -> u16 {
        self.tls().and(self.setting("tls-port")).and_then(Setting::port).unwrap_or(self.node().port)
    }

    /// The TLS table of its deployment or set, if it uses TLS.
    pub fn tls(&self) -> Option<&'m At<TlsSpec>> {
        match self {
            AnyNode::Server(deployment, _) => deployment.tls.and(deployment.spec.tls.as_ref()),
            AnyNode::Sentinel(set, _) => set.tls.and(set.spec.tls.as_ref()),
            AnyNode::Memcached(..) => None,
        }
    }
}
