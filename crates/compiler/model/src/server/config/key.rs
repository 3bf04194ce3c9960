//! The identity of a setting, whatever alias it was written with.

use cachewright_servers::catalog::memcached::{self, MemcachedOption, StatFormat};
use cachewright_servers::catalog::sentinel::{self, SentinelDirective};
use cachewright_servers::catalog::{
    self, Directive, Engine, Target, Version, VersionRange, secret_setting_names,
};
use cachewright_servers::value::{Defaults, Value, option_value, sentinel_value};

use super::ConfigValue;
use crate::Secret;

/// Identifies a setting under all of its aliases, by its name in the newest version of an engine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum SettingKey {
    /// A directive of redis.conf, an option of memcached, or a parameter that only a managed service has.
    #[strum(to_string = "{0}")]
    Setting(String),
    /// A `sentinel` directive: for the sentinel itself, or for the primary that it monitors under this name.
    #[strum(to_string = "sentinel {name}")]
    Sentinel { name: String, primary: Option<String> },
}

/// What the catalog has about a key, in any version.
#[derive(Clone, Copy)]
pub(super) enum Definition {
    Directive(&'static Directive),
    Sentinel(&'static SentinelDirective),
    Option(&'static MemcachedOption),
    /// A setting of a module, of a newer version or of a managed service, or a mistake.
    NotInCatalog,
}

impl SettingKey {
    pub fn setting(target: &Target, name: &str) -> Self {
        let canonical = match target.engine {
            Engine::Memcached => None,
            _ => catalog::directive(target, name).map(|directive| directive.name),
        };
        SettingKey::Setting(canonical.unwrap_or(name).to_owned())
    }

    pub fn sentinel(target: &Target, name: &str, primary: Option<&str>) -> Self {
        let name = sentinel::directive(target, name).map_or(name, |directive| directive.name);
        SettingKey::Sentinel { name: name.to_owned(), primary: primary.map(str::to_owned) }
    }

    /// The name of its directive or option, without `sentinel`.
    pub fn name(&self) -> &str {
        match self {
            SettingKey::Setting(name) | SettingKey::Sentinel { name, .. } => name,
        }
    }

    /// The name of the monitored primary that it is for.
    pub fn primary(&self) -> Option<&str> {
        match self {
            SettingKey::Setting(_) => None,
            SettingKey::Sentinel { primary, .. } => primary.as_deref(),
        }
    }

    /// Its name in the last version of the target, which may be an older one than [`SettingKey::name`].
    pub fn name_in(&self, target: &Target) -> &str {
        self.definition(target).name_in(target).unwrap_or(self.name())
    }

    /// Whether its name is from the catalog, rather than arbitrary text.
    pub fn is_known(&self, target: &Target) -> bool {
        !matches!(self.definition(target), Definition::NotInCatalog)
    }

    /// Whether its value is a password, in any engine.
    pub fn is_secret(&self) -> bool {
        secret_setting_names().any(|name| name == self.name())
    }

    pub(super) fn definition(&self, target: &Target) -> Definition {
        let found = match self {
            SettingKey::Setting(name) if target.engine == Engine::Memcached => {
                memcached::option(name).map(Definition::Option)
            }
            SettingKey::Setting(name) => catalog::directive(target, name).map(Definition::Directive),
            SettingKey::Sentinel { name, .. } => sentinel::directive(target, name).map(Definition::Sentinel),
        };
        found.unwrap_or(Definition::NotInCatalog)
    }

    /// Normalizes the values of a setting's lines, so that they are the same whether they come from a spec, a file or a
    /// server.
    pub(super) fn typed(&self, target: &Target, mut lines: Vec<Value>) -> ConfigValue {
        let version = target.versions.last;
        if self.is_secret() {
            let password = lines.pop().map_or_default(|value| value.to_args().concat());
            if password.is_empty() {
                return ConfigValue::Unset;
            }
            return ConfigValue::Secret { reference: None, value: Some(Secret(password)) };
        }
        match self.definition(target) {
            Definition::Directive(directive) => {
                // The classes of clients that no line names keep their limits.
                if let Some(Value::OutputLimits(limits)) = lines.last_mut()
                    && let Some(Value::OutputLimits(defaults)) =
                        Defaults::for_versions(target, VersionRange::exactly(version)).get(directive)
                {
                    **limits = limits.or(**defaults);
                }
            }
            Definition::Sentinel(directive) => {
                if let Some(facts) = directive.revisions_in(target.versions).last() {
                    lines = lines.iter().map(|line| sentinel_value(facts, line.to_args())).collect();
                }
            }
            Definition::Option(option) => {
                if let Some(facts) = option.revisions_in(target.versions).last() {
                    let mut texts: Vec<String> = lines.iter().map(Value::to_string).collect();
                    // `-l a -l b` is the same as `-l a,b`.
                    if !texts.is_empty() && facts.stat.is_some_and(|stat| stat.format == StatFormat::Joined) {
                        texts = vec![texts.join(",")];
                    }
                    lines = texts.iter().map(|text| option_value(facts, text)).collect();
                }
            }
            Definition::NotInCatalog => {}
        }
        ConfigValue::from_lines(lines)
    }

    /// The same setting in another engine: `masterauth` of Redis is `primaryauth` in Valkey.
    pub(crate) fn translate(&self, from: &Target, to: &Target) -> SettingKey {
        if from.engine == to.engine {
            return self.clone();
        }
        let translated = match self.definition(from) {
            Definition::Directive(directive) => {
                directive.names().map(|name| SettingKey::setting(to, name)).find(|key| key.is_known(to))
            }
            Definition::Sentinel(directive) => directive
                .names()
                .map(|name| SettingKey::sentinel(to, name, self.primary()))
                .find(|key| key.is_known(to)),
            Definition::Option(_) | Definition::NotInCatalog => None,
        };
        translated.unwrap_or_else(|| self.clone())
    }
}

impl Definition {
    /// See [`SettingKey::name_in`].
    pub(super) fn name_in(self, target: &Target) -> Option<&'static str> {
        let version = target.versions.last;
        match self {
            Definition::Directive(directive) => directive.at(version).map(|facts| facts.name),
            Definition::Sentinel(directive) => directive.at(version).map(|facts| facts.name),
            Definition::Option(_) | Definition::NotInCatalog => None,
        }
    }

    /// False if the catalog says that no version of the target has the setting.
    pub(super) fn may_exist_in(self, target: &Target) -> bool {
        match self {
            Definition::Directive(directive) => directive.revisions_in(target.versions).next().is_some(),
            Definition::Sentinel(directive) => directive.revisions_in(target.versions).next().is_some(),
            Definition::Option(option) => option.revisions_in(target.versions).next().is_some(),
            Definition::NotInCatalog => true,
        }
    }
}

/// The newest version of the target with known facts.
pub(crate) fn last_known_version(target: &Target) -> Version {
    let minor = catalog::minor(target, target.versions.first);
    minor.map_or(target.versions.last, |minor| {
        minor.last_known.min(target.versions.last).max(target.versions.first)
    })
}
