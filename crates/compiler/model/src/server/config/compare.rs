//! Compares two server configurations. `diff`, `drift`, `plan`, `upgrade` and the check at the end of `import` all use
//! this.

use std::path::PathBuf;

use cachewright_servers::catalog::{StringValidator, Target, ValueKind, directives, memcached, sentinel};
use cachewright_servers::names::{
    ACLFILE, CLUSTER_ENABLED, DATABASES, DIR, LOADMODULE, TS_COMPACTION_POLICY,
};
use cachewright_servers::value::{Value, option_value_to_stat, parse_size};

use super::defaults::{DETAIL_ENABLED, is_shorthand};
use super::key::Definition;
use super::modules::{ModuleDifference, compare_modules};
use super::{Assumed, Candidates, ConfigValue, Fallback, ServerConfig, Setting, SettingKey, UnknownValue};
use crate::users::{UserDifference, compare_users};
use crate::{NodeKind, Origin, Property, PropertyEntry, PropertyValue};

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
#[derive(Debug, Clone)]
pub struct SettingDifference {
    /// Under the name that the new server's engine uses.
    pub key: SettingKey,
    pub old: Setting,
    pub new: Setting,
    /// The values that the old and the new setting may have.
    pub candidates: [Candidates; 2],
    /// False if a value is not known, so that the two may be the same after all.
    pub is_certain: bool,
}

