//! The directives of sentinel.conf (`sentinel NAME ...`), by engine. For plain directives in the same file, see
//! `directive.rs`.

use serde::Deserialize;

use super::directive::NumericRange;
use super::handle::Catalog;
use super::reader::list;
use super::version::Version;
use super::versioned::{Revision, Versioned};

/// A directive of sentinel.conf, named without the leading word `sentinel`. Directives that Sentinel adds by itself
/// (`myid`, epochs, `known-*`) have the server as their `owner`. When Sentinel rewrites its file, it replaces aliases
/// with the main name.
pub type SentinelDirective = Versioned<SentinelDetails, SentinelProperties>;

/// The facts about a Sentinel directive for a range of versions.
pub type SentinelFacts = Revision<SentinelProperties>;

/// The fields of a Sentinel directive that are the same in all versions.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SentinelDetails {
    pub scope: SentinelScope,
}

/// The version-dependent fields of a Sentinel directive.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SentinelProperties {
    /// The arguments, without the primary's name that a directive of [`SentinelScope::Primary`] starts with.
    #[serde(deserialize_with = "list")]
    pub args: &'static [SentinelArg],
    pub default: Option<&'static str>,
    #[serde(default)]
    pub repeat: SentinelRepeat,
    /// The option of `SENTINEL SET` that changes it (for `monitor`: its last argument only).
    pub sentinel_set: Option<&'static str>,
    /// Whether `SENTINEL MASTERS` prints it, under its own name. Scripts are only printed if set.
    #[serde(default)]
    pub shown: bool,
    /// Whether `SENTINEL CONFIG SET` changes it and `SENTINEL CONFIG GET` shows it, even secrets.
    #[serde(default)]
    pub config_set: bool,
    /// Whether `SENTINEL SET` only accepts it with `deny-scripts-reconfig no`.
    #[serde(default)]
    pub scripts_must_be_allowed: bool,
    pub rewrite: SentinelRewrite,
    /// Whether Sentinel writes the value in quotes. Without quotes, a value with a space or a quote changes, or the
    /// next start fails.
    #[serde(default)]
    pub quotes: SentinelQuotes,
}

impl SentinelFacts {
    /// The minimum and maximum number of arguments, without the primary's name.
    pub fn arity(&self) -> (usize, usize) {
        (self.args.iter().filter(|arg| !arg.optional).count(), self.args.len())
    }
}

/// What a Sentinel directive applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SentinelScope {
    /// One monitored primary, named by the first argument.
    Primary,
    /// The Sentinel itself.
    Global,
}

/// One argument of a Sentinel directive.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SentinelArg {
    /// Its name for messages.
    pub name: &'static str,
    pub kind: SentinelArgKind,
    #[serde(default)]
    pub optional: bool,
}

/// How sentinel.c reads an argument.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SentinelArgKind {
    /// Read by `atoi`: leading digits count, the rest is ignored, and no digits mean 0. The bounds apply to the
    /// number after reading.
    Atoi(NumericRange),
    /// `yes` or `no`.
    Bool,
    /// An address, or a host name if [`SentinelBehaviour::host_names`] and `resolve-hostnames yes` allow it.
    Host,
    /// A program that must exist and be executable when the file is read.
    Executable,
    /// Exactly 40 characters.
    Id,
    /// A number read by `strtoull`.
    Epoch,
    Text,
}

/// What a second line of a Sentinel directive does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SentinelRepeat {
    #[default]
    LastWins,
    /// With a second line for the same primary, Sentinel does not start (`monitor`).
    Once,
    /// Each line adds to the previous ones.
    Accumulate,
}

/// How Sentinel treats a line when it rewrites its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SentinelRewrite {
    /// It is always written, with the current value.
    Always,
    /// It is written if a value is set.
    WhenSet,
    /// It is removed if its value is the default.
    UnlessDefault,
    /// An existing line stays, but none is added for the default.
    KeptWherePresent,
}

/// Whether Sentinel puts quotes around a value when it rewrites its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SentinelQuotes {
    #[default]
    Never,
    /// If the value has a space, a double quote, a backslash or a character that cannot be printed, but not for a
    /// single quote.
    IfNeeded,
    Always,
}

