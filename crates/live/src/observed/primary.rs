//! Chooses the primary of a set that should have one, and the node that stands for a cluster. The planner asks here too,
//! about the states that it simulates.

use std::cmp::Reverse;

use super::Role;

/// A server of the set.
#[derive(Debug, Clone)]
pub struct Contender<'a> {
    pub name: &'a str,
    /// `None` if it does not answer.
    pub role: Option<Role>,
    pub has_keys: bool,
    /// How many sentinels name it as the primary.
    pub votes: usize,
    pub is_initial_primary: bool,
}

/// How well a server can claim to be the primary. The fields are in the order of their weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    /// Clients ask the sentinels, so they count most.
    votes: usize,
    /// A server without keys may have just restarted, and must not win against one that has the data.
    has_keys: bool,
    replicas: usize,
    is_initial_primary: bool,
}

/// The name of the primary. It may be a server that does not answer.
pub fn choose_primary<'a>(servers: &[Contender<'a>]) -> Option<&'a str> {
    let claim = |server: &Contender<'a>| {
        let roles = servers.iter().filter_map(|other| other.role.as_ref());
        let claim = Claim {
            votes: server.votes,
            has_keys: server.has_keys && server.role.is_some(),
            replicas: roles.filter(|role| role.primary() == Some(server.name)).count(),
            is_initial_primary: server.is_initial_primary,
        };
        (claim, server.name)
    };
    let acting = servers.iter().filter(|server| server.role == Some(Role::Primary));
    let best = acting.map(claim).max_by_key(|(claim, _)| *claim);
    if let Some((claim, name)) = best
        && (claim.has_keys || claim.votes + claim.replicas > 0)
    {
        return Some(name);
    }
    // An empty primary without replicas may have just restarted, while the replicas still wait for the real one.
    let silent = servers.iter().filter(|server| server.role.is_none());
    let awaited = silent.map(claim).filter(|(claim, _)| claim.replicas > 0);
    awaited.max_by_key(|(claim, _)| *claim).or(best).map(|(_, name)| name)
}

/// A node of the real cluster. A new or reset node is a cluster of its own, so the real one is the largest group of nodes
/// that know each other. Of several such nodes, it is the first with slots, or else the first.
pub fn choose_seed<'n, N>(
    nodes: &[&'n N],
    knows: impl Fn(&N, &N) -> bool,
    has_slots: impl Fn(&N) -> bool,
) -> Option<&'n N> {
    nodes.iter().copied().min_by_key(|node| {
        let peers = nodes.iter().filter(|other| knows(node, other) && knows(other, node)).count();
        Reverse((peers, has_slots(node)))
    })
}
