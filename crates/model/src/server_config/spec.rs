//! The configuration that a spec gives a node.

use std::collections::BTreeSet;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Feature, Target};
use cachewright_servers::value::{BufferLimit, Value};
use strum::VariantArray;

use super::{ConfigEntry, ConfigValue, Rest, ServerConfig, SettingKey, ValueOrigin};
use crate::spec::SecretRef;
use crate::users::{AclDialect, Users};
use crate::{
    AnyNode, Deployment, Derivation, Managed, Model, Node, NodeKind, OUTPUT_LIMITS, Origin, Property,
    SecretSource, Setting, SettingValue,
};

/// The modules that `build.modules` can name.
const NAMED_MODULES: [(Feature, &str); 4] = [
    (Feature::Bloom, "bloom"),
    (Feature::Json, "json"),
    (Feature::Search, "search"),
    (Feature::Timeseries, "timeseries"),
];

impl ServerConfig {
    /// What a node has after a start with its rendered files, or on its managed service. `target` need not be the
    /// declared one: a running server is compared on its own version.
    pub fn from_node(model: &Model, node: &AnyNode<'_>, target: Target, secrets: &dyn SecretSource) -> Self {
        let deployment = node.deployment;
        if let Some(cache) = ServerConfig::from_managed(node, target, secrets) {
            return cache;
        }
        let mut reader = NodeReader { config: ServerConfig::new(node.kind(), target), model, secrets };
        for setting in deployment.settings(node.node) {
            reader.add(SettingKey::setting(&target, &setting.name), setting);
        }
        match node.kind() {
            NodeKind::Server => reader.add_primary(deployment, node.node),
            NodeKind::Sentinel => reader.add_sentinel_directives(deployment, node.node),
            NodeKind::Memcached => {}
        }
        reader.config.with_users_and_modules(node, secrets)
    }

    /// What a node on a managed service has: its parameters, with the service's defaults, and the settings that the service takes in another form.
    /// `None` on other platforms.
    pub fn from_managed(node: &AnyNode<'_>, target: Target, secrets: &dyn SecretSource) -> Option<Self> {
        let mut config = ServerConfig::new(node.kind(), target);
        config.add_parameters(node, node.deployment.managed.as_ref()?);
        config.add_properties(node, secrets);
        config.rest = Rest::ChosenByService;
        Some(config.with_users_and_modules(node, secrets))
    }

    fn with_users_and_modules(mut self, node: &AnyNode<'_>, secrets: &dyn SecretSource) -> Self {
        self.bundled_modules = named_modules(node.target());
        self.users = Users::from_spec(node, self.acl_dialect(), secrets);
        self
    }

    /// How this server reads ACL rules.
    pub fn acl_dialect(&self) -> AclDialect {
        let channels = self.value("acl-pubsub-default");
        AclDialect::new(self.target.catalog, self.target.versions.last, channels.as_ref())
    }

    /// Adds the parameters of a managed cache, under the names of the server's own settings.
    fn add_parameters(&mut self, node: &AnyNode<'_>, managed: &Managed) {
        let declared = node.deployment.config_for(node.node);
        for parameter in &managed.parameters {
            let (name, text) = (parameter.parameter.name.as_str(), &parameter.value);
            let origin = parameter.span.map_or(ValueOrigin::Default, |span| ValueOrigin::Written(Some(span)));
            if let Some(part) = name.strip_prefix(OUTPUT_LIMITS).and_then(|rest| rest.strip_prefix('-'))
                && let Some(limits) = self.with_output_limit(part, text)
            {
                let key = SettingKey::setting(&self.target, OUTPUT_LIMITS);
                let written =
                    self.entry(&key).map(|entry| entry.origin).filter(|origin| origin.is_configured());
                self.set(key, vec![limits], written.unwrap_or(origin));
            } else if let Some(value) = parameter.directive.and_then(|_| declared.value(name)) {
                self.set(SettingKey::setting(&self.target, name), vec![value.clone()], origin);
            } else if let Some(directive) = parameter.directive {
                // Our table of the service has its defaults as text.
                self.set_printed(directive.name, text.as_bytes(), origin);
            } else {
                self.set(
                    SettingKey::Setting(name.to_owned()),
                    vec![Value::Text(text.clone().into())],
                    origin,
                );
            }
        }
    }

    /// Adds the settings that a service takes as properties of a cache, and the password of its default user.
    fn add_properties(&mut self, node: &AnyNode<'_>, secrets: &dyn SecretSource) {
        let declared = node.deployment.config_for(node.node);
        let properties = Property::VARIANTS.iter().filter(|property| node.platform().has(**property));
        for name in properties.flat_map(|property| property.settings()) {
            let Some(value) = declared.value(name) else { continue };
            let origin = node.setting(name).map_or(ValueOrigin::Default, origin_of);
            self.set(SettingKey::setting(&self.target, name), vec![value.clone()], origin);
        }
        // With users, the service gets their passwords instead.
        let requirepass = if node.deployment.users.is_empty() { node.setting("requirepass") } else { None };
        let entry = match requirepass.and_then(|setting| Some((setting.secret()?, origin_of(setting)))) {
            Some((reference, origin)) => ConfigEntry::new(resolve(reference, secrets), origin),
            None => ConfigEntry::new(ConfigValue::Unset, ValueOrigin::Default),
        };
        self.insert(SettingKey::setting(&self.target, "requirepass"), entry);
    }

