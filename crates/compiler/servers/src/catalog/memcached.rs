//! The command line options of memcached: how they are written, how memcached.c reads their values, and how `stats
//! settings` prints them.

use std::sync::LazyLock;

use serde::{Deserialize, Deserializer};

use super::directive::NumericRange;
use super::reader::{CatalogError, DataFile, DataReader, data_file, expect_valid, list, pairs, unless_empty};
use super::version::{Engine, Version, VersionRange};
use super::versioned::{Revision, Versioned};
use crate::names::{CONN_LIMIT, MAX_ITEM_SIZE, MAXCLIENTS, MAXMEMORY, MEMORY_LIMIT, THREADS};

/// An option of memcached. Its name in specs is the long option without dashes, the letter of an option without a long
/// name (`D`), or the word after `-o`.
pub type MemcachedOption = Versioned<OptionDetails, OptionProperties>;

/// The facts about an option for a range of versions.
pub type OptionFacts = Revision<OptionProperties>;

/// The fields of an option that are the same in all versions.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OptionDetails {
    #[serde(default, rename = "flag", deserialize_with = "letter")]
    pub syntax: OptionSyntax,
    /// Whether repeated options accumulate (`listen`, `ext_path`); otherwise, the last one wins.
    #[serde(default)]
    pub accumulates: bool,
}

/// How an option is written on the command line.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum OptionSyntax {
    /// `-m 64`, `--memory-limit=64`.
    Flag {
        short: char,
        /// The long name without dashes.
        long: Option<&'static str>,
    },
    /// `-o hashpower=20`.
    #[default]
    Extended,
}

/// Deserializes the short flag. [`load`] fills in the long name.
fn letter<'de, D: Deserializer<'de>>(deserializer: D) -> Result<OptionSyntax, D::Error> {
    char::deserialize(deserializer).map(|short| OptionSyntax::Flag { short, long: None })
}

/// The version-dependent fields of an option.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct OptionProperties {
    pub value: OptionValue,
    /// The value if the option is given without one.
    pub without_value: Option<&'static str>,
    /// The default, written like a value of the option; `on` and `off` for switches.
    pub default: Option<&'static str>,
    /// Options that cannot be combined with it.
    #[serde(default, deserialize_with = "list")]
    pub conflicts: &'static [&'static str],
    /// Options that it requires.
    #[serde(default, deserialize_with = "list")]
    pub requires: &'static [&'static str],
    /// Options that must have this value if they are given.
    #[serde(default, deserialize_with = "pairs")]
    pub forces: &'static [(&'static str, &'static str)],
    /// The switch that it turns off (`no_lru_crawler`).
    pub negates: Option<&'static str>,
    /// The option that must come after it.
    #[serde(default, deserialize_with = "unless_empty")]
    pub before: Option<&'static str>,
    /// The build feature that it requires.
    pub build: Option<MemcachedFeature>,
    /// Its row in `stats settings`.
    pub stat: Option<Stat>,
    /// The command that changes it on a running server, without arguments.
    #[serde(default, deserialize_with = "unless_empty")]
    pub runtime: Option<&'static str>,
}

impl OptionFacts {
    /// Whether the option has a value. It is optional if [`OptionProperties::without_value`] is set.
    pub fn takes_value(&self) -> bool {
        match self.value {
            OptionValue::Switch | OptionValue::Counter => false,
            OptionValue::Action { takes_value } | OptionValue::Ignored { takes_value } => takes_value,
            _ => true,
        }
    }
}

