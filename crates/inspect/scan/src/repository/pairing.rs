//! Finds out which old environment became which new one, even if its files have moved.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_files::ConfinedReader;

use super::environment::Environment;
use crate::InputFormat;

/// An environment in the base revision (`old`) and in the working tree (`new`). Both sides have the same kind of
/// [`Content`](super::Content).
pub enum EnvironmentPair {
    New(Environment),
    Deleted(Environment),
    Kept { old: Environment, new: Environment },
}

/// The environments of one revision that have no partner yet, by their position in that revision.
type Unpaired = BTreeMap<usize, Environment>;

/// Pairs environments by their path, then by a file in common, and then by a server in common.
pub(super) fn pair(
    old: Vec<Environment>,
    new: Vec<Environment>,
    [old_reader, reader]: &[ConfinedReader; 2],
) -> Vec<EnvironmentPair> {
    let mut old: Unpaired = old.into_iter().enumerate().collect();
    let mut new: Unpaired = new.into_iter().enumerate().collect();
    let mut kept =
        take_pairs(&mut old, &mut new, |environment| vec![environment.path.to_string_lossy().into_owned()]);
    kept.extend(take_pairs(&mut old, &mut new, Environment::file_names));
    kept.extend(take_pairs(&mut old, &mut new, Environment::servers));
    kept.extend(take_splits(&mut old, &mut new));
    kept.extend(take_splits(&mut new, &mut old).into_iter().map(|(new, old)| (old, new)));

    // Adding or removing an override changes the servers of its base, rather than starting or stopping servers.
    let mut others = Vec::new();
    for new in new.into_values() {
        others.push(match new.in_revision(old_reader) {
            Some(old) => EnvironmentPair::Kept { old, new },
            None => EnvironmentPair::New(new),
        });
    }
    for old in old.into_values() {
        others.push(match old.in_revision(reader) {
            Some(new) => EnvironmentPair::Kept { old, new },
            None => EnvironmentPair::Deleted(old),
        });
    }
    kept.into_iter().map(|(old, new)| EnvironmentPair::Kept { old, new }).chain(others).collect()
}

/// Removes and returns each old and new environment that have a key in common, unless a third one has that key too.
fn take_pairs(
    old: &mut Unpaired,
    new: &mut Unpaired,
    keys: fn(&Environment) -> Vec<String>,
) -> Vec<(Environment, Environment)> {
    let new_owners = owners_by_key(new, keys);
    let mut pairs = Vec::new();
    for (key, old_owners) in owners_by_key(old, keys) {
        if let [old_index] = old_owners.as_slice()
            && let Some([new_index]) = new_owners.get(&key).map(Vec::as_slice)
            // An earlier key may have taken either one. Check `new` first, so that `old` is not removed in vain.
            && new.contains_key(new_index)
            && let Some(old) = old.remove(old_index)
            && let Some(new) = new.remove(new_index)
        {
            pairs.push((old, new));
        }
    }
    pairs
}

/// Removes each Compose project of `wholes` whose service several of `parts` declare, and returns a copy of it with each
/// of those. A file that another part includes or overrides only counts as a part of that one.
fn take_splits(wholes: &mut Unpaired, parts: &mut Unpaired) -> Vec<(Environment, Environment)> {
    let services = |environment: &Environment| {
        if environment.format == Some(InputFormat::Compose) { environment.servers() } else { Vec::new() }
    };
    let part_owners = owners_by_key(parts, services);
    let mut pairs = Vec::new();
    for (key, whole_owners) in owners_by_key(wholes, services) {
        if let [index] = whole_owners.as_slice()
            && let Some(indexes) = part_owners.get(&key)
            && indexes.iter().all(|index| parts.contains_key(index))
            && let Some(whole) = wholes.remove(index)
        {
            let own: Vec<Environment> = indexes.iter().filter_map(|index| parts.remove(index)).collect();
            let is_inside = |part: &Environment, other: &Environment| {
                other.has_file(&part.path) && !part.has_file(&other.path)
            };
            let outermost = own.iter().filter(|part| !own.iter().any(|other| is_inside(part, other)));
            pairs.extend(outermost.filter_map(|part| whole.copy().zip(part.copy())));
        }
    }
    pairs
}

/// The positions of the environments, by `(is_spec, key)`. So a spec is never paired with other files.
fn owners_by_key(
    environments: &Unpaired,
    keys: fn(&Environment) -> Vec<String>,
) -> BTreeMap<(bool, String), Vec<usize>> {
    let mut owners: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, environment) in environments {
        for key in BTreeSet::from_iter(keys(environment)) {
            owners.entry((environment.is_spec(), key)).or_default().push(*index);
        }
    }
    owners
}