    /// ElastiCache has a parameter for each number of `client-output-buffer-limit`. `part` names one of them, as in
    /// `pubsub-soft-seconds`.
    fn with_output_limit(&self, part: &str, text: &str) -> Option<Value> {
        let Value::OutputLimits(mut limits) = self.value(OUTPUT_LIMITS)? else { return None };
        let (class, field) = part.split_once('-')?;
        let BufferLimit { hard, soft, soft_seconds } = match class {
            "normal" => limits.normal.as_mut()?,
            "pubsub" => limits.pubsub.as_mut()?,
            _ => return None,
        };
        match field {
            "hard-limit" => *hard = text.parse().ok()?,
            "soft-limit" => *soft = text.parse().ok()?,
            _ => *soft_seconds = text.parse().ok()?,
        }
        Some(Value::OutputLimits(limits))
    }
}

/// `None` if the build may have any module.
fn named_modules(target: &Target) -> Option<BTreeSet<String>> {
    if target.build.modules.has_unknown() {
        return None;
    }
    let loaded = NAMED_MODULES.iter().filter(|(feature, _)| target.build.has(*feature));
    Some(loaded.map(|(_, name)| (*name).to_owned()).collect())
}

struct NodeReader<'a> {
    config: ServerConfig,
    model: &'a Model,
    secrets: &'a dyn SecretSource,
}

impl NodeReader<'_> {
    fn add(&mut self, key: SettingKey, setting: &Setting) {
        let origin = origin_of(setting);
        let lines = match &setting.value {
            SettingValue::Secret(reference) => return self.add_secret(key, reference, origin),
            SettingValue::Value(value) => vec![value.clone()],
            SettingValue::Values(values) => values.clone(),
            SettingValue::Lines(lines) => lines.iter().map(|line| words(line)).collect(),
        };
        // An empty list renders no line, so the default applies.
        if lines.is_empty() {
            return;
        }
        self.config.set(key.clone(), lines, origin);
        // These lines have the hashes of passwords.
        if key.name() == "user" {
            self.config.mark_confidential(&key);
        }
    }

    fn add_secret(&mut self, key: SettingKey, reference: &SecretRef, origin: ValueOrigin) {
        self.config.insert(key, ConfigEntry::new(resolve(reference, self.secrets), origin));
    }

    fn add_from_topology(&mut self, key: SettingKey, args: &[String], span: Span) {
        self.config.set(key, vec![words(args)], ValueOrigin::Derived(Derivation::Topology, span));
    }

    fn address(&self, deployment: &Deployment, node: &Node) -> [String; 2] {
        [self.model.host(node.host).address.value.clone(), deployment.replication_port(node).to_string()]
    }

    /// Adds `replicaof` for a node that starts as a replica. Cluster nodes have no such line.
    fn add_primary(&mut self, deployment: &Deployment, node: &Node) {
        let Some(index) = deployment.nodes.iter().position(|other| other.id == node.id) else { return };
        if let (primary, None) = deployment.topology.primary_and_shard(index)
            && primary != index
            && let Some(primary) = deployment.nodes.get(primary)
        {
            let key = SettingKey::setting(&self.config.target, "replicaof");
            self.add_from_topology(key, &self.address(deployment, primary), node.span);
        }
    }

    fn add_sentinel_directives(&mut self, set: &Deployment, node: &Node) {
        let (model, target) = (self.model, self.config.target);
        for setting in set.global_directives_for(node) {
            self.add(SettingKey::sentinel(&target, &setting.name, None), setting);
        }
        for (deployment, primary, monitor) in model.monitored_deployments(set) {
            let key = |name: &str| SettingKey::sentinel(&target, name, Some(&monitor.master_name));
            if let Some(primary) = deployment.nodes.get(primary) {
                let [host, port] = self.address(deployment, primary);
                let args = [host, port, monitor.quorum.value.to_string()];
                self.add_from_topology(key("monitor"), &args, monitor.quorum.span);
            }
            if let Some(login) = &set.auth {
                let written = |span| ValueOrigin::Written(Some(span));
                self.add_secret(key("auth-pass"), &login.password.value, written(login.password.span));
                if let Some(user) = &login.user {
                    let name = words(std::slice::from_ref(&user.value));
                    self.config.set(key("auth-user"), vec![name], written(user.span));
                }
            }
            // The settings of the deployment take precedence over the login of the sentinel set.
            for setting in monitor.settings.list() {
                self.add(key(&setting.name), setting);
            }
        }
    }
}

fn origin_of(setting: &Setting) -> ValueOrigin {
    match setting.origin {
        Origin::Derived(derivation, span) => ValueOrigin::Derived(derivation, span),
        other => ValueOrigin::Written(setting.value_span.or(other.span())),
    }
}

fn resolve(reference: &SecretRef, secrets: &dyn SecretSource) -> ConfigValue {
    let value = secrets.get(reference).filter(|secret| !secret.0.is_empty());
    ConfigValue::Secret { reference: Some(reference.clone()), value }
}

fn words(args: &[String]) -> Value {
    Value::Args(args.iter().map(|arg| arg.clone().into_bytes()).collect())
}