/// How memcached.c reads the value of an option. Bounds apply to the number after reading.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum OptionValue {
    /// No value.
    Switch,
    /// No value. Each repetition adds one.
    Counter,
    /// The option is not a setting: it prints something and exits, or contains the extended options.
    Action {
        takes_value: bool,
    },
    /// The option is accepted, but has no effect.
    Ignored {
        takes_value: bool,
    },
    /// Read by `atoi`: leading digits count, the rest is ignored, and no digits mean 0 (`1g` is 1).
    Atoi(NumericRange),
    /// Read by `safe_strtol`: a whole number up to the end or a space; anything else is rejected. It silently wraps
    /// after 32 bits.
    Strtol(NumericRange),
    /// Read by `safe_strtoul`: like [`OptionValue::Strtol`], but unsigned. Kilobytes and megabytes are multiplied
    /// with 32 bits and silently wrap (measured on 1.6.18: `ext_wbuf_size=4294967295` becomes 4293918720 bytes).
    Strtoul(NumericRange),
    /// Read by `atof`: the number at the start counts, the rest is ignored.
    Atof {
        /// The value must be greater than this.
        above: Option<f64>,
        /// The value must not be greater than this.
        max: Option<f64>,
    },
    /// Read by `safe_strtod`: a number up to the end or a space; anything else is rejected.
    Strtod {
        /// The value must be greater than this.
        above: Option<f64>,
        /// The value must not be greater than this.
        max: Option<f64>,
    },
    /// Read by `strtol` in base 8: leading octal digits count.
    Octal,
    /// Read by `atoi`, times 1024 for a final `k` and times 1048576 for a final `m`, in upper or lower case. There is
    /// no `g`.
    Size(NumericRange),
    /// Only its first character counts.
    Char,
    /// One of these words, in exactly this case.
    #[serde(borrow, deserialize_with = "list")]
    Word(&'static [&'static str]),
    /// Several values.
    List {
        separator: char,
    },
    Path,
    /// A file, a colon and a size with a unit (`m`, `g`, `t`, `p`), optionally followed by a colon and a name.
    PathAndSize,
    Text,
}

/// A build feature of memcached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum MemcachedFeature {
    /// `--enable-tls`.
    #[strum(to_string = "TLS")]
    Tls,
    /// `--enable-sasl`.
    #[strum(to_string = "SASL")]
    Sasl,
    /// `--enable-proxy`.
    #[strum(to_string = "proxy support")]
    Proxy,
    /// Storage on disk; on unless `--disable-extstore`.
    #[strum(to_string = "extstore (storage on disk)")]
    Extstore,
    /// System call filtering (seccomp and similar). Builds without it still accept the options.
    #[strum(to_string = "support for dropping privileges")]
    DropPrivileges,
    /// The `memcached-debug` binary.
    #[strum(to_string = "debugging support")]
    Debug,
    #[strum(to_string = "socket cookies")]
    SockCookie,
}

impl MemcachedFeature {
    /// Whether a build has it. Usual builds have SASL, storage on disk and socket cookies; only special ones have the
    /// others. memcached has no modules, so a spec reuses `build = { modules = true }` to declare such a special build.
    pub(crate) const fn is_enabled_in(self, build: super::version::Build) -> bool {
        match self {
            MemcachedFeature::Tls => build.tls,
            MemcachedFeature::Sasl | MemcachedFeature::Extstore | MemcachedFeature::SockCookie => true,
            MemcachedFeature::Proxy | MemcachedFeature::DropPrivileges | MemcachedFeature::Debug => {
                build.modules.has_unknown()
            }
        }
    }

    /// The key in a spec's `build` table that declares this feature.
    pub const fn build_key(self) -> &'static str {
        match self {
            MemcachedFeature::Tls => "tls",
            _ => "modules",
        }
    }
}

/// A row of `stats settings`.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Stat {
    pub name: &'static str,
    pub format: StatFormat,
    /// The build feature without which the row is missing, although the option is accepted.
    pub build: Option<MemcachedFeature>,
}

/// How `stats settings` prints the value of an option.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum StatFormat {
    /// The number itself; for a size, in bytes.
    Decimal,
    /// The number times this factor.
    Multiplied(u64),
    /// With this many digits after the point.
    Decimals(u8),
    /// Octal, without a leading zero.
    Octal,
    /// As it was given.
    AsGiven,
    /// All values as given, joined by commas.
    Joined,
    /// Pairs of option value and printed value.
    #[serde(borrow, deserialize_with = "pairs")]
    Words(&'static [(&'static str, &'static str)]),
    /// This text, whenever the option is given.
    Fixed(&'static str),
    /// Printing it crashes the server (`napi-ids` before 1.6.40).
    Unsafe,
}

/// Constraints between options, in addition to [`OptionProperties::conflicts`],
/// [`OptionProperties::requires`] and [`OptionProperties::forces`]. Also, `napi-ids` must not exceed `threads`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct OptionLimits {
    /// The size of a slab page in bytes. `slab_chunk_max` must divide it and `max-item-size`, and must not exceed the
    /// latter.
    pub page_size: u32,
    /// `max-item-size` must not exceed `memory-limit` divided by this.
    pub item_share: u32,
    /// The sum of `hot_lru_pct` and `warm_lru_pct` must not exceed this.
    pub hot_and_warm_percent: u8,
    /// Pairs of maximum thread count and item lock table size, ascending; see `OptionLimits::item_lock_power`.
    #[serde(deserialize_with = "list")]
    pub item_lock_powers: &'static [(u32, u8)],
}

