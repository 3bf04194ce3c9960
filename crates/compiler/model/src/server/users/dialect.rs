//! [`AclDialect`]: the properties of a server that decide what a list of ACL rules means.

use cachewright_servers::catalog::acl::SubcommandRules;
use cachewright_servers::catalog::{Catalog, Target, Version, acl};
use cachewright_servers::text::acl::AclRule;
use cachewright_servers::value::Value;

use super::permissions::split_command;
use crate::Setting;

/// The engine, version and channel default of the server that reads ACL rules. The same rules can grant other
/// permissions on another server: commands move between categories, and 7.0 stopped giving new users all channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AclDialect {
    pub catalog: Catalog,
    pub version: Version,
    /// Whether a user starts with all channels.
    pub channels_open: bool,
}

impl AclDialect {
    /// Without a value of `acl-pubsub-default`, the default of the version applies.
    pub fn new(catalog: impl Into<Catalog>, version: Version, acl_pubsub_default: Option<&Value>) -> Self {
        let catalog = catalog.into();
        let channels_open = match acl_pubsub_default.and_then(Value::as_enum) {
            Some(word) => word == "allchannels",
            None => acl::behaviour(catalog, version).is_some_and(|behaviour| behaviour.channels_open),
        };
        AclDialect { catalog, version, channels_open }
    }

    /// Whether the version has a keyword, such as `clearselectors`, or a prefix, such as `&`.
    pub fn has_keyword(self, word: &str) -> bool {
        acl::rules(self.catalog).iter().any(|rule| rule.text == word && rule.since <= self.version)
    }

    /// The rules that allow all keys, channels and commands. Redis 6.0 has no channel rules.
    pub(crate) fn all_permissions(self) -> Vec<AclRule> {
        let mut rules = vec![AclRule::AllKeys];
        if self.has_keyword("&") {
            rules.push(AclRule::AllChannels);
        }
        rules.push(AclRule::AllCommands);
        rules
    }

    /// How the oldest version of a target reads ACL rules, with these settings.
    pub(crate) fn oldest(target: &Target, channels: Option<&Setting>) -> Self {
        Self::new(target.catalog, target.versions.first, channels.and_then(|setting| setting.value.known()))
    }

    /// Whether both have the same commands in the same categories.
    pub fn is_same_version(self, other: AclDialect) -> bool {
        (self.catalog, self.version) == (other.catalog, other.version)
    }

    pub(super) fn has_command(self, name: &str, sub: Option<&str>) -> bool {
        acl::command(self.catalog, name, sub).is_some_and(|command| command.at(self.version).is_some())
    }

    pub(super) fn has_subcommands_of(self, name: &str) -> bool {
        acl::subcommands(self.catalog, name, self.version).next().is_some()
    }

    pub(super) fn validates_subcommands(self) -> bool {
        acl::behaviour(self.catalog, self.version)
            .is_some_and(|behaviour| behaviour.subcommands == SubcommandRules::KnownOnly)
    }
}

/// Splits names such as `get client|setname`, and leaves out what the oldest target version lacks.
pub(crate) fn existing_commands(
    names: &'static str,
    target: &Target,
) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
    let version = target.versions.first;
    let commands = names.split_whitespace().map(split_command);
    commands.filter(move |(name, sub)| {
        // Before 7.0, a rule can name any first argument.
        let sub = if version >= Version::new(7, 0, 0) { *sub } else { None };
        // Commands with a dot belong to modules, and are not in the catalog.
        name.contains('.')
            || acl::command(target, name, sub).is_some_and(|command| command.at(version).is_some())
    })
}
