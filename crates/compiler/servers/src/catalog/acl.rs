//! The vocabulary of ACL rules by engine and version: rules, command categories, commands and subcommands.

use std::borrow::Cow;

use serde::Deserialize;

use super::handle::Catalog;
use super::reader::words;
use super::version::Version;
use super::versioned::{NoFields, Versioned};

/// An ACL keyword (`allkeys`) or prefix (`~`).
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct AclKeyword {
    /// The keyword or prefix. Keywords are case-insensitive.
    #[serde(skip)]
    pub text: &'static str,
    /// What it does, without a final period.
    #[serde(skip)]
    pub about: &'static str,
    pub scope: AclScope,
    /// The argument after the prefix; `None` for a whole word.
    pub arg: Option<AclArg>,
    /// The rule that this one is an alias of.
    pub same_as: Option<&'static str>,
    #[serde(skip)]
    pub since: Version,
}

/// Where a rule is allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AclScope {
    /// On the user only.
    User,
    /// On the user and inside a selector's parentheses.
    Selector,
}

/// The argument after the prefix of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AclArg {
    /// A password in plain text.
    Password,
    /// The SHA-256 of a password: 64 hexadecimal digits in lower case.
    PasswordHash,
    KeyPattern,
    ChannelPattern,
    /// A command, or `command|subcommand`; see [`AclBehaviour::subcommands`].
    Command,
    /// A category, or `all`.
    Category,
    /// Database numbers, separated by commas.
    Databases,
    /// Rules of [`AclScope::Selector`], up to a closing parenthesis.
    Selector,
}

/// ACL behaviour that differs between versions.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct AclBehaviour {
    pub duplicate_user: DuplicateUser,
    /// New users can use all channels, unless `acl-pubsub-default` is set.
    pub channels_open: bool,
    pub subcommands: SubcommandRules,
    pub sanitize_printed: SanitizePrinted,
}

/// What a second line for a user in an ACL file does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DuplicateUser {
    LastWins,
    /// The server refuses to start.
    Fatal,
}

/// What can follow the `|` in `+command|...`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SubcommandRules {
    /// Any first argument, unchecked; `-command|...` is rejected.
    AnyFirstArgument,
    /// A subcommand of the command, after `+` and `-`; for a command without subcommands, any first argument
    /// after `+`.
    KnownOnly,
}

/// When `ACL LIST` prints `sanitize-payload` or `skip-sanitize-payload`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SanitizePrinted {
    Never,
    /// `skip-sanitize-payload` only.
    WhenSkipped,
    /// Always one of them.
    Always,
}

/// A command, or a subcommand as `command|subcommand`. Its name is in lower case.
pub type CatalogCommand = Versioned<NoFields, CommandProperties>;

/// The version-dependent fields of a command.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandProperties {
    /// Its categories, sorted, without `all`.
    #[serde(borrow, deserialize_with = "words")]
    pub categories: &'static [&'static str],
}

/// The ACL keywords and prefixes of all versions of an engine, sorted.
pub fn rules(catalog: impl Into<Catalog>) -> &'static [AclKeyword] {
    &catalog.into().tables.acl_rules
}

/// A category of commands, such as `@dangerous`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AclCategory {
    /// Its name in the server's spelling, without `@`.
    pub name: &'static str,
    /// The first version with a command in it.
    pub since: Version,
}

/// The categories of an engine, sorted by name.
pub fn categories(catalog: impl Into<Catalog>) -> &'static [AclCategory] {
    &catalog.into().tables.acl_commands.categories
}

/// Looks up a category, including `all`, by its case-insensitive name without `@`.
pub fn category(catalog: impl Into<Catalog>, name: &str) -> Option<AclCategory> {
    let all = AclCategory { name: "all", since: Version::default() };
    let mut known = categories(catalog).iter().copied().chain([all]);
    known.find(|category| category.name.eq_ignore_ascii_case(name))
}

/// Every command and subcommand in any version of an engine, sorted by name.
pub fn commands(catalog: impl Into<Catalog>) -> &'static [CatalogCommand] {
    let Catalog { tables, is_sentinel, .. } = catalog.into();
    if is_sentinel { &tables.sentinel_commands } else { &tables.acl_commands.commands }
}

/// A command, or a subcommand of it (case-insensitive).
pub fn command(
    catalog: impl Into<Catalog>,
    name: &str,
    subcommand: Option<&str>,
) -> Option<&'static CatalogCommand> {
    let catalog = catalog.into();
    command_index(catalog, name, subcommand).map(|index| &commands(catalog)[index])
}

/// The index of a command or subcommand in [`commands`].
pub fn command_index(catalog: impl Into<Catalog>, name: &str, subcommand: Option<&str>) -> Option<usize> {
    let commands = commands(catalog);
    let full_name = match subcommand {
        None => Cow::Borrowed(name),
        Some(subcommand) => Cow::Owned(format!("{name}|{subcommand}")),
    };
    // Names are nearly always in lower case already, so try without a lowercase copy first.
    search_by_name(commands, &full_name).or_else(|| search_by_name(commands, &full_name.to_ascii_lowercase()))
}

/// Splits `config|get` into the command and its subcommand, if it has one.
pub(super) fn split_subcommand(full_name: &str) -> (&str, Option<&str>) {
    match full_name.split_once('|') {
        Some((command, subcommand)) => (command, Some(subcommand)),
        None => (full_name, None),
    }
}

