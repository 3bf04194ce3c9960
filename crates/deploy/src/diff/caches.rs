//! Compares the caches that the files of a managed service declare, such as Terraform. They have the changes that the
//! same deployments have in a spec.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::{AnyNode, Deployment, ExistingCache, lower_cache};
use cachewright_scan::Stack;

use super::nodes;
use crate::change::Change;
use crate::change::managed::{self, Cache, OldSide};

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
                both.map_or_else(Vec::new, |(old, new)| managed::compare(old, new, OldSide::Declared))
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

fn deployments(stack: &Stack) -> Vec<(&ExistingCache, Deployment)> {
    // `diff` gets the findings from the check of the stack.
    let lower = |cache| lower_cache(cache, &stack.sources, &mut Diagnostics::default()).deployments.pop();
    stack.caches.iter().filter_map(|cache| Some((cache, lower(cache)?))).collect()
}

fn of_each_node(deployment: &Deployment, changes: impl Fn(AnyNode<'_>) -> Vec<Change>) -> Vec<Change> {
    deployment.nodes.iter().flat_map(|node| changes(AnyNode::new(deployment, node))).collect()
}
