//! Builds a [`ServerConfig`] from a node of the model: the settings, users and modules that the spec gives it.

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{AUTH_PASS, AUTH_USER, MONITOR, REPLICAOF, USER};
use cachewright_servers::value::Value;

use crate::spec::SecretRef;
use crate::users::Users;
use crate::{
    AnyNode, ConfigValue, Deployment, Derivation, Model, Module, Node, NodeKind, Origin, SecretSource,
    ServerConfig, Setting, SettingKey,
};

impl ServerConfig {
    /// What a node has after a start with its rendered files, or on its managed service. `target` need not be the
    /// declared one: a running server is compared on its own version.
    pub fn from_node(model: &Model, node: &AnyNode<'_>, target: Target, secrets: &dyn SecretSource) -> Self {
        let deployment = node.deployment;
        // A node on a managed service has no rendered files, and is read in its own way.
        if let Some(cache) = ServerConfig::from_managed(node, target, secrets) {
            return cache;
        }
        let mut reader = NodeReader { config: ServerConfig::new(node.kind(), target), model, secrets };
        for setting in node.config.list() {
            let mut key = SettingKey::setting(&target, &setting.name);
            // The other engine may have the setting under another name.
            if !key.is_known(&target) {
                key = key.translate(&deployment.target, &target);
            }
            reader.add(&key, setting);
        }
        // The directives that name other nodes follow from the topology, and are not among the settings.
        match node.kind() {
            NodeKind::Server => reader.add_primary(deployment, node.node),
            NodeKind::Sentinel => reader.add_sentinel_directives(deployment, node.node),
            NodeKind::Memcached => {}
        }
        reader.config.with_users_and_modules(node, secrets)
    }

    /// Adds the users, and the modules that the server has without a `loadmodule` line. Call it after the settings
    /// are added, because `acl-pubsub-default` affects how ACL rules are read.
    pub(super) fn with_users_and_modules(mut self, node: &AnyNode<'_>, secrets: &dyn SecretSource) -> Self {
        if let Some(managed) = &node.deployment.managed {
            let names = node.deployment.spec.declared_modules().iter().filter_map(|module| module.name());
            let modules = names.map(|name| (name.to_owned(), Module::default())).collect();
            // If the service does not let a cache choose its modules, the cache may have any, which is `None`.
            self.bundled_modules = managed.service.chooses_modules(managed.version).then_some(modules);
        } else if node.deployment.spec.may_have_any_module() {
            self.bundled_modules = None;
        }
        self.users = Users::from_spec(node, self.acl_dialect()).with_secrets(secrets);
        self
    }
}

/// Copies the settings of one node from a model into a [`ServerConfig`].
struct NodeReader<'a> {
    config: ServerConfig,
    model: &'a Model,
    secrets: &'a dyn SecretSource,
}

impl NodeReader<'_> {
    fn add(&mut self, key: &SettingKey, setting: &Setting) {
        let value = match setting.secret() {
            Some(reference) => resolve(reference, self.secrets),
            // An empty list renders no line, so the default applies.
            None if setting.value == ConfigValue::Unset => return,
            None => setting.value.clone(),
        };
        // These lines have the hashes of passwords.
        let is_confidential = key.name() == USER;
        self.config.insert_normalized(key, Setting { value, is_confidential, ..setting.clone() });
    }

    fn add_secret(&mut self, key: &SettingKey, reference: &SecretRef, origin: Origin) {
        self.config.set_value(key, resolve(reference, self.secrets), origin);
    }

    fn add_from_topology(&mut self, key: &SettingKey, args: &[String], span: Span) {
        self.config.set(key, vec![words(args)], Origin::Derived(Derivation::Topology, span));
    }

    /// The host and port that replicas and sentinels connect to, as arguments of a directive.
    fn address(&self, deployment: &Deployment, node: &Node) -> [String; 2] {
        [self.model.host(node.host).address.value.clone(), deployment.replication_port(node).to_string()]
    }

    /// Adds `replicaof` for a node that starts as a replica. Cluster nodes have no such line.
    fn add_primary(&mut self, deployment: &Deployment, node: &Node) {
        if let Some(primary) = deployment.initial_upstream(self.model, node) {
            let key = SettingKey::setting(&self.config.target, REPLICAOF);
            self.add_from_topology(&key, &[primary.host, primary.port.to_string()], node.span);
        }
    }

    /// Adds the `sentinel …` lines of one sentinel of `set`: the global ones, then those for each monitored
    /// deployment.
    fn add_sentinel_directives(&mut self, set: &Deployment, node: &Node) {
        let model = self.model;
        let target = self.config.target;
        for setting in node.config.sentinel_directives() {
            self.add(&SettingKey::sentinel(&target, &setting.name, None), setting);
        }
        for (deployment, primary, monitor) in model.monitored_deployments(set) {
            let key = |name: &str| SettingKey::sentinel(&target, name, Some(&monitor.master_name));
            if let Some(primary) = deployment.nodes.get(primary) {
                let [host, port] = self.address(deployment, primary);
                let args = [host, port, monitor.quorum.value.to_string()];
                self.add_from_topology(&key(MONITOR), &args, monitor.quorum.span);
            }
            if let Some(login) = set.login_for(monitor) {
                self.add_secret(
                    &key(AUTH_PASS),
                    &login.password.value,
                    Origin::Written(Some(login.password.span)),
                );
                if let Some(user) = &login.user {
                    let name = words(std::slice::from_ref(&user.value));
                    self.config.set(&key(AUTH_USER), vec![name], Origin::Written(Some(user.span)));
                }
            }
            // The settings of the deployment take precedence over the login of the sentinel set.
            for setting in monitor.settings.list() {
                self.add(&key(&setting.name), setting);
            }
        }
    }
}

/// The password behind a reference, with its value if `secrets` has one.
pub(super) fn resolve(reference: &SecretRef, secrets: &dyn SecretSource) -> ConfigValue {
    let value = secrets.get(reference).filter(|secret| !secret.0.is_empty());
    // If the input had the password itself, the reference is only our internal name for it.
    let reference = if secrets.is_literal(reference) { None } else { Some(reference.clone()) };
    ConfigValue::Secret { reference, value }
}

fn words(args: &[String]) -> Value {
    Value::Args(args.iter().map(|arg| arg.clone().into_bytes()).collect())
}
