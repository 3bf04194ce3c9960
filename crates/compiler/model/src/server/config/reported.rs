//! Reads the configuration that a running server reports, and knows which settings a server reports at all.
//!
//! A *row* is one name with its printed value, in the reply to `CONFIG GET`, `SENTINEL CONFIG GET` or memcached's
//! `stats settings`.

use std::collections::BTreeMap;

use cachewright_servers::catalog::memcached::{self, OptionValue, StatFormat};
use cachewright_servers::catalog::{
    ConfigGetVisibility, MissingFeatureBehavior, Target, Version, directives, sentinel,
};
use cachewright_servers::names::{LOADMODULE, LOGLEVEL, MONITOR, TEMPORARY_TTL};
use cachewright_servers::value::{Value, option_value, option_value_from_stat, parse_config_get};

use super::defaults::{DETAIL_ENABLED, LRU_SEGMENTED, is_shorthand};
use super::key::Definition;
use super::{ConfigValue, Fallback, ServerConfig, Setting, SettingKey, UnknownValue};
use crate::{NodeKind, Origin};

const SENTINEL_LOGLEVEL_SINCE: Version = Version::new(7, 2, 0);

/// How `stats settings` prints a path or an address that is not set.
const UNSET_ROWS: [&str; 3] = ["NULL", "(null)", "no"];

/// The settings that some version of an engine shows only when requested by name.
pub fn hidden_directives(target: &Target) -> Vec<&'static str> {
    let mut names = Vec::new();
    for directive in directives(target) {
        let mut revisions = directive.revisions_in(target.versions);
        if let Some(facts) = revisions.find(|facts| facts.shown == ConfigGetVisibility::ByExactName) {
            names.push(facts.name);
        }
    }
    names
}

/// Whether a running server of this kind, on the last version of the target, reports a setting.
pub fn is_reported(kind: NodeKind, target: &Target, key: &SettingKey) -> bool {
    is_definition_reported(kind, target, &key.definition(target))
}

impl Setting {
    /// Like [`is_reported`], for a line of redis.conf or an option of memcached.
    pub fn is_reported(&self, kind: NodeKind, target: &Target) -> bool {
        match self.directive {
            Some(directive) => is_definition_reported(kind, target, &Definition::Directive(directive)),
            None => is_reported(kind, target, &SettingKey::setting(target, &self.name)),
        }
    }
}

fn is_definition_reported(kind: NodeKind, target: &Target, definition: &Definition) -> bool {
    let version = target.versions.last;
    match *definition {
        Definition::Directive(directive) if kind == NodeKind::Sentinel => {
            // The only directive of redis.conf that `SENTINEL CONFIG GET` reports.
            directive.name == LOGLEVEL && version >= SENTINEL_LOGLEVEL_SINCE
        }
        Definition::Directive(directive) => directive.at(version).is_some_and(|facts| {
            let lacks_feature = facts.needs.is_some_and(|feature| !target.build.has(feature));
            // `Unknown` means that a build without the feature does not recognize the directive.
            let is_in_build = !lacks_feature || facts.without_feature != MissingFeatureBehavior::Unknown;
            is_in_build
                && !matches!(facts.shown, ConfigGetVisibility::Never | ConfigGetVisibility::SpecialBuilds)
        }),
        Definition::Sentinel(directive) => {
            directive.at(version).is_some_and(|facts| facts.shown || facts.config_set)
        }
        Definition::Option(option) => {
            let Some(facts) = option.at(version) else { return false };
            let has_row = facts.stat.is_some_and(|stat| stat.format != StatFormat::Unsafe);
            has_row && !matches!(facts.value, OptionValue::Ignored { .. }) && !is_shorthand(option)
        }
        Definition::NotInCatalog => false,
    }
}

impl ServerConfig {
    /// A running server of which nothing is known yet. The target has its exact version.
    fn running(kind: NodeKind, target: Target) -> Self {
        ServerConfig {
            fallback: Fallback::NotReported,
            bundled_modules: None,
            ..ServerConfig::new(kind, target)
        }
    }

    /// What a server would report after a start with this configuration, on the last version of its range. Secrets stay
    /// references.
    #[must_use]
    pub fn into_reported(self) -> Self {
        ServerConfig { fallback: Fallback::AsIfReported, ..self.on_last_version() }
    }

    /// What a running server with this entry would show of it.
    pub(super) fn reported_entry(&self, key: &SettingKey, mut entry: Setting) -> Setting {
        // `INFO` and `SENTINEL MASTERS` show the effect of these two.
        if !is_reported(self.kind, &self.target, key) && ![LOADMODULE, MONITOR].contains(&key.name()) {
            entry.value = ConfigValue::Unknown(UnknownValue::NeverReported);
        }
        Setting { origin: Origin::Reported, ..entry }
    }

    /// Records that the server refused to report the settings that are missing.
    pub fn hide_rest(&mut self, reason: impl Into<String>) {
        self.fallback = Fallback::Hidden(reason.into());
    }