/// Compares two servers, which may have different engines and versions. For `drift`, the old one is the running one.
///
/// It collects the keys that could differ, which are mostly those that either server sets, and passes each to
/// [`ServerConfig::difference`]. Modules, users and properties have their own comparisons.
pub fn compare<'c>(old: &'c ServerConfig, new: &'c ServerConfig) -> Differences<'c> {
    let mut keys: Vec<SettingKey> = new.entries().map(|(key, _)| key).collect();
    keys.extend(old.entries().map(|(key, _)| key.translate(&old.target, &new.target)));
    // Defaults can only differ between versions, and on memcached, where one option can change the default of another.
    if old.target != new.target || new.kind == NodeKind::Memcached {
        keys.extend(keys_with_defaults(old, new));
    }
    // Cluster mode can change the number of databases in effect.
    if keys.contains(&SettingKey::Setting(CLUSTER_ENABLED.to_owned())) {
        keys.push(SettingKey::Setting(DATABASES.to_owned()));
    }
    keys.sort();
    keys.dedup();
    // `loadmodule` lines are compared as modules, and shorthand options as the options that they set.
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
    // Only a cache on a managed service has properties.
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

/// The keys of all settings in the catalog, whose defaults may differ. Empty unless both servers use the catalog's
/// defaults for what they do not set.
fn keys_with_defaults(old: &ServerConfig, new: &ServerConfig) -> Vec<SettingKey> {
    let target = &new.target;
    if !matches!(
        (&old.fallback, &new.fallback),
        (Fallback::Defaults | Fallback::AsIfReported, Fallback::Defaults)
    ) {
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
        NodeKind::Sentinel => sentinel::directives(target)
            .iter()
            .filter(|directive| directive.scope == sentinel::SentinelScope::Global)
            .map(|directive| SettingKey::sentinel(target, directive.name, None))
            .collect(),
    }
}

impl ServerConfig {
    /// Compares one setting of this server, the old one, with `new`. `key` is the setting's key in the engine of `new`.
    /// `None` if the setting has the same effect on both.
    ///
    /// The first matching case below decides, so their order matters.
    pub fn difference(&self, new: &ServerConfig, key: &SettingKey) -> Option<SettingDifference> {
        let old_key = key.translate(&new.target, &self.target);
        let before = self.get(&old_key);
        let after = new.get(key);

        let outcome = match (&before.value, &after.value) {
            // The same text `${NAME}` is another password if only one side fills it in.
            (ConfigValue::Secret { .. }, ConfigValue::Secret { .. })
                if before.is_placeholder != after.is_placeholder =>
            {
                Outcome::Different
            }
            (a, b) if a == b => Outcome::Same,
            _ if self.has_same_path(new, key) => Outcome::Same,
            // A setting that only one version has makes no difference unless a file has it.
            (ConfigValue::Unsupported, _) if !after.origin.is_configured() => Outcome::Same,
            (_, ConfigValue::Unsupported) if !before.origin.is_configured() => Outcome::Same,
            // The catalog lacks the settings of most modules, whose names have a dot. A server still reports them, so
            // they are compared as text.
            (ConfigValue::Unknown(UnknownValue::NotUnderstood(printed)), ConfigValue::Known(wanted))
                if before.origin == Origin::Reported && key.name().contains('.') =>
            {
                Outcome::same_if(printed.iter().all(|printed| is_same_untyped(printed, wanted)))
            }
            (ConfigValue::Secret { value: Some(a), .. }, ConfigValue::Secret { value: Some(b), .. }) => {
                Outcome::same_if(a == b)
            }
            // Without both values, passwords are compared by their references.
            (
                ConfigValue::Secret { reference: Some(a), .. },
                ConfigValue::Secret { reference: Some(b), .. },
            ) => Outcome::same_if(a == b),
            (ConfigValue::Secret { .. }, ConfigValue::Secret { .. })
            | (ConfigValue::Unknown(_), _)
            | (_, ConfigValue::Unknown(_)) => Outcome::MayDiffer,
            (ConfigValue::Known(a), ConfigValue::Known(b))
                if let Some(a) = canonical_text(a, &old_key, &self.target) =>
            {
                Outcome::same_if(canonical_text(b, key, &new.target) == Some(a))
            }
            (ConfigValue::Known(a), ConfigValue::Known(b)) => {
                // Servers report some values with less detail than they have, and versions read the same text into
                // different types. What they report is then all that can be compared.
                let is_report = [&before, &after].iter().any(|entry| entry.origin == Origin::Reported);
                if (is_report || self.target.release() != new.target.release())
                    && let Some(reported) = as_reported(a, &old_key, &self.target)
                {
                    Outcome::same_if(as_reported(b, key, &new.target) == Some(reported))
                } else {
                    Outcome::Different
                }
            }
            _ => Outcome::Different,
        };
        // If neither side sets it, a default that is only assumed says nothing.
        let are_defaults = before.origin == Origin::Default && after.origin == Origin::Default;
        if are_defaults
            && (self.assumed != Assumed::Nothing || new.assumed != Assumed::Nothing)
            && self.target.release() != new.target.release()
        {
            return None;
        }
        let candidates = [self.candidates(&old_key), new.candidates(key)];
        let is_assumed = candidates != [Candidates::One, Candidates::One];
        // "No difference" is a claim too, so a value that is written is compared with all that the other side may have.
        let is_certain = match outcome {
            _ if is_assumed => false,
            Outcome::Same => return None,
            Outcome::Different => true,
            Outcome::MayDiffer => false,
        };

        // Defaults that we do not know, and defaults that only one of two engines has, are no difference.
        let is_in_both = old_key.is_known(&self.target) == key.is_known(&new.target);
        if are_defaults && !(is_certain && is_in_both) {
            return None;
        }
        Some(SettingDifference { key: key.clone(), old: before, new: after, candidates, is_certain })
    }

    /// Whether the setting is a path, and both mean the same by it: `/data/` is `/data`, which a server reports.
    fn has_same_path(&self, other: &ServerConfig, key: &SettingKey) -> bool {
        self.path(key).is_some_and(|path| other.path(key) == Some(path))
    }

    /// The value of `dir` or `aclfile`. `None` for other settings.
    fn path(&self, key: &SettingKey) -> Option<PathBuf> {
        match key.name() {
            DIR => self.text(DIR).map(PathBuf::from),
            ACLFILE => self.acl_path(),
            _ => None,
        }
    }
}

/// The result of comparing two values of one setting.
enum Outcome {
    Same,
    Different,
    /// Too little is known about one of the values.
    MayDiffer,
}

impl Outcome {
    fn same_if(is_same: bool) -> Self {
        if is_same { Outcome::Same } else { Outcome::Different }
    }
}

/// One spelling for each value, for the settings that a module registers as text but reports in its own form.
fn canonical_text(value: &Value, key: &SettingKey, target: &Target) -> Option<String> {
    if key.name() == TS_COMPACTION_POLICY {
        return canonical_compaction_policy(value.as_text()?);
    }
    let Definition::Directive(directive) = key.definition(target) else { return None };
    let ValueKind::Text { rule: Some(rule), .. } = directive.at(target.versions.last)?.kind else {
        return None;
    };
    let number: f64 = value.as_text()?.parse().ok()?;
    match rule {
        StringValidator::Probability => Some(number.to_string()),
        // The time series module only reports six decimal places.
        StringValidator::NonNegativeDecimal => Some(format!("{number:.6}")),
        _ => None,
    }
}

/// Rules such as `avg:60s:24h;max:1M:0`, with each duration in milliseconds. `None` if a rule is invalid.
fn canonical_compaction_policy(policy: &str) -> Option<String> {
    // `lookup_intervals` in the module's parse_policies.c.
    const UNITS: [(&str, u64); 6] =
        [("m", 1), ("s", 1000), ("M", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("", 1)];
    let mut rules = Vec::new();
    for rule in policy.split_terminator(';') {
        let mut parts = rule.split(':');
        let mut words = vec![parts.next()?.to_ascii_lowercase()];
        for duration in parts {
            let (number, factor) =
                UNITS.iter().find_map(|(unit, factor)| Some((duration.strip_suffix(unit)?, *factor)))?;
            words.push(number.parse::<u64>().ok()?.checked_mul(factor)?.to_string());
        }
        // The fourth part is the alignment, which is 0 by default.
        words.resize(4, "0".to_owned());
        rules.push(words.join(":"));
    }
    Some(rules.join(";"))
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
fn is_same_untyped(a: &Value, b: &Value) -> bool {
    let a = joined_args(a);
    let b = joined_args(b);
    let is_same_size = matches!((parse_size(&a), parse_size(&b)), (Ok(a), Ok(b)) if a == b);
    let is_same_number =
        matches!((a.parse::<f64>(), b.parse::<f64>()), (Ok(a), Ok(b)) if a.to_bits() == b.to_bits());
    a.eq_ignore_ascii_case(&b) || is_same_size || is_same_number
}

fn joined_args(value: &Value) -> String {
    String::from_utf8_lossy_owned(value.to_args().join(&b' '))
}
