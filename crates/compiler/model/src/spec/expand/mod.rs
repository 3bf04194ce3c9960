//! Writes out the short forms of the language in the merged layers: profiles, ranges, groups and `${deployment}`. Decoding
//! then sees a spec that lists every host and every key. Each copy keeps the span of what the user wrote.
//!
//! What needs a node or a version is left to lowering: the `config` of profiles, the other variables, and percentages.

mod groups;
mod inventory;
mod lists;
mod profiles;
mod ranges;
mod shorthands;
mod strings;
#[cfg(test)]
mod tests;

use cachewright_diagnostic::Diagnostics;

use self::groups::Groups;
pub(super) use self::inventory::Inventory;
pub use self::inventory::is_inventory;
pub use self::shorthands::Shorthands;
use self::shorthands::State;
use super::raw::RawTable;

/// The top-level tables whose entries have nodes.
const SECTIONS: [&str; 4] = ["redis", "valkey", "memcached", "sentinels"];

/// The result of [`expand`].
pub(super) struct Expansion {
    pub shorthands: Shorthands,
    /// Something could not be written out, so a key or a host that seems to be missing may be in it.
    pub is_incomplete: bool,
    pub is_too_large: bool,
}

pub(super) fn expand(
    root: &mut RawTable,
    inventory: &Inventory,
    has_missing_layer: bool,
    diagnostics: &mut Diagnostics,
) -> Expansion {
    let mut state = State::new(has_missing_layer, diagnostics);
    profiles::merge(root, &mut state);
    if let Some(hosts) = root.table_mut("hosts") {
        ranges::expand_keys(hosts, &mut state);
    }
    let mut groups = Groups::collect(root, inventory, &mut state);
    for section in SECTIONS {
        let Some(section) = root.table_mut(section) else { continue };
        for (name, entry) in &mut section.entries {
            let Some(deployment) = entry.value.value.as_table_mut() else { continue };
            if let Some(nodes) = deployment.table_mut("nodes") {
                ranges::expand_keys(nodes, &mut state);
            }
            strings::fill_deployment(name, deployment, &mut state);
            lists::expand(deployment, &mut groups, &mut state);
        }
    }
    if !state.is_incomplete {
        groups.report_misspelled(&mut state);
    }
    inventory.declare_hosts(root, &groups.used_from_inventory);
    strings::fill_hosts(root, &mut state);
    strings::record_profile_settings(root, &mut state);
    Expansion {
        is_too_large: state.is_past_limit(),
        shorthands: state.shorthands,
        is_incomplete: state.is_incomplete,
    }
}