    /// From the rows of `CONFIG GET`, by name.
    pub fn from_config_get(target: Target, rows: &BTreeMap<String, Vec<u8>>) -> Self {
        let mut config = ServerConfig::running(NodeKind::Server, target);
        for (name, printed) in rows {
            config.set_printed(name, printed, Origin::Reported);
        }
        config
    }

    /// Sets a directive to a value in the form that `CONFIG GET` prints.
    pub(super) fn set_printed(&mut self, name: &str, printed: &[u8], origin: Origin) {
        let key = SettingKey::setting(&self.target, name);
        let value = match key.definition(&self.target) {
            Definition::Directive(directive) => {
                // A server can report a directive before the version that the catalog gives, for example with a
                // backport. Parse the value as the first version that has the directive would.
                let first =
                    directive.revisions.first().map_or(self.target.versions.last, |facts| facts.since);
                let version = self.target.versions.last.max(first);
                let value = parse_config_get(directive, self.target.engine, version, printed);
                // Keep a value that we cannot parse as text, so that it still differs from the declared one.
                let is_in_version = directive.at(version).is_some();
                value.or_else(|| is_in_version.then(|| Value::Text(printed.to_vec())))
            }
            _ => None,
        };
        match value {
            Some(value) => self.set(&key, vec![value], origin),
            None => {
                let words = UnknownValue::NotUnderstood(vec![Value::Args(vec![printed.to_vec()])]);
                self.set_value(&key, ConfigValue::Unknown(words), origin);
            }
        }
    }

    /// From the rows of `SENTINEL CONFIG GET`, and the fields of each primary in `SENTINEL MASTERS`.
    pub fn from_sentinel_replies(
        target: Target,
        rows: &BTreeMap<String, Vec<u8>>,
        primaries: &[BTreeMap<String, String>],
    ) -> Self {
        let mut config = ServerConfig::running(NodeKind::Sentinel, target);
        for (name, printed) in rows {
            // `loglevel` is a redis.conf directive. All other rows are `sentinel …` directives.
            if name == LOGLEVEL {
                config.set_printed(name, printed, Origin::Reported);
            } else {
                let key = SettingKey::sentinel(&target, name, None);
                config.set(&key, vec![Value::Text(printed.clone())], Origin::Reported);
            }
        }
        for fields in primaries {
            config.add_monitored(fields);
        }
        config
    }

    /// Adds the settings for one primary, from its fields in `SENTINEL MASTERS`.
    fn add_monitored(&mut self, fields: &BTreeMap<String, String>) {
        let Some(primary) = fields.get("name") else { return };
        for directive in sentinel::directives(self.target) {
            let Some(facts) = directive.at(self.target.versions.last).filter(|facts| facts.shown) else {
                continue;
            };
            let names: &[&str] =
                if directive.name == MONITOR { &["ip", "port", "quorum"] } else { &[facts.name] };
            // Scripts are only listed if they are set.
            let args: Option<Vec<Vec<u8>>> =
                names.iter().map(|name| Some(fields.get(*name)?.clone().into_bytes())).collect();
            let key = SettingKey::sentinel(&self.target, directive.name, Some(primary));
            self.set(&key, args.map(Value::Args).into_iter().collect(), Origin::Reported);
        }
    }

    /// From the rows of memcached's `stats settings`, by name.
    pub fn from_stats_settings(target: Target, rows: &BTreeMap<String, String>) -> Self {
        let mut config = ServerConfig::running(NodeKind::Memcached, target);
        let is_on = |row: &str| rows.get(row).map(|printed| printed == "yes");
        for option in memcached::options() {
            let Some(facts) = option.at(target.versions.last) else { continue };
            let Some(stat) = facts.stat else { continue };
            let Some(printed) = rows.get(stat.name) else { continue };
            if !is_reported(NodeKind::Memcached, &target, &SettingKey::Setting(option.name.to_owned())) {
                continue;
            }
            // `temporary_ttl` is printed even while the feature is off. Only the row `temp_lru` shows whether it is on.
            let value = if option.name == TEMPORARY_TTL && is_on("temp_lru") == Some(false) {
                ConfigValue::Known(Value::Bool(false))
            } else if facts.takes_value() && facts.default.is_none() && UNSET_ROWS.contains(&printed.as_str())
            {
                ConfigValue::Unset
            } else if facts.takes_value() && matches!(stat.format, StatFormat::Fixed(_)) {
                // The row only says that the option was given.
                ConfigValue::Unknown(UnknownValue::NeverReported)
            } else {
                ConfigValue::Known(option_value(facts, &option_value_from_stat(facts, printed)))
            };
            config.insert_reported(option.name, value);
        }
        // No option sets these rows, but commands change them at run time.
        for row in [LRU_SEGMENTED, DETAIL_ENABLED] {
            if let Some(is_on) = is_on(row) {
                config.insert_reported(row, ConfigValue::Known(Value::Bool(is_on)));
            }
        }
        config
    }

    fn insert_reported(&mut self, name: &str, value: ConfigValue) {
        self.set_value(&SettingKey::Setting(name.to_owned()), value, Origin::Reported);
    }
}
