//! Bit sets of commands, for evaluating ACL rules.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use fixedbitset::FixedBitSet;

use super::acl::{self, CommandProperties, SubcommandRules};
use super::versioned::Revision;
use super::{Catalog, Version};

/// A set of commands and subcommands, identified by their index in [`acl::commands`].
///
/// It grows as needed, so an index beyond its end is simply not in it.
#[derive(Debug, Clone, Default)]
pub struct CommandSet(FixedBitSet);

impl CommandSet {
    pub fn insert(&mut self, index: usize) {
        self.0.grow_and_insert(index);
    }

    pub fn remove(&mut self, index: usize) {
        if self.contains(index) {
            self.0.remove(index);
        }
    }

    pub fn contains(&self, index: usize) -> bool {
        self.0.contains(index)
    }

    /// Adds all commands of `other` if `present` is true, and removes them otherwise.
    pub fn insert_or_remove_all(&mut self, other: &CommandSet, present: bool) {
        if present {
            self.0.union_with(&other.0);
        } else {
            self.0.difference_with(&other.0);
        }
    }

    pub fn is_superset(&self, other: &CommandSet) -> bool {
        self.0.is_superset(&other.0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_clear()
    }

    /// The indexes of its commands, in ascending order.
    pub fn indexes(&self) -> impl Iterator<Item = usize> + '_ {
        self.0.ones()
    }
}

/// Not derived, because `FixedBitSet` also compares the capacity, so sets with the same commands could differ.
impl PartialEq for CommandSet {
    fn eq(&self, other: &Self) -> bool {
        self.indexes().eq(other.indexes())
    }
}

impl Eq for CommandSet {}

/// The commands of one version of an engine, as its ACL rules name them.
#[derive(Debug)]
pub struct VersionCommands {
    /// Every command of the version, and every subcommand that it has.
    pub all: CommandSet,
    /// The commands that a category rule applies to, including their subcommands if the version has any.
    pub categories: BTreeMap<&'static str, CommandSet>,
    /// Whether subcommands are separate commands.
    pub has_subcommands: bool,
}

type CommandCache = HashMap<(Catalog, Version), Arc<VersionCommands>>;

impl VersionCommands {
    /// The commands of a version. The result is cached for the lifetime of the process.
    pub fn for_version(catalog: Catalog, version: Version) -> Arc<Self> {
        static CACHE: LazyLock<Mutex<CommandCache>> = LazyLock::new(Mutex::default);
        // The map is valid even if another thread panicked.
        let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        cache.entry((catalog, version)).or_insert_with(|| Arc::new(Self::build(catalog, version))).clone()
    }

    fn build(catalog: Catalog, version: Version) -> Self {
        let has_subcommands = acl::behaviour(catalog, version)
            .is_some_and(|behaviour| behaviour.subcommands == SubcommandRules::KnownOnly);
        let mut commands =
            VersionCommands { all: CommandSet::default(), categories: BTreeMap::new(), has_subcommands };
        let mut parent: Option<&Revision<CommandProperties>> = None;
        for (index, command) in acl::commands(catalog).iter().enumerate() {
            let Some(facts) = command.at(version) else { continue };
            commands.all.insert(index);
            // A rule for a category also applies to the subcommands of its commands. The list is sorted, so
            // the subcommands of one command are adjacent, and their parent is looked up only once.
            let parent_name =
                if has_subcommands { command.name.split_once('|').map(|(name, _)| name) } else { None };
            if parent.map(|parent| parent.name) != parent_name {
                parent = parent_name.and_then(|name| acl::command(catalog, name, None)?.at(version));
            }
            let inherited = parent.iter().flat_map(|parent| parent.categories);
            for category in facts.categories.iter().chain(inherited) {
                commands.categories.entry(category).or_default().insert(index);
            }
        }
        commands
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Engine;

    fn set(indexes: &[usize]) -> CommandSet {
        let mut set = CommandSet::default();
        for index in indexes {
            set.insert(*index);
        }
        set
    }

    #[test]
    fn sets_of_different_length_can_be_combined() {
        let mut commands = set(&[1, 64]);
        commands.insert_or_remove_all(&set(&[2, 300]), true);
        assert_eq!(commands.indexes().collect::<Vec<_>>(), [1, 2, 64, 300]);
        assert!(
            commands.is_superset(&set(&[64, 300]))
                && !commands.is_superset(&set(&[3]))
                && !set(&[1]).is_superset(&commands)
        );
        commands.insert_or_remove_all(&set(&[1, 2, 64, 300, 900]), false);
        assert!(commands.is_empty() && !commands.contains(900));
        commands.remove(5000);
        assert_eq!(commands, CommandSet::default());
    }

    #[test]
    fn categories_include_subcommands_if_they_are_separate() {
        let is_admin = |version: &str, sub| {
            let commands = VersionCommands::for_version(Engine::Redis.into(), version.parse().unwrap());
            let index = acl::command_index(Engine::Redis, "config", Some(sub)).unwrap();
            commands.categories["admin"].contains(index)
        };
        assert!(is_admin("7.0.15", "set"));
        assert!(!is_admin("6.2.14", "set"));
    }
}
