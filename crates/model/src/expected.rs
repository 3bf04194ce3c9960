//! Predicts the `CONFIG GET` reply of a server started with a node's rendered file, including defaults.

use std::collections::BTreeMap;

use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, DirectiveFacts, MissingFeatureBehavior, SettingOwner, Target, Version,
    VersionRange, directives,
};
use cachewright_servers::value::{Defaults, Value, runtime_value};

use super::settings::{Setting, SettingValue};
use super::topology::{Deployment, Node};
use crate::spec::SecretRef;

/// Switches that change the values of other directives. Both are off by default.
const CLUSTER_ENABLED: &str = "cluster-enabled";
const DAEMONIZE: &str = "daemonize";

/// One row of `CONFIG GET *`.
#[derive(Debug, Clone)]
pub struct ConfigRow<'d> {
    /// The directive. Aliases have their own rows with the same directive.
    pub directive: &'static Directive,
    /// The facts in the requested version.
    pub facts: &'static DirectiveFacts,
    /// The setting in the spec; `None` if the server's default applies.
    pub setting: Option<&'d Setting>,
    pub expected: ExpectedValue,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedValue {
    Value(Value),
    /// The value of a secret, which is not known here.
    Secret(SecretRef),
    /// A value that can differ at run time. Holds the declared value or the default, if known.
    RuntimeDependent(RuntimeFactor, Option<Value>),
}

/// Why a value depends on more than the spec.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RuntimeFactor {
    /// `CONFIG GET dir` returns the canonical path (`getcwd` in config.c).
    ResolvedDir,
    /// `maxclients` is lowered if the limit of open files is too low (`adjustOpenFilesLimit`, server.c).
    OpenFiles,
    /// A daemonized server without a `pidfile` uses a default path (`createPidFile`, server.c).
    PidFile,
    /// Servers change it themselves, in a failover or after `REPLICAOF`.
    Role,
    /// The default differs between machines.
    Machine,
}

/// Every row of `CONFIG GET *` on a node with this version, by listed name. Aliases have their own rows; settings of
/// modules are not included. The version should be one of the deployment's.
pub fn listed_config<'d>(
    deployment: &'d Deployment,
    node: &'d Node,
    version: Version,
) -> BTreeMap<&'static str, ConfigRow<'d>> {
    let mut rows = BTreeMap::new();
    for row in readable_config(deployment, node, version) {
        let facts = row.facts;
        if facts.shown == ConfigGetVisibility::ByExactName {
            continue;
        }
        if facts.shown == ConfigGetVisibility::Listed {
            rows.insert(facts.name, row.clone());
        }
        for alias in facts.aliases {
            rows.insert(*alias, row.clone());
        }
    }
    rows
}

/// One row per directive that `CONFIG GET` can return, including those hidden from `CONFIG GET *`.
pub fn readable_config<'d>(
    deployment: &'d Deployment,
    node: &'d Node,
    version: Version,
) -> impl Iterator<Item = ConfigRow<'d>> {
    StartedServer::new(deployment, node, version).rows(deployment.settings(node))
}

/// The settings that some version of an engine shows only when requested by name.
pub fn hidden_directives(target: &Target) -> Vec<&'static str> {
    let hidden = |directive: &'static Directive| {
        let mut facts = directive.revisions_in(target.versions);
        facts.find(|facts| facts.shown == ConfigGetVisibility::ByExactName).map(|facts| facts.name)
    };
    directives(target).iter().copied().filter_map(hidden).collect()
}

/// Whether `CONFIG GET` can return the directive on this build.
fn is_shown(facts: &DirectiveFacts, target: &Target) -> bool {
    let lacks_feature = facts.needs.is_some_and(|feature| !target.build.has(feature));
    let known = !lacks_feature || facts.without_feature != MissingFeatureBehavior::Unknown;
    known
        && matches!(
            facts.shown,
            ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias | ConfigGetVisibility::ByExactName
        )
}

/// The state of a server right after startup.
struct StartedServer {
    target: Target,
    defaults: &'static Defaults,
    in_cluster: bool,
    daemonized: bool,
}

impl StartedServer {
    fn new(deployment: &Deployment, node: &Node, version: Version) -> Self {
        let target = Target { versions: VersionRange::exactly(version), ..deployment.target };
        let is_on = |name| {
            let setting = deployment.setting(node, name);
            setting.is_some_and(|setting| setting.value == SettingValue::Value(Value::Bool(true)))
        };
        StartedServer {
            target,
            defaults: Defaults::for_versions(target, target.versions),
            in_cluster: is_on(CLUSTER_ENABLED),
            daemonized: is_on(DAEMONIZE),
        }
    }

