//! Compares the caches of managed services that are declared without a spec, for example in Terraform. Each cache is
//! turned into a deployment first, so the changes are the same as for a spec.

use std::collections::BTreeMap;

use cachewright_change::managed::{self, Cache, IN_NEW_CACHE, OldSide, by_service, replacement};
use cachewright_change::risks::Harm;
use cachewright_change::{Change, ChangeClass, ComparedValue, Subject};
use cachewright_diagnostic::{Diagnostics, Sources};
use cachewright_model::{
    AnyNode, CacheResource, Deployment, ExistingCache, KeyEffect, OtherKey, UnknownScope, lower_cache,
};
use cachewright_scan::Stack;

use super::new_servers::{NewServers, RequiredLogin};
use super::nodes;

const NOT_READ: &str = "the value may change, but in at least one of the two files it is not a valid literal";

/// The changes of all caches, each with the name of its cache. The spans point into the files of `new`. New caches are
/// also added to `new_servers`.
pub(super) fn changes(old: &Stack, new: &Stack, new_servers: &mut Vec<NewServers>) -> Vec<(String, Change)> {
    let mut all = Vec::new();
    let mut unmatched = deployments(old);
    for (cache, deployment) in deployments(new) {
        // Find the same cache on the old side: by its name, or else through a `moved` block.
        let index = unmatched
            .iter()
            .position(|(old_cache, _)| has_same_name(old_cache, cache))
            .or_else(|| unmatched.iter().position(|(old_cache, _)| was_moved(old_cache, cache)));
        let changes = match index.map(|index| unmatched.remove(index)) {
            // A resource that is declared but not created runs no server, so edits of it change nothing.
            Some(_) if !cache.is_server && cache.resource.is_some() => Vec::new(),
            Some((old_cache, old_deployment)) => {
                let mut changes =
                    match (Cache::new(&old_deployment, old_cache), Cache::new(&deployment, cache)) {
                        (Some(before), Some(after)) => managed::compare(before, after, OldSide::Declared),
                        _ => Vec::new(),
                    };
                if let (Some(old), Some(new)) = (&old_cache.resource, &cache.resource) {
                    add_resource_changes(old, new, &mut changes);
                }
                with_unknowns(changes, (old_cache, &old.sources), (cache, &new.sources))
            }
            // A new cache.
            None if cache.is_server => {
                new_servers.push(NewServers {
                    outline: None,
                    deployment: cache.name.value.clone(),
                    name: cache.name.value.clone(),
                    addresses: Vec::new(),
                    login: required_login(cache, &deployment),
                });
                changes_of_all_nodes(&deployment, |node| nodes::added(node).changes)
            }
            // A user that belongs to no known cache.
            None => Vec::new(),
        };
        all.extend(changes.into_iter().map(|change| (cache.name.value.clone(), change)));
    }

    // The old caches that are left have been removed.
    for (cache, deployment) in unmatched.iter().filter(|(cache, _)| cache.is_server) {
        let changes = changes_of_all_nodes(deployment, |node| nodes::removed(node, false).changes);
        all.extend(changes.into_iter().map(|change| (cache.name.value.clone(), change)));
    }
    all.sort_by(|a, b| (&a.0, &a.1.subject).cmp(&(&b.0, &b.1.subject)));
    all
}

fn has_same_name(old: &ExistingCache, new: &ExistingCache) -> bool {
    old.name.value == new.name.value && old.platform == new.platform && old.is_server == new.is_server
}

/// Whether a `moved` block leads from the old resource to the new one. A cache whose ID is not a literal is named
/// after the address of its resource, so the move changes its name.
fn was_moved(old: &ExistingCache, new: &ExistingCache) -> bool {
    let (Some(old_resource), Some(new_resource)) = (&old.resource, &new.resource) else { return false };
    old.is_server == new.is_server && new_resource.former_addresses.contains(&old_resource.address)
}

fn required_login(cache: &ExistingCache, deployment: &Deployment) -> RequiredLogin {
    match deployment.nodes.first() {
        Some(node) if cache.unknowns.is_empty() => RequiredLogin::for_node(&AnyNode::new(deployment, node)),
        _ => RequiredLogin::Unknown,
    }
}