impl OptionLimits {
    /// The size of the table of item locks, as a power of two; `hashpower` must be greater.
    pub(crate) fn item_lock_power(&self, threads: u32) -> Option<u8> {
        self.item_lock_powers.iter().find(|(max_threads, _)| threads <= *max_threads).map(|(_, power)| *power)
    }
}

/// The contents of `schemas/memcached.toml`.
struct OptionTable {
    limits: OptionLimits,
    options: Vec<MemcachedOption>,
}

static BUILT_IN: LazyLock<OptionTable> = LazyLock::new(|| expect_valid(load()));

fn load() -> Result<OptionTable, Vec<CatalogError>> {
    static FILE: DataFile = data_file!("memcached");
    let mut reader = DataReader::new(&FILE, Engine::Memcached, Version::new(1, 6, 0));
    let limits = reader.read_value("limits")?;
    // These are the fields of `OptionDetails`, which are the same in all versions.
    let mut options: Vec<MemcachedOption> = reader.entries(&["flag", "accumulates"])?;
    for option in &mut options {
        if let OptionSyntax::Flag { long, .. } = &mut option.details.syntax {
            // An option without a long name is named after its letter.
            *long = (option.name.len() > 1).then_some(option.name);
        }
    }
    Ok(OptionTable { limits, options })
}

/// Constraints between options, the same in every supported version.
pub(crate) fn limits() -> &'static OptionLimits {
    &BUILT_IN.limits
}

/// Every option in any supported version, sorted by name.
pub fn options() -> &'static [MemcachedOption] {
    &BUILT_IN.options
}

/// The option with this name in specs. Names are case-sensitive, like in memcached.
pub fn option(name: &str) -> Option<&'static MemcachedOption> {
    options().binary_search_by(|option| option.name.cmp(name)).ok().map(|index| &options()[index])
}

/// The option with this letter on the command line.
pub fn option_by_short_flag(letter: char) -> Option<&'static MemcachedOption> {
    options()
        .iter()
        .find(|option| matches!(option.syntax, OptionSyntax::Flag { short, .. } if short == letter))
}

/// The option for this row of `stats settings`; if there are several, the one that is not a negation.
pub fn option_by_stat_name(row: &str) -> Option<&'static MemcachedOption> {
    options().iter().filter(|option| !option.name.starts_with("no_")).find(|option| {
        let mut revisions = option.revisions.iter().filter(|facts| facts.negates.is_none());
        revisions.any(|facts| facts.stat.is_some_and(|stat| stat.name == row))
    })
}

/// Other names that users may try for an option, without `-` and `_`. They come from Redis, `stats settings` and
/// `/etc/sysconfig/memcached`.
const OTHER_NAMES: [(&str, &[&str]); 4] = [
    (CONN_LIMIT, &["connections", MAXCLIENTS, "maxconn", "maxconnections", "maxconns"]),
    (MAX_ITEM_SIZE, &["itemsize", "itemsizemax"]),
    (MEMORY_LIMIT, &["cachesize", "maxbytes", MAXMEMORY, "memory"]),
    (THREADS, &["iothreads", "numthreads", "workers"]),
];

