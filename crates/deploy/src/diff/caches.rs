//! Compares the caches that the files of a managed service declare, such as Terraform. They have the changes that the
//! same deployments have in a spec.

use cachewright_diagnostic::{Diagnostics, Sources};
use cachewright_model::{AnyNode, Deployment, ExistingCache, Unknown, UnknownScope, lower_cache};
use cachewright_scan::Stack;

use super::nodes;
use crate::change::managed::{self, Cache, OldSide};
use crate::change::{Change, ChangeClass};

const NOT_READ: &str = "it may change, but it is not a valid literal in both files";

/// Each change with the name of its cache. The spans point into the files of `new`.
pub(super) fn changes(old: &Stack, new: &Stack) -> Vec<(String, Change)> {
    let (mut removed, mut all) = (deployments(old), Vec::new());
    for (cache, deployment) in deployments(new) {
        let is_same = |(other, _): &(&ExistingCache, Deployment)| {
            (&other.name.value, other.platform, other.is_server)
                == (&cache.name.value, cache.platform, cache.is_server)
        };
        let changes = match removed.iter().position(is_same).map(|index| removed.remove(index)) {
            Some((old_cache, old_deployment)) => {
                let both = Cache::new(&old_deployment, old_cache).zip(Cache::new(&deployment, cache));
                let changes =
                    both.map_or_else(Vec::new, |(old, new)| managed::compare(old, new, OldSide::Declared));
                with_unknowns(changes, (old_cache, &old.sources), (cache, &new.sources))
            }
            None if cache.is_server => of_each_node(&deployment, |node| nodes::added(node).changes),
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
