//! The one comparison of two configurations. `diff`, `drift`, `plan`, `upgrade` and the proof of `import` all use it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cachewright_servers::catalog::{Target, directives, memcached, sentinel};
use cachewright_servers::names::{ACLFILE, CLUSTER_ENABLED, DATABASES, DIR, LOADMODULE};
use cachewright_servers::value::{Value, option_value_to_stat, parse_size};

use super::defaults::{DETAIL_ENABLED, is_shorthand};
use super::key::Definition;
use super::modules::{ModuleDifference, compare_modules};
use super::{ConfigEntry, ConfigValue, Rest, ServerConfig, SettingKey, UnknownValue, ValueOrigin};
use crate::users::{UserDifference, compare_users};
use crate::{NodeKind, Property, PropertyEntry, PropertyValue, ReadConfig};

/// How two servers differ.
#[derive(Debug, Clone)]
pub struct Differences<'c> {
    /// In the order of their keys.
    pub settings: Vec<SettingDifference>,
    pub modules: Vec<ModuleDifference>,
    pub users: Vec<UserDifference<'c>>,
    /// Empty unless both are on a managed service.
    pub properties: Vec<PropertyDifference<'c>>,
}

/// A property that the new cache has, and that the old one is not known to have with the same value.
#[derive(Debug, Clone, Copy)]
pub struct PropertyDifference<'c> {
    pub property: Property,
    /// `None` if it was left to the service.
    pub old: Option<&'c PropertyValue>,
    pub new: &'c PropertyEntry,
}

impl PropertyDifference<'_> {
    /// False if a value is not known, so that the two may be the same after all.
    pub fn is_certain(&self) -> bool {
        self.old != Some(&PropertyValue::Unknown) && self.new.value != PropertyValue::Unknown
    }
}

/// A setting that is not known to have the same effect on both servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingDifference {
    /// As the engine of the new server calls it.
    pub key: SettingKey,
    pub old: ConfigEntry,
    pub new: ConfigEntry,
    /// False if a value is not known, so that the two may be the same after all.
    pub is_certain: bool,
}

/// Compares two servers, which may have different engines and versions. For `drift`, the old one is the running one.
pub fn compare<'c>(old: &'c ServerConfig, new: &'c ServerConfig) -> Differences<'c> {
    let mut keys: BTreeSet<SettingKey> = new.entries.keys().cloned().collect();
    keys.extend(old.entries.keys().map(|key| key.translate(&old.target, &new.target)));
    // With the same version, only what a file or a server has can differ, and what follows from that.
    if old.target != new.target || new.kind == NodeKind::Memcached {
        keys.extend(keys_with_defaults(old, new));
    }
    if keys.contains(&SettingKey::Setting(CLUSTER_ENABLED.to_owned())) {
        keys.insert(SettingKey::Setting(DATABASES.to_owned()));
    }
    // These show as the modules and options that they stand for.
    keys.retain(|key| match key.definition(&new.target) {
        Definition::Option(option) => !is_shorthand(option),
        _ => key.name() != LOADMODULE,
    });
    Differences {
        settings: keys.iter().filter_map(|key| old.difference(new, key)).collect(),
        modules: compare_modules(old, new),
        users: compare_users(&old.users, &new.users),
        properties: compare_properties(old, new),
    }
}

fn compare_properties<'c>(old: &'c ServerConfig, new: &'c ServerConfig) -> Vec<PropertyDifference<'c>> {
    if old.properties.is_empty() {
        return Vec::new();
    }
    let pairs = new.properties.iter().map(|(&property, new)| PropertyDifference {
        property,
        old: old.properties.get(&property).map(|entry| &entry.value),
        new,
    });
    pairs.filter(|pair| pair.old != Some(&pair.new.value)).collect()
}

/// The settings of the catalog, if both servers start with its defaults.
fn keys_with_defaults(old: &ServerConfig, new: &ServerConfig) -> Vec<SettingKey> {
    let target = &new.target;
    if !matches!((&old.rest, &new.rest), (Rest::Defaults, Rest::Defaults)) {
        return Vec::new();
    }
    let setting = |name: &str| SettingKey::Setting(name.to_owned());
    match new.kind {
        NodeKind::Server => directives(target).iter().map(|directive| setting(directive.name)).collect(),
        NodeKind::Memcached => memcached::options()
            .iter()
            .map(|option| option.name)
            .chain([DETAIL_ENABLED])
            .map(setting)
            .collect(),
        // Most directives of redis.conf mean nothing to a sentinel.
        NodeKind::Sentinel => {
            let own = sentinel::directives(target).iter();
            own.filter(|directive| directive.scope == sentinel::SentinelScope::Global)
                .map(|directive| SettingKey::sentinel(target, directive.name, None))
                .collect()
        }
    }
}

