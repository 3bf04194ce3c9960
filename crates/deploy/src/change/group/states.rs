//! The states of all nodes by name, to look up what one node reports about itself when another one mentions it.

use std::collections::BTreeMap;

use cachewright_live::{NodeState, SentinelState, ServerState};
use cachewright_model::{AnyNode, Deployment, Node, NodeKind};

/// What is known about a node.
pub(crate) enum Observation<'s, T> {
    NotQueried,
    /// It could not be checked, which is reported already.
    Failed,
    State(&'s T),
}

impl<'s, T> Observation<'s, T> {
    fn find(states: &ByName<'s, T>, name: (&str, &str)) -> Self {
        states
            .get(&name)
            .map_or(Observation::NotQueried, |state| state.map_or(Observation::Failed, Observation::State))
    }

    pub(crate) fn state(self) -> Option<&'s T> {
        if let Observation::State(state) = self { Some(state) } else { None }
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self, Observation::Failed)
    }
}

/// The states of the nodes that were queried.
pub(crate) struct StateIndex<'s> {
    servers: ByName<'s, ServerState>,
    sentinels: ByName<'s, SentinelState>,
}

/// States by group and node; `None` for a node that could not be checked.
type ByName<'s, T> = BTreeMap<(&'s str, &'s str), Option<&'s T>>;

impl<'s> StateIndex<'s> {
    pub(crate) fn new(states: &'s [(AnyNode<'_>, NodeState)]) -> Self {
        let (mut servers, mut sentinels) = (BTreeMap::new(), BTreeMap::new());
        for (node, state) in states {
            let key = (node.deployment.name.as_str(), node.id().0.as_str());
            match node.kind() {
                NodeKind::Server => {
                    let state = if let NodeState::Server(state) = state { Some(&**state) } else { None };
                    servers.insert(key, state);
                }
                NodeKind::Sentinel => {
                    let state = if let NodeState::Sentinel(state) = state { Some(&**state) } else { None };
                    sentinels.insert(key, state);
                }
                NodeKind::Memcached => {}
            }
        }
        StateIndex { servers, sentinels }
    }

    pub(crate) fn server(&self, deployment: &Deployment, node: &Node) -> Observation<'s, ServerState> {
        Observation::find(&self.servers, (deployment.name.value.as_str(), node.id.0.as_str()))
    }

    pub(crate) fn sentinel(&self, set: &Deployment, sentinel: &Node) -> Observation<'s, SentinelState> {
        Observation::find(&self.sentinels, (set.name.value.as_str(), sentinel.id.0.as_str()))
    }
}