/// How Sentinel treats its whole file, for a range of versions.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent traits of a version")]
pub struct SentinelBehaviour {
    /// Whether `monitor` must come before the options of its primary.
    pub in_file_order: bool,
    /// Whether host names can be used, with `resolve-hostnames yes`.
    pub host_names: bool,
    /// Whether `SENTINEL CONFIG GET` and `SET` exist.
    pub config_command: bool,
    /// Whether it has ACL users, and `AUTH` accepts a user name. 6.0 only has `requirepass`.
    pub users: bool,
}

/// Every Sentinel directive of an engine, sorted by name; empty for memcached.
pub fn directives(catalog: impl Into<Catalog>) -> &'static [SentinelDirective] {
    &catalog.into().tables.sentinel.directives
}

/// The directive with this name or alias in any version of the engine (case-insensitive).
pub fn directive(catalog: impl Into<Catalog>, name: &str) -> Option<&'static SentinelDirective> {
    directives(catalog).iter().find(|directive| directive.revisions.iter().any(|facts| facts.has_name(name)))
}

/// How this version of Sentinel treats its file.
pub fn behaviour(catalog: impl Into<Catalog>, version: Version) -> Option<&'static SentinelBehaviour> {
    let revisions = &catalog.into().tables.sentinel.behaviour;
    revisions.iter().find(|revision| revision.covers(version)).map(|revision| &revision.facts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Engine;

    fn count(engine: Engine, version: &str) -> usize {
        let version = version.parse().unwrap();
        directives(engine).iter().filter(|directive| directive.at(version).is_some()).count()
    }

    #[test]
    fn counts_match_running_sentinels() {
        for (engine, version, expected) in [
            (Engine::Redis, "6.0.20", 18),
            (Engine::Redis, "6.2.16", 22),
            (Engine::Redis, "7.0.15", 23),
            (Engine::Redis, "7.2.6", 23),
            (Engine::Redis, "7.4.1", 23),
            (Engine::Redis, "8.0.6", 23),
            (Engine::Valkey, "7.2.7", 23),
            (Engine::Valkey, "8.0.1", 23),
            (Engine::Valkey, "8.1.1", 23),
            (Engine::Valkey, "9.1.2", 23),
        ] {
            assert_eq!(count(engine, version), expected, "{engine} {version}");
        }
    }

    #[test]
    fn tables_are_sorted_and_every_name_is_found() {
        for engine in [Engine::Redis, Engine::Valkey] {
            assert!(directives(engine).is_sorted_by(|a, b| a.name < b.name));
            for entry in directives(engine) {
                let newest = entry.revisions.last().unwrap();
                assert_eq!(newest.name, entry.name);
                assert_eq!(directive(engine, &entry.name.to_uppercase()).unwrap().name, entry.name);
                assert!(entry.about.len() < 100 && !entry.about.ends_with('.'), "{}", entry.about);
            }
        }
    }

    #[test]
    fn valkey_renames_one_directive_and_quotes_another() {
        let v8 = Version::new(8, 0, 1);
        let reboot = directive(Engine::Valkey, "master-reboot-down-after-period").unwrap();
        assert_eq!(reboot.name, "primary-reboot-down-after-period");
        assert_eq!(reboot.at(Version::new(7, 2, 7)).unwrap().name, "master-reboot-down-after-period");
        assert_eq!(reboot.at(v8).unwrap().aliases, ["master-reboot-down-after-period"]);
        assert!(directive(Engine::Redis, "primary-reboot-down-after-period").is_none());

        let pass = directive(Engine::Valkey, "auth-pass").unwrap();
        assert!(pass.secret && pass.at(v8).unwrap().quotes == SentinelQuotes::Never);
        assert_eq!(pass.at(Version::new(9, 1, 2)).unwrap().quotes, SentinelQuotes::Always);
    }

    #[test]
    fn arguments_and_order_are_described() {
        let v6 = Version::new(6, 0, 16);
        let monitor = directive(Engine::Redis, "monitor").unwrap().at(v6).unwrap();
        assert_eq!(monitor.arity(), (3, 3));
        assert_eq!(monitor.sentinel_set, Some("quorum"));
        let known = directive(Engine::Redis, "known-sentinel").unwrap().at(v6).unwrap();
        assert_eq!(known.arity(), (2, 3));
        assert!(behaviour(Engine::Redis, v6).unwrap().in_file_order);
        assert!(!behaviour(Engine::Redis, Version::new(6, 2, 0)).unwrap().in_file_order);
        assert!(behaviour(Engine::Valkey, Version::new(7, 2, 7)).unwrap().config_command);
    }
}
