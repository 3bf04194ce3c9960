//! The value that a server uses for a setting that is not in its files.
//!
//! For Redis, Valkey and Sentinel, that is the default in the catalog. For memcached, one option can also change
//! another. memcached reports its values as the *rows* of `stats settings`, and several options can share one row.

use cachewright_servers::catalog::memcached::{self, MemcachedOption, OptionValue, StatFormat};
use cachewright_servers::catalog::{Directive, MissingFeatureBehavior, RepeatBehavior};
use cachewright_servers::names::{
    EXT_COMPACT_UNDER, EXT_DROP_UNDER, EXT_PATH, HASHPOWER, MAX_ITEM_SIZE, MEMORY_FILE, NO_LRU_MAINTAINER,
    NO_MODERN, PORT, PROTECTED_MODE, SLAB_CHUNK_MAX, TEMPORARY_TTL,
};
use cachewright_servers::value::{Value, option_value, option_value_from_stat};

use super::key::Definition;
use super::{ConfigValue, ServerConfig, Setting, SettingKey, UnknownValue};
use crate::{NodeKind, Origin};

/// The size of a slab page of memcached.
pub(crate) const PAGE_BYTES: u64 = 1 << 20;

/// A default that cannot be known from the configuration.
const VARYING: ConfigValue = ConfigValue::Unknown(UnknownValue::VaryingDefault);

/// `REDIS_SENTINEL_PORT` in sentinel.c.
static SENTINEL_PORT: Value = Value::Integer(26379);
/// `initSentinelConfig` in sentinel.c turns it off.
static SENTINEL_PROTECTED_MODE: Value = Value::Bool(false);

/// If not set, these depend on the size of the storage (`storage_check_config` in storage.c).
const STORAGE_DEPENDENT: [&str; 2] = [EXT_COMPACT_UNDER, EXT_DROP_UNDER];

/// Rows of `stats settings` that no option sets, but that commands change (`process_lru_command` and
/// `process_stats_detail` in `proto_text.c`).
pub(super) const LRU_SEGMENTED: &str = "lru_segmented";
pub(super) const DETAIL_ENABLED: &str = "detail_enabled";

