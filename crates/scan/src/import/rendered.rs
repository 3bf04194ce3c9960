//! The settings and users that a compiled spec gives each imported server.

use std::collections::BTreeMap;

use cachewright_model::{
    AnyNode, Deployment, Derivation, Model, Node, NodeKind, Origin, Setting, SettingValue, User,
};
use cachewright_render::password_index;
use cachewright_servers::text::acl::{AclRule, Sensitive};
use cachewright_servers::value::Value;

use super::snapshot::{Key, Snapshot, untyped};
use crate::{ImportedSecrets, SpecDraft};

pub(super) struct Rendered<'m> {
    pub(super) node: AnyNode<'m>,
    pub(super) snapshot: Snapshot,
    /// The settings that the spec derives.
    pub(super) derivations: BTreeMap<Key, Derivation>,
    model: &'m Model,
    secrets: &'m ImportedSecrets,
}

/// The nodes of the model, by the index of the server that they were imported from.
pub(super) fn rendered_nodes<'m>(
    model: &'m Model,
    draft: &SpecDraft,
    secrets: &'m ImportedSecrets,
) -> BTreeMap<usize, Rendered<'m>> {
    let imported = AnyNode::all(model).filter_map(|node| {
        let section = node.deployment.section();
        let index = draft.nodes.get(&(section, node.group_name().value.clone(), node.id().0.clone()))?;
        Some((*index, Rendered::new(model, node, secrets)))
    });
    imported.collect()
}

impl<'m> Rendered<'m> {
    fn new(model: &'m Model, node: AnyNode<'m>, secrets: &'m ImportedSecrets) -> Self {
        let snapshot = Snapshot::new(*node.target());
        let mut rendered = Rendered { node, snapshot, derivations: BTreeMap::new(), model, secrets };
        match node.kind() {
            NodeKind::Server => rendered.add_server(node.deployment, node.node),
            NodeKind::Sentinel => rendered.add_sentinel(node.deployment, node.node),
            NodeKind::Memcached => rendered.add_settings(node.node.overrides.list()),
        }
        rendered
    }

    /// The host and port that the spec gives replicas and sentinels for this server.
    pub(super) fn own_address(&self) -> Option<[String; 2]> {
        let AnyNode { deployment, node } = self.node;
        deployment.is_server().then(|| self.address(deployment, node))
    }

    fn address(&self, deployment: &Deployment, node: &Node) -> [String; 2] {
        [self.model.host(node.host).address.value.clone(), deployment.replication_port(node).to_string()]
    }

    fn add_server(&mut self, deployment: &'m Deployment, node: &'m Node) {
        self.add_settings(deployment.settings(node));
        deployment.users.iter().for_each(|user| self.add_user(user));
        let index = deployment.nodes.iter().position(|other| other.id == node.id).unwrap_or_default();
        if let (primary, None) = deployment.topology.primary_and_shard(index)
            && primary != index
        {
            let address = untyped(self.address(deployment, &deployment.nodes[primary]));
            self.add_from_topology(Key::setting(deployment.target, "replicaof"), address);
        }
    }

    fn add_sentinel(&mut self, set: &'m Deployment, node: &'m Node) {
        self.add_settings(set.settings(node));
        for setting in set.global_directives_for(node) {
            self.add(Key::sentinel(set.target, &setting.name, None), setting);
        }
        for (deployment, primary, monitor) in self.model.monitored_deployments(set) {
            let key = |name: &str| Key::sentinel(set.target, name, Some(&monitor.master_name));
            if let Some(primary) = deployment.nodes.get(primary) {
                let [host, port] = self.address(deployment, primary);
                self.add_from_topology(
                    key("monitor"),
                    untyped([host, port, monitor.quorum.value.to_string()]),
                );
            }
            if let Some(login) = &set.auth {
                self.snapshot
                    .settings
                    .insert(key("auth-pass"), vec![untyped(self.secrets.resolve(&login.password))]);
            }
            monitor.settings.list().for_each(|setting| self.add(key(&setting.name), setting));
        }
    }

    fn add_from_topology(&mut self, key: Key, value: Value) {
        self.derivations.insert(key.clone(), Derivation::Topology);
        self.snapshot.settings.insert(key, vec![value]);
    }

    fn add_settings(&mut self, settings: impl Iterator<Item = &'m Setting>) {
        for setting in settings {
            self.add(Key::setting(self.snapshot.target, &setting.name), setting);
        }
    }

    fn add(&mut self, key: Key, setting: &Setting) {
        let values = match &setting.value {
            SettingValue::Value(value) => vec![value.clone()],
            SettingValue::Values(values) => values.clone(),
            SettingValue::Lines(lines) => lines.iter().map(untyped).collect(),
            SettingValue::Secret(reference) => {
                let password = self.secrets.resolve(reference).unwrap_or_default();
                vec![if setting.directive.is_some() {
                    Value::Text(password.to_vec())
                } else {
                    untyped([password])
                }]
            }
        };
        if let Origin::Derived(derivation, _) = setting.origin {
            self.derivations.insert(key.clone(), derivation);
        }
        self.snapshot.settings.insert(key, values);
    }

    fn add_user(&mut self, user: &User) {
        let passwords = user.passwords.iter().filter_map(|password| {
            let secret = self.secrets.resolve(&password.secret)?;
            Some(if password.hashed {
                AclRule::AddHash(Sensitive(String::from_utf8_lossy(secret).into_owned()))
            } else {
                AclRule::AddPassword(Sensitive(secret.to_vec()))
            })
        });
        let mut rules: Vec<AclRule> = user.rules.iter().map(|rule| rule.value.clone()).collect();
        let index = password_index(&rules);
        rules.splice(index..index, passwords);
        self.snapshot.users.insert(user.name.value.clone(), rules);
    }
}
