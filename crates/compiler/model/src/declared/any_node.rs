//! [`AnyNode`]: a server, sentinel or memcached node together with its deployment, and how to find one by name.

use std::ops::Deref;

use cachewright_diagnostic::{Spanned, closest_match};

use crate::spec::{ContainerSpec, TlsSpec};
use crate::{Deployment, Model, Node, Server, Service};

/// A [`Server`] of a spec, with the deployment that declares it.
#[derive(Debug, Clone, Copy)]
pub struct AnyNode<'m> {
    pub deployment: &'m Deployment,
    pub server: Server<'m>,
}

impl<'m> Deref for AnyNode<'m> {
    type Target = Server<'m>;

    fn deref(&self) -> &Server<'m> {
        &self.server
    }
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
        AnyNode { deployment, server: deployment.server(node) }
    }

    /// All nodes: Redis and Valkey first, then sentinels, then memcached.
    pub fn all(model: &'m Model) -> impl Iterator<Item = AnyNode<'m>> {
        model
            .deployments
            .iter()
            .flat_map(|deployment| deployment.nodes.iter().map(move |node| AnyNode::new(deployment, node)))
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
            _ => return Err(NodeLookupError::Ambiguous(matches.iter().map(|node| node.name()).collect())),
        }

        // If the deployment exists, suggest only its nodes.
        let in_group = |node: &Self| name.split_once('/').is_some_and(|(group, _)| node.group_dir() == group);
        if candidates.iter().any(in_group) {
            candidates.retain(in_group);
        }
        let names: Vec<String> = candidates.iter().map(|node| node.name()).collect();
        // `carts/a` is not a typo for `carts/a-6379`: the host has several nodes to choose from.
        let lacks_port = names.iter().any(|full| full.starts_with(&format!("{name}-")));
        let short_names = candidates.iter().map(|node| node.id().0.as_str());
        Err(match closest_match(name, names.iter().map(String::as_str).chain(short_names)) {
            Some(similar) if !lacks_port => NodeLookupError::Misspelled(similar.to_owned()),
            _ => NodeLookupError::NotFound(names),
        })
    }

    pub fn container(&self) -> Option<&'m Spanned<ContainerSpec>> {
        self.deployment.spec.container.as_ref()
    }

    pub fn service(&self) -> &'m Service {
        &self.deployment.service
    }

    /// The TLS table of its deployment or sentinel set, if it uses TLS.
    pub fn tls(&self) -> Option<&'m Spanned<TlsSpec>> {
        self.deployment.tls.and(self.deployment.spec.tls.as_ref())
    }
}