impl ServerConfig {
    /// The default of a directive. `None` if it has none, or if it differs between the versions.
    pub(super) fn default_value(&self, directive: &Directive) -> Option<&'static Value> {
        match (self.kind, directive.name) {
            (NodeKind::Sentinel, PORT) => Some(&SENTINEL_PORT),
            (NodeKind::Sentinel, PROTECTED_MODE) => Some(&SENTINEL_PROTECTED_MODE),
            _ => self.defaults.get(directive),
        }
    }

    /// The entry for a setting that the configuration does not have. `definition` is the catalog's entry for `key`.
    pub(super) fn default_entry(&self, key: &SettingKey, definition: Definition) -> Setting {
        let value = match definition {
            Definition::Directive(directive) => self.directive_default(key, directive),
            Definition::Sentinel(directive) => {
                let default = directive.at(self.target.versions.last).and_then(|facts| facts.default);
                key.typed(&self.target, default.map(|text| Value::Text(text.into())).into_iter().collect())
            }
            Definition::Option(option) => match self.set_by_other_option(option) {
                Some((value, origin)) => {
                    return Setting::new(key, &self.target, ConfigValue::Known(value), origin);
                }
                None => self.option_default(option),
            },
            Definition::NotInCatalog if self.kind == NodeKind::Memcached => match key.name() {
                LRU_SEGMENTED if self.has_option(NO_MODERN) || self.has_option(NO_LRU_MAINTAINER) => VARYING,
                LRU_SEGMENTED => ConfigValue::Known(Value::Bool(true)),
                // `-D` turns on statistics by key prefix.
                DETAIL_ENABLED => ConfigValue::Known(Value::Bool(self.has_option("D"))),
                _ => ConfigValue::Unset,
            },
            Definition::NotInCatalog => ConfigValue::Unset,
        };
        Setting::new(key, &self.target, value, Origin::Default)
    }

    fn directive_default(&self, key: &SettingKey, directive: &Directive) -> ConfigValue {
        let Some(facts) = directive.revisions_in(self.target.versions).last() else { return VARYING };
        let lacks_feature = facts.needs.is_some_and(|feature| !self.target.build.has(feature));
        // `Unknown` means that a build without the feature does not recognize the directive.
        if lacks_feature && facts.without_feature == MissingFeatureBehavior::Unknown {
            return ConfigValue::Unsupported;
        }
        match self.default_value(directive) {
            // `typed` turns the default of a password, the empty string, into `Unset`.
            Some(value) if directive.secret => key.typed(&self.target, vec![value.clone()]),
            Some(value) => ConfigValue::Known(value.clone()),
            // Passwords and repeatable directives, such as `loadmodule`, are simply absent by default.
            None if directive.secret || facts.repeat == RepeatBehavior::Accumulate => ConfigValue::Unset,
            None => VARYING,
        }
    }

    fn has_option(&self, name: &str) -> bool {
        self.settings.get(name).is_some()
    }

    /// The value that another option forces on this one, as `auth-file` does on `protocol`.
    fn forced_value(&self, name: &str) -> Option<&'static str> {
        let configured = self
            .settings
            .list()
            .filter_map(|setting| memcached::option(&setting.name)?.at(self.target.versions.last));
        configured.flat_map(|facts| facts.forces).find(|(forced, _)| *forced == name).map(|(_, value)| *value)
    }

    fn option_default(&self, option: &MemcachedOption) -> ConfigValue {
        let Some(facts) = option.revisions_in(self.target.versions).last() else { return VARYING };
        // `no_modern` changes the defaults of other options (`NO_MODERN` in memcached.c).
        let may_have_old_default = self.has_option(NO_MODERN) && facts.stat.is_some();
        let depends_on_storage = self.has_option(EXT_PATH) && STORAGE_DEPENDENT.contains(&option.name);
        // After a restart with a memory file, memcached reports the size of the hash table that it had before.
        let is_restored = self.has_option(MEMORY_FILE) && option.name == HASHPOWER;
        let is_varying = may_have_old_default || depends_on_storage || is_restored;
        match facts.default {
            _ if let Some(text) = self.forced_value(option.name) => {
                ConfigValue::Known(option_value(facts, text))
            }
            // Without the option, short-lived items have no segment of their own, whatever `stats settings` shows.
            _ if option.name == TEMPORARY_TTL => ConfigValue::Known(Value::Bool(false)),
            Some(_) if is_varying => VARYING,
            Some(text) => ConfigValue::Known(option_value(facts, text)),
            None if facts.value == OptionValue::Switch => ConfigValue::Known(Value::Bool(false)),
            None => ConfigValue::Unset,
        }
    }

    /// The value that another option gives this one: `no_lru_crawler` sets `lru_crawler` to off.
    fn set_by_other_option(&self, option: &MemcachedOption) -> Option<(Value, Origin)> {
        // With items larger than a page, memcached ignores `no_chunked_items` (`main` in memcached.c).
        if option.name == SLAB_CHUNK_MAX && self.number_as(MAX_ITEM_SIZE) > Some(PAGE_BYTES) {
            return None;
        }
        let version = self.target.versions.last;
        let facts = option.at(version)?;
        // Options that set the same value share a row of `stats settings`.
        let row = facts.stat?.name;
        self.settings.list().find_map(|entry| {
            let stat = memcached::option(&entry.name)?.at(version)?.stat.filter(|stat| stat.name == row)?;
            // Such an option always puts the same text in the row. Read that text as a value of `option`.
            let StatFormat::Fixed(printed) = stat.format else { return None };
            let value = option_value(facts, &option_value_from_stat(facts, printed));
            Some((value, entry.origin))
        })
    }
}

/// Whether an option only gives another one a value, as `no_lru_crawler` does.
pub(super) fn is_shorthand(option: &MemcachedOption) -> bool {
    let row = option.revisions.last().and_then(|facts| facts.stat);
    row.and_then(|row| memcached::option_by_stat_name(row.name)).is_some_and(|main| main.name != option.name)
}
