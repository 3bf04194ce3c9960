//! The configuration of one server as typed values, and the one comparison of two of them. A spec, a file, a running
//! server and a managed service each produce a [`ServerConfig`]. What a difference costs or risks is up to
//! `cachewright-change`.

mod assumed;
mod compare;
mod defaults;
mod doubts;
mod key;
mod modules;
mod read;
mod reported;
mod setting;
mod settings;
#[cfg(test)]
mod tests;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::{Target, VersionRange};
use cachewright_servers::names::{ACL_PUBSUB_DEFAULT, ACLFILE, CLUSTER_ENABLED, DAEMONIZE, DIR, PIDFILE};
use cachewright_servers::value::{Defaults, Value, runtime_value};

pub use self::assumed::{Assumed, Candidates};
pub use self::compare::{Differences, PropertyDifference, SettingDifference, compare};
pub(crate) use self::defaults::PAGE_BYTES;
pub use self::doubts::{Doubt, Doubts};
use self::key::Definition;
pub use self::key::SettingKey;
pub(crate) use self::key::last_known_version;
pub use self::modules::{Module, ModuleDifference, compare_modules};
pub use self::reported::{hidden_directives, is_reported};
pub use self::setting::{Setting, words_as_values};
pub use self::settings::{Layered, Settings};
pub use self::value::{ConfigValue, UnknownValue};
use crate::users::{AclDialect, Users};
use crate::{NodeKind, Origin, Property, PropertyEntry};

/// The settings, users and modules of a server, a sentinel or a memcached. `Debug` shows no passwords.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    pub kind: NodeKind,
    pub target: Target,
    /// The directives of redis.conf, or the options of memcached.
    pub settings: Layered,
    /// Only a sentinel has any.
    pub(crate) sentinel: Option<Box<SentinelSettings>>,
    pub doubts: Arc<Doubts>,
    pub assumed: Assumed,
    pub users: Users,
    /// The modules that its image loads without a `loadmodule` line, by name. `None` if it may have any.
    pub bundled_modules: Option<BTreeMap<String, Module>>,
    /// The names of the modules that a running server lists.
    pub(crate) running_modules: Option<BTreeSet<String>>,
    pub(crate) fallback: Fallback,
    /// Those of `target`. Looking them up takes a lock, and rules read millions of values in a large fleet.
    pub(crate) defaults: &'static Defaults,
    /// What a cache on a managed service has besides its settings. Empty for other servers.
    pub(crate) properties: BTreeMap<Property, PropertyEntry>,
}

/// The `sentinel` directives of a sentinel.
#[derive(Debug, Clone, Default)]
pub(crate) struct SentinelSettings {
    global: Layered,
    /// By the name under which it monitors a primary.
    by_primary: BTreeMap<String, Settings>,
}