impl ServerConfig {
    /// How one setting differs on `new`, whose engine the key is for. `None` if it has the same effect on both.
    pub fn difference(&self, new: &ServerConfig, key: &SettingKey) -> Option<SettingDifference> {
        let old_key = key.translate(&new.target, &self.target);
        let (before, after) = (self.get(&old_key), new.get(key));
        let is_certain = match (&before.value, &after.value) {
            (ConfigValue::Secret { .. }, ConfigValue::Secret { .. })
                if before.is_placeholder != after.is_placeholder =>
            {
                true
            }
            (a, b) if a == b => return None,
            _ if self.has_same_path(new, key) => return None,
            // A setting that only one version has makes no difference unless a file has it.
            (ConfigValue::Unsupported, _) if !after.origin.is_configured() => return None,
            (_, ConfigValue::Unsupported) if !before.origin.is_configured() => return None,
            // The catalog lacks the settings of most modules, but a server shows them.
            (ConfigValue::Unknown(UnknownValue::NotUnderstood(printed)), ConfigValue::Known(wanted))
                if before.origin == ValueOrigin::Reported && key.name().contains('.') =>
            {
                if printed.iter().all(|printed| is_same_untyped(printed, wanted)) {
                    return None;
                }
                true
            }
            (ConfigValue::Unknown(_), _) | (_, ConfigValue::Unknown(_)) => false,
            (
                ConfigValue::Secret { reference: old_reference, value: old_value },
                ConfigValue::Secret { reference, value },
            ) => match (old_value, value) {
                (Some(a), Some(b)) if a == b => return None,
                (Some(_), Some(_)) => true,
                _ if old_reference.is_some() && old_reference == reference => return None,
                _ => old_reference.is_some() && reference.is_some(),
            },
            (ConfigValue::Known(a), ConfigValue::Known(b)) => {
                // Servers report some values with less detail than they have, and versions read the same text into
                // different types. What they report is then all that can be compared.
                let is_report = [&before, &after].iter().any(|entry| entry.origin == ValueOrigin::Reported);
                if (is_report || self.target.release() != new.target.release())
                    && let Some(reported) = as_reported(a, &old_key, &self.target)
                    && as_reported(b, key, &new.target) == Some(reported)
                {
                    return None;
                }
                true
            }
            _ => true,
        };
        // Defaults that we do not know, and defaults that only one of two engines has, are no difference.
        let are_defaults = before.origin == ValueOrigin::Default && after.origin == ValueOrigin::Default;
        let is_in_both = old_key.is_known(&self.target) == key.is_known(&new.target);
        if are_defaults && !(is_certain && is_in_both) {
            return None;
        }
        Some(SettingDifference { key: key.clone(), old: before, new: after, is_certain })
    }

    /// Whether the setting is a path, and both mean the same by it: `/data/` is `/data`, which a server reports.
    fn has_same_path(&self, other: &ServerConfig, key: &SettingKey) -> bool {
        let path = |config: &ServerConfig| match key.name() {
            DIR => config.text(DIR).map(PathBuf::from),
            ACLFILE => config.acl_path(),
            _ => None,
        };
        path(self).is_some_and(|own| path(other) == Some(own))
    }
}

/// What a server reports for a value.
fn as_reported(value: &Value, key: &SettingKey, target: &Target) -> Option<Vec<u8>> {
    let version = target.versions.last;
    match (key.definition(target), value) {
        (Definition::Directive(directive), _) => Some(value.to_config_get(directive, version)),
        (Definition::Option(_), Value::Bool(_)) => None,
        (Definition::Option(option), _) => {
            // memcached prints negative numbers as unsigned ones.
            let text = match value.as_number().map(i32::try_from) {
                Some(Ok(number)) => number.cast_unsigned().to_string(),
                _ => value.to_string(),
            };
            Some(option_value_to_stat(option.at(version)?, Some(&text))?.to_ascii_lowercase().into_bytes())
        }
        _ => None,
    }
}

/// For values of unknown kind: a server prints `1mb` as bytes, `0.10` as `0.1`, and a keyword in its own case.
fn is_same_untyped(one: &Value, other: &Value) -> bool {
    let [one, other] =
        [one, other].map(|value| String::from_utf8_lossy(&value.to_args().join(&b' ')).into_owned());
    let size = |text: &str| parse_size(text).ok();
    let number = |text: &str| text.parse::<f64>().ok().map(f64::to_bits);
    one.eq_ignore_ascii_case(&other)
        || size(&one).is_some() && size(&one) == size(&other)
        || number(&one).is_some() && number(&one) == number(&other)
}