fn search_by_name(sorted_commands: &[CatalogCommand], name: &str) -> Option<usize> {
    sorted_commands.binary_search_by(|command| command.name.cmp(name)).ok()
}

/// The subcommands of a command that exist in a version, sorted.
pub fn subcommands<C: Into<Catalog>>(
    catalog: C,
    name: &str,
    version: Version,
) -> impl Iterator<Item = &'static CatalogCommand> + use<C> {
    let prefix = format!("{}|", name.to_ascii_lowercase());
    let commands = commands(catalog);
    let first = commands.partition_point(|command| command.name < prefix.as_str());
    let children = commands[first..].iter().take_while(move |command| command.name.starts_with(&prefix));
    children.filter(move |command| command.at(version).is_some())
}

/// How ACLs behave in a version.
pub fn behaviour(catalog: impl Into<Catalog>, version: Version) -> Option<&'static AclBehaviour> {
    let revisions = &catalog.into().tables.acl_behaviour;
    revisions.iter().find(|revision| revision.covers(version)).map(|revision| &revision.facts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Engine;

    const REDIS_LIKE: [Engine; 2] = [Engine::Redis, Engine::Valkey];

    /// Commands and subcommands, as measured on servers of these versions.
    #[test]
    fn counts_match_running_servers() {
        for (engine, version, expected) in [
            (Engine::Redis, "6.0.5", (204, 0)),
            (Engine::Redis, "6.0.20", (205, 0)),
            (Engine::Redis, "6.2.16", (224, 0)),
            (Engine::Redis, "7.0.15", (240, 126)),
            (Engine::Redis, "7.2.6", (241, 129)),
            (Engine::Redis, "7.4.1", (250, 129)),
            (Engine::Redis, "8.0.2", (265, 129)),
            (Engine::Redis, "8.0.6", (265, 129)),
            (Engine::Valkey, "7.2.7", (241, 129)),
            (Engine::Valkey, "8.0.1", (241, 132)),
            (Engine::Valkey, "8.1.1", (242, 137)),
            (Engine::Valkey, "9.1.2", (257, 142)),
        ] {
            let version = version.parse().unwrap();
            let available = commands(engine).iter().filter(|command| command.at(version).is_some());
            let (subs, top_level): (Vec<_>, Vec<_>) =
                available.partition(|command| command.name.contains('|'));
            assert_eq!((top_level.len(), subs.len()), expected, "{engine} {version}");
        }
    }

    #[test]
    fn tables_are_sorted_and_every_subcommand_has_its_command() {
        for engine in REDIS_LIKE {
            assert!(commands(engine).is_sorted_by(|a, b| a.name < b.name));
            assert!(rules(engine).is_sorted_by(|a, b| a.text < b.text));
            for entry in commands(engine) {
                let (parent, sub) = split_subcommand(entry.name);
                assert!(command(engine, parent, None).is_some(), "{}", entry.name);
                assert_eq!(command(engine, &parent.to_uppercase(), sub).unwrap().name, entry.name);
                for facts in entry.revisions {
                    assert!(facts.categories.iter().all(|name| category(engine, name).is_some()));
                }
            }
        }
    }

    #[test]
    fn categories_change_with_the_version() {
        let config = command(Engine::Redis, "config", None).unwrap();
        assert!(config.at(Version::new(6, 2, 14)).unwrap().categories.contains(&"dangerous"));
        assert_eq!(config.at(Version::new(7, 0, 15)).unwrap().categories, ["slow"]);
        let get = command(Engine::Redis, "CONFIG", Some("Get")).unwrap();
        assert!(get.at(Version::new(6, 2, 14)).is_none());
        assert!(get.at(Version::new(7, 0, 0)).unwrap().categories.contains(&"dangerous"));
        assert!(command(Engine::Redis, "stralgo", None).unwrap().at(Version::new(7, 0, 0)).is_none());
        assert!(command(Engine::Redis, "config", Some("nothing")).is_none());
        assert!(subcommands(Engine::Redis, "ACL", Version::new(7, 0, 15)).count() > 5);
        assert_eq!(category(Engine::Redis, "Dangerous").unwrap().name, "dangerous");
        assert_eq!(category(Engine::Redis, "array").unwrap().since, Version::new(8, 8, 0));
        assert!(category(Engine::Redis, "all").is_some() && category(Engine::Redis, "@read").is_none());
    }

    #[test]
    fn rules_and_behaviour_follow_the_version() {
        let known = |engine, text, version: &str| {
            let version = version.parse().unwrap();
            rules(engine).iter().any(|rule| rule.text == text && rule.since <= version)
        };
        assert!(!known(Engine::Redis, "&", "6.0.20") && known(Engine::Redis, "&", "6.2.0"));
        assert!(!known(Engine::Redis, "%R~", "6.2.16") && known(Engine::Redis, "%R~", "7.0.0"));
        assert!(known(Engine::Valkey, "db=", "9.1.0") && !known(Engine::Redis, "db=", "8.0.6"));
        assert_eq!(
            behaviour(Engine::Redis, Version::new(6, 2, 0)).unwrap().duplicate_user,
            DuplicateUser::LastWins
        );
        let valkey = behaviour(Engine::Valkey, Version::new(9, 1, 2)).unwrap();
        assert_eq!(valkey.sanitize_printed, SanitizePrinted::Never);
        assert_eq!(valkey.duplicate_user, DuplicateUser::Fatal);
    }
}
