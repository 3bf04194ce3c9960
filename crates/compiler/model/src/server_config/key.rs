//! The identity of a setting, whatever alias it was written with.

use cachewright_servers::catalog::memcached::{self, MemcachedOption};
use cachewright_servers::catalog::sentinel::{self, SentinelDirective};
use cachewright_servers::catalog::{self, Directive, Engine, Target, secret_setting_names};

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
        let version = target.versions.last;
        let name = match self.definition(target) {
            Definition::Directive(directive) => directive.at(version).map(|facts| facts.name),
            Definition::Sentinel(directive) => directive.at(version).map(|facts| facts.name),
            Definition::Option(_) | Definition::NotInCatalog => None,
        };
        name.unwrap_or(self.name())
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

    /// The same setting in another engine: `masterauth` of Redis is `primaryauth` in Valkey.
    pub(super) fn translate(&self, from: &Target, to: &Target) -> SettingKey {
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
