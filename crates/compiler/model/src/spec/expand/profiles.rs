//! Merges profiles into the deployments that name them, as layers are merged.
//!
//! `config` stays in the profile. Only lowering knows which names are the same setting in a deployment's version.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match};

use super::shorthands::State;
use crate::spec::merge::merge_into;
use crate::spec::raw::{RawNode, RawTable, RawValue};
use crate::spec::records::{DeploymentSpec, MemcachedSpec};

const PROFILES: &str = "profiles";
/// The longest chain of profiles that name each other, which bounds the recursion.
const MAX_DEPTH: usize = 50;

pub(super) fn merge(root: &mut RawTable, state: &mut State<'_>) {
    let Some(entry) = root.entries.remove(PROFILES) else { return };
    if let Some(profiles) = entry.value.value.as_table() {
        record_keys(profiles, state);
        for section in ["redis", "valkey", "memcached"] {
            let Some(deployments) = root.table_mut(section) else { continue };
            for (name, entry) in &mut deployments.entries {
                let Some(table) = entry.value.value.as_table_mut() else { continue };
                let name = Spanned::new(name.as_str(), entry.key_span);
                merge_profiles(
                    Deployment { name, is_memcached: section == "memcached" },
                    table,
                    profiles,
                    state,
                );
            }
        }
    }
    root.entries.insert(PROFILES.to_owned(), entry);
}

/// Whether a deployment takes this key from its profiles here.
fn is_copied(key: &str) -> bool {
    !["config", PROFILES].contains(&key)
}

fn record_keys(profiles: &RawTable, state: &mut State<'_>) {
    for (name, profile) in &profiles.entries {
        let Some(profile) = profile.value.value.as_table() else { continue };
        for (_, entry) in profile.entries.iter().filter(|(key, _)| is_copied(key)) {
            state.shorthands.profiles.extend(entry.spans().into_iter().map(|span| (span, name.clone())));
        }
    }
}

#[derive(Clone, Copy)]
struct Deployment<'a> {
    name: Spanned<&'a str>,
    is_memcached: bool,
}

fn merge_profiles(
    deployment: Deployment<'_>,
    table: &mut RawTable,
    profiles: &RawTable,
    state: &mut State<'_>,
) {
    let Some(RawValue::List(names)) = table.entries.get_mut(PROFILES).map(|entry| &mut entry.value.value)
    else {
        return;
    };
    let mut order = Order { profiles, names: Vec::new(), seen: BTreeSet::new(), stack: Vec::new() };
    for name in &*names {
        order.add(name, state);
    }
    // Lowering merges the `config` tables in this order, and reports undefined names.
    *names = order.names;

    let mut merged = RawTable::default();
    for name in &*names {
        let Some(name) = name.value.as_text() else { continue };
        let Some(profile) = find(profiles, name) else { continue };
        let overlay = copy_for(deployment, name, profile, state);
        // Each profile is also decoded alone, which reports the secrets in values that are overridden here.
        merge_into(&mut merged, overlay, &mut Vec::new());
    }
    if !merged.entries.is_empty() {
        merge_into(&mut merged, std::mem::take(table), &mut Vec::new());
        *table = merged;
    }
}

/// A misspelled name leads to the intended profile, so that the keys which it has are not reported as missing too.
fn find<'t>(profiles: &'t RawTable, name: &str) -> Option<&'t RawTable> {
    profiles
        .table(name)
        .or_else(|| profiles.table(closest_match(name, profiles.entries.keys().map(String::as_str))?))
}

/// The keys of a profile that a deployment takes.
fn copy_for(deployment: Deployment<'_>, name: &str, profile: &RawTable, state: &mut State<'_>) -> RawTable {
    let mut copy = RawTable { unset: profile.unset.clone(), ..RawTable::default() };
    for (key, entry) in profile.entries.iter().filter(|(key, _)| is_copied(key)) {
        let is_for_redis = DeploymentSpec::RECORD.has_key(key) && !MemcachedSpec::RECORD.has_key(key);
        if deployment.is_memcached && is_for_redis {
            state.diagnostics.push(not_for_memcached(
                deployment.name,
                name,
                Spanned::new(key, entry.key_span),
            ));
        } else if state.reserve(deployment.name.span, 0, entry.spans().len()) {
            copy.entries.insert(key.clone(), entry.clone());
        }
    }
    copy
}

fn not_for_memcached(deployment: Spanned<&str>, profile: &str, key: Spanned<&str>) -> Diagnostic {
    let title = format!("memcached has no key `{}`, but gets it from the profile `{profile}`", key.value);
    Diagnostic::new(builtin::MISPLACED_KEY, key.span, title)
        .related(deployment.span, "this deployment uses the profile")
        .help("move the key to a profile that only Redis and Valkey use")
        .owned_by(deployment.value)
}

/// Lists the profiles of a deployment in the order in which they are merged: each after those that it names.
struct Order<'t> {
    profiles: &'t RawTable,
    names: Vec<RawNode>,
    seen: BTreeSet<String>,
    /// The profiles whose own profiles are being added.
    stack: Vec<String>,
}

impl Order<'_> {
    fn add(&mut self, item: &RawNode, state: &mut State<'_>) {
        if let Some(name) = item.value.as_text() {
            if !self.can_enter(name, item.span, state) {
                return;
            }
            // A second merge of a shared base would undo what other profiles have changed.
            if !self.seen.insert(name.to_owned()) && !self.stack.is_empty() {
                return;
            }
            self.stack.push(name.to_owned());
            let bases = self.profiles.table(name).and_then(|profile| profile.get(PROFILES));
            for base in bases.map_or_default(RawNode::items) {
                if state.reserve(base.span, 0, 1) {
                    self.add(base, state);
                }
            }
            self.stack.pop();
        }
        self.names.push(item.clone());
    }

    fn can_enter(&self, name: &str, span: Span, state: &mut State<'_>) -> bool {
        let title = if self.stack.iter().any(|outer| outer == name) {
            format!("the profile `{name}` uses itself")
        } else if self.stack.len() == MAX_DEPTH {
            format!("at most {MAX_DEPTH} profiles use each other in a row")
        } else {
            return true;
        };
        state.refuse(span, title, "move what they share into a profile of its own");
        false
    }
}