/// What is known about the settings that have no entry.
#[derive(Debug, Clone)]
pub(crate) enum Fallback {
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
        let target = kind.target(target);
        ServerConfig {
            kind,
            target,
            settings: Layered::default(),
            sentinel: None,
            doubts: Arc::default(),
            assumed: Assumed::Nothing,
            users: Users::default(),
            bundled_modules: Some(BTreeMap::new()),
            running_modules: None,
            fallback: Fallback::Defaults,
            defaults: Defaults::for_versions(target, target.versions),
            properties: BTreeMap::new(),
        }
    }

    /// The same configuration on the last version of its range, whose defaults are all known.
    #[must_use]
    pub fn on_last_version(mut self) -> Self {
        self.target.versions = VersionRange::exactly(self.target.versions.last);
        self.defaults = Defaults::for_versions(self.target, self.target.versions);
        self
    }

    /// The configuration taken at its word: without [`Doubts`], and with the users as the last version reads them.
    #[must_use]
    pub fn as_written(&self) -> Self {
        let mut config = ServerConfig { doubts: Arc::default(), ..self.clone() };
        config.users = self.users.clone().in_dialect(config.acl_dialect());
        config
    }

    /// Sets a setting from one canonical value for each of its lines. The arguments of Sentinel directives and of
    /// memcached options can be given as [`Value::Args`].
    pub fn set(&mut self, key: &SettingKey, lines: Vec<Value>, origin: Origin) {
        self.set_value(key, key.typed(&self.target, lines), origin);
    }

    pub fn set_value(&mut self, key: &SettingKey, value: ConfigValue, origin: Origin) {
        self.insert(key, Setting::new(key, &self.target, value, origin));
    }

    /// Adds a setting of any server under `key`, or replaces the one that is there.
    pub fn insert(&mut self, key: &SettingKey, mut setting: Setting) {
        key.name_in(&self.target).clone_into(&mut setting.name);
        let table = match key {
            SettingKey::Setting(_) => &mut self.settings.own,
            SettingKey::Sentinel { primary: None, .. } => &mut self.sentinel_directives_mut().own,
            SettingKey::Sentinel { primary: Some(primary), .. } => {
                self.sentinel.get_or_insert_default().by_primary.entry(primary.clone()).or_default()
            }
        };
        table.set(setting);
    }

    /// Like [`Self::insert`], but gives a value the one form that it has in a spec, a file and a server's reply.
    pub fn insert_normalized(&mut self, key: &SettingKey, mut setting: Setting) {
        if !setting.words.is_empty() {
            // The server may have another version than the spec, which reads the rendered words in its own way.
            setting.value = key.typed(&self.target, words_as_values(&setting.words));
        } else if !setting.value.lines().is_empty() {
            setting.value = key.typed(&self.target, setting.value.lines().to_vec());
        }
        self.insert(key, setting);
    }

    pub fn remove(&mut self, key: &SettingKey) {
        let name = key.name_in(&self.target);
        match (key, &mut self.sentinel) {
            (SettingKey::Setting(_), _) => self.settings.remove(name),
            (SettingKey::Sentinel { primary: None, .. }, Some(sentinel)) => sentinel.global.remove(name),
            (SettingKey::Sentinel { primary: Some(primary), .. }, Some(sentinel)) => {
                if let Some(table) = sentinel.by_primary.get_mut(primary) {
                    table.remove(name);
                }
            }
            (SettingKey::Sentinel { .. }, None) => {}
        }
    }

    /// Keeps the value of a setting out of reports.
    pub fn mark_confidential(&mut self, key: &SettingKey) {
        if let Some(entry) = self.entry_mut(key) {
            entry.is_confidential = true;
        }
    }

    /// The `sentinel` directives that are not about one primary, such as `announce-ip`, in name order.
    pub fn sentinel_directives(&self) -> impl Iterator<Item = &Setting> {
        self.sentinel.iter().flat_map(|sentinel| sentinel.global.list())
    }

    pub fn sentinel_directives_mut(&mut self) -> &mut Layered {
        &mut self.sentinel.get_or_insert_default().global
    }

    /// The `sentinel` directives about the primary with this name.
    pub fn primary_directives(&self, primary: &str) -> Option<&Settings> {
        self.sentinel.as_ref()?.by_primary.get(primary)
    }

    /// The settings that are written, derived or reported, in the order of their keys.
    pub fn entries(&self) -> impl Iterator<Item = (SettingKey, &Setting)> {
        let target = &self.target;
        let plain = self.settings.list().map(|setting| (SettingKey::setting(target, &setting.name), setting));
        let mut entries: Vec<_> = plain.collect();
        let global = self.sentinel_directives().map(|setting| (None, setting));
        let tables = self.sentinel.iter().flat_map(|sentinel| &sentinel.by_primary);
        let by_primary =
            tables.flat_map(|(name, table)| table.list().map(|setting| (Some(name.as_str()), setting)));
        for (primary, setting) in global.chain(by_primary) {
            entries.push((SettingKey::sentinel(target, &setting.name, primary), setting));
        }
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        entries.into_iter()
    }

    /// The setting as it is written, derived or reported. [`ServerConfig::get`] also has the others.
    pub fn entry(&self, key: &SettingKey) -> Option<&Setting> {
        self.entry_with_definition(key, key.definition(&self.target))
    }

    fn entry_with_definition(&self, key: &SettingKey, definition: Definition) -> Option<&Setting> {
        let name = definition.name_in(&self.target).unwrap_or(key.name());
        match key {
            SettingKey::Setting(_) => self.settings.get(name),
            SettingKey::Sentinel { primary: None, .. } => self.sentinel.as_ref()?.global.get(name),
            SettingKey::Sentinel { primary: Some(primary), .. } => {
                self.primary_directives(primary)?.get(name)
            }
        }
    }

    pub fn entry_mut(&mut self, key: &SettingKey) -> Option<&mut Setting> {
        let name = key.name_in(&self.target);
        match key {
            SettingKey::Setting(_) => self.settings.get_mut(name),
            SettingKey::Sentinel { primary: None, .. } => self.sentinel.as_mut()?.global.get_mut(name),
            SettingKey::Sentinel { primary: Some(primary), .. } => {
                self.sentinel.as_mut()?.by_primary.get_mut(primary)?.get_mut(name)
            }
        }
    }

    /// The span of the error that caused a setting to be dropped.
    pub(crate) fn dropped_at(&self, name: &str) -> Option<Span> {
        self.settings.dropped_at(name).or_else(|| self.sentinel.as_ref()?.global.dropped_at(name))
    }

    /// The setting that is in effect once the server has started, whatever the [`Doubts`] about it are.
    ///
    /// The first of these applies: what a running server reports, `Unsupported` if the version lacks the setting, the
    /// configured value, and the fallback for settings without an entry.
    pub fn get(&self, key: &SettingKey) -> Setting {
        let definition = key.definition(&self.target);
        let entry = self.entry_with_definition(key, definition);
        // Distributions backport settings, so a server knows better than the catalog.
        if let Some(entry) = entry.filter(|entry| entry.origin == Origin::Reported) {
            return entry.clone();
        }
        if !definition.may_exist_in(&self.target) {
            return Setting::new(key, &self.target, ConfigValue::Unsupported, Origin::Default);
        }
        let unknown = |reason, origin| Setting::new(key, &self.target, ConfigValue::Unknown(reason), origin);
        let entry = match (entry, &self.fallback) {
            (Some(entry), _) => entry.clone(),
            (None, Fallback::Defaults) if self.may_be_module_argument(&definition) => {
                unknown(UnknownValue::VaryingDefault, Origin::Default)
            }
            (None, Fallback::Defaults | Fallback::AsIfReported) => self.default_entry(key, definition),
            (None, Fallback::ChosenByService) => unknown(UnknownValue::VaryingDefault, Origin::Default),
            (None, _) if !is_reported(self.kind, &self.target, key) => {
                unknown(UnknownValue::NeverReported, Origin::Reported)
            }
            (None, Fallback::NotReported) => unknown(UnknownValue::Missing, Origin::Reported),
            (None, Fallback::Hidden(_)) => unknown(UnknownValue::Hidden, Origin::Reported),
        };
        let entry = self.after_start(key, entry);
        if matches!(self.fallback, Fallback::AsIfReported) { self.reported_entry(key, entry) } else { entry }
    }

    /// Like [`ServerConfig::get`], for a directive under any of its names, or an option of memcached.
    pub fn in_effect(&self, name: &str) -> Setting {
        self.get(&SettingKey::setting(&self.target, name))
    }

    /// Applies the adjustments that a server makes to its settings when it starts.
    fn after_start(&self, key: &SettingKey, entry: Setting) -> Setting {
        let is_on = |name| self.settings.get(name).is_some_and(|setting| setting.is(&Value::Bool(true)));
        let value = match (key.name(), &entry.value) {
            // A daemonized server without `pidfile` uses a path that is compiled in (`createPidFile`, server.c).
            (PIDFILE, ConfigValue::Known(Value::Text(path))) if path.is_empty() && is_on(DAEMONIZE) => {
                ConfigValue::Unknown(UnknownValue::VaryingDefault)
            }
            // In cluster mode (the argument `true`), some versions force `databases` to 1.
            (name, ConfigValue::Known(value)) if is_on(CLUSTER_ENABLED) => {
                ConfigValue::Known(runtime_value(name, value, true, &self.target))
            }
            _ => return entry,
        };
        Setting { value, ..entry }
    }

    /// How this server reads ACL rules.
    pub fn acl_dialect(&self) -> AclDialect {
        let channels = self.value(ACL_PUBSUB_DEFAULT);
        AclDialect::new(self.target.catalog, self.target.versions.last, channels)
    }

    /// How the oldest version of its range reads ACL rules.
    pub fn oldest_acl_dialect(&self) -> AclDialect {
        AclDialect::oldest(&self.target, self.settings.get(ACL_PUBSUB_DEFAULT))
    }

    /// Its ACL file. A server opens that after it has changed to `dir`, so a relative path starts there.
    pub fn acl_path(&self) -> Option<PathBuf> {
        let file = self.text(ACLFILE)?;
        Some(Path::new(self.text(DIR)?).join(file))
    }

    /// Why a running server did not report all of its settings, if it did not.
    pub fn hidden_reason(&self) -> Option<&str> {
        if let Fallback::Hidden(reason) = &self.fallback { Some(reason) } else { None }
    }
}
