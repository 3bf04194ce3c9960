//! The configuration that a compiled spec gives each imported server.

use std::collections::BTreeMap;

use cachewright_model::{AnyNode, Derivation, Model, Origin, Server, ServerConfig, SettingKey};
use cachewright_scan::existing::{ImportedSecrets, LineKey};

use crate::to_spec::SpecDraft;

/// A node of a compiled spec, with the configuration that it would run with.
pub(super) struct Rendered<'m> {
    pub(super) node: AnyNode<'m>,
    pub(super) config: ServerConfig,
    model: &'m Model,
}

/// The nodes of the model, by the index of the server that they were imported from.
pub(super) fn rendered_nodes<'m>(
    model: &'m Model,
    draft: &SpecDraft,
    secrets: &ImportedSecrets,
) -> BTreeMap<usize, Rendered<'m>> {
    let imported = AnyNode::all(model).filter_map(|node| {
        let section = node.deployment.section();
        let index = draft.nodes.get(&(section, node.group_name().value.clone(), node.id().0.clone()))?;
        let config = ServerConfig::from_node(model, &node, *node.target(), secrets);
        Some((*index, Rendered { node, config, model }))
    });
    imported.collect()
}

impl Rendered<'_> {
    /// The host and port at which replicas and sentinels reach this node in the spec. `None` unless it is a Redis or
    /// Valkey server.
    pub(super) fn own_address(&self) -> Option<[String; 2]> {
        let AnyNode { deployment, server: Server { node, .. } } = self.node;
        let host = self.model.host(node.host).address.value.clone();
        deployment.is_server().then(|| [host, deployment.replication_port(node).to_string()])
    }

    pub(super) fn host(&self) -> &cachewright_model::Host {
        self.model.host(self.node.host())
    }

    /// Whether the node starts as a primary.
    pub(super) fn is_primary(&self) -> bool {
        let AnyNode { deployment, server: Server { node, .. } } = self.node;
        let index = deployment.nodes.iter().position(|other| other.id == node.id);
        index.is_some_and(|index| deployment.topology.primary_and_shard(index).0 == index)
    }

    /// Whether the rendered files have a line for the setting or user.
    pub(super) fn has(&self, key: &LineKey) -> bool {
        match key {
            LineKey::Setting(key) => self.config.entry(key).is_some(),
            LineKey::User(name) => self.node.deployment.user(name).is_some(),
        }
    }

    /// What the spec derives the setting from, if it does.
    pub(super) fn derivation(&self, key: &SettingKey) -> Option<Derivation> {
        match self.config.entry(key)?.origin {
            Origin::Derived(derivation, _) => Some(derivation),
            _ => None,
        }
    }
}
