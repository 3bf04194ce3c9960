//! [`AnyNode`]: a server, sentinel or memcached node together with its deployment, and how to find one by name.

use cachewright_diagnostic::{Owner, Spanned, closest_match};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{
    AUTH_FILE, ENABLE_SASL, ENABLE_SSL, PORT, RENAME_COMMAND, TLS_PORT, UNIX_SOCKET, UNIXSOCKET,
};

use super::effective_config::EffectiveConfig;
use super::service::Service;
use super::settings::Setting;
use super::topology::{Deployment, HostId, Model, Node, NodeId, NodeKind};
use crate::ReadConfig;
use crate::spec::{ContainerSpec, Platform, TlsSpec};

/// A node of any kind, with the deployment that contains it.
#[derive(Debug, Clone, Copy)]
pub struct AnyNode<'m> {
    pub deployment: &'m Deployment,
    pub node: &'m Node,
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
    pub fn new(deployment: &'m Deployment, node: &'m Node) -> Self {
        AnyNode { deployment, node }
    }

    /// All nodes: Redis and Valkey first, then sentinels, then memcached.
    pub fn all(model: &'m Model) -> impl Iterator<Item = AnyNode<'m>> {
        model
            .deployments
            .iter()
            .flat_map(|deployment| deployment.nodes.iter().map(move |node| AnyNode { deployment, node }))
    }

    /// Finds a node by `NODE` or `DEPLOYMENT/NODE`.
    ///
    /// # Errors
    /// If no node or several nodes have this name.
    pub fn find(model: &'m Model, name: &str) -> Result<Self, NodeLookupError> {
        let (matches, mut candidates): (Vec<_>, Vec<_>) =
            Self::all(model).partition(|node| node.id().0 == name || node.name() == name);
        match matches[..] {
            [node] => return Ok(node),
            [] => {}
            _ => return Err(NodeLookupError::Ambiguous(matches.iter().map(Self::name).collect())),
        }

        // If the deployment exists, suggest only its nodes.
        let in_group = |node: &Self| name.split_once('/').is_some_and(|(group, _)| node.group_dir() == group);
        if candidates.iter().any(in_group) {
            candidates.retain(in_group);
        }
        let names: Vec<String> = candidates.iter().map(Self::name).collect();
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
        self.deployment.owner()
    }

    pub fn kind(&self) -> NodeKind {
        self.deployment.kind
    }

    pub fn target(&self) -> &'m Target {
        &self.deployment.target
    }

    pub fn platform(&self) -> Platform {
        self.deployment.platform()
    }

    pub fn container(&self) -> Option<&'m Spanned<ContainerSpec>> {
        self.deployment.spec.container.as_ref()
    }

    /// The name of the node's StatefulSet: `cache` for the node `cache-0`.
    pub fn workload(&self) -> &'m str {
        self.id().0.rsplit_once('-').map_or("", |(workload, _)| workload)
    }

    pub fn service(&self) -> &'m Service {
        &self.deployment.service
    }

    /// `None` for memcached.
    pub fn config(&self) -> Option<EffectiveConfig<'m>> {
        if self.deployment.is_memcached() { None } else { Some(self.deployment.config_for(self.node)) }
    }

    /// [`ReadConfig::saves_data`], for a node of any kind.
    pub fn saves_data(&self) -> bool {
        self.config().is_some_and(|config| config.saves_data())
    }

    /// The value of an option of memcached. `None` if it is not set, or has no value.
    pub fn option(&self, name: &str) -> Option<&'m str> {
        self.node.overrides.get(name)?.first_arg()
    }

    /// The path of its Unix socket, if it has no port.
    pub fn only_socket(&self) -> Option<&'m str> {
        let Some(config) = self.config() else { return self.option(UNIX_SOCKET) };
        let is_closed = |name| config.number(name).is_none_or(|port| port == 0);
        if is_closed(PORT) && is_closed(TLS_PORT) { config.text(UNIXSOCKET) } else { None }
    }

    /// Whether it is a memcached that asks its clients to log in.
    pub fn has_memcached_login(&self) -> bool {
        self.deployment.is_memcached()
            && [AUTH_FILE, ENABLE_SASL].iter().any(|name| self.setting(name).is_some())
    }

    /// See [`Deployment::first_port`].
    pub fn first_port(&self) -> u16 {
        self.deployment.first_port(self.node)
    }

    /// The ports that it accepts clients on, starting with the plain one.
    pub fn ports(&self) -> Vec<u16> {
        let mut ports = vec![self.first_port(), self.client_port()];
        ports.dedup();
        ports
    }

    /// The output directory of the node's group: the deployment's name, or `sentinels-NAME`.
    pub fn group_dir(&self) -> String {
        self.deployment.dir_name()
    }

    /// The name within its deployment or sentinel set.
    pub fn id(&self) -> &'m NodeId {
        &self.node.id
    }

    /// The full name, `sessions/cache-a1`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.group_dir(), self.id())
    }

    pub fn host(&self) -> HostId {
        self.node.host
    }

    /// The name of the deployment or sentinel set, with the span of its declaration.
    pub fn group_name(&self) -> &'m Spanned<String> {
        &self.deployment.name
    }

    /// Looks up a redis.conf directive or a memcached option.
    pub fn setting(&self, name: &str) -> Option<&'m Setting> {
        self.deployment.setting(self.node, name)
    }

    /// The first of these commands that `rename-command` renames or disables.
    pub fn first_renamed<'c>(&self, commands: &[&'c str]) -> Option<&'c str> {
        let lines = self.setting(RENAME_COMMAND)?.value.values();
        let renamed: Vec<Vec<u8>> =
            lines.iter().filter_map(|line| line.to_args().into_iter().next()).collect();
        commands
            .iter()
            .copied()
            .find(|command| renamed.iter().any(|name| name.eq_ignore_ascii_case(command.as_bytes())))
    }

    /// The port to connect to: the one for TLS, if it has one.
    pub fn client_port(&self) -> u16 {
        // An address of memcached can have a port of its own.
        let address = self.listen_addresses().into_iter().find(|address| !address.is_without_tls);
        let listen_port = address.and_then(|address| address.port);
        let tls_port = self.tls().and(self.setting(TLS_PORT)).and_then(Setting::port);
        listen_port.or(tls_port).unwrap_or_else(|| self.first_port())
    }

    /// Whether [`Self::client_port`] is a TLS port.
    pub fn client_uses_tls(&self) -> bool {
        match self.config() {
            None => self.setting(ENABLE_SSL).is_some(),
            // A standalone server can have its TLS settings under `config`.
            Some(config) => {
                self.tls().is_some() || (config.number(PORT) == Some(0) && self.only_socket().is_none())
            }
        }
    }

    /// The TLS table of its deployment or sentinel set, if it uses TLS.
    pub fn tls(&self) -> Option<&'m Spanned<TlsSpec>> {
        self.deployment.tls.and(self.deployment.spec.tls.as_ref())
    }
}
