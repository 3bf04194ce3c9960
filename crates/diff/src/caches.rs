//! Compares the caches that the files of a managed service declare, such as Terraform. They have the changes that the
//! same deployments have in a spec.

use std::collections::BTreeMap;

use cachewright_change::managed::{self, Cache, IN_NEW_CACHE, OldSide, by_service, replacement};
use cachewright_change::risks::{Harm, key_hazard};
use cachewright_change::{Change, ChangeClass, ComparedValue, Subject};
use cachewright_diagnostic::{Diagnostics, Sources};
use cachewright_model::{
    AnyNode, CacheResource, Deployment, ExistingCache, KeyEffect, OtherKey, Unknown, UnknownScope,
    lower_cache,
};
use cachewright_scan::Stack;

use super::new_servers::{NewServers, RequiredLogin};
use super::nodes;

const NOT_READ: &str = "it may change, but it is not a valid literal in both files";

/// Each change with the name of its cache. The spans point into the files of `new`. New caches are also added to
/// `new_servers`.
pub(super) fn changes(old: &Stack, new: &Stack, new_servers: &mut Vec<NewServers>) -> Vec<(String, Change)> {
    let (mut removed, mut all) = (deployments(old), Vec::new());
    for (cache, deployment) in deployments(new) {
        let is_same = |(other, _): &(&ExistingCache, Deployment)| {
            (&other.name.value, other.platform, other.is_server)
                == (&cache.name.value, cache.platform, cache.is_server)
        };
        // One whose ID is not a literal is named after its address.
        let is_moved = |(other, _): &(&ExistingCache, Deployment)| {
            other.is_server == cache.is_server
                && other
                    .resource
                    .as_ref()
                    .zip(cache.resource.as_ref())
                    .is_some_and(|(old, new)| new.former_addresses.contains(&old.address))
        };
        let index = removed.iter().position(is_same).or_else(|| removed.iter().position(is_moved));
        let changes = match index.map(|index| removed.remove(index)) {
            // Its declaration changes no server.
            Some(_) if !cache.is_server && cache.resource.is_some() => Vec::new(),
            Some((old_cache, old_deployment)) => {
                let both = Cache::new(&old_deployment, old_cache).zip(Cache::new(&deployment, cache));
                let mut changes =
                    both.map_or_else(Vec::new, |(old, new)| managed::compare(old, new, OldSide::Declared));
                if let (Some(old), Some(new)) = (&old_cache.resource, &cache.resource) {
                    add_resource_changes(old, new, &mut changes);
                }
                with_unknowns(changes, (old_cache, &old.sources), (cache, &new.sources))
            }
            None if cache.is_server => {
                let login = match deployment.nodes.first() {
                    Some(node) if cache.unknowns.is_empty() => {
                        RequiredLogin::of(&AnyNode::new(&deployment, node))
                    }
                    _ => RequiredLogin::Unknown,
                };
                new_servers.push(NewServers {
                    deployment: cache.name.value.clone(),
                    addresses: Vec::new(),
                    login,
                });
                of_each_node(&deployment, |node| nodes::added(node).changes)
            }
            // A user that belongs to no known cache.
            None => Vec::new(),
        };
        all.extend(changes.into_iter().map(|change| (cache.name.value.clone(), change)));
    }
    for (cache, deployment) in removed.iter().filter(|(cache, _)| cache.is_server) {
        let changes = of_each_node(deployment, |node| nodes::removed(node).changes);
        all.extend(changes.into_iter().map(|change| (cache.name.value.clone(), change)));
    }
    all.sort_by(|a, b| (&a.0, &a.1.subject).cmp(&(&b.0, &b.1.subject)));
    all
}

/// Adds the edits of a declaration that its model does not show. Values may be secret, so only keys are named.
fn add_resource_changes(old: &CacheResource, new: &CacheResource, changes: &mut Vec<Change>) {
    if old.is_generated || new.is_generated {
        return;
    }
    let fingerprint =
        |resource: &CacheResource, key: &str| Some(resource.other_keys.get(key)?.fingerprint.value);
    let all: BTreeMap<&String, &OtherKey> = old.other_keys.iter().chain(&new.other_keys).collect();
    let mut replaced_by = None;
    for effect in [KeyEffect::NewCache, KeyEffect::Instances, KeyEffect::InPlace] {
        let keys = all.iter().filter(|(_, key)| key.effect == effect).map(|(name, _)| name.as_str());
        let edited: Vec<&str> =
            keys.filter(|name| fingerprint(old, name) != fingerprint(new, name)).collect();
        let Some(&first) = edited.first() else { continue };
        let span = new.other_keys.get(first).map_or(new.address.span, |key| key.fingerprint.span);
        let names = ComparedValue::Text(edited.join(", "));
        let change =
            Change::new(Subject::Runtime("other keys"), ChangeClass::Changed, names, ComparedValue::Unknown);
        let change = change.with_span(Some(span)).action(by_service("in place"));
        changes.push(match effect {
            KeyEffect::InPlace => {
                Change { hazard: edited.iter().find_map(|name| key_hazard(name)), ..change }
            }
            KeyEffect::Instances => change.risky(Harm::LostInstance.hazard()),
            KeyEffect::NewCache => {
                replaced_by = Some(replacement(&format!("because of its {first}"), span));
                change.action(by_service(IN_NEW_CACHE))
            }
        });
    }
    if old.address.value != new.address.value && !new.former_addresses.contains(&old.address) {
        replaced_by = Some(replacement("its resource is renamed without a `moved` block", new.address.span));
    }
    if changes.iter().all(|change| change.subject != Subject::Replacement) {
        changes.extend(replaced_by);
    }
}

/// Makes sure that an edit of what could not be read is reported, and only once.
fn with_unknowns(
    mut changes: Vec<Change>,
    old: (&ExistingCache, &Sources),
    new: (&ExistingCache, &Sources),
) -> Vec<Change> {
    let is_unreadable = |change: &Change| change.class == ChangeClass::Unreadable;
    // The finding that the cache is only partly checked says it already.
    if old.0.unknowns.iter().chain(&new.0.unknowns).any(|unknown| !unknown.reason.is_empty()) {
        changes.retain(|change| !is_unreadable(change));
        return changes;
    }
    // Two unknown values are no difference, unless they are written differently.
    for unknown in &new.0.unknowns {
        let is_edited = |other: &Unknown| {
            other.scope == unknown.scope && old.1.slice(other.span) != new.1.slice(unknown.span)
        };
        if let UnknownScope::Property(property) = unknown.scope
            && old.0.unknowns.iter().any(is_edited)
        {
            changes
                .push(Change::unreadable(managed::subject(property), NOT_READ).with_span(Some(unknown.span)));
        }
    }
    for change in changes.iter_mut().filter(|change| is_unreadable(change)) {
        change.note = Some(NOT_READ.to_owned());
    }
    changes
}

fn deployments(stack: &Stack) -> Vec<(&ExistingCache, Deployment)> {
    // `diff` gets the findings from the check of the stack.
    let lower = |cache| lower_cache(cache, &stack.sources, &mut Diagnostics::default()).deployments.pop();
    stack.caches.iter().filter_map(|cache| Some((cache, lower(cache)?))).collect()
}

fn of_each_node(deployment: &Deployment, changes: impl Fn(AnyNode<'_>) -> Vec<Change>) -> Vec<Change> {
    deployment.nodes.iter().flat_map(|node| changes(AnyNode::new(deployment, node))).collect()
}
