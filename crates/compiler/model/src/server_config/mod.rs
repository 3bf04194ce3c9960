//! The configuration of one server as typed values, and the one comparison of two of them. A spec, a file, a running
//! server and a managed service each produce a [`ServerConfig`]. What a difference costs or risks is up to
//! `cachewright-change`.

mod compare;
mod defaults;
mod entry;
mod key;
mod managed;
mod modules;
mod reported;
mod spec;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_servers::catalog::memcached::StatFormat;
use cachewright_servers::catalog::{Target, VersionRange};
use cachewright_servers::names::{ACLFILE, CLUSTER_ENABLED, DAEMONIZE, DIR, PIDFILE};
use cachewright_servers::value::{Defaults, Value, option_value, runtime_value, sentinel_value};

pub use self::compare::{Differences, PropertyDifference, SettingDifference, compare};
pub(crate) use self::defaults::default_value;
pub use self::entry::{ConfigEntry, ConfigValue, UnknownValue, ValueOrigin};
use self::key::Definition;
pub use self::key::SettingKey;
pub use self::managed::NOT_REPORTED;
pub use self::modules::{Module, ModuleDifference, compare_modules};
pub use self::reported::{hidden_directives, is_reported};
use crate::read_config::catalog_value;
use crate::users::Users;
use crate::{NodeKind, Property, PropertyEntry, ReadConfig, Secret};

/// The settings, users and modules of a server, a sentinel or a memcached. `Debug` shows no passwords.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    pub kind: NodeKind,
    pub target: Target,
    pub users: Users,
    /// The modules that its image loads without a `loadmodule` line, by name. `None` if it may have any.
    pub bundled_modules: Option<BTreeMap<String, Module>>,
    /// The names of the modules that a running server lists.
    running_modules: Option<BTreeSet<String>>,
    entries: BTreeMap<SettingKey, ConfigEntry>,
    fallback: Fallback,
    /// What a cache on a managed service has besides its settings. Empty for other servers.
    properties: BTreeMap<Property, PropertyEntry>,
}

/// What is known about the settings that have no entry.
#[derive(Debug, Clone)]
enum Fallback {
    /// The server starts with their defaults.
    Defaults,
    /// Like `Defaults`, for a server that we imagine running. See [`ServerConfig::into_reported`].
    AsIfReported,
    /// A running server did not report them.
    NotReported,
    /// A running server refused to report them, for this reason.
    Hidden(String),
    /// A managed service chooses them, and does not document them.
    ChosenByService,
}

impl ServerConfig {
    /// A server that starts without any configuration.
    pub fn new(kind: NodeKind, target: Target) -> Self {
        ServerConfig {
            kind,
            target: kind.target(target),
            users: Users::default(),
            bundled_modules: Some(BTreeMap::new()),
            running_modules: None,
            entries: BTreeMap::new(),
            fallback: Fallback::Defaults,
            properties: BTreeMap::new(),
        }
    }

    /// The same configuration on the last version of its range, whose defaults are all known.
    #[must_use]
    pub fn on_last_version(mut self) -> Self {
        self.target.versions = VersionRange::exactly(self.target.versions.last);
        self
    }

    /// Sets a setting from one canonical value for each of its lines. The arguments of Sentinel directives and of
    /// memcached options can be given as [`Value::Args`].
    pub fn set(&mut self, key: SettingKey, lines: Vec<Value>, origin: ValueOrigin) {
        let value = self.typed(&key, lines);
        self.insert(key, ConfigEntry::new(value, origin));
    }

    pub fn insert(&mut self, key: SettingKey, entry: ConfigEntry) {
        self.entries.insert(key, entry);
    }

    pub fn remove(&mut self, key: &SettingKey) {
        self.entries.remove(key);
    }

