//! The effective settings of a server: the spec's value under any of the directive's aliases, or else the version's
//! default.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::{Directive, directive};
use cachewright_servers::names::{CLIENT_OUTPUT_BUFFER_LIMIT, MAXMEMORY, MAXMEMORY_POLICY, USER};
use cachewright_servers::value::{Defaults, FileValues, OutputLimits, Value};

use crate::read_config::catalog_value;
use crate::server_config::default_value;
use crate::{Deployment, Node, NodeKind, ReadConfig, Setting, SettingValue};

/// These read the directives of redis.conf, so they are for servers and sentinels.
impl Deployment {
    pub fn config_for<'m>(&'m self, node: &'m Node) -> EffectiveConfig<'m> {
        EffectiveConfig { deployment: self, node, defaults: self.defaults() }
    }

    /// The configuration of each node.
    pub fn configs(&self) -> impl Iterator<Item = EffectiveConfig<'_>> + Clone {
        let defaults = self.defaults();
        self.nodes.iter().map(move |node| EffectiveConfig { deployment: self, node, defaults })
    }

    fn defaults(&self) -> &'static Defaults {
        Defaults::for_versions(self.target, self.target.versions)
    }

    /// Looks up a directive by any alias, and returns it with its canonical name in the target version.
    pub fn lookup_directive(&self, name: &str) -> Option<(&'static Directive, &'static str)> {
        let directive = directive(self.target, name)?;
        Some((directive, directive.at(self.target.versions.last)?.name))
    }

    /// Whether a setting just repeats the default.
    pub fn is_default(&self, setting: &Setting) -> bool {
        let default =
            setting.directive.and_then(|directive| default_value(self.kind, self.defaults(), directive));
        matches!(&setting.value, SettingValue::Value(value) if Some(value) == default)
    }

    /// Whether one of the directives has an invalid value, so that nothing that depends on it is known.
    pub fn has_invalid(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.invalid_settings.contains(*name))
    }

    /// The first `maxmemory-policy` that starts with `prefix`, among the servers with a memory limit.
    pub fn find_eviction_policy(&self, prefix: &str) -> Option<Spanned<&'static str>> {
        for server in self.configs() {
            let has_memory_limit = server.number(MAXMEMORY).is_some_and(|limit| limit > 0);
            if has_memory_limit
                && let Some(policy) = server.enum_value(MAXMEMORY_POLICY)
                && policy.starts_with(prefix)
            {
                return Some(Spanned::new(policy, server.setting_or_node_span(MAXMEMORY_POLICY)));
            }
        }
        None
    }
}

/// A view of the settings in effect on one server or sentinel, for rules and templates. It borrows the settings from
/// the model, so it also has their spans.
///
/// Read values through [`ReadConfig`]. To compare two servers, copy their settings with
/// [`ServerConfig::from_node`](crate::ServerConfig::from_node), which applies the same defaults.
#[derive(Debug, Clone, Copy)]
pub struct EffectiveConfig<'m> {
    pub deployment: &'m Deployment,
    pub node: &'m Node,
    defaults: &'static Defaults,
}

impl<'m> EffectiveConfig<'m> {
    /// Looks up an explicit or derived setting by any of the directive's aliases.
    pub fn setting(&self, name: &str) -> Option<&'m Setting> {
        // Settings of modules are not in the catalog.
        let name = self.deployment.lookup_directive(name).map_or(name, |(_, canonical)| canonical);
        self.deployment.setting(self.node, name)
    }

    /// All explicit and derived settings.
    pub fn settings(&self) -> impl Iterator<Item = &'m Setting> + use<'m> {
        self.deployment.shared_settings.with_overrides(&self.node.overrides)
    }

    /// Whether the version has the directive.
    pub fn supports(&self, name: &str) -> bool {
        self.deployment.lookup_directive(name).is_some()
    }

    /// The span of the setting's key; `None` if the server's default applies.
    pub fn span(&self, name: &str) -> Option<Span> {
        self.setting(name)?.origin.span()
    }

    /// The span of the setting's key, or of the node if the server's default applies.
    pub fn setting_or_node_span(&self, name: &str) -> Span {
        self.span(name).unwrap_or(self.node.span)
    }

    /// The span of the setting's value, for fixes.
    pub fn value_span(&self, name: &str) -> Option<Span> {
        self.setting(name)?.value_span
    }

    /// The effective `client-output-buffer-limit`. Client classes that the spec does not set keep their defaults.
    pub fn output_limits(&self) -> Option<OutputLimits> {
        let Value::OutputLimits(configured) = ReadConfig::value(self, CLIENT_OUTPUT_BUFFER_LIMIT)? else {
            return None;
        };
        match self.defaults.get(directive(self.deployment.target, CLIENT_OUTPUT_BUFFER_LIMIT)?) {
            Some(Value::OutputLimits(default)) => Some(configured.or(**default)),
            _ => Some(**configured),
        }
    }

    /// An explicit or derived integer. Ignores the server's default.
    pub fn configured_integer(&self, name: &str) -> Option<i128> {
        match self.setting(name)?.value {
            SettingValue::Value(Value::Integer(number)) => Some(number),
            _ => None,
        }
    }
}

impl<'m> ReadConfig for EffectiveConfig<'m> {
    type Value = &'m Value;
    type Text = &'m str;

    fn kind(&self) -> NodeKind {
        self.deployment.kind
    }

    /// The value in effect: set in the spec, derived, or the server's default. `None` if it is invalid, may have been
    /// dropped by a parse error, is a secret or a list of lines, if the version does not have the directive, or if the
    /// default differs between the versions.
    fn value(&self, name: &str) -> Option<&'m Value> {
        let (directive, canonical) = self.deployment.lookup_directive(name)?;
        // `config` and `profiles` are keys of the spec. If one of them is invalid, it may have been meant to set anything.
        if self.deployment.has_invalid(&[canonical, "config", "profiles"]) {
            return None;
        }
        match self.deployment.setting(self.node, canonical).map(|setting| &setting.value) {
            Some(SettingValue::Value(value)) => Some(value),
            Some(_) => None,
            None if self.deployment.spec_partially_parsed => None,
            // The managed service chooses the value, which may not be the default.
            None if self.deployment.managed.as_ref().is_some_and(|managed| !managed.controls(directive)) => {
                None
            }
            None => default_value(self.deployment.kind, self.defaults, directive),
        }
    }

    fn text(&self, name: &str) -> Option<&'m str> {
        catalog_value(self, name)?.as_text()
    }
}

/// Only the values in the rendered file, without defaults.
impl FileValues for EffectiveConfig<'_> {
    fn value(&self, name: &'static str) -> Option<&Value> {
        match &self.setting(name)?.value {
            SettingValue::Value(value) => Some(value),
            _ => None,
        }
    }

    fn has_user_lines(&self) -> bool {
        self.setting(USER).is_some()
    }
}
