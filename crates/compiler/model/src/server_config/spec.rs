//! Builds a [`ServerConfig`] from a node of the model: the settings, users and modules that the spec gives it.

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{ACL_PUBSUB_DEFAULT, AUTH_PASS, AUTH_USER, MONITOR, REPLICAOF, USER};
use cachewright_servers::value::Value;

use super::{ConfigEntry, ConfigValue, Module, ServerConfig, SettingKey, ValueOrigin};
use crate::spec::SecretRef;
use crate::users::{AclDialect, Users};
use crate::{
    AnyNode, Deployment, Derivation, Model, Node, NodeKind, Origin, ReadConfig, SecretSource, Setting,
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
        for setting in deployment.settings(node.node) {
            let mut key = SettingKey::setting(&target, &setting.name);
            // The other engine may have the setting under another name.
            if !key.is_known(&target) {
                key = key.translate(&deployment.target, &target);
            }
            reader.add(key, setting);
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
        self.users = Users::from_spec(node, self.acl_dialect(), secrets);
        self
    }

    /// How this server reads ACL rules.
    pub fn acl_dialect(&self) -> AclDialect {
        let channels = self.value(ACL_PUBSUB_DEFAULT);
        AclDialect::new(self.target.catalog, self.target.versions.last, channels.as_ref())
    }
}

/// Copies the settings of one node from a model into a [`ServerConfig`].
struct NodeReader<'a> {
    config: ServerConfig,
    model: &'a Model,
    secrets: &'a dyn SecretSource,
}

impl NodeReader<'_> {
    fn add(&mut self, key: SettingKey, setting: &Setting) {
        let origin = origin_of(setting);
        if let Some(reference) = setting.secret() {
            return self.add_secret(key, reference, origin);
        }
        let lines = setting.value.values();
        // An empty list renders no line, so the default applies.
        if lines.is_empty() {
            return;
        }
        self.config.set(key.clone(), lines, origin);
        // These lines have the hashes of passwords.
        if key.name() == USER {
            self.config.mark_confidential(&key);
        }
    }

    fn add_secret(&mut self, key: SettingKey, reference: &SecretRef, origin: ValueOrigin) {
        self.config.insert(key, ConfigEntry::new(resolve(reference, self.secrets), origin));
    }

    fn add_from_topology(&mut self, key: SettingKey, args: &[String], span: Span) {
        self.config.set(key, vec![words(args)], ValueOrigin::Derived(Derivation::Topology, span));
    }

    /// The host and port that replicas and sentinels connect to, as arguments of a directive.
    fn address(&self, deployment: &Deployment, node: &Node) -> [String; 2] {
        [self.model.host(node.host).address.value.clone(), deployment.replication_port(node).to_string()]
    }

    /// Adds `replicaof` for a node that starts as a replica. Cluster nodes have no such line.
    fn add_primary(&mut self, deployment: &Deployment, node: &Node) {
        if let Some(primary) = deployment.initial_upstream(self.model, node) {
            let key = SettingKey::setting(&self.config.target, REPLICAOF);
            self.add_from_topology(key, &[primary.host, primary.port.to_string()], node.span);
        }
    }

    /// Adds the `sentinel …` lines of one sentinel of `set`: the global ones, then those for each monitored
    /// deployment.
    fn add_sentinel_directives(&mut self, set: &Deployment, node: &Node) {
        let model = self.model;
        let target = self.config.target;
        for setting in set.global_directives_for(node) {
            self.add(SettingKey::sentinel(&target, &setting.name, None), setting);
        }
        for (deployment, primary, monitor) in model.monitored_deployments(set) {
            let key = |name: &str| SettingKey::sentinel(&target, name, Some(&monitor.master_name));
            if let Some(primary) = deployment.nodes.get(primary) {
                let [host, port] = self.address(deployment, primary);
                let args = [host, port, monitor.quorum.value.to_string()];
                self.add_from_topology(key(MONITOR), &args, monitor.quorum.span);
            }
            if let Some(login) = monitor.login(set) {
                self.add_secret(
                    key(AUTH_PASS),
                    &login.password.value,
                    ValueOrigin::Written(Some(login.password.span)),
                );
                if let Some(user) = &login.user {
                    let name = words(std::slice::from_ref(&user.value));
                    self.config.set(key(AUTH_USER), vec![name], ValueOrigin::Written(Some(user.span)));
                }
            }
            // The settings of the deployment take precedence over the login of the sentinel set.
            for setting in monitor.settings.list() {
                self.add(key(&setting.name), setting);
            }
        }
    }
}

pub(super) fn origin_of(setting: &Setting) -> ValueOrigin {
    match setting.origin {
        Origin::Derived(derivation, span) => ValueOrigin::Derived(derivation, span),
        other => ValueOrigin::Written(setting.value_span.or(other.span())),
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
