//! The states of all nodes by name, to look up what one node reports about itself when another one mentions it.

use std::collections::BTreeMap;

use cachewright_live::{NodeState, Observed};
use cachewright_model::AnyNode;

/// The states of the nodes that were queried, by [`Server::name`](cachewright_model::Server::name).
pub(super) struct StateIndex<'s>(BTreeMap<String, &'s NodeState>);

impl<'s> StateIndex<'s> {
    pub(super) fn new(states: &'s [(AnyNode<'_>, NodeState)]) -> Self {
        StateIndex(states.iter().map(|(node, state)| (node.name(), state)).collect())
    }

    /// `None` if the node was not queried, or could not be checked.
    pub(super) fn observed(&self, node: &AnyNode<'_>) -> Option<&'s Observed> {
        self.0.get(&node.name()).copied()?.observed()
    }

    /// Whether the node could not be checked, which is reported already.
    pub(super) fn has_failed(&self, node: &AnyNode<'_>) -> bool {
        self.0.get(&node.name()).is_some_and(|state| state.observed().is_none())
    }
}
