//! The answers of an audit for running servers.

use cachewright_live::NodeState;
use cachewright_model::audit::{Audit, Entry, FailsOver};
use cachewright_model::{AnyNode, Model};

use crate::FailoverAnswers;
use crate::failover::positions;

/// The answers for each of `states`, in their order. All are unknown for a node that could not be read.
pub fn answers<'m>(
    model: &'m Model,
    states: &[(AnyNode<'m>, NodeState)],
    failover: FailoverAnswers<'_>,
) -> Vec<Audit> {
    let mut audits: Vec<Audit> = states.iter().map(|(_, state)| of_server(state)).collect();
    for (deployment, positions) in positions(model, states) {
        let answer = if deployment.managed.is_some() {
            None
        } else if deployment.has_replicas() {
            FailsOver::from_answers(failover(
                &positions.iter().map(|index| states[*index].clone()).collect::<Vec<_>>(),
            ))
        } else {
            Some(FailsOver::None)
        };
        for index in positions.into_iter().filter(|index| matches!(states[*index].1, NodeState::Server(_))) {
            audits[index].failover = answer;
        }
    }
    audits
}

fn of_server(state: &NodeState) -> Audit {
    let (Ok(config), Some(identity)) = (state.config(), state.identity()) else { return Audit::default() };
    // Forks have their own version numbers.
    let audit = Audit::new(config, identity.fork.is_none().then(|| identity.target().release()));
    // Where a server hides its settings or users, our own connection shows a part of the answer.
    let entry = |requires_login| if requires_login { Entry::Password } else { Entry::Anyone };
    match state {
        NodeState::Memcached(state) => Audit { entry: Some(entry(state.requires_login)), ..audit },
        NodeState::Sentinel(state) => {
            Audit { entry: audit.entry.or(state.requires_login.map(entry)), ..audit }
        }
        NodeState::Server(_) | NodeState::Unknown(_) => audit,
    }
}