    /// Keeps the value of a setting out of reports.
    pub fn mark_confidential(&mut self, key: &SettingKey) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.is_confidential = true;
        }
    }

    /// The settings that are written, derived or reported, in the order of their keys.
    pub fn entries(&self) -> impl Iterator<Item = (&SettingKey, &ConfigEntry)> {
        self.entries.iter()
    }

    /// The setting as it is written, derived or reported. [`ServerConfig::get`] also has the others.
    pub fn entry(&self, key: &SettingKey) -> Option<&ConfigEntry> {
        self.entries.get(key)
    }

    /// The value that is in effect once the server has started.
    ///
    /// The first of these applies: what a running server reports, `Unsupported` if the version lacks the setting, the
    /// configured value, and the fallback for settings without an entry.
    pub fn get(&self, key: &SettingKey) -> ConfigEntry {
        let entry = self.entries.get(key);
        let definition = key.definition(&self.target);
        // Distributions backport settings, so a server knows better than the catalog.
        if let Some(entry) = entry.filter(|entry| entry.origin == ValueOrigin::Reported) {
            return entry.clone();
        }
        if !definition.may_exist_in(&self.target) {
            return ConfigEntry::new(ConfigValue::Unsupported, ValueOrigin::Default);
        }
        let unknown = |reason, origin| ConfigEntry::new(ConfigValue::Unknown(reason), origin);
        let entry = match (entry, &self.fallback) {
            (Some(entry), _) => entry.clone(),
            (None, Fallback::Defaults) if self.may_be_module_argument(&definition) => {
                unknown(UnknownValue::VaryingDefault, ValueOrigin::Default)
            }
            (None, Fallback::Defaults | Fallback::AsIfReported) => self.default_entry(key, definition),
            (None, Fallback::ChosenByService) => unknown(UnknownValue::VaryingDefault, ValueOrigin::Default),
            (None, _) if !is_reported(self.kind, &self.target, key) => {
                unknown(UnknownValue::NeverReported, ValueOrigin::Reported)
            }
            (None, Fallback::NotReported) => unknown(UnknownValue::Missing, ValueOrigin::Reported),
            (None, Fallback::Hidden(_)) => unknown(UnknownValue::Hidden, ValueOrigin::Reported),
        };
        let entry = self.after_start(key, entry);
        if matches!(self.fallback, Fallback::AsIfReported) { self.reported_entry(key, entry) } else { entry }
    }

    /// Like [`ServerConfig::get`], for a directive under any of its names, or an option of memcached.
    pub fn setting(&self, name: &str) -> ConfigEntry {
        self.get(&SettingKey::setting(&self.target, name))
    }

    /// Its ACL file. A server opens that after it has changed to `dir`, so a relative path starts there.
    pub fn acl_path(&self) -> Option<PathBuf> {
        let file = self.text(ACLFILE)?;
        Some(Path::new(&self.text(DIR)?).join(file))
    }

    /// Why a running server did not report all of its settings, if it did not.
    pub fn hidden_reason(&self) -> Option<&str> {
        if let Fallback::Hidden(reason) = &self.fallback { Some(reason) } else { None }
    }

    /// Normalizes the values of a setting's lines, so that they are the same whether they come from a spec, a file or a
    /// server.
    fn typed(&self, key: &SettingKey, mut lines: Vec<Value>) -> ConfigValue {
        let version = self.target.versions.last;
        if key.is_secret() {
            let password = lines.pop().map_or_default(|value| value.to_args().concat());
            if password.is_empty() {
                return ConfigValue::Unset;
            }
            return ConfigValue::Secret { reference: None, value: Some(Secret(password)) };
        }
        match key.definition(&self.target) {
            Definition::Directive(directive) => {
                // The classes of clients that no line names keep their limits.
                if let Some(Value::OutputLimits(limits)) = lines.last_mut()
                    && let Some(Value::OutputLimits(defaults)) =
                        Defaults::for_versions(self.target, VersionRange::exactly(version)).get(directive)
                {
                    **limits = limits.or(**defaults);
                }
            }
            Definition::Sentinel(directive) => {
                if let Some(facts) = directive.revisions_in(self.target.versions).last() {
                    lines = lines.iter().map(|line| sentinel_value(facts, line.to_args())).collect();
                }
            }
            Definition::Option(option) => {
                if let Some(facts) = option.revisions_in(self.target.versions).last() {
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

    /// Applies the adjustments that a server makes to its settings when it starts.
    fn after_start(&self, key: &SettingKey, entry: ConfigEntry) -> ConfigEntry {
        let value = match (key.name(), &entry.value) {
            // A daemonized server without `pidfile` uses a path that is compiled in (`createPidFile`, server.c).
            (PIDFILE, ConfigValue::Known(Value::Text(path)))
                if path.is_empty() && self.is_turned_on(DAEMONIZE) =>
            {
                ConfigValue::Unknown(UnknownValue::VaryingDefault)
            }
            // In cluster mode (the argument `true`), some versions force `databases` to 1.
            (name, ConfigValue::Known(value)) if self.is_turned_on(CLUSTER_ENABLED) => {
                ConfigValue::Known(runtime_value(name, value, true, &self.target))
            }
            _ => return entry,
        };
        ConfigEntry { value, ..entry }
    }

    /// Whether a boolean setting has an entry with the value `yes`. Ignores defaults.
    fn is_turned_on(&self, name: &str) -> bool {
        let entry = self.entries.get(&SettingKey::Setting(name.to_owned()));
        entry.is_some_and(|entry| entry.value.known() == Some(&Value::Bool(true)))
    }
}

impl ReadConfig for ServerConfig {
    type Value = Value;
    type Text = String;

    fn kind(&self) -> NodeKind {
        self.kind
    }

    /// `None` if the setting is unknown, unset, a password or several lines.
    fn value(&self, name: &str) -> Option<Value> {
        if let ConfigValue::Known(value) = self.setting(name).value { Some(value) } else { None }
    }

    fn text(&self, name: &str) -> Option<String> {
        catalog_value(self, name)?.as_text().map(str::to_owned)
    }
}