    /// The rows of all directives with these settings.
    fn rows<'d>(self, settings: impl Iterator<Item = &'d Setting>) -> impl Iterator<Item = ConfigRow<'d>> {
        let directives = directives(self.target);
        let mut by_index: Vec<Option<&Setting>> = vec![None; self.target.catalog.directive_capacity()];
        for setting in settings {
            if let Some(directive) = setting.directive {
                by_index[directive.index] = Some(setting);
            }
        }
        directives.iter().filter_map(move |directive| self.row(directive, by_index[directive.index]))
    }

    fn row<'d>(&self, directive: &'static Directive, setting: Option<&'d Setting>) -> Option<ConfigRow<'d>> {
        let facts = directive.at(self.target.versions.last).filter(|facts| is_shown(facts, &self.target))?;
        Some(ConfigRow { directive, facts, setting, expected: self.expected(directive, setting) })
    }

    fn expected(&self, directive: &Directive, setting: Option<&Setting>) -> ExpectedValue {
        let value = match setting.map(|setting| &setting.value) {
            Some(SettingValue::Secret(secret)) => return ExpectedValue::Secret(secret.clone()),
            // Directives that the server manages, such as `replicaof`, are never rendered, so the default applies.
            _ if directive.owner == SettingOwner::Server => self.defaults.get(directive).cloned(),
            Some(SettingValue::Value(value)) => Some(self.after_start(directive, value)),
            // Repeatable directives such as `rename-command` have no row.
            Some(SettingValue::Values(_) | SettingValue::Lines(_)) => None,
            None => self.defaults.get(directive).map(|value| self.after_start(directive, value)),
        };
        match (self.runtime_factor(directive, setting), value) {
            (Some(runtime_factor), value) => ExpectedValue::RuntimeDependent(runtime_factor, value),
            (None, Some(value)) => ExpectedValue::Value(value),
            (None, None) => ExpectedValue::RuntimeDependent(RuntimeFactor::Machine, None),
        }
    }

    /// The value after the adjustments that the server makes at startup, for example in cluster mode.
    fn after_start(&self, directive: &Directive, value: &Value) -> Value {
        runtime_value(directive.name, value, self.in_cluster, &self.target)
    }

    fn runtime_factor(&self, directive: &Directive, setting: Option<&Setting>) -> Option<RuntimeFactor> {
        match directive.name {
            "dir" => Some(RuntimeFactor::ResolvedDir),
            "maxclients" => Some(RuntimeFactor::OpenFiles),
            "pidfile" if setting.is_none_or(is_empty) && self.daemonized => Some(RuntimeFactor::PidFile),
            _ if directive.owner == SettingOwner::Server => Some(RuntimeFactor::Role),
            _ => None,
        }
    }
}

fn is_empty(setting: &Setting) -> bool {
    matches!(&setting.value, SettingValue::Value(Value::Text(text)) if text.is_empty())
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::{Engine, supported_minors};
    use cachewright_servers::value::parse_config_get;

    use super::*;

    /// In every minor version, every default in the catalog is a valid value of its directive.
    #[test]
    fn every_default_round_trips() {
        for engine in [Engine::Redis, Engine::Valkey] {
            for minor in supported_minors(engine) {
                let version = minor.range.last;
                for directive in directives(engine) {
                    let Some(facts) = directive.at(version) else { continue };
                    if !matches!(facts.shown, ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias) {
                        continue;
                    }
                    let Some(printed) = facts.default else { continue };
                    let value = parse_config_get(directive, engine, version, printed.as_bytes());
                    let round_trip = value.map(|value| value.to_config_get(directive, version));
                    let name = format!("{engine} {version} {}", facts.name);
                    assert_eq!(round_trip.as_deref(), Some(printed.as_bytes()), "{name}");
                }
            }
        }
    }

    /// If no default is known, it depends on the machine.
    #[test]
    fn only_dir_has_no_known_default() {
        let mut names: Vec<&str> = Vec::new();
        for engine in [Engine::Redis, Engine::Valkey] {
            for minor in supported_minors(engine) {
                let facts = |d: &'static Directive| d.at(minor.range.last).map(|facts| (d.name, facts));
                let unknown = |facts: &DirectiveFacts| {
                    facts.default.is_none()
                        && matches!(facts.shown, ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias)
                };
                names.extend(
                    directives(engine)
                        .iter()
                        .copied()
                        .filter_map(facts)
                        .filter(|(_, f)| unknown(f))
                        .map(|(n, _)| n),
                );
            }
        }
        names.sort_unstable();
        names.dedup();
        assert_eq!(names, ["dir"]);
    }
}
