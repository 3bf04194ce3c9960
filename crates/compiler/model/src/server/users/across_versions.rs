//! Compares the commands of selectors that two versions have read. Each version has its own bits for them.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use cachewright_servers::catalog::{Catalog, Version, acl};

use super::permissions::split_command;
use super::{AclDialect, AclSelector};

/// A command that two versions have, with its bit in each.
struct SharedCommand {
    name: &'static str,
    bits: [Option<usize>; 2],
}

/// An upgrade compares every user of every node, always for the same versions.
type Cache = HashMap<[(Catalog, Version); 2], Arc<[SharedCommand]>>;
static SHARED_COMMANDS: LazyLock<Mutex<Cache>> = LazyLock::new(Mutex::default);

/// The commands whose bit `selector` has, and `other` lacks. A command that an upgrade adds or removes is not a change of
/// permissions, so it is left out.
pub(super) fn commands_beyond(selector: &AclSelector, other: &AclSelector) -> Vec<&'static str> {
    let key = [selector.dialect(), other.dialect()].map(|dialect| (dialect.catalog, dialect.version));
    let mut cache = SHARED_COMMANDS.lock().unwrap_or_else(PoisonError::into_inner);
    let shared = Arc::clone(cache.entry(key).or_insert_with(|| shared_commands([selector, other])));
    drop(cache);
    let beyond = shared
        .iter()
        .filter(|SharedCommand { bits, .. }| selector.has_bit(bits[0]) && !other.has_bit(bits[1]));
    beyond.map(|command| command.name).collect()
}

fn shared_commands(selectors: [&AclSelector; 2]) -> Arc<[SharedCommand]> {
    let dialects = selectors.map(AclSelector::dialect);
    let mut names = BTreeSet::new();
    for dialect in dialects {
        let commands = acl::commands(dialect.catalog).iter();
        names.extend(
            commands.filter(|command| command.at(dialect.version).is_some()).map(|command| command.name),
        );
    }
    names.retain(|name| dialects.iter().all(|dialect| is_comparable(name, *dialect)));
    names
        .into_iter()
        .map(|name| SharedCommand { name, bits: selectors.map(|selector| selector.bit_of(name)) })
        .collect()
}

/// Whether permission for a command or subcommand, such as `config|get`, means something in this version.
fn is_comparable(command: &str, dialect: AclDialect) -> bool {
    let (name, sub) = split_command(command);
    if !dialect.has_command(name, None) {
        return false;
    }
    match sub {
        // Its subcommands are compared instead.
        None => !dialect.has_subcommands_of(name),
        Some("help") => false,
        // Before 7.0, a subcommand is just a first argument.
        Some(_) => !dialect.has_subcommands_of(name) || dialect.has_command(name, sub),
    }
}
