//! The configuration of a cache on a managed service: its parameters, its properties and its users.
//!
//! *Parameters* are the settings that the service lets users change. *Properties* are its other choices, such as the
//! node type. A *hidden* value is one that could not be read. Most parameters are one setting each, but a service may
//! split `client-output-buffer-limit` into a parameter for each of its numbers.

use cachewright_servers::catalog::{Target, directive};
use cachewright_servers::names::{CLIENT_OUTPUT_BUFFER_LIMIT, REQUIREPASS};
use cachewright_servers::value::{Defaults, Value};

use crate::declared::managed::{output_limit, parameter_directive, set_output_limit};
use crate::declared::node_config::resolve;
use crate::server::Fallback;
use crate::users::Users;
use crate::{
    AnyNode, ConfigValue, NodeKind, Origin, Property, SecretSource, ServerConfig, Setting, SettingKey,
    UnknownValue,
};

/// The reason given for a part of an existing cache that is unknown.
pub const NOT_REPORTED: &str = "the service does not report it, or a spec cannot express it";

/// The origin of a parameter that a spec's setting becomes.
fn origin_of(setting: &Setting) -> Origin {
    match setting.origin {
        derived @ Origin::Derived(..) => derived,
        _ => Origin::Written(setting.place()),
    }
}

impl ServerConfig {
    /// What a node on a managed service has. `None` on other platforms.
    pub fn from_managed(node: &AnyNode<'_>, target: Target, secrets: &dyn SecretSource) -> Option<Self> {
        let deployment = node.deployment;
        let managed = deployment.managed.as_ref()?;
        let mut config =
            ServerConfig { fallback: managed.values.fallback.clone(), ..ServerConfig::on_service(target) };
        for (key, entry) in managed.values.entries() {
            config.insert(&key.translate(&managed.values.target, &target), entry.clone());
        }
        config.add_properties(node, secrets);
        let mut config = config.with_users_and_modules(node, secrets);

        // An existing cache may have users that could not be read: all of them, some of them, or only the password of
        // its default user.
        let hides_users = managed.unknown.contains(&Property::Users);
        if hides_users && deployment.users.is_empty() {
            config.users = Users::unknown(NOT_REPORTED);
        } else if hides_users {
            config.users.mark_incomplete(NOT_REPORTED);
        } else if managed.unknown.contains(&Property::Password) && deployment.users.is_empty() {
            // The property already says that the only user is unknown.
            config.users = Users::default();
            config.hide(&SettingKey::setting(&target, REQUIREPASS));
        }
        Some(config)
    }

    /// A cache of which no parameter is known.
    pub(crate) fn on_service(target: Target) -> Self {
        ServerConfig { fallback: Fallback::ChosenByService, ..ServerConfig::new(NodeKind::Server, target) }
    }

    /// Adds the properties, the settings that they represent, and the password of the default user.
    fn add_properties(&mut self, node: &AnyNode<'_>, secrets: &dyn SecretSource) {
        let declared = node.config;
        for &property in node.platform().properties() {
            self.properties.extend(node.deployment.property(property).map(|entry| (property, entry)));
            for name in property.settings() {
                let Some(value) = declared.value(name) else { continue };
                let origin = declared.setting(name).map_or(Origin::Default, origin_of);
                self.set(&SettingKey::setting(&self.target, name), vec![value.clone()], origin);
            }
        }
        // With users, the service gets their passwords instead.
        let requirepass = if node.deployment.users.is_empty() { node.setting(REQUIREPASS) } else { None };
        let (value, origin) =
            match requirepass.and_then(|setting| Some((setting.secret()?, origin_of(setting)))) {
                Some((reference, origin)) => (resolve(reference, secrets), origin),
                None => (ConfigValue::Unset, Origin::Default),
            };
        self.set_value(&SettingKey::setting(&self.target, REQUIREPASS), value, origin);
    }

    /// `client-output-buffer-limit` with the parameters that are set so far. Its other numbers are the defaults of the
    /// server.
    fn parameter_limits(&self) -> Option<&Value> {
        match self.entry(&SettingKey::setting(&self.target, CLIENT_OUTPUT_BUFFER_LIMIT)) {
            Some(entry) => entry.value.known(),
            None => {
                let defaults = Defaults::for_versions(self.target, self.target.versions);
                defaults.get(directive(self.target, CLIENT_OUTPUT_BUFFER_LIMIT)?)
            }
        }
    }

    /// The key of the setting that a parameter sets, in whole or in part.
    pub(crate) fn parameter_key(&self, name: &str) -> SettingKey {
        if name.starts_with(CLIENT_OUTPUT_BUFFER_LIMIT) {
            return SettingKey::setting(&self.target, CLIENT_OUTPUT_BUFFER_LIMIT);
        }
        self.whole_parameter_key(name)
    }

    /// The key of a parameter that is a setting of its own, and not a part of `client-output-buffer-limit`.
    fn whole_parameter_key(&self, name: &str) -> SettingKey {
        let directive = parameter_directive(&self.target, name);
        SettingKey::Setting(directive.map_or(name, |directive| directive.name).to_owned())
    }

    /// Sets a parameter of the service. Those for single numbers of `client-output-buffer-limit` are merged into one
    /// setting.
    pub(crate) fn set_parameter(&mut self, name: &str, value: Value, origin: Origin) {
        // `set_output_limit` returns `None` for an ordinary parameter, which is stored as it is.
        let Some(limits) = self.parameter_limits().and_then(|limits| set_output_limit(limits, name, &value))
        else {
            return self.set_value(&self.whole_parameter_key(name), ConfigValue::Known(value), origin);
        };
        let key = self.parameter_key(name);
        // The merged setting keeps the origin of the first part that is written, rather than that of a later default.
        let written = self.entry(&key).map(|entry| entry.origin).filter(|origin| origin.is_configured());
        self.set_value(&key, ConfigValue::Known(limits), written.unwrap_or(origin));
    }

    /// The value of a parameter, as [`Self::set_parameter`] has set it.
    pub(crate) fn parameter(&self, name: &str) -> Option<Value> {
        match self.entry(&self.whole_parameter_key(name)) {
            Some(entry) => entry.value.known().cloned(),
            None => output_limit(self.parameter_limits()?, name),
        }
    }

    /// Marks a parameter as unknown.
    pub(crate) fn hide_parameter(&mut self, name: &str) {
        self.hide(&self.parameter_key(name));
    }

    pub(crate) fn hide(&mut self, key: &SettingKey) {
        self.set_value(key, ConfigValue::Unknown(UnknownValue::Hidden), Origin::Reported);
    }

    /// Marks every parameter that is not set as unknown, for a cache that may have more parameters than were read.
    pub(crate) fn hide_unset_parameters(&mut self) {
        let unset = self.entries().filter(|(_, entry)| !entry.origin.is_configured());
        for key in unset.map(|(key, _)| key).collect::<Vec<_>>() {
            self.hide(&key);
        }
        self.fallback = Fallback::Hidden(NOT_REPORTED.to_owned());
    }
}