/// Whether a key was added, removed or given another value.
fn is_edited(key: &str, old: &CacheResource, new: &CacheResource) -> bool {
    let old_value = old.other_keys.get(key).map(|other| other.fingerprint.value);
    let new_value = new.other_keys.get(key).map(|other| other.fingerprint.value);
    old_value != new_value
}

/// Adds the edits of a resource's keys that have no meaning in the model, as one change for each kind of effect. Their
/// values may be secret, so only the keys are named.
fn add_resource_changes(old: &CacheResource, new: &CacheResource, changes: &mut Vec<Change>) {
    // The keys and addresses of a Terraform plan or an API response cannot be compared with those of a file.
    if old.is_generated || new.is_generated {
        return;
    }
    let all: BTreeMap<&String, &OtherKey> = old.other_keys.iter().chain(&new.other_keys).collect();
    let mut replaced_by = None;
    for effect in [KeyEffect::NewCache, KeyEffect::Instances, KeyEffect::InPlace] {
        let keys = all.iter().filter(|(_, key)| key.effect == effect).map(|(name, _)| name.as_str());
        let edited: Vec<&str> = keys.filter(|name| is_edited(name, old, new)).collect();
        let Some(&first) = edited.first() else { continue };
        let span = new.other_keys.get(first).map_or(new.address.span, |key| key.fingerprint.span);
        let names = ComparedValue::Text(edited.join(", "));
        let change =
            Change::new(Subject::Runtime("other keys"), ChangeClass::Changed, names, ComparedValue::Unknown);
        let change = change.with_span(Some(span));
        changes.push(match effect {
            KeyEffect::InPlace => change.action(by_service("in place")).risky(Harm::NotAssessed.hazard()),
            KeyEffect::Instances => {
                change.action(by_service("as its plan shows")).risky(Harm::LostInstance.hazard())
            }
            KeyEffect::NewCache => {
                replaced_by = Some(replacement(&format!("because of its {first}"), span));
                change.action(by_service(IN_NEW_CACHE))
            }
        });
    }
    if old.address.value != new.address.value && !new.former_addresses.contains(&old.address) {
        replaced_by = Some(replacement("its resource is renamed without a `moved` block", new.address.span));
    }
    // One reason for a replacement is enough.
    if changes.iter().all(|change| change.subject != Subject::Replacement) {
        changes.extend(replaced_by);
    }
}

/// Adjusts `changes` for the values that could not be read, so that a possible edit of one is reported exactly once:
/// by a finding of `check` if there is one, and otherwise as an unreadable change.
fn with_unknowns(
    mut changes: Vec<Change>,
    (old, old_sources): (&ExistingCache, &Sources),
    (new, new_sources): (&ExistingCache, &Sources),
) -> Vec<Change> {
    // An unknown value with a reason already has a finding: the cache is only partly checked.
    if old.unknowns.iter().chain(&new.unknowns).any(|unknown| !unknown.reason.is_empty()) {
        changes.retain(|change| change.class != ChangeClass::Unreadable);
        return changes;
    }

    // Two unknown values only count as a difference if they are written differently.
    for unknown in &new.unknowns {
        let UnknownScope::Property(property) = unknown.scope else { continue };
        let is_rewritten = old.unknowns.iter().any(|before| {
            before.scope == unknown.scope && old_sources.slice(before.span) != new_sources.slice(unknown.span)
        });
        if is_rewritten {
            changes
                .push(Change::unreadable(managed::subject(property), NOT_READ).with_span(Some(unknown.span)));
        }
    }
    for change in changes.iter_mut().filter(|change| change.class == ChangeClass::Unreadable) {
        change.note = Some(NOT_READ.to_owned());
    }
    changes
}

/// Each cache with the deployment that it is equivalent to.
fn deployments(stack: &Stack) -> Vec<(&ExistingCache, Deployment)> {
    // The diagnostics are dropped here, because the check of the whole stack reports them.
    let lower = |cache| lower_cache(cache, &stack.sources, &mut Diagnostics::default()).deployments.pop();
    stack.caches.iter().filter_map(|cache| Some((cache, lower(cache)?))).collect()
}

fn changes_of_all_nodes(
    deployment: &Deployment,
    changes: impl Fn(AnyNode<'_>) -> Vec<Change>,
) -> Vec<Change> {
    deployment.nodes.iter().flat_map(|node| changes(AnyNode::new(deployment, node))).collect()
}