/// Options of these versions with names similar to `name`, best match first.
pub fn suggest(versions: VersionRange, name: &str) -> Vec<&'static str> {
    let normalized = name.to_ascii_lowercase().replace(['-', '_'], "");
    if let Some((option, _)) = OTHER_NAMES.iter().find(|(_, names)| names.contains(&normalized.as_str())) {
        return vec![option];
    }
    let is_setting = |facts: &OptionFacts| !matches!(facts.value, OptionValue::Action { .. });
    let known = options().iter().filter(|option| option.revisions_in(versions).any(is_setting));
    super::closest_names(name, known.map(|option| option.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts_at(name: &str, version: &str) -> Option<&'static OptionFacts> {
        option(name).unwrap().at(version.parse().unwrap())
    }

    #[test]
    fn counts_match_the_real_servers() {
        for (version, expected) in [("1.6.18", 104), ("1.6.38", 106), ("1.6.45", 106)] {
            let version = version.parse().unwrap();
            let count = options().iter().filter(|option| option.at(version).is_some()).count();
            assert_eq!(count, expected, "{version}");
        }
    }

    #[test]
    fn options_are_sorted_and_have_unique_letters_and_descriptions() {
        assert!(options().is_sorted_by(|a, b| a.name < b.name));
        let mut letters = std::collections::BTreeSet::new();
        let mut descriptions = std::collections::BTreeSet::new();
        for entry in options() {
            assert_eq!(option(entry.name).unwrap().name, entry.name);
            assert!(
                entry.about.len() < 100 && !entry.about.ends_with('.') && descriptions.insert(entry.about),
                "{}",
                entry.name
            );
            if let OptionSyntax::Flag { short, .. } = entry.syntax {
                assert!(letters.insert(short), "-{short} twice");
                assert_eq!(option_by_short_flag(short).unwrap().name, entry.name);
            }
        }
        // The number of options that have a short flag.
        assert_eq!(letters.len(), 37);
    }

    #[test]
    fn every_default_is_a_value_of_its_kind() {
        for entry in options() {
            for facts in entry.revisions {
                let Some(default) = facts.default else { continue };
                let number: Result<i128, _> = default.parse();
                let is_valid = match facts.value {
                    OptionValue::Switch => matches!(default, "on" | "off"),
                    OptionValue::Counter => number == Ok(0),
                    // 0 can mean "not set" even if it is not a valid value.
                    OptionValue::Atoi(numeric)
                    | OptionValue::Strtol(numeric)
                    | OptionValue::Strtoul(numeric) => {
                        number.is_ok_and(|n| n == 0 || numeric.min <= n && n <= numeric.max)
                    }
                    OptionValue::Size(_) => default == "1m",
                    OptionValue::Atof { above, max } | OptionValue::Strtod { above, max } => default
                        .parse::<f64>()
                        .is_ok_and(|n| above.is_none_or(|above| n > above) && max.is_none_or(|max| n <= max)),
                    OptionValue::Word(words) => words.contains(&default),
                    OptionValue::Octal => u32::from_str_radix(default, 8).is_ok(),
                    OptionValue::Char => default.chars().count() == 1,
                    _ => false,
                };
                assert!(is_valid, "{} {}: {default:?}", entry.name, facts.since);
            }
        }
    }

    #[test]
    fn options_differ_between_patch_releases() {
        let unit = |version| match facts_at("slab_chunk_max", version).unwrap().value {
            OptionValue::Strtol(numeric) => numeric.unit,
            other => panic!("{other:?}"),
        };
        assert_eq!(
            (unit("1.6.23"), unit("1.6.24")),
            (super::super::ValueUnit::Bytes, super::super::ValueUnit::Kilobytes)
        );
        assert!(facts_at("proxy_arg", "1.6.25").is_none() && facts_at("proxy_arg", "1.6.26").is_some());
        assert!(
            facts_at("meta_response_old", "1.6.17").is_some()
                && facts_at("meta_response_old", "1.6.18").is_none()
        );
        assert_eq!(facts_at("slab_automove_window", "1.6.18").unwrap().default, Some("30"));
        assert!(facts_at("slab_automove_window", "1.6.38").unwrap().runtime.is_some());
        assert_eq!(facts_at("napi-ids", "1.6.38").unwrap().stat.unwrap().format, StatFormat::Unsafe);
    }

    #[test]
    fn more_threads_need_a_larger_hash_table() {
        let powers: Vec<_> = [1, 2, 3, 4, 5, 10, 20, 21].map(|n| limits().item_lock_power(n).unwrap()).into();
        assert_eq!(powers, [10, 10, 11, 12, 13, 13, 14, 15]);
        // Otherwise memcached would not start with its default `hashpower`.
        assert!(powers.iter().all(|power| *power < 16));
    }

    #[test]
    fn finds_options_by_stat_name_or_typo() {
        assert_eq!(option_by_stat_name("maxbytes").unwrap().name, "memory-limit");
        assert_eq!(option_by_stat_name("lru_crawler").unwrap().name, "lru_crawler");
        assert_eq!(option_by_stat_name("slab_automove").unwrap().name, "slab_automove");
        let versions = VersionRange::minor(1, 6);
        assert_eq!(suggest(versions, "memory_limit"), ["memory-limit"]);
        assert_eq!(suggest(versions, "max-item-sise").first(), Some(&"max-item-size"));
    }
}
